//! Everyday events that hit Hanse in one member and leave the applications alone. Each event ends
//! with its repair.

use std::time::Duration;

use anyhow::Result;
use futures::future::try_join_all;

use super::{Drill, HOME, MEMBERS};
use crate::condition::await_condition;

pub(super) const VOTER: &str = "statefulset/hanse";
pub(super) const OPERATORS: &str = "statefulset/hanse deployment/hanse-standby";

/// The API server of a cluster that has just booted can time out for three minutes while all
/// clusters share two cores.
const RETRIED_FOR: Duration = Duration::from_mins(4);

/// An event, with its length in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) enum Disruption {
    /// No pod reaches the API server.
    ApiServerAway(u64),
    VoterEvicted,
    OperatorsKilled,
    /// The operators reach no other member. Clients and gateways do.
    Cut(u64),
    /// The two other clusters get a tag of Hanse that does not exist.
    TypoElsewhere(u64),
    /// No pod reaches the operators, as under a `NetworkPolicy` that admits only the gateway.
    EgressDenied(u64),
    /// Both operators are away while the workloads are pinned.
    Maintenance(u64),
    OperatorsAway(u64),
    /// No cluster has an operator, as with a release that crashes.
    AllOperatorsAway(u64),
}

impl Drill {
    pub(super) async fn disrupt(&self, member: &str, disruption: Disruption) -> Result<()> {
        match disruption {
            Disruption::ApiServerAway(seconds) => {
                self.drop_packets(member, "--dports 443,6443", seconds)
                    .await
            }
            Disruption::Cut(seconds) => self.drop_packets(member, "--ports 7443", seconds).await,
            Disruption::EgressDenied(seconds) => {
                let gateways = "kubectl -n hanse-system get pods -l hanse.dev/gateway -o jsonpath='{.items[*].status.podIP}' | tr ' ' ,";
                let gateways = self.shell(member, gateways).await?;
                let rule = format!("PREROUTING -t raw -p tcp -d {} -j ACCEPT", gateways.trim());
                self.shell(member, &format!("iptables -I {rule}")).await?;
                self.drop_packets(member, "--dports 7444", seconds).await?;
                self.shell(member, &format!("iptables -D {rule}"))
                    .await
                    .map(drop)
            }
            Disruption::VoterEvicted => {
                self.shell(member, "kubectl -n hanse-system delete pod hanse-0")
                    .await?;
                self.await_operators(member).await
            }
            Disruption::OperatorsKilled => {
                let kill = ["pkill", "-KILL", "-f", "hanse-operator run"];
                self.fleet.machine(member)?.on_node(&kill).await.map(drop)
            }
            Disruption::TypoElsewhere(seconds) => {
                let others = MEMBERS.into_iter().filter(|other| *other != member);
                try_join_all(others.map(|other| self.make_a_typo(other, seconds)))
                    .await
                    .map(drop)
            }
            Disruption::Maintenance(seconds) => {
                self.for_each_single("pin").await?;
                self.scale_down(member, OPERATORS, seconds).await?;
                self.for_each_single("unpin").await
            }
            Disruption::OperatorsAway(seconds) => self.scale_down(member, OPERATORS, seconds).await,
            Disruption::AllOperatorsAway(seconds) => {
                let absences = MEMBERS.map(|member| self.scale_down(member, OPERATORS, seconds));
                try_join_all(absences).await.map(drop)
            }
        }
    }

    async fn drop_packets(&self, member: &str, ports: &str, seconds: u64) -> Result<()> {
        let rule = format!("PREROUTING -t raw -p tcp -m multiport {ports} -j DROP");
        let script = format!("iptables -A {rule}; sleep {seconds}; iptables -D {rule}");
        self.shell(member, &script).await.map(drop)
    }

    async fn for_each_single(&self, verb: &str) -> Result<()> {
        let singles = r#"kubectl -n shop get fwl -o jsonpath='{.items[?(@.spec.placement.mode=="Single")].metadata.name}'"#;
        let script = format!("{singles} | xargs -n1 -P4 kubectl hanse {verb} -n shop");
        self.retry(HOME, &script).await
    }

    /// Repeats `command` until it succeeds. A command needs a quorum, and its member's operator and
    /// API server, which the previous fault may have taken.
    pub(super) async fn retry(&self, member: &str, command: &str) -> Result<()> {
        let done = await_condition(command, RETRIED_FOR, async || {
            self.shell(member, command).await.map(drop)
        });
        Ok(done.await?)
    }

    pub(super) async fn scale_down(&self, member: &str, objects: &str, seconds: u64) -> Result<()> {
        let scale = format!("kubectl -n hanse-system scale {objects} --replicas");
        self.shell(member, &format!("{scale}=0")).await?;
        // One command may take four minutes at most.
        for second in (0..seconds).step_by(60) {
            let sleep = format!("sleep {}", (seconds - second).min(60));
            self.shell(member, &sleep).await?;
        }
        self.shell(member, &format!("{scale}=1")).await?;
        self.await_operators(member).await
    }

    pub(super) async fn await_operators(&self, member: &str) -> Result<()> {
        let ready = format!(
            "kubectl -n hanse-system get {OPERATORS} -o jsonpath='{{range .items[*]}}{{.status.readyReplicas}}{{.status.updatedReplicas}}{{.status.replicas}}{{end}}'"
        );
        self.await_output(member, &ready, "111111").await
    }

    async fn make_a_typo(&self, member: &str, seconds: u64) -> Result<()> {
        let script = format!(
            "helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values --set image.tag=typo; sleep {seconds}; helm rollback hanse -n hanse-system",
            self.fleet.packages.chart().display()
        );
        self.shell(member, &script).await?;
        self.await_operators(member).await
    }
}
