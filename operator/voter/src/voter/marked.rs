//! Stores the position of this member's replica in its cluster, as an annotation on the
//! `Federation`. So an older copy of the volume is detected before it can cast a forgotten vote a
//! second time, whichever voter is the leader.

use std::time::Duration;

use hanse_core::id::FederationId;
use hanse_crds::{Federation, names};
use hanse_operator_member::cluster::{merging, optional};
use kube::{Api, Client, ResourceExt as _, api::Patch};
use serde_json::json;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::replicate::{ledger::Ledger, mark::Mark};

/// The interval between updates of the mark. After an operator is killed, the mark may lack the
/// entries of this last interval, but copies of a volume are usually hours old. Nothing is written
/// while the replica's position is unchanged.
const MARK_EVERY: Duration = Duration::from_secs(2);

/// How long an operator that stops waits until the last mark is written.
const LAST_WITHIN: Duration = Duration::from_secs(1);

/// How long a starting voter waits for its API server, which may be starting too. If the API server
/// stays down, the federation may still need this vote.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

const ASK_EVERY: Duration = Duration::from_millis(500);

/// Reads the recorded position of this cluster's replica. Returns `None` if no mark is available.
pub(super) async fn mark(client: Option<&Client>, federation: FederationId) -> Option<Mark> {
    let federations: Api<Federation> = Api::all(client?.clone());
    let asking = async {
        loop {
            if let Ok(found) = optional(federations.get_metadata(names::FEDERATION_NAME)).await {
                return found;
            }
            sleep(ASK_EVERY).await;
        }
    };
    let Ok(object) = timeout(ANSWERS_WITHIN, asking).await else {
        warn!(
            "the API server does not say how far this replica of the ledger was; only the leader can notice if its volume is an older copy"
        );
        return None;
    };
    let object = object?;
    let mark = object.annotations().get(names::REPLICA_ANNOTATION)?;
    mark.parse()
        .ok()
        .filter(|mark: &Mark| mark.federation == federation)
}

/// Keeps writing the position of `ledger` to the `Federation` while the ledger is open.
pub(super) async fn keep_marking(client: Client, ledger: Ledger) {
    let mut last = None;
    loop {
        // Another task handles an engine that has stopped.
        let mark = ledger.mark().await.ok();
        if let Some(mark) = mark.filter(|_| mark != last) {
            last = write(&client, mark).await.then_some(mark);
        }
        sleep(MARK_EVERY).await;
    }
}

/// Writes the mark a last time, before a stopping operator closes the ledger.
pub(super) async fn mark_last(client: Option<&Client>, ledger: &Ledger) {
    let marking = async {
        if let (Some(client), Ok(mark)) = (client, ledger.mark().await) {
            write(client, mark).await;
        }
    };
    // If this write fails, the previous mark stays valid.
    let _ = timeout(LAST_WITHIN, marking).await;
}

/// Writes `mark` to the `Federation`, and returns whether the write succeeded.
async fn write(client: &Client, mark: Mark) -> bool {
    let federations: Api<Federation> = Api::all(client.clone());
    let marked = json!({names::REPLICA_ANNOTATION: mark.to_string()});
    let patch = json!({"metadata": {"annotations": marked}});
    let (patch, merging) = (Patch::Merge(&patch), merging());
    let patched = federations.patch_metadata(names::FEDERATION_NAME, &merging, &patch);
    matches!(optional(patched).await, Ok(Some(_)))
}
