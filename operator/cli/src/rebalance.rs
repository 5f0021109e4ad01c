//! `kubectl hanse rebalance`: divides a workload among its hosts again, once. The workload's object
//! gets a deadline for the request, and the leader moves the replicas.

use std::time::Duration;

use clap::Args;
use hanse_crds::{FederatedWorkload, PlacementMode};
use k8s_openapi::jiff::Timestamp;
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::json;

use crate::{
    failure::{Asked, Failure},
    federation::{self, WORKLOADS},
    output::Streams,
    parsers::duration,
    question,
};

/// Rebalance a workload: move replicas to members that have less than their share.
///
/// New replicas are ready before the old replicas are removed, and `placement.movesPerHour` limits
/// the rate. Workloads that must never run twice do not move: mode Single, a `StatefulSet`, and
/// running jobs.
#[derive(Debug, Args)]
pub(crate) struct Rebalance {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Time window in which replicas may move.
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = duration)]
    time: Duration,
}

/// Writes into the workload that it may move from `now` on.
pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    rebalance: &Rebalance,
    now: Timestamp,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let (namespace, name) = question::workload(namespace, &rebalance.workload);
    let seconds = i64::try_from(rebalance.time.as_secs()).unwrap_or(i64::MAX);
    let until = Timestamp::from_second(now.as_second().saturating_add(seconds));
    let until = until.unwrap_or(Timestamp::MAX);
    let patch = Patch::Merge(json!({"spec": {"placement": {"rebalanceUntil": until}}}));
    let api: Api<FederatedWorkload> = Api::namespaced(client, &namespace);
    let parameters = PatchParams::default();
    let asked = Asked::of("patch", WORKLOADS).within(&namespace);
    let patched = federation::answer(asked, api.patch(&name, &parameters, &patch)).await?;
    let mode = patched.spec.placement.mode;
    if mode != PlacementMode::Divided {
        return streams.answer_line(&format!(
            "workload {namespace}/{name} stays where it is: it has mode {mode:?}, and only a Divided one is divided anew"
        ));
    }
    streams.answer_line(&format!(
        "workload {namespace}/{name} is divided anew until {until}\nTo follow it: kubectl hanse history {namespace}/{name}"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::testing::{self, FakeApi, Reply, captured};

    #[tokio::test]
    async fn it_writes_until_when_the_workload_may_move() {
        let path = "/apis/hanse.dev/v1alpha1/namespaces/shop/federatedworkloads/web";
        let api = FakeApi::new(move |method, asked| match (method, asked) {
            ("PATCH", asked) if asked == path => Reply::Json(json!({
                "apiVersion": "hanse.dev/v1alpha1", "kind": "FederatedWorkload",
                "metadata": {"name": "web", "namespace": "shop"}, "spec": {"manifests": []},
            })),
            _ => Reply::Never,
        });
        let rebalance = Rebalance {
            workload: "shop/web".to_owned(),
            time: Duration::from_hours(1),
        };
        let run = async |streams: &mut Streams<'_>| {
            run(api.client(), None, &rebalance, testing::now(), streams).await
        };
        let (result, answer, _) = captured(run).await;
        result.unwrap();
        insta::assert_snapshot!(answer);
        let patch: Value = serde_json::from_str(&api.bodies()[0]).unwrap();
        let rules = json!({"rebalanceUntil": "2027-01-15T09:00:00Z"});
        assert_eq!(patch, json!({"spec": {"placement": rules}}));
    }
}
