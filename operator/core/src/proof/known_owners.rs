//! The keys by which a host knows each owner, without trusting its leader.
//!
//! A host keeps the first keys that it saw of each owner, and accepts a further key only with
//! [`Voucher`]s that lead there. That trusts a key on first use, and a voucher does not expire. So
//! from [`Level::TRUST`] on, a host asks a majority of the voters instead
//! ([`Statement::Author`](crate::statement::Statement::Author)).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    checkpoint::SignedCheckpoint,
    id::{FederationId, OwnerName, PublicKey},
    level::Level,
    slice::Slice,
    voucher::{Voucher, VoucherError},
};

/// The keys by which one member knows each owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KnownOwners {
    /// Whether the federation had [`Level::VOUCHERS`] at the last [`meet`](Self::meet). Before that
    /// level, no member has a voucher.
    vouched: bool,
    /// By owner.
    keys: BTreeMap<OwnerName, BTreeSet<PublicKey>>,
    /// The first entry at which this member saw [`Level::TRUST`]. No leader can talk it back to the
    /// rules before.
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

    /// Whether it knows no owner yet.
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

    /// Learns the first keys of new owners. From [`Level::TRUST`] on a slice adds no key, and
    /// removes the revoked and rotated keys.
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

    /// Accepts the newcomers of `vouchers`, oldest first, as clusters of `owner`. The newcomers
    /// before an invalid voucher stay accepted.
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
