//! The events. Each ends with its repair.

use anyhow::{Result, ensure};

use super::Bench;
use crate::condition::{SOON, await_condition};
use crate::real::data::{
    HOME, MEMBERS,
    disruptions::{Disruption, OPERATORS, VOTER},
};

pub(super) const VOTERS: &str = "kubectl get federation hanse -o jsonpath='{.status.voters[*]}'";

/// The pods of the applications and of the databases that follow.
const PODS: &str = "kubectl get pods -A -o jsonpath='{range .items[*]}{.metadata.name} {.metadata.uid}{\"\\n\"}{end}' | grep -E '^(orders|files|twin|fenced)-[0-9]+ '";

/// An event in the owner's cluster, with its length in seconds.
#[derive(Clone, Copy)]
pub(super) enum Event {
    Common(Disruption),
    /// The file servers and their movers leave the first node, and then the second node.
    NodeDrain,
    /// One cluster after the other gets a new tag.
    Upgrade,
    /// The cluster has no link.
    Partition(u64),
    /// This member stays off.
    PowerLoss(&'static str),
    /// In whichever of two clusters it runs.
    OnlyVoterAway(u64),
    /// Both operators are away, and after this time the cluster loses power.
    UnattendedPowerLoss(u64),
    /// Both operators are away, and after this time the fenced file servers die.
    UnattendedPodDeath(u64),
}

impl Bench {
    pub(super) async fn happen(&mut self, event: Event) -> Result<()> {
        match event {
            Event::Common(disruption) => {
                self.drill.disrupt(HOME, disruption).await?;
                if matches!(disruption, Disruption::OperatorsKilled) {
                    self.await_writes().await?;
                }
                Ok(())
            }
            Event::NodeDrain => self.drain_both_nodes().await,
            Event::Upgrade => self.upgrade().await,
            Event::Partition(seconds) => {
                self.drill.connect(HOME, false).await?;
                self.drill.shell(HOME, &format!("sleep {seconds}")).await?;
                self.drill.connect(HOME, true).await
            }
            Event::PowerLoss(member) => self.drill.fleet.power_off(member).await,
            Event::UnattendedPowerLoss(seconds) => {
                self.remove_operators(seconds).await?;
                self.drill.fleet.power_off(HOME).await?;
                self.await_failover().await?;
                self.drill.fleet.power_on(HOME).await?;
                self.return_operators().await
            }
            Event::UnattendedPodDeath(seconds) => {
                self.remove_operators(seconds).await?;
                self.drill
                    .shell(HOME, "kubectl -n shop delete pod files-0 fenced-0")
                    .await?;
                self.await_failover().await?;
                self.return_operators().await
            }
            Event::OnlyVoterAway(seconds) => {
                let voter = self.drill.shell(HOME, VOTERS).await?;
                self.drill.scale_down(voter.trim(), VOTER, seconds).await
            }
        }
    }

    async fn remove_operators(&self, seconds: u64) -> Result<()> {
        let script =
            format!("kubectl -n hanse-system scale {OPERATORS} --replicas=0; sleep {seconds}");
        self.drill.shell(HOME, &script).await.map(drop)
    }

    async fn return_operators(&self) -> Result<()> {
        let scale = format!("kubectl -n hanse-system scale {OPERATORS} --replicas=1");
        self.drill.retry(HOME, &scale).await?;
        self.drill.await_operators(HOME).await
    }

    /// Waits until both fenced file servers are ready in other clusters.
    async fn await_failover(&self) -> Result<()> {
        let ready = "kubectl get statefulsets -A -o jsonpath='{.items[?(@.status.readyReplicas==1)].metadata.name}'";
        await_condition("the fenced file servers fail over", SOON, async || {
            let mut names = Vec::new();
            for member in MEMBERS.into_iter().filter(|member| *member != HOME) {
                names.extend(
                    self.drill
                        .shell(member, ready)
                        .await?
                        .split_whitespace()
                        .map(str::to_owned),
                );
            }
            ensure!(
                ["files", "fenced"]
                    .iter()
                    .all(|name| names.iter().any(|it| it == name)),
                "{names:?} are ready"
            );
            Ok(())
        })
        .await?;
        Ok(())
    }

    async fn drain_both_nodes(&mut self) -> Result<()> {
        for (from, to) in [("lubeck", "lubeck-2"), ("lubeck-2", "lubeck")] {
            let drain =
                format!("kubectl drain {from} --delete-emptydir-data --timeout=2m --pod-selector");
            let script = format!(
                "kubectl uncordon {to}; {drain}=hanse.dev/data & {drain}='app in (plain, twin, fenced, files)'; wait $!"
            );
            self.drill.shell(HOME, &script).await?;
            self.await_writes().await?;
        }
        Ok(())
    }

    async fn upgrade(&mut self) -> Result<()> {
        let mut before = Vec::new();
        for member in MEMBERS {
            before.push(self.drill.shell(member, PODS).await?);
            self.drill.upgrade_chart(member).await?;
            self.drill
                .shell(
                    member,
                    &format!("kubectl -n hanse-system rollout status {VOTER} --timeout=2m"),
                )
                .await?;
        }
        for member in MEMBERS {
            self.drill.await_operators(member).await?;
        }
        self.await_writes().await?;
        for (member, before) in MEMBERS.into_iter().zip(before) {
            let after = self.drill.shell(member, PODS).await?;
            ensure!(
                before == after,
                "the upgrade has replaced a pod in {member}: {before} became {after}"
            );
        }
        Ok(())
    }
}
