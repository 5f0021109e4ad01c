//! Two clusters of one owner apply one repository at different moments, as Argo CD and Flux do:
//! server-side, forced, and again and again.

use std::time::Duration;

use anyhow::{Result, ensure};
use hanse_crds::Lease;
use hanse_e2e::{
    Fleet, MemberPlan, SOON, Workload, await_condition, hold_condition, workspace::WorkDir,
};
use serde_json::json;

const FIRST: &str = "bergen";
const SECOND: &str = "oslo";
/// Of another owner. Its `ConfigMap` shows the version that the federation runs.
const HOST: &str = "riga";

const SITE: Workload = Workload {
    owner: "fjord",
    namespace: "default",
    name: "site",
};

/// Each cluster of the owner has it. The ledger's copy names its source, so it never equals the
/// file.
const SHARED: &str = "{apiVersion: v1, kind: Secret, metadata: {name: shared, namespace: default, labels: {hanse.dev/shareable: 'true'}}, stringData: {key: value}}";

/// This commit adds a claim.
const FIRST_WITH_CLAIM: u32 = 10;

/// Applies a commit. Only commit 1 has `adopt`, so later commits remove a field.
async fn sync(fleet: &Fleet, member: &str, commit: u32) -> Result<()> {
    let mut workload = json!({
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "FederatedWorkload",
        "metadata": {"name": SITE.name, "namespace": SITE.namespace, "annotations": {"hanse.dev/gitops": "true"}},
        "spec": {"placement": {"mode": "Duplicated"}, "references": [{"kind": "Secret", "name": "shared"}], "manifests": [
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "site"}, "data": {"commit": commit.to_string()}},
            {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "site"}, "stringData": {"password": "the same in all commits"}},
        ]},
    });
    if commit == 1 {
        workload["spec"]["adopt"] = json!("IfUnchanged");
    }
    if commit >= FIRST_WITH_CLAIM
        && let Some(manifests) = workload["spec"]["manifests"].as_array_mut()
    {
        let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
        manifests.push(json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "site"}, "spec": claim}));
    }
    let directory = WorkDir::create("gitops-commit")?;
    let file = directory.path().join("site.json");
    std::fs::write(&file, workload.to_string())?;
    let file = format!("--filename={}", file.display());
    let apply = [
        "apply",
        "--server-side",
        "--force-conflicts",
        "--field-manager=gitops",
        &file,
    ];
    fleet.kubectl(member, &apply).await.map(drop)
}

/// Waits until a member has judged its object, with `reason` as that of the condition `Synced`;
/// empty for no such condition.
async fn await_verdict(fleet: &Fleet, member: &str, reason: &str) -> Result<()> {
    let has_judged = async || {
        let workload = fleet.workload(member, &SITE).await?;
        let (generation, status) = (
            workload.metadata.generation,
            workload.status.unwrap_or_default(),
        );
        let synced = status.conditions.iter().find(|it| it.type_ == "Synced");
        let verdict = synced.map_or(("", status.observed_generation), |it| {
            (&*it.reason, it.observed_generation)
        });
        ensure!(
            verdict == (reason, generation),
            "at {generation:?} it has {status:?}"
        );
        Ok(())
    };
    Ok(await_condition(format!("{member} says {reason:?}"), SOON, has_judged).await?)
}

async fn await_running(fleet: &Fleet, commit: u32) -> Result<()> {
    // The other owner grants no claims.
    let host = if commit < FIRST_WITH_CLAIM {
        HOST
    } else {
        SECOND
    };
    let namespace = format!(
        "--namespace={}",
        fleet.namespace_in(host, SITE.owner, SITE.namespace)?
    );
    let runs = async || {
        let get = [
            "get",
            "configmap/site",
            &namespace,
            "--output=jsonpath={.data.commit}",
        ];
        let running = fleet.kubectl(host, &get).await?;
        ensure!(running == commit.to_string(), "commit {running} runs");
        Ok(())
    };
    Ok(await_condition(format!("commit {commit} runs"), SOON, runs).await?)
}

/// Syncs a commit that must change nothing in the ledger, and must stay in the member's object.
async fn sync_without_effect(fleet: &Fleet, member: &str, commit: u32, reason: &str) -> Result<()> {
    let generation = async || {
        fleet
            .field(member, &SITE, "{.status.ledgerGeneration}")
            .await
    };
    let before = generation().await?;
    sync(fleet, member, commit).await?;
    await_verdict(fleet, member, reason).await?;
    assert_eq!(generation().await?, before, "commit {commit} in {member}");
    let kept = fleet
        .field(member, &SITE, "{.spec.manifests[0].data.commit}")
        .await?;
    assert_eq!(kept, commit.to_string());
    Ok(())
}

/// Syncs a commit in the home, and waits until the other cluster of the owner has seen it.
async fn publish(fleet: &Fleet, home: &str, other: &str, commit: u32) -> Result<()> {
    sync(fleet, home, commit).await?;
    await_running(fleet, commit).await?;
    let has_seen = async || {
        let mut seen = Vec::new();
        for member in [home, other] {
            seen.push(
                fleet
                    .field(member, &SITE, "{.status.ledgerGeneration}")
                    .await?,
            );
        }
        ensure!(
            !seen[0].is_empty() && seen[0] == seen[1],
            "they are at {seen:?}"
        );
        Ok(())
    };
    await_verdict(fleet, home, "").await?;
    Ok(await_condition(format!("{other} has seen commit {commit}"), SOON, has_seen).await?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run interfaces` runs it"]
async fn two_clusters_apply_one_repository_and_the_second_takes_over() -> Result<()> {
    let plans = [
        MemberPlan::new(HOST),
        MemberPlan::new("lubeck"),
        MemberPlan::new(SECOND).owner(SITE.owner),
        MemberPlan::new(FIRST).owner(SITE.owner).dials_out_only(),
    ];
    let mut fleet = Fleet::federated("gitops", plans).await?;
    fleet.await_consent_of_all(FIRST).await?;
    for member in [FIRST, SECOND] {
        fleet.apply_yaml(member, SHARED).await?;
    }
    publish(&fleet, FIRST, SECOND, 1).await?;
    sync_without_effect(&fleet, SECOND, 1, "").await?;

    // The second lags, and heals its object.
    publish(&fleet, FIRST, SECOND, 2).await?;
    sync_without_effect(&fleet, SECOND, 1, "Superseded").await?;
    sync_without_effect(&fleet, SECOND, 2, "").await?;

    // The second is ahead, and the first skips a commit.
    sync_without_effect(&fleet, SECOND, 3, "WaitingForHome").await?;
    publish(&fleet, FIRST, SECOND, 4).await?;
    sync_without_effect(&fleet, SECOND, 3, "WaitingForHome").await?;
    sync_without_effect(&fleet, SECOND, 4, "").await?;

    // The first is lost while the second lags by two commits.
    publish(&fleet, FIRST, SECOND, 5).await?;
    await_verdict(&fleet, SECOND, "Superseded").await?;
    publish(&fleet, FIRST, SECOND, 6).await?;
    fleet.kill(FIRST).await?;
    await_loss_of_the_first(&fleet).await?;
    sync_without_effect(&fleet, SECOND, 5, "Superseded").await?;
    sync(&fleet, SECOND, 7).await?;
    await_running(&fleet, 7).await?;

    // The first returns with an old commit, gets a new commit first, and takes over when the second
    // is lost.
    fleet.restart(FIRST).await?;
    await_verdict(&fleet, FIRST, "Superseded").await?;
    sync_without_effect(&fleet, FIRST, 6, "Superseded").await?;
    sync_without_effect(&fleet, FIRST, 8, "WaitingForHome").await?;
    fleet.kill(SECOND).await?;
    await_running(&fleet, 8).await?;
    fleet.restart(SECOND).await?;
    await_verdict(&fleet, SECOND, "Superseded").await?;

    a_skipped_commit_prunes_no_claim(&mut fleet).await?;
    a_lagging_cluster_does_not_bring_a_pruned_workload_back(&fleet).await?;
    fleet.end().await
}

async fn await_loss_of_the_first(fleet: &Fleet) -> Result<()> {
    let is_lost = async || {
        ensure!(fleet.lease(SECOND, FIRST).await? == Some(Lease::Lost));
        Ok(())
    };
    Ok(await_condition("the first is lost", SOON, is_lost).await?)
}

async fn a_skipped_commit_prunes_no_claim(fleet: &mut Fleet) -> Result<()> {
    sync_without_effect(fleet, SECOND, FIRST_WITH_CLAIM - 1, "WaitingForHome").await?;
    publish(fleet, FIRST, SECOND, FIRST_WITH_CLAIM).await?;
    let claim = "{.metadata.uid} {.metadata.deletionTimestamp}";
    let exists = async || {
        let found = fleet.value(SECOND, "pvc/site", "default", claim).await?;
        ensure!(!found.trim().is_empty(), "no claim exists");
        Ok(found)
    };
    let before = await_condition("the claim exists", SOON, exists).await?;
    fleet.kill(FIRST).await?;
    await_loss_of_the_first(fleet).await?;
    let stays = async || {
        let found = fleet.value(SECOND, "pvc/site", "default", claim).await?;
        ensure!(found == before, "the claim is '{found}'");
        Ok(())
    };
    hold_condition("the claim stays", Duration::from_secs(3), stays).await?;
    await_verdict(fleet, SECOND, "WaitingForHome").await?;
    sync(fleet, SECOND, FIRST_WITH_CLAIM + 1).await?;
    await_running(fleet, FIRST_WITH_CLAIM + 1).await?;
    fleet.restart(FIRST).await?;
    await_verdict(fleet, FIRST, "Superseded").await
}

async fn a_lagging_cluster_does_not_bring_a_pruned_workload_back(fleet: &Fleet) -> Result<()> {
    let prune = ["delete", "fwl/site", "--timeout=60s"];
    fleet.kubectl(FIRST, &prune).await?;
    await_verdict(fleet, SECOND, "DeletedElsewhere").await?;
    sync(fleet, SECOND, FIRST_WITH_CLAIM + 1).await?;
    await_verdict(fleet, SECOND, "DeletedElsewhere").await?;
    let status = fleet.hanse(SECOND, &["status"]).await?;
    ensure!(
        status.contains("AT RISK") && status.contains("runs nowhere"),
        "{status}"
    );
    assert_eq!(
        fleet
            .kubectl(FIRST, &["get", "fwl", "--output=name"])
            .await?,
        ""
    );
    fleet.kubectl(SECOND, &prune).await.map(drop)
}
