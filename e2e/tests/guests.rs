//! Guests that keep the names of their namespaces, and the obstacles of a release with a follower
//! of another owner.

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition, workspace, yaml};
use serde_json::{Value, json};

const HOME: &str = "lubeck";
const HOST: &str = "bergen";
const STRANGER: &str = "riga";

const IN_THE_HOST: &str = "{require: {matchLabels: {hanse.dev/member: bergen}}}";
const SETTINGS: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: NAME}}";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_guest_keeps_its_name_and_each_obstacle_has_a_way_out() -> Result<()> {
    let owners = [(HOME, "amber"), (HOST, "fjord"), (STRANGER, "daugava")];
    let plans = owners.map(|(name, owner)| MemberPlan::new(name).owner(owner));
    let mut fleet = Fleet::federated("guests", plans).await?;
    a_name_has_one_user(&fleet).await?;
    a_running_guest_stays_under_its_old_name(&fleet).await?;
    a_running_guest_keeps_a_withdrawn_name(&fleet).await?;
    federate_the_watcher(&mut fleet).await?;
    the_advice_of_protected_makes_it_true(&fleet).await?;
    fleet.end().await
}

async fn kubectl(fleet: &Fleet, member: &str, line: &str) -> Result<String> {
    fleet
        .kubectl(member, &line.split(' ').collect::<Vec<_>>())
        .await
}

/// Applies a policy of this name, and waits until the ledger has it.
async fn grant(fleet: &Fleet, name: &str, mut grant: Value) -> Result<()> {
    (grant["preset"], grant["podSecurity"]) = (json!("Application"), json!("Baseline"));
    let policy = json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "HostingPolicy", "metadata": {"name": name}, "spec": {"grants": [grant]}});
    fleet.apply_yaml(HOST, &policy.to_string()).await?;
    let wait = format!("wait hostingpolicy {name} --for=condition=Published --timeout=1m");
    kubectl(fleet, HOST, &wait).await.map(drop)
}

/// Applies a workload in `home` that brings a `ConfigMap` of its name to the host.
async fn place(fleet: &Fleet, home: &str, name: &str, namespace: &str) -> Result<()> {
    let workload = yaml::workload(
        name,
        namespace,
        IN_THE_HOST,
        &[&SETTINGS.replace("NAME", name)],
    );
    fleet.apply_yaml(home, &workload).await.map(drop)
}

async fn await_settings(fleet: &Fleet, name: &str, namespace: &str) -> Result<()> {
    let object = format!("configmap/{name}");
    fleet
        .await_value(HOST, &object, namespace, "{.metadata.name}", name)
        .await
}

async fn a_name_has_one_user(fleet: &Fleet) -> Result<()> {
    let keeping =
        |owner| json!({"owner": owner, "namespaces": ["shop"], "keepNamespaces": ["shop"]});
    let refusal = grant(fleet, "open", keeping("*"))
        .await
        .err()
        .context("it is accepted")?;
    ensure!(refusal.to_string().contains("keepNamespaces"), "{refusal}");
    for owner in ["amber", "daugava"] {
        grant(fleet, owner, keeping(owner)).await?;
    }
    for member in [HOME, HOST, STRANGER] {
        fleet.create_namespaces(member, &["shop"]).await?;
    }
    place(fleet, HOME, "first", "shop").await?;
    fleet
        .await_words(HOME, "first", "shop", "the name is in use in this host")
        .await?;
    assert_eq!(
        fleet
            .value(HOST, "configmap/first", "shop", "{.kind}")
            .await?,
        ""
    );

    kubectl(fleet, HOST, "delete namespace shop --wait=false").await?;
    await_settings(fleet, "first", "shop").await?;
    let labels = r"{.metadata.labels.hanse\.dev/guest} {.metadata.labels.pod-security\.kubernetes\.io/enforce}";
    fleet
        .await_value(HOST, "namespace/shop", "shop", labels, "amber baseline")
        .await?;
    fleet
        .await_value(
            HOST,
            "networkpolicy/hanse-guest",
            "shop",
            "{.kind}",
            "NetworkPolicy",
        )
        .await?;

    place(fleet, STRANGER, "second", "shop").await?;
    fleet
        .await_words(STRANGER, "second", "shop", "in use for another owner")
        .await?;
    assert_eq!(
        fleet
            .value(HOST, "configmap/second", "shop", "{.kind}")
            .await?,
        ""
    );
    Ok(())
}

async fn a_running_guest_stays_under_its_old_name(fleet: &Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["bank"]).await?;
    grant(
        fleet,
        "bank",
        json!({"owner": "amber", "namespaces": ["bank"]}),
    )
    .await?;
    place(fleet, HOME, "old", "bank").await?;
    await_settings(fleet, "old", "amber--bank").await?;

    grant(
        fleet,
        "bank",
        json!({"owner": "amber", "namespaces": ["bank"], "keepNamespaces": ["bank"]}),
    )
    .await?;
    let observed =
        "{.status.observedGeneration} {.status.conditions[?(@.type=='Published')].status}";
    fleet
        .await_value(HOST, "hostingpolicy/bank", "bank", observed, "2 True")
        .await?;
    place(fleet, HOME, "beside", "bank").await?;
    await_settings(fleet, "beside", "amber--bank").await?;

    kubectl(fleet, HOME, "-n bank delete fwl old beside").await?;
    kubectl(
        fleet,
        HOST,
        "wait namespace amber--bank --for=delete --timeout=1m",
    )
    .await?;
    place(fleet, HOME, "new", "bank").await?;
    await_settings(fleet, "new", "bank").await
}

async fn a_running_guest_keeps_a_withdrawn_name(fleet: &Fleet) -> Result<()> {
    grant(
        fleet,
        "bank",
        json!({"owner": "amber", "namespaces": ["bank"]}),
    )
    .await?;
    let observed =
        "{.status.observedGeneration} {.status.conditions[?(@.type=='Published')].status}";
    fleet
        .await_value(HOST, "hostingpolicy/bank", "bank", observed, "3 True")
        .await?;
    place(fleet, HOME, "later", "bank").await?;
    await_settings(fleet, "later", "bank").await?;

    kubectl(fleet, HOME, "-n bank delete fwl new later").await?;
    kubectl(fleet, HOST, "wait namespace bank --for=delete --timeout=1m").await?;
    place(fleet, HOME, "last", "bank").await?;
    await_settings(fleet, "last", "amber--bank").await
}

async fn federate_the_watcher(fleet: &mut Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["watch"]).await?;
    kubectl(
        fleet,
        HOME,
        "label namespace watch hanse.dev/source=allowed",
    )
    .await?;
    kubectl(
        fleet,
        HOME,
        "-n watch create secret generic registry --from-literal=key=value",
    )
    .await?;
    fleet
        .await_value(
            HOME,
            "serviceaccount/default",
            "watch",
            "{.kind}",
            "ServiceAccount",
        )
        .await?;
    kubectl(
        fleet,
        HOME,
        r#"-n watch patch serviceaccount default -p {"imagePullSecrets":[{"name":"registry"}]}"#,
    )
    .await?;
    let chart = workspace::root().join("e2e/tests/federate/watcher");
    let install = [
        "install",
        "watcher",
        &chart.to_string_lossy(),
        "-n",
        "watch",
        "--wait",
    ];
    fleet.cluster(HOME)?.helm(&install).await?;

    let federate = [
        "federate",
        "watcher",
        "-n",
        "watch",
        "--helm-release=watcher",
        "--owners=fjord",
    ];
    let misspelt = [&federate[..], &["--exclude=Deployment/mail"]].concat();
    let refusal = fleet
        .hanse(HOME, &misspelt)
        .await
        .err()
        .context("it is accepted")?;
    ensure!(
        refusal.to_string().contains("names no selected object"),
        "{refusal}"
    );
    let workload = fleet.hanse(HOME, &federate).await?;
    ensure!(workload.contains("DaemonSet/agent"), "{workload}");
    grant(
        fleet,
        "watch",
        json!({"owner": "amber", "namespaces": ["watch"]}),
    )
    .await?;
    fleet.apply_yaml(HOME, &workload).await?;

    let secrets = "{.spec.template.spec.imagePullSecrets[*].name}";
    fleet
        .await_value(
            HOST,
            "deployment/mailer",
            "amber--watch",
            secrets,
            "registry",
        )
        .await?;
    fleet
        .await_value(
            HOST,
            "secret/registry",
            "amber--watch",
            "{.data.key}",
            "dmFsdWU=",
        )
        .await
}

async fn the_advice_of_protected_makes_it_true(fleet: &Fleet) -> Result<()> {
    let protected = |field| format!("{{.status.conditions[?(@.type=='Protected')].{field}}}");
    let await_advice = async |words: &str| {
        await_condition(format!("Protected says {words}"), SOON, async || {
            let message = fleet
                .value(HOME, "fwl/watcher", "watch", &protected("message"))
                .await?;
            ensure!(message.contains(words), "{message}");
            Ok(())
        })
        .await
    };
    let await_reason = async |reason| {
        fleet
            .await_value(HOME, "fwl/watcher", "watch", &protected("reason"), reason)
            .await
    };

    let account = "--serviceaccount=amber--watch:watcher";
    await_advice(account).await?;
    kubectl(
        fleet,
        HOST,
        &format!("create clusterrolebinding watcher --clusterrole=view {account}"),
    )
    .await?;
    await_reason("NamespaceRenamed").await?;
    let status = fleet.hanse(HOME, &["status", "-n", "watch"]).await?;
    ensure!(status.starts_with("AT RISK"), "{status}");
    fleet
        .hanse(HOME, &["drill", "watch/watcher", "--hold=1s"])
        .await?;

    let declare = "annotate -n watch deployment/mailer hanse.dev/rename=Harmless";
    await_advice(declare).await?;
    kubectl(fleet, HOME, declare).await?;
    await_reason("").await
}
