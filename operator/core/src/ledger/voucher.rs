//! The proof that a cluster belongs to an owner.
//!
//! Any member may invite the first cluster of an owner, and only that owner's clusters may invite
//! further clusters. The signed invitation and the signed admission together are a [`Voucher`].

use serde::{Deserialize, Serialize};

use crate::{
    command::{Command, SignedCommand, VerifyError, admission_message},
    id::{FederationId, OwnerName, PublicKey},
};

/// The proof that a cluster of an owner invited another cluster, and that this cluster joined.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Voucher {
    /// The [`Command::Invite`] of the one that was there.
    pub invite: SignedCommand,
    /// The [`Command::Admit`] of the newcomer.
    pub admit: SignedCommand,
}

/// Why vouchers prove nothing.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VoucherError {
    #[error(transparent)]
    Unverified(#[from] VerifyError),
    #[error("the voucher for {0} is no invitation with the admission that it led to")]
    Unrelated(String),
    #[error("the voucher for {newcomer} is of owner '{actual}', not '{owner}'")]
    ForOther {
        newcomer: String,
        actual: OwnerName,
        owner: OwnerName,
    },
    #[error(
        "{newcomer} was invited by {sponsor}, which this member does not know as one of '{owner}'"
    )]
    UnknownSponsor {
        newcomer: String,
        sponsor: String,
        owner: OwnerName,
    },
}

impl Voucher {
    /// The key that it is for and the owner, if all signatures hold.
    pub(crate) fn verify(
        &self,
        federation: &FederationId,
    ) -> Result<(PublicKey, OwnerName), VoucherError> {
        let invite = self.invite.verify(federation)?;
        let admit = self.admit.verify(federation)?;
        let unrelated = || VoucherError::Unrelated(self.admit.issuer.short());
        let (
            Command::Invite {
                invitation, owner, ..
            },
            Command::Admit {
                invitation: used,
                newcomer,
                proof,
            },
        ) = (invite, admit)
        else {
            return Err(unrelated());
        };
        let message = admission_message(federation, &newcomer);
        let is_related = used == invitation
            && newcomer.owner == owner
            && newcomer.key == self.admit.issuer
            && invitation.verifies(&message, &proof);
        is_related
            .then_some((newcomer.key, owner))
            .ok_or_else(unrelated)
    }
}
