//! The changes that a leader makes to the revisions in its slices.

use std::sync::Arc;

use hanse_core::{
    command::Command,
    rollout::Assignment,
    slice::{AssignedPlacement, Slice},
};

use crate::scene::{RolloutLie, RolloutLies};

/// Changes the placements of `slice` as the current lie says, and counts those that become false.
pub fn tell(lies: &mut RolloutLies, slice: &mut Slice) {
    let Some(lie) = lies.current else {
        return;
    };
    for (key, mut placement) in slice.placements.clone() {
        let forged = forge(lie, &placement).map(Box::new);
        if forged != placement.rollout {
            lies.told += 1;
            Arc::make_mut(&mut placement).rollout = forged;
            slice.placements.insert(key, placement);
        }
    }
}

/// It names only revisions that the author has signed, because a host refuses any other revision
/// without asking the voters.
fn forge(lie: RolloutLie, placement: &AssignedPlacement) -> Option<Assignment> {
    let mut assignment = *placement.rollout.as_deref()?;
    match lie {
        RolloutLie::Promotion => {
            if let Ok(Command::PutWorkload { spec, .. }) = placement.proof.read() {
                assignment.revision = spec.revision();
            }
            Some(assignment)
        }
        RolloutLie::Omission => None,
        RolloutLie::Reversal => Some(Assignment::settled(assignment.stable)),
    }
}
