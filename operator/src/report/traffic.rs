//! The status of a workload's host names. Pure.

use hanse_core::{
    id::WorkloadKey,
    per_host::changed_keys,
    slice::{NameStanding, Slice},
};
use hanse_crds::{
    Condition, ConditionStatus, FederatedWorkloadStatus, TrafficStatus,
    condition::{ROUTED, set_condition},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// The bound of the CRD.
const MAX_ADDRESSES: usize = 64;

/// Sets `traffic` and the condition `Routed`.
pub(super) fn fill(
    status: &mut FederatedWorkloadStatus,
    slice: &Slice,
    key: &WorkloadKey,
    is_quorate: bool,
    now: Time,
) {
    status.traffic.clear();
    let Some(owned) = slice.workload(key).filter(|it| !it.spec.traffic.is_empty()) else {
        return status.conditions.retain(|it| it.type_ != ROUTED);
    };
    let mut condition = Condition::new(
        ROUTED,
        ConditionStatus::True,
        "Answered",
        "each name resolves to a ready host",
        now.clone(),
    );
    for (number, route) in owned.spec.traffic.iter().enumerate() {
        let standing = slice.name_standing(key, route);
        if let Some((reason, why)) = objection(&standing) {
            condition = Condition::new(
                ROUTED,
                ConditionStatus::False,
                reason,
                format!("`traffic[{number}].host` '{}' {why}", route.host),
                now.clone(),
            );
        }
        if let NameStanding::Answered(hosts) = standing {
            let addresses = hosts
                .iter()
                .flat_map(|(_, it)| &it.addresses)
                .take(MAX_ADDRESSES)
                .map(ToString::to_string)
                .collect();
            status.traffic.push(TrafficStatus {
                host: route.host.clone(),
                addresses,
            });
        }
    }
    if !is_quorate {
        condition = Condition::new(
            ROUTED,
            ConditionStatus::Unknown,
            "QuorumLost",
            "no leader with a quorum answers this member",
            now,
        );
    }
    set_condition(
        &mut status.conditions,
        condition.observed_at(status.observed_generation),
    );
}

/// The reason of the condition, and the words that follow the name.
fn objection(standing: &NameStanding) -> Option<(&'static str, String)> {
    Some(match standing {
        NameStanding::OutsideZones => ("OutsideZones", "is in no zone of this owner: correct it, or add its zone to the chart value `dns.zones` of a member. A zone in `dns.externalZones` needs the CRD DNSEndpoint in that member".into()),
        NameStanding::Taken(older) => ("NameTaken", format!("belongs to the older workload {}/{}: remove it there, or choose another name", older.namespace, older.name)),
        NameStanding::Answered(hosts) if hosts.is_empty() => ("NoAddress", "has no address: check that the hosts have a controller that gives its target one".into()),
        NameStanding::Answered(hosts) if hosts.iter().all(|(_, it)| it.ready == 0) => ("NoReadyHost", "has no ready replica behind it: see the condition Ready".into()),
        NameStanding::Answered(_) => return None,
    })
}

/// All workloads with host names if a zone, a claim to a name or a member's silence has changed.
pub(super) fn affected<'a>(
    last: &'a Slice,
    newest: &'a Slice,
) -> impl Iterator<Item = &'a WorkloadKey> {
    let zones = |slice: &'a Slice, name| {
        slice
            .members
            .get(name)
            .filter(|it| !it.lease.is_revoked() && !it.zones.0.is_empty())
            .map(|it| &it.zones)
    };
    let routes = |slice: &'a Slice, key| {
        slice
            .workload(key)
            .filter(|it| !it.removed && !it.spec.traffic.is_empty())
            .map(|it| &it.spec.traffic)
    };
    let has_changed = changed_keys(&last.members, &newest.members)
        .any(|name| zones(last, name) != zones(newest, name))
        || newest
            .changed_workloads(last)
            .any(|key| routes(last, key) != routes(newest, key))
        || last.heard != newest.heard;
    let all = has_changed
        .then_some(&newest.workloads)
        .into_iter()
        .flatten();
    all.filter(|(_, row)| !row.spec.traffic.is_empty())
        .map(|(key, _)| key)
}
