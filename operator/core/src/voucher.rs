//! Who speaks for an owner, as a host finds out without believing its leader.
//!
//! Anybody may invite the first cluster of an owner, and only clusters of that owner its further ones. Both the invitation and
//! the entry are signed, and together they are a [`Voucher`]. A host keeps the keys by which it met each owner
//! ([`KnownOwners`]) and accepts a further one only with vouchers that lead there. So neither a leader nor a majority of voters
//! can run something in a cluster in the name of an owner that this cluster knows.
//!
//! A host believes an owner's key when it first hears of it, and a voucher does not expire. So from [`Level::TRUST`] on a host asks most
//! voters instead ([`Statement::Author`](crate::statement::Statement::Author)).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    checkpoint::SignedCheckpoint,
    command::{Command, SignedCommand, VerifyError, admission_message},
    id::{FederationId, MemberName, OwnerName, PublicKey},
    level::Level,
    slice::Slice,
    state::State,
};

/// That a cluster of an owner invited another one, and that it came.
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
    fn verify(&self, federation: &FederationId) -> Result<(PublicKey, OwnerName), VoucherError> {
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

impl State {
    /// The vouchers that lead from the first member of an owner to `member`, the oldest first: at most as many as the owner has
    /// members.
    #[must_use]
    pub fn vouchers_for(&self, member: &MemberName) -> Vec<Voucher> {
        let mut vouchers = Vec::new();
        let mut next = self.members.get(member);
        while let Some((row, voucher)) = next.and_then(|row| Some((row, row.voucher.as_ref()?))) {
            vouchers.push(Voucher::clone(voucher));
            let sponsor = row.sponsor.as_ref();
            next = sponsor.and_then(|name| self.members.get(name));
        }
        vouchers.reverse();
        vouchers
    }
}

/// The keys by which one member knows each owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownOwners {
    /// Whether the federation had [`Level::VOUCHERS`] when this member last met somebody. Before that, nobody has vouchers.
    vouched: bool,
    /// By owner.
    keys: BTreeMap<OwnerName, BTreeSet<PublicKey>>,
    /// The first entry at which this member saw [`Level::TRUST`]. No leader can talk it back to the rules before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    strict_since: Option<u64>,
    /// The addresses of the voters, as most voters last certified them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seats: BTreeMap<PublicKey, String>,
    /// The checkpoint of the invitation, until this member has verified a later checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor: Option<Box<SignedCheckpoint>>,
}

impl KnownOwners {
    /// For a member that joins a federation at [`Level::TRUST`].
    #[must_use]
    pub fn anchored(anchor: Option<Box<SignedCheckpoint>>) -> Self {
        Self {
            strict_since: Some(0),
            anchor,
            ..Self::default()
        }
    }

    /// Whether it has met nobody.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The first entry at which this member saw [`Level::TRUST`].
    #[must_use]
    pub fn strict_since(&self) -> Option<u64> {
        self.strict_since
    }

    /// Adds a key that most voters have certified for `owner`.
    pub fn certified(&mut self, owner: &OwnerName, key: PublicKey) {
        self.keys.entry(owner.clone()).or_default().insert(key);
    }

    /// Learns the first keys of new owners. From [`Level::TRUST`] on a slice adds no key, and removes the revoked and rotated keys.
    pub fn meet(&mut self, slice: &Slice) {
        if slice.federation.level >= Level::TRUST || self.strict_since.is_some() {
            // A newcomer has believed nothing under the rules before.
            let index = if self.is_empty() {
                0
            } else {
                slice.federation.index
            };
            self.strict_since = Some(self.strict_since.map_or(index, |since| since.min(index)));
            let mut current = BTreeMap::<_, BTreeSet<_>>::new();
            for row in slice
                .members
                .values()
                .filter(|row| !row.lease.is_revoked() && self.know(&row.owner, &row.key))
            {
                current
                    .entry(row.owner.clone())
                    .or_default()
                    .insert(row.key);
            }
            self.keys = current;

            return;
        }
        let met: BTreeSet<OwnerName> = if self.vouched {
            self.keys.keys().cloned().collect()
        } else {
            BTreeSet::new()
        };
        let first = slice.members.values().filter(|row| !row.vouched);
        for row in first.filter(|row| !met.contains(&row.owner)) {
            self.keys
                .entry(row.owner.clone())
                .or_default()
                .insert(row.key);
        }
        self.vouched |= slice.federation.level >= Level::VOUCHERS;
    }

    /// Whether `key` speaks for `owner`.
    #[must_use]
    pub fn know(&self, owner: &OwnerName, key: &PublicKey) -> bool {
        let keys = self.keys.get(owner);
        keys.is_some_and(|keys| keys.contains(key))
    }

    /// Accepts the newcomers of `vouchers`, the oldest first, as clusters of `owner`. Those before a voucher that proves nothing
    /// stay accepted.
    pub fn accept(
        &mut self,
        federation: &FederationId,
        owner: &OwnerName,
        vouchers: &[Voucher],
    ) -> Result<(), VoucherError> {
        for voucher in vouchers {
            let (key, actual) = voucher.verify(federation)?;
            let sponsor = &voucher.invite.issuer;
            if actual != *owner {
                return Err(VoucherError::ForOther {
                    newcomer: key.short(),
                    actual,
                    owner: owner.clone(),
                });
            }
            if self.know(owner, &key) {
                continue;
            }
            if !self.know(owner, sponsor) {
                return Err(VoucherError::UnknownSponsor {
                    newcomer: key.short(),
                    sponsor: sponsor.short(),
                    owner: owner.clone(),
                });
            }
            self.keys.entry(owner.clone()).or_default().insert(key);
        }
        Ok(())
    }
}
