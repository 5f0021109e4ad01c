//! The chart's Grafana dashboard and alerts, in a real Prometheus that scrapes real operators.

mod prometheus;
mod promtool;
mod rendered;

use std::{collections::BTreeMap, fs};

use anyhow::{Context, Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, Workload, await_condition,
    dns::NameServer,
    shared,
    workspace::{self, WorkDir},
};
use serde_json::json;

use self::{
    prometheus::{Prometheus, target},
    rendered::{Query, items},
};

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

/// It has a standby operator. The other members have name servers.
const HOME: &str = "lubeck";

/// The value of the variable `cluster` for "All".
const ALL: &str = ".*";

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

/// The panels that need real pods, each with the file that registers its metric.
/// `monitoring/cases.yaml` has their values.
const WITHOUT_SERIES: [(&str, &str); 3] = [
    ("Data lag", "operator/src/ops/metrics/copies.rs"),
    ("New gateway connections", "operator/src/gateway/metrics.rs"),
    (
        "Open gateway connections",
        "operator/src/gateway/metrics.rs",
    ),
];

#[tokio::test]
async fn the_dashboard_is_off_by_default_and_takes_its_metadata_from_the_values() -> Result<()> {
    let home = WorkDir::create("monitoring-chart")?;
    let objects = rendered::objects(home.path(), "{}").await?;
    ensure!(rendered::config_map(&objects).is_none(), "it is on");

    let enabled = json!({"enabled": true});
    let custom = json!({"enabled": true, "namespace": "grafana", "labels": {"grafana_dashboard": "ops", "team": "a"}, "annotations": {"folder": "Hanse"}});
    for (values, expected) in [
        (enabled, json!(["hanse-system", "1", null, null])),
        (custom, json!(["grafana", "ops", "a", {"folder": "Hanse"}])),
    ] {
        let values = json!({"grafanaDashboard": values}).to_string();
        let objects = rendered::objects(home.path(), &values).await?;
        let metadata = &rendered::config_map(&objects).context("it is off")?["metadata"];
        let labels = &metadata["labels"];
        let found = json!([
            metadata["namespace"],
            labels["grafana_dashboard"],
            labels["team"],
            metadata["annotations"]
        ]);
        ensure!(found == expected, "{values} renders {metadata}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus: `.ci/run interfaces` runs it"]
async fn panels_and_alerts_follow_a_federation_that_loses_a_member() -> Result<()> {
    let directory = WorkDir::create("monitoring-prometheus")?;
    let (rules, queries) = rendered::rules_and_queries(directory.path()).await?;
    let mut plans = MEMBERS.map(|name| MemberPlan::new(name).owner(WEB.owner));
    plans[0].operator_flags = shared();
    let mut name_servers = BTreeMap::new();
    for plan in &mut plans[1..] {
        let server = NameServer::add_to(plan, "apps.example.com").await?;
        name_servers.insert(plan.name.clone(), server);
    }
    let mut fleet = Fleet::federated("monitoring", plans).await?;
    let standby = fleet.start_standby(HOME).await?;
    await_condition("the standby is ready", SOON, async || standby.ready().await).await?;
    let address = standby.admin_address();
    let mut targets = vec![target(HOME, "hanse-standby", "hanse-standby-a", address)];
    for member in MEMBERS {
        let address = fleet.operator_of(member)?.admin_address();
        targets.push(target(member, "hanse-headless", "hanse-0", address));
        fleet.create_namespaces(member, &[WEB.namespace]).await?;
    }
    let monitor = Monitor {
        prometheus: Prometheus::start(directory.path(), &rules, &targets).await?,
        queries,
        alerts: items(&rules["groups"])
            .flat_map(|it| items(&it["rules"]))
            .count(),
    };

    fleet.apply_example(HOME, "web.yaml").await?;
    let twos = MEMBERS.map(|member| (member, 2));
    fleet.await_shares("six are divided", &WEB, &twos).await?;
    a_healthy_federation_is_safe(&monitor).await?;
    a_lost_member_is_counted_once(&mut fleet, &monitor).await?;
    a_workload_without_host_and_copy_is_counted_once(&fleet, &monitor).await?;
    let names = fleet.running().find_map(|it| name_servers.get(it));
    every_query_has_series(&monitor, *names.context("no name server runs")?).await?;
    drop((monitor, standby));
    fleet.end().await
}

async fn a_healthy_federation_is_safe(monitor: &Monitor) -> Result<()> {
    let federation = [
        ("Quorum", "Quorum", 1),
        ("Members lost", "Members lost", 0),
        ("Workloads unplaced", "Workloads unplaced", 0),
        ("Shares not ready", "Shares not ready", 0),
        ("Data unprotected", "Data unprotected", 0),
        ("Ledger faults", "Ledger faults", 0),
        ("Members by lease", "held", 3),
        ("Voters and Raft term", "voters", 3),
        ("Operators by role", "standby", 1),
    ];
    monitor.await_values(ALL, &federation).await?;
    monitor.await_values(HOME, &federation).await?;
    for (clusters, members) in [(ALL, 3), (HOME, 1)] {
        let selected = [
            ("Shares by phase", "ready", members),
            ("Operators by role", "active", members),
            (
                "Operators by version",
                env!("CARGO_PKG_VERSION"),
                members + 1,
            ),
        ];
        monitor.await_values(clusters, &selected).await?;
    }
    monitor.await_pending(&[]).await
}

async fn a_lost_member_is_counted_once(fleet: &mut Fleet, monitor: &Monitor) -> Result<()> {
    // The loss of a leader has no measured duration.
    let leader = fleet.leader().await?;
    let victim = MEMBERS.into_iter().find(|it| *it != HOME && *it != leader);
    fleet.kill(victim.context("no member is left")?).await?;
    let leader = format!("{leader} {}", rendered::NAMESPACE);
    let values = [
        ("Quorum", "Quorum", 1),
        ("Members lost", "Members lost", 1),
        ("Members by lease", "held", 2),
        ("Shares by phase", "ready", 2),
        ("Shares not ready", "Shares not ready", 0),
        ("Operators by role", "active", 2),
        ("Leader", &leader, 1),
    ];
    monitor.await_values(ALL, &values).await?;
    monitor.await_pending(&["HanseMemberLost"]).await
}

/// No member has a gateway, so the data has no copy.
async fn a_workload_without_host_and_copy_is_counted_once(
    fleet: &Fleet,
    monitor: &Monitor,
) -> Result<()> {
    let example = include_str!("../../examples/data-volumes.yaml");
    let nowhere = "{mode: Single, require: {matchLabels: {tier: none}}}";
    let files = example.replace("{mode: Single}", nowhere);
    fleet.apply_yaml(HOME, &files).await?;
    let values = [
        ("Workloads unplaced", "Workloads unplaced", 1),
        ("Data unprotected", "Data unprotected", 1),
        ("Data protected", "shop/files", 0),
    ];
    monitor.await_values(ALL, &values).await?;
    let pending = [
        "HanseDataNotProtected",
        "HanseMemberLost",
        "HanseWorkloadNotPlaced",
    ];
    monitor.await_pending(&pending).await
}

async fn every_query_has_series(monitor: &Monitor, names: NameServer) -> Result<()> {
    // The name does not exist. Any answer is counted.
    let answer = names.resolve("absent.apps.example.com").await;
    ensure!(answer.is_err(), "an unknown name has {answer:?}");
    for query in &monitor.queries {
        let absent = WITHOUT_SERIES.iter().find(|(it, _)| *it == query.panel);
        if let Some((_, file)) = absent {
            monitor.lines(query, ALL).await?;
            metrics_are_registered(query, file)?;
            continue;
        }
        await_condition(format!("{query:?} has series"), SOON, async || {
            let lines = monitor.lines(query, ALL).await?;
            ensure!(lines.iter().any(|(_, it)| it.is_finite()), "{lines:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

fn metrics_are_registered(query: &Query, file: &str) -> Result<()> {
    let source = fs::read_to_string(workspace::root().join(file))?;
    let expression = query.sent(ALL);
    let words = expression.split(|it: char| it != '_' && !it.is_alphanumeric());
    let metrics: Vec<_> = words.filter(|it| it.starts_with("hanse_")).collect();
    let registered = |name: &&str| source.contains(&format!("\"{name}\""));
    ensure!(
        !metrics.is_empty() && metrics.iter().all(registered),
        "{file} does not register {metrics:?}"
    );
    Ok(())
}

/// A Prometheus with the chart's alerts, and the dashboard that reads from it.
struct Monitor {
    prometheus: Prometheus,
    queries: Vec<Query>,
    /// The number of alerts in the chart.
    alerts: usize,
}

impl Monitor {
    /// The legend and the value of each series of a query. An error if a series lacks a label of
    /// the legend.
    async fn lines(&self, query: &Query, clusters: &str) -> Result<Vec<(String, f64)>> {
        let mut lines = Vec::new();
        for (labels, value) in self.prometheus.query(&query.sent(clusters)).await? {
            let legend = labels
                .iter()
                .fold(query.legend.clone(), |legend, (name, value)| {
                    legend.replace(&["{{", name, "}}"].concat(), value)
                });
            ensure!(!legend.contains("{{"), "{labels:?} do not fill {legend}");
            lines.push((legend, value));
        }
        Ok(lines)
    }

    /// Waits until each panel has exactly one series with the legend, and that series has the
    /// value.
    async fn await_values(&self, clusters: &str, expected: &[(&str, &str, u32)]) -> Result<()> {
        await_condition(
            format!("panels of {clusters} show {expected:?}"),
            SOON,
            async || {
                for (panel, legend, value) in expected {
                    let mut lines = Vec::new();
                    for query in self.queries.iter().filter(|it| it.panel == *panel) {
                        lines.extend(self.lines(query, clusters).await?);
                    }
                    let named = lines.iter().filter(|(it, _)| it == legend);
                    let values = named.map(|(_, value)| *value);
                    ensure!(values.eq([f64::from(*value)]), "{panel} shows {lines:?}");
                }
                Ok(())
            },
        )
        .await?;
        Ok(())
    }

    /// Waits until all rules are healthy, these alerts are pending, and the other alerts are
    /// inactive.
    async fn await_pending(&self, expected: &[&str]) -> Result<()> {
        await_condition(format!("only {expected:?} are pending"), SOON, async || {
            let alerts = self.prometheus.alerts().await?;
            ensure!(alerts.len() == self.alerts, "only {alerts:?} are loaded");
            let active = alerts.iter().filter(|(_, state)| *state != "inactive");
            let active = active.map(|(name, state)| (name.as_str(), state.as_str()));
            ensure!(
                active.eq(expected.iter().map(|it| (*it, "pending"))),
                "{alerts:?}"
            );
            Ok(())
        })
        .await?;
        Ok(())
    }
}
