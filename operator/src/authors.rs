//! Who may speak for an owner. The leader says who the author of a workload is; this member asks for proof.

use std::collections::BTreeMap;

use hanse_core::{
    command::SignedCommand,
    id::{MemberName, OwnerName, PublicKey, Signature, WorkloadKey},
    inquiry::{Answer, Question},
    slice::Slice,
    statement::Statement,
};
use tokio::sync::Mutex;
use tracing::warn;

use crate::{
    identity::{KeptMembership, Membership},
    uplink::{Uncertified, Uplink},
};

/// The owners that this member has met.
pub struct Authors {
    membership: KeptMembership,
    uplink: Uplink,
    /// Held while the leader is asked who vouches for an author.
    asking: Mutex<()>,
    /// The last certified command of each workload whose signer is revoked or has rotated its key.
    inherited: parking_lot::Mutex<BTreeMap<WorkloadKey, Signature>>,
}

impl Authors {
    /// Those in `membership`. Who is new is asked for through `uplink`.
    #[must_use]
    pub fn new(membership: KeptMembership, uplink: Uplink) -> Self {
        Self {
            membership,
            uplink,
            asking: Mutex::default(),
            inherited: parking_lot::Mutex::default(),
        }
    }

    /// Takes over who the owners are that this member has not heard of.
    pub fn meet(&self, slice: &Slice) {
        self.note(|membership| membership.meet(slice));
    }

    /// Whether `proof`, which `home` signed, speaks for the owner of `workload`. `None` if no quorum answers now.
    ///
    /// A retired key may be stolen, and its thief can give a command any number. So its command counts only while most voters have
    /// exactly that command as the workload's current version.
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
        let certified = if is_retired {
            self.certify_command(slice, workload, proof).await
        } else {
            self.certify_key(owner, key).await
        };
        (certified != Err(Uncertified::Unanswered)).then(|| certified.is_ok())
    }

    /// Checks with most voters that `key` speaks for `owner`, unless this member knows that already.
    pub(crate) async fn certify_key(
        &self,
        owner: &OwnerName,
        key: PublicKey,
    ) -> Result<(), Uncertified> {
        let is_known = || self.membership.look(|it| it.owners.know(owner, &key));
        if is_known() {
            return Ok(());
        }
        let _turn = self.asking.lock().await;
        if !is_known() {
            self.uplink
                .certify(Statement::Author {
                    owner: owner.clone(),
                    key,
                })
                .await?;
            self.note(|it| it.owners.certified(owner, key));
        }
        Ok(())
    }

    async fn certify_command(
        &self,
        slice: &Slice,
        workload: &WorkloadKey,
        proof: &SignedCommand,
    ) -> Result<(), Uncertified> {
        let signature = proof.signature;
        if self.inherited.lock().get(workload) == Some(&signature) {
            return Ok(());
        }
        self.uplink
            .certify(Statement::Current {
                workload: workload.clone(),
                signature,
            })
            .await?;
        let mut inherited = self.inherited.lock();
        if inherited.len() > 2 * (slice.placements.len() + slice.workloads.len()) {
            inherited.clear();
        }
        inherited.insert(workload.clone(), signature);
        Ok(())
    }

    /// Whether `author`, who signed with the key `signer`, speaks for `owner`. For one that this member does not know, it asks the leader who
    /// vouches. `None` if that has no answer now.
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
