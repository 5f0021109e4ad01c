//! The leader's operators are starved of processor time, and later a follower loses power. No other
//! member may suffer from either.

use anyhow::{Result, ensure};
use k8s_openapi::jiff::Timestamp;

use super::{Clients, Drill, HOME, ORDERS, setup};
use crate::{
    condition::{SOON, await_condition},
    real::Machine,
};

const HEALTHY: [&str; 2] = ["bergen", "riga"];

/// Runs both events.
pub async fn run() -> Result<()> {
    let mut drill = Drill::new(setup::start(&[ORDERS]).await?, &[ORDERS], Clients::InPods);
    drill.await_copies(HOME, &HEALTHY, "Current").await?;
    drill.start_clients().await?;
    let slow = drill.leader().await?;
    ensure!(slow == HOME, "the founder does not lead, but {slow}");
    drill.hand_over("bergen", &[HOME, "riga"]).await?;

    let before = drill.disturbances().await?;
    starve(drill.fleet.machine(HOME)?, 60).await?;
    let leader = drill.leader().await?;
    ensure!(leader != HOME, "the starved leader has kept its office");
    drill.await_clients(&HEALTHY).await?;
    let after = drill.disturbances().await?;
    ensure!(after == before, "{before:#?} became {after:#?}");

    drill.await_copies("bergen", &[HOME], "Current").await?;
    drill.lose_a_follower(&leader).await?;
    drill.fleet.end().await
}

/// Lets the operators of a machine run only for a moment every 0.3 s. That is often enough for
/// Raft's heartbeats, and too seldom for leases.
pub(super) async fn starve(machine: &Machine, seconds: u32) -> Result<()> {
    let script = format!(
        "operators=$(pgrep --full '^/usr/local/bin/hanse-operator run') || {{ echo no operator runs >&2; exit 1; }}; \
         while [ $SECONDS -lt {seconds} ]; do kill -STOP $operators; sleep 0.3; kill -CONT $operators; done; true"
    );
    machine.on_node(&["bash", "-c", &script]).await.map(drop)
}

impl Drill {
    async fn leader(&self) -> Result<String> {
        let get = "kubectl get federation hanse --output=jsonpath={.status.leader}";
        self.shell("bergen", get).await
    }

    /// The containers of the application in the healthy members, and the failures that their
    /// clients have logged.
    async fn disturbances(&self) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for member in HEALTHY {
            let containers = "kubectl -n amber--shop get pods -o custom-columns=:.metadata.name,':.status.containerStatuses[*].containerID'";
            found.push(self.shell(member, containers).await?);
            let failures =
                format!("kubectl -n amber--shop logs {member}-orders | sed /^acknowledged/d");
            found.push(self.shell(member, &failures).await?);
        }
        Ok(found)
    }

    /// The leader must name only the dead member, and say once that its voter is down.
    async fn lose_a_follower(&mut self, leader: &str) -> Result<()> {
        let read = format!(
            "kubectl -n hanse-system logs hanse-0 --since-time={:.0}",
            Timestamp::now()
        );
        self.fleet.power_off(HOME).await?;
        let log = await_condition("the leader has lost the follower", SOON, async || {
            let log = self.shell(leader, &read).await?;
            ensure!(
                log.contains("member lost") && log.contains("is unresponsive"),
                "{log}"
            );
            Ok(log)
        })
        .await?;
        let mut suspicions = log.lines().filter(|line| line.contains("is silent"));
        ensure!(suspicions.all(|line| line.contains(HOME)), "{log}");
        ensure!(log.matches("is unresponsive").count() == 1, "{log}");
        ensure!(
            !log.contains("openraft") && !log.contains("too many members"),
            "{log}"
        );
        Ok(())
    }
}
