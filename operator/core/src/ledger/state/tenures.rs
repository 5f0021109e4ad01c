//! The rules of a [`Tenure`]: no member replaces a host that may still count on its terms.

use std::collections::BTreeSet;

use super::{Rejection, State, Workload};
use crate::{
    id::{Epoch, MemberName, WorkloadKey},
    level::Level,
    tenure::{Lapse, Patience, Tenure, TenureOrders, Terms},
    workload::DataRules,
};

impl State {
    pub(crate) fn tenure(&self, key: &WorkloadKey) -> Option<&Tenure> {
        self.workloads.get(key)?.tenure.as_deref()
    }

    fn tenure_mut(&mut self, key: &WorkloadKey) -> Option<&mut Tenure> {
        self.workloads.get_mut(key)?.tenure.as_deref_mut()
    }

    pub(crate) fn tenure_orders(&self, key: &WorkloadKey) -> Option<Box<TenureOrders>> {
        let row = self.workloads.get(key)?;
        Some(Box::new(TenureOrders {
            tenure: self.tenure(key)?.clone(),
            grace: (!row.stops_hard()).then_some(row.longest_grace),
            has_fences: row.spec.has_fences(),
        }))
    }

    /// Follows the specification, the placement and the followers of a workload. It writes only a
    /// change.
    pub(super) fn update_tenure(&mut self, index: u64, key: &WorkloadKey) {
        let next = self.next_tenure(Epoch(index), key);
        if next.as_ref() != self.tenure(key)
            && let Some(row) = self.workloads.get_mut(key)
        {
            row.tenure = next.map(Box::new);
        }
    }

    /// The same for each workload that `member` may run.
    pub(super) fn update_tenures_in(&mut self, index: u64, member: &MemberName) {
        let hosted = self.placements.at(member).chain(self.removals.at(member));
        let singles: Vec<_> = hosted.filter(|key| self.is_single(key)).cloned().collect();
        for key in &singles {
            self.update_tenure(index, key);
        }
    }

    fn next_tenure(&self, now: Epoch, key: &WorkloadKey) -> Option<Tenure> {
        if self.level < Level::TENURES || !self.is_single(key) {
            return None;
        }
        let row = self.workloads.get(key)?;
        let placed = self.placements.of(key).next().map(|(host, _)| host);
        let mut tenure = match (self.tenure(key), placed) {
            (Some(last), Some(host)) if last.host != *host => self.tenure_after(last, host, now),
            (Some(last), _) => last.clone(),
            (None, Some(host)) if row.needs_tenure() && self.knows_tenures(host) => {
                Tenure::new(host.clone(), now)
            }
            (None, _) => return None,
        };
        tenure.has_new_fences = self.has_new_fences(now, key, &tenure.host);
        if self.has_left(key, &tenure.host) {
            (tenure.offered, tenure.binding) = (Terms::default(), Terms::default());
        }
        // The leader's timers count on the terms at the time of the loss.
        if !self.holds_lease(&tenure.host) {
            return Some(tenure);
        }
        (tenure.lapse, tenure.is_deferred, tenure.resumed_ms) = (None, false, None);
        if placed.is_some() && self.knows_tenures(&tenure.host) {
            let wanted = self.wanted_terms(key, row, tenure.is_pinned);
            if wanted != tenure.offered {
                tenure.binding.cover(&wanted);
                (tenure.offered, tenure.epoch, tenure.is_pending) = (wanted, now, true);
            }
        }
        Some(tenure)
    }

    /// Whether operators of level 6 have made all fences in `host`. A new host makes the
    /// application's pods anew, but its database has run there as a follower.
    fn has_new_fences(&self, now: Epoch, key: &WorkloadKey, host: &MemberName) -> bool {
        let is_new = |member: &MemberName| {
            let row = self.members.get(member);
            row.is_some_and(|row| row.level.min(self.level) >= Level::PREPARED_MOVES)
        };
        let row = self.workloads.get(key);
        let has_database = row.is_some_and(|row| row.spec.database().is_some());
        let mut followers = self.prepared.of(key).map(|(name, _)| name);
        let is_placed_now = self
            .placements
            .get(key, host)
            .is_some_and(|row| row.epoch == now);
        let had_new_fences = match self.tenure(key) {
            Some(last) => last.has_new_fences || last.host != *host && !has_database,
            None => is_placed_now && !self.prepared.has(key),
        };
        had_new_fences && is_new(host) && (!has_database || followers.all(is_new))
    }

    /// Until the new host has confirmed its terms, its predecessor may run on promises. So the
    /// predecessor's successors still bind.
    fn tenure_after(&self, last: &Tenure, host: &MemberName, now: Epoch) -> Tenure {
        let mut next = Tenure::new(host.clone(), now);
        next.is_pinned = last.is_pinned;
        if self.knows_tenures(host) {
            next.predecessors.clone_from(&last.predecessors);
            if last.binding.successors.is_some() {
                next.predecessors.insert(last.host.clone());
                next.binding.successors.clone_from(&last.binding.successors);
            }
        }
        next
    }

    /// Whether `host` has confirmed its stop. The ledger drops the removals of a revoked member
    /// without that.
    fn has_left(&self, key: &WorkloadKey, host: &MemberName) -> bool {
        self.placements.get(key, host).is_none()
            && self.removals.get(key, host).is_none()
            && self
                .members
                .get(host)
                .is_some_and(|row| !row.lease.is_revoked())
    }

    /// Whether `member` is the host of a tenure, and has confirmed no stop.
    pub(crate) fn may_still_host(&self, key: &WorkloadKey, member: &MemberName) -> bool {
        self.tenure(key)
            .is_some_and(|tenure| tenure.host == *member)
            && !self.has_left(key, member)
    }

    fn knows_tenures(&self, member: &MemberName) -> bool {
        self.members
            .get(member)
            .is_some_and(|row| row.level >= Level::TENURES)
    }

    fn wanted_terms(&self, key: &WorkloadKey, row: &Workload, is_pinned: bool) -> Terms {
        let successors = row.lineage.as_ref().map(|lineage| {
            let standbys = self.prepared.of(key).map(|(name, _)| name);
            standbys
                .filter(|name| !lineage.has_own_writes(name))
                .cloned()
                .collect()
        });
        let patience = if is_pinned {
            Patience::Unlimited
        } else {
            row.spec.patience()
        };
        Terms {
            patience,
            successors,
        }
    }

    /// Records that `host` and its fences count on no terms from before `epoch`. A late
    /// confirmation changes nothing.
    pub(crate) fn confirm_terms(&mut self, host: &MemberName, key: &WorkloadKey, epoch: Epoch) {
        let is_current = self
            .tenure(key)
            .is_some_and(|tenure| tenure.host == *host && tenure.epoch == epoch);
        if is_current
            && self.holds_lease(host)
            && let Some(tenure) = self.tenure_mut(key)
        {
            tenure.binding = tenure.offered.clone();
            tenure.predecessors.clear();
            tenure.is_pending = false;
        }
    }

    /// Each row names the epoch at which its host was lost.
    pub(crate) fn lapse(&mut self, index: u64, rows: &BTreeSet<(WorkloadKey, Epoch, Lapse)>) {
        for (key, lost, lapse) in rows {
            if matches!(lapse, Lapse::Deferred | Lapse::Resumed) {
                self.defer(index, key, *lost, *lapse == Lapse::Deferred);
                continue;
            }
            let is_timed = self
                .tenure(key)
                .is_some_and(|tenure| tenure.binding.patience.limit().is_some());
            if is_timed && *lapse != Lapse::Off && self.loss_of_host(key) == Some(*lost) {
                self.advance_lapse(index, key, *lapse);
            }
        }
    }

    /// The leader defers a failover just before it ends the host's `lease`, so that the gateways
    /// and the synchronous set of a host without patience never see that host as gone.
    fn defer(&mut self, index: u64, key: &WorkloadKey, lease: Epoch, is_deferred: bool) {
        let host = self.tenure(key).and_then(|it| self.members.get(&it.host));
        let is_current = host.is_some_and(|row| row.lease.epoch() == lease);
        if !is_current || is_deferred && !self.may_defer(key) {
            return;
        }
        let now_ms = self.time_ms;
        if let Some(tenure) = self.tenure_mut(key)
            && tenure.is_deferred != is_deferred
        {
            tenure.is_deferred = is_deferred;
            tenure.resumed_ms = (!is_deferred).then_some(now_ms);
        }
        if self.loss_of_host(key).is_some() {
            self.follow_workload(index, key);
        }
    }

    /// Whether promises could keep the host: it still has its placement, and nobody has given it up.
    pub(crate) fn may_defer(&self, key: &WorkloadKey) -> bool {
        let is_placed = |tenure: &Tenure| self.placements.get(key, &tenure.host).is_some();
        self.tenure(key).is_some_and(is_placed) && !self.is_host_given_up(key)
    }

    /// Whether the fences of the lost host run on promises.
    pub(crate) fn is_deferred(&self, key: &WorkloadKey) -> bool {
        self.tenure(key).is_some_and(|tenure| tenure.is_deferred)
            && self.loss_of_host(key).is_some()
            && self.may_defer(key)
    }

    fn advance_lapse(&mut self, index: u64, key: &WorkloadKey, lapse: Lapse) {
        if let Some(tenure) = self.tenure_mut(key) {
            tenure.lapse = tenure.lapse.max(Some(lapse));
        }
        self.follow_workload(index, key);
    }

    /// The entry that ended the lease of the tenure's host; `None` while it holds its lease.
    fn loss_of_host(&self, key: &WorkloadKey) -> Option<Epoch> {
        let lease = self.members.get(&self.tenure(key)?.host)?.lease;
        (!lease.is_held()).then(|| lease.epoch())
    }

    pub(super) fn declare_off(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        lost: Epoch,
    ) -> Result<(), Rejection> {
        if self.loss_of_host(key) != Some(lost) {
            return Err(Rejection::invalid(
                "its host has come back or has changed meanwhile: look at its status again",
            ));
        }
        self.advance_lapse(index, key, Lapse::Off);
        Ok(())
    }

    pub(super) fn pin(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        is_pinned: bool,
    ) -> Result<(), Rejection> {
        if !self.is_single(key) {
            return Err(Rejection::invalid(
                "only a workload in mode 'Single' stops with its member's lease, so this workload needs no pin",
            ));
        }
        if is_pinned {
            let Some((host, _)) = self.placements.of(key).next() else {
                return Err(Rejection::invalid(
                    "it has no host now: pin it once it is placed",
                ));
            };
            if !self.knows_tenures(host) {
                return Err(Rejection::invalid(format!(
                    "the operator of {host} knows no pins: upgrade it"
                )));
            }
            let first = Tenure::new(host.clone(), Epoch(index));
            if let Some(row) = self.workloads.get_mut(key) {
                row.tenure.get_or_insert_with(|| first.into());
            }
        }
        if let Some(tenure) = self.tenure_mut(key) {
            tenure.is_pinned = is_pinned;
        }
        self.update_tenure(index, key);
        Ok(())
    }

    /// Whether a person has given the host up. That settles the waits which no time would end.
    pub(crate) fn is_host_given_up(&self, key: &WorkloadKey) -> bool {
        let is_off = |tenure: &Tenure| {
            tenure.is_declared_off()
                || self
                    .members
                    .get(&tenure.host)
                    .is_some_and(|row| row.lease.is_revoked())
        };
        self.tenure(key).is_some_and(is_off)
            || self.is_given_up(key)
            || self.field_accepts_loss(key)
    }

    /// Whether the wait for the host has come as far as `lapse`, or the host has no patience.
    fn has_lapsed(&self, key: &WorkloadKey, lapse: Lapse) -> bool {
        if self.is_deferred(key) {
            return false;
        }
        self.tenure(key)
            .is_none_or(|tenure| match tenure.binding.patience {
                Patience::Seconds(0) => true,
                Patience::Seconds(_) => tenure.lapse >= Some(lapse),
                Patience::Unlimited => self.is_host_given_up(key),
            })
    }

    /// Whether `member` is the host, and may serve without its lease.
    pub(crate) fn is_patient(&self, key: &WorkloadKey, member: &MemberName) -> bool {
        self.tenure(key)
            .is_some_and(|tenure| tenure.host == *member)
            && !self.has_lapsed(key, Lapse::Patience)
    }

    /// Whether gateways keep calling a lost host: it may still serve, or its mover may show that it
    /// lives.
    pub(crate) fn stays_reachable(&self, key: &WorkloadKey, member: &MemberName) -> bool {
        let has_mover = self.data_rules(key).is_some_and(DataRules::copies_volumes);
        self.may_still_host(key, member) && (has_mover || self.is_patient(key, member))
    }

    /// Whether `member` may replace a host that has confirmed no stop, once that host has had its
    /// time.
    pub(crate) fn is_successor(&self, key: &WorkloadKey, member: &MemberName) -> bool {
        self.tenure(key)
            .is_none_or(|tenure| tenure.binding.admit(member))
            || self.is_host_given_up(key)
    }

    /// The host whose terms forbid a start in `member`.
    pub(super) fn tenure_against(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
    ) -> Option<&MemberName> {
        let host = &self.tenure(key)?.host;
        let has_had_time =
            self.has_lapsed(key, Lapse::Stop) || self.is_sealed_off(key, host, member);
        (host != member
            && !self.has_left(key, host)
            && !(has_had_time && self.is_successor(key, member)))
        .then_some(host)
    }

    /// Whether a successor need not wait any longer for the lost `host`.
    pub(crate) fn is_replaceable(&self, key: &WorkloadKey, host: &MemberName) -> bool {
        self.has_stopped(key, host) && self.has_lapsed(key, Lapse::Stop)
            || self
                .prepared
                .of(key)
                .any(|(follower, _)| self.is_sealed_off(key, host, follower))
    }

    /// The end of all waits for `members`.
    pub(super) fn suppose_lapsed(&mut self, members: &BTreeSet<MemberName>) {
        let hosted = members
            .iter()
            .flat_map(|member| self.placements.at(member).chain(self.removals.at(member)));
        let is_lost = |key: &&WorkloadKey| {
            self.tenure(key)
                .is_some_and(|tenure| members.contains(&tenure.host))
        };
        for key in hosted.filter(is_lost).cloned().collect::<Vec<_>>() {
            if let Some(tenure) = self.tenure_mut(&key) {
                (tenure.offered, tenure.binding) = (Terms::default(), Terms::default());
                tenure.is_deferred = false;
            }
        }
    }
}

impl Workload {
    /// Whether its pods can outlast a lease: running, or frozen by their fences.
    fn needs_tenure(&self) -> bool {
        self.spec.data.is_some()
            || self.spec.has_fences()
            || self.spec.patience() != Patience::default()
    }
}
