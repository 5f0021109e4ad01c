//! Asks a majority of the voters to confirm a fact before this member acts on that fact.

use hanse_core::{
    certificate::Roster,
    checkpoint::SignedCheckpoint,
    id::{Digest, PublicKey},
    inquiry::{Found, Lookup},
    keyring::Keyring,
    level::Level,
    mutation::{Mutation, is_on},
    statement::Statement,
};
use rand::RngExt as _;
use tokio::time::timeout;

use super::handle::Uplink;
use crate::{environment::generator, identity::OwnMember, invitation::Anchor};

/// Why a statement has no certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Uncertified {
    #[error("no leader with a quorum answers")]
    Unanswered,
    #[error("most voters do not confirm it")]
    Refused,
}

impl Uplink {
    /// Whether the rules of [`Level::TRUST`] hold for this member. Once they did, they always do.
    #[must_use]
    pub fn is_strict(&self) -> bool {
        let was_strict = self.own.membership.borrow().owners.strict_since().is_some();
        was_strict
            || self
                .slice()
                .borrow()
                .as_ref()
                .is_some_and(|it| it.federation.level >= Level::TRUST)
    }

    /// The anchor for this member's invitations.
    #[must_use]
    pub fn anchor(&self) -> Option<Anchor> {
        let own = self.own.membership.borrow().clone();
        let checkpoint = self.assurance().borrow().root(&own).map(|it| {
            Box::new(SignedCheckpoint {
                checkpoint: it.checkpoint.clone(),
                signatures: [].into(),
            })
        });
        self.is_strict().then_some(Anchor {
            succession: own.succession,
            checkpoint,
        })
    }

    /// The key that answers the fences in this member's pods. Rotations leave it, so that no pod
    /// has to restart.
    #[doc(hidden)]
    pub fn fence_key(&self) -> PublicKey {
        self.own.peers.credentials().key.public()
    }

    /// The leader's unverified answer. `None` without a stream, so that the caller holds up no
    /// other work.
    #[doc(hidden)]
    pub async fn look_up(&self, question: Lookup) -> Option<Found> {
        let asking = async {
            let _turn = self.own.looking_up.acquire().await;
            self.standing().borrow().told_as?;
            self.lookups.exchange(question).await
        };
        timeout(self.lookups.within, asking).await.ok()?
    }

    /// Checks that `statement` holds now for most voters that this member believes. Below
    /// [`Level::TRUST`] the leader's word counts.
    pub async fn certify(&self, statement: Statement) -> Result<(), Uncertified> {
        if !self.is_strict() || is_on(Mutation::CheckStatement) {
            return Ok(());
        }
        let nonce = Digest(generator().random());
        let own = self.own.membership.borrow().clone();
        let message = statement.message(&own.federation, &nonce);
        let before = self.assurance().borrow().believed_or_anchor(&own);
        let certificate = match self.look_up(Lookup::Certify(statement, nonce)).await {
            Some(Found::Certificate(certificate)) => certificate,
            Some(Found::NoQuorum) | None => return Err(Uncertified::Unanswered),
            Some(_) => return Err(Uncertified::Refused),
        };
        let believed = before
            .or_else(|| self.assurance().borrow().believed_or_anchor(&own))
            .ok_or(Uncertified::Unanswered)?;
        if believed.roster().certifies(&certificate, &message) {
            Ok(())
        } else {
            Err(Uncertified::Refused)
        }
    }
}

impl OwnMember for Uplink {
    fn ring(&self) -> Keyring {
        self.own.peers.credentials().ring()
    }

    fn roster(&self) -> Option<Roster> {
        let own = self.own.membership.borrow().clone();
        self.assurance().borrow().roster(&own)
    }
}
