//! Raises the federation to a newer level (docs/adr/0020).

use hanse_core::{command::Command, level};
use tracing::info;

use super::Term;
use crate::replicate::{comparison::all_know, propose::ProposeError};

impl Term<'_> {
    /// Proposes the level that all voters have known for long enough.
    pub(super) async fn raise(&mut self) -> Result<(), ProposeError> {
        let now = self.leader.state.now();
        let next = self.leader.ledger().read(level::next);
        let since = self.next_level.filter(|(level, _)| Some(*level) == next);
        self.next_level = since.or_else(|| Some((next?, now)));
        let due = self.next_level.filter(|(_, since)| {
            let known_for = now.saturating_sub(*since);
            known_for >= self.leader.raises_after
        });
        let Some((to, _)) = due else {
            return Ok(());
        };
        let ledger = self.leader.ledger();
        let Ok(_reconfiguring) = ledger.reconfiguring().try_lock() else {
            return Ok(());
        };
        if !all_know(self.leader.ledger(), to).await {
            // The leader decides nothing else while it waits for their answers, so it asks seldom.
            info!(level = %to, "not all voters report support for this level; retrying later");
            self.next_level = Some((to, now));
            return Ok(());
        }
        info!(level = %to, "all voters support this level");
        self.propose(Command::RaiseLevel { to }).await.map(drop)
    }
}
