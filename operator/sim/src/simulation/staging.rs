//! An honest owner rolls out a good revision, and the leader lies about it in every stage. The
//! liar changes only slices, so every replica is honest.

use std::any::Any;

use hanse_core::{
    id::MemberName,
    level::Level,
    mutation::set_liar,
    rollout::{Phase, Progress},
    slice::Slice,
};

use super::{GROWS_WITHIN, RESTS_WITHIN, Simulation};
use crate::{
    api::store::Store,
    rest,
    rollout::{self, HOME, HOSTS, assigned::Assigned, lies},
    scene::RolloutLie,
};

const LIES: [RolloutLie; 3] = [
    RolloutLie::Promotion,
    RolloutLie::Omission,
    RolloutLie::Reversal,
];

impl Simulation<'_> {
    pub(super) fn roll_out(&mut self) -> Result<(), String> {
        let scene = self.scene.clone();
        // Whichever voter leads is the liar, so that no seed is without lies.
        set_liar(Some(Box::new(
            move |_: &MemberName, message: &mut dyn Any| {
                scene.with(|seen| {
                    let slice = message.downcast_mut::<Slice>();
                    if let Some((told, slice)) = seen.rollout.as_mut().zip(slice) {
                        lies::tell(told, slice);
                    }
                });
            },
        )));
        self.until(GROWS_WITHIN, "grown", rest::not_grown)?;
        let assigned = &mut Assigned::default();
        self.watch_until(assigned, "all know rollouts", Self::knows_rollouts)?;
        self.in_home(rollout::create)?;
        self.watch_until(assigned, "revision 1 is stable", |run| run.is_stable(1))?;

        self.in_home(|store| rollout::edit(store, 2))?;
        self.lie_in_turn(assigned, &self.drawn_lies())?;
        self.watch_until(assigned, "the first stage has passed", |run| {
            run.progress()
                .is_some_and(|progress| progress.phase == Phase::AwaitingApproval)
        })?;
        self.lie_in_turn(assigned, &LIES)?;
        let progress = self.progress().ok_or("the workload has no rollout")?;
        self.in_home(|store| rollout::promote(store, &progress))?;
        self.lie_in_turn(assigned, &self.drawn_lies())?;

        self.watch_until(assigned, "revision 2 is stable", |run| run.is_stable(2))?;
        if self.lies_told() == 0 {
            return Err("the leader has told no lie".to_owned());
        }
        Ok(())
    }

    pub(super) fn lies_told(&self) -> usize {
        self.scene
            .with(|seen| seen.rollout.map_or(0, |lies| lies.told))
    }

    fn drawn_lies(&self) -> [RolloutLie; 3] {
        std::array::from_fn(|_| *self.faults.pick(&LIES))
    }

    /// Tells each lie for some seconds, and then the truth.
    fn lie_in_turn(&mut self, assigned: &mut Assigned, lies: &[RolloutLie]) -> Result<(), String> {
        for lie in lies.iter().copied().map(Some).chain([None]) {
            tracing::info!(?lie, "lying");
            self.scene.with(|seen| {
                if let Some(lies) = &mut seen.rollout {
                    lies.current = lie;
                }
            });
            // A leader sends no slice while nothing changes.
            self.in_home(rollout::scale_up)?;
            let until = self.sim.elapsed() + self.faults.millis(1_000, 4_000);
            self.watch_until(assigned, "time passes", |run| run.sim.elapsed() >= until)?;
        }
        Ok(())
    }

    /// Steps until the goal is reached, and checks the revision of each host after each step.
    fn watch_until(
        &mut self,
        assigned: &mut Assigned,
        goal: &str,
        is_reached: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let deadline = self.sim.elapsed() + RESTS_WITHIN;
        while !is_reached(self) {
            if self.sim.elapsed() >= deadline {
                let (progress, applied) = (self.progress(), HOSTS.map(|host| self.applied(host)));
                return Err(format!(
                    "not within {RESTS_WITHIN:?}: {goal}; {HOSTS:?} run {applied:?}, and the ledger has {progress:?}"
                ));
            }
            self.step()?;
            self.check_revisions(assigned)?;
        }
        Ok(())
    }

    fn check_revisions(&self, assigned: &mut Assigned) -> Result<(), String> {
        let state = self.scene.newest_state().ok_or("no replica runs")?;
        let Some(record) = rollout::record(&state) else {
            return Ok(());
        };
        for member in state.members.keys() {
            let assignment = record.progress.assignment(&record.newest, member);
            let host = member.as_str();
            assigned.check(host, assignment.revision, self.applied(host))?;
        }
        Ok(())
    }

    fn in_home(&self, write: impl FnOnce(&mut Store) -> Result<(), String>) -> Result<(), String> {
        self.operators[HOME].api.with(write)
    }

    fn applied(&self, host: &str) -> Option<u32> {
        self.operators[host]
            .api
            .with(|store| rollout::applied_revision(store))
    }

    fn progress(&self) -> Option<Progress> {
        let state = self.scene.newest_state()?;
        rollout::record(&state).map(|record| record.progress.clone())
    }

    fn knows_rollouts(&self) -> bool {
        self.scene.newest_state().is_some_and(|state| {
            let mut members = state.members.values();
            state.level >= Level::ROLLOUTS && members.all(|row| row.level >= Level::ROLLOUTS)
        })
    }

    /// Whether the revision is stable in the ledger, and applied in all hosts.
    fn is_stable(&self, revision: u32) -> bool {
        let is_settled =
            |progress: Progress| progress.phase == Phase::Settled && progress.stable == revision;
        self.progress().is_some_and(is_settled)
            && HOSTS
                .iter()
                .all(|host| self.applied(host) == Some(revision))
    }
}
