//! The health checks of `charts/hanse/files/argocd-health.yaml`, on written cases and on the
//! objects of a real member.

mod sandbox;

use std::{collections::BTreeMap, fs, path::PathBuf};

use anyhow::{Context, Result, ensure};
use hanse_e2e::{Fleet, MemberPlan, SOON, Workload, await_condition, workspace, yaml};
use k8s_openapi::jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

const HOME: &str = "lubeck";

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

/// An entry of `argocd/cases.yaml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    observed: Option<u32>,
    suspend: Option<bool>,
    /// The `lastTransitionTime` of all conditions. The default is now.
    since: Option<Timestamp>,
    conditions: Option<Vec<[String; 4]>>,
    health: String,
}

fn patch_file() -> PathBuf {
    workspace::root().join("charts/hanse/files/argocd-health.yaml")
}

/// The script that Argo CD takes from this `ConfigMap` for a kind.
fn script<'a>(config_map: &'a Value, kind: &str) -> Result<&'a str> {
    let key = format!("resource.customizations.health.hanse.dev_{kind}");
    let script = config_map["data"][&key].as_str();
    script.with_context(|| format!("the ConfigMap has no {key}"))
}

fn object_of(case: &Case) -> Value {
    let status = case.conditions.as_ref().map(|conditions| {
        let conditions = conditions.iter().map(|[kind, status, reason, message]| {
            json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": case.since.unwrap_or_else(Timestamp::now)})
        });
        let conditions: Vec<_> = conditions.collect();
        json!({"observedGeneration": case.observed.unwrap_or(2), "conditions": conditions})
    });
    json!({"metadata": {"generation": 2}, "spec": {"suspend": case.suspend}, "status": status})
}

#[tokio::test]
#[ignore = "needs Lua 5.1: `.ci/run interfaces` runs it"]
async fn each_state_of_each_kind_has_its_health_and_message() -> Result<()> {
    let patch: Value = serde_yaml::from_str(&fs::read_to_string(patch_file())?)?;
    let kinds: BTreeMap<String, Vec<Case>> =
        serde_yaml::from_str(include_str!("argocd/cases.yaml"))?;
    let scripts = patch["data"].as_object().context("the patch has no data")?;
    ensure!(scripts.len() == kinds.len(), "a script has no cases");
    for (kind, cases) in &kinds {
        for case in cases {
            let health = sandbox::run(script(&patch, kind)?, &object_of(case)).await?;
            ensure!(health == case.health, "{kind} {case:?} is '{health}'");
        }
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs Lua 5.1: `.ci/run interfaces` runs it"]
async fn the_sandbox_lacks_the_libraries_that_argo_cd_does_not_open() -> Result<()> {
    for call in ["string.upper('a')", "('a'):upper()", "math.abs(1)"] {
        let script = format!("return {{status = 'Healthy', message = {call}}}");
        let result = sandbox::run(&script, &json!({})).await;
        let error = result.err().with_context(|| format!("{call} works"))?;
        ensure!(error.to_string().contains("attempt to index"), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Lua 5.1: `.ci/run interfaces` runs it"]
async fn the_health_of_real_objects_follows_their_state() -> Result<()> {
    let mut fleet = Fleet::federated("argocd", [MemberPlan::new(HOME).owner(WEB.owner)]).await?;
    let config = patched_config_map(&fleet).await?;
    fleet.apply_example(HOME, "hosting-policy.yaml").await?;
    fleet.apply_example(HOME, "web.yaml").await?;
    for (object, health) in [
        ("fwl/web", "Healthy: 6 of 6 replicas are ready: lubeck 6/6"),
        ("hostingpolicy/guests", "Healthy: the scheduler uses"),
        ("member/lubeck", "Healthy: its heartbeats arrive"),
        ("federation/hanse", "Healthy: "),
    ] {
        await_health(&fleet, &config, object, health).await?;
    }

    let suspend = json!({"spec": {"suspend": true}});
    fleet.patch_workload(HOME, &WEB, &suspend).await?;
    let suspended = "Suspended: suspended: nothing runs";
    await_health(&fleet, &config, "fwl/web", suspended).await?;

    let nowhere = "{require: {matchLabels: {tier: none}}}";
    let deployment = yaml::deployment("picky", 1);
    let picky = yaml::workload("picky", WEB.namespace, nowhere, &[&deployment]);
    fleet.apply_yaml(HOME, &picky).await?;
    let degraded = await_health(&fleet, &config, "fwl/picky", "Degraded: ").await?;
    ensure!(degraded.contains("lubeck: "), "no member in '{degraded}'");

    fleet.operator(HOME)?.kill().await?;
    let resume = json!({"spec": {"suspend": false}});
    fleet.patch_workload(HOME, &WEB, &resume).await?;
    let unobserved = "Progressing: waiting for the Hanse operator";
    await_health(&fleet, &config, "fwl/web", unobserved).await?;
    fleet.operator(HOME)?.restart()?;
    await_health(&fleet, &config, "fwl/web", "Healthy: 6 of 6").await?;
    fleet.end().await
}

/// Patches an `argocd-cm` with the command of the docs. Its other keys must stay.
async fn patched_config_map(fleet: &Fleet) -> Result<Value> {
    fleet.create_namespaces(HOME, &["argocd"]).await?;
    let existing = "{apiVersion: v1, kind: ConfigMap, metadata: {name: argocd-cm, namespace: argocd}, data: {admin.enabled: 'false'}}";
    fleet.apply_yaml(HOME, &format!("---\n{existing}")).await?;
    let file = format!("--patch-file={}", patch_file().display());
    let name = "configmap/argocd-cm";
    let patch = ["patch", name, "-n=argocd", "--type=merge", &file, "-o=json"];
    let patched: Value = serde_json::from_str(&fleet.kubectl(HOME, &patch).await?)?;
    ensure!(patched["data"]["admin.enabled"] == "false", "{patched}");
    Ok(patched)
}

/// Waits until the health of an object begins with `expected`, and returns it.
async fn await_health(fleet: &Fleet, config: &Value, name: &str, expected: &str) -> Result<String> {
    let health = await_condition(format!("{name} is '{expected}'"), SOON, async || {
        let get = ["get", name, "-n", WEB.namespace, "-o=json"];
        let object: Value = serde_json::from_str(&fleet.kubectl(HOME, &get).await?)?;
        let kind = object["kind"].as_str().context("it has no kind")?;
        let health = sandbox::run(script(config, kind)?, &object).await?;
        ensure!(health.starts_with(expected), "it is '{health}'");
        Ok(health)
    });
    Ok(health.await?)
}
