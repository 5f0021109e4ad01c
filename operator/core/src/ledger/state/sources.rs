//! The rules for workloads with `spec.source`, whose objects outlive the workload in the source.

use super::{Rejection, State, Workload};
use crate::{
    id::{MemberName, WorkloadKey},
    workload::{Source, WorkloadSpec},
};

impl State {
    /// The source's pods run whatever the ledger decides, unless they are held. So no edit may
    /// begin or end that hold's job.
    pub(super) fn check_source(
        &self,
        (key, home): (&WorkloadKey, &MemberName),
        existing: Option<&Workload>,
        spec: &WorkloadSpec,
    ) -> Result<(), Rejection> {
        let member_of =
            |spec: &WorkloadSpec| spec.source.as_ref().map(|source| source.member.clone());
        let is_live_cluster = |name| {
            let row = self.members.get(name);
            row.is_some_and(|row| {
                row.owner == key.owner && !row.is_witness() && !row.lease.is_revoked()
            })
        };
        let wanted = member_of(spec);
        if let Some(member) = &wanted {
            self.check_operators(key, "`source`")?;
            if key.name.as_str().len() > 63 {
                return Err(Rejection::invalid(
                    "a workload with `source` has a name of at most 63 characters",
                ));
            }
            if existing.is_none() && !is_live_cluster(member) {
                return Err(Rejection::invalid(format!(
                    "`source.member` must be a cluster of owner '{}'",
                    key.owner
                )));
            }
        }
        let Some(existing) = existing else {
            return Ok(());
        };
        let before = member_of(&existing.spec);
        let keeps_data = existing.spec.data.is_some() == spec.data.is_some();
        if let Some((old, new)) = existing.spec.source.as_ref().zip(spec.source.as_ref())
            && (old.takeovers != new.takeovers && keeps_data)
        {
            return self.check_takeover((key, home), old, new);
        }
        let is_allowed = match (&before, &wanted) {
            (None, None) => true,
            (Some(member), None) => !is_live_cluster(member),
            (_, Some(_)) => before == wanted && keeps_data,
        };
        if is_allowed {
            return Ok(());
        }
        Err(Rejection::invalid(
            "`source.member` cannot change without `kubectl hanse federate --take-over`. The presence of `data` cannot change, and `source` \
             can go only after its member is revoked: delete the workload, and create it again",
        ))
    }

    /// Only a member with the workload's objects can hand them to its own Helm.
    fn check_takeover(
        &self,
        (key, home): (&WorkloadKey, &MemberName),
        old: &Source,
        new: &Source,
    ) -> Result<(), Rejection> {
        let objection = if new.takeovers != old.takeovers.saturating_add(1)
            || new.member == old.member
        {
            format!(
                "{} has taken the source over, and this version is older: apply it with that `spec.source`",
                old.member
            )
        } else if new.member != *home {
            format!(
                "only {} itself can take the source over: run `kubectl hanse federate --take-over` there",
                new.member
            )
        } else if self.placements.get(key, home).is_none() && self.prepared.get(key, home).is_none()
        {
            format!("{home} is neither a host nor a follower of the workload")
        } else {
            return Ok(());
        };
        Err(Rejection::invalid(objection))
    }

    /// A deletion lets the application start in its source, and deletes the copies in the other
    /// members.
    pub(super) fn check_data_is_in_source(&self, key: &WorkloadKey) -> Result<(), Rejection> {
        let source = self
            .workloads
            .get(key)
            .and_then(|row| row.spec.source.as_ref());
        let Some((source, lineage)) = source.zip(self.lineage(key)) else {
            return Ok(());
        };
        if source.member == lineage.source {
            return Ok(());
        }
        Err(Rejection::invalid(format!(
            "its newest data is in {primary}: the deletion waits for `kubectl hanse promote {name} {member}`. With the annotation \
             `hanse.dev/on-delete: Orphan` it stays in {primary}, and stays held in {member}",
            primary = lineage.source,
            name = key.argument(),
            member = source.member
        )))
    }
}
