//! This owner's requests about one `FederatedWorkload`: the annotations `hanse.dev/data-request`
//! and `hanse.dev/rollout`.
//!
//! An annotation is no part of the specification, so it works in every cluster of the owner and
//! under `GitOps`. It is removed when the ledger has the decision and the status shows that
//! decision. It is replaced by the reason if the decision is rejected.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    command::Command,
    data::DataDecision,
    id::WorkloadKey,
    slice::{OwnedWorkload, Slice},
    state::Outcome,
};
use hanse_crds::{FederatedWorkload, names};
use hanse_operator_member::{
    cluster::{
        Cluster,
        watched::{ObjectKey, key_of},
    },
    uplink::Uplink,
};
use kube::Api;
use tokio::time::timeout;

use super::annotations::{Handler, Request, Verdict};

/// A request that no leader answers in this time is not kept for later.
const DECIDED_WITHIN: Duration = Duration::from_secs(20);

/// The longest wait for the status after a decision. Behind a long backlog of workloads to apply,
/// the status can take longer.
const REPORTED_WITHIN: Duration = Duration::from_secs(10);

pub(super) struct WorkloadRequests<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) uplink: &'a Uplink,
}

impl Handler for WorkloadRequests<'_> {
    type Object = FederatedWorkload;

    fn api(&self, namespace: &str) -> Api<FederatedWorkload> {
        Api::namespaced(self.cluster.client.clone(), namespace)
    }

    fn is_request(&self, _: &FederatedWorkload, annotation: &str, _: &str) -> bool {
        [names::DATA_REQUEST_ANNOTATION, names::ROLLOUT_ANNOTATION].contains(&annotation)
    }

    async fn decide(&self, object: &FederatedWorkload, request: &Request) -> Verdict {
        Verdict::Final(propose(self.cluster, self.uplink, key_of(object), request).await)
    }
}

async fn propose(
    cluster: &Cluster,
    uplink: &Uplink,
    (namespace, name): ObjectKey,
    request: &Request,
) -> Result<(), String> {
    let key: WorkloadKey = format!("{}/{namespace}/{name}", cluster.owner)
        .parse()
        .map_err(|error| format!("{error}"))?;
    let unreadable = |error| format!("it is no request of `kubectl hanse`: {error}");
    let workload = key.clone();
    let command = if request.annotation == names::ROLLOUT_ANNOTATION {
        let request = serde_json::from_str(&request.text).map_err(unreadable)?;
        Command::Steer { workload, request }
    } else {
        let decision = serde_json::from_str(&request.text).map_err(unreadable)?;
        data_command(uplink, workload, decision)?
    };
    match timeout(DECIDED_WITHIN, uplink.propose(command)).await {
        Ok(Ok(Outcome::Accepted { index })) => {
            // The decision stands even if its status is late.
            _ = timeout(REPORTED_WITHIN, await_status(uplink, &key, index)).await;
            uplink
                .unreported()
                .send_if_modified(|all| all.remove(&key).is_some());
            Ok(())
        }
        Ok(Ok(Outcome::Rejected { rejection })) => Err(rejection.to_string()),
        Ok(Err(_)) | Err(_) => Err(
            "no leader has answered: see the workload's status once the federation has a quorum"
                .to_owned(),
        ),
    }
}

/// Waits until the status of `key` is at least as new as the ledger's entry `index`. A client reads
/// the status after the answer, and would take an older status for the result of its request.
async fn await_status(uplink: &Uplink, key: &WorkloadKey, index: u64) {
    let has_entry = |slice: &Option<Arc<Slice>>| {
        slice
            .as_ref()
            .is_some_and(|slice| slice.federation.index >= index)
    };
    _ = uplink.slice().wait_for(has_entry).await;
    let mut unreported = uplink.unreported().subscribe();
    uplink
        .unreported()
        .send_modify(|all| _ = all.insert(key.clone(), index));
    _ = unreported.wait_for(|all| !all.contains_key(key)).await;
}

fn data_command(
    uplink: &Uplink,
    workload: WorkloadKey,
    decision: DataDecision,
) -> Result<Command, String> {
    let slice = uplink.slice().borrow().clone();
    let owned = slice.as_ref().and_then(|slice| slice.workload(&workload));
    if matches!(
        decision,
        DataDecision::Resync { .. } | DataDecision::Rejoin { .. }
    ) && !owned.is_some_and(OwnedWorkload::has_sound_primary)
    {
        return Err(
            "its primary is not ready, so that member may have the last good copy".to_owned(),
        );
    }
    Ok(Command::DecideData { workload, decision })
}
