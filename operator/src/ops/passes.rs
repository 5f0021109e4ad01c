//! Tells the fences of this cluster's pods whether their workloads may run ([`hanse_core::fence`]).

use hanse_core::{
    data::Role,
    fence::{Pass, Question},
    id::{PrivateKey, PublicKey, WorkloadKey},
    slice::Slice,
};
use tokio::time::Instant;

use crate::uplink::Uplink;

/// What an answer needs. Every operator of the member can give one: each holds the member's lease.
#[derive(Clone)]
pub struct Passes {
    key: PrivateKey,
    uplink: Uplink,
}

impl Passes {
    /// Passes by the member with `key`.
    #[must_use]
    pub fn new(key: &PrivateKey, uplink: &Uplink) -> Self {
        let (key, uplink) = (key.clone(), uplink.clone());
        Self { key, uplink }
    }

    /// The pass of a workload, or why it has none.
    pub(super) fn of(&self, question: &Question) -> Result<Pass, &'static str> {
        let slice = self.uplink.slice().borrow().clone();
        let own = self.key.public();
        let is_here = slice.is_some_and(|slice| may_run(&slice, &own, &question.workload));
        if !is_here {
            return Err("this workload has no place in this member");
        }
        let ends = self.uplink.standing().borrow().lease_ends;
        let left = ends.map(|ends| ends.saturating_duration_since(Instant::now()));
        match left.filter(|left| !left.is_zero()) {
            Some(left) => Ok(Pass::sign(&self.key, question, left)),
            None => Err("this operator does not hold the lease of its member"),
        }
    }
}

/// Whether a copy of a workload may run in the member with the key `own` while that holds its lease.
///
/// It may until it is removed: the host ends it in its order and with its grace period. A `Single` is placed elsewhere only when this host
/// has confirmed the removal, or is fenced. It is never fenced during a lease, so no other copy runs if the removal was decided in the
/// lease that it holds now. After a loss and a return the lease is newer than the removal, and another copy may run.
fn may_run(slice: &Slice, own: &PublicKey, workload: &WorkloadKey) -> bool {
    if let Some(placement) = slice.placements.get(workload) {
        // A standby runs nothing, except a database that follows or hands over. No successor starts before its source has confirmed that
        // it takes no writes, or has lost its lease.
        return !placement.prepared
            || matches!(placement.role, Some(Role::Source | Role::Follower { .. }));
    }
    // Nothing waits for a host that had only the objects ready.
    let removal = slice.removals.get(workload).filter(|it| !it.idle);
    let mut members = slice.members.values();
    let lease = members.find(|row| row.key == *own).map(|row| row.lease);
    let is_of_lease = removal
        .zip(lease)
        .is_some_and(|(removal, lease)| lease.is_held() && removal.epoch > lease.epoch());
    // In a ledger that went on without most of its voters, a host may have to remove what was placed elsewhere long before.
    is_of_lease && slice.federation.succession.is_none()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, sync::Arc};

    use hanse_core::{
        command::{Command, SignedCommand},
        id::{Epoch, FederationId, Generation, MemberName},
        slice::AssignedPlacement,
        state::{Lease, Succession},
        workload::Share,
    };
    use serde_json::{Value, json};

    use super::*;
    use crate::observe::fixture::slice;

    fn key() -> PrivateKey {
        PrivateKey::from_seed(&[1; 32])
    }

    fn web() -> WorkloadKey {
        "acme/shop/web".parse().unwrap()
    }

    fn may_run_in(slice: &Slice) -> bool {
        may_run(slice, &key().public(), &web())
    }

    #[test]
    fn what_is_placed_may_run_and_what_is_only_ready_may_not() {
        let may_run = |prepared| {
            let command = Command::Stray { workload: web() };
            let placement = AssignedPlacement {
                share: Share::default(),
                epoch: Epoch(7),
                prepared,
                generation: Generation(3),
                proof: Arc::new(SignedCommand::sign(
                    &FederationId([0; 16]),
                    &key(),
                    1,
                    &command,
                )),
                home: "acme-1".parse().unwrap(),
                completed: BTreeMap::new(),
                failed: BTreeMap::new(),
                rollout: None,
                restarts: None,
                role: None,
                orders: hanse_core::data::Orders::default(),
            };
            let mut slice = slice("acme", "acme-1", 20);
            slice.placements.insert(web(), Arc::new(placement));
            may_run_in(&slice)
        };
        assert!(may_run(false));
        assert!(!may_run(true));
        assert!(!may_run_in(&slice("acme", "acme-1", 20)));
    }

    /// A slice whose member holds a lease since entry 10, with this removal.
    fn removing(removal: Value) -> Slice {
        let mut slice = slice("acme", "acme-1", 20);
        set_lease(&mut slice, Lease::Held { epoch: Epoch(10) });
        let removal = serde_json::from_value(removal).unwrap();
        slice.removals.insert(web(), removal);
        slice
    }

    fn set_lease(slice: &mut Slice, lease: Lease) {
        let name: MemberName = "acme-1".parse().unwrap();
        Arc::make_mut(&mut slice.members[&name]).lease = lease;
    }

    #[test]
    fn what_is_removed_runs_until_it_is_gone_unless_another_copy_may_run() {
        let mut slice = removing(json!({"epoch": 11}));
        assert!(may_run_in(&slice));
        assert!(!may_run_in(&removing(json!({"epoch": 9}))));
        assert!(!may_run_in(&removing(json!({"epoch": 11, "idle": true}))));
        slice.federation.succession = Some(Succession {
            index: 5,
            by: key().public(),
            lacks: 3,
        });
        assert!(!may_run_in(&slice));
        slice.federation.succession = None;
        let lost = Lease::Lost {
            epoch: Epoch(10),
            fenced: false,
        };
        set_lease(&mut slice, lost);
        assert!(!may_run_in(&slice));
    }
}
