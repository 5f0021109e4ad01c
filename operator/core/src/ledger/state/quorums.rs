//! The rules of the synchronous set ([`crate::data::Quorum`]).

use std::collections::BTreeSet;

use super::{Rejection, State};
use crate::{
    command::PlacementChange,
    data::{Duty, LogPosition, Quorum, QuorumOrders, Role},
    id::{Epoch, MemberName, WorkloadKey},
    reason::Reason,
};

impl State {
    pub(crate) fn quorum(&self, key: &WorkloadKey) -> Option<&Quorum> {
        self.lineage(key)?.quorum.as_deref()
    }

    fn quorum_mut(&mut self, key: &WorkloadKey) -> Option<&mut Quorum> {
        self.lineage_mut(key)?.quorum.as_deref_mut()
    }

    /// Has the tenure and the synchronous set follow the specification, the leases and the standbys
    /// of a workload. It writes only a change.
    pub(super) fn follow_workload(&mut self, index: u64, key: &WorkloadKey) {
        self.update_tenure(index, key);
        let next = self.next_quorum(Epoch(index), key);
        if next.as_ref() != self.quorum(key)
            && let Some(lineage) = self.lineage_mut(key)
        {
            lineage.quorum = next.map(Box::new);
        }
    }

    /// The same for each workload in `member`.
    pub(super) fn follow_member(&mut self, index: u64, member: &MemberName) {
        self.update_tenures_in(index, member);
        let hosted = self.placements.at(member).chain(self.prepared.at(member));
        let keys = hosted.filter(|key| self.quorum(key).is_some());
        for key in keys.cloned().collect::<Vec<_>>() {
            self.follow_workload(index, &key);
        }
    }

    fn next_quorum(&self, now: Epoch, key: &WorkloadKey) -> Option<Quorum> {
        let lineage = self.lineage(key)?;
        let rules = self.workloads.get(key)?.spec.data.as_ref();
        rules.filter(|rules| rules.has_quorum())?;
        let is_standby = |name: &MemberName| self.prepared.get(key, name).is_some();
        // Until now, the source alone has acknowledged writes.
        let mut quorum = self.quorum(key).cloned().unwrap_or_else(|| Quorum {
            epoch: now,
            leaving: [lineage.source.clone()].into(),
            ..Quorum::default()
        });
        quorum.disposable.retain(is_standby);
        let is_lost = !self.holds_lease(&lineage.source) && !self.is_patient(key, &lineage.source);
        if quorum.is_sealed != is_lost {
            quorum.is_sealed = is_lost;
            quorum.begin_epoch(now);
        }
        let follows = |name: &MemberName| {
            is_standby(name) && self.holds_lease(name) && !lineage.has_own_writes(name)
        };
        if !is_lost && !quorum.names.iter().all(follows) {
            let (staying, gone): (BTreeSet<_>, _) = quorum.names.iter().cloned().partition(follows);
            quorum.names = staying;
            quorum.leaving.extend(gone);
            quorum.begin_epoch(now);
        }
        Some(quorum)
    }

    /// The set once `member` is the source; `None` if nothing proves that it has all acknowledged
    /// writes, so that the set begins anew.
    pub(super) fn quorum_under(
        &self,
        index: u64,
        key: &WorkloadKey,
        member: &MemberName,
        reason: &Reason,
    ) -> Option<Box<Quorum>> {
        let (lineage, mut quorum) = (self.lineage(key)?, self.quorum(key)?.clone());
        if matches!(reason, Reason::DataLost { .. }) {
            return None;
        }
        if lineage.source != *member {
            // The old source follows after a handover, so commits need not wait for its
            // attestation.
            if !quorum.is_sealed {
                quorum.names.insert(lineage.source.clone());
            }
            quorum.disposable.insert(lineage.source.clone());
            quorum.names.remove(member);
            quorum.leaving = [member.clone()].into();
        }
        quorum.is_sealed = false;
        quorum.begin_epoch(Epoch(index));
        Some(Box::new(quorum))
    }

    /// Whether the synchronous set lets the row replace the source; `None` if the set has no say.
    pub(super) fn quorum_admits(&self, row: &PlacementChange) -> Option<bool> {
        let (key, quorum) = (&row.workload, self.quorum(&row.workload)?);
        if matches!(row.reason, Reason::DataLost { .. }) {
            return (!self.is_given_up(key) && !self.field_accepts_loss(key)).then_some(false);
        }
        let is_follower = self.prepared.get(key, &row.member).is_some();
        quorum
            .is_sealed
            .then(|| is_follower && quorum.has_all_writes(&row.member))
    }

    /// Whether `member` may start without waiting for the fence in the lost `host`, because no
    /// follower acknowledges a commit of that host any more. That proves nothing about other pods,
    /// or about a database that outlives its lease by a grace period.
    pub(crate) fn is_sealed_off(
        &self,
        key: &WorkloadKey,
        host: &MemberName,
        member: &MemberName,
    ) -> bool {
        let (Some(lineage), Some(quorum)) = (self.lineage(key), self.quorum(key)) else {
            return false;
        };
        let is_proven = if lineage.source == *host {
            quorum.is_sealed && quorum.has_all_writes(member)
        } else {
            quorum.disposable.contains(host)
        };
        let workload = self.workloads.get(key);
        is_proven
            && !self.holds_lease(host)
            && !self.is_given_up(key)
            && !self.field_accepts_loss(key)
            && workload.is_some_and(|row| row.stops_hard() && row.spec.runs_only_its_database())
    }

    /// Whether the row makes a follower that has all writes and cannot host the source of a
    /// handover.
    pub(super) fn is_relay(&self, row: &PlacementChange) -> bool {
        let key = &row.workload;
        !self.placements.has(key)
            && self.holds_lease(&row.member)
            && self.prepared.get(key, &row.member).is_some()
            && self
                .quorum(key)
                .is_some_and(|quorum| quorum.has_all_writes(&row.member))
    }

    fn duty(&self, key: &WorkloadKey, member: &MemberName) -> Option<Duty> {
        let quorum = self.quorum(key).filter(|_| self.holds_lease(member))?;
        match self.role(key, member)? {
            Role::Primary => quorum.duty_of_primary(),
            Role::Follower { .. } if self.prepared.get(key, member).is_some() => {
                quorum.duty_of_follower(member)
            }
            Role::Follower { .. } | Role::Source | Role::Diverged => None,
        }
    }

    pub(super) fn quorum_orders(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
    ) -> Option<Box<QuorumOrders>> {
        let (lineage, quorum) = (self.lineage(key)?, self.quorum(key)?);
        Some(Box::new(quorum.orders(
            member,
            lineage.epoch,
            self.duty(key, member),
        )))
    }

    /// The attestations after the loss of `members`, as if each living follower had been current. A
    /// lost follower stays awaited.
    pub(crate) fn suppose_sealed(&mut self, members: &BTreeSet<MemberName>) {
        let hosted = members.iter().flat_map(|member| self.placements.at(member));
        let sealed = hosted.filter(|key| self.quorum(key).is_some());
        for key in sealed.cloned().collect::<Vec<_>>() {
            let standbys = self.prepared.of(&key).map(|(name, _)| name);
            let living = standbys.filter(|name| self.holds_lease(name));
            let sealed = living.map(|name| (name.clone(), LogPosition::default()));
            let sealed = sealed.collect();
            if let Some(quorum) = self.quorum_mut(&key) {
                (quorum.sealed, quorum.leaving) = (sealed, BTreeSet::new());
            }
        }
    }

    /// Records that `member` has done its duty of `epoch`. A late or repeated attestation changes
    /// nothing.
    pub(crate) fn attest(
        &mut self,
        index: u64,
        member: &MemberName,
        key: &WorkloadKey,
        (epoch, position): (Epoch, LogPosition),
    ) -> Result<(), Rejection> {
        let is_current = self.quorum(key).is_some_and(|quorum| quorum.epoch == epoch);
        let Some(duty) = self.duty(key, member).filter(|_| is_current) else {
            return Ok(());
        };
        let Some(quorum) = self.quorum_mut(key) else {
            return Ok(());
        };
        match duty {
            Duty::Join => {
                quorum.names.insert(member.clone());
                quorum.leaving.remove(member);
                quorum.disposable.insert(member.clone());
                quorum.begin_epoch(Epoch(index));
            }
            Duty::Confirm => quorum.mark = Some(position),
            Duty::Reach(mark) if position < mark => {}
            Duty::Reach(_) => (quorum.leaving, quorum.mark) = (BTreeSet::new(), None),
            Duty::Seal => drop(quorum.sealed.insert(member.clone(), position)),
        }
        Ok(())
    }
}
