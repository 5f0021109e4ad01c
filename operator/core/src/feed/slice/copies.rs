//! The copies of a workload's data as its owner sees them, and whether a failover would keep the
//! data.

use super::{HostStanding, HostState, OwnedWorkload, PlacementPhase};
use crate::{
    cause::Cause,
    data::CopyReport,
    id::{Epoch, MemberName},
    reason::Reason,
    report::Uncaptured,
    rollout::Upgrade,
    watermark::Watermark,
};

/// Why a failover would lose more than `data.maxLoss` allows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unprotected {
    /// The workload has no follower.
    NoFollower,
    /// A follower cannot copy, with the cause.
    Failing(MemberName, String),
    /// A follower has not finished its first copy.
    FirstCopy(MemberName),
    /// A follower's lag is above `maxLoss`.
    Behind(MemberName),
}

impl HostStanding {
    /// The report about the copy in this standby.
    #[must_use]
    pub fn copy(&self) -> Option<&CopyReport> {
        let report = self.report.as_ref().filter(|it| it.epoch == self.epoch)?;
        report.copy.as_deref()
    }

    /// Why this follower does not protect its workload.
    fn objection(&self, name: &MemberName) -> Option<Unprotected> {
        let failing = |cause: &str| Some(Unprotected::Failing(name.clone(), cause.to_owned()));
        if !self.lease_held {
            return failing("its lease has ended");
        }
        if self.host == HostState::Drained {
            return failing("it is drained, and would not take over");
        }
        let faults = [PlacementPhase::Refused, PlacementPhase::Failed];
        if let Some(report) = &self.report
            && (faults.contains(&report.phase) || report.has_cause(Cause::LostData))
        {
            return failing(&report.message);
        }
        let copy = self.copy().cloned().unwrap_or_default();
        match (copy.problem, copy.as_of_ms) {
            (Some(problem), _) => failing(&problem),
            (None, None) => Some(Unprotected::FirstCopy(name.clone())),
            (None, Some(_)) => (!copy.is_current).then(|| Unprotected::Behind(name.clone())),
        }
    }
}

impl OwnedWorkload {
    /// The report about the data in the primary, or in the source of a handover.
    #[must_use]
    pub fn source_copy(&self) -> Option<&CopyReport> {
        self.hosts.get(&self.lineage.as_ref()?.source)?.copy()
    }

    /// Whether the primary has moved back to the member of `spec.source` and has not worked there,
    /// so that its volumes may be half restored.
    #[must_use]
    pub fn is_returning_to_source(&self) -> bool {
        let Some((source, lineage)) = self.spec.source.as_ref().zip(self.lineage.as_ref()) else {
            return false;
        };
        let has_moved_back = source.member == lineage.source && lineage.consents.adopt.is_none();
        let host = self.hosts.get(&lineage.source).filter(|host| !host.standby);
        // A first placement, and a new placement in the same member, follow no other primary.
        let has_stayed = host.is_some_and(|host| {
            matches!(
                host.reason,
                Some(Reason::FirstPlacement | Reason::WorkloadChanged)
            )
        });
        let has_worked = host
            .and_then(HostStanding::copy)
            .is_some_and(|copy| copy.has_worked);
        has_moved_back && !has_stayed && !has_worked && !self.has_sound_primary()
    }

    /// Whether its primary is in another member than its source.
    #[must_use]
    pub fn runs_outside_source(&self) -> bool {
        let both = self.spec.source.as_ref().zip(self.lineage.as_ref());
        both.is_some_and(|(source, lineage)| source.member != lineage.source)
    }

    /// Whether its new source has yet to hand the objects to the tool that deploys them.
    #[must_use]
    pub fn is_being_taken_over(&self) -> bool {
        let confirmed = self.records.as_ref().map_or(0, |records| records.takeovers);
        self.spec
            .source
            .as_ref()
            .is_some_and(|source| source.takeovers != confirmed)
    }

    /// The entry that asked for a restore of its source, while that restore is under way.
    #[must_use]
    pub fn restore(&self) -> Option<Epoch> {
        self.records.as_ref()?.restore
    }

    /// The age of its present source's objects at the last capture.
    #[doc(hidden)]
    #[must_use]
    pub fn watermark(&self) -> Option<&Watermark> {
        let watermark = self.records.as_ref()?.watermark.as_deref()?;
        watermark
            .is_of(self.spec.source.as_ref()?)
            .then_some(watermark)
    }

    /// The members that keep a copy of it after its deletion.
    pub fn keepers(&self) -> impl Iterator<Item = (&MemberName, &HostStanding)> {
        let named = self.records.iter().flat_map(|records| &records.keepers);
        named.filter_map(|member| Some((member, self.hosts.get(member)?)))
    }

    /// The upgrade in its source whose version it does not have yet.
    #[must_use]
    pub fn upgrade(&self) -> Option<&Upgrade> {
        self.records.as_ref()?.upgrade.as_ref()
    }

    /// The member of `spec.source`, if it is to get the application back now. Without a host name,
    /// its clients have not moved.
    #[must_use]
    pub fn due_return(&self) -> Option<&MemberName> {
        let member = &self.spec.source.as_ref()?.member;
        let uncaptured = self
            .hosts
            .get(member)?
            .report
            .as_ref()
            .and_then(|report| report.uncaptured.as_deref());
        // The source would start another version than the primary runs.
        let is_wanted = self.lineage.as_ref()?.is_displaced
            && matches!(uncaptured, None | Some(Uncaptured::LeftBehind(_)))
            && self.restore().is_none()
            && self.spec.traffic.is_empty()
            && self.spec.failover.failback_after_seconds != Some(0)
            && self.drill.as_ref().is_none_or(|drill| drill.ended)
            && self.tenure.as_ref().is_none_or(|tenure| !tenure.is_pinned);
        (is_wanted && self.has_sound_primary() && self.protection().ok()?.contains(&member))
            .then_some(member)
    }

    /// Whether the files in this standby wait for a person's decision, although `data.rejoin` is
    /// automatic.
    #[must_use]
    pub fn awaits_owner(&self, name: &MemberName) -> bool {
        self.hosts
            .get(name)
            .and_then(HostStanding::copy)
            .is_some_and(|copy| copy.awaits_owner)
    }

    /// Whether a standby has writes that the primary lacks, by the ledger or by its own report.
    #[must_use]
    pub fn has_diverged(&self, name: &MemberName) -> bool {
        let copy = self.hosts.get(name).and_then(HostStanding::copy);
        self.lineage
            .as_ref()
            .is_some_and(|lineage| lineage.diverged.contains(name))
            || copy.is_some_and(|copy| copy.has_diverged(self.source_copy()))
    }

    /// Whether its primary is ready, or only waits for a follower. A primary that has lost its
    /// volumes is neither. The ledger knows no reports, so it cannot check this.
    #[must_use]
    pub fn has_sound_primary(&self) -> bool {
        let source = self.lineage.as_ref().map(|lineage| &lineage.source);
        let host = source.and_then(|name| self.hosts.get(name));
        let report = host.and_then(|host| {
            host.report
                .as_ref()
                .filter(|report| report.epoch == host.epoch)
        });
        report.is_some_and(|report| report.phase == PlacementPhase::Ready)
            || self.source_copy().is_some_and(|copy| copy.commits_wait)
    }

    /// Whether its primary is sound, and not only ready between two crashes. A database has
    /// readiness probes, and may need a follower at once.
    #[must_use]
    pub fn has_proven_primary(&self) -> bool {
        self.has_sound_primary()
            && (!self.spec.copies_volumes() && self.spec.has_database()
                || self.source_copy().is_none_or(|copy| !copy.is_unproven))
    }

    /// Whether `data.rejoin` replaces the data in this standby. Its files are saved first. A
    /// database with a quorum is not saved, so it goes only if it cannot have an acknowledged write
    /// that the primary lacks.
    #[must_use]
    pub fn rejoins(&self, name: &MemberName) -> bool {
        if !self.spec.data.as_ref().is_some_and(|data| data.rejoins()) {
            return false;
        }
        if !self.spec.has_database() {
            return self.has_diverged(name) && !self.awaits_owner(name);
        }
        let quorum = self
            .lineage
            .as_ref()
            .and_then(|lineage| lineage.quorum.as_ref());
        let copies = self
            .hosts
            .get(name)
            .and_then(HostStanding::copy)
            .zip(self.source_copy());
        // If no follower can stream, the primary may have been restored from an older backup.
        let has_missed_log = copies.is_some_and(|(copy, primary)| copy.has_missed_log(primary))
            && self.protection().is_ok();
        let loses_nothing =
            self.saves_databases() || quorum.is_some_and(|quorum| quorum.disposable.contains(name));
        loses_nothing && !self.awaits_owner(name) && (self.has_diverged(name) || has_missed_log)
    }

    fn saves_databases(&self) -> bool {
        let rules = self.spec.data.as_ref();
        rules.is_some_and(|rules| rules.saves_databases())
    }

    /// Whether a member has the order to save its database, and has not reported the saved copy.
    fn is_saving(&self, name: &MemberName, host: &HostStanding) -> bool {
        let lineage = self.lineage.as_ref();
        lineage.is_some_and(|lineage| {
            lineage.consents.save.contains(name) && lineage.diverged.contains(name)
        }) && self.spec.has_database()
            && host.copy().is_none_or(|copy| copy.older.is_empty())
    }

    /// The standbys whose data is to be replaced now, each with its epoch.
    pub fn due_rejoins(&self) -> impl Iterator<Item = (&MemberName, Epoch)> {
        let living = self
            .hosts
            .iter()
            .filter(|(name, host)| host.standby && host.lease_held && !self.is_saving(name, host));
        let due = living.filter(|(name, _)| self.rejoins(name) && self.has_proven_primary());
        due.map(|(name, host)| (name, host.epoch))
    }

    /// The member without which a failover has to wait, because it may have the only copy of an
    /// acknowledged write.
    #[must_use]
    pub fn sole_witness(&self) -> Option<&MemberName> {
        self.lineage.as_ref()?.quorum.as_ref()?.leaving.first()
    }

    /// A follower of the synchronous set whose database does not answer, with the cause. A failover
    /// would wait for its position.
    #[must_use]
    pub fn silent_witness(&self) -> Option<(&MemberName, &str)> {
        let mut names = self.lineage.as_ref()?.quorum.as_ref()?.names.iter();
        names.find_map(|name| Some((name, self.hosts.get(name)?.copy()?.problem.as_deref()?)))
    }

    /// The standbys that copy its data.
    pub fn followers(&self) -> impl Iterator<Item = (&MemberName, &HostStanding)> {
        self.hosts.iter().filter(|(name, host)| {
            host.standby
                && self
                    .lineage
                    .as_ref()
                    .is_some_and(|it| !it.has_own_writes(name))
        })
    }

    /// The followers with a current copy, or else the objection to the first follower that could
    /// take over.
    pub fn protection(&self) -> Result<Vec<&MemberName>, Unprotected> {
        let source = self.lineage.as_ref().map(|lineage| lineage.source.clone());
        if let Some((source, cause)) =
            source.zip(self.source_copy().and_then(|copy| copy.problem.clone()))
        {
            return Err(Unprotected::Failing(source, cause));
        }
        let (mut current, mut first_objection) = (Vec::new(), None);
        let mut followers: Vec<_> = self.followers().collect();
        followers.sort_by_key(|(_, host)| !(host.lease_held && host.host.is_well()));
        for (name, host) in followers {
            match host.objection(name) {
                _ if self.has_diverged(name) => {}
                None => current.push(name),
                objection => first_objection = first_objection.or(objection),
            }
        }
        if current.is_empty() {
            return Err(first_objection.unwrap_or(Unprotected::NoFollower));
        }
        Ok(current)
    }
}
