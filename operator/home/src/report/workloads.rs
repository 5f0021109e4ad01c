//! Keeps the status of each workload of this owner up to date: recomputes each status whose inputs
//! have changed, and writes it if it differs.

use std::{collections::BTreeSet, sync::Arc};

use futures::{StreamExt, stream};
use hanse_core::{
    id::WorkloadKey,
    per_host::changed_keys,
    slice::{PlacementReport, Slice},
};
use hanse_crds::FederatedWorkload;
use hanse_operator_member::{
    cluster::{CallError, Cluster, Failures, Local, watched::ObjectKey, work_queue::WorkQueue},
    uplink::Uplink,
};
use kube::Api;
use tokio::{
    task::yield_now,
    time::{Duration, sleep},
};
use tracing::warn;

use super::{
    divergence,
    standing::{Attachment, differs},
    traffic, workload,
    write::{AFTER_FAILURE, PACE, write},
};
use crate::observe::{AllProblems, Notes, object_key};

/// Concurrent status writes.
const WRITES: usize = 16;

/// The writes between two looks at the workloads that wait to run here.
const BATCH: usize = 64;

/// After a pass the next waits this long for each status written, up to [`LONGEST_PAUSE`]: a
/// workload that changes several times among many others is written once.
const PAUSE_PER_WRITE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

pub(super) struct Workloads<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) uplink: &'a Uplink,
    pub(super) local: &'a Local,
    pub(super) problems: &'a AllProblems,
}

impl Workloads<'_> {
    /// Writes now and after each change, with a pause before. Ends only with the uplink.
    pub(super) async fn keep(&self) {
        let _ = self.uplink.slice().wait_for(Option::is_some).await;
        let due = WorkQueue::new();
        self.local.workloads.tell(&due);
        tokio::select! {
            () = self.follow_slice(&due) => {}
            () = self.follow_quorum(&due) => {}
            () = self.follow_requests(&due) => {}
            () = follow(&self.problems.workloads, &due) => {}
            () = follow(&self.problems.accepted, &due) => {}
            () = follow(&self.problems.divergences, &due) => {}
            () = follow(&self.problems.readers, &due) => {}
            () = self.write_due(&due) => {}
        }
    }

    async fn follow_slice(&self, due: &WorkQueue<ObjectKey>) {
        let mut slices = self.uplink.slice();
        let mut last: Option<Arc<Slice>> = None;
        loop {
            let newest = slices.borrow_and_update().clone();
            if let (Some(last), Some(newest)) = (&last, &newest) {
                due.mark_all(changed(last, newest).map(object_key));
            }
            last = newest;
            if slices.changed().await.is_err() {
                return;
            }
        }
    }

    /// Marks all when the quorum is lost or back, and while it is lost whenever this member reports
    /// something else: otherwise that comes back in the slice.
    async fn follow_quorum(&self, due: &WorkQueue<ObjectKey>) {
        let (mut standing, mut reports) = (self.uplink.standing(), self.uplink.report_changes());
        let mut was_quorate = true;
        loop {
            reports.mark_unchanged();
            let seen = Attachment::of(&standing.borrow_and_update());
            if !(seen.quorate && was_quorate) {
                due.mark_all(self.local.workloads.keys());
            }
            was_quorate = seen.quorate;
            let goes_on = tokio::select! {
                goes_on = differs(&mut standing, seen) => goes_on,
                changed = reports.changed(), if !seen.quorate => changed.is_ok(),
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Marks each workload with a request whose answer waits for the status.
    async fn follow_requests(&self, due: &WorkQueue<ObjectKey>) {
        let mut unreported = self.uplink.unreported().subscribe();
        loop {
            due.mark_all(unreported.borrow_and_update().keys().map(object_key));
            if unreported.changed().await.is_err() {
                return;
            }
        }
    }

    /// Lets the request about `key` be answered, if a status of the ledger's entry `index` shows it.
    fn note_reported(&self, key: &WorkloadKey, index: u64) {
        self.uplink.unreported().send_if_modified(|all| {
            let is_shown = all.get(key).is_some_and(|request| *request <= index);
            is_shown && all.remove(key).is_some()
        });
    }

    async fn write_due(&self, due: &WorkQueue<ObjectKey>) {
        let mut failures = Failures::default();
        loop {
            let keys = Vec::from_iter(due.gather(PACE).await);
            let mut written = Vec::new();
            for batch in keys.chunks(BATCH) {
                // A status that has not changed waits for nothing, and would give this task's other
                // jobs no turn.
                yield_now().await;
                self.cluster.backlog.is_short().await;
                let writes = stream::iter(batch.to_vec())
                    .map(async |key| self.write(&key).await.map_err(|error| (key, error)));
                written.extend(writes.buffer_unordered(WRITES).collect::<Vec<_>>().await);
            }
            let writes = written.iter().filter(|it| matches!(it, Ok(true))).skip(1);
            sleep(LONGEST_PAUSE.min(writes.map(|_| PAUSE_PER_WRITE).sum())).await;
            let failed = written.into_iter().filter_map(Result::err);
            let (failed, errors): (BTreeSet<_>, Vec<_>) = failed.unzip();
            let outcome = errors.into_iter().next().map_or(Ok(()), Err);
            if let Some(error) = failures.first(&outcome) {
                warn!(%error, "cannot write the status of a workload, retrying");
            }
            if !failed.is_empty() {
                due.mark_all(failed);
                sleep(AFTER_FAILURE).await;
            }
        }
    }

    /// Returns whether the status had changed.
    async fn write(&self, name: &ObjectKey) -> Result<bool, CallError> {
        // An object that this version cannot read gets no status.
        let (Some(Ok(object)), Some(key)) = (self.local.workloads.get(name), self.key(name)) else {
            return Ok(false);
        };
        let slice = self.uplink.slice().borrow().clone();
        let Some(slice) = slice else { return Ok(false) };
        let standing = Attachment::of(&self.uplink.standing().borrow());
        let seen_here = self.seen_here(&key).filter(|_| !standing.quorate);
        let problem = self.problems.workloads.of(&key);
        let input = workload::WorkloadStatusInput {
            slice: &slice,
            key: &key,
            owned: slice.workload(&key),
            problem: problem.as_ref(),
            is_deleted: object.metadata.deletion_timestamp.is_some(),
            generation: object.metadata.generation,
            accepted: self.problems.accepted.of(&key) == object.metadata.generation,
            quorate: standing.quorate,
            revoked: standing.revoked,
            seen_here: seen_here.as_deref().map(|it| (&self.cluster.member, it)),
        };
        let before = object.status.clone().unwrap_or_default();
        let mut after = workload::status(&before, &input, &self.cluster.clock.now());
        if let Some(noted) = self.problems.readers.of(&key) {
            after.secret_readers = noted
                .readers
                .owners
                .iter()
                .take(1_000)
                .map(ToString::to_string)
                .collect();
        } else if input.owned.is_none_or(|it| it.spec.sealed.is_none()) {
            after.secret_readers.clear();
        }
        traffic::fill(
            &mut after,
            &slice,
            &key,
            standing.quorate,
            self.cluster.clock.now(),
        );
        let divergence = self.problems.divergences.of(&key);
        divergence::fill(
            &mut after,
            &before,
            divergence.as_ref(),
            object.metadata.generation,
            &self.cluster.clock.now(),
        );
        let has_changed = object.status.as_ref() != Some(&after);
        if has_changed {
            let client = self.cluster.client.clone();
            let api: Api<FederatedWorkload> = Api::namespaced(client, &name.0);
            write(&api, &*object, &after).await?;
        }
        self.note_reported(&key, slice.federation.index);
        Ok(has_changed)
    }

    fn key(&self, (namespace, name): &ObjectKey) -> Option<WorkloadKey> {
        Some(WorkloadKey {
            owner: self.cluster.owner.clone(),
            namespace: namespace.parse().ok()?,
            name: name.parse().ok()?,
        })
    }

    /// This member's last report about its own placement.
    fn seen_here(&self, key: &WorkloadKey) -> Option<Arc<PlacementReport>> {
        self.uplink.reports().placements.get(key).cloned()
    }
}

/// Marks what something else is known of than before.
async fn follow<V: Clone + PartialEq>(notes: &Notes<WorkloadKey, V>, due: &WorkQueue<ObjectKey>) {
    let mut changes = notes.changes();
    let mut last = changes.borrow_and_update().clone();
    while changes.changed().await.is_ok() {
        let newest = changes.borrow_and_update().clone();
        due.mark_all(changed_keys(&last, &newest).map(object_key));
        last = newest;
    }
}

/// The workloads whose statuses may be others by `newest` than by `last`.
fn changed<'a>(last: &'a Slice, newest: &'a Slice) -> impl Iterator<Item = &'a WorkloadKey> {
    let findings: BTreeSet<u64> = changed_keys(&last.findings, &newest.findings)
        .copied()
        .collect();
    let is_drilled = last.federation.drilled != newest.federation.drilled;
    // Many workloads share one.
    let all = (is_drilled || !findings.is_empty()).then(|| newest.workloads.iter());
    let all = all.into_iter().flatten();
    let found = all.filter(move |(_, row)| {
        findings.contains(&row.diagnosis.findings)
            || (is_drilled && last.has_drilled(row) != newest.has_drilled(row))
    });
    let changed = newest.changed_workloads(last);
    changed
        .chain(found.map(|(key, _)| key))
        .chain(traffic::affected(last, newest))
}

#[cfg(test)]
mod tests {
    use hanse_core::schedule::Findings;

    use super::*;
    use hanse_operator_member::fixture::{owned, slice};

    #[test]
    fn a_finding_concerns_all_workloads_that_share_it() {
        let mut last = slice("acme", "acme-1", 1);
        for (name, findings) in [("a", 1), ("b", 2), ("c", 1), ("d", 2)] {
            let mut row = owned([].into());
            row.diagnosis.findings = findings;
            let key = format!("acme/shop/{name}").parse().unwrap();
            last.workloads.insert(key, Arc::new(row));
            last.findings.insert(findings, Arc::default());
        }
        let names = |newest: &Slice| {
            let names = changed(&last, newest).map(|key| key.name.to_string());
            names.collect::<Vec<_>>().join(" ")
        };
        let mut newest = last.clone();
        newest.federation.index += 1;
        assert_eq!(names(&newest), "");
        let gone: WorkloadKey = "acme/shop/d".parse().unwrap();
        newest.workloads.remove(&gone);
        assert_eq!(names(&newest), "d");
        let found = Findings {
            survives: Some(hanse_core::domain::FailureDomain::Owner),
            ..Findings::default()
        };
        newest.findings.insert(1, Arc::new(found));
        assert_eq!(names(&newest), "d a c");
    }
}
