//! Checks that the leases of a stream come from the elected leader.

use hanse_core::{
    certificate::Roster,
    id::PrivateKey,
    mutation::{Mutation, is_on},
    statement::Mandate,
};
use rand::RngExt as _;

use super::attach::StreamEnd;
use crate::{
    environment::generator,
    identity::Membership,
    peer::{
        lease_key::LeaseKey,
        proto::federation::{Acknowledgement, Welcome},
    },
};

/// The leader of the open stream.
#[derive(Default)]
pub(super) struct StreamLeader {
    /// The first index of the ledger and the newest term with a valid mandate. A former leader
    /// still has its old mandate.
    newest: (u64, u64),
    /// `None` below level 3, where a leader or relay of an older build drops the tags.
    key: Option<LeaseKey>,
    salt: u64,
}

impl StreamLeader {
    /// Begins a stream. Without a `roster` this member cannot check the mandate yet.
    pub(super) fn begin(
        &mut self,
        welcome: &Welcome,
        own: &Membership,
        key: &PrivateKey,
        roster: Option<Roster>,
    ) -> Result<(), StreamEnd> {
        let mandate = serde_json::from_slice::<Mandate>(&welcome.mandate).ok();
        self.key = mandate
            .as_ref()
            .and_then(|it| LeaseKey::between(key, &it.key, it.term));
        self.salt = generator().random();
        let Some(roster) = roster else {
            return Ok(());
        };
        let mandate = mandate.filter(|it| {
            self.key.is_some() && roster.certifies(&it.certificate, &it.message(&own.federation))
        });
        let term = mandate.ok_or(StreamEnd::Unproven("its election"))?.term;
        let place = (own.succession.map_or(0, |it| it.index), term);
        if place < self.newest {
            return Err(StreamEnd::Unproven("that it still leads"));
        }
        self.newest = place;
        Ok(())
    }

    /// The challenge of heartbeat `number`.
    pub(super) fn challenge(&self, number: u64) -> u64 {
        self.key
            .as_ref()
            .map_or(0, |key| key.challenge(self.salt, number))
    }

    /// Checks that the leader wrote `answer` after it got the heartbeat.
    pub(super) fn check(&self, answer: &Acknowledgement) -> Result<(), StreamEnd> {
        let is_genuine = self
            .key
            .as_ref()
            .is_none_or(|key| key.tag(self.challenge(answer.number), answer) == answer.tag);
        if is_genuine || is_on(Mutation::CheckLease) {
            Ok(())
        } else {
            Err(StreamEnd::Unproven("the lease that it granted"))
        }
    }
}
