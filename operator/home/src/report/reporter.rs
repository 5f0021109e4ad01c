//! The loops that compute the status of all objects and write it.

use std::{pin::pin, sync::Arc};

use futures::future::BoxFuture;
use hanse_core::{
    id::{MemberName, PublicKey},
    slice::{MemberView, Slice},
};
use hanse_crds::{Federation, HostingPolicy, Member, MemberSpec, names};
use hanse_operator_member::{
    cluster::{CallError, Cluster, Failures, Local, bounded, creating, kueue, terms::Terms},
    seal::AgeKey,
    settings::AskedTimings,
    uplink::Uplink,
};
use kube::{Api, api::ObjectMeta};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    changes::Changes,
    federation,
    grants::{Guests, Uses, published},
    member, policy, profiles,
    refused::Refused,
    standing::{Attachment, differs},
    workloads::Workloads,
    write::{AFTER_FAILURE, Growth, PACE, write},
};
use crate::observe::{
    AllProblems,
    hosting_policy::{named_grants, warnings_of},
    member::spec_of,
};

/// The inputs of the reporter, besides the slice.
pub struct Reported<'a> {
    /// The objects of the local API server.
    pub local: &'a Local,
    /// The problems of those objects.
    pub problems: &'a AllProblems,
    /// Whether the ledger has this cluster's grants.
    pub terms: &'a Terms,
    /// The timings in this operator's flags.
    pub asked: AskedTimings,
}

/// Reports until `stop`.
pub fn run<'a>(
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    reported: &'a Reported<'a>,
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let reporter = Reporter {
            cluster,
            uplink,
            local: reported.local,
            problems: reported.problems,
            terms: reported.terms,
            asked: reported.asked,
            guests: Mutex::default(),
            question_key: Mutex::default(),
            refused: Refused::default(),
        };
        // Boxed because the writes of every kind make this future large.
        tokio::join!(
            stop.run_until_cancelled(Box::pin(reporter.keep())),
            Box::pin(profiles::run(cluster, uplink, stop)),
        );
    })
}

struct Reporter<'a> {
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    local: &'a Local,
    problems: &'a AllProblems,
    terms: &'a Terms,
    asked: AskedTimings,
    /// Which workloads run under the grants of this cluster.
    guests: Mutex<Guests>,
    /// The recipient for questions, with the member's key that it is derived from.
    question_key: Mutex<Option<(PublicKey, String)>>,
    /// The members that the API server refuses to show.
    refused: Refused,
}

impl Reporter<'_> {
    async fn keep(&self) {
        let local = self.local;
        tokio::join!(
            local.workloads.completed(),
            local.members.completed(),
            local.federations.completed(),
        );
        let changes = Changes::default()
            .of(self.uplink.slice())
            .of(local.members.version())
            .of(local.policies.version())
            .of(local.federations.version())
            .of(self.uplink.assurance())
            .of(self.terms.publication.clone())
            .of(self.problems.timings.changes())
            .of(self.problems.members.changes());
        let workloads = Workloads {
            cluster: self.cluster,
            uplink: self.uplink,
            local,
            problems: self.problems,
        };
        tokio::join!(self.keep_written(changes), workloads.keep());
    }

    /// Writes who is a member and under which terms, who is lost, and whether there is a quorum:
    /// now and after each change, with a pause before. Ends only with the uplink.
    async fn keep_written(&self, mut changes: Changes) {
        let mut standing = self.uplink.standing();
        let mut failures = Failures::default();
        let mut growth = Growth::default();
        loop {
            sleep(PACE).await;
            changes.take();
            let seen = Attachment::of(&standing.borrow_and_update());
            let written = self.write_all(seen, &mut growth).await;
            if let Some(error) = failures.first(&written) {
                warn!(%error, "cannot write status, retrying");
            }
            if written.is_err() {
                sleep(AFTER_FAILURE).await;
                continue;
            }
            let goes_on = tokio::select! {
                goes_on = changes.next() => goes_on,
                goes_on = differs(&mut standing, seen) => goes_on,
                () = growth.due() => true,
                () = sleep(federation::REPORTS_EVERY) => true,
            };
            if !goes_on {
                return;
            }
        }
    }

    async fn write_all(&self, standing: Attachment, growth: &mut Growth) -> Result<(), CallError> {
        let slice = self.uplink.slice().borrow().clone();
        self.federation(slice.as_deref(), standing, growth).await?;
        let Some(slice) = slice else { return Ok(()) };
        let mut rows = pin!(async {
            self.members(&slice).await?;
            self.policies(&slice).await
        });
        // Thousands of members take minutes to write, and the operator must not look silent
        // meanwhile.
        loop {
            match timeout(federation::REPORTS_EVERY, &mut rows).await {
                Ok(written) => return written,
                Err(_) => self.federation(Some(&slice), standing, growth).await?,
            }
        }
    }

    async fn federation(
        &self,
        slice: Option<&Slice>,
        standing: Attachment,
        growth: &mut Growth,
    ) -> Result<(), CallError> {
        let api: Api<Federation> = Api::all(self.cluster.client.clone());
        let key = (String::new(), names::FEDERATION_NAME.to_owned());
        let existing = match self.local.federations.get(&key) {
            Some(Ok(existing)) => existing,
            // An unreadable object must be repaired by its owner; the operator does not overwrite
            // it.
            Some(Err(_)) => return Ok(()),
            None => {
                let new = Federation::new(names::FEDERATION_NAME, hanse_crds::FederationSpec {});
                match bounded(api.create(&creating(), &new)).await {
                    Err(CallError::Conflict) => bounded(api.get(names::FEDERATION_NAME)).await,
                    made => made,
                }
                .map(Arc::new)?
            }
        };
        let before = existing.status.clone().unwrap_or_default();
        let input = federation::FederationStatusInput {
            slice,
            own: &self.cluster.member,
            standing,
            assurance: &self.uplink.assurance().borrow().clone(),
            generation: existing.metadata.generation,
            asked: self.asked,
            problem: self.problems.timings.of(&()),
        };
        let now = self.cluster.clock.now();
        let mut after = federation::status(&before, &input, &now);
        after.question_key = Some(self.question_key());
        let waits = growth.waits(federation::only_grew(&before, &after));
        let is_new = !waits && existing.status.as_ref() != Some(&after);
        if !is_new && !federation::is_due(&before, &now) {
            return Ok(());
        }
        after.reported_time = Some(now);
        write(&api, &*existing, &after).await?;
        *growth = Growth::written_now();
        Ok(())
    }

    fn question_key(&self) -> String {
        let (key, mut cached) = (self.uplink.key(), self.question_key.lock());
        cached.take_if(|(of, _)| *of != key.public());
        cached
            .get_or_insert_with(|| (key.public(), AgeKey::for_questions(&key).recipient()))
            .1
            .clone()
    }

    async fn members(&self, slice: &Slice) -> Result<(), CallError> {
        self.refused.keep(|name| {
            let mut members = slice.members.keys();
            members.any(|member| member.as_str() == name)
        });
        for (name, row) in &slice.members {
            let shown = self.member(slice, name, row).await;
            self.refused.pass(name.as_str(), shown)?;
        }
        Ok(())
    }

    async fn member(
        &self,
        slice: &Slice,
        name: &MemberName,
        row: &MemberView,
    ) -> Result<(), CallError> {
        let api: Api<Member> = Api::all(self.cluster.client.clone());
        let own = *name == self.cluster.member;
        let spec = spec_of(&row.attributes);
        let existing = match self.local.members.get(&(String::new(), name.to_string())) {
            Some(Ok(existing)) => existing,
            None if !own => Arc::new(mirror(&api, name, spec.clone()).await?),
            // The owner of this cluster writes this member's own row. An unreadable row is not
            // overwritten.
            Some(Err(_)) | None => return Ok(()),
        };
        if !own && existing.spec != spec {
            // Not merged: what its owner took away has to go here too.
            let mut new = (*existing).clone();
            new.spec = spec.clone();
            bounded(api.replace(name.as_str(), &creating(), &new)).await?;
        }
        let problem = self.problems.members.of(name);
        let input = member::MemberStatusInput {
            slice,
            name,
            row,
            spec: if own { &existing.spec } else { &spec },
            generation: existing.metadata.generation,
            problem: problem.as_ref(),
        };
        let before = existing.status.clone().unwrap_or_default();
        let after = member::status(&before, &input, &self.cluster.clock.now());
        if existing.status.as_ref() == Some(&after) {
            return Ok(());
        }
        write(&api, &*existing, &after).await
    }

    async fn policies(&self, slice: &Slice) -> Result<(), CallError> {
        let api: Api<HostingPolicy> = Api::all(self.cluster.client.clone());
        let all = named_grants(&self.local.policies);
        self.guests.lock().update(&self.cluster.owner, slice, &all);
        for ((_, name), policy) in self.local.policies.all() {
            // A policy of a version that this operator cannot read gets no status.
            let Ok(whole) = policy else { continue };
            let policy = &whole.policy;
            let before = policy.status.clone().unwrap_or_default();
            let published = published(&self.terms.publication.borrow(), &whole, &all);
            let mut warnings = warnings_of(&whole);
            for (grant, name) in policy.spec.grants.iter().zip(policy.spec.grant_names()) {
                if let Some(queue) = &grant.queue
                    && let Err(error) =
                        kueue::check_cluster_queue(&self.cluster.client, queue).await
                {
                    warnings.insert(0, format!("grant '{name}' refuses jobs: {error}"));
                }
            }
            let after = {
                let (guests, none) = (self.guests.lock(), Uses::new());
                let input = policy::PolicyStatusInput {
                    generation: policy.metadata.generation,
                    published: &published,
                    warnings: &warnings,
                    uses: guests.under(&name).unwrap_or(&none),
                };
                policy::status(&before, &input, &self.cluster.clock.now())
            };
            if policy.status.as_ref() != Some(&after) {
                write(&api, policy, &after).await?;
            }
        }
        Ok(())
    }
}

/// Creates the row of another cluster's member.
async fn mirror(
    api: &Api<Member>,
    name: &MemberName,
    spec: MemberSpec,
) -> Result<Member, CallError> {
    let mut row = Member::new(name.as_str(), spec);
    row.metadata = ObjectMeta {
        labels: Some([(names::MIRRORED_LABEL.to_owned(), names::TRUE.to_owned())].into()),
        ..row.metadata
    };
    match bounded(api.create(&creating(), &row)).await {
        Err(CallError::Conflict) => bounded(api.get(name.as_str())).await,
        made => made,
    }
}
