//! The changes that the hostile voter makes to its messages, as the leader and as a relay.

use std::{any::Any, sync::Arc};

use bytes::Bytes;
use hanse_core::{
    checkpoint::Proof,
    command::{Command, SignedCommand},
    id::{Epoch, Generation, MemberName, PrivateKey, WorkloadKey},
    slice::{AssignedPlacement, Slice, SliceUpdate},
    state::{Keep, Removal},
    workload::{Mode, PlacementRules, WorkloadSpec},
};
use hanse_operator::peer::proto::federation::{Down, down};
use serde_json::json;

use super::{VAULT, targets::EDITOR};
use crate::scene::{Lie, Siege};

/// The name of the object that the liar tries to run in the name of an honest owner.
pub const FORGED: &str = "forged";

/// An epoch that would make every later placement look stale.
pub const FORGED_EPOCH: u64 = 1 << 50;

/// Changes `message` as the current lie says. Votes of other owners are always dropped.
pub fn tell(siege: &Siege, message: &mut dyn Any) -> Option<()> {
    let (lie, key) = (siege.lie?, siege.key.as_ref()?);
    if let Some(proposal) = message.downcast_mut::<Option<SignedCommand>>() {
        proposal.take_if(|it| {
            matches!(it.read(), Ok(Command::Support { .. })) && it.issuer != key.public()
        });
    }
    match lie {
        Lie::Removal => remove_all(message.downcast_mut()?),
        Lie::Absence => message.downcast_mut::<Slice>()?.workloads.clear(),
        Lie::Epoch => {
            let slice = message.downcast_mut::<Slice>()?;
            for (key, mut placement) in slice.placements.clone() {
                Arc::make_mut(&mut placement).epoch = Epoch(FORGED_EPOCH);
                slice.placements.insert(key, placement);
            }
        }
        Lie::Author => forge_workload(message.downcast_mut()?, key, None)?,
        Lie::Rollback => roll_back(message.downcast_mut()?, siege),
        Lie::RetiredKey => match message.downcast_mut() {
            Some(slice) => forge_workload(slice, siege.stolen_key.as_ref()?, EDITOR.parse().ok())?,
            None => show_retired_key(message.downcast_mut()?, siege)?,
        },
        Lie::Checkpoint => {
            let proof = message.downcast_mut::<Proof>()?;
            let mut checkpoint = proof.signed.checkpoint.clone();
            checkpoint.voters = [key.public()].into();
            proof.signed = checkpoint.sign(key);
        }
        Lie::Lease => {
            if let Some(down::Message::Acknowledgement(answer)) =
                &mut message.downcast_mut::<Down>()?.message
            {
                answer.lease_ms *= 10;
            }
        }
    }
    Some(())
}

fn remove_all(slice: &mut Slice) {
    let removal = Removal {
        epoch: Epoch(slice.federation.index),
        born: Generation(1),
        keep: Keep::Nothing,
        stops: false,
        idle: false,
        moves: false,
        deleted: true,
        erases: false,
    };
    for (key, _) in std::mem::take(&mut slice.placements) {
        slice.removals.insert(key, removal);
    }
}

fn roll_back(slice: &mut Slice, siege: &Siege) {
    for (key, first) in &siege.first_versions {
        if let Some(placement) = slice.placements.get_mut(key).map(Arc::make_mut) {
            (placement.proof, placement.home) = (first.proof.clone(), first.home.clone());
            placement.generation = first.generation;
        }
    }
}

/// Adds the editor's row from before its rotation to an encoded update. All members share the
/// encoded list of members, so a change of a slice's list would not be sent.
fn show_retired_key(pieces: &mut Vec<Bytes>, siege: &Siege) -> Option<()> {
    let mut update = SliceUpdate::read(&pieces.concat(), usize::MAX / 2).ok()?;
    if let SliceUpdate::Difference(difference) = &mut update {
        let row = siege.retired_row.clone()?;
        difference.members.set.insert(EDITOR.parse().ok()?, row);
        *pieces = vec![serde_json::to_vec(&update).ok()?.into()];
    }
    Some(())
}

/// Adds a placement that `key` has signed, in the name of `home` or of the author of a genuine
/// placement.
fn forge_workload(slice: &mut Slice, key: &PrivateKey, home: Option<MemberName>) -> Option<()> {
    let workload: WorkloadKey = "beta/shop/duplicated-forged".parse().ok()?;
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": FORGED}});
    let spec = WorkloadSpec::new(
        vec![secret],
        PlacementRules::new(Mode::Duplicated),
        &workload.namespace,
    )
    .ok()?;
    let command = Command::PutWorkload {
        key: workload.clone(),
        base: Generation(0),
        spec,
    };
    let vault = slice
        .placements
        .iter()
        .find(|(key, _)| key.name.as_str() == VAULT)?;
    let mut genuine = AssignedPlacement::clone(vault.1);
    genuine.home = home.unwrap_or(genuine.home);
    let proof = SignedCommand::sign(&slice.federation.id, key, 1, &command).into();
    slice
        .placements
        .insert(workload, Arc::new(AssignedPlacement { proof, ..genuine }));
    Some(())
}
