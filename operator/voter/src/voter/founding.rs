//! The first entries of a federation, written by the member that founds it.

use std::sync::Arc;

use anyhow::Context;
use hanse_core::{
    command::{Command, Newcomer, SignedCommand},
    id::NodeId,
    slice::Slice,
    state::Outcome,
};
use tracing::{error, info};

use super::seat::SeatKeeper;
use crate::replicate::ledger::Ledger;

impl SeatKeeper {
    /// Writes the first entries of a federation. A step may have been done before a crash, so each
    /// step checks first.
    pub(super) async fn found(&self, ledger: &Ledger) -> anyhow::Result<()> {
        let address = self.settings.peer_address.clone().unwrap_or_default();
        if ledger.is_pristine().await? {
            ledger
                .found(&address, self.credentials.public())
                .await
                .context("failed to found the federation")?;
        }
        let mut leadership = ledger.leadership();
        leadership
            .wait_for(|now| now.is_self)
            .await
            .context("the ledger closed")?;
        while ledger.read(|state| state.federation.is_none()) {
            let founder = Newcomer {
                name: self.settings.name.clone(),
                owner: self.settings.owner.clone(),
                key: self.credentials.public(),
            };
            let membership = self.membership.now();
            let federation = membership.federation;
            let command = Command::Found {
                federation,
                founder,
                timings: membership.timings,
                level: self.environment.build.level,
            };
            let signed = SignedCommand::sign(&federation, &self.credentials.key, 1, &command);
            if let Err(reason) = ledger.propose(signed).await {
                error!(%reason, "failed to found the federation; retrying");
            }
        }
        // The founding counts as finished, even for this process, only once this change is stored.
        self.membership.change(|it| it.founding = false)?;
        info!(federation = %self.membership.now().federation, "founded the federation");
        Ok(())
    }

    /// Publishes this voter's address if the ledger has no address or a different address: a
    /// founder's seat exists before its address is in the ledger. The published address is read
    /// from the slice, because this replica lags for as long as no leader can reach this voter.
    pub(super) async fn tell_address(&self, node: NodeId) {
        let Some(address) = self.settings.peer_address.clone() else {
            return;
        };
        let has_changed = |slice: &Option<Arc<Slice>>| {
            slice.as_ref().is_some_and(|slice| {
                let own = slice.members.get(&self.settings.name);
                let seat = own.and_then(|member| member.seat.as_ref());
                seat.is_some_and(|seat| seat.node == node && seat.address != address)
            })
        };
        let mut slices = self.uplink.slice();
        if slices.wait_for(has_changed).await.is_err() {
            return;
        }
        info!(address, "publishing this voter's address");
        let command = Command::ChangeAddress { node, address };
        if let Ok(Outcome::Rejected { rejection }) = self.uplink.propose(command).await {
            error!(%rejection, "this voter's address was rejected and is not published");
        }
    }
}
