//! Two clusters and a witness. A Helm release has a `CloudNativePG` database of three instances
//! beside a volume. Its web tier calls `NAME-rw` with the generated password, and verifies the
//! server with the generated CA. The team rehearses, and moves the source twice.

use std::io::{self, Write as _};

use anyhow::{Result, ensure};
use serde_json::Value;

use super::{
    Clients, Drill, FILES, HOME, ORDERS, Outcomes, Store, copy_in, setup,
    shop::{self, CUSTOMER},
    source::{GUIDE, SOURCE, install_with_values},
};
use crate::{
    condition::{SOON, await_condition},
    real::{RealFleet, install, switch::Family},
    workspace,
};

/// The workload that has both stores.
const RELEASE: Store = Store {
    name: "shop",
    ..ORDERS
};

const DATABASE: &str = "kubectl -n shop get cluster orders";
const INSTANCES: &str = "kubectl -n shop get pods -l cnpg.io/podRole=instance";
const PSQL: &str =
    "primary=$(kubectl -n shop get cluster orders -o jsonpath={.status.currentPrimary})
    kubectl -n shop exec $primary -c postgres -- psql -qAt app -c";

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    setup::build_database_operator().await?;
    setup::build_enforcer().await?;
    let members = [SOURCE, HOME];
    let fleet = RealFleet::start_with("in-place", &members, Family::Ipv4, &members).await?;
    setup::install_database_operators(&fleet).await?;
    let _servers = Box::pin(install_with_values(&fleet, setup::RIGHTS)).await?;
    setup::await_database_operators(&fleet).await?;
    let mut drill = Drill::new(fleet, &[FILES, ORDERS], Clients::Outside);
    Box::pin(drill.protect_the_shop()).await?;
    let clients = shop::start_clients(&drill.fleet).await?;
    drill.await_clients(&[CUSTOMER]).await?;
    Box::pin(drill.rehearse_the_shop()).await?;
    Box::pin(drill.upgrade_the_lists()).await?;

    drill.fleet.power_off(SOURCE).await?;
    drill.await_the_shop(HOME, None).await?;
    drill.judge_the_shop("power_loss", true).await?;

    Box::pin(drill.take_the_shop_over(HOME, "third")).await?;
    drill.await_the_shop(HOME, None).await?;
    drill.judge_the_shop("takeover", false).await?;

    drill.fleet.power_on(SOURCE).await?;
    drill.await_the_shop(HOME, Some(SOURCE)).await?;
    drill.await_reader(SOURCE, "third").await?;
    drill
        .show(HOME, "kubectl hanse promote shop/shop bergen --yes")
        .await?;
    drill.await_the_shop(SOURCE, Some(HOME)).await?;
    drill.judge_the_shop("move", false).await?;
    drill.show(HOME, "kubectl hanse outages --steps").await?;
    Box::pin(drill.take_the_shop_over(SOURCE, "fourth")).await?;
    drill.await_reader(HOME, "fourth").await?;
    drill.await_the_shop(SOURCE, Some(HOME)).await?;
    drill.judge_the_shop("return", false).await?;

    Box::pin(drill.leave_the_shop_plain()).await?;
    drop(clients);
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

impl Drill {
    async fn deploy_the_shop(&self, member: &str, flags: &str) -> Result<()> {
        let chart = workspace::root().join("e2e/src/real/data/in_place");
        let upgrade = format!(
            "helm upgrade --install shop '{}' -n shop {flags}",
            chart.display()
        );
        self.shell(member, &upgrade).await.map(drop)
    }

    async fn await_reader(&self, member: &str, reader: &str) -> Result<()> {
        let roles = format!("{DATABASE} -o jsonpath={{.spec.managed.roles[*].name}}");
        self.await_output(member, &roles, &format!("hanse_replica {reader}"))
            .await
    }

    /// The check writes a row, which production must not get.
    async fn rehearse_the_shop(&self) -> Result<()> {
        setup::enforce_policies(self.fleet.machine(HOME)?).await?;
        let check = workspace::root().join("e2e/src/real/data/in_place-check.yaml");
        self.show(
            SOURCE,
            &format!(
                "kubectl hanse drill shop/shop --rehearse --timeout=3m --check '{}'",
                check.display()
            ),
        )
        .await?;
        let count = format!("{PSQL} \"SELECT count(*) FROM writes WHERE id = 'rehearsal'\"");
        self.await_output(SOURCE, &count, "0").await
    }

    /// Makes `member` the source, and upgrades the release there. No instance restarts.
    async fn take_the_shop_over(&self, member: &str, reader: &str) -> Result<()> {
        let starts = format!(
            "{INSTANCES} -o jsonpath='{{.items[*].status.containerStatuses[*].containerID}}'"
        );
        let before = self.shell(member, &starts).await?;
        let commands = install::block(GUIDE, "--take-over")?.replace("blog", "shop");
        self.show(member, &commands).await?;
        self.deploy_the_shop(member, &format!("--set reader={reader} --wait"))
            .await?;
        self.await_reader(member, reader).await?;
        ensure!(
            self.shell(member, &starts).await? == before,
            "an instance has restarted"
        );
        Ok(())
    }

    async fn protect_the_shop(&self) -> Result<()> {
        for member in [SOURCE, HOME] {
            self.shell(member, "kubectl create namespace shop").await?;
        }
        self.deploy_the_shop(SOURCE, "").await?;
        self.shell(
            SOURCE,
            "kubectl -n shop wait cluster orders --for=condition=Ready --timeout=4m",
        )
        .await?;
        let balancers = async {
            for machine in &self.fleet.machines {
                let assign = async || machine.assign_load_balancer("shop", "storefront").await;
                await_condition("the Service exists", 3 * SOON, assign).await?;
            }
            Ok(())
        };
        let commands = install::block(GUIDE, "--restart")?.replace("blog", "shop");
        let (federate, _) = commands.split_once("kubectl wait").unwrap_or_default();
        let printed = self
            .shell(SOURCE, &format!("exec 2>&1\n{federate}"))
            .await?;
        writeln!(io::stderr(), "{printed}")?;
        ensure!(
            !printed.contains("Obstacles") && !printed.contains("AT RISK"),
            "{printed}"
        );
        let faster = r#"kubectl -n shop patch fwl shop --type=merge -p '{"spec": {"data": {"interval": "5s", "maxLoss": "2m"}}}'"#;
        self.shell(SOURCE, faster).await?;
        tokio::try_join!(self.await_the_shop(SOURCE, Some(HOME)), balancers)?;
        let status = self.shell(HOME, "kubectl hanse status --wait").await?;
        ensure!(status.starts_with("SAFE"), "{status}");
        self.shell(HOME, "kubectl -n shop get deployment orders-pooled")
            .await?;
        let fences = format!("{INSTANCES} -o jsonpath='{{..initContainers[-1].name}}'");
        self.await_output(SOURCE, &fences, &["hanse-fence"; 3].join(" "))
            .await
    }

    /// Helm replaces the lists that Hanse has extended, with and without server-side apply. No
    /// instance restarts.
    async fn upgrade_the_lists(&mut self) -> Result<()> {
        let pods = format!("{INSTANCES} -o jsonpath='{{.items[*].metadata.uid}}'");
        let before = self.shell(SOURCE, &pods).await?;
        for (reader, flag) in [
            ("first", "--server-side=true"),
            ("second", "--server-side=false"),
        ] {
            self.deploy_the_shop(SOURCE, &format!("--set reader={reader} {flag}"))
                .await?;
            for member in [SOURCE, HOME] {
                self.await_reader(member, reader).await?;
            }
        }
        self.await_the_shop(SOURCE, Some(HOME)).await?;
        ensure!(
            self.shell(SOURCE, &pods).await? == before,
            "an instance has restarted"
        );
        self.judge_the_shop("upgrade", false).await
    }

    /// Waits until the release is ready in `primary`. With a `follower`, it also has to be
    /// protected by three instances there.
    async fn await_the_shop(&self, primary: &str, follower: Option<&str>) -> Result<()> {
        let wanted = format!("the shop runs in {primary}, and {follower:?} follows");
        await_condition(&wanted, 2 * SOON, async || {
            let status = self.status(RELEASE).await?;
            let is_true = |condition: &str| {
                let mut conditions = status["conditions"].as_array().into_iter().flatten();
                conditions.any(|it| it["type"] == condition && it["status"] == "True")
            };
            ensure!(
                status["data"]["primary"] == primary && is_true("Ready"),
                "{status}"
            );
            if let Some(follower) = follower {
                ensure!(
                    copy_in(&status, follower)?["state"] == "Current" && is_true("Protected"),
                    "{status}"
                );
                let ready = self
                    .shell(
                        follower,
                        &format!("{DATABASE} -o jsonpath={{.status.readyInstances}}"),
                    )
                    .await?;
                ensure!(ready == "3", "{ready} instances are ready in {follower}");
            }
            Ok(())
        })
        .await?;
        Ok(writeln!(io::stderr(), "{wanted}")?)
    }

    /// One bound holds for the rows and the files.
    async fn judge_the_shop(&mut self, event: &'static str, is_loss: bool) -> Result<()> {
        self.await_clients(&[CUSTOMER]).await?;
        let outages: Value =
            serde_json::from_str(&self.shell(HOME, "kubectl hanse outages -o json").await?)?;
        let mut outages = outages.as_array().into_iter().flatten();
        let after_ms = outages
            .rfind(|it| it["member"] == SOURCE)
            .and_then(|it| it["data"][0]["afterMs"].as_u64());
        self.judge_by(event, &[after_ms.filter(|_| is_loss); 2])
            .await
    }

    async fn leave_the_shop_plain(&self) -> Result<()> {
        self.shell(SOURCE, "kubectl -n shop delete fwl shop --wait=false")
            .await?;
        await_condition("nothing of Hanse is left", 3 * SOON, async || {
            let left = "kubectl -n shop get fwl,cluster -o jsonpath='{.items[*].spec}'
                kubectl -n shop get pods -o jsonpath='{..initContainers[*].name}'";
            let left = self.shell(SOURCE, left).await?;
            ensure!(!left.contains("hanse"), "{left}");
            Ok(())
        })
        .await?;
        self.deploy_the_shop(SOURCE, "--set reader=last --server-side=true")
            .await?;
        // The host name has gone with the workload, so the clients cannot show this.
        let write = format!("{PSQL} \"INSERT INTO writes VALUES ('plain') RETURNING id\"");
        self.await_output(SOURCE, &write, "plain").await
    }
}
