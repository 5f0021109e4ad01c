//! The keys that seal Secrets.
//!
//! A *circle* is one key of age for the workloads of one owner with the same [`Audience`]. The
//! ledger holds its private half once for each reader, encrypted to that member. So every member
//! that may take a workload over has the key before the home fails.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{CircleRef, KeyShare, Member, Rejection, State};
use crate::{
    grant::{Grant, GrantedNamespaces, Grantee},
    id::{Digest, Generation, MemberName, OwnerName, PublicKey},
    jurisdiction::allows,
    workload::Audience,
};

/// The most key shares of one command.
const MAX_SHARES_AT_ONCE: usize = 64;

/// The most key shares of a federation, about 45 MB. One owner takes at most three quarters of the
/// free room.
const MAX_SHARES: usize = 20_000;

/// The longest recipient and the longest share. Post-quantum keys have about 2,000 and 2,500
/// characters.
const MAX_KEY_BYTES: usize = 4_096;

/// How long a circle is kept that no workload uses: its first workload may be on the way.
const KEPT_UNUSED_MS: u64 = 10 * 60 * 1_000;

/// A circle in the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Circle {
    name: CircleRef,
    shared_ms: u64,
    shares: BTreeMap<MemberName, KeyShare>,
}

/// A member that may get the key of a circle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reader {
    /// Its key.
    pub key: PublicKey,
    /// Its public key of age.
    pub recipient: Arc<str>,
}

/// The members that have the key of a circle, or should.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readers {
    /// The owners of the members that have it; none if the circle does not exist.
    pub owners: BTreeSet<OwnerName>,
    /// Members that have it and have left the audience, or have rotated their keys. New values need
    /// a new circle.
    pub retired: BTreeSet<MemberName>,
    /// Members that should get it; as many as one command takes.
    pub missing: BTreeMap<MemberName, Reader>,
}

impl Readers {
    /// The hash that voters certify.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(Sha256::digest(serde_json::to_vec(self).unwrap_or_default()).into())
    }
}

pub(super) fn check_recipient(recipient: &str) -> Result<(), Rejection> {
    if recipient.len() > MAX_KEY_BYTES {
        return Err(Rejection::invalid(format!(
            "a key of age must have at most {MAX_KEY_BYTES} characters"
        )));
    }
    Ok(())
}

impl State {
    /// The readers of a circle. `None` if a circle with this id has another owner or audience.
    #[must_use]
    pub fn readers(&self, name: &CircleRef) -> Option<Readers> {
        let circle = self.trust.circles.get(&name.id);
        if circle.is_some_and(|it| it.name != *name) {
            return None;
        }
        let mut readers = Readers::default();
        for (member, row) in self.members.iter() {
            if let Some(share) = circle.and_then(|it| it.shares.get(member)) {
                readers.owners.insert(row.owner.clone());
                if share.key != row.key || !name.audience.includes(&name.owner, member, row) {
                    readers.retired.insert(member.clone());
                }
            } else if let Some(recipient) = &row.trust.recipient
                && readers.missing.len() < MAX_SHARES_AT_ONCE
                && name.audience.includes(&name.owner, member, row)
                && (!row.trust.is_rescuer || self.is_open_to_rescuers(&row.owner, circle))
            {
                readers.missing.insert(
                    member.clone(),
                    Reader {
                        key: row.key,
                        recipient: recipient.clone(),
                    },
                );
            }
        }
        Some(readers)
    }

    /// A rescue file may have been stolen, so no other cluster of `owner` hands a key to the
    /// clusters that this file has brought. They get only the keys that are made while they are the
    /// owner's only living clusters.
    fn is_open_to_rescuers(&self, owner: &OwnerName, circle: Option<&Arc<Circle>>) -> bool {
        let own = || {
            self.members
                .iter()
                .filter(|(_, row)| row.owner == *owner && !row.is_witness())
        };
        own().all(|(_, row)| row.trust.is_rescuer || !row.lease.is_held())
            && circle.is_none_or(|circle| {
                own().any(|(name, row)| row.trust.is_rescuer && circle.shares.contains_key(name))
            })
    }

    /// The key of a circle, encrypted to `member`.
    #[must_use]
    pub fn key_share(&self, circle: &Digest, member: &MemberName) -> Option<&KeyShare> {
        self.trust.circles.get(circle)?.shares.get(member)
    }

    pub(super) fn publish_recipient(
        &mut self,
        issuer: &MemberName,
        recipient: String,
    ) -> Result<(), Rejection> {
        check_recipient(&recipient)?;
        self.member_mut(issuer)?.trust.recipient = Some(recipient.into());
        Ok(())
    }

    pub(super) fn share_key(
        &mut self,
        index: u64,
        name: CircleRef,
        shares: BTreeMap<MemberName, KeyShare>,
    ) -> Result<(), Rejection> {
        self.check_shares(&name, &shares)?;
        let (id, shared_ms) = (name.id, self.time_ms);
        let circle = self.trust.circles.entry(id).or_insert_with(|| {
            Arc::new(Circle {
                name,
                shared_ms,
                shares: BTreeMap::new(),
            })
        });
        let circle = Arc::make_mut(circle);
        circle.shared_ms = shared_ms;
        for (member, share) in shares {
            if let Some(row) = self.members.get_mut(&member)
                && !circle.shares.contains_key(&member)
            {
                row.trust.circles.insert(id);
                row.generation = Generation(index);
                circle.shares.insert(member, share);
            }
        }
        self.drop_unused_circles();
        Ok(())
    }

    fn check_shares(
        &self,
        name: &CircleRef,
        shares: &BTreeMap<MemberName, KeyShare>,
    ) -> Result<(), Rejection> {
        if self
            .trust
            .circles
            .get(&name.id)
            .is_some_and(|it| it.name != *name)
        {
            return Err(Rejection::invalid("another circle has this id"));
        }
        if !(1..=MAX_SHARES_AT_ONCE).contains(&shares.len())
            || shares.keys().any(|it| !self.members.contains_key(it))
        {
            return Err(Rejection::invalid(format!(
                "`shares` must name 1 to {MAX_SHARES_AT_ONCE} members"
            )));
        }
        if serde_json::to_vec(&name.audience).unwrap_or_default().len() > 4 * MAX_KEY_BYTES {
            return Err(Rejection::invalid(
                "`placement.require` is too long for a workload with Secrets",
            ));
        }
        shares
            .values()
            .try_for_each(|it| check_recipient(&it.ciphertext))?;
        let unused = self.unused_circles();
        let (mut own, mut all) = (shares.len(), shares.len());
        for circle in self
            .trust
            .circles
            .values()
            .filter(|it| !unused.contains(&it.name.id))
        {
            all += circle.shares.len();
            if self.patron_of(&circle.name.owner) == self.patron_of(&name.owner) {
                own += circle.shares.len();
            }
        }
        if own > 3 * MAX_SHARES.saturating_sub(all) {
            return Err(Rejection::TooMany {
                what: "key shares for Secrets (narrow `placement.owners`)".into(),
                most: MAX_SHARES,
            });
        }
        Ok(())
    }

    fn unused_circles(&self) -> BTreeSet<Digest> {
        let old = self
            .trust
            .circles
            .values()
            .filter(|it| it.shared_ms.saturating_add(KEPT_UNUSED_MS) < self.time_ms);
        let mut unused: BTreeSet<_> = old.map(|it| it.name.id).collect();
        if !unused.is_empty() {
            for sealed in self
                .workloads
                .values()
                .filter_map(|row| row.spec.sealed.as_ref())
            {
                unused.remove(&sealed.circle);
            }
        }
        unused
    }

    fn drop_unused_circles(&mut self) {
        for id in self.unused_circles() {
            let Some(circle) = self.trust.circles.remove(&id) else {
                continue;
            };
            for member in circle.shares.keys() {
                if let Some(row) = self.members.get_mut(member) {
                    row.trust.circles.remove(&id);
                }
            }
        }
    }
}

impl Audience {
    /// Whether `member` may open Secrets of `tenant`. Every cluster of the tenant may, because each
    /// can edit the workload.
    fn includes(&self, tenant: &OwnerName, name: &MemberName, member: &Member) -> bool {
        if member.lease.is_revoked() || member.is_witness() {
            return false;
        }
        let is_trusted = self.owners.trust(tenant, &member.owner)
            || self.owners.allow(tenant, &member.owner) && !member.trust.unendorsed;
        member.owner == *tenant
            || is_trusted
                && !member.trust.attested.valid.is_barred
                && member
                    .grants
                    .iter()
                    .any(|grant| self.is_granted(tenant, grant))
                && allows(&self.domicile, &member.attributes.jurisdiction)
                && self
                    .labels
                    .iter()
                    .all(|(key, value)| member.label(name, key) == Some(value))
                && self
                    .expressions
                    .iter()
                    .all(|it| it.accepts(member.label(name, &it.key)))
    }

    fn is_granted(&self, tenant: &OwnerName, grant: &Grant) -> bool {
        let is_for_another = matches!(&grant.grantee, Grantee::Owner(owner) if owner != tenant);
        let is_elsewhere = matches!(&grant.namespaces, GrantedNamespaces::Named(names) if !names.contains(&self.namespace));
        !is_for_another && !is_elsewhere
    }
}
