//! A primary that outlasts its lease. It has to run on without a quorum, and no second copy may
//! start beside it.

use std::time::Duration;

use super::{GROWS_WITHIN, Simulation};
use crate::{
    faults::{self, Fault, Machines},
    rest,
    scene::Scene,
    volumes::NAME,
};

/// Longer than the lease, the longest first patience and the stop together.
const WITHOUT_QUORUM: Duration = Duration::from_secs(12);

/// The host that has confirmed both its followers.
fn protected_host(scene: &Scene) -> Option<String> {
    let state = scene.newest_state()?;
    let tenure = state
        .workloads
        .values()
        .find_map(|row| row.tenure.as_ref())?;
    (tenure.binding.successors.as_ref()?.len() == 2).then(|| tenure.host.to_string())
}

fn not_protected(scene: &Scene, members: &[Machines]) -> Option<String> {
    rest::not_grown(scene, members).or_else(|| {
        protected_host(scene)
            .is_none()
            .then(|| "no host has confirmed two followers".to_owned())
    })
}

impl Simulation<'_> {
    pub(super) fn outlast_leases(&mut self) -> Result<(), String> {
        self.until(GROWS_WITHIN, "protected", not_protected)?;
        self.until(GROWS_WITHIN, "at rest", rest::not_at_rest)?;
        let host = protected_host(&self.scene).unwrap_or_default();
        let mut planned = if self.scene.with(|seen| seen.is_fenced) {
            self.remove_operators(&host)?;
            self.gateway_cuts(self.sim.elapsed())
        } else if self.faults.chance(50) {
            self.lose_the_quorum(&host)?
        } else {
            self.split_the_followers(&host)
        };
        // From here on the owner pins, unpins and edits, and anything may fail.
        self.scene.with(|seen| seen.calm = false);
        let from = self.sim.elapsed() + self.faults.millis(0, 15_000);
        planned.extend(faults::plan(
            &self.faults,
            &self.members,
            from,
            from + Duration::from_secs(15),
        ));
        self.endure(planned)
    }

    /// Two of the three voters are off, and the second operators have to keep the primary running.
    /// Returns the repairs.
    fn lose_the_quorum(&mut self, host: &str) -> Result<Vec<(Duration, Fault)>, String> {
        let mut voters: Vec<_> = self
            .members
            .iter()
            .map(|machines| machines[0].clone())
            .collect();
        let survivor = self.faults.pick(&voters).clone();
        voters.retain(|voter| *voter != survivor);
        for voter in &voters {
            self.happen(&Fault::LoseNode(voter.clone()));
        }
        let end = self.sim.elapsed() + WITHOUT_QUORUM;
        while self.sim.elapsed() < end {
            self.step()?;
            if !self.scene.with(|seen| {
                seen.clusters[host]
                    .runs()
                    .any(|key| key.name.as_str() == NAME)
            }) {
                return Err(format!(
                    "the primary in {host} has stopped, although each follower could promise"
                ));
            }
        }
        Ok(voters
            .into_iter()
            .map(|voter| (end, Fault::PowerOn(voter)))
            .collect())
    }

    /// The second operators of the followers go on promising to `host`, while their first operators
    /// have the quorum, and replace it.
    fn split_the_followers(&self, host: &str) -> Vec<(Duration, Fault)> {
        let from = self.sim.elapsed();
        let until = from + self.faults.millis(15_000, 30_000);
        let voters = self.members.iter().map(|machines| machines[0].clone());
        let majority: Vec<_> = voters.filter(|voter| voter != host).collect();
        let restart = Fault::Kill(self.faults.pick(&majority).clone());
        let mut planned = vec![(from + self.faults.millis(10_000, 30_000), restart)];
        for cut_off in self
            .members
            .iter()
            .flatten()
            .filter(|machine| !majority.contains(machine))
        {
            for (one, other) in majority
                .iter()
                .flat_map(|voter| [(voter, cut_off), (cut_off, voter)])
            {
                planned.push((from, Fault::Block(one.clone(), other.clone())));
                planned.push((until, Fault::Unblock(one.clone(), other.clone())));
            }
        }
        planned
    }
}
