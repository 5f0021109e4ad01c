//! The tables of [`Level::TRUST`], and the rules for handovers, key rotations and tombstones.

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};

use super::{
    NextKey, Rejection, State,
    circles::{Circle, check_recipient},
};
use crate::{
    certificate::{Handover, MAX_HANDOVERS, MAX_SIGNATURES, MAX_VOTERS, Voters, signers},
    governance::Pending,
    id::{Digest, Generation, MemberName, OwnerName, WorkloadKey},
    keyring::{Link, MAX_LINKS, rotation_message},
    level::Level,
};

/// The most tombstones. A copy whose tombstone is gone stays until its user deletes it.
const MAX_TOMBSTONES: usize = 10_000;

/// The tables of [`Level::TRUST`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Trust {
    /// The entry that raised the federation to this level; 0 if it was founded at it.
    pub(crate) since: u64,
    /// The last changes of the voters, the oldest first.
    pub handovers: Vector<Handover>,
    /// The open motions that a voting owner has supported.
    pub(crate) motions: Vector<Pending>,
    /// The owners that are not endorsed yet.
    pub(crate) candidates: OrdMap<OwnerName, Candidate>,
    /// The readmitted owners, each with the member that may invite it.
    pub(crate) readmitted: OrdMap<OwnerName, MemberName>,
    /// The deleted workloads, each with the entry of its owner's command.
    pub(crate) tombstones: OrdMap<WorkloadKey, Generation>,
    /// The keys that seal Secrets, by id.
    pub(crate) circles: OrdMap<Digest, Arc<Circle>>,
    /// The last entry that may have changed the readers of a circle.
    pub(crate) readers_changed: u64,
    /// The last entry that took Secret values in clear out of the state. Each replica erases its
    /// older entries and snapshots.
    pub erase_up_to: u64,
}

/// An owner that is not endorsed yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Candidate {
    /// The owner that invited it, unless that has withdrawn its endorsement.
    pub(super) sponsor: Option<OwnerName>,
    /// The endorsed owner against whose bounds its members and invitations count.
    pub(super) patron: OwnerName,
}

impl State {
    /// Whether the entry at `index` is not from before the raise to [`Level::TRUST`].
    #[must_use]
    pub fn is_strict_at(&self, index: u64) -> bool {
        index >= self.trust.since
    }

    /// The voters whose seats exist.
    #[must_use]
    pub fn voter_keys(&self) -> Voters {
        self.voters
            .iter()
            .filter_map(|node| Some((*node, self.member_at(*node)?.1.key)))
            .collect()
    }

    /// Keeps a handover. Each verifier checks its signatures against its own roster.
    pub(super) fn hand_over(&mut self, handover: Handover) -> Result<(), Rejection> {
        let is_bounded = handover.voters.len() <= MAX_VOTERS
            && handover.signatures.len() <= MAX_SIGNATURES
            && handover
                .signatures
                .iter()
                .all(|it| it.links.len() <= MAX_LINKS);
        let message = self.federation.map_or_default(|it| handover.message(&it));
        let signers = signers(&handover.signatures, &message);
        let signed = self
            .voter_keys()
            .values()
            .filter(|key| signers.contains(key))
            .count();
        let is_carried =
            signed * 2 > self.voters.len() && handover.is_carried_by(&signers, &self.voter_keys());
        let is_new = self
            .trust
            .handovers
            .last()
            .is_none_or(|last| last.after <= handover.after);
        if !(is_bounded && is_carried && is_new) {
            return Err(Rejection::invalid(
                "a handover needs the signatures of most current voters and of each new voter",
            ));
        }
        // A change that was signed and never made leads nowhere.
        self.trust.handovers.retain(|it| it.after != handover.after);
        self.trust.handovers.push_back(handover);
        if self.trust.handovers.len() > MAX_HANDOVERS {
            self.trust.handovers.pop_front();
        }
        Ok(())
    }

    /// Replaces the key of a member. Its commands go on with their numbers.
    pub(super) fn rotate_key(&mut self, name: &MemberName, next: NextKey) -> Result<(), Rejection> {
        let mut member = self.member_mut(name)?.clone();
        let old = member.key;
        if old == next.key {
            return Ok(());
        }
        let message = rotation_message(&old, &next.key);
        if !old.verifies(&message, &next.by_old)
            || !next.key.verifies(&message, &next.by_new)
            || self.member_of(&next.key).is_some()
        {
            return Err(Rejection::invalid(
                "the next key must be unused, and both keys must sign the rotation",
            ));
        }
        check_recipient(&next.recipient)?;
        member.key = next.key;
        member.trust.recipient = Some(next.recipient.into());
        member.trust.links.insert(
            0,
            Link {
                key: old,
                signature: next.by_old,
            },
        );
        member.trust.links.truncate(MAX_LINKS);
        self.members.insert(name.clone(), member);
        // A thief of the old key may have made the rescue file.
        self.cancel_rescue(name);
        if let Some(numbers) = self.issuers.remove(&old) {
            self.issuers.insert(next.key, numbers);
        }
        Ok(())
    }

    /// Notes that the owner deleted a workload with the entry at `index`.
    pub(super) fn bury(&mut self, index: u64, key: &WorkloadKey) {
        if self.level < Level::TRUST {
            return;
        }
        let tombstones = &mut self.trust.tombstones;
        tombstones.insert(key.clone(), Generation(index));
        if tombstones.len() > MAX_TOMBSTONES {
            let mut ages: Vec<_> = tombstones
                .iter()
                .map(|(key, at)| (*at, key.clone()))
                .collect();
            ages.sort_unstable();
            for (_, key) in &ages[..MAX_TOMBSTONES / 10] {
                tombstones.remove(key);
            }
        }
    }

    /// Whether the owner deleted a workload that had generation `after`. Lower levels kept no
    /// tombstones.
    pub(crate) fn was_deleted(&self, key: &WorkloadKey, after: Generation) -> bool {
        let is_gone = self.workloads.get(key).is_none_or(|row| row.removed);
        is_gone
            && (after.0 < self.trust.since
                || self.trust.tombstones.get(key).is_some_and(|at| *at > after))
    }

    /// Has replicas erase their history if the row of `key`, which is about to go, has Secret
    /// values in clear.
    pub(super) fn erase_clear_values(&mut self, key: &WorkloadKey) {
        if self.level >= Level::TRUST
            && self
                .workloads
                .get(key)
                .is_some_and(|row| row.newest().has_clear_values())
        {
            self.trust.erase_up_to = self.index;
        }
    }
}
