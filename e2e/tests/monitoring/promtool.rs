//! The alerts and some panels on written series, with `promtool test rules`.

use std::{collections::BTreeSet, fs};

use anyhow::{Context, Result, ensure};
use hanse_e2e::workspace::WorkDir;
use serde_json::Value;
use tokio::process::Command;

use super::rendered::{self, Query, items, text};

#[tokio::test]
#[ignore = "needs Prometheus: `.ci/run interfaces` runs it"]
async fn each_alert_fires_after_its_delay_and_panels_count_nothing_twice() -> Result<()> {
    let directory = WorkDir::create("monitoring-rules")?;
    let (rules, queries) = rendered::rules_and_queries(directory.path()).await?;
    let cases = with_queries(include_str!("cases.yaml"), &queries)?;
    every_alert_fires_in_a_case(&rules, &serde_yaml::from_str(&cases)?)?;
    fs::write(directory.path().join("rules.yaml"), rules.to_string())?;
    fs::write(directory.path().join("cases.yaml"), cases)?;
    let output = Command::new("promtool")
        .args(["test", "rules", "cases.yaml"])
        .current_dir(directory.path())
        .output()
        .await
        .context("failed to start promtool: install Debian's package prometheus")?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    ensure!(output.status.success(), "{stdout}{stderr}");
    Ok(())
}

/// Replaces each `<Title>` with the first query of that panel, for all clusters.
fn with_queries(cases: &str, queries: &[Query]) -> Result<String> {
    let mut cases = cases.to_owned();
    for query in queries {
        let expression = serde_json::to_string(&query.sent(".*"))?;
        cases = cases.replace(&format!("<{}>", query.panel), &expression);
    }
    Ok(cases)
}

fn every_alert_fires_in_a_case(rules: &Value, cases: &Value) -> Result<()> {
    let alerts = items(&rules["groups"]).flat_map(|group| items(&group["rules"]));
    let alerts: BTreeSet<_> = alerts.map(|it| text(&it["alert"])).collect::<Result<_>>()?;
    let fired: BTreeSet<_> = items(&cases["tests"])
        .flat_map(|test| items(&test["promql_expr_test"]))
        .flat_map(|check| items(&check["exp_samples"]))
        .filter_map(|sample| sample["labels"].as_str()?.strip_prefix("{alertname=\""))
        .filter_map(|rest| Some(rest.split_once('"')?.0.to_owned()))
        .collect();
    ensure!(fired == alerts, "of {alerts:?}, only {fired:?} have a case");
    Ok(())
}
