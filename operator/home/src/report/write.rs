//! Writes one status, and limits the rate of these writes.

use hanse_operator_member::cluster::{CallError, applying, bounded};
use kube::{Api, Resource, ResourceExt, api::Patch};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tokio::time::{Duration, Instant, sleep_until};
use tracing::warn;

/// The pause before writes. Many changes within it make one write; a person does not notice it.
pub(super) const PACE: Duration = Duration::from_millis(50);

/// The pause after a failed call of the API server.
pub(super) const AFTER_FAILURE: Duration = Duration::from_secs(1);

/// How long the height of the ledger in the `Federation` may lag behind. It grows with every
/// decision of the whole federation, and each cluster would store an object for each.
const GROWS_EVERY: Duration = Duration::from_secs(5);

/// Writes the status of `object`. An object that was deleted meanwhile is not an error.
pub(super) async fn write<K, S>(api: &Api<K>, object: &K, status: &S) -> Result<(), CallError>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug,
    S: Serialize,
{
    let patch = json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {"name": object.name_any()},
        "status": status,
    });
    let name = object.name_any();
    match bounded(api.patch_status(&name, &applying(), &Patch::Apply(&patch))).await {
        Ok(_) | Err(CallError::NotFound { .. }) => Ok(()),
        Err(error) if error.is_transient() => Err(error),
        Err(error) => {
            warn!(object = name, %error, "the API server refused a status");
            Ok(())
        }
    }
}

/// When the height of the ledger may be written again.
#[derive(Default)]
pub(super) struct Growth {
    may_be_written: Option<Instant>,
    /// Whether a greater one waits for that.
    lags: bool,
}

impl Growth {
    /// The status was written just now.
    pub(super) fn written_now() -> Self {
        Self {
            may_be_written: Some(Instant::now() + GROWS_EVERY),
            lags: false,
        }
    }

    /// Whether a new status has to wait. Only one that differs from the one before in nothing but
    /// its height ever does.
    pub(super) fn waits(&mut self, only_grew: bool) -> bool {
        self.lags = only_grew && self.may_be_written.is_some_and(|at| at > Instant::now());
        self.lags
    }

    /// Waits until the height that had to wait may be written; for ever if none had to.
    pub(super) async fn due(&self) {
        match self.may_be_written.filter(|_| self.lags) {
            Some(at) => sleep_until(at).await,
            None => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_greater_height_is_written_at_once_and_then_every_five_seconds() {
        let mut growth = Growth::default();
        assert!(!growth.waits(true));
        growth = Growth::written_now();
        advance(Duration::from_secs(1)).await;
        assert_eq!(growth.due().now_or_never(), None);
        assert!(growth.waits(true));
        assert_eq!(growth.due().now_or_never(), None);
        growth.due().await;
        assert!(!growth.waits(true));
        assert_eq!(growth.due().now_or_never(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_written_already_is_not_due() {
        let mut growth = Growth::written_now();
        assert!(growth.waits(true));
        assert!(!growth.waits(false));
        advance(GROWS_EVERY).await;
        assert_eq!(growth.due().now_or_never(), None);
    }
}
