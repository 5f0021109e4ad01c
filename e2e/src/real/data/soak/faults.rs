//! The faults of the long run.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::{RngExt as _, rngs::StdRng};

use super::super::{Drill, HOME, MEMBERS, disruptions::Disruption, gray, shop, writes};
use crate::{condition::await_condition, package::VERSION, real::OPERATOR_REPOSITORY};

/// The share of the faults that a second fault follows before they have healed.
const OVERLAP: f64 = 0.35;

/// A shop that was SAFE takes writes again within this time of a loss.
const SURVIVES_WITHIN: Duration = Duration::from_mins(2);
/// A lost member returns after this time if the shop was not SAFE and has stopped.
const LONGEST_LOSS: Duration = Duration::from_secs(45);
/// A write this long after a loss proves that the shop has outlived the member's lease and fences.
const LEASE_OVER_MS: u64 = 15_000;

const SLOW_SECONDS: u32 = 30;

/// The paths below the web tier's container, each with a value that breaks it.
const BAD_EDITS: [(&str, &str); 3] = [
    ("image", "registry.example/pod:typo"),
    ("args/0", "shpo"),
    ("env/0/value", "0,19"),
];

/// The events of `bench harm`.
const DISRUPTIONS: [Disruption; 9] = [
    Disruption::ApiServerAway(40),
    Disruption::VoterEvicted,
    Disruption::OperatorsKilled,
    Disruption::Cut(7),
    Disruption::Cut(20),
    Disruption::TypoElsewhere(30),
    Disruption::EgressDenied(20),
    Disruption::Maintenance(30),
    Disruption::OperatorsAway(80),
];

/// A fault, with the member that it hits.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    PowerLoss(&'static str),
    Partition(&'static str),
    Slow(&'static str),
    Drain(&'static str),
    BadEdit(&'static str, &'static str),
    Upgrade(&'static str),
    /// The applications with volumes and their movers are evicted, as by a node drain.
    Eviction(&'static str),
    Everyday(&'static str, Disruption),
}

impl Fault {
    /// One fault, or two without a pause between them.
    pub(super) fn draw(random: &mut StdRng) -> Vec<Self> {
        let count = if random.random_bool(OVERLAP) { 2 } else { 1 };
        (0..count).map(|_| Self::draw_one(random)).collect()
    }

    fn draw_one(random: &mut StdRng) -> Self {
        let member = MEMBERS[random.random_range(0..MEMBERS.len())];
        let (path, value) = BAD_EDITS[random.random_range(0..BAD_EDITS.len())];
        let disruption = DISRUPTIONS[random.random_range(0..DISRUPTIONS.len())];
        match random.random_range(0..14) {
            0 | 1 => Self::PowerLoss(member),
            2 | 3 => Self::Partition(member),
            4 => Self::Slow(member),
            5 => Self::Drain(member),
            6 => Self::BadEdit(path, value),
            7 => Self::Upgrade(member),
            8 => Self::Eviction(member),
            _ => Self::Everyday(member, disruption),
        }
    }
}

impl Drill {
    /// Returns when a lost member is back, or when a drain, an edit or an upgrade has begun.
    pub(super) async fn inject(&mut self, fault: Fault, was_safe: bool) -> Result<()> {
        match fault {
            Fault::PowerLoss(member) => {
                self.fleet.power_off(member).await?;
                self.outlive(member, was_safe).await?;
                self.fleet.power_on(member).await
            }
            Fault::Partition(member) => {
                self.connect(member, false).await?;
                self.outlive(member, was_safe).await?;
                self.connect(member, true).await
            }
            Fault::Slow(member) => {
                let machine = self.fleet.machine(member)?;
                // The previous fault may have ended the operators.
                let starved =
                    await_condition("the operators starve", SURVIVES_WITHIN, async || {
                        gray::starve(machine, SLOW_SECONDS).await
                    });
                Ok(starved.await?)
            }
            Fault::Drain(member) => {
                self.retry(member, &format!("kubectl hanse drain {member}"))
                    .await
            }
            Fault::BadEdit(path, value) => {
                let path = format!("/spec/manifests/1/spec/template/spec/containers/0/{path}");
                let patch =
                    format!(r#"[{{"op": "replace", "path": "{path}", "value": "{value}"}}]"#);
                let edit = format!("kubectl patch fwl storefront -n shop --type=json -p '{patch}'");
                self.retry(HOME, &edit).await
            }
            Fault::Upgrade(member) => self.upgrade_chart(member).await,
            Fault::Eviction(member) => {
                let drain = format!(
                    "kubectl drain {member} --pod-selector=hanse.dev/data-node --delete-emptydir-data --timeout=1m; kubectl uncordon {member}"
                );
                self.retry(member, &drain).await
            }
            Fault::Everyday(member, disruption) => {
                // The previous fault may have ended the operators that this fault is to hit.
                for member in MEMBERS {
                    self.await_operators(member).await?;
                }
                Box::pin(self.disrupt(member, disruption)).await
            }
        }
    }

    /// Waits until all clients write without `lost`. Only a shop that was SAFE has to get there.
    async fn outlive(&mut self, lost: &str, was_safe: bool) -> Result<()> {
        let since_ms = writes::now_ms()? + LEASE_OVER_MS;
        let others: Vec<_> = MEMBERS
            .into_iter()
            .filter(|member| *member != lost)
            .collect();
        let patience = if was_safe {
            SURVIVES_WITHIN
        } else {
            LONGEST_LOSS
        };
        let wrote = await_condition("the clients write", patience, async || {
            shop::assign_load_balancers(&self.fleet, &others).await;
            self.read_logs()?;
            let mut stores = self.writes.iter();
            stores.try_for_each(|writes| writes.ensure_clients_wrote(&[shop::CUSTOMER], since_ms))
        })
        .await;
        if was_safe {
            wrote.with_context(|| {
                format!("`status` said SAFE, and the shop did not survive the loss of {lost}")
            })?;
        }
        Ok(())
    }

    /// Gives the operator's image a new tag, so that the upgrade replaces all pods of the chart.
    pub(in crate::real::data) async fn upgrade_chart(&self, member: &str) -> Result<()> {
        let tag = format!("at-{}", writes::now_ms()?);
        let [old, new] = [VERSION, &tag].map(|tag| format!("{OPERATOR_REPOSITORY}:{tag}"));
        let retag = ["ctr", "--namespace=k8s.io", "images", "tag", &old, &new];
        self.fleet.machine(member)?.on_node(&retag).await?;
        let upgrade = format!(
            "helm upgrade hanse '{}' --namespace hanse-system --reset-then-reuse-values --set image.tag={tag}",
            self.fleet.packages.chart().display()
        );
        self.shell(member, &upgrade).await.map(drop)
    }

    /// Uncordons each member whose drain has ended, and reverts an edit that was rolled back. Fails
    /// while any of these is under way.
    pub(super) async fn end_maintenance(&self) -> Result<()> {
        let get = "kubectl get fwl storefront -n shop -o jsonpath={.status.rollout.phase}";
        if self.shell(HOME, get).await? == "RolledBack" {
            let revert =
                "kubectl apply --server-side --force-conflicts -f examples/shop/workloads.yaml";
            self.shell(HOME, revert).await?;
        }
        for member in MEMBERS {
            self.end_drain(member).await?;
            let upgraded = "kubectl -n hanse-system rollout status statefulset/hanse --watch=false";
            let status = self.shell(member, upgraded).await?;
            ensure!(status.contains("complete"), "{member}: {status}");
        }
        Ok(())
    }

    async fn end_drain(&self, member: &str) -> Result<()> {
        let get =
            format!("kubectl get members.hanse.dev {member} -o jsonpath={{.spec.scheduling}}");
        if self.shell(member, &get).await? == "Drained" {
            let end =
                format!("kubectl hanse drain {member} --wait && kubectl hanse uncordon {member}");
            self.shell(member, &end).await?;
        }
        Ok(())
    }
}
