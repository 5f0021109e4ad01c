//! One `ClusterProfile` per member, with the chart's rights, in a cluster that gets the CRD while
//! its operator runs.

use std::time::Duration;

use anyhow::{Result, ensure};
use hanse_crds::names::DEFAULT_NAMESPACE as NAMESPACE;
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition, hold_condition};
use serde_json::{Value, json};

const HOME: &str = "lubeck";
const CRD: &str = "clusterprofiles.multicluster.x-k8s.io";
const HEALTH: &str =
    "{.status.conditions[*].type} {.status.conditions[*].status} {.status.conditions[*].reason}";
const HEALTHY: &str = "ControlPlaneHealthy True LeaseHeld";

/// Three times the pause between two comparisons of the members, and the first four retries of a
/// backoff.
const QUIET_FOR: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run interfaces` runs it"]
async fn each_member_has_a_cluster_profile_while_the_crd_exists() -> Result<()> {
    let plans = [HOME, "bergen", "riga"]
        .map(|name| MemberPlan::new(name).owner("amber").label("site", name));
    let mut fleet = Fleet::federated("cluster-profiles", plans).await?;
    authenticate_as_a_pod_does(&mut fleet).await?;
    assert_eq!(requests(&fleet, HOME).await?, 0);
    profiles_appear_with_the_crd(&fleet).await?;
    edits_and_deletions_are_reverted(&fleet).await?;
    a_missing_right_is_logged_once_and_not_retried(&fleet).await?;
    a_foreign_profile_stays(&fleet).await?;
    a_lost_member_is_unhealthy_and_a_revoked_member_has_no_profile(&mut fleet).await?;
    let log = log_lines(&fleet, HOME)?;
    ensure!(log.is_empty(), "{log:?}");
    fleet.end().await
}

/// With a token, which has the UID of the account. The fleet's client certificates have none.
async fn authenticate_as_a_pod_does(fleet: &mut Fleet) -> Result<()> {
    let token = fleet
        .kubectl(HOME, &["create", "token", "hanse", "-n", NAMESPACE])
        .await?;
    let admin = fleet.kubeconfig(HOME)?;
    let mut config: Value = serde_yaml::from_str(&std::fs::read_to_string(&admin)?)?;
    config["users"][0]["user"] = json!({"token": token.trim()});
    let file = admin.with_file_name("token.kubeconfig");
    std::fs::write(&file, config.to_string())?;
    let operator = fleet.operator(HOME)?;
    operator.stop().await?;
    operator.use_cluster(file);
    operator.restart()?;
    fleet.await_quorum().await
}

async fn profiles_appear_with_the_crd(fleet: &Fleet) -> Result<()> {
    install(fleet, HOME, &["v1alpha1", "v1alpha2"]).await?;
    for member in [HOME, "bergen", "riga"] {
        await_profile(fleet, member, HEALTH, HEALTHY).await?;
    }
    let profile: Value = serde_json::from_str(&field(fleet, "riga", "{@}").await?)?;
    let account = fleet
        .value(HOME, "serviceaccount/hanse", NAMESPACE, "{.metadata.uid}")
        .await?;
    assert_eq!(
        json!([
            profile["metadata"]["labels"],
            profile["metadata"]["ownerReferences"],
            profile["spec"]
        ]),
        json!([
            {"x-k8s.io/cluster-manager": "hanse"},
            [{"apiVersion": "v1", "kind": "ServiceAccount", "name": "hanse", "uid": account}],
            {"displayName": "riga", "clusterManager": {"name": "hanse"}},
        ])
    );
    let properties = "{range .status.properties[1:]}{.name}={.value},{end}";
    let expected = "hanse.dev/jurisdiction=EU,hanse.dev/owner=amber,hanse.dev/provider=riga-hosting,\
                    hanse.dev/region=riga-1,hanse.dev/scheduling=Enabled,site=riga,";
    await_profile(fleet, "riga", properties, expected).await?;
    no_request_is_made(fleet, HOME).await
}

async fn edits_and_deletions_are_reverted(fleet: &Fleet) -> Result<()> {
    let edit = r#"{"metadata": {"labels": {"x-k8s.io/cluster-manager": null, "team": "web"}}, "spec": {"displayName": "mine"}}"#;
    fleet
        .merge(HOME, "clusterprofile/riga", NAMESPACE, "user", edit)
        .await?;
    let expected = r#"riga {"team":"web","x-k8s.io/cluster-manager":"hanse"}"#;
    await_profile(
        fleet,
        "riga",
        "{.spec.displayName} {.metadata.labels}",
        expected,
    )
    .await?;

    let edit = r#"-p={"status": {"conditions": [], "version": {"kubernetes": "1.0.0"}}}"#;
    let patch = [
        "patch",
        CRD,
        "riga",
        "-n",
        NAMESPACE,
        "--subresource=status",
        "--type=merge",
        edit,
    ];
    fleet.kubectl(HOME, &patch).await?;
    await_profile(
        fleet,
        "riga",
        &format!("{HEALTH}{{.status.version}}"),
        HEALTHY,
    )
    .await?;

    fleet
        .kubectl(HOME, &["delete", CRD, "riga", "-n", NAMESPACE])
        .await?;
    await_profile(fleet, "riga", HEALTH, HEALTHY).await
}

async fn a_missing_right_is_logged_once_and_not_retried(fleet: &Fleet) -> Result<()> {
    let role = fleet
        .value("bergen", "role/hanse", NAMESPACE, "{.rules}")
        .await?;
    let mut rules: Vec<Value> = serde_json::from_str(&role)?;
    rules.retain(|rule| rule["apiGroups"] != json!(["multicluster.x-k8s.io"]));
    let patch = json!({"rules": rules}).to_string();
    fleet
        .merge("bergen", "role/hanse", NAMESPACE, "user", &patch)
        .await?;
    install(fleet, "bergen", &["v1alpha1"]).await?;
    await_condition("bergen logs the missing permission", SOON, async || {
        let log = log_lines(fleet, "bergen")?;
        ensure!(
            log.iter().any(|it| it.contains("lacks a permission")),
            "{log:?}"
        );
        Ok(())
    })
    .await?;
    no_request_is_made(fleet, "bergen").await?;
    assert_eq!(log_lines(fleet, "bergen")?.len(), 1);
    Ok(())
}

/// The CRD is deleted and returns with the older version alone.
async fn a_foreign_profile_stays(fleet: &Fleet) -> Result<()> {
    fleet.kubectl(HOME, &["delete", "crd", CRD]).await?;
    no_request_is_made(fleet, HOME).await?;
    // A version that the operator does not know, so that the other manager is first.
    install(fleet, HOME, &["v9alpha1"]).await?;
    let foreign = json!({
        "apiVersion": "multicluster.x-k8s.io/v9alpha1", "kind": "ClusterProfile",
        "metadata": {"name": "bergen", "namespace": NAMESPACE},
        "spec": {"displayName": "Theirs", "clusterManager": {"name": "other"}},
    });
    fleet.apply_yaml(HOME, &foreign.to_string()).await?;
    let version = field(fleet, "bergen", "{.metadata.resourceVersion}").await?;
    install(fleet, HOME, &["v9alpha1", "v1alpha1"]).await?;
    for member in [HOME, "riga"] {
        await_profile(fleet, member, HEALTH, HEALTHY).await?;
    }
    no_request_is_made(fleet, HOME).await?;
    assert_eq!(
        field(fleet, "bergen", "{.metadata.resourceVersion}").await?,
        version
    );
    Ok(())
}

async fn a_lost_member_is_unhealthy_and_a_revoked_member_has_no_profile(
    fleet: &mut Fleet,
) -> Result<()> {
    fleet.kill("riga").await?;
    await_profile(fleet, "riga", HEALTH, "ControlPlaneHealthy False LeaseLost").await?;
    fleet.hanse(HOME, &["revoke", "riga", "--yes"]).await?;
    await_profile(fleet, "riga", "{.metadata.name}", "").await
}

async fn field(fleet: &Fleet, name: &str, path: &str) -> Result<String> {
    fleet
        .value(HOME, &format!("{CRD}/{name}"), NAMESPACE, path)
        .await
}

async fn await_profile(fleet: &Fleet, name: &str, path: &str, expected: &str) -> Result<()> {
    fleet
        .await_value(HOME, &format!("{CRD}/{name}"), NAMESPACE, path, expected)
        .await
}

/// The lines of an operator's log that mention the kind.
fn log_lines(fleet: &Fleet, member: &str) -> Result<Vec<String>> {
    let log = std::fs::read_to_string(fleet.operator_of(member)?.log())?;
    let lines = log
        .lines()
        .filter(|it| it.to_lowercase().contains("clusterprofile"));
    Ok(lines.map(str::to_owned).collect())
}

/// The requests for `ClusterProfile`s of a namespace that an API server has served, except watches.
/// The garbage collector lists all namespaces. The metric omits requests that get 403 or 404, so
/// the review with which the operator begins each attempt counts too.
async fn requests(fleet: &Fleet, member: &str) -> Result<u64> {
    let metrics = fleet.kubectl(member, &["get", "--raw=/metrics"]).await?;
    let series = metrics.lines().filter(|it| {
        let of_profiles = it.contains(r#"resource="clusterprofiles""#)
            && !it.contains(r#"scope="cluster""#)
            && !it.contains(r#"verb="WATCH""#);
        it.starts_with("apiserver_request_total{")
            && (of_profiles || it.contains(r#"resource="selfsubjectreviews""#))
    });
    let counts = series.filter_map(|it| it.rsplit(' ').next());
    counts.map(|it| Ok(it.parse::<u64>()?)).sum()
}

async fn no_request_is_made(fleet: &Fleet, member: &str) -> Result<()> {
    let before = requests(fleet, member).await?;
    hold_condition("the operator makes no request", QUIET_FOR, async || {
        let now = requests(fleet, member).await?;
        ensure!(now == before, "{now} requests after {before}");
        Ok(())
    })
    .await
}

/// Installs a CRD with the required fields and the limits of KEP-4322. The first version is stored.
async fn install(fleet: &Fleet, member: &str, versions: &[&str]) -> Result<()> {
    let text =
        |least: u32, most: u32| json!({"type": "string", "minLength": least, "maxLength": most});
    let object = |required: &[&str], properties: Value| json!({"type": "object", "required": required, "properties": properties});
    let keyed = |key: &str, items: Value| json!({"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [key], "items": items});
    let time = json!({"type": "string", "format": "date-time"});
    let mut manager = object(&["name"], json!({"name": text(1, 63)}));
    manager["x-kubernetes-validations"] = json!([{"rule": "self == oldSelf"}]);
    let condition = object(
        &["type", "status", "reason", "message", "lastTransitionTime"],
        json!({
            "type": text(1, 316), "status": {"type": "string", "enum": ["True", "False", "Unknown"]},
            "reason": text(1, 1024), "message": text(0, 32_768), "lastTransitionTime": time,
            "observedGeneration": {"type": "integer", "minimum": 0},
        }),
    );
    let property = object(
        &["name", "value"],
        json!({"name": text(1, 253), "value": text(1, 1024), "lastObservedTime": time}),
    );
    let spec = object(
        &["clusterManager"],
        json!({"clusterManager": manager, "displayName": {"type": "string"}}),
    );
    let status = object(
        &[],
        json!({
            "conditions": keyed("type", condition), "properties": keyed("name", property),
            "version": object(&[], json!({"kubernetes": {"type": "string"}})),
        }),
    );
    let schema = object(&["spec"], json!({"spec": spec, "status": status}));
    let versions = versions.iter().enumerate().map(|(position, name)| {
        json!({"name": name, "served": true, "storage": position == 0, "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema}})
    });
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": CRD},
        "spec": {
            "group": "multicluster.x-k8s.io", "scope": "Namespaced", "versions": versions.collect::<Vec<_>>(),
            "names": {"kind": "ClusterProfile", "plural": "clusterprofiles", "singular": "clusterprofile"},
        },
    });
    fleet.apply_yaml(member, &crd.to_string()).await?;
    let established = [
        "wait",
        "--for=condition=Established",
        "crd",
        CRD,
        "--timeout=30s",
    ];
    fleet.kubectl(member, &established).await.map(drop)
}
