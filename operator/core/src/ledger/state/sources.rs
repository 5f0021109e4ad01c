//! The rules for workloads with `spec.source`, whose objects outlive the workload in the source.

use super::{Rejection, State, Workload};
use crate::{id::WorkloadKey, workload::WorkloadSpec};

impl State {
    /// The source's pods run whatever the ledger decides, unless they are held. So no edit may begin or end that hold's job.
    pub(super) fn check_source(
        &self,
        key: &WorkloadKey,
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
        let is_allowed = match (&before, &wanted) {
            (None, None) => true,
            (Some(member), None) => !is_live_cluster(member),
            (_, Some(_)) => before == wanted && existing.spec.data.is_some() == spec.data.is_some(),
        };
        if is_allowed {
            return Ok(());
        }
        Err(Rejection::invalid(
            "`source.member` and the presence of `data` cannot change, and `source` can go only after its member is revoked: \
             delete the workload, and create it again",
        ))
    }

    /// A deletion lets the application start in its source, and deletes the copies in the other members.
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
