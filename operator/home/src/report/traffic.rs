//! The status of a workload's host names. Pure.

use hanse_core::{
    id::WorkloadKey,
    per_host::changed_keys,
    slice::{NameStanding, Slice},
    traffic::NameReports,
    workload::{Route, RoutePolicy},
};
use hanse_crds::{
    Condition, ConditionStatus, FailedProbe, FederatedWorkloadStatus, TrafficStatus,
    condition::{ROUTED, set_condition},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

/// The bound of the CRD.
const MAX_ADDRESSES: usize = 64;

const NOT_PUBLISHED: &str = "waits until external-dns has read its DNSEndpoint: check that external-dns runs with `--source=crd`, and may update `dnsendpoints/status`";
const PROBE_FAILED: &str = "has no address that passes its probe: see `status.traffic`, and check the load balancers and `probe`";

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
        let objection = objection(&standing)
            .or_else(|| {
                slice
                    .awaits_record(key, route)
                    .then(|| ("NotPublished", NOT_PUBLISHED.into()))
            })
            .or_else(|| {
                fails_all_probes(slice, key, route, &owned.name_reports)
                    .then(|| ("ProbeFailed", PROBE_FAILED.into()))
            });
        if let Some((reason, why)) = objection {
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
                failed_probes: failed_probes(route, &owned.name_reports),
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

fn failed_probes(route: &Route, reports: &NameReports) -> Vec<FailedProbe> {
    let mut probes = Vec::new();
    for (member, report) in reports {
        for address in report.failed.get(&route.host).into_iter().flatten() {
            let mut probe = FailedProbe::default();
            probe.address = address.to_string();
            probe.member = member.to_string();
            probes.push(probe);
        }
    }
    probes.truncate(MAX_ADDRESSES);
    probes
}

/// Whether a name server reaches no address of the answer, and has no other host to turn to.
fn fails_all_probes(
    slice: &Slice,
    key: &WorkloadKey,
    route: &Route,
    reports: &NameReports,
) -> bool {
    let mut by_server = reports
        .values()
        .filter_map(|report| report.failed.get(&route.host));
    by_server.any(|failed| {
        let mut to_all_hosts = route.clone();
        to_all_hosts.policy = RoutePolicy::All;
        let NameStanding::Answered(hosts) = slice.name_standing(key, &to_all_hosts) else {
            return false;
        };
        hosts
            .iter()
            .all(|(_, endpoint)| endpoint.addresses.is_subset(failed))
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
        || last.heard != newest.heard
        || last.federation.level != newest.federation.level;
    let all = has_changed
        .then_some(&newest.workloads)
        .into_iter()
        .flatten();
    all.filter(|(_, row)| !row.spec.traffic.is_empty())
        .map(|(key, _)| key)
}
