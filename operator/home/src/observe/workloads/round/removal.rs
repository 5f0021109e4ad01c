//! Proposes the removal of a deleted workload. The deletion of a source first waits until its
//! application can go on there.

use std::time::Duration;

use hanse_core::{
    command::Command,
    id::{Generation, WorkloadKey},
    slice::OwnedWorkload,
    source::Uncaptured,
    state::Outcome,
};
use hanse_crds::{FederatedWorkload, condition::COPY_KEPT, names};
use hanse_operator_member::cluster::{CallError, optional, work_queue::Next};
use kube::{
    Api, ResourceExt as _,
    api::{ApiResource, DynamicObject, GroupVersionKind},
};
use tokio::time::Instant;

use super::{Round, RoundError, RoundFlow, problem};
use crate::observe::PROPOSE_AGAIN;

/// No watch shows that the objects of a source have been deleted.
const LOOK_AGAIN: Duration = Duration::from_secs(5);

/// Whether the workload's objects are to stay after its deletion.
pub(in crate::observe::workloads) fn is_orphaned(object: &FederatedWorkload) -> bool {
    let policy = object.annotations().get(names::ON_DELETE_ANNOTATION);
    policy.is_some_and(|policy| policy == "Orphan")
}

/// Why the application could not go on in its source now, with the commands that end the wait.
fn wait_for_source(key: &WorkloadKey, owned: &OwnedWorkload) -> Option<String> {
    let (source, primary) = (
        &owned.spec.source.as_ref()?.member,
        &owned.lineage.as_ref()?.source,
    );
    let promote = format!("`kubectl hanse promote {} {source}`", key.argument());
    if source != primary {
        let (namespace, name, annotation) =
            (&key.namespace, &key.name, names::ON_DELETE_ANNOTATION);
        let report = owned.hosts.get(source).and_then(|it| it.report.as_ref());
        let repair = match report.and_then(|report| report.uncaptured.as_deref()) {
            Some(Uncaptured::Stopped(cause)) => format!("first repair {source}: {cause}. Also, "),
            _ => String::new(),
        };
        return Some(format!(
            "{repair}its newest data is in {primary}: the deletion waits for {promote}. After \
             `kubectl -n {namespace} annotate fwl {name} {annotation}=Orphan` it stays in {primary}, and stays held in {source}"
        ));
    }
    owned.is_returning_to_source().then(|| {
        format!(
            "its data has moved back to the source and may be half restored: the deletion waits until it is Ready, or until {promote} \
             accepts the volumes as they are"
        )
    })
}

impl Round<'_> {
    pub(super) async fn remove(
        &self,
        object: &FederatedWorkload,
        seen: Generation,
    ) -> Result<RoundFlow, RoundError> {
        let mut orphan = is_orphaned(object);
        if let Some(owned) = self.owned.filter(|_| !orphan)
            && let Some(wait) = wait_for_source(self.key, owned)
        {
            if !self.has_lost_application(owned).await? {
                self.complain("Rejected", wait);
                return Ok(RoundFlow::Finished(Next::After(LOOK_AGAIN)));
            }
            // Nothing can return to this source, so the application stays where it runs.
            orphan = owned.runs_outside_source();
        }
        if let Some(rest) = self.rest(None) {
            return Ok(rest);
        }
        let key = self.key.clone();
        match self
            .uplink
            .propose(Command::RemoveWorkload { key, seen, orphan })
            .await?
        {
            Outcome::Accepted { index } => {
                tracing::info!(workload = %self.key, index, "the ledger accepted the removal");
                self.name_copies(object).await;
                self.remember(|memory| memory.decided = index);
                Ok(RoundFlow::Again)
            }
            Outcome::Rejected { rejection } => {
                let generation = object.metadata.generation;
                self.remember(|memory| memory.refused = Some((None, Instant::now())));
                self.set_problem(problem(generation, "Rejected", rejection.to_string()));
                Ok(RoundFlow::Finished(Next::After(PROPOSE_AGAIN)))
            }
        }
    }

    /// Whether this cluster is the source, and has none of the application's objects with pods any
    /// more.
    async fn has_lost_application(&self, owned: &OwnedWorkload) -> Result<bool, CallError> {
        if !owned.spec.has_source_in(&self.cluster.member) {
            return Ok(false);
        }
        for manifest in &owned.spec.manifests {
            let kind = manifest.group_kind();
            if kind.has_pods() || kind.is_database() {
                let version = manifest.api_version.rsplit('/').next().unwrap_or_default();
                let resource =
                    ApiResource::from_gvk(&GroupVersionKind::gvk(&kind.group, version, &kind.kind));
                let (client, namespace) =
                    (self.cluster.client.clone(), self.key.namespace.as_str());
                let api = Api::<DynamicObject>::namespaced_with(client, namespace, &resource);
                let found = optional(api.get_metadata(&manifest.name)).await?;
                if found.is_some_and(|found| found.metadata.deletion_timestamp.is_none()) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Ends the round of a new workload whose name belongs to a kept copy. The end of that copy
    /// starts the next round.
    pub(super) fn await_kept_copy(&self) -> Option<RoundFlow> {
        let (member, _) = self.owned?.keepers().next()?;
        let (namespace, name) = (&self.key.namespace, &self.key.name);
        let message = format!(
            "{member} keeps a copy of a deleted workload of this name: bring that application back with \
             `kubectl hanse federate {name} -n {namespace} --restore`, or give the copy up with `kubectl hanse erase {namespace}/{name} {member}`"
        );
        self.complain(COPY_KEPT, message);
        Some(RoundFlow::Finished(Next::Done))
    }
}
