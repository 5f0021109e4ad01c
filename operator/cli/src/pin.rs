//! `kubectl hanse pin` and `unpin`: suspend and resume the automatic failover of a `Single`.

use std::time::Duration;

use clap::Args;
use hanse_core::rollout::Steering;
use hanse_crds::{FederatedWorkloadStatus, names::ROLLOUT_ANNOTATION};
use kube::Client;
use serde_json::json;

use crate::{
    failure::Failure, output::Streams, parsers::duration, prose::clean, request::Workload,
};

/// Keep a `Single` workload running in its host, whatever happens to Hanse.
///
/// Use it before maintenance of the operators or the network. The workload needs no lease, and
/// fails over only by `kubectl hanse promote`. Planned moves still work. The command returns when
/// the host and its pods have the pin.
#[derive(Debug, Args)]
pub(crate) struct Pin {
    #[command(flatten)]
    pub(crate) target: WorkloadArgument,
}

/// Let a pinned workload fail over by itself again.
///
/// The command returns when the host and its pods have given the pin up.
#[derive(Debug, Args)]
pub(crate) struct Unpin {
    #[command(flatten)]
    pub(crate) target: WorkloadArgument,
}

#[derive(Debug, Args)]
pub(crate) struct WorkloadArgument {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// How long to wait for the host's confirmation.
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = duration)]
    timeout: Duration,
}

pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    target: &WorkloadArgument,
    pins: bool,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &target.workload).await?;
    let request = if pins { Steering::Pin } else { Steering::Unpin };
    workload.send(ROLLOUT_ANNOTATION, &json!(request)).await?;
    let words = workload
        .await_result(ROLLOUT_ANNOTATION, target.timeout, |status| {
            result(status, pins).map(Ok)
        })
        .await?;
    streams.answer_line(&format!("{workload} {words}"))
}

/// The result in words, once `status` shows it.
fn result(status: &FederatedWorkloadStatus, pins: bool) -> Option<String> {
    let Some(failover) = &status.failover else {
        return (!pins).then(|| "is not pinned".to_owned());
    };
    let (host, state) = (
        clean(&failover.host),
        if pins { "pinned" } else { "unpinned" },
    );
    if failover.pinned != pins {
        None
    } else if failover.lost_epoch.is_some() {
        Some(format!(
            "is {state}, but {host} is lost and does not know that yet: see `kubectl hanse status`"
        ))
    } else {
        (!failover.pending).then(|| format!("is {state} in {host}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pin_counts_once_its_host_has_confirmed_it() {
        let pinned = |pinned: bool, pending: bool| {
            let status = json!({"failover": {"host": "a", "after": "Never", "pinned": pinned, "pending": pending}});
            result(&serde_json::from_value(status).unwrap(), true)
        };
        assert_eq!([pinned(false, false), pinned(true, true)], [None, None]);
        assert_eq!(pinned(true, false).unwrap(), "is pinned in a");
    }
}
