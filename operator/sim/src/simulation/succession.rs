//! Most voters are gone for good, and the owners that are left go on without them.

use hanse_core::level::Level;

use super::{RESTS_WITHIN, Simulation};
use crate::{faults::Fault, rest};

impl Simulation<'_> {
    /// All clusters of a majority of the voters lose power. Their owners' federation goes on, and
    /// they return one by one: a majority that returned at once would go on too (docs/adr/0026).
    pub(super) fn lose_most_voters(&mut self) -> Result<(), String> {
        let mut left = self.voters();
        if left.len() < 3 {
            return Ok(());
        }
        left.rotate_left(usize::from(self.owners.chance(50)));
        let gone = left.split_off((left.len() - 1) / 2);
        for name in &gone {
            self.happen(&Fault::CutPower(name.clone()));
        }
        let heir = self.owners.pick(&left).clone();
        self.scene.with(|seen| {
            seen.gone = gone.iter().cloned().collect();
            seen.heir = Some(heir);
        });
        self.until(
            RESTS_WITHIN,
            "at rest without most voters",
            rest::not_at_rest,
        )?;
        for name in gone {
            self.be_busy()?;
            if self.owners.chance(50) {
                self.happen(&Fault::LoseReplica(name.clone(), ""));
            }
            self.scene.with(|seen| seen.gone.remove(&name));
            self.happen(&Fault::PowerOn(name));
            self.be_busy()?;
            self.until(RESTS_WITHIN, "at rest after a return", rest::not_at_rest)?;
        }
        Ok(())
    }

    /// Clients ask for things for a while.
    fn be_busy(&mut self) -> Result<(), String> {
        self.scene.with(|seen| seen.calm = false);
        let until = self.sim.elapsed() + self.owners.millis(1_000, 15_000);
        while self.sim.elapsed() < until {
            self.step()?;
        }
        self.scene.with(|seen| seen.calm = true);
        Ok(())
    }

    /// The voters of a ledger that can go on like this: the older build does not know how.
    fn voters(&self) -> Vec<String> {
        let newest = self.scene.newest_state();
        let newest = newest
            .as_deref()
            .filter(|state| state.level >= Level::SUCCESSIONS);
        let members = newest.into_iter().flat_map(|state| {
            let members = state.members.iter();
            members.filter(|(_, member)| state.is_voter(member))
        });
        members.map(|(name, _)| name.to_string()).collect()
    }
}
