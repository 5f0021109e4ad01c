//! The objects that this process applied for a placement, so that an unchanged object needs no API
//! call.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    data::{Orders, Role},
    id::{Digest, Epoch, Generation},
    rollout::{Assignment, Restarts},
    slice::AssignedPlacement,
    workload::Share,
};
use tokio::time::Instant;

use crate::realize::objects::id::ObjectId;

/// The objects applied for one decision, each with the digest of the fields that Hanse applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Record {
    epoch: Epoch,
    generation: Generation,
    share: Share,
    role: Option<Role>,
    orders: Orders,
    rollout: Option<Box<Assignment>>,
    restarts: Option<Box<Restarts>>,
    pub(crate) objects: BTreeMap<ObjectId, Digest>,
    /// The jobs that Kueue starts and stops.
    pub(crate) under_kueue: BTreeSet<ObjectId>,
    /// Whether the namespace and the inventory are already prepared for this decision.
    pub(crate) prepared: bool,
    /// Objects that are no longer part of the workload and stay, each with the reason.
    pub(crate) left: Vec<String>,
    /// When the workload began to wait for a companion.
    pub(crate) awaits_since: Option<Instant>,
}

impl Record {
    /// The record of `placement` before any of its objects was applied.
    pub(crate) fn of(placement: &AssignedPlacement) -> Self {
        let mut orders = placement.orders.clone();
        // The tenure changes no object.
        orders.tenure = None;
        Self {
            epoch: placement.epoch,
            generation: placement.generation,
            share: placement.share.clone(),
            role: placement.role,
            orders,
            rollout: placement.rollout.clone(),
            restarts: placement.restarts.clone(),
            objects: BTreeMap::new(),
            under_kueue: BTreeSet::new(),
            prepared: false,
            left: Vec::new(),
            awaits_since: None,
        }
    }

    /// Whether the workload returns to this host after a time without a placement, as judged by a
    /// host that missed the removal or did not finish it. `applied` is the epoch in the inventory.
    /// `last` is the record of this process, which is erased by a removal, by a restart, and when
    /// the placement vanishes from the slice.
    pub(crate) fn is_return(
        last: Option<&Self>,
        applied: Epoch,
        placement: &AssignedPlacement,
    ) -> bool {
        // A new epoch with another share or generation is an ordinary change.
        applied != placement.epoch
            && last.is_none_or(|last| {
                last.generation == placement.generation && last.share == placement.share
            })
    }

    /// Returns this record if it belongs to the same decision as `wanted`; otherwise `wanted`,
    /// which has no objects yet.
    pub(crate) fn or(self, wanted: Self) -> Self {
        let decision = |record: &Self| (record.epoch, record.generation, record.role);
        if decision(&self) == decision(&wanted)
            && self.orders == wanted.orders
            && self.share == wanted.share
            && self.rollout == wanted.rollout
            && self.restarts == wanted.restarts
        {
            self
        } else {
            wanted
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::realize::fixture::Case;

    #[test]
    fn a_new_epoch_is_a_return_unless_an_edit_or_another_share_explains_it() {
        let manifest = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}});
        let placement = Case::of(manifest).placement;
        let (earlier, same) = (Epoch(3), Record::of(&placement));
        let edited = Record {
            generation: Generation(1),
            ..same.clone()
        };
        let resized = Record {
            share: [("*".parse().unwrap(), 9)].into_iter().collect(),
            ..same.clone()
        };
        let returns = [
            (None, earlier),
            (Some(&same), earlier),
            (None, placement.epoch),
            (Some(&edited), earlier),
            (Some(&resized), earlier),
        ]
        .map(|(last, applied)| Record::is_return(last, applied, &placement));
        assert_eq!(returns, [true, true, false, false, false]);
    }
}
