//! The events. Each ends with its repair.

use anyhow::{Result, ensure};

use super::Bench;
use crate::real::data::{HOME, MEMBERS};

pub(super) const VOTERS: &str = "kubectl get federation hanse -o jsonpath='{.status.voters[*]}'";

const VOTER: &str = "statefulset/hanse";
const OPERATORS: &str = "statefulset/hanse deployment/hanse-standby";

/// The pods of the applications and of the databases that follow.
const PODS: &str = "kubectl get pods -A -o jsonpath='{range .items[*]}{.metadata.name} {.metadata.uid}{\"\\n\"}{end}' | grep -E '^(orders|files|twin|fenced)-[0-9]+ '";

/// An event in the owner's cluster, with its length in seconds.
#[derive(Clone, Copy)]
pub(super) enum Event {
    /// No pod reaches the API server.
    ApiServerAway(u64),
    /// The file servers and their movers leave the first node, and then the second node.
    NodeDrain,
    VoterEvicted,
    OperatorsKilled,
    /// The operators reach no other member. Clients and gateways do.
    Cut(u64),
    /// The two other clusters get a tag of Hanse that does not exist.
    TypoElsewhere(u64),
    /// No pod reaches the operators, as under a `NetworkPolicy` that denies egress.
    EgressDenied(u64),
    /// Both operators are away while the workloads are pinned.
    Maintenance(u64),
    /// One cluster after the other gets a new tag.
    Upgrade,
    OperatorsAway(u64),
    /// The cluster has no link.
    Partition(u64),
    /// This member stays off.
    PowerLoss(&'static str),
    /// In whichever of two clusters it runs.
    OnlyVoterAway(u64),
}

impl Bench {
    pub(super) async fn happen(&mut self, event: Event) -> Result<()> {
        match event {
            Event::ApiServerAway(seconds) => self.drop_packets("--dports 443,6443", seconds).await,
            Event::Cut(seconds) => self.drop_packets("--ports 7443", seconds).await,
            Event::EgressDenied(seconds) => self.drop_packets("--dports 7444", seconds).await,
            Event::NodeDrain => self.drain_both_nodes().await,
            Event::VoterEvicted => {
                self.drill
                    .shell(HOME, "kubectl -n hanse-system delete pod hanse-0")
                    .await?;
                self.await_operators(HOME).await
            }
            Event::OperatorsKilled => {
                let kill = ["pkill", "-KILL", "-f", "hanse-operator run"];
                self.drill.fleet.machine(HOME)?.on_node(&kill).await?;
                self.await_writes().await
            }
            Event::TypoElsewhere(seconds) => self.make_a_typo(seconds).await,
            Event::Maintenance(seconds) => {
                self.for_each_workload("pin").await?;
                self.scale_down(HOME, OPERATORS, seconds).await?;
                self.for_each_workload("unpin").await
            }
            Event::Upgrade => self.upgrade().await,
            Event::OperatorsAway(seconds) => self.scale_down(HOME, OPERATORS, seconds).await,
            Event::Partition(seconds) => {
                self.drill.connect(HOME, false).await?;
                self.drill.shell(HOME, &format!("sleep {seconds}")).await?;
                self.drill.connect(HOME, true).await
            }
            Event::PowerLoss(member) => self.drill.fleet.power_off(member).await,
            Event::OnlyVoterAway(seconds) => {
                let voter = self.drill.shell(HOME, VOTERS).await?;
                self.scale_down(voter.trim(), VOTER, seconds).await
            }
        }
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

    async fn drop_packets(&self, ports: &str, seconds: u64) -> Result<()> {
        let rule = format!("PREROUTING -t raw -p tcp -m multiport {ports} -j DROP");
        let script = format!("iptables -I {rule}; sleep {seconds}; iptables -D {rule}");
        self.drill.shell(HOME, &script).await.map(drop)
    }

    async fn for_each_workload(&self, verb: &str) -> Result<()> {
        let script =
            format!("echo twin fenced files orders | xargs -n1 -P4 kubectl hanse {verb} -n shop");
        self.drill.shell(HOME, &script).await.map(drop)
    }

    async fn scale_down(&self, member: &str, objects: &str, seconds: u64) -> Result<()> {
        let scale = format!("kubectl -n hanse-system scale {objects} --replicas");
        self.drill
            .shell(member, &format!("{scale}=0; sleep {seconds}; {scale}=1"))
            .await?;
        self.await_operators(member).await
    }

    async fn await_operators(&self, member: &str) -> Result<()> {
        let ready = format!(
            "kubectl -n hanse-system get {OPERATORS} -o jsonpath='{{range .items[*]}}{{.status.readyReplicas}}{{.status.updatedReplicas}}{{.status.replicas}}{{end}}'"
        );
        self.drill.await_output(member, &ready, "111111").await
    }

    async fn make_a_typo(&self, seconds: u64) -> Result<()> {
        let script = format!(
            "helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values --set image.tag=typo; sleep {seconds}; helm rollback hanse -n hanse-system",
            self.drill.fleet.packages.chart().display()
        );
        tokio::try_join!(
            self.drill.shell("bergen", &script),
            self.drill.shell("riga", &script)
        )?;
        self.await_operators("bergen").await?;
        self.await_operators("riga").await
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
            self.await_operators(member).await?;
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
