//! The page with 100 members and 10,000 workloads in a real API server. No operator runs: the test
//! writes the statuses.

use anyhow::{Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hanse_crds::{FederatedWorkload, Federation, Member};
use hanse_e2e::{Fleet, Links, MemberPlan, browser::ENTER};
use kube::{
    Api, Client, CustomResourceExt,
    api::{DynamicObject, PostParams},
};
use serde_json::{Value, json};
use tokio::time::Instant;

const CLUSTER: &str = "lubeck";
const MEMBERS: usize = 100;
const WORKLOADS: usize = 10_000;

/// Installs the CRD of `K` without its status subresource, so that one request creates an object
/// with its status.
async fn define<K: CustomResourceExt>(fleet: &Fleet) -> Result<()> {
    let mut definition = K::crd();
    definition.spec.versions[0].subresources = None;
    fleet
        .apply_yaml(CLUSTER, &serde_json::to_string(&definition)?)
        .await?;
    let name = format!("crd/{}", K::crd_name());
    let wait = ["wait", "--for=condition=Established", &name];
    fleet.kubectl(CLUSTER, &wait).await.map(drop)
}

async fn create<K: CustomResourceExt>(client: &Client, mut object: Value) -> Result<()> {
    let resource = K::api_resource();
    object["apiVersion"] = json!(resource.api_version);
    object["kind"] = json!(resource.kind);
    let api: Api<DynamicObject> = match object["metadata"]["namespace"].as_str() {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, &resource),
        None => Api::all_with(client.clone(), &resource),
    };
    api.create(&PostParams::default(), &serde_json::from_value(object)?)
        .await?;
    Ok(())
}

fn member_name(number: usize) -> String {
    format!("cluster-{:03}", number % MEMBERS)
}

fn member(number: usize) -> Value {
    let lease = if number == 77 { "Lost" } else { "Held" };
    json!({
        "metadata": {"name": member_name(number)},
        "spec": {"provider": format!("provider-{}", number % 7), "region": format!("region-{}", number % 11)},
        "status": {"owner": format!("owner-{:02}", number % 20), "lease": lease, "workloads": 300},
    })
}

/// Each thousandth workload is not ready, with markup in its message. Each hundredth has data and a
/// name.
fn workload(number: usize) -> Value {
    let condition = |kind: &str, holds: bool, reason: &str, message: &str| {
        let status = if holds { "True" } else { "False" };
        json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"})
    };
    let placements = (number..number + 3).map(|it| {
        json!({"member": member_name(it), "owner": "owner-00", "epoch": 1, "replicas": 2, "ready": 2, "state": "Ready"})
    });
    let is_ready = number % 1000 != 999;
    let reason = if is_ready {
        "AllReplicasReady"
    } else {
        "NotReady"
    };
    let mut conditions = vec![condition("Ready", is_ready, reason, super::MARKUP)];
    let mut status = json!({"desired": 6, "ready": if is_ready { 6 } else { 4 }, "survives": "Provider", "placements": placements.collect::<Value>()});
    if number.is_multiple_of(100) {
        conditions.push(condition("Protected", true, "Copied", ""));
        status["traffic"] =
            json!([{"host": format!("app-{number}.shop.example"), "addresses": ["192.0.2.1"]}]);
        let copy =
            json!({"member": "cluster-001", "epoch": 1, "state": "Current", "lagSeconds": 3});
        status["data"] =
            json!({"primary": "cluster-000", "epoch": 1, "consistency": "Live", "copies": [copy]});
    }
    status["conditions"] = json!(conditions);
    json!({
        "metadata": {"namespace": "default", "name": format!("app-{number:04}")},
        "spec": {"manifests": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}]},
        "status": status,
    })
}

async fn fill(fleet: &Fleet) -> Result<()> {
    define::<Federation>(fleet).await?;
    define::<Member>(fleet).await?;
    define::<FederatedWorkload>(fleet).await?;
    let client = &fleet.client(CLUSTER)?;
    let voters: Vec<_> = (0..5).map(member_name).collect();
    let status =
        json!({"quorum": "Healthy", "member": voters[0], "leader": voters[1], "voters": voters});
    create::<Federation>(
        client,
        json!({"metadata": {"name": "hanse"}, "spec": {}, "status": status}),
    )
    .await?;
    for number in 0..MEMBERS {
        create::<Member>(client, member(number)).await?;
    }
    let created =
        stream::iter(0..WORKLOADS).map(|it| create::<FederatedWorkload>(client, workload(it)));
    created.buffer_unordered(16).try_collect().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium, and takes two minutes: `.ci/run large` runs it"]
async fn any_of_ten_thousand_workloads_is_found_on_a_page_of_bounded_size() -> Result<()> {
    let fleet = Fleet::start("dashboard-large", [MemberPlan::new(CLUSTER)], Links::Direct).await?;
    fill(&fleet).await?;
    let browser = fleet.browser().await?;
    let started = Instant::now();
    let dashboard = fleet.dashboard(CLUSTER, &["--no-browser"]).await?;
    browser.open(&dashboard.url).await?;
    browser
        .await_text(".tiles", "9,990 of 10,000 healthy")
        .await?;
    eprintln!("first screen after {:.1?}", started.elapsed());
    browser.await_text(".tiles", "99 of 100 up").await?;
    browser.await_text(".tiles", "100 of 100 protected").await?;
    browser.await_text(".findings", super::MARKUP).await?;
    browser.screenshot("large-overview").await?;

    for (key, title) in [("3", "Members"), ("5", "What if"), ("2", "Workloads")] {
        browser.press(key).await?;
        browser.await_text("h1", title).await?;
        browser.screenshot(&format!("large-{key}")).await?;
        let elements = browser
            .evaluate("document.querySelectorAll('*').length")
            .await?;
        ensure!(
            elements.as_u64() < Some(5000),
            "{title} has {elements} elements"
        );
    }
    browser.await_text(".pager", "1–100 of 10,000").await?;
    let draw = "import('./store.js').then(it => { const from = performance.now(); it.drawNow(); document.body.offsetHeight; return performance.now() - from })";
    eprintln!("the list is drawn in {} ms", browser.evaluate(draw).await?);

    browser.press("/app-7300").await?;
    browser
        .await_text("tbody", "app-7300.shop.example ✓ Lag 3 s")
        .await?;
    browser.press(&ENTER.to_string().repeat(2)).await?;
    browser
        .await_text("main", "Data: primary in cluster-000")
        .await?;
    browser.resize(420, 860).await?;
    browser.screenshot("narrow").await?;
    fleet
        .kubectl(CLUSTER, &["delete", "fwl", "app-7300"])
        .await?;
    browser.await_text("h1", "No such workload").await?;
    assert_eq!(browser.errors().await?, Vec::<String>::new());
    fleet.end().await
}
