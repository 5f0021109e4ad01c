//! The rules by which owners endorse, expel and readmit an owner.

use std::collections::BTreeSet;

use super::{Rejection, State, trust::Candidate};
use crate::{
    governance::{Action, Motion, Pending},
    id::{Generation, MemberName, OwnerName},
    level::Level,
};

/// The most open motions that one owner supports.
const MAX_SUPPORTED: usize = 8;

/// The most open motions that members are shown: all that seven voting owners can support, and some
/// new owners.
const MAX_SHOWN: usize = 64;

impl State {
    /// The owner of each voter that is not revoked.
    fn votes(&self) -> impl Iterator<Item = &OwnerName> {
        let voters = self.voters.iter().filter_map(|node| self.member_at(*node));
        voters
            .filter(|(_, row)| !row.lease.is_revoked())
            .map(|(_, row)| &row.owner)
    }

    /// Whether `owner` has a voter.
    #[must_use]
    pub fn is_voting(&self, owner: &OwnerName) -> bool {
        self.votes().any(|it| it == owner)
    }

    /// Whether more than half of the voters are members of `owner`.
    #[must_use]
    pub fn has_most_votes(&self, owner: &OwnerName) -> bool {
        self.votes().filter(|it| *it == owner).count() * 2 > self.voters.len()
    }

    /// Whether `owner` has a member that is not revoked.
    #[must_use]
    pub fn has_members(&self, owner: &OwnerName) -> bool {
        self.members
            .values()
            .any(|row| row.owner == *owner && !row.lease.is_revoked())
    }

    /// Whether `supporters` pass a motion about `subject`: they are most voting owners, or they are
    /// all other voting owners and have most voters.
    #[must_use]
    pub fn passes(&self, subject: &OwnerName, supporters: &BTreeSet<OwnerName>) -> bool {
        let voting: BTreeSet<_> = self.votes().collect();
        let has_most_votes =
            self.votes().filter(|it| supporters.contains(*it)).count() * 2 > self.voters.len();
        let all_others_agree = voting
            .iter()
            .all(|it| *it == subject || supporters.contains(*it));
        self.are_most_owners(supporters) || has_most_votes && all_others_agree
    }

    /// Whether `supporters` are most voting owners.
    pub(super) fn are_most_owners(&self, supporters: &BTreeSet<OwnerName>) -> bool {
        let voting: BTreeSet<_> = self.votes().collect();
        let ayes = voting.iter().filter(|owner| supporters.contains(**owner));
        // A voter that was just revoked, or lost its volume, does not lower the majority.
        let vacant = self.voters.len() - self.votes().count();
        ayes.count() * 2 > voting.len() + vacant
    }

    /// The owners that support `motion`. An invitation counts as its sponsor's endorsement.
    #[must_use]
    pub fn supporters(&self, motion: &Motion) -> BTreeSet<OwnerName> {
        let pending = self.trust.motions.iter().find(|it| it.motion == *motion);
        let mut supporters = pending.map_or_default(|it| it.supporters.clone());
        if motion.action == Action::Endorse {
            supporters.extend(
                self.trust
                    .candidates
                    .get(&motion.owner)
                    .and_then(|it| it.sponsor.clone()),
            );
        }
        supporters
    }

    /// The open motions, the gravest first.
    pub(crate) fn pending_motions(&self) -> Vec<Pending> {
        let candidates = self.trust.candidates.keys().map(|owner| Motion {
            action: Action::Endorse,
            owner: owner.clone(),
        });
        let supported = self.trust.motions.iter().map(|it| it.motion.clone());
        let motions: BTreeSet<_> = supported.chain(candidates).take(MAX_SHOWN).collect();
        motions
            .into_iter()
            .map(|motion| Pending {
                supporters: self.supporters(&motion),
                motion,
            })
            .collect()
    }

    /// The endorsed owner against whose bounds `owner` counts.
    pub(super) fn patron_of<'a>(&'a self, owner: &'a OwnerName) -> &'a OwnerName {
        self.trust
            .candidates
            .get(owner)
            .map_or(owner, |it| &it.patron)
    }

    /// Notes the owner of a newcomer before its row exists. Returns whether the owner lacks
    /// endorsements.
    pub(super) fn receive_owner(
        &mut self,
        owner: &OwnerName,
        sponsor: Option<&MemberName>,
    ) -> bool {
        self.trust.readmitted.remove(owner);
        let sponsor = sponsor
            .and_then(|it| self.members.get(it))
            .map(|row| row.owner.clone());
        if let Some(sponsor) = sponsor
            && self.level >= Level::TRUST
            && !self.is_known_owner(owner)
            && !self.passes(owner, &[sponsor.clone()].into())
        {
            let patron = self.patron_of(&sponsor).clone();
            self.trust.candidates.insert(
                owner.clone(),
                Candidate {
                    sponsor: Some(sponsor),
                    patron,
                },
            );
        }
        self.trust.candidates.contains_key(owner)
    }

    pub(super) fn support(
        &mut self,
        index: u64,
        issuer: &MemberName,
        motion: Motion,
    ) -> Result<(), Rejection> {
        self.check_motion(&motion)?;
        let is_decided = match &motion.action {
            Action::Endorse => !self.trust.candidates.contains_key(&motion.owner),
            Action::Expel => {
                !self.has_members(&motion.owner)
                    && !self.trust.readmitted.contains_key(&motion.owner)
            }
            Action::Readmit(sponsor) => self.trust.readmitted.get(&motion.owner) == Some(sponsor),
        };
        if is_decided {
            return Ok(());
        }
        let supporter = self.member_mut(issuer)?.owner.clone();
        let mut supporters = self.supporters(&motion);
        let is_new = supporters.insert(supporter.clone());
        if self.passes(&motion.owner, &supporters) {
            return self.enact(index, motion);
        }
        if is_new
            && self
                .trust
                .motions
                .iter()
                .filter(|it| it.supporters.contains(&supporter))
                .count()
                >= MAX_SUPPORTED
        {
            return Err(Rejection::TooMany {
                what: "open requests of one owner".into(),
                most: MAX_SUPPORTED,
            });
        }
        self.trust.motions.retain(|it| it.motion != motion);
        self.trust.motions.push_back(Pending { motion, supporters });
        Ok(())
    }

    pub(super) fn withdraw(
        &mut self,
        issuer: &MemberName,
        motion: &Motion,
    ) -> Result<(), Rejection> {
        let supporter = self.member_mut(issuer)?.owner.clone();
        let is_meant =
            |it: &Motion| it.owner == motion.owner && it.action.verb() == motion.action.verb();
        for pending in self
            .trust
            .motions
            .iter_mut()
            .filter(|it| is_meant(&it.motion))
        {
            pending.supporters.remove(&supporter);
        }
        self.trust.motions.retain(|it| !it.supporters.is_empty());
        if motion.action == Action::Endorse
            && let Some(candidate) = self.trust.candidates.get_mut(&motion.owner)
        {
            candidate.sponsor.take_if(|it| *it == supporter);
        }
        Ok(())
    }

    fn check_motion(&self, Motion { action, owner }: &Motion) -> Result<(), Rejection> {
        if !self.is_known_owner(owner) {
            return Err(Rejection::NotFound {
                what: format!("owner '{owner}'"),
            });
        }
        if *action != Action::Endorse && self.has_most_votes(owner) {
            return Err(Rejection::invalid(format!(
                "owner '{owner}' has most voters, and no quorum would be left without them: see `kubectl hanse recover`"
            )));
        }
        let Action::Readmit(sponsor) = action else {
            return Ok(());
        };
        if self
            .members
            .get(sponsor)
            .is_none_or(|row| row.lease.is_revoked() || row.owner == *owner)
        {
            return Err(Rejection::invalid(format!(
                "'{sponsor}' must be a member of another owner than '{owner}'"
            )));
        }
        match self
            .members
            .iter()
            .find(|(_, row)| row.owner == *owner && row.lease.is_held())
        {
            Some((name, _)) => Err(Rejection::invalid(format!(
                "member '{name}' of owner '{owner}' is alive: invite from there, or expel the owner first if its key was stolen"
            ))),
            None => Ok(()),
        }
    }

    fn enact(&mut self, index: u64, motion: Motion) -> Result<(), Rejection> {
        let members = self
            .members
            .iter()
            .filter(|(_, row)| row.owner == motion.owner);
        let members: Vec<_> = members.map(|(name, _)| name.clone()).collect();
        for name in &members {
            if motion.action == Action::Endorse {
                let member = self.member_mut(name)?;
                member.trust.unendorsed = false;
                member.generation = Generation(index);
            } else {
                self.revoke(index, name)?;
            }
        }
        self.trust.motions.retain(|it| {
            it.motion != motion
                && (motion.action == Action::Endorse || it.motion.owner != motion.owner)
        });
        self.trust.candidates.remove(&motion.owner);
        self.trust.readmitted.remove(&motion.owner);
        if motion.action != Action::Endorse {
            for pending in &mut self.trust.motions {
                pending.supporters.remove(&motion.owner);
            }
            self.trust.motions.retain(|it| !it.supporters.is_empty());
        }
        if let Action::Readmit(sponsor) = motion.action {
            self.trust.readmitted.insert(motion.owner, sponsor);
        }
        Ok(())
    }
}
