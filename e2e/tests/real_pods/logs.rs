//! An owner reads the pods, Events and logs of its workloads in the clusters of two other owners.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    SOON, await_condition,
    real::{self, Machine, RealFleet, install},
};
use serde_json::Value;

use super::{MEMBERS, others};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run logs` runs it"]
async fn an_owner_follows_its_logs_through_the_loss_of_the_leader() -> Result<()> {
    if let Some(obstacle) = real::obstacle() {
        anyhow::bail!("not run: {obstacle}");
    }
    let mut fleet = RealFleet::start("logs", &MEMBERS).await?;
    install::as_the_manual_says(&fleet).await?;
    let ask = "kubectl get federation hanse --output=jsonpath={.status.leader}";
    let leader = fleet.machine(MEMBERS[0])?.shell(ask).await?;
    let [home_name, other] = others(&leader)[..] else {
        anyhow::bail!("'{leader}' is no leader");
    };
    let home = fleet.machine(home_name)?;
    home.apply(include_str!("chatty.yaml")).await?;
    // The limit only keeps it from outliving a failed test.
    let follow = "timeout 10m kubectl-hanse logs chatty --follow >followed.log 2>followed.err </dev/null & echo $!";
    let follower: u32 = home.shell(follow).await?.trim().parse()?;

    a_crash_in_another_owners_cluster_can_be_debugged(home, other).await?;
    another_owner_reads_nothing(fleet.machine(other)?, home_name).await?;
    the_hosts_grant_decides(home, fleet.machine(&leader)?).await?;

    let before = await_lines(home, &BTreeMap::new(), 3).await?;
    fleet.power_off(&leader).await?;
    let home = fleet.machine(home_name)?;
    // The two surviving pods go on, and the replacement of the third joins them.
    let after = await_lines(home, &before, 3).await?;
    eprintln!("lines without a gap or a repetition, by pod: {after:?}");
    let problems = home
        .shell(&format!("kill {follower}; cat followed.err"))
        .await?;
    ensure!(!problems.contains("may be missing"), "{problems}");
    let pods = home
        .shell(&format!(
            "! kubectl hanse pods chatty --member {leader},{other} 2>&1"
        ))
        .await?;
    ensure!(
        pods.contains(&format!("{leader}: it is ")) && pods.contains("Running"),
        "{pods}"
    );
    fleet.end().await
}

async fn a_crash_in_another_owners_cluster_can_be_debugged(
    home: &Machine,
    host: &str,
) -> Result<()> {
    let run = async |command: &str| {
        home.shell(&format!("kubectl hanse {command} --member {host}"))
            .await
    };
    await_condition("the pod has crashed", SOON, async || {
        let pods: Value = serde_json::from_str(&run("pods crashing -o json").await?)?;
        let [pod] = &pods["items"].as_array().context("no items")?[..] else {
            anyhow::bail!("{pods}");
        };
        ensure!(
            pod["member"] == host && pod["ready"] == 0 && pod["restarts"].as_u64() > Some(0),
            "{pod}"
        );
        Ok(())
    })
    .await?;
    await_condition("the log from before the crash is read", SOON, async || {
        let log = run("logs crashing --previous").await?;
        ensure!(
            log.starts_with(&format!("[{host}/crashing-")) && log.contains("open /missing"),
            "{log}"
        );
        Ok(())
    })
    .await?;
    await_condition("the Events show the crash", SOON, async || {
        let events = run("events crashing").await?;
        ensure!(events.contains("BackOff"), "{events}");
        assert!(!events.contains("chatty"), "{events}");
        Ok(())
    })
    .await?;
    let last = run("logs chatty --tail 2 --prefix=false").await?;
    let numbers: Vec<u64> = last.lines().map(str::parse).collect::<Result<_, _>>()?;
    assert_eq!(numbers, [numbers[0], numbers[0] + 1]);
    Ok(())
}

/// The stranger has a workload of the same namespace and name, so that its plugin sends the
/// request.
async fn another_owner_reads_nothing(stranger: &Machine, host: &str) -> Result<()> {
    stranger.apply("{apiVersion: hanse.dev/v1alpha1, kind: FederatedWorkload, metadata: {name: chatty, namespace: default},
        spec: {placement: {owners: []}, manifests: [{apiVersion: v1, kind: ConfigMap, metadata: {name: own}}]}}").await?;
    let told = stranger
        .shell(&format!("! kubectl hanse logs chatty --member {host} 2>&1"))
        .await?;
    ensure!(
        told.starts_with("error: no container has such a log"),
        "{told}"
    );
    Ok(())
}

async fn the_hosts_grant_decides(home: &Machine, host: &Machine) -> Result<()> {
    // A second policy, for a namespace of its own, so that the followed logs stay readable.
    host.apply("{apiVersion: hanse.dev/v1alpha1, kind: HostingPolicy, metadata: {name: closed},
        spec: {grants: [{owner: '*', namespaces: [closed], kinds: [{kind: ConfigMap}], visibility: Pods}]}}").await?;
    home.shell("kubectl create namespace closed").await?;
    home.apply("{apiVersion: hanse.dev/v1alpha1, kind: FederatedWorkload, metadata: {name: quiet, namespace: closed},
        spec: {manifests: [{apiVersion: v1, kind: ConfigMap, metadata: {name: quiet}}]}}").await?;
    let selection = format!("closed/quiet --member {}", host.name());
    await_condition("the host refuses logs", SOON, async || {
        let told = home
            .shell(&format!("! kubectl hanse logs {selection} 2>&1"))
            .await?;
        ensure!(told.contains("`visibility: Logs`"), "{told}");
        Ok(())
    })
    .await?;
    home.shell(&format!("kubectl hanse pods {selection}"))
        .await
        .map(drop)
}

/// Waits until `pods` pods have 10,000 lines more than `before`. Each pod's lines must count up
/// from 0.
async fn await_lines(
    home: &Machine,
    before: &BTreeMap<String, u64>,
    pods: usize,
) -> Result<BTreeMap<String, u64>> {
    // The last line may be unfinished.
    let check = "head -n -1 followed.log | awk '$2 != n[$1]++ {print \"wrong\", $0; exit} END {for (pod in n) print pod, n[pod]}' || true";
    Ok(await_condition("the logs are followed", SOON, async || {
        let report = home.shell(check).await?;
        assert!(!report.contains("wrong"), "{report}");
        let mut counts = BTreeMap::new();
        for (pod, count) in report.lines().filter_map(|it| it.split_once(' ')) {
            counts.insert(pod.to_owned(), count.parse::<u64>()?);
        }
        let grown = counts
            .iter()
            .filter(|(pod, count)| **count > before.get(*pod).unwrap_or(&0) + 10_000);
        ensure!(grown.count() >= pods, "{counts:?}");
        Ok(counts)
    })
    .await?)
}
