//! This member's cluster remembers how far its replica was: an annotation on the `Federation`. So an older copy of the volume is noticed
//! before it votes a second time on what it has forgotten, whoever leads.

use std::time::Duration;

use hanse_core::id::FederationId;
use hanse_crds::{Federation, names};
use hanse_operator_member::cluster::{merging, optional};
use kube::{Api, Client, ResourceExt as _, api::Patch};
use serde_json::json;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::replicate::{ledger::Ledger, mark::Mark};

/// What was decided in so long before an operator was killed may not be in the mark. Copies are mostly hours old. Nothing
/// is written while nothing is decided.
const MARK_EVERY: Duration = Duration::from_secs(2);

/// How long an operator that stops waits until the last mark is written.
const LAST_WITHIN: Duration = Duration::from_secs(1);

/// How long a voter that starts waits for its API server, which may have started with it. If that stays down, the federation may need this
/// vote.
const ANSWERS_WITHIN: Duration = Duration::from_secs(5);

const ASK_EVERY: Duration = Duration::from_millis(500);

/// How far the replica in this cluster was. `None` if nothing says so.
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

/// Has the cluster remember how far `ledger` is, as long as that is open.
pub(super) async fn keep_marking(client: Client, ledger: Ledger) {
    let mut last = None;
    loop {
        // An engine that has ended is noticed elsewhere.
        let mark = ledger.mark().await.ok();
        if let Some(mark) = mark.filter(|_| mark != last) {
            last = write(&client, mark).await.then_some(mark);
        }
        sleep(MARK_EVERY).await;
    }
}

/// The same once more, before an operator that stops closes the ledger.
pub(super) async fn mark_last(client: Option<&Client>, ledger: &Ledger) {
    let marking = async {
        if let (Some(client), Ok(mark)) = (client, ledger.mark().await) {
            write(client, mark).await;
        }
    };
    // Without it an older one counts.
    let _ = timeout(LAST_WITHIN, marking).await;
}

/// Whether the `Federation` has it now.
async fn write(client: &Client, mark: Mark) -> bool {
    let federations: Api<Federation> = Api::all(client.clone());
    let marked = json!({names::REPLICA_ANNOTATION: mark.to_string()});
    let patch = json!({"metadata": {"annotations": marked}});
    let (patch, merging) = (Patch::Merge(&patch), merging());
    let patched = federations.patch_metadata(names::FEDERATION_NAME, &merging, &patch);
    matches!(optional(patched).await, Ok(Some(_)))
}
