//! `kubectl hanse check` before and after installing, and shell completion through the real
//! kubectl.

use anyhow::{Context, Result, ensure};
use hanse_e2e::{
    Binaries, Fleet, Links, MemberPlan, SOON, Testbed, await_condition, workspace::WorkDir,
};
use serde_json::Value;
use tokio::process::Command;

const CLASS: &str = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: fast}, provisioner: disks.example}";
const MAJORITY: &str = "Warning owner: 'amber' holds 2 of 3 votes";
/// Only riga gets this warning, because the other owner has two clusters.
const RESCUE: &str = "Warning rescue: this is its owner's only cluster";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn each_fault_of_an_installation_is_named_with_a_remedy() -> Result<()> {
    let plans = [
        MemberPlan::new("lubeck").owner("amber"),
        MemberPlan::new("bergen").owner("amber"),
        MemberPlan::new("riga"),
    ];
    let mut fleet = Fleet::start("check", plans, Links::Proxied).await?;
    fleet.apply_yaml("lubeck", CLASS).await?;
    await_findings(
        &fleet,
        "lubeck",
        &[],
        &["Failed storage: there is no default StorageClass"],
    )
    .await?;
    await_findings(&fleet, "lubeck", &["--storage-class=fast"], &[]).await?;
    let cluster = fleet.cluster("lubeck")?;
    let powerless = format!(
        "--kubeconfig={}",
        cluster.kubeconfig_through(cluster.api_port())?.display()
    );
    await_findings(
        &fleet,
        "lubeck",
        &[&powerless],
        &[
            "Warning storage: not checked",
            "Failed rights: you may not create customresource",
        ],
    )
    .await?;

    add_an_autoscaler_for_one_check(&fleet).await?;

    fleet.federate().await?;
    await_findings(&fleet, "lubeck", &[], &[MAJORITY]).await?;

    // Nothing else shows a broken link between two followers before the leader is lost.
    let leader = fleet.leader().await?;
    let (from, to) = match leader.as_str() {
        "lubeck" => ("bergen", "riga"),
        "bergen" => ("lubeck", "riga"),
        other => anyhow::bail!("the leadership has passed to {other}"),
    };
    fleet.link(from, to)?.refuse();
    await_findings(
        &fleet,
        &leader,
        &[],
        &[
            &format!("Failed links: {from} does not reach {to}"),
            MAJORITY,
        ],
    )
    .await?;
    fleet.link(&leader, to)?.refuse();
    await_findings(
        &fleet,
        to,
        &[],
        &[
            "Failed address: no other member reaches",
            "Warning quorum",
            "Failed links",
            "Failed links",
            RESCUE,
            MAJORITY,
        ],
    )
    .await?;
    fleet.heal_all();

    let mut narrow = fleet.plan("riga")?.clone();
    narrow.chart_values.push("rbac.kinds=[]".to_owned());
    fleet.install_chart(&narrow).await?;
    await_findings(
        &fleet,
        "riga",
        &[],
        &[
            "Warning rights: the operator may not create configmaps, create secrets",
            RESCUE,
            MAJORITY,
        ],
    )
    .await?;
    fleet.operator("riga")?.kill().await?;
    await_findings(
        &fleet,
        "riga",
        &["--timeout=1s"],
        &["Failed operator: the operator did not answer"],
    )
    .await?;
    fleet.end().await
}

async fn add_an_autoscaler_for_one_check(fleet: &Fleet) -> Result<()> {
    let status = |verb| {
        [
            verb,
            "--namespace=kube-system",
            "configmap",
            "cluster-autoscaler-status",
        ]
    };
    fleet.kubectl("lubeck", &status("create")).await?;
    let warning = "Warning capacity: this cluster has a node autoscaler";
    await_findings(fleet, "lubeck", &["--storage-class=fast"], &[warning]).await?;
    fleet.kubectl("lubeck", &status("delete")).await.map(drop)
}

/// Waits until the lines that did not pass begin with exactly these words.
async fn await_findings(
    fleet: &Fleet,
    member: &str,
    flags: &[&str],
    expected: &[&str],
) -> Result<()> {
    await_condition(
        format!("the check in {member} finds {expected:?}"),
        SOON,
        async || {
            let output = fleet
                .cli(member, &["check", "--output=json"])?
                .args(flags)
                .output()
                .await?;
            let report: Value = serde_json::from_slice(&output.stdout)?;
            let mut found = Vec::new();
            for line in report["checks"]
                .as_array()
                .context("no checks")?
                .iter()
                .filter(|line| line["result"] != "Passed")
            {
                let [result, check, message, remedy] = ["result", "check", "message", "remedy"]
                    .map(|key| line[key].as_str().unwrap_or_default());
                assert_ne!(remedy, "", "{line}");
                found.push(format!("{result} {check}: {message}"));
            }
            assert_eq!(
                output.status.success(),
                !found.iter().any(|line| line.starts_with("Failed"))
            );
            ensure!(
                found.len() == expected.len()
                    && found
                        .iter()
                        .zip(expected)
                        .all(|(line, start)| line.starts_with(start)),
                "{found:?}"
            );
            Ok(())
        },
    )
    .await?;
    Ok(())
}

#[tokio::test]
async fn kubectl_and_bash_complete_verbs_flags_and_values() -> Result<()> {
    const SCRIPT: &str = r#"
        ln -s "$KUBECTL" "$PLUGIN" . && PATH=$PWD:$PATH
        kubectl hanse completion kubectl | install /dev/stdin kubectl_complete-hanse
        for words in ch 'check --sto' 'status -o j'; do kubectl __complete hanse $words | grep -v '^:'; done
        source <(kubectl-hanse completion bash)
        COMP_WORDS=(kubectl-hanse status --wa) COMP_CWORD=2
        $(complete -p kubectl-hanse | grep -o '_kubectl[^ ]*') kubectl-hanse --wa status && echo "$COMPREPLY"
    "#;
    let work = WorkDir::create("completion")?;
    let output = Command::new("bash")
        .args(["-c", SCRIPT])
        .current_dir(work.path())
        .env("HOME", work.path())
        .env("KUBECTL", Testbed::ready().await?.kubectl())
        .env("PLUGIN", Binaries::ready().await?.cli())
        .output()
        .await?;
    assert_eq!(
        String::from_utf8(output.stdout)?,
        "check\n--storage-class\njson\n--wait\n"
    );
    Ok(())
}
