//! `kubectl hanse restart`: replaces all pods of a workload, or one pod in one host.

use std::time::Duration;

use clap::Args;
use hanse_core::rollout::Steering;
use hanse_crds::names::ROLLOUT_ANNOTATION;
use kube::Client;
use serde_json::json;

use crate::{
    failure::Failure,
    inspect::Inspector,
    output::Streams,
    parsers::{dns_label, duration},
    pods::list_pods,
    prose::clean,
    question,
    request::Workload,
};

/// Restart the pods of a workload, also in clusters of other owners.
///
/// All hosts replace the pods of their Deployments, `StatefulSets` and `DaemonSets` by a rolling
/// update. With POD, one host deletes that pod. The command returns when the ledger has the
/// request, and the workload needs no `spec.rollout`.
#[derive(Debug, Args)]
pub(crate) struct Restart {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Only this pod.
    #[arg(value_name = "POD")]
    pod: Option<String>,
    /// The host of the pod. The default is the host that lists it in `kubectl hanse pods`.
    #[arg(long, requires = "pod", value_parser = dns_label)]
    member: Option<String>,
    /// How long to wait for the operator's answer.
    #[arg(long, value_name = "DURATION", default_value = "45s", value_parser = duration)]
    timeout: Duration,
}

pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    restart: &Restart,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &restart.workload).await?;
    let (request, words) = match &restart.pod {
        None => (Steering::Restart, "all hosts restart their pods".to_owned()),
        Some(pod) => {
            let member = match &restart.member {
                Some(member) => member.clone(),
                None => Box::pin(find_host(&workload, pod)).await?,
            };
            let words = clean(&format!("{member} restarts pod {pod}"));
            let request = Steering::RestartPod {
                member: member.parse().map_err(|_| Failure::NoMember {
                    member: member.clone(),
                })?,
                pod: pod.clone(),
            };
            (request, words)
        }
    };
    workload.send(ROLLOUT_ANNOTATION, &json!(request)).await?;
    workload
        .await_result(ROLLOUT_ANNOTATION, restart.timeout, |_| Some(Ok(())))
        .await?;
    streams.answer_line(&format!("{workload}: {words}"))
}

async fn find_host(workload: &Workload, pod: &str) -> Result<String, Failure> {
    let (namespace, name) = question::workload(None, &workload.to_string());
    let inspector = Inspector::of(workload.client.clone(), &namespace, &name);
    let listing = list_pods(&inspector).await?;
    only_host(pod, &listing.members_with(pod))
}

fn only_host(pod: &str, members: &[&str]) -> Result<String, Failure> {
    match members {
        [member] => Ok((*member).to_owned()),
        [] => Err(Failure::Rejected {
            reason: format!("no host lists a pod '{pod}'"),
            hint: "`kubectl hanse pods` lists the pods. If the pod's host does not list it, name that host with --member.".to_owned(),
        }),
        _ => Err(Failure::Rejected {
            reason: format!("several hosts have a pod '{pod}': {}", members.join(", ")),
            hint: "Name one host with --member.".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use hanse_crds::Survives;

    use super::*;
    use crate::testing::{self, FakeApi, Reply, captured};

    #[test]
    fn a_pod_needs_exactly_one_host() {
        assert_eq!(only_host("db-0", &["a"]).unwrap(), "a");
        for members in [vec![], vec!["a", "b"]] {
            let failure = only_host("db-0", &members).unwrap_err();
            assert!(failure.hint().unwrap().contains("--member"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn with_a_member_no_host_is_asked() {
        let web = json!(testing::workload("shop", "web", 1, 1, Survives::Owner));
        let api = FakeApi::new(move |_, path| {
            Reply::Json(if path.ends_with("/web") {
                web.clone()
            } else {
                json!({"metadata": {"resourceVersion": "1"}, "items": [web]})
            })
        });
        let restart = Restart {
            workload: "shop/web".to_owned(),
            pod: Some("db-0".to_owned()),
            member: Some("a".to_owned()),
            timeout: Duration::from_secs(5),
        };
        let ran = captured(async |streams| run(api.client(), None, &restart, streams).await);
        let (result, answer, _) = Box::pin(ran).await;
        result.unwrap();
        assert_eq!(answer, "shop/web: a restarts pod db-0\n");
        let bodies = api.bodies();
        assert_eq!(bodies.len(), 1);
        assert!(bodies[0].contains("restartPod"), "{bodies:?}");
    }
}
