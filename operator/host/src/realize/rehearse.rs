//! Runs the rehearsals that the owners of workloads ask for. A rehearsal lives in this process
//! alone, and only while the plugin asks about it.

mod inputs;
mod steps;

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use hanse_core::{
    id::WorkloadKey,
    inspection::Denial,
    rehearsal::{Plan, Progress, REHEARSAL_LABEL, RehearsalObjects},
    rollout::{MAX_DRILL_SECONDS, Verdict},
};
use hanse_operator_member::cluster::{
    CallError, bounded, optional,
    work_queue::{Next, WorkQueue},
};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, ListParams, Preconditions},
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use self::{inputs::RehearsalInputs, steps::Run};
use super::{inputs::Inputs, stores::Stores};

/// The most concurrent rehearsals. Each runs a second copy of an application.
const AT_ONCE: usize = 4;

/// A rehearsal ends this long after the plugin last asked about it. This time outlasts an election.
const ABANDONED_AFTER: Duration = Duration::from_secs(45);

/// The timeout for the deletion of a namespace.
const REMOVED_WITHIN: Duration = Duration::from_mins(3);

/// How often leftover namespaces are deleted. A leftover has production's data and Secrets, so a
/// failed removal is repeated well within [`REMOVED_WITHIN`].
const SWEEP_EVERY: Duration = Duration::from_secs(30);

const LOOK_EVERY: Duration = Duration::from_secs(1);

struct Entry {
    id: u64,
    plan: Plan,
    progress: Progress,
    asked: Instant,
}

pub(super) struct Rehearsals<'a> {
    stores: &'a Stores<'a>,
    inputs: &'a Inputs<'a>,
    /// The last rehearsal of each workload.
    entries: Mutex<BTreeMap<WorkloadKey, Entry>>,
    due: WorkQueue<WorkloadKey>,
    /// Whether a namespace may have outlived its rehearsal.
    needs_sweep: AtomicBool,
}

impl<'a> Rehearsals<'a> {
    pub(super) fn new(stores: &'a Stores<'a>, inputs: &'a Inputs<'a>) -> Self {
        Self {
            stores,
            inputs,
            entries: Mutex::default(),
            due: WorkQueue::new(),
            needs_sweep: AtomicBool::new(true),
        }
    }
}

impl Rehearsals<'_> {
    /// Returns the progress of the rehearsal `id`. Starts that rehearsal if it is new and `plan` is
    /// given.
    pub(super) fn ask(
        &self,
        key: &WorkloadKey,
        id: u64,
        plan: Option<&Plan>,
    ) -> Result<Progress, Denial> {
        let mut entries = self.entries.lock();
        entries.retain(|_, entry| {
            entry.progress.verdict.is_none() || entry.asked.elapsed() < ABANDONED_AFTER
        });
        let running: Vec<_> = entries
            .iter()
            .filter(|(_, entry)| entry.progress.verdict.is_none())
            .map(|(key, _)| key.owner.clone())
            .collect();
        // A guest gets one rehearsal at a time, because each rehearsal gets the quota of the
        // guest's namespace once more.
        let has_turn = key.owner == self.stores.cluster.owner || !running.contains(&key.owner);
        match (entries.get_mut(key), plan) {
            (Some(entry), _) if entry.id == id => {
                entry.asked = Instant::now();
                Ok(entry.progress.clone())
            }
            (Some(entry), _) if entry.progress.verdict.is_none() => Err(Denial::Refused(
                "another rehearsal of the workload runs there".into(),
            )),
            (_, None) => Err(Denial::Refused(
                "its operator has restarted, which has ended the rehearsal".into(),
            )),
            (_, Some(_)) if running.len() >= AT_ONCE || !has_turn => Err(Denial::Refused(format!(
                "it runs {AT_ONCE} rehearsals at most, and one for each guest: wait for their end"
            ))),
            (_, Some(plan)) => {
                let entry = Entry {
                    id,
                    plan: plan.clone(),
                    progress: Progress::default(),
                    asked: Instant::now(),
                };
                entries.insert(key.clone(), entry);
                self.due.mark(key.clone());
                Ok(Progress::default())
            }
        }
    }

    /// Runs the new rehearsals until `stop`, and removes the leftovers of earlier rehearsals and
    /// processes.
    pub(super) async fn run(&self, stop: &CancellationToken) {
        let rehearse = |key: WorkloadKey| async move {
            let verdict = Box::pin(self.rehearse(&key)).await;
            self.note(&key, |progress| progress.verdict = Some(verdict));
            Next::Done
        };
        let sweep = async {
            loop {
                if self.needs_sweep.swap(false, Ordering::Relaxed)
                    && !self.sweep().await.unwrap_or(false)
                {
                    self.needs_sweep.store(true, Ordering::Relaxed);
                }
                sleep(SWEEP_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = self.due.work(AT_ONCE, stop, rehearse) => {}
            () = sweep => {}
        }
    }

    /// Deletes the namespace of each rehearsal that does not run. Returns whether all namespaces of
    /// rehearsals are being deleted.
    async fn sweep(&self) -> Result<bool, CallError> {
        let (api, which) = (
            self.namespaces(),
            ListParams::default().labels(REHEARSAL_LABEL),
        );
        let mut is_clean = true;
        for namespace in bounded(api.list_metadata(&which)).await? {
            let name = namespace.name_any();
            if !RehearsalObjects::is_namespace(&name, namespace.labels())
                || namespace.metadata.deletion_timestamp.is_some()
            {
                continue;
            }
            // The UID precondition protects the namespace of a rehearsal that begins meanwhile.
            let listed = Preconditions {
                uid: namespace.uid(),
                resource_version: None,
            };
            let how = DeleteParams::default().preconditions(listed);
            is_clean &= !self.runs_in(&name) && optional(api.delete(&name, &how)).await.is_ok();
        }
        Ok(is_clean)
    }

    fn runs_in(&self, namespace: &str) -> bool {
        let entries = self.entries.lock();
        let mut running = entries
            .iter()
            .filter(|(_, entry)| entry.progress.verdict.is_none());
        running.any(|(key, _)| RehearsalObjects::namespace_of(&key.id()) == namespace)
    }

    fn namespaces(&self) -> Api<Namespace> {
        Api::all(self.stores.client.clone())
    }

    fn note(&self, key: &WorkloadKey, change: impl FnOnce(&mut Progress)) {
        if let Some(entry) = self.entries.lock().get_mut(key) {
            change(&mut entry.progress);
        }
    }

    async fn rehearse(&self, key: &WorkloadKey) -> Verdict {
        let plan = self.entries.lock().get(key).map(|entry| entry.plan.clone());
        let Some((plan, operator)) = plan.zip(self.stores.cluster.fence.as_ref()) else {
            return Verdict::Inconclusive(
                "its operator has no image configured (--fence-image and --fence-ask)".into(),
            );
        };
        let namespace = RehearsalObjects::namespace_of(&key.id());
        if let Err(error) = self.remove(&namespace).await {
            return Verdict::Inconclusive(format!("cannot remove the last rehearsal: {error}"));
        }
        let inputs = match Box::pin(RehearsalInputs::of(
            self,
            key,
            operator,
            plan.check.as_deref(),
        ))
        .await
        {
            Ok(inputs) => inputs,
            Err(cause) => return Verdict::Inconclusive(cause),
        };
        let run = Run {
            rehearsals: self,
            key,
            inputs: &inputs,
            builder: &inputs.builder,
            began: Instant::now(),
        };
        let within = Duration::from_secs(plan.timeout_seconds.min(MAX_DRILL_SECONDS).into());
        let verdict = tokio::select! {
            verdict = run.all(within) => verdict,
            cause = self.interruption(key) => Verdict::Inconclusive(cause.to_owned()),
        };
        self.note(key, |progress| {
            progress.step = format!("the removal of namespace {namespace}");
        });
        if let Err(error) = self.remove(&namespace).await {
            warn!(namespace, %error, "cannot remove a rehearsal, retrying");
            self.needs_sweep.store(true, Ordering::Relaxed);
        }
        verdict
    }

    /// Waits until the rehearsal has to end early, and returns the reason. A real failover needs
    /// the capacity and the movers.
    async fn interruption(&self, key: &WorkloadKey) -> &'static str {
        let role = || {
            self.stores
                .ledger
                .slice()?
                .placements
                .get(key)
                .map(|placement| (placement.prepared, placement.role))
        };
        let first = role();
        loop {
            sleep(LOOK_EVERY).await;
            if role() != first {
                return "the workload has moved";
            }
            if self
                .entries
                .lock()
                .get(key)
                .is_none_or(|entry| entry.asked.elapsed() > ABANDONED_AFTER)
            {
                return "its command has ended";
            }
        }
    }

    /// Deletes the namespace of a rehearsal, and waits until it is gone.
    async fn remove(&self, name: &str) -> Result<(), CallError> {
        let api = self.namespaces();
        let removal = async {
            while let Some(found) = optional(api.get_metadata(name)).await? {
                if !RehearsalObjects::is_namespace(name, found.labels()) {
                    return Err(CallError::Refused {
                        code: 409,
                        message: format!("namespace '{name}' belongs to no rehearsal"),
                    });
                }
                if found.metadata.deletion_timestamp.is_none() {
                    optional(api.delete(name, &DeleteParams::default())).await?;
                }
                sleep(LOOK_EVERY).await;
            }
            Ok(())
        };
        let stays = |_| CallError::Unavailable(format!("namespace '{name}' is still terminating"));
        timeout(REMOVED_WITHIN, removal).await.map_err(stays)?
    }
}
