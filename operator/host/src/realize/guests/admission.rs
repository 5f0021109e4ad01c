//! Checks a verified guest workload against the limits of its grant.

use std::collections::BTreeMap;

use hanse_core::{
    grant::{HostRules, Hosting, NotListed, OverLimit, Stay, Usage},
    id::WorkloadKey,
    workload::GroupKind,
};

use super::Guests;
use crate::realize::{build::verify::Verified, objects::inventory::Inventory};

/// Why a guest workload is not admitted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unadmitted {
    #[error("this host no longer grants the workload")]
    Withdrawn,
    #[error(transparent)]
    NotListed(#[from] NotListed),
    #[error(transparent)]
    OverLimit(#[from] OverLimit),
}

impl Guests<'_> {
    /// Checks the limits and records the usage under a single lock, so that two rounds cannot both
    /// take the last namespace.
    pub(crate) fn admit(&self, verified: &mut Verified<'_>) -> Result<(), Unadmitted> {
        let (terms, workloads) = (self.stores.terms, self.stores.workloads);
        if !verified.is_guest() {
            return Ok(());
        }
        let hosting = terms.hosting.borrow().clone().unwrap_or_default();
        let is_revoked = self.stores.uplink.standing().borrow().revoked;
        let mut inventories = self.stores.inventories.lock();
        let before = inventories
            .get(verified.key())
            .map(|inventory| inventory.stay)
            .filter(|stay| !stay.ended);
        // The last slice of a revoked member still has its placements.
        if is_revoked && before.is_none() {
            return Err(Unadmitted::Withdrawn);
        }
        let rules = check(&hosting, verified, &inventories)?;
        let mut stay = before.unwrap_or_else(|| Stay {
            notice_seconds: rules.notice_seconds,
            ..Stay::default()
        });
        stay.usage = Usage::of(verified.spec());
        inventories.entry(verified.key().clone()).or_default().stay = stay;
        drop(inventories);
        verified.set_stay(stay);
        if before != Some(stay) {
            // Dropping the record makes the round store the inventory.
            workloads.with(verified.key(), |state| state.record.take());
        }
        Ok(())
    }

    /// Whether this host would also accept a Job among the workload's manifests.
    pub(crate) fn may_run_jobs(&self, verified: &Verified<'_>) -> bool {
        let mut kinds = verified.spec().kinds();
        kinds.insert(GroupKind {
            group: "batch".to_owned(),
            kind: "Job".to_owned(),
        });
        let hosting = self.stores.terms.hosting.borrow();
        !verified.is_guest()
            || hosting
                .as_ref()
                .is_some_and(|it| it.rules(verified.key(), &kinds).is_some())
    }

    /// Checks the limits for a trial, and records no usage.
    pub(crate) fn would_admit(&self, verified: &Verified<'_>) -> Result<(), Unadmitted> {
        let terms = self.stores.terms;
        if !verified.is_guest() {
            return Ok(());
        }
        let hosting = terms.hosting.borrow().clone().unwrap_or_default();
        check(&hosting, verified, &self.stores.inventories.lock()).map(drop)
    }
}

/// The rules of the guest workload's grant, if the workload complies with them. Records no usage.
fn check<'a>(
    hosting: &'a Hosting,
    verified: &Verified<'_>,
    inventories: &BTreeMap<WorkloadKey, Inventory>,
) -> Result<&'a HostRules, Unadmitted> {
    let (key, spec) = (verified.key(), verified.spec());
    let rules = hosting
        .rules(key, &spec.kinds())
        .ok_or(Unadmitted::Withdrawn)?;
    spec.manifests
        .iter()
        .try_for_each(|manifest| rules.check_fields(manifest))?;
    let admitted = inventories
        .iter()
        .filter(|(_, inventory)| !inventory.stay.ended);
    rules.check_counts(
        key,
        spec,
        admitted.map(|(key, inventory)| (key, inventory.stay.usage)),
    )?;
    Ok(rules)
}
