//! The excluded members and the survivable failures of one workload, for its status.

use std::collections::{BTreeMap, BTreeSet};

use super::WorkloadContext;
use crate::{
    id::MemberName,
    schedule::{
        eligible::{
            affinity::NOT_TOGETHER,
            diagnosis::{Exclusions, Findings},
            rooms,
        },
        history::observations,
    },
};

/// The candidates that have no placement of the workload, and no room for it.
pub(crate) fn full_members<'a>(context: &WorkloadContext<'a>) -> BTreeSet<&'a MemberName> {
    context
        .candidates
        .iter()
        .filter(|name| context.is_unused(name) && !context.has_room(name))
        .collect()
}

/// The workload's own findings, with `full` members excluded; `None` if the shared findings of its
/// needs apply.
pub(crate) fn own(context: &WorkloadContext<'_>, full: &BTreeSet<&MemberName>) -> Option<Findings> {
    let verdicts = &context.verdicts;
    if full.is_empty() && !verdicts.differ_from_candidates() {
        return None;
    }
    let mut by_reason: BTreeMap<&'static str, BTreeSet<&MemberName>> = BTreeMap::new();
    for (reason, names) in context.candidates.excluded() {
        let shared = names.iter().filter(|name| {
            !verdicts.excluded.contains_key(*name) && !verdicts.staying.contains(*name)
        });
        by_reason.insert(reason, shared.collect());
    }
    for (name, exclusion) in &verdicts.excluded {
        by_reason.entry(exclusion.reason).or_default().insert(name);
    }
    by_reason.insert(observations::REFUSED, verdicts.refusing.keys().collect());
    by_reason.insert(rooms::NO_ROOM, full.clone());
    let mut excluded = Exclusions::default();
    for (reason, names) in by_reason.into_iter().filter(|(_, it)| !it.is_empty()) {
        excluded.add(reason, names, |name| message(context, name, full));
    }
    let mut possible_hosts = Vec::new();
    for name in context.candidates.iter().chain(&verdicts.staying) {
        // The workload that it runs beside could move there too.
        let could_follow = verdicts
            .excluded
            .get(name)
            .is_some_and(|it| it.reason == NOT_TOGETHER);
        if (could_follow || !verdicts.rules_out(name))
            && !full.contains(name)
            && !context.awaits(name)
        {
            possible_hosts.extend(context.view.state.members.get_key_value(name));
        }
    }
    Some(context.candidates.findings_for(excluded, &possible_hosts))
}

/// Why a member is excluded.
fn message(
    context: &WorkloadContext<'_>,
    name: &MemberName,
    full: &BTreeSet<&MemberName>,
) -> String {
    if let Some(message) = context.verdicts.refusing.get(name) {
        return observations::exclusion(message);
    }
    if full.contains(name) {
        let room = context.room(name);
        return room.map_or_else(String::new, |room| rooms::objection(&room, &context.least));
    }
    match (
        context.verdicts.excluded.get(name),
        context.view.member(name),
    ) {
        (Some(exclusion), _) => exclusion.message.clone(),
        (None, Some(member)) => context.candidates.message(name, member),
        (None, None) => String::new(),
    }
}
