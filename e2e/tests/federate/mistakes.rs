//! A release without volumes in three clusters, after the loss of its namespace or of its source.

use anyhow::{Context as _, Result, ensure};
use hanse_crds::Lease;
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition, workspace};
use serde_json::json;

use super::{OTHER, SOURCE, TITLE, helm, prepare_the_source};

const THIRD: &str = "riga";
const STANDBYS: &str = "{.status.standbys[?(@.state=='Ready')].member}";
const PASSWORD: &str = "{.data.password}";

/// The source belongs to the owner `amber`.
async fn three_clusters(name: &str, owner_of_others: &str) -> Result<Fleet> {
    let owners = [
        (SOURCE, "amber"),
        (OTHER, owner_of_others),
        (THIRD, owner_of_others),
    ];
    let plans = owners.map(|(name, owner)| {
        let mut plan = MemberPlan::new(name).owner(owner);
        plan.chart_values.push("rbac.sources=true".to_owned());
        plan
    });
    Fleet::federated(name, plans).await
}

async fn protected_release(name: &str) -> Result<Fleet> {
    let mut fleet = three_clusters(name, "amber").await?;
    for member in [OTHER, THIRD] {
        fleet.create_namespaces(member, &["shop"]).await?;
    }
    install_and_federate(&mut fleet, &[]).await?;
    Ok(fleet)
}

/// One replica leaves the third cluster as the standby after a failover.
async fn install_and_federate(fleet: &mut Fleet, flags: &[&str]) -> Result<()> {
    prepare_the_source(fleet).await?;
    helm(fleet, &["--set=replicas=1", "--wait"]).await?;
    let federate = ["federate", "wiki", "-n", "shop", "--helm-release=wiki"];
    let workload = fleet.hanse(SOURCE, &[&federate, flags].concat()).await?;
    fleet.apply_yaml(SOURCE, &workload).await.map(drop)
}

/// Waits until the workload has a ready standby other than its first source, as `member` sees it.
async fn await_standby(fleet: &Fleet, member: &str) -> Result<&'static str> {
    let standby = await_condition("the release has a standby", SOON, async || {
        let found = fleet.value(member, "fwl/wiki", "shop", STANDBYS).await?;
        let mut others = [OTHER, THIRD].into_iter();
        let standby = others.find(|other| found == *other);
        standby.context(found)
    });
    Ok(standby.await?)
}

async fn await_kept_copy(fleet: &Fleet, is_listed: bool) -> Result<()> {
    await_condition("the status knows the kept copies", SOON, async || {
        let status = fleet.hanse(SOURCE, &["status"]).await?;
        ensure!(status.contains("kept until") == is_listed, "{status}");
        Ok(())
    })
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_former_source_that_is_no_standby_ends_its_outdated_release() -> Result<()> {
    let mut fleet = protected_release("former-source").await?;
    let heir = await_standby(&fleet, SOURCE).await?;
    let (record, owner) = (
        "secret/sh.helm.release.v1.wiki.v1",
        "{.metadata.labels.owner}",
    );
    fleet
        .await_value(heir, record, "shop", owner, "hanse")
        .await?;
    fleet.kill(SOURCE).await?;
    await_condition("the source is lost", SOON, async || {
        let lease = fleet.lease(heir, SOURCE).await?;
        ensure!(lease == Some(Lease::Lost), "it is {lease:?}");
        Ok(())
    })
    .await?;
    let running = format!("{{.status.readyReplicas}} {TITLE}");
    let ready = "{.status.readyReplicas}";
    fleet
        .await_value(heir, "deployment/wiki", "shop", ready, "1")
        .await?;

    let label = ["label", "namespace", "shop", "hanse.dev/source=allowed"];
    fleet.kubectl(heir, &label).await?;
    let take_over = ["federate", "wiki", "-n", "shop", "--take-over"];
    fleet.hanse(heir, &take_over).await?;
    let chart = workspace::root().join("e2e/tests/federate/wiki");
    let chart = chart.to_string_lossy();
    let values = "--set=volume=false,replicas=1,title=second";
    let upgrade = ["upgrade", "wiki", &chart, "-n", "shop", values];
    fleet.cluster(heir)?.helm(&upgrade).await?;
    await_standby(&fleet, heir).await?;

    fleet.restart(SOURCE).await?;
    await_condition("the former source runs nothing", SOON, async || {
        let get = ["get", "deployments,pods,services", "-n", "shop", "-oname"];
        let left = fleet.kubectl(SOURCE, &get).await?;
        ensure!(left.is_empty(), "it has {left}");
        Ok(())
    })
    .await?;
    // A record that stayed would keep Helm from installing a release of that name.
    await_condition("the former source has no Helm record", SOON, async || {
        let get = ["get", "secrets", "-n", "shop", "-lname=wiki", "-oname"];
        let left = fleet.kubectl(SOURCE, &get).await?;
        ensure!(left.is_empty(), "it has {left}");
        Ok(())
    })
    .await?;
    // The release only names this Secret, so it belongs to its cluster.
    let mail = fleet.value(SOURCE, "secret/mail", "shop", "{.data.key}");
    assert_eq!(mail.await?, "b3V0c2lkZQ==");
    let in_heir = fleet.value(heir, "deployment/wiki", "shop", &running);
    assert_eq!(in_heir.await?, "1 second");
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_kept_copy_lasts_until_the_time_that_its_host_has_noted() -> Result<()> {
    let mut fleet = protected_release("kept-copy").await?;
    let keeper = await_standby(&fleet, SOURCE).await?;
    let login = "secret/wiki-login";
    let password = fleet.value(SOURCE, login, "shop", PASSWORD).await?;
    fleet
        .await_value(keeper, login, "shop", PASSWORD, &password)
        .await?;

    let delete = ["delete", "namespace", "shop", "--timeout=2m"];
    fleet.kubectl(SOURCE, &delete).await?;
    await_kept_copy(&fleet, true).await?;
    assert_eq!(
        fleet.value(keeper, login, "shop", PASSWORD).await?,
        password
    );
    let pods = ["get", "pods", "-n", "shop", "-oname"];
    assert_eq!(fleet.kubectl(keeper, &pods).await?, "");

    let past = "hanse.dev/kept-until=2020-01-01T00:00:00Z";
    let annotate = [
        "annotate",
        "secrets",
        "--all",
        "-nshop",
        "--overwrite",
        past,
    ];
    fleet.kubectl(keeper, &annotate).await?;
    await_kept_copy(&fleet, false).await?;
    fleet
        .await_value(keeper, login, "shop", PASSWORD, "")
        .await?;

    install_and_federate(&mut fleet, &[]).await?;
    await_standby(&fleet, SOURCE).await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn kept_secrets_go_with_the_grant_and_not_after_its_notice_period() -> Result<()> {
    let mut fleet = three_clusters("kept-secrets", "daugava").await?;
    let grant = json!({
        "name": "amber", "owner": "amber", "namespaces": ["shop"], "preset": "Application", "podSecurity": "Baseline", "noticePeriod": "1h",
    });
    let policy = json!({
        "apiVersion": "hanse.dev/v1alpha1", "kind": "HostingPolicy", "metadata": {"name": "guests"},
        "spec": {"grants": [grant]},
    });
    fleet.apply_yaml(OTHER, &policy.to_string()).await?;
    install_and_federate(&mut fleet, &["--owners=daugava"]).await?;
    await_standby(&fleet, SOURCE).await?;
    let (login, guest) = ("secret/wiki-login", "amber--shop");
    let password = fleet.value(SOURCE, login, "shop", PASSWORD).await?;

    let delete = ["delete", "namespace", "shop", "--timeout=2m"];
    fleet.kubectl(SOURCE, &delete).await?;
    await_kept_copy(&fleet, true).await?;
    assert_eq!(fleet.value(OTHER, login, guest, PASSWORD).await?, password);

    let withdraw = ["delete", "hostingpolicy", "guests"];
    fleet.kubectl(OTHER, &withdraw).await?;
    for secret in [login, "secret/mail"] {
        fleet
            .await_value(OTHER, secret, guest, "{.data}", "")
            .await?;
    }
    await_kept_copy(&fleet, false).await?;
    fleet.end().await
}
