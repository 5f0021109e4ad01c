//! The owner's decisions about the data of a workload, and the record of the members in which a
//! deleted workload left its data.

use serde::{Deserialize, Serialize};

use super::{Keep, Rejection, State};
use crate::{
    data::{Choice, DataDecision, Lineage, Orders},
    id::{Epoch, MemberName, WorkloadKey},
    level::Level,
    workload::{DataRules, Departure, WorkloadSpec},
};

/// The time in which a choice may stop a running primary. The planner acts on it within a second,
/// unless the chosen member has just become unfit.
const CHOICE_MS: u64 = 2 * 60 * 1_000;

/// The deleted workloads whose last primary is remembered. The oldest go first.
const MAX_FORMER_SOURCES: usize = 1_000;

/// The last primary of a deleted workload whose claims were kept.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct FormerSource {
    deleted: Epoch,
    member: MemberName,
    /// Whether it never had a follower, so that it may have had no data either.
    may_be_empty: bool,
    /// The member of `spec.source`, if the primary was in another member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) held: Option<MemberName>,
}

impl FormerSource {
    /// Whether `member` was the last primary or the source.
    pub(super) fn names(&self, member: &MemberName) -> bool {
        self.member == *member || self.held.as_ref() == Some(member)
    }
}

fn invalid<T>(reason: String) -> Result<T, Rejection> {
    Err(Rejection::Invalid { reason })
}

impl State {
    pub(super) fn data_rules(&self, key: &WorkloadKey) -> Option<&DataRules> {
        self.workloads.get(key)?.spec.data.as_deref()
    }

    pub(crate) fn decide_data(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        decision: DataDecision,
    ) -> Result<(), Rejection> {
        let Some(lineage) = self.lineage(key) else {
            return invalid("it has no `spec.data`, or has not run yet".to_owned());
        };
        let mut older = None;
        let (epoch, member, accepts_loss, after_ms) = match decision {
            DataDecision::Resync { epoch, member } => {
                self.resync_safely(index, key, member, epoch)?;
                self.follow_workload(index, key);
                return Ok(());
            }
            DataDecision::Rejoin { epoch, member } => {
                return self.rejoin(index, key, member, epoch);
            }
            DataDecision::Rewind {
                epoch,
                member,
                as_of,
            } => {
                self.check_rewind(key, lineage, &member)?;
                older = Some(as_of);
                (epoch, Some(member), true, Some(as_of.saturating_mul(1_000)))
            }
            DataDecision::HandOver { epoch, member } => (epoch, Some(member), false, None),
            DataDecision::Promote {
                epoch,
                member,
                after_ms,
            } => (epoch, member, true, after_ms),
        };
        let choice = Choice {
            epoch,
            until_ms: self.time_ms.saturating_add(CHOICE_MS),
            member,
            accepts_loss,
            after_ms,
            older,
        };
        self.check_choice(key, lineage, &choice)?;
        let is_source = choice.member.as_ref() == Some(&lineage.source) && older.is_none();
        // The end of a drill must not undo the owner's choice.
        self.end_drill(key);
        if let Some(consents) = self.lineage_mut(key).map(|lineage| &mut lineage.consents) {
            if is_source {
                consents.adopt = Some(Epoch(index));
                consents.discard.clear();
                consents.save.clear();
                consents.rewind = None;
            }
            consents.choice = (!is_source).then_some(choice);
        }
        // The source may start with older data, so the followers may have acknowledged writes that
        // it lacks.
        if let Some(lineage) = self.lineage_mut(key).filter(|_| is_source) {
            lineage.quorum = None;
            self.follow_workload(index, key);
        }
        Ok(())
    }

    fn check_rewind(
        &self,
        key: &WorkloadKey,
        lineage: &Lineage,
        member: &MemberName,
    ) -> Result<(), Rejection> {
        if lineage.source == *member && self.level >= Level::OWN_REWINDS {
            let row = self.members.get(member);
            if row.is_some_and(|row| row.level < Level::OWN_REWINDS) {
                return invalid(format!(
                    "the operator of {member} cannot save its files: upgrade it"
                ));
            }
        } else if lineage.has_own_writes(member) || self.prepared.get(key, member).is_none() {
            return invalid(format!("{member} is no follower"));
        }
        Ok(())
    }

    fn rejoin(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        member: MemberName,
        epoch: Epoch,
    ) -> Result<(), Rejection> {
        if self
            .members
            .get(&member)
            .is_some_and(|row| row.level < Level::SAFE_DATA)
        {
            return invalid(format!(
                "the operator of {member} cannot save its files: upgrade it"
            ));
        }
        let rules = self.data_rules(key);
        if rules.is_some_and(DataRules::saves_databases) && !self.orders(key, &member).saves {
            return self.order_to_save(index, key, member, epoch);
        }
        self.resync_safely(index, key, member.clone(), epoch)?;
        if let Some(lineage) = self.lineage_mut(key)
            && lineage.consents.discard.contains_key(&member)
        {
            lineage.consents.save.insert(member);
        }
        self.follow_workload(index, key);
        Ok(())
    }

    /// The first of the two steps by which a database with acknowledged writes rejoins. The fence
    /// stops a diverged database.
    fn order_to_save(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        member: MemberName,
        epoch: Epoch,
    ) -> Result<(), Rejection> {
        self.check_resync(key, &member, epoch)?;
        self.prepared
            .insert(key.clone(), member.clone(), Epoch(index));
        if let Some(lineage) = self.lineage_mut(key) {
            lineage.diverged.insert(member.clone());
            lineage.consents.save.insert(member);
        }
        self.update_tenure(index, key);
        Ok(())
    }

    fn check_choice(
        &self,
        key: &WorkloadKey,
        lineage: &Lineage,
        choice: &Choice,
    ) -> Result<(), Rejection> {
        if self.loss_epoch(lineage) != Some(choice.epoch) {
            return invalid("its primary has changed, or was lost or came back meanwhile: look at its status again".to_owned());
        }
        let Some(member) = &choice.member else {
            return Ok(());
        };
        if !self.holds_lease(member) {
            return invalid(format!("{member} is lost: wait until it is back"));
        }
        // After a loss, any member may have kept claims with the data. Its mover checks them.
        if !choice.accepts_loss && self.prepared.get(key, member).is_none() {
            return invalid(format!("{member} is no follower"));
        }
        if !choice.accepts_loss && (lineage.has_own_writes(member) || !self.is_primary_up(key)) {
            return invalid(format!(
                "no running primary can hand its data over to {member}"
            ));
        }
        Ok(())
    }

    pub(crate) fn holds_lease(&self, member: &MemberName) -> bool {
        let row = self.members.get(member);
        row.is_some_and(|row| row.lease.is_held())
    }

    /// `status.data.epoch`.
    fn loss_epoch(&self, lineage: &Lineage) -> Option<Epoch> {
        let source = self.members.get(&lineage.source)?;
        Some(lineage.epoch_under(source.lease.epoch()))
    }

    /// Whether the source is placed and holds its lease. Otherwise a follower may have the last
    /// copy.
    pub(super) fn is_primary_up(&self, key: &WorkloadKey) -> bool {
        self.lineage(key).is_some_and(|lineage| {
            self.placements.get(key, &lineage.source).is_some() && self.holds_lease(&lineage.source)
        })
    }

    /// The owner's choice of the next primary, while it holds.
    pub(crate) fn choice(&self, key: &WorkloadKey) -> Option<&Choice> {
        let lineage = self.lineage(key)?;
        lineage.consents.choice.as_ref().filter(|choice| {
            self.loss_epoch(lineage) == Some(choice.epoch)
                && (self.time_ms <= choice.until_ms || !self.is_primary_up(key))
        })
    }

    /// Whether the owner has given up the last writes of the source.
    pub(super) fn is_given_up(&self, key: &WorkloadKey) -> bool {
        self.choice(key).is_some_and(|choice| choice.accepts_loss)
    }

    /// Whether `data.acceptLoss` names the present loss of the source.
    pub(crate) fn field_accepts_loss(&self, key: &WorkloadKey) -> bool {
        let rules = self.data_rules(key);
        let loss = self
            .lineage(key)
            .and_then(|lineage| self.loss_epoch(lineage));
        loss.is_some() && rules.and_then(|rules| rules.accept_loss) == loss
    }

    fn check_resync(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
        epoch: Epoch,
    ) -> Result<(), Rejection> {
        let is_source = self.lineage(key).is_some_and(|row| row.source == *member);
        if is_source || self.prepared.get(key, member) != Some(&epoch) {
            return invalid(format!(
                "the copy in {member} has changed meanwhile: look at its status again"
            ));
        }
        if !self.is_primary_up(key) || self.choice(key).is_some() {
            return invalid(format!(
                "its primary is lost or is being replaced, so {member} may have the last good copy"
            ));
        }
        if !self.holds_lease(member) || self.removals.get(key, member).is_some() {
            return invalid(format!(
                "{member} is lost or has not stopped yet: try again"
            ));
        }
        let Some(spec) = self.workloads.get(key).map(|row| &row.spec) else {
            return Ok(());
        };
        // The database of a source keeps its Cluster.
        let driven = spec.database().filter(|_| spec.source.is_none());
        if let Some(why) = driven.and_then(|cluster| cluster.retention(Departure::Moved)) {
            return invalid(format!(
                "{member} must delete its Cluster, but {why}: remove that annotation first"
            ));
        }
        Ok(())
    }

    /// Lets the primary's data replace a standby's. A mover keeps its files until the new copy is
    /// complete.
    pub(super) fn resync_safely(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        member: MemberName,
        epoch: Epoch,
    ) -> Result<(), Rejection> {
        self.check_resync(key, &member, epoch)?;
        // The owner takes the primary's data for good, so no later loss of its claims may start it
        // empty.
        if let Some(lineage) = self.lineage_mut(key) {
            lineage.consents.adopt = None;
        }
        // A removal would delete a mover's files, and would not delete the database in a source.
        let spec = self.workloads.get(key).map(|row| &row.spec);
        let is_in_place = spec.is_some_and(|spec| spec.copies_volumes() || spec.source.is_some());
        let row = self.members.get(&member);
        if !is_in_place || row.is_some_and(|row| row.level < Level::SAFE_DATA) {
            self.resync(index, key, member);
            return Ok(());
        }
        self.prepared
            .insert(key.clone(), member.clone(), Epoch(index));
        if let Some(lineage) = self.lineage_mut(key) {
            lineage.diverged.remove(&member);
            lineage.consents.save.remove(&member);
            lineage.consents.discard.insert(member, Epoch(index));
        }
        Ok(())
    }

    /// The consents for one host of a workload.
    pub(crate) fn orders(&self, key: &WorkloadKey, member: &MemberName) -> Orders {
        let tenure = self.tenure_orders(key);
        let Some(lineage) = self.lineage(key) else {
            return Orders {
                tenure,
                ..Orders::default()
            };
        };
        let adopt = lineage.consents.adopt.filter(|_| lineage.source == *member);
        let rewind = lineage
            .consents
            .rewind
            .filter(|_| lineage.source == *member);
        // An earlier level records no consent for a first start. Only a primary that was ready gets
        // followers.
        let has_run = self.level >= Level::SAFE_DATA || self.prepared.of(key).next().is_some();
        Orders {
            adopt,
            expects_data: adopt.is_none() && has_run,
            discard: lineage.consents.discard.get(member).copied(),
            saves: lineage.consents.save.contains(member),
            rewind: rewind.map(Box::new),
            quorum: self.quorum_orders(key, member),
            replaced_ms: lineage.replaced_ms.get(member).copied(),
            is_taker: self.taker(key) == Some(member),
            tenure,
        }
    }

    /// Remembers the source of a workload that is being deleted, if claims stay there.
    pub(super) fn remember_source(&mut self, index: u64, key: &WorkloadKey, keep: Keep) {
        let Some(row) = self.workloads.get(key) else {
            return;
        };
        let stays = keep != Keep::Nothing
            || outlives_deletion(&row.spec)
            || row.spec.source.is_some() && self.level >= Level::KEPT_COPIES;
        let Some(lineage) = row.lineage.as_ref().filter(|_| stays) else {
            return;
        };
        if self.level < Level::SAFE_DATA {
            return;
        }
        let origin = row.spec.source.as_ref().map(|source| &source.member);
        let former = FormerSource {
            held: origin.filter(|member| **member != lineage.source).cloned(),
            deleted: Epoch(index),
            member: lineage.source.clone(),
            may_be_empty: lineage.consents.adopt.is_some()
                && self.prepared.of(key).next().is_none(),
        };
        self.former_sources.insert(key.clone(), former);
        if self.former_sources.len() > MAX_FORMER_SOURCES {
            let oldest = self.former_sources.iter().min_by_key(|(_, former)| *former);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                self.former_sources.remove(&oldest);
            }
        }
    }

    /// Lets a workload of this name start anew, if `member` had its newest data.
    pub(super) fn forget_source_in(&mut self, key: &WorkloadKey, member: &MemberName) {
        if self
            .former_sources
            .get(key)
            .is_some_and(|former| former.member == *member)
        {
            self.former_sources.remove(key);
        }
    }

    /// The lineage that a deleted workload of this name left, unless its source is revoked.
    pub(super) fn take_former_lineage(&mut self, index: u64, key: &WorkloadKey) -> Option<Lineage> {
        let former = self.former_sources.remove(key)?;
        let is_revoked = self.members.get(&former.member)?.lease.is_revoked();
        let mut lineage = Lineage::new(former.member, Epoch(index));
        lineage.consents.adopt = former.may_be_empty.then_some(Epoch(index));
        (!is_revoked).then_some(lineage)
    }
}

/// Whether some data stays although `volumes.onDelete` is `Delete`.
fn outlives_deletion(spec: &WorkloadSpec) -> bool {
    spec.manifests.iter().any(|manifest| {
        let has_data = manifest.has_claims() || spec.is_driven(manifest);
        !manifest.object()["spec"]["volumeClaimTemplates"].is_null()
            || has_data && manifest.retention(Departure::Deleted).is_some()
    })
}
