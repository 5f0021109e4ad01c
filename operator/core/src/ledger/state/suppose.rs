//! Applies the rules of commands to a copy of the state, without signed envelopes. Simulations and
//! the planner's tests use these functions.
//!
//! Each function has the effect of the command that it names, from an authorized issuer.

use std::collections::BTreeSet;

use super::{MAX_PLAN_ROWS, Rejection, State};
use crate::{
    command::{Command, PlacementChange, SignedCommand},
    id::{Epoch, FederationId, Generation, MemberName, PrivateKey, WorkloadKey},
    workload::WorkloadSpec,
};

impl State {
    /// The index of a simulated entry.
    pub(crate) fn next_index(&mut self) -> u64 {
        self.index += 1;
        self.index
    }

    /// `Assign`, for a plan of any size.
    pub(crate) fn apply_plan(&mut self, index: u64, changes: &[PlacementChange]) {
        for rows in changes.chunks(MAX_PLAN_ROWS) {
            // Only a plan with more rows is refused.
            let _ = self.assign(index, None, rows.to_vec());
        }
    }

    /// Applies a plan as a leader's decision, which the history records.
    #[cfg(test)]
    pub(crate) fn apply_decided(&mut self, index: u64, changes: &[PlacementChange]) {
        let author = super::history::Author {
            leader: "acme-1".parse().unwrap(),
            term: 1,
            basis: None,
        };
        for rows in changes.chunks(MAX_PLAN_ROWS) {
            self.assign(index, Some(&author), rows.to_vec()).unwrap();
        }
    }

    /// `ExpireLeases`, and `Fence` as if enough time had passed.
    pub(crate) fn suppose_lost(&mut self, members: &BTreeSet<MemberName>) {
        let index = self.next_index();
        let epochs = |state: &Self| -> BTreeSet<(MemberName, Epoch)> {
            let rows = members.iter();
            let rows = rows.filter_map(|name| Some((name.clone(), state.members.get(name)?)));
            rows.map(|(name, row)| (name, row.lease.epoch())).collect()
        };
        self.suppose_lapsed(members);
        let held = epochs(self);
        // Neither is ever refused.
        let _ = self.expire_leases(index, &held);
        let lost = epochs(self);
        let _ = self.fence(index, &lost);
    }

    /// `ExpireLeases` alone.
    #[cfg(test)]
    pub(crate) fn suppose_expired(&mut self, member: &MemberName) {
        let (index, held) = (self.next_index(), self.members[member].lease.epoch());
        self.expire_leases(index, &[(member.clone(), held)].into())
            .unwrap();
    }

    /// `RenewLeases`.
    #[cfg(test)]
    pub(crate) fn suppose_back(&mut self, member: &MemberName) {
        let (index, lost) = (self.next_index(), self.members[member].lease.epoch());
        self.renew_leases(index, &[(member.clone(), lost)].into())
            .unwrap();
    }

    /// `PutWorkload`, on top of the current generation, and the end of its rollout.
    pub(crate) fn suppose_put(
        &mut self,
        home: MemberName,
        key: &WorkloadKey,
        spec: &WorkloadSpec,
    ) -> Result<(), Rejection> {
        let index = self.next_index();
        let current = self.workloads.get(key).filter(|row| !row.removed);
        let base = current.map_or(Generation(0), |row| row.generation);
        let command = Command::PutWorkload {
            key: key.clone(),
            base,
            spec: spec.clone(),
        };
        // Nobody's signature: a host would refuse the row, and none gets it.
        let nobody = PrivateKey::from_seed(&[0; 32]);
        let signed = SignedCommand::sign(&FederationId([0; 16]), &nobody, 0, &command);
        self.put_workload(index, home, &signed, key, base, spec.clone())?;
        if let Some(row) = self.workloads.get_mut(key) {
            row.settle();
        }
        Ok(())
    }

    /// `ConfirmRemoval` of everything, by every member that holds its lease.
    pub(crate) fn suppose_removed(&mut self) {
        let mut owed = Vec::new();
        for (name, _) in self.members.iter().filter(|(_, row)| row.lease.is_held()) {
            let keys = self.removals.at(name);
            owed.extend(keys.map(|key| (name.clone(), key.clone())));
        }
        for (name, key) in owed {
            if let Some(epoch) = self.removals.get(&key, &name).map(|it| it.epoch) {
                // Never refused.
                let _ = self.confirm_removal(&name, &key, epoch);
            }
        }
    }
}
