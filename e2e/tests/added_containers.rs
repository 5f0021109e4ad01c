//! Fences and movers fit into a cluster with a private registry, `SELinux`, full nodes and
//! privileged containers.

use anyhow::{Result, ensure};
use hanse_crds::names::DEFAULT_NAMESPACE;
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition, workspace};
use serde_json::{Value, json};

use crate::nodes::{HOME, await_shared_node, start_the_file_server};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn fences_and_movers_fit_in_wherever_the_application_does() -> Result<()> {
    let mut fleet = Fleet::federated("added-containers", [MemberPlan::new(HOME)]).await?;
    check_names_the_obstacles(&mut fleet).await?;
    the_pods_get_the_login_and_one_level(&mut fleet).await?;
    the_mover_joins_its_pod_on_a_full_node(&fleet).await?;
    a_privileged_container_is_named(&fleet).await?;
    federate_names_a_refused_mover(&mut fleet).await?;
    fleet.end().await
}

async fn kubectl(fleet: &Fleet, line: &str) -> Result<String> {
    fleet
        .kubectl(HOME, &line.split(' ').collect::<Vec<_>>())
        .await
}

/// Applies one template of the chart, rendered with these `values`.
async fn install(fleet: &mut Fleet, template: &str, values: &str) -> Result<()> {
    let chart = workspace::root().join("charts/hanse");
    let values = format!("--set=member.name=any,member.owner=any,federation.found=true,{values}");
    let only = format!("--show-only=templates/{template}");
    let arguments = [
        "template",
        "hanse",
        &chart.to_string_lossy(),
        "-n",
        DEFAULT_NAMESPACE,
        &values,
        &only,
    ];
    let objects = fleet.cluster(HOME)?.helm(&arguments).await?;
    fleet.apply_yaml(HOME, &objects).await.map(drop)
}

/// Waits until the line `name` of `kubectl hanse check` has this result.
async fn await_check(fleet: &Fleet, name: &str, expected: &str) -> Result<()> {
    let found = await_condition(
        format!("the check '{name}' is {expected}"),
        SOON,
        async || {
            let output = fleet
                .cli(HOME, &["check", "--output=json"])?
                .output()
                .await?;
            let report: Value = serde_json::from_slice(&output.stdout)?;
            let mut lines = report["checks"].as_array().into_iter().flatten();
            ensure!(
                lines.any(|line| line["check"] == name && line["result"] == expected),
                "{report}"
            );
            Ok(())
        },
    );
    Ok(found.await?)
}

/// No Service leads to the operator here, as if a firewall blocked the webhook.
async fn check_names_the_obstacles(fleet: &mut Fleet) -> Result<()> {
    install(fleet, "webhook.yaml", "rbac.sources=true").await?;
    await_check(fleet, "webhook", "Warning").await?;
    install(
        fleet,
        "added-containers.yaml",
        "imagePullSecrets[0].name=registry",
    )
    .await?;
    await_check(fleet, "registry", "Warning").await
}

/// Gives the chart's pull Secret this `token`, and returns the Secret's data.
async fn log_in(fleet: &Fleet, token: &str) -> Result<String> {
    let config = json!({"auths": {"registry.example": {"auth": token}}});
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "registry", "namespace": DEFAULT_NAMESPACE},
        "type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": config.to_string()},
    });
    fleet.apply_yaml(HOME, &secret.to_string()).await?;
    fleet
        .value(HOME, "secret/registry", DEFAULT_NAMESPACE, "{.data}")
        .await
}

async fn the_pods_get_the_login_and_one_level(fleet: &mut Fleet) -> Result<()> {
    let values = "imagePullSecrets[0].name=registry,sharePullSecrets=true,shareSelinuxLevel=true";
    install(fleet, "added-containers.yaml", values).await?;
    await_check(fleet, "registry", "Passed").await?;
    let first = log_in(fleet, "Zmlyc3Q6MQ==").await?;
    fleet.create_namespaces(HOME, &["shop"]).await?;
    fleet
        .await_value(HOME, "sa/default", "shop", "{.kind}", "ServiceAccount")
        .await?;
    kubectl(
        fleet,
        r#"-n shop patch sa default -p {"imagePullSecrets":[{"name":"own"}]}"#,
    )
    .await?;
    start_the_file_server(fleet).await?;

    let of_pods = async |path: &str| {
        fleet
            .value(HOME, "pods", "shop", &format!("{{.items[*].{path}}}"))
            .await
    };
    let names = of_pods("spec.imagePullSecrets[*].name").await?;
    let shared = names.split(' ').nth(1).unwrap_or_default();
    assert_eq!(names, format!("own {shared} own {shared}"));
    let levels = of_pods("spec.securityContext.seLinuxOptions.level").await?;
    let (one, other) = levels.split_once(' ').unwrap_or_default();
    assert!(one == other && one.starts_with("s0:"), "{levels}");

    let (secret, pods) = (format!("secret/{shared}"), of_pods("metadata.uid").await?);
    assert_eq!(fleet.value(HOME, &secret, "shop", "{.data}").await?, first);
    let second = log_in(fleet, "c2Vjb25kOjI=").await?;
    fleet
        .await_value(HOME, &secret, "shop", "{.data}", &second)
        .await?;
    assert_eq!(of_pods("metadata.uid").await?, pods);
    Ok(())
}

async fn the_mover_joins_its_pod_on_a_full_node(fleet: &Fleet) -> Result<()> {
    let first = await_shared_node(fleet, "").await?;
    let nodes = kubectl(fleet, "get nodes -o jsonpath={.items[*].metadata.name}").await?;
    for node in nodes.split(' ').filter(|node| *node != first) {
        let cpu = kubectl(
            fleet,
            &format!("get node {node} -o jsonpath={{.status.allocatable.cpu}}"),
        )
        .await?;
        let container =
            json!({"name": "filler", "image": "any", "resources": {"requests": {"cpu": cpu}}});
        let filler = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": node, "namespace": "default"},
            "spec": {"nodeName": node, "containers": [container]},
        });
        fleet.apply_yaml(HOME, &filler.to_string()).await?;
    }
    kubectl(fleet, &format!("cordon {first}")).await?;
    kubectl(fleet, "-n shop delete pod files-0").await?;
    await_shared_node(fleet, &first).await?;
    let requested = "{.items[0].spec.template.spec.containers[0].resources.requests.cpu}";
    assert_eq!(
        fleet.value(HOME, "deployments", "shop", requested).await?,
        "0"
    );
    fleet.await_ready(HOME, "files", "shop").await
}

async fn a_privileged_container_is_named(fleet: &Fleet) -> Result<()> {
    let grace = "{.spec.template.spec.initContainers[0].env[?(@.name=='HANSE_FENCE_GRACE')].value}";
    assert_eq!(fleet.value(HOME, "sts/files", "shop", grace).await?, "0s");
    let path = "/spec/manifests/1/spec/template/spec/containers/0/securityContext";
    let patch = json!([{"op": "replace", "path": path, "value": {"privileged": true}}]);
    kubectl(
        fleet,
        &format!("-n shop patch fwl files --type=json -p {patch}"),
    )
    .await?;
    fleet
        .await_value(HOME, "sts/files", "shop", grace, "30s")
        .await?;
    let said = await_condition("the status names the container", SOON, async || {
        let message = fleet
            .value(HOME, "fwl/files", "shop", "{.status.placements[0].message}")
            .await?;
        ensure!(
            message.contains("container 'files' of StatefulSet 'files' is privileged"),
            "{message}"
        );
        Ok(())
    });
    Ok(said.await?)
}

/// The wiki names no user, so its mover would run as root.
async fn federate_names_a_refused_mover(fleet: &mut Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["strict"]).await?;
    kubectl(
        fleet,
        "-n strict create secret generic mail --from-literal=key=value",
    )
    .await?;
    let chart = workspace::root().join("e2e/tests/federate/wiki");
    let install = [
        "install",
        "wiki",
        &chart.to_string_lossy(),
        "-n",
        "strict",
        "--set=volume=true,replicas=1",
    ];
    fleet.cluster(HOME)?.helm(&install).await?;
    kubectl(
        fleet,
        "label namespace strict pod-security.kubernetes.io/enforce=restricted",
    )
    .await?;
    let federate = ["federate", "wiki", "-n", "strict", "--helm-release=wiki"];
    let advice = String::from_utf8(fleet.cli(HOME, &federate)?.output().await?.stderr)?;
    let advice = advice.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in [
        "This cluster refuses the pod of a mover",
        "the nodes here separate pods by SELinux",
    ] {
        ensure!(advice.contains(words), "{advice}");
    }
    Ok(())
}
