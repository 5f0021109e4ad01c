//! Gray failures: one member becomes slow or dies, and no other member may suffer from it.

use std::time::Duration;

use hanse_core::id::MemberName;

use super::{GROWS_WITHIN, RESTS_WITHIN, Simulation};
use crate::{
    faults::{Fault, Machines},
    rest,
};

/// For how long the member is slow: several leases, and longer than the limit for the first renewal
/// of a term.
const SLOW_FOR: Duration = Duration::from_secs(15);

/// The time in which the last change of voters is committed, and each member moves to its own
/// voter.
const SETTLES_FOR: Duration = Duration::from_secs(3);

/// The time in which a member finds the only voter that it can reach, and the leader stops
/// suspecting it.
const MOVES_WITHIN: Duration = Duration::from_secs(20);

/// The latency of a repaired link.
const LATENCY: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ailment {
    /// Its processes get the processor once after each pause.
    Tasks,
    /// Each sync holds its process up.
    Disk,
    /// Each message to or from it is delayed.
    Links,
    /// It loses power.
    Death,
}

impl Simulation<'_> {
    pub(super) fn endure_gray_failure(&mut self) -> Result<(), String> {
        self.until(GROWS_WITHIN, "grown", rest::not_grown)?;
        self.scene.with(|seen| seen.calm = true);
        self.until(RESTS_WITHIN, "at rest", rest::not_at_rest)?;
        let settled = self.sim.elapsed() + SETTLES_FOR;
        self.step_until("time passes", |run| run.sim.elapsed() >= settled)?;
        if self.members.len() < 5 && self.faults.chance(15) {
            return self.lose_a_replica_after_a_rotation();
        }
        let leader = self.scene.leader().ok_or("no voter leads")?;
        if self.owners.chance(15) {
            return self.cut_off_the_followers(&leader);
        }
        let ailments = [
            Ailment::Tasks,
            Ailment::Disk,
            Ailment::Links,
            Ailment::Death,
        ];
        let ailment = *self.faults.pick(&ailments);
        let mut victim = self.faults.pick(&self.members).clone();
        if ailment != Ailment::Death && self.faults.chance(60) {
            victim = self.beside(&leader);
        }
        if ailment == Ailment::Death && !victim.contains(&leader) {
            self.make_relay(&victim)?;
        }
        let delay = self.faults.millis(50, 1_500);
        tracing::info!(at = ?self.sim.elapsed(), ?victim, ?ailment, ?delay, leader, "gray failure");
        self.happened += 1;
        self.scene.with(|seen| {
            seen.calm = ailment == Ailment::Death;
            seen.starved =
                matches!(ailment, Ailment::Tasks | Ailment::Disk).then(|| victim[0].clone());
        });
        self.afflict(&victim, ailment, delay);

        let ends = self.sim.elapsed() + SLOW_FOR;
        while self.sim.elapsed() < ends {
            self.step()?;
            self.hold_up(&victim, ailment, delay);
            self.others_hold_leases(&victim)?;
            if !victim.contains(&leader) {
                self.check_leader(&leader, &victim, ailment)?;
            }
        }
        self.cure(&victim, ailment);
        self.endure(Vec::new())
    }

    /// Moves the stream of a member without a vote to the voter of `relay`. Such a member would
    /// otherwise stay with the founder, which leads.
    fn make_relay(&mut self, relay: &Machines) -> Result<(), String> {
        let states = self.scene.states();
        let state = states.values().next().ok_or("no replica runs")?;
        let without_vote = state.members.iter().find(|(_, row)| !state.is_voter(row));
        let relayed = without_vote.map(|(name, _)| self.beside(name.as_str()));
        let Some(relayed) = relayed.filter(|machines| machines != relay) else {
            return Ok(());
        };
        self.isolate(&relayed[0]);
        for machine in &relayed {
            for other in relay {
                self.sim.repair(machine.as_str(), other.as_str());
            }
        }
        let moved = self.sim.elapsed() + MOVES_WITHIN;
        self.step_until("time passes", |run| run.sim.elapsed() >= moved)?;
        self.happen(&Fault::Reconnect);
        self.until(RESTS_WITHIN, "at rest", rest::not_at_rest)
    }

    fn afflict(&mut self, victim: &Machines, ailment: Ailment, delay: Duration) {
        match ailment {
            Ailment::Links => self.set_latency(victim, delay),
            Ailment::Death => {
                // A machine without power does not close its connections.
                self.isolate(&victim[0]);
                self.happen(&Fault::CutPower(victim[0].clone()));
            }
            Ailment::Disk => _ = self.operators[&victim[0]].disk.take_syncs(),
            Ailment::Tasks => {}
        }
    }

    fn cure(&mut self, victim: &Machines, ailment: Ailment) {
        match ailment {
            Ailment::Links => self.set_latency(victim, LATENCY),
            Ailment::Death => {
                self.happen(&Fault::Reconnect);
                self.happen(&Fault::PowerOn(victim[0].clone()));
            }
            Ailment::Tasks | Ailment::Disk => {}
        }
    }

    fn set_latency(&mut self, victim: &Machines, latency: Duration) {
        let others = self.operators.keys().filter(|name| !victim.contains(name));
        for other in others {
            for machine in victim {
                self.sim
                    .set_link_latency(machine.as_str(), other.as_str(), latency);
            }
        }
    }

    /// Pauses each process of the victim that has just run.
    fn hold_up(&mut self, victim: &Machines, ailment: Ailment, delay: Duration) {
        for machine in victim {
            let running = self.processes.get_mut(machine);
            let Some(process) = running.filter(|process| !process.is_paused()) else {
                continue;
            };
            match ailment {
                Ailment::Tasks => process.pause(delay * *self.faults.pick(&[2, 3, 4, 5, 6]) / 4),
                Ailment::Disk => process.pause(delay * self.operators[machine].disk.take_syncs()),
                Ailment::Links | Ailment::Death => {}
            }
        }
    }

    /// Every operator of another member holds its lease, by its own clock and in the ledger.
    fn others_hold_leases(&self, victim: &Machines) -> Result<(), String> {
        let newest = self.scene.newest_state();
        let healthy = self.processes.iter();
        for (machine, process) in healthy.filter(|(machine, _)| !victim.contains(machine)) {
            let ends = self.scene.with(|seen| {
                let running = seen.running.get(machine)?;
                running.uplink.standing().borrow().lease_ends
            });
            let name = self.operators[machine].name.parse::<MemberName>().ok();
            let row = name
                .zip(newest.as_deref())
                .and_then(|(name, state)| state.members.get(&name));
            if ends <= Some(process.now()) || !row.is_some_and(|row| row.lease.is_held()) {
                return Err(format!("{machine} is healthy and has lost its lease"));
            }
        }
        Ok(())
    }

    /// A healthy leader keeps its office, and suspects no other member because of a dead member.
    fn check_leader(
        &self,
        leader: &str,
        victim: &Machines,
        ailment: Ailment,
    ) -> Result<(), String> {
        if self.scene.leader().is_some_and(|now| now != leader) {
            return Err(format!("{leader} is healthy and was deposed"));
        }
        let slice = self.scene.with(|seen| {
            let running = seen.running.get(leader)?;
            running.uplink.slice().borrow().clone()
        });
        let Some(slice) = slice.filter(|_| ailment == Ailment::Death) else {
            return Ok(());
        };
        let mut others = slice
            .members
            .keys()
            .filter(|name| name.as_str() != victim[0]);
        match others.find(|name| slice.heard_of(name).silent) {
            Some(name) => Err(format!("{name} is healthy and is suspected")),
            None => Ok(()),
        }
    }

    /// The leader has no quorum for several leases, so every member falls silent. Then all
    /// followers but one return. The members that were never cut off keep their leases.
    fn cut_off_the_followers(&mut self, leader: &str) -> Result<(), String> {
        let before = self.scene.newest_state().ok_or("no replica runs")?;
        let leading = self.beside(leader);
        let (followers, healthy): (Vec<_>, Vec<_>) = before
            .members
            .iter()
            .partition(|(name, row)| before.is_voter(row) && name.as_str() != leading[0]);
        tracing::info!(at = ?self.sim.elapsed(), leader, "the followers are cut off");
        self.scene.with(|seen| seen.calm = false);
        for (name, _) in &followers {
            self.isolate(name.as_str());
        }
        let returns = self.sim.elapsed() + self.faults.millis(3_000, 15_000);
        self.step_until("time passes", |run| run.sim.elapsed() >= returns)?;
        self.happen(&Fault::Reconnect);
        let (absent, _) = self.faults.pick(&followers);
        self.isolate(absent.as_str());
        self.step_until("time passes", |run| run.sim.elapsed() >= returns + SLOW_FOR)?;

        let after = self.scene.newest_state().ok_or("no replica runs")?;
        for (name, row) in healthy {
            if after.members.get(name).map(|now| now.lease) != Some(row.lease) {
                return Err(format!("{name} is healthy and has lost its lease"));
            }
        }
        self.happen(&Fault::Reconnect);
        self.endure(Vec::new())
    }

    /// One of three voters rotates its key while the second is cut off. The third then loses its
    /// log, so the first two must agree.
    fn lose_a_replica_after_a_rotation(&mut self) -> Result<(), String> {
        let states = self.scene.states();
        let state = states.values().next().ok_or("no replica runs")?;
        let voters = state.members.iter().filter(|(_, row)| state.is_voter(row));
        let mut voters: Vec<_> = voters
            .map(|(name, row)| (name.to_string(), row.key))
            .collect();
        voters.rotate_left(*self.faults.pick(&[0, 1, 2]));
        let [(rotating, key), (absent, _), (third, _)] = &voters[..] else {
            return Err("there are not three voters".to_owned());
        };
        tracing::info!(rotating, absent, third, "a rotation that one voter misses");
        self.isolate(absent);
        self.rotate_key(rotating, *key)?;
        let at = self.sim.elapsed() + self.faults.millis(100, 15_000);
        let files = *self.faults.pick(&["", "log.redb"]);
        self.endure(vec![
            (at, Fault::LoseReplica(third.clone(), files)),
            (
                at + self.faults.millis(300, 3_000),
                Fault::PowerOn(third.clone()),
            ),
            (at + self.faults.millis(100, 3_000), Fault::Reconnect),
        ])
    }
}
