//! Publishes one `ClusterProfile` (KEP-4322) per member in the operator's namespace, while the
//! cluster serves that kind.
//!
//! - [`served`]: whether the CRD exists, and its version. [`owner`]: the object with which the
//!   profiles are garbage collected.
//! - [`profile`]: the profile of a member, and the next write towards it, as pure functions.
//! - [`publisher`]: the watch of the profiles, and the writes.

mod owner;
mod profile;
mod publisher;
mod served;

use std::time::Duration;

use hanse_operator_member::{
    cluster::{Cluster, work_queue::backoff},
    uplink::Uplink,
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info};

use self::served::{Crd, Served};

/// The pause after the API server refused a request. The operator may not watch roles or admission
/// policies, so only another request shows that they changed. As long as the recheck of the
/// operator's other rights.
const AFTER_REFUSAL: Duration = Duration::from_mins(5);

/// A publisher that ran for so long has worked, and the backoff starts again. Twice the longest
/// backoff.
const WORKED_AFTER: Duration = Duration::from_mins(1);

/// Publishes until `stop`.
pub(super) async fn run(cluster: &Cluster, uplink: &Uplink, stop: &CancellationToken) {
    let crd = Crd::default();
    let publishing = async {
        loop {
            let served = crd.served();
            tokio::select! {
                biased;
                () = crd.differs_from(served.as_ref()) => {}
                () = publish(cluster, uplink, served.as_ref()) => {}
            }
        }
    };
    tokio::join!(
        crd.keep(&cluster.client, stop),
        stop.run_until_cancelled(publishing)
    );
}

/// Starts the publisher again after each failure. Never returns.
async fn publish(cluster: &Cluster, uplink: &Uplink, served: Option<&Served>) {
    let Some(served) = served else {
        return std::future::pending().await;
    };
    let (mut failures, mut logged) = (0_u32, false);
    loop {
        let began = Instant::now();
        let error = publisher::run(cluster, uplink, &served.resource()).await;
        if began.elapsed() >= WORKED_AFTER {
            (failures, logged) = (0, false);
        }
        if error.lacks_rights() {
            if !std::mem::replace(&mut logged, true) {
                info!(%error, "ClusterProfiles are not published: the operator's Role lacks a permission");
            }
            sleep(AFTER_REFUSAL).await;
        } else {
            // The other watches already warn of an API server that does not answer.
            debug!(%error, "cannot watch ClusterProfiles, retrying");
            sleep(backoff(failures)).await;
            failures = failures.saturating_add(1);
        }
    }
}
