//! The commands that admit and revoke members, and renew and end their leases.

use std::{collections::BTreeSet, sync::Arc};

use super::{Invitation, Lease, Member, MemberTrust, Rejection, Seat, State, rows::Rescue};
use crate::{
    command::{Attributes, Newcomer, SignedCommand, admission_message},
    id::{Epoch, FederationId, Generation, MemberName, NodeId, OwnerName, PublicKey, Signature},
    level::Level,
    timings::Timings,
    voucher::Voucher,
};

/// The most invitations at once. Expired ones go when others need the room.
const MAX_INVITATIONS: usize = 1_000;

/// The most open invitations from one member, so that no member can use them all up.
const MAX_INVITATIONS_OF_ONE: usize = 100;

/// The longest time until an invitation expires, in milliseconds: 31 days. Operators issue them for
/// 30 at most, by their own clocks.
const LONGEST_INVITATION_MS: u64 = 31 * 24 * 60 * 60 * 1_000;

/// The longest time until the invitation of a rescue file expires: 366 days.
const LONGEST_RESCUE_MS: u64 = 366 * 24 * 60 * 60 * 1_000;

/// The node id of a founder: the index of the entry that makes it a voter is not known when it is
/// made, and index 1 is always the blank entry of the first term, which allocates nothing.
pub const FOUNDER_NODE: NodeId = NodeId(1);

impl State {
    pub(super) fn found(
        &mut self,
        index: u64,
        signed: &SignedCommand,
        federation: FederationId,
        founder: Newcomer,
        (timings, level): (Timings, Level),
    ) -> Result<(), Rejection> {
        if self.federation.is_some() {
            return Err(Rejection::AlreadyFounded);
        }
        own_key(signed, &founder)?;
        self.set_timings(index, timings)?;
        self.federation = Some(federation);
        self.level = level;
        self.enter(index, founder, None, None);
        Ok(())
    }

    pub(super) fn invite(
        &mut self,
        signed: &SignedCommand,
        sponsor: MemberName,
        invitation: PublicKey,
        owner: OwnerName,
        expires_ms: u64,
    ) -> Result<(), Rejection> {
        // A leader whose clock is ahead takes all of them for expired, and after its term they are
        // valid again.
        let is_full = self.invitations.len() >= MAX_INVITATIONS;
        if is_full || self.level < Level::CLOCK_OF_THE_LEADER {
            let now = self.time_ms;
            self.keep_invitations(|invitation| invitation.expires_ms > now);
        }
        // Every member can read the public half in the ledger. Issued again by another member, it
        // would change the newcomer's sponsor.
        if self.invitations.contains_key(&invitation) {
            return Err(Rejection::Invalid {
                reason: "`invitation` must be a new key: another invitation has this one".into(),
            });
        }
        if self.invitations.len() >= MAX_INVITATIONS {
            return Err(Rejection::TooMany {
                what: "open invitations".into(),
                most: MAX_INVITATIONS,
            });
        }
        let lasts_ms = expires_ms.saturating_sub(self.time_ms);
        let is_rescue = self.level >= Level::SOURCES
            && (LONGEST_INVITATION_MS + 1..=LONGEST_RESCUE_MS).contains(&lasts_ms)
            && self
                .members
                .get(&sponsor)
                .is_some_and(|row| row.owner == owner);
        if self.level >= Level::BOUNDED_INVITATIONS {
            self.check_invitations_of(&sponsor, expires_ms, is_rescue)?;
        }
        if is_rescue {
            self.cancel_rescue(&sponsor);
            self.member_mut(&sponsor)?.trust.rescue = Some(Rescue {
                invitation,
                expires_ms,
            });
        }
        let vouches = self.level >= Level::VOUCHERS
            && self
                .members
                .get(&sponsor)
                .is_some_and(|row| row.owner == owner);
        self.invitations.insert(
            invitation,
            Invitation {
                sponsor,
                owner,
                expires_ms,
                proof: vouches.then(|| Arc::new(signed.clone())),
                is_for_witness: false,
            },
        );
        Ok(())
    }

    pub(super) fn invite_witness(
        &mut self,
        signed: &SignedCommand,
        sponsor: MemberName,
        invitation: PublicKey,
        owner: OwnerName,
        expires_ms: u64,
    ) -> Result<(), Rejection> {
        self.check_invitations_of(&sponsor, expires_ms, false)?;
        self.invite(signed, sponsor, invitation, owner, expires_ms)?;
        if let Some(row) = self.invitations.get_mut(&invitation) {
            row.is_for_witness = true;
        }
        Ok(())
    }

    /// Makes the rescue file of `sponsor` useless.
    pub(super) fn cancel_rescue(&mut self, sponsor: &MemberName) {
        let row = self.members.get_mut(sponsor);
        if let Some(rescue) = row.and_then(|row| row.trust.rescue.take()) {
            self.invitations.remove(&rescue.invitation);
        }
    }

    /// Whether `sponsor` may issue one more invitation, until `expires_ms`.
    fn check_invitations_of(
        &self,
        sponsor: &MemberName,
        expires_ms: u64,
        is_rescue: bool,
    ) -> Result<(), Rejection> {
        let own = self
            .invitations
            .values()
            .filter(|it| it.sponsor == *sponsor && it.expires_ms > self.time_ms);
        if own.count() >= MAX_INVITATIONS_OF_ONE {
            return Err(Rejection::TooMany {
                what: "open invitations of one member".into(),
                most: MAX_INVITATIONS_OF_ONE,
            });
        }
        let patron =
            |name: &MemberName| self.members.get(name).map(|row| self.patron_of(&row.owner));
        let of_patron = self
            .invitations
            .values()
            .filter(|it| it.expires_ms > self.time_ms && patron(&it.sponsor) == patron(sponsor));
        if self.level >= Level::TRUST && of_patron.count() >= MAX_INVITATIONS / 2 {
            return Err(Rejection::TooMany {
                what: "open invitations of one owner and the owners that it invited".into(),
                most: MAX_INVITATIONS / 2,
            });
        }
        if expires_ms <= self.time_ms {
            return Err(Rejection::Invalid {
                reason: format!(
                    "`expiresMs` is {expires_ms}, and the clock of the leader shows {} already: one of the two clocks is wrong",
                    self.time_ms
                ),
            });
        }
        if expires_ms > self.time_ms.saturating_add(LONGEST_INVITATION_MS) && !is_rescue {
            return Err(Rejection::Invalid {
                reason: "`expiresMs` must be at most 31 days from now".into(),
            });
        }
        Ok(())
    }

    fn keep_invitations(&mut self, keeps: impl Fn(&Invitation) -> bool) {
        let invitations = self.invitations.iter();
        let kept = invitations.filter(|(_, invitation)| keeps(invitation));
        self.invitations = kept.map(|(key, row)| (*key, row.clone())).collect();
    }

    pub(super) fn admit(
        &mut self,
        index: u64,
        signed: &SignedCommand,
        invitation: PublicKey,
        newcomer: Newcomer,
        proof: &Signature,
    ) -> Result<(), Rejection> {
        own_key(signed, &newcomer)?;
        self.may_enter(invitation, &newcomer, proof)?;
        let used = self.invitations.remove(&invitation);
        let (sponsor, invite) = used.map(|used| (used.sponsor, used.proof)).unzip();
        let mut is_rescuer = false;
        if let Some(row) = sponsor
            .as_ref()
            .and_then(|sponsor| self.members.get_mut(sponsor))
        {
            let rescue = row
                .trust
                .rescue
                .take_if(|rescue| rescue.invitation == invitation);
            is_rescuer = rescue.is_some() || row.trust.is_rescuer && row.owner == newcomer.owner;
        }
        let voucher = invite.flatten().map(|invite| {
            let (invite, admit) = (SignedCommand::clone(&invite), signed.clone());
            Arc::new(Voucher { invite, admit })
        });
        let name = newcomer.name.clone();
        self.enter(index, newcomer, sponsor, voucher);
        if is_rescuer && self.level >= Level::NARROW_INVITATIONS {
            self.member_mut(&name)?.trust.is_rescuer = true;
        }
        Ok(())
    }

    /// [`Self::may_enter`] for a newcomer that is no witness, and so gets the keys to its owner's
    /// Secrets.
    pub fn may_enter_as_cluster(
        &self,
        invitation: PublicKey,
        newcomer: &Newcomer,
        proof: &Signature,
    ) -> Result<(), Rejection> {
        self.may_enter(invitation, newcomer, proof)?;
        if self
            .invitations
            .get(&invitation)
            .is_some_and(|row| row.is_for_witness)
        {
            return Err(Rejection::invalid(
                "the invitation admits only a witness: for a cluster, run `kubectl hanse invite` without --witness",
            ));
        }
        Ok(())
    }

    /// A rescue file is for an owner that cannot invite. At any other time, only a thief needs the
    /// file.
    fn check_rescue(&self, invitation: PublicKey, row: &Invitation) -> Result<(), Rejection> {
        let rescue = self
            .members
            .get(&row.sponsor)
            .and_then(|sponsor| sponsor.trust.rescue);
        if self.level < Level::NARROW_INVITATIONS
            || rescue.is_none_or(|rescue| rescue.invitation != invitation)
        {
            return Ok(());
        }
        let mut members = self.members.iter();
        match members
            .find(|(_, it)| it.owner == row.owner && !it.is_witness() && it.lease.is_held())
        {
            Some((name, _)) => Err(Rejection::invalid(format!(
                "a rescue file works only while no cluster of its owner has a lease: run `kubectl hanse invite` in {name}, or stop its operators"
            ))),
            None => Ok(()),
        }
    }

    /// Everything that must hold of a newcomer. Also asked before a command is proposed, so that a
    /// stranger is refused without an entry in the log.
    pub fn may_enter(
        &self,
        invitation: PublicKey,
        newcomer: &Newcomer,
        proof: &Signature,
    ) -> Result<(), Rejection> {
        let federation = self.federation.ok_or_else(|| Rejection::NotFound {
            what: "federation".into(),
        })?;
        let row = self
            .invitations
            .get(&invitation)
            .ok_or(Rejection::UnknownInvitation)?;
        if row.expires_ms <= self.time_ms {
            return Err(Rejection::ExpiredInvitation);
        }
        if row.owner != newcomer.owner {
            return Err(Rejection::InvitedAnother {
                invited: row.owner.clone(),
                given: newcomer.owner.clone(),
            });
        }
        self.may_vouch(row, newcomer)?;
        self.check_members(&newcomer.owner, &row.sponsor)?;
        if !invitation.verifies(&admission_message(&federation, newcomer), proof) {
            return Err(Rejection::Unverified {
                reason: "the invitation does not cover this newcomer".into(),
            });
        }
        self.check_rescue(invitation, row)?;
        if let Some((name, _)) = self.member_of(&newcomer.key) {
            return Err(Rejection::Invalid {
                reason: format!(
                    "the newcomer's key is that of member '{name}'; start it with an empty data directory"
                ),
            });
        }
        if self.members.contains_key(&newcomer.name) {
            return Err(Rejection::NameTaken {
                name: newcomer.name.clone(),
            });
        }
        Ok(())
    }

    /// Two invitations may be open for a new owner. With the first that is used the owner enters,
    /// and from then on only its own members may invite for it: the other invitation would let a
    /// stranger act in its name.
    fn may_vouch(&self, invitation: &Invitation, newcomer: &Newcomer) -> Result<(), Rejection> {
        let sponsor = self.members.get(&invitation.sponsor);
        if sponsor.is_some_and(|sponsor| sponsor.owner == newcomer.owner)
            || self.may_bring(&invitation.sponsor, &newcomer.owner)
        {
            return Ok(());
        }
        Err(Rejection::NotPermitted {
            what: format!("an admission for owner '{}'", newcomer.owner),
            by: "invitation of its own members, because it is in the federation already".into(),
        })
    }

    /// Whether `sponsor` may invite the first cluster of `owner`.
    pub(super) fn may_bring(&self, sponsor: &MemberName, owner: &OwnerName) -> bool {
        !self.is_known_owner(owner) || self.trust.readmitted.get(owner) == Some(sponsor)
    }

    fn enter(
        &mut self,
        index: u64,
        Newcomer { name, owner, key }: Newcomer,
        sponsor: Option<MemberName>,
        voucher: Option<Arc<Voucher>>,
    ) {
        // A founder votes from the start, at the level that it chose: it is the first
        // configuration.
        let (seat, level) = match sponsor {
            None => {
                let address = String::new();
                let node = FOUNDER_NODE;
                (Some(Seat { node, address }), self.level)
            }
            Some(_) => (None, Level::FIRST),
        };
        let unendorsed = self.receive_owner(&owner, sponsor.as_ref());
        let member = Member {
            zones: crate::zone::Zones::default(),
            gateway: None,
            hard_stopped: None,
            trust: MemberTrust {
                unendorsed,
                ..MemberTrust::default()
            },
            owner,
            key,
            sponsor,
            voucher,
            attributes: Attributes::default(),
            version: String::new(),
            memory: 0,
            level,
            grants: Arc::default(),
            kinds: None,
            versions: None,
            forbidden_kinds: None,
            seat,
            lease: Lease::Held {
                epoch: Epoch(index),
            },
            generation: Generation(index),
        };
        self.members.insert(name.clone(), member);
        self.apply_rules_to(index, &name);
    }

    pub(super) fn revoke(&mut self, index: u64, name: &MemberName) -> Result<(), Rejection> {
        let mut voters = self
            .members
            .iter()
            .filter(|(_, row)| !row.lease.is_revoked() && self.is_voter(row));
        let last = voters.next().is_some_and(|(voter, _)| voter == name) && voters.next().is_none();
        let member = self.member_mut(name)?;
        if member.lease.is_revoked() {
            return Ok(());
        }
        if last {
            return Err(Rejection::Invalid {
                reason: format!(
                    "'{name}' is the last voter, and without one nothing can be decided any more: let another member vote first"
                ),
            });
        }
        let fenced = member.lease.is_fenced();
        member.lease = Lease::Revoked {
            epoch: Epoch(index),
            fenced,
        };
        member.generation = Generation(index);
        // Its row stays, and its grants and kinds are never read again.
        (member.grants, member.kinds, member.versions) = (Arc::default(), None, None);
        member.forbidden_kinds = None;
        member.trust.recipient = None;
        self.keep_invitations(|invitation| invitation.sponsor != *name);
        self.standards.votes.remove(name);
        self.withdraw_quotas(name);
        self.follow_member(index, name);
        self.release_revoked(name);
        Ok(())
    }

    pub(super) fn expire_leases(
        &mut self,
        index: u64,
        leases: &BTreeSet<(MemberName, Epoch)>,
    ) -> Result<(), Rejection> {
        self.change_leases(index, leases, |lease| match lease {
            Lease::Held { .. } => Some(Lease::Lost {
                epoch: Epoch(index),
                fenced: false,
            }),
            Lease::Lost { .. } | Lease::Revoked { .. } => None,
        });
        Ok(())
    }

    pub(super) fn renew_leases(
        &mut self,
        index: u64,
        leases: &BTreeSet<(MemberName, Epoch)>,
    ) -> Result<(), Rejection> {
        self.change_leases(index, leases, |lease| match lease {
            Lease::Lost { .. } => Some(Lease::Held {
                epoch: Epoch(index),
            }),
            Lease::Held { .. } | Lease::Revoked { .. } => None,
        });
        Ok(())
    }

    pub(super) fn fence(
        &mut self,
        index: u64,
        leases: &BTreeSet<(MemberName, Epoch)>,
    ) -> Result<(), Rejection> {
        self.change_leases(index, leases, |lease| match lease {
            Lease::Lost {
                epoch,
                fenced: false,
            } => Some(Lease::Lost {
                epoch,
                fenced: true,
            }),
            Lease::Revoked {
                epoch,
                fenced: false,
            } => Some(Lease::Revoked {
                epoch,
                fenced: true,
            }),
            Lease::Held { .. } | Lease::Lost { .. } | Lease::Revoked { .. } => None,
        });
        for (name, _) in leases {
            self.release_revoked(name);
        }
        Ok(())
    }

    /// Changes the leases that are still the ones the leader spoke of.
    fn change_leases(
        &mut self,
        index: u64,
        leases: &BTreeSet<(MemberName, Epoch)>,
        change: impl Fn(Lease) -> Option<Lease>,
    ) {
        for (name, epoch) in leases {
            let Some(member) = self.members.get_mut(name) else {
                continue;
            };
            if member.lease.epoch() != *epoch {
                continue;
            }
            if let Some(lease) = change(member.lease) {
                member.lease = lease;
                member.generation = Generation(index);
                self.follow_member(index, name);
            }
        }
    }

    pub(super) fn member_mut(&mut self, name: &MemberName) -> Result<&mut Member, Rejection> {
        self.members
            .get_mut(name)
            .ok_or_else(|| Rejection::NotFound {
                what: format!("member '{name}'"),
            })
    }
}

fn own_key(signed: &SignedCommand, newcomer: &Newcomer) -> Result<(), Rejection> {
    if newcomer.key == signed.issuer {
        return Ok(());
    }
    Err(Rejection::NotPermitted {
        what: "an admission".into(),
        by: "the newcomer's own key".into(),
    })
}

impl State {
    /// The vouchers that lead from the first member of an owner to `member`, the oldest first: at
    /// most as many as the owner has members.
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
