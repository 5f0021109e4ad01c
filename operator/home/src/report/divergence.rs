//! The condition `Synced` of a workload that several clusters apply from one repository. Pure.

use hanse_crds::{
    FederatedWorkloadStatus,
    condition::{READY, SYNCED},
    set_condition,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::conditions::Finding;
use crate::observe::Divergence;

/// Sets or removes the condition. The status of a deleted workload loses everything else, because
/// nothing runs.
pub(super) fn fill(
    status: &mut FederatedWorkloadStatus,
    before: &FederatedWorkloadStatus,
    divergence: Option<&Divergence>,
    generation: Option<i64>,
    now: &Time,
) {
    let Some(divergence) = divergence else {
        status.conditions.retain(|it| it.type_ != SYNCED);
        return;
    };
    let mut kinds = vec![SYNCED];
    if *divergence == Divergence::DeletedElsewhere {
        kinds.push(READY);
        let kept = before
            .conditions
            .iter()
            .filter(|it| kinds.contains(&&*it.type_));
        *status = FederatedWorkloadStatus {
            observed_generation: generation,
            conditions: kept.cloned().collect(),
            ..FederatedWorkloadStatus::default()
        };
    }
    for kind in kinds {
        let finding = Finding::new(kind, false, divergence.reason(), divergence.message());
        set_condition(&mut status.conditions, finding.condition(generation, now));
    }
}
