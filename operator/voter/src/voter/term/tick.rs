//! Proposes the tick by which attestations and old months of usage expire.

use std::time::Duration;

use tokio::time::timeout;
use tracing::warn;

use super::Term;
use crate::replicate::propose::ProposeError;

/// The timeout for the voters' signatures, and the interval between attempts. The leader decides
/// nothing else while it waits, so it waits briefly and asks seldom.
const SIGNED_WITHIN: Duration = Duration::from_secs(1);
const TICK_AGAIN: Duration = Duration::from_secs(10);

impl Term<'_> {
    pub(super) async fn tick(&mut self) -> Result<(), ProposeError> {
        let (ledger, now) = (self.leader.ledger(), self.leader.state.now());
        let now_ms = ledger.now_ms();
        if now < self.next_tick || !ledger.read(|state| state.standards.is_tick_due(now_ms)) {
            return Ok(());
        }
        self.next_tick = now + TICK_AGAIN;
        let Ok(Some(tick)) = timeout(SIGNED_WITHIN, ledger.tick()).await else {
            warn!(
                "most voters do not confirm this leader's clock, so no attestation expires: check the clocks of the voters"
            );
            return Ok(());
        };
        self.propose(tick).await.map(drop)
    }
}
