//! The condition `KeptCopies` of the `Federation`. Pure.

use hanse_core::{id::MemberName, slice::Slice};
use hanse_crds::{Condition, condition::KEPT_COPIES};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// The copies that the message names. A line has at most 500 characters, and a message 32,768.
const MAX_LINES: usize = 50;

/// A line for each copy of this owner's deleted workloads, and for each copy that `own` keeps for
/// another owner. `None` without a copy.
pub(super) fn condition(slice: &Slice, own: &MemberName, now: &Time) -> Option<Condition> {
    let mut lines = Vec::new();
    for (key, owned) in slice.workloads.iter().filter(|(_, owned)| owned.removed) {
        for (member, host) in owned.keepers() {
            let report = host
                .report
                .as_ref()
                .filter(|report| report.epoch == host.epoch);
            let state = report.map_or("no report yet", |report| &report.message);
            let state: String = state.chars().take(200).collect();
            lines.push(format!("{key} in {member}: {state}"));
        }
    }
    let of_guests = slice
        .removals
        .iter()
        .filter(|(key, removal)| removal.keeps_copy() && slice.workload(key).is_none());
    for (key, _) in of_guests {
        let selector = format!("hanse.dev/workload={}", key.id());
        lines.push(format!(
            "{key} in {own}: its claims and Secrets have the label {selector}"
        ));
    }
    if let Some(more) = lines.len().checked_sub(MAX_LINES).filter(|more| *more > 0) {
        lines.truncate(MAX_LINES);
        lines.push(format!("and {more} more"));
    }
    (!lines.is_empty()).then(|| {
        Condition::new(
            KEPT_COPIES,
            true,
            "WorkloadDeleted",
            lines.join("\n"),
            now.clone(),
        )
    })
}
