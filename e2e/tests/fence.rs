//! A `Single` copy whose member has no operator left: the fence in its pod freezes it before
//! another copy starts, and ends it once it hears of the move.
//!
//! Nothing runs in the pods of the testbed. So the processes of one are started here, in a process
//! namespace of their own: a shell in place of the kubelet, which starts the application again
//! whenever it ends, and the real fence with the settings from the pod.

use std::{collections::BTreeMap, fs, path::Path, process::Stdio};

use anyhow::{Context, Result, ensure};
use hanse_core::fence::FIRST_ANSWER_WITHIN;
use hanse_e2e::{
    Binaries, Fleet, MemberPlan, SOON, Workload, await_condition, hold_condition, yaml,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;
use serde_json::json;
use tokio::process::Command;

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

const LEDGER: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "ledger",
};

/// The kubelet: the first process of the pod, which starts the other two. Each start of the
/// application is a line.
const POD: &str = "\"$OPERATOR\" fence & while true; do echo >> \"$STARTS\"; sleep infinity; done";

/// The fence's settings in a pod, by name.
type Settings = BTreeMap<String, String>;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run stories` runs it"]
async fn a_copy_without_an_operator_ends_before_another_one_starts() -> Result<()> {
    let plans = MEMBERS.map(|name| MemberPlan::new(name).owner("amber"));
    let mut fleet = Fleet::federated("fence", plans).await?;
    let home = fleet.leader().await?;
    fleet.create_namespaces(&home, &["shop"]).await?;
    let mut deployment = yaml::deployment("ledger", 1);
    deployment = deployment.replacen(
        "containers:",
        "terminationGracePeriodSeconds: 1, containers:",
        1,
    );
    let ledger = yaml::workload("ledger", "shop", "{mode: Single}", &[&deployment]);
    fleet
        .apply_yaml(&home, &yaml::with_failover(&ledger, "{fencing: Sidecar}"))
        .await?;
    let first = await_host(&fleet, None).await?;
    let status = fleet.workload_status(&home, &LEDGER).await?;
    ensure!(
        status.fencing == Some(hanse_crds::Fencing::Sidecar),
        "{:?}",
        status.fencing
    );

    let binaries = Binaries::ready().await?;
    let settings = settings(&fleet, &first).await?;
    let starts = fleet.cluster(&first)?.logs().join("starts");
    let pod = pod(binaries.operator(), &settings, &starts)?;
    await_condition("the application runs", SOON, async || {
        ensure!(lines(&starts) == 1, "{} starts", lines(&starts));
        Ok(())
    })
    .await?;
    may_run(binaries.operator(), &settings).await?;
    // Only a fence that has had a pass freezes. Without a first answer, it would have ended the
    // application by now.
    hold_condition(
        "the fence has its first pass",
        3 * FIRST_ANSWER_WITHIN,
        async || {
            ensure!(lines(&starts) == 1, "{} starts", lines(&starts));
            Ok(())
        },
    )
    .await?;

    fleet.operator(&first)?.kill().await?;
    await_condition("the fence freezes the application", SOON, async || {
        ensure!(is_frozen(&pod)?, "it runs");
        Ok(())
    })
    .await?;
    for other in MEMBERS.into_iter().filter(|other| *other != first) {
        let pods = fleet.pods(other, &LEDGER).await?;
        ensure!(pods.is_empty(), "a second copy runs in {other}");
    }
    await_host(&fleet, Some(&first)).await?;

    fleet.operator(&first)?.restart()?;
    await_condition(
        "the member is back and has no place for it",
        SOON,
        async || {
            let refused = may_run(binaries.operator(), &settings).await;
            let why = refused.err().context("it may run")?.to_string();
            ensure!(why.contains("has no place in this member"), "{why}");
            Ok(())
        },
    )
    .await?;
    await_condition("the fence ends the application", SOON, async || {
        ensure!(lines(&starts) > 1, "it is frozen");
        Ok(())
    })
    .await?;
    fleet.end().await
}

/// Whether the application has been stopped by a signal. The pod's own `/proc` lists its processes.
fn is_frozen(pod: &tokio::process::Child) -> Result<bool> {
    let processes = fs::read_dir(format!(
        "/proc/{}/root/proc",
        pod.id().context("the pod has ended")?
    ))?;
    let mut states = processes
        .flatten()
        .filter_map(|process| fs::read_to_string(process.path().join("stat")).ok());
    Ok(states.any(|state| state.contains("(sleep) T")))
}

/// The member other than `not` that runs the workload.
async fn await_host(fleet: &Fleet, not: Option<&str>) -> Result<String> {
    let mut host = None;
    await_condition("a member runs the only copy", SOON, async || {
        for member in MEMBERS.into_iter().filter(|member| Some(*member) != not) {
            if !fleet.pods(member, &LEDGER).await?.is_empty() {
                host = Some(member.to_owned());
                return Ok(());
            }
        }
        anyhow::bail!("nobody runs it")
    })
    .await?;
    host.context("a member was found")
}

/// The environment variables that the host gave the pods' fence container, with the real address of
/// the host's operator.
async fn settings(fleet: &Fleet, host: &str) -> Result<Settings> {
    let deployments: Api<Deployment> = Api::namespaced(fleet.client(host)?, "shop");
    let deployment = json!(deployments.get("ledger").await?);
    let fence = &deployment["spec"]["template"]["spec"]["initContainers"][0];
    let variables = fence["env"].as_array().context("the pods have a fence")?;
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let mut settings: Settings = variables
        .iter()
        .map(|it| (text(&it["name"]), text(&it["value"])))
        .collect();
    let operator = fleet.operator_of(host)?.admin_address();
    settings.insert("HANSE_FENCE_ASK".into(), operator.to_string());
    Ok(settings)
}

/// Starts the processes of a pod. They end when the returned one is dropped.
fn pod(operator: &Path, settings: &Settings, starts: &Path) -> Result<tokio::process::Child> {
    let mut command = Command::new("unshare");
    command
        .args([
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
            "sh",
            "-c",
            POD,
        ])
        .envs(settings)
        .env("OPERATOR", operator)
        .env("STARTS", starts)
        .kill_on_drop(true);
    command
        .spawn()
        .context("failed to start a process namespace")
}

/// Runs the check of the fence's startup probe. Fails with the reason if the pod may not run.
async fn may_run(operator: &Path, settings: &Settings) -> Result<()> {
    let mut command = Command::new(operator);
    command
        .args(["fence", "--once"])
        .envs(settings)
        .stdout(Stdio::null());
    let output = command.output().await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn lines(file: &Path) -> usize {
    fs::read_to_string(file).map_or(0, |text| text.lines().count())
}
