//! Gathers the inputs of a placement's verification, and asks the voters to certify the facts for
//! which the leader alone is not trusted.

use hanse_core::{
    command::{Command, SignedCommand},
    id::{Epoch, WorkloadKey},
    slice::{AssignedPlacement, Slice},
    statement::Statement,
    workload::Sealed,
};
use hanse_operator_member::{
    seal::{Circles, SealError},
    uplink::Uncertified,
};
use tracing::debug;

use super::{
    build::verify::{Verified, VerifyInputs},
    stores::Stores,
};

pub(super) struct Inputs<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) circles: Circles,
}

impl Inputs<'_> {
    /// The inputs for verifying a placement. `None` while this cluster's terms are missing, or a
    /// request for the proof of a new author or for the key of a circle is unanswered.
    pub(super) async fn dereference<'a>(
        &'a self,
        slice: &'a Slice,
        key: &'a WorkloadKey,
        placement: &'a AssignedPlacement,
    ) -> Option<VerifyInputs<'a>> {
        let authors = self.stores.authors;
        let knows_author = authors
            .accept(slice, key, &placement.home, &placement.proof)
            .await?;
        let (mut values, mut data_password) = (None, String::new());
        if let Some(sealed) = sealed_in(&placement.proof).filter(|_| knows_author) {
            values = Some(self.circles.open(key, &sealed).await);
            if placement.role.is_some()
                && let Ok(circle) = self.circles.key(sealed.circle).await
            {
                data_password = circle.data_password(key);
            }
        }
        if values == Some(Err(SealError::Unanswered)) {
            return None;
        }
        Some(VerifyInputs {
            is_trial: false,
            slice,
            key,
            placement,
            knows_author,
            values,
            data_password,
            fence_key: self.stores.uplink.fence_key(),
            member: &self.stores.cluster.member,
            owner: &self.stores.cluster.owner,
            inventory: self.stores.inventories.get(key),
            grants: self.stores.terms.grants.borrow().clone()?,
            attributes: self.stores.terms.attributes.borrow().clone()?,
            fence: self.stores.cluster.fence.as_ref(),
            assigns_users: self.stores.cluster.assigns_users,
        })
    }

    /// Whether the version needs no certificate, or has one. An edit can be newer than the slice of
    /// an honest leader too, so `false` means retry, not refusal.
    pub(super) async fn may_apply_version(&self, slice: &Slice, verified: &Verified<'_>) -> bool {
        if !verified.needs_current_version() {
            return true;
        }
        let (key, proof) = (verified.key(), &verified.placement().proof);
        let certified = self.stores.authors.certify_command(slice, key, proof).await;
        if let Err(why) = certified {
            debug!(workload = %key, %why, "a version waits until it is certified as the current version");
        }
        certified.is_ok()
    }

    /// Whether the host's revision needs no certificate, or has one. A verdict can be newer than
    /// the slice of an honest leader, so `false` means retry, not refusal.
    pub(super) async fn may_apply_revision(&self, verified: &Verified<'_>) -> bool {
        let Some(assignment) = verified.uncertified_assignment() else {
            return true;
        };
        let statement = Statement::Revision {
            workload: verified.key().clone(),
            host: self.stores.cluster.member.clone(),
            assignment,
        };
        let certified = self.stores.uplink.certify(statement).await;
        if let Err(why) = &certified {
            debug!(workload = %verified.key(), %why, "a revision waits until it is certified");
        }
        certified.is_ok()
    }

    /// Lowers the applied epoch to `epoch` if most voters confirm it: an earlier leader forged the
    /// higher epoch. Returns `false` if the voters did not answer.
    pub(super) async fn undo_forged_epoch(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        epoch: Epoch,
    ) -> bool {
        let inventories = self.stores.inventories;
        let applied = inventories.read(key, |inventory| inventory.epoch_in(&slice.federation.id));
        if applied <= Some(epoch) || !self.stores.uplink.is_strict() {
            return true;
        }
        let statement = Statement::Epoch {
            workload: key.clone(),
            host: self.stores.cluster.member.clone(),
            epoch,
        };
        let certified = self.stores.uplink.certify(statement).await;
        if certified.is_ok()
            && let Some(inventory) = inventories.lock().get_mut(key)
        {
            inventory.epoch = epoch;
        }
        certified != Err(Uncertified::Unanswered)
    }
}

/// The ciphertext in a command, unverified.
fn sealed_in(proof: &SignedCommand) -> Option<Box<Sealed>> {
    // Searching the text is far cheaper than parsing it.
    match proof
        .body
        .contains(r#""ciphertext""#)
        .then(|| proof.read())?
        .ok()?
    {
        Command::PutWorkload { spec, .. } | Command::Try { spec, .. } => {
            spec.sealed.filter(|sealed| **sealed != Sealed::WITHHELD)
        }
        _ => None,
    }
}
