//! The keys that may sign for an owner. The leader names the author of a workload, and this member
//! asks for proof.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    command::SignedCommand,
    id::{MemberName, OwnerName, PublicKey, Signature, WorkloadKey},
    inquiry::{Answer, Question},
    mutation::{Mutation, is_on},
    slice::Slice,
    statement::Statement,
};
use tokio::{sync::Mutex, time::Instant};
use tracing::warn;

use crate::{
    identity::{KeptMembership, Membership},
    uplink::{Uncertified, Uplink},
};

/// For how long a certificate of a key covers new commands. A leader can hide a revocation or a
/// rotation for no longer.
const KEY_CERTIFIED_FOR: Duration = Duration::from_secs(5);

/// The last command of a workload that this member accepted.
#[derive(Clone, Copy)]
struct Accepted {
    issuer: PublicKey,
    signature: Signature,
    /// Whether most voters certified the command itself as the current version, and not only its
    /// key.
    was_current: bool,
}

/// The owners that this member has met.
pub struct Authors {
    membership: KeptMembership,
    uplink: Uplink,
    /// Held while the leader is asked who vouches for an author.
    asking: Mutex<()>,
    /// When each key was last certified for its owner.
    keys: parking_lot::Mutex<BTreeMap<(OwnerName, PublicKey), Instant>>,
    accepted: parking_lot::Mutex<BTreeMap<WorkloadKey, Accepted>>,
}

impl Authors {
    /// Starts with the authors in `membership`. The proof for a new author is requested through
    /// `uplink`.
    #[must_use]
    pub fn new(membership: KeptMembership, uplink: Uplink) -> Self {
        Self {
            membership,
            uplink,
            asking: Mutex::default(),
            keys: parking_lot::Mutex::default(),
            accepted: parking_lot::Mutex::default(),
        }
    }

    /// Takes over who the owners are that this member has not heard of.
    pub fn meet(&self, slice: &Slice) {
        self.note(|membership| membership.meet(slice));
    }

    /// Whether `proof`, which `home` signed, speaks for the owner of `workload`. `None` if no
    /// quorum answers now.
    ///
    /// A retired key may be stolen, and its thief can give a command any number. So its command
    /// counts only while most voters have exactly that command as the workload's current version.
    pub async fn accept(
        &self,
        slice: &Slice,
        workload: &WorkloadKey,
        home: &MemberName,
        proof: &SignedCommand,
    ) -> Option<bool> {
        let (owner, key) = (&workload.owner, proof.issuer);
        if !self.uplink.is_strict() {
            return self.know(slice, owner, (home, &key)).await;
        }
        let is_retired = slice
            .members
            .get(home)
            .is_none_or(|row| row.key != key || row.lease.is_revoked());
        let mut certified = Err(Uncertified::Refused);
        if !is_retired {
            certified = match self.accepted(workload, proof) {
                Some(_) => Ok(()),
                None => self.certify_key(owner, key).await,
            };
        }
        match certified {
            Ok(()) if self.accepted(workload, proof).is_none() => {
                self.keep(slice, workload, proof, false);
            }
            // The list of members is the leader's word, so a key that it shows as current may be
            // retired too.
            Err(Uncertified::Refused) => {
                certified = self.certify_command(slice, workload, proof).await;
            }
            Ok(()) | Err(Uncertified::Unanswered) => {}
        }
        (certified != Err(Uncertified::Unanswered)).then(|| certified.is_ok())
    }

    /// Checks with most voters that `key` speaks for `owner`, unless they have just confirmed that.
    #[doc(hidden)]
    pub async fn certify_key(&self, owner: &OwnerName, key: PublicKey) -> Result<(), Uncertified> {
        let row = (owner.clone(), key);
        let is_recent =
            |asked: &Instant| asked.elapsed() < KEY_CERTIFIED_FOR || is_on(Mutation::CheckRetired);
        let is_certified = || self.keys.lock().get(&row).is_some_and(is_recent);
        if is_certified() {
            return Ok(());
        }
        let _turn = self.asking.lock().await;
        if !is_certified() {
            let (owner, asked) = (owner.clone(), Instant::now());
            self.uplink
                .certify(Statement::Author { owner, key })
                .await?;
            let mut keys = self.keys.lock();
            keys.retain(|_, asked| is_recent(asked));
            keys.insert(row.clone(), asked);
        }
        Ok(())
    }

    /// Checks with most voters that `proof` is the current version of `workload`, unless they
    /// confirmed that after this member last accepted another version.
    #[doc(hidden)]
    pub async fn certify_command(
        &self,
        slice: &Slice,
        workload: &WorkloadKey,
        proof: &SignedCommand,
    ) -> Result<(), Uncertified> {
        if self
            .accepted(workload, proof)
            .is_some_and(|known| known.was_current)
        {
            return Ok(());
        }
        let statement = Statement::Current {
            workload: workload.clone(),
            signature: proof.signature,
        };
        self.uplink.certify(statement).await?;
        self.keep(slice, workload, proof, true);
        Ok(())
    }

    /// Forgets the certificate of a workload that leaves this member. The leader could send that
    /// version again after the next edit.
    #[doc(hidden)]
    pub fn forget(&self, workload: &WorkloadKey) {
        self.accepted.lock().remove(workload);
    }

    fn accepted(&self, workload: &WorkloadKey, proof: &SignedCommand) -> Option<Accepted> {
        let known = self.accepted.lock().get(workload).copied();
        known.filter(|known| (known.issuer, known.signature) == (proof.issuer, proof.signature))
    }

    fn keep(
        &self,
        slice: &Slice,
        workload: &WorkloadKey,
        proof: &SignedCommand,
        was_current: bool,
    ) {
        let mut accepted = self.accepted.lock();
        if accepted.len() > 2 * (slice.placements.len() + slice.workloads.len()) {
            accepted.retain(|key, _| {
                slice.placements.contains_key(key) || slice.workloads.contains_key(key)
            });
        }
        let known = Accepted {
            issuer: proof.issuer,
            signature: proof.signature,
            was_current,
        };
        accepted.insert(workload.clone(), known);
    }

    /// Whether `author`, who signed with the key `signer`, speaks for `owner`. For one that this
    /// member does not know, it asks the leader who vouches. `None` if that has no answer now.
    pub async fn know(
        &self,
        slice: &Slice,
        owner: &OwnerName,
        (author, signer): (&MemberName, &PublicKey),
    ) -> Option<bool> {
        let is_known = || {
            let owners = |it: &Membership| it.owners.know(owner, signer);
            self.membership.look(owners)
        };
        if is_known() {
            return Some(true);
        }
        // One after the other, because the next author is often the same.
        let _turn = self.asking.lock().await;
        self.meet(slice);
        if is_known() {
            return Some(true);
        }
        let leader = &slice.federation.leader;
        let question = Question::Vouch {
            member: author.clone(),
        };
        // Without a stream the question would wait, and hold up the rounds of others.
        let is_attached = self.uplink.standing().borrow().attached;
        let answer = is_attached.then(|| self.uplink.ask(question))?.await;
        let Ok(Answer::Vouched { vouchers }) = answer else {
            warn!(%author, %leader, "no response to the request for a workload author's vouchers");
            return None;
        };
        let mut accepted = Ok(());
        let federation = &slice.federation.id;
        self.note(|it| accepted = it.owners.accept(federation, owner, &vouchers))?;
        if let Err(error) = accepted {
            warn!(%author, %leader, %error, "the vouchers for a workload's author failed verification");
        }
        Some(is_known())
    }

    /// `None` if it could not be stored, and is as before.
    fn note(&self, change: impl FnOnce(&mut Membership)) -> Option<()> {
        let noted = self.membership.change(change);
        if let Err(error) = &noted {
            warn!(%error, "cannot store the verified authors of an owner");
        }
        noted.ok()
    }
}
