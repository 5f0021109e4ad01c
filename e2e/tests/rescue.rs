//! An owner whose only cluster is down manages its workloads from a rescue file and an empty
//! cluster.

use anyhow::{Result, ensure};
use hanse_crds::{Lease, Quorum};
use hanse_e2e::{Fleet, Links, MemberPlan, SOON, await_condition, yaml};

const HOME: &str = "lubeck";
const OTHERS: [&str; 2] = ["bergen", "riga"];
const SPARE: &str = "amber-rescue";

const IMAGE: &str = "{.spec.template.spec.containers[0].image}";
const PLACED: &str = r#"{.status.conditions[?(@.type=="Placed")].message}"#;

async fn federate(fleet: &mut Fleet) -> Result<()> {
    fleet.found(HOME).await?;
    for member in OTHERS {
        let invitation = fleet.invite(HOME, member, &[]).await?;
        fleet.join(member, &invitation).await?;
        let policy = "{apiVersion: hanse.dev/v1alpha1, kind: HostingPolicy, metadata: {name: guests}, \
                      spec: {grants: [{owner: amber, namespaces: [shop], preset: Application, podSecurity: Baseline, gateway: true}]}}";
        fleet.apply_yaml(member, policy).await?;
    }
    await_condition("three members vote", SOON, async || {
        let status = fleet.federation(HOME).await?;
        ensure!(
            status.voters.len() == 3 && status.quorum == Some(Quorum::Healthy),
            "{status:?}"
        );
        Ok(())
    })
    .await?;
    fleet.create_namespaces(HOME, &["shop"]).await
}

async fn apply_web(fleet: &Fleet, image: &str) -> Result<()> {
    let web = yaml::deployment("web", 1).replace(yaml::IMAGE, &format!("'{image}'"));
    let login =
        "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: first}}";
    let workload = yaml::workload("web", "shop", "{mode: Duplicated}", &[&web, login]);
    let workload = workload.replace("  placement:", "  rollout: {soak: 1s}\n  placement:");
    fleet.apply_yaml(HOME, &workload).await?;
    await_image(fleet, image).await?;
    fleet
        .hanse(HOME, &["rollout", "status", "shop/web"])
        .await
        .map(drop)
}

async fn await_image(fleet: &Fleet, image: &str) -> Result<()> {
    for member in OTHERS {
        let namespace = fleet.namespace_in(member, "amber", "shop")?;
        fleet
            .await_value(member, "deployment/web", &namespace, IMAGE, image)
            .await?;
    }
    Ok(())
}

async fn check(fleet: &Fleet) -> Result<String> {
    let output = fleet.cli(HOME, &["check"])?.output().await?;
    Ok(String::from_utf8(output.stdout)?)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn an_owner_without_a_cluster_changes_a_workload_and_accepts_a_loss() -> Result<()> {
    let own = [
        MemberPlan::new(HOME),
        MemberPlan::new(SPARE).dials_out_only(),
    ]
    .map(|plan| plan.owner("amber"));
    let others = OTHERS.map(|name| MemberPlan::new(name).owner(name));
    let mut fleet = Fleet::start("rescue", own.into_iter().chain(others), Links::Direct).await?;
    federate(&mut fleet).await?;
    let warned = check(&fleet).await?;
    ensure!(warned.contains("invite --owner amber --rescue"), "{warned}");
    let replaced = fleet.invite(HOME, "amber", &["--rescue"]).await?;
    let file = fleet.invite(HOME, "amber", &["--rescue"]).await?;
    assert_ne!(replaced, file);
    let passed = check(&fleet).await?;
    ensure!(passed.contains("valid for 364 days"), "{passed}");

    apply_web(&fleet, "app:1").await?;
    apply_web(&fleet, "app:2").await?;
    let claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: files}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}";
    let files = yaml::workload("files", "shop", "{mode: Single}", &[claim]);
    fleet
        .apply_yaml(
            HOME,
            &files.replace("  placement:", "  data: {driver: Volumes}\n  placement:"),
        )
        .await?;
    fleet
        .await_value(HOME, "fwl/files", "shop", "{.status.data.primary}", HOME)
        .await?;

    fleet.kill(HOME).await?;
    await_condition("the owner has no lease", SOON, async || {
        let lease = fleet.lease(OTHERS[0], HOME).await?;
        ensure!(lease == Some(Lease::Lost), "{lease:?}");
        Ok(())
    })
    .await?;
    fleet.join(SPARE, &file).await?;
    fleet.hanse(SPARE, &["cordon", SPARE]).await?;
    await_condition("the status names the remedy", 2 * SOON, async || {
        let message = fleet.value(SPARE, "fwl/files", "shop", PLACED).await?;
        ensure!(message.contains("kubectl hanse accept-loss"), "{message}");
        Ok(())
    })
    .await?;
    fleet.hanse(SPARE, &["rollout", "undo", "shop/web"]).await?;
    await_image(&fleet, "app:1").await?;
    let hotfix = r#"[{"op": "replace", "path": "/spec/manifests/0/spec/template/spec/containers/0/image", "value": "app:fix"}]"#;
    fleet
        .kubectl(
            SPARE,
            &[
                "-n",
                "shop",
                "patch",
                "fwl",
                "web",
                "--type=json",
                "-p",
                hotfix,
            ],
        )
        .await?;
    await_image(&fleet, "app:fix").await?;
    let namespace = fleet.namespace_in(OTHERS[0], "amber", "shop")?;
    assert_eq!(
        fleet
            .value(OTHERS[0], "secret/login", &namespace, "{.data.password}")
            .await?,
        "Zmlyc3Q="
    );
    // These clusters have no volumes, so the command would wait in vain for a ready primary.
    let _accepting = fleet
        .cli(SPARE, &["accept-loss", "shop/files", "--yes"])?
        .spawn()?;
    await_condition("another owner has the primary", 2 * SOON, async || {
        let primary = fleet
            .value(SPARE, "fwl/files", "shop", "{.status.data.primary}")
            .await?;
        ensure!(OTHERS.contains(&primary.as_str()), "{primary}");
        Ok(())
    })
    .await?;

    fleet.restart(HOME).await?;
    fleet
        .await_value(HOME, "deployment/web", "shop", IMAGE, "app:fix")
        .await?;
    fleet.hanse(HOME, &["revoke", SPARE, "--yes"]).await?;
    apply_web(&fleet, "app:3").await?;
    let used = check(&fleet).await?;
    ensure!(used.contains("invite --owner amber --rescue"), "{used}");
    fleet.end().await
}
