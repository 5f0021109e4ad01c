//! The faults. Each begins while all releases are protected, hits all of them, and ends with its
//! repair.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use rand::{RngExt as _, rngs::StdRng};
use serde_json::Value;

use super::{
    Administrator,
    cluster::{self, OWN_FOLLOWER},
    release::{Release, name_of, ready_pods},
    rules::FAILOVER_WITHIN,
};
use crate::{
    condition::{SOON, await_condition},
    real::{
        RealFleet,
        data::{HOME, MEMBERS, writes::now_ms},
    },
};

/// Longer than the wait for a primary without fences.
const ABSENCE: Duration = Duration::from_secs(80);

const OPERATORS: &str = "kubectl -n hanse-system scale statefulset/hanse deployment/hanse-standby";

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    PowerLoss(&'static str),
    AbsentOperators,
    /// The first cluster loses power. Before it returns, the owner's other cluster takes over the
    /// releases that it runs, and upgrades them.
    LongOutage,
    /// The first cluster loses power after an upgrade of each release, and returns with its etcd
    /// from before the upgrades.
    RestoredSource,
}

impl Fault {
    pub(super) fn draw(random: &mut StdRng) -> Self {
        match random.random_range(0..6) {
            0 => Self::PowerLoss(HOME),
            1 => Self::LongOutage,
            2 => Self::PowerLoss(MEMBERS[random.random_range(1..MEMBERS.len())]),
            3 => Self::AbsentOperators,
            _ => Self::RestoredSource,
        }
    }
}

impl Administrator {
    pub(super) async fn endure(&mut self, fault: Fault) -> Result<()> {
        self.report.faults += 1;
        match fault {
            Fault::LongOutage => self.work_in_survivor().await?,
            Fault::PowerLoss(member) => {
                self.lose_power(member).await?;
                self.return_power(member).await?;
            }
            Fault::AbsentOperators => self.run_unattended().await?,
            Fault::RestoredSource => self.restore_source().await?,
        }
        self.on_each(async |release, fleet| release.judge(fleet).await)
            .await?;
        for release in &mut self.releases {
            release.may_overlap = false;
        }
        Ok(())
    }

    fn announce(&mut self, text: &str) {
        for release in &mut self.releases {
            release.remark(text);
        }
    }

    async fn lose_power(&mut self, member: &'static str) -> Result<()> {
        self.on_each(async |release, fleet| release.write(fleet).await)
            .await?;
        let hit = self.await_protection(member).await?;
        for release in &mut self.releases {
            release.may_overlap = !release.shape.is_fenced;
        }
        self.announce(&format!("{member} loses power"));
        let since_ms = now_ms()?;
        self.fleet.power_off(member).await?;
        self.on_each(async |release, fleet| {
            if hit.contains(&release.name) {
                let survived = release.check_failover(fleet, member, since_ms).await;
                survived.context("Truth")?;
            }
            Ok(())
        })
        .await
    }

    /// Waits for a moment in which all releases are protected, because an application may be on its
    /// way back to its source. Returns the releases that run in `member`.
    async fn await_protection(&self, member: &str) -> Result<Vec<String>> {
        let hit = await_condition("all releases are protected", SOON, async || {
            let mut hit = Vec::new();
            for release in &self.releases {
                if let Some(lack) = release.lack_of_protection(&self.fleet).await? {
                    bail!("{}: {lack}", release.name);
                }
                if release.primary(&self.fleet).await? == member {
                    hit.push(release.name.clone());
                }
            }
            Ok(hit)
        });
        hit.await.context("Truth")
    }

    async fn return_power(&mut self, member: &str) -> Result<()> {
        self.announce(&format!("{member} returns"));
        self.fleet.power_on(member).await?;
        cluster::start_proxy(self.fleet.machine(member)?).await?;
        self.await_check(member).await
    }

    async fn work_in_survivor(&mut self) -> Result<()> {
        self.lose_power(HOME).await?;
        self.on_each(async |release, fleet| {
            if release.source == HOME && !release.shape.is_guest && !release.is_pinned {
                release.take_over(fleet).await?;
                release.upgrade_in_survivor(fleet).await?;
            }
            Ok(())
        })
        .await?;
        self.return_power(HOME).await?;
        self.on_each(async |release, fleet| release.repair_control(fleet).await)
            .await
    }

    async fn await_check(&self, member: &str) -> Result<()> {
        let machine = self.fleet.machine(member)?;
        await_condition(format!("Hanse works in {member}"), SOON, async || {
            machine.shell("kubectl hanse check").await
        })
        .await?;
        Ok(())
    }

    /// Each application with data has to run on in the first cluster.
    async fn run_unattended(&mut self) -> Result<()> {
        let hit = self.await_protection(HOME).await?;
        let since_ms = now_ms()?;
        self.remove_operators().await?;
        self.on_each(async |release, fleet| {
            if hit.contains(&release.name) && release.shape.has_data() {
                release.check_unattended(fleet).await?;
            }
            Ok(())
        })
        .await?;
        self.return_operators().await?;
        self.on_each(async |release, fleet| release.note_losses(fleet, HOME, since_ms).await)
            .await
    }

    /// Returns once the operators of the first cluster have been away for [`ABSENCE`].
    pub(super) async fn remove_operators(&mut self) -> Result<()> {
        let leave = format!("{OPERATORS} --replicas=0; sleep {}", ABSENCE.as_secs());
        self.announce(&format!("in {HOME}: {leave}"));
        self.fleet.machine(HOME)?.shell(&leave).await.map(drop)
    }

    pub(super) async fn return_operators(&mut self) -> Result<()> {
        let come_back = format!("{OPERATORS} --replicas=1");
        self.announce(&format!("in {HOME}: {come_back}"));
        self.fleet.machine(HOME)?.shell(&come_back).await?;
        self.await_check(HOME).await
    }

    async fn restore_source(&mut self) -> Result<()> {
        let disk = self.fleet.machine(HOME)?.directory().display().to_string();
        self.announce(&format!("the etcd of {HOME} is backed up"));
        let backup = format!(
            "cd '{disk}'; rm -rf backup; pkill -STOP -f 'etcd --data-di[r]'; cp -r etcd backup; pkill -CONT -f 'etcd --data-di[r]'"
        );
        let home = self.fleet.machine(HOME)?;
        home.on_node(&["sh", "-ec", &backup]).await?;
        let values_of = |release: &Release| (release.name.clone(), release.values());
        let before: Vec<_> = self.releases.iter().map(values_of).collect();
        self.on_each(async |release, fleet| {
            release.upgrade(fleet).await?;
            release.judge(fleet).await
        })
        .await?;
        self.lose_power(HOME).await?;
        let mut records = BTreeMap::new();
        for release in self.releases.iter().filter(|it| it.source == HOME) {
            let copied = release.copied_records(&self.fleet).await?;
            records.insert(release.name.clone(), copied);
        }
        let restore = format!("cd '{disk}'; rm -r etcd; mv backup etcd");
        self.fleet.machine(OWN_FOLLOWER)?.shell(&restore).await?;
        self.announce(&format!("the etcd of {HOME} is restored"));
        self.return_power(HOME).await?;
        self.on_each(async |release, fleet| {
            release.repair_control(fleet).await?;
            if release.source != HOME || before.contains(&values_of(release)) {
                return Ok(());
            }
            let noticed = await_condition("the status shows the older source", SOON, async || {
                ensure!(release.is_uncaptured(fleet).await?, "it does not");
                Ok(())
            });
            noticed.await.context("Truth")?;
            let copied = &records[&release.name];
            let now = release.copied_records(fleet).await?;
            ensure!(
                now.is_superset(copied),
                "Data: the follower had Helm's records {copied:?}, and has {now:?}"
            );
            Ok(())
        })
        .await
    }
}

impl Release {
    /// The names of Helm's records in the follower.
    async fn copied_records(&self, fleet: &RealFleet) -> Result<BTreeSet<String>> {
        let mut secrets = self.objects(fleet, self.follower(), "secrets").await?;
        secrets.retain(|secret| secret["type"] == "helm.sh/release.v1");
        Ok(secrets.iter().map(|it| name_of(it).to_owned()).collect())
    }

    /// The application runs in the first cluster. If it runs on promises, the owner's other cluster
    /// says so.
    async fn check_unattended(&self, fleet: &RealFleet) -> Result<()> {
        let namespace = self.namespace_in(HOME);
        let servers = self.all_servers(fleet, HOME, &namespace).await;
        servers.context("Service")?;
        if self.shape.is_fenced && !self.is_pinned {
            let status = &self.workload_in(fleet, OWN_FOLLOWER).await?["status"];
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            ensure!(
                conditions.any(|row| row["reason"] == "OperatorsAway"),
                "Truth: {OWN_FOLLOWER} does not say that the operators are away: {status}"
            );
        }
        Ok(())
    }

    /// The application comes up in its other member with its data, unless it is pinned.
    async fn check_failover(&mut self, fleet: &RealFleet, lost: &str, since_ms: u64) -> Result<()> {
        let member = self.other_than(lost);
        let namespace = self.namespace_in(member);
        let survivor = if lost == HOME { OWN_FOLLOWER } else { HOME };
        if self.is_pinned {
            await_condition("the status names the pin", FAILOVER_WITHIN, async || {
                let status = &self.workload_in(fleet, survivor).await?["status"];
                let conditions = status["conditions"].to_string();
                ensure!(conditions.contains("it is pinned"), "{conditions}");
                Ok(())
            })
            .await?;
            let pods = ready_pods(fleet, member, &namespace).await?;
            ensure!(pods.is_empty(), "a pinned application has failed over");
            return Ok(());
        }
        let servers = await_condition("it fails over", FAILOVER_WITHIN, async || {
            let status = &self.workload_in(fleet, survivor).await?["status"];
            ensure!(
                !self.shape.has_data() || status["data"]["primary"] == member,
                "{}",
                status["conditions"]
            );
            self.all_servers(fleet, member, &namespace).await
        })
        .await?;
        self.note_losses(fleet, survivor, since_ms).await?;
        self.check_data(&servers, &self.written.clone())
    }

    /// Gives up the writes that `member` reports as lost in the outages since `since_ms`.
    async fn note_losses(&mut self, fleet: &RealFleet, member: &str, since_ms: u64) -> Result<()> {
        let machine = fleet.machine(member)?;
        let outages = await_condition("the outages are listed", SOON, async || {
            machine.shell("kubectl hanse outages -o json").await
        });
        let outages: Vec<Value> = serde_json::from_str(&outages.await?)?;
        let recent = outages
            .iter()
            .filter(|outage| outage["timeMs"].as_u64() >= Some(since_ms));
        let workload = format!("amber/{0}/{0}", self.name);
        let losses = recent
            .filter_map(|outage| outage["data"].as_array())
            .flatten();
        for loss in losses.filter(|loss| loss["workload"] == workload) {
            self.give_up_after(loss["afterMs"].as_u64().context("no time of the loss")?);
        }
        Ok(())
    }
}
