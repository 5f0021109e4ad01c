//! DNS answers for each second of processor time, beside Knot and `CoreDNS` with the same record.
//! `dnsperf` makes the load.

use std::{collections::BTreeMap, fs, net::IpAddr, path::Path, time::Duration};

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan,
    dns::NameServer,
    real::resolver::{start_coredns, start_knot},
};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::usage::cpu_of;

/// The name in `examples/traffic.yaml`.
pub(crate) const SHOP: &str = "shop.apps.example.com";

const ROUNDS: u32 = 3;
const ROUND_SECONDS: &str = "3";

pub(crate) async fn compare() -> Result<Value> {
    let mut plan = MemberPlan::new("lubeck");
    let hanse = NameServer::add_to(&mut plan, "apps.example.com").await?;
    plan.operator_flags.push("--dns-rate-limit=0".into());
    let fleet = Fleet::federated("bench-queries", [plan]).await?;
    let address = IpAddr::from([192, 0, 2, 11]);
    fleet.apply_example("lubeck", "traffic.yaml").await?;
    fleet
        .assign_load_balancer("lubeck", "shop", "storefront", json!({"ip": address}))
        .await?;
    let directory = fleet.kubeconfig("lubeck")?.with_file_name("");
    let (record, queries) = (format!("{SHOP}. A {address}"), directory.join("queries"));
    fs::write(&queries, format!("{SHOP} A\n"))?;
    let (coredns_process, coredns) = start_coredns(&directory, &record).await?;
    let (knot_process, knot) = start_knot(&directory, &record).await?;
    let operator = fleet.operator_of("lubeck")?.process();
    let servers = [
        (
            "hanse",
            hanse,
            operator.context("the operator has ended")?.id(),
        ),
        ("knot", knot, knot_process.id()),
        ("coredns", coredns, coredns_process.id()),
    ];
    let mut totals: BTreeMap<&str, (u32, Duration)> = BTreeMap::new();
    for _ in 0..ROUNDS {
        for (name, server, process) in servers {
            server.await_addresses(SHOP, &[address]).await?;
            let (answers, cpu) = totals.entry(name).or_default();
            let before = cpu_of(process)?;
            *answers += flood(server, &queries).await?;
            *cpu += cpu_of(process)?.saturating_sub(before);
        }
    }
    fleet.end().await?;
    let mut rates = BTreeMap::new();
    for (name, (answers, cpu)) in totals {
        rates.insert(name, (f64::from(answers) / cpu.as_secs_f64()).round());
    }
    Ok(json!(rates))
}

/// The answers of one round.
async fn flood(server: NameServer, queries: &Path) -> Result<u32> {
    let mut dnsperf = Command::new("dnsperf");
    dnsperf
        .args(["-s", &server.0.ip().to_string()])
        .args(["-p", &server.0.port().to_string()])
        .args(["-l", ROUND_SECONDS, "-d"])
        .arg(queries);
    let output = dnsperf.output().await.context("install dnsperf")?;
    let report = String::from_utf8_lossy(&output.stdout);
    let answers = report
        .split_once("NOERROR ")
        .and_then(|(_, rest)| rest.split_once(' '));
    let (count, share) = answers.with_context(|| report.to_string())?;
    ensure!(share.starts_with("(100.00%)"), "{report}");
    Ok(count.parse()?)
}
