//! A fenced primary whose operators are away. It has to run on while its gateway reaches the other
//! gateways, to fail over after a second fault, and never to run beside another copy.

use std::time::Duration;

use super::Simulation;
use crate::{faults::Fault, scene::Seen, volumes::NAME};

/// Longer than the lease, the patience and the stop together.
const ABSENT_FOR: Duration = Duration::from_secs(15);

/// The time in which returning operators might still disturb the primary.
const AFTERMATH: Duration = Duration::from_secs(10);

/// The end of the promises, the wait for them, the last copy and the start.
const FAILS_OVER_WITHIN: Duration = Duration::from_secs(25);

fn runs_in(seen: &Seen, member: &str) -> bool {
    seen.clusters[member]
        .runs()
        .any(|key| key.name.as_str() == NAME)
}

impl Simulation<'_> {
    /// Ends with all faults repaired.
    pub(super) fn remove_operators(&mut self, host: &str) -> Result<(), String> {
        let kind = self.faults.between(0, 8);
        let away = match kind {
            0 => Vec::new(),
            1 => self.members.concat(),
            _ => self.beside(host),
        };
        if away.is_empty() {
            self.isolate(host);
        }
        for machine in &away {
            self.happen(&Fault::LoseNode(machine.clone()));
        }
        self.keep_running(host, ABSENT_FOR)?;
        match kind {
            0..=2 => {}
            3 => {
                self.happen(&Fault::CutPower(host.to_owned()));
                self.await_successor(host)?;
            }
            4 => {
                self.scene
                    .with(|seen| seen.fences.as_mut().map(|it| it.kill_pods(host)));
                self.await_successor(host)?;
            }
            5 => {
                self.happen(&Fault::CutGateway(host.to_owned()));
                self.await_successor(host)?;
                self.happen(&Fault::MendGateway(host.to_owned()));
                self.wait(AFTERMATH)?;
            }
            6 => self.mend_before_start(host)?,
            _ => self.mend_during_failover(host)?,
        }
        self.happen(&Fault::Reconnect);
        for machine in away {
            self.switch_on(&machine);
        }
        if kind <= 2 {
            self.keep_running(host, AFTERMATH)?;
        }
        Ok(())
    }

    /// The frozen primary reaches its successors again, just as the leader gives it up.
    fn mend_during_failover(&mut self, host: &str) -> Result<(), String> {
        self.happen(&Fault::CutGateway(host.to_owned()));
        self.step_until("the promises have ended", |run| {
            let states = run.scene.states();
            let mut rows = states.values().flat_map(|state| state.workloads.values());
            rows.any(|row| {
                row.tenure
                    .as_ref()
                    .is_some_and(|tenure| !tenure.is_deferred)
            })
        })?;
        self.wait(self.faults.millis(0, 3_000))?;
        self.happen(&Fault::MendGateway(host.to_owned()));
        self.wait(FAILS_OVER_WITHIN)
    }

    /// The leader has given the frozen primary up, and that primary gets promises before the
    /// successors' operators learn of the failover.
    fn mend_before_start(&mut self, host: &str) -> Result<(), String> {
        self.happen(&Fault::CutGateway(host.to_owned()));
        let member = host.parse().expect("a name of a simulated member");
        self.step_until("the host has lost its placement", |run| {
            run.scene.states().values().any(|state| {
                let mut placed = state.placements.at(&member);
                placed.all(|key| key.name.as_str() != NAME)
            })
        })?;
        let others = self.members.iter().filter(|machines| machines[0] != host);
        let others: Vec<_> = others.flatten().cloned().collect();
        for machine in &others {
            self.happen(&Fault::Stop(machine.clone()));
        }
        self.happen(&Fault::MendGateway(host.to_owned()));
        self.wait(self.faults.millis(1_000, 3_000))?;
        for machine in others {
            self.happen(&Fault::Continue(machine));
        }
        self.await_successor(host)
    }

    fn keep_running(&mut self, host: &str, time: Duration) -> Result<(), String> {
        let end = self.sim.elapsed() + time;
        while self.sim.elapsed() < end {
            self.step()?;
            if !self.scene.with(|seen| runs_in(seen, host)) {
                return Err(format!(
                    "the primary in {host} has stopped, although each gateway could promise"
                ));
            }
        }
        Ok(())
    }

    fn await_successor(&mut self, host: &str) -> Result<(), String> {
        let end = self.sim.elapsed() + FAILS_OVER_WITHIN;
        let has_successor = |seen: &mut Seen| {
            let mut others = seen.clusters.keys().filter(|member| *member != host);
            others.any(|member| runs_in(seen, member))
        };
        while !self.scene.with(has_successor) {
            if self.sim.elapsed() >= end {
                return Err(format!(
                    "no successor of {host} runs after {FAILS_OVER_WITHIN:?}"
                ));
            }
            self.step()?;
        }
        Ok(())
    }

    fn wait(&mut self, time: Duration) -> Result<(), String> {
        let end = self.sim.elapsed() + time;
        while self.sim.elapsed() < end {
            self.step()?;
        }
        Ok(())
    }

    /// Cuts of one gateway's link within the 15 s after `from`.
    pub(super) fn gateway_cuts(&self, from: Duration) -> Vec<(Duration, Fault)> {
        let member = &self.faults.pick(&self.members)[0];
        let cut = from + self.faults.millis(0, 15_000);
        vec![
            (cut, Fault::CutGateway(member.clone())),
            (
                cut + self.faults.millis(1_000, 15_000),
                Fault::MendGateway(member.clone()),
            ),
        ]
    }
}
