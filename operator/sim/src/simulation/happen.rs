//! Applies a fault to machines, links and API servers.

use std::time::Duration;

use hanse_core::id::PublicKey;
use turmoil::Sim;

use super::Simulation;
use crate::{
    cluster::Cluster,
    faults::{Fault, Machines},
    process::Process,
    scene::Seen,
};

/// How long a process that was killed, or ended by itself, is off before it is started again.
const STARTED_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The least time for which an operator runs before it is killed or stopped again. The time in
/// which an operator must stop its workloads after its lease allows for one restart, not for
/// several (docs/development/robustness.md).
const BETWEEN_KILLS: Duration = Duration::from_secs(10);

impl Simulation<'_> {
    pub(super) fn happen(&mut self, fault: &Fault) {
        tracing::info!(at = ?self.sim.elapsed(), %fault, "fault");
        self.happened += 1;
        match fault {
            Fault::Kill(machine) => {
                if self.hit(machine) {
                    self.end_process(machine);
                }
            }
            Fault::Stop(machine) => {
                if self.hit(machine) {
                    self.processes.get_mut(machine).map(Process::stop);
                }
            }
            Fault::Continue(machine) => self.go_on(machine),
            Fault::Suspend(name) => self.suspend(name),
            Fault::Resume(name) => {
                for machine in self.beside(name) {
                    self.go_on(&machine);
                }
            }
            Fault::CutPower(name) => self.cut_power(name),
            Fault::LoseNode(machine) => {
                self.operators[machine].disk.cut_power();
                self.end(machine, None);
            }
            Fault::LoseReplica(name, files) => {
                self.cut_power(name);
                self.operators[name].disk.lose(files);
            }
            Fault::CopyVolume(name) => self.operators[name].disk.copy(),
            Fault::RestoreVolume(name) => {
                self.cut_power(name);
                self.operators[name].disk.restore();
            }
            Fault::PowerOn(machine) => {
                for machine in self.beside(machine) {
                    self.switch_on(&machine);
                }
            }
            Fault::IsolateLeader => self.isolate(&self.scene.leader().unwrap_or_default()),
            Fault::Reconnect => {
                self.between_members(|sim, one, other| sim.repair(one.as_str(), other.as_str()));
            }
            Fault::Block(from, to) => self.sim.partition_oneway(from.as_str(), to.as_str()),
            Fault::Unblock(from, to) => self.sim.repair_oneway(from.as_str(), to.as_str()),
            Fault::Hold(a, b) => self.sim.hold(a.as_str(), b.as_str()),
            Fault::Release(a, b) => self.sim.release(a.as_str(), b.as_str()),
            Fault::FillDisk(name) => self.operators[name].disk.take_writes(false),
            Fault::FreeDisk(name) => self.operators[name].disk.take_writes(true),
            Fault::Serve(name, how) => self.operators[name].api.serve(*how),
            Fault::Revoke(name) => self.scene.with(|seen| seen.unwanted = Some(name.clone())),
            Fault::CutGateway(name) | Fault::MendGateway(name) => {
                let is_connected = matches!(fault, Fault::MendGateway(_));
                self.scene.with(|seen| {
                    seen.fences
                        .as_mut()
                        .map(|it| it.connect_gateway(name, is_connected))
                });
            }
            Fault::Slow(a, b, most) => {
                let most = Duration::from_millis(*most);
                self.sim
                    .set_link_max_message_latency(a.as_str(), b.as_str(), most);
            }
        }
    }

    /// Has `member` retire `key`, as `kubectl hanse rotate-key` does, and waits until the ledger
    /// has the next key.
    pub(super) fn rotate_key(&mut self, member: &str, key: PublicKey) -> Result<(), String> {
        self.scene
            .with(|seen| seen.rotates = Some(member.to_owned()));
        self.step_until("the key is rotated", |run| {
            run.scene
                .states()
                .values()
                .any(|state| !state.members.is_empty() && state.member_of(&key).is_none())
        })
    }

    /// Cuts the member of `machine` off.
    pub(super) fn isolate(&mut self, machine: &str) {
        let cut_off = self.beside(machine);
        self.between_members(|sim, one, other| {
            if cut_off.contains(one) || cut_off.contains(other) {
                sim.partition(one.as_str(), other.as_str());
            }
        });
    }

    /// The machines of the member that `machine` is one of.
    pub(super) fn beside(&self, machine: &str) -> Machines {
        let mut members = self.members.iter();
        let found = members.find(|machines| machines.iter().any(|it| it == machine));
        found.cloned().unwrap_or_default()
    }

    /// Does something to each two machines of different members.
    fn between_members(&mut self, act: impl Fn(&mut Sim<'_>, &String, &String)) {
        for (at, machines) in self.members.iter().enumerate() {
            for other in self.members[at + 1..].iter().flatten() {
                for machine in machines {
                    act(&mut self.sim, machine, other);
                }
            }
        }
    }

    /// Whether the operator on a machine may be killed or stopped now. It counts as hit then.
    fn hit(&mut self, machine: &str) -> bool {
        let now = self.sim.elapsed();
        let recently = |at: &Duration| *at + BETWEEN_KILLS > now;
        if self.off.contains_key(machine) || self.hit.get(machine).is_some_and(recently) {
            return false;
        }
        self.hit.insert(machine.to_owned(), now);
        true
    }

    /// Stops the operators of a member while its cluster has no power.
    fn suspend(&mut self, name: &str) {
        self.with_cluster(name, |cluster, _| cluster.lose_power());
        for machine in self.beside(name) {
            self.processes.get_mut(&machine).map(Process::stop);
        }
    }

    /// Lets the operator on a machine go on if it was stopped, and its cluster if it was suspended.
    fn go_on(&mut self, machine: &str) {
        let process = self.processes.get_mut(machine);
        if process.is_some_and(Process::go_on) {
            let member = self.operators[machine].name.clone();
            self.with_cluster(&member, Cluster::power_on);
        }
    }

    /// Ends an operator, which is started again soon.
    pub(super) fn end_process(&mut self, machine: &str) {
        let again = self.sim.elapsed() + STARTED_AGAIN_AFTER;
        self.operators[machine].disk.kill();
        self.end(machine, Some(again));
    }

    fn cut_power(&mut self, name: &str) {
        self.with_cluster(name, |cluster, _| cluster.lose_power());
        for machine in self.beside(name) {
            self.operators[&machine].disk.cut_power();
            self.end(&machine, None);
        }
    }

    /// Ends what runs on a machine. It is switched on at `again`, if that is known.
    fn end(&mut self, machine: &str, again: Option<Duration>) {
        self.off.insert(machine.to_owned(), again);
        self.scene.with(|seen| seen.running.remove(machine));
        self.processes.remove(machine);
        self.sim.crash(machine);
    }

    pub(super) fn switch_on(&mut self, machine: &str) {
        if self.off.remove(machine).is_some() {
            let member = self.operators[machine].name.clone();
            self.with_cluster(&member, Cluster::power_on);
            self.sim.bounce(machine);
            let process = self.operators[machine].start();
            self.processes.insert(machine.to_owned(), process);
        }
    }

    fn with_cluster(&self, name: &str, act: impl FnOnce(&mut Cluster, Duration)) {
        let now = self.sim.elapsed();
        let cluster =
            |seen: &mut Seen| seen.clusters.get_mut(name).map(|cluster| act(cluster, now));
        self.scene.with(cluster);
    }
}
