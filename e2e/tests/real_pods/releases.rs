//! Upgrades from the released commits on real kubelets, under load.

use anyhow::Result;
use hanse_e2e::real::data;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run releases` runs it"]
async fn no_request_fails_in_an_upgrade_from_e9f10fb() -> Result<()> {
    Box::pin(data::releases::run("e9f10fb")).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run releases` runs it"]
async fn no_request_fails_in_an_upgrade_from_85c7827() -> Result<()> {
    Box::pin(data::releases::run("85c7827")).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run releases` runs it"]
async fn no_write_is_lost_in_an_upgrade_from_0c3f3fe() -> Result<()> {
    keeps_its_stores("0c3f3fe").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run releases` runs it"]
async fn no_write_is_lost_in_an_upgrade_from_500bd83() -> Result<()> {
    keeps_its_stores("500bd83").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run releases` runs it"]
async fn no_write_is_lost_in_an_upgrade_from_3a0b1f30() -> Result<()> {
    keeps_its_stores("3a0b1f30").await
}

async fn keeps_its_stores(commit: &str) -> Result<()> {
    let outcomes = Box::pin(data::releases::run(commit)).await?;
    for store in [data::FILES.name, data::ORDERS.name] {
        let upgrade = &outcomes[store]["upgrade"];
        assert!(upgrade.writes > 0, "{store}: {upgrade:?}");
        for event in ["upgrade", "drain"] {
            assert_eq!(outcomes[store][event].lost_writes, 0, "{store}, {event}");
        }
    }
    Ok(())
}
