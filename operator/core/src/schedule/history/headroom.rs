//! Autoscaler limits follow use: an autoscaler at its limit gets a part of the unused headroom in
//! other members.
//!
//! ```text
//!  rows, reports ─► Headroom::note (hosts at their limit, hosts far below it) ─► judge, after PATIENCE ─► Observations ─► limits divided anew
//! ```
//!
//! - The limits always add up to `maxReplicas`. A member gives away at most half of its unused
//!   headroom, so that it can still grow at once. It regains headroom in the same way.
//! - Only a member whose replicas are all ready gains headroom: a higher limit does not help pods
//!   that wait for a node. Such pods count as unused headroom.
//! - This needs a workload with exactly one autoscaler: hosts do not report on several autoscalers
//!   separately.

use std::{collections::BTreeMap, time::Duration};

use super::{
    input::ObserverInput,
    observations::{AutoscalerLimits, Observations},
    unready,
};
use crate::{
    id::{Epoch, MemberName, WorkloadKey},
    schedule::divide::divide,
    state::Workload,
    workload::{Autoscaler, Mode, ScaleTarget},
};

/// For how long one is at its limit before others give some away: an autoscaler decides every 15 s,
/// and its first answer to a peak may be its last.
const PATIENCE: Duration = Duration::from_secs(30);

/// The workloads whose limits should be divided again.
#[derive(Debug, Default)]
pub(crate) struct Headroom(BTreeMap<WorkloadKey, Uneven>);

/// One workload whose limits do not suit its use.
#[derive(Debug)]
struct Uneven {
    since: Duration,
    /// The last decision about it: the next one waits as long again.
    placed: Option<Epoch>,
    limits: AutoscalerLimits,
}

impl Headroom {
    /// Records the hosts' reports about one workload.
    pub(crate) fn note(&mut self, input: &ObserverInput<'_>, key: &WorkloadKey) {
        let rows = input.state.placements.of(key);
        let placed = rows.map(|(_, row)| row.epoch).max();
        let before = self.0.remove(key).filter(|it| it.placed == placed);
        if let Some(limits) = by_use(input, key) {
            let since = before.map_or(input.now, |it| it.since);
            let uneven = Uneven {
                since,
                placed,
                limits,
            };
            self.0.insert(key.clone(), uneven);
        }
    }

    /// Adds the new limits that are due.
    pub(crate) fn judge(&self, input: &ObserverInput<'_>, observations: &mut Observations) {
        for (key, Uneven { since, limits, .. }) in &self.0 {
            let mut members = limits.most.keys();
            let is_due = input.now.saturating_sub(*since) >= PATIENCE;
            if is_due && !members.any(|name| input.unsure.contains(name)) {
                observations.of_mut(key).limits_by_use = Some(limits.clone());
            }
        }
    }
}

/// One member that runs a part of the workload.
struct Host<'a> {
    name: &'a MemberName,
    /// The range of its autoscaler.
    least: u32,
    most: u32,
    /// The autoscaler's replicas, less the pods that find no node.
    wanted: u32,
    is_ready: bool,
    /// The most that the workload allows there.
    allowed: u32,
}

impl Host<'_> {
    /// The headroom that it gives to busy hosts.
    fn spare(&self) -> u32 {
        self.most.saturating_sub(self.wanted.max(self.least)) / 2
    }

    fn is_busy(&self) -> bool {
        self.wanted >= self.most && self.is_ready && self.most < self.allowed
    }
}

/// The limits as they should be; `None` if they may stay.
fn by_use(input: &ObserverInput<'_>, key: &WorkloadKey) -> Option<AutoscalerLimits> {
    let workload = input.state.workloads.get(key)?;
    if workload.removed || workload.spec.placement.mode != Mode::Divided {
        return None;
    }
    let [autoscaler] = <[Autoscaler; 1]>::try_from(workload.spec.autoscalers()).ok()?;
    let hosts = hosts(input, key, workload, &autoscaler)?;
    let (busy, others): (Vec<_>, Vec<_>) = hosts.into_iter().partition(Host::is_busy);
    let spare = others.iter().map(Host::spare).fold(0, u32::saturating_add);
    let names: Vec<_> = busy.iter().map(|host| host.name).collect();
    let open: BTreeMap<_, _> = busy
        .iter()
        .map(|host| (host.name, host.allowed - host.most))
        .collect();
    let given = divide(spare, &names, &BTreeMap::new(), |name| open[name], |_| 1);
    let mut left = given
        .values()
        .fold(0, |sum: u32, part| sum.saturating_add(*part));
    if left == 0 {
        return None;
    }
    let mut most = BTreeMap::new();
    for host in busy.iter().filter(|host| given[host.name] > 0) {
        most.insert(host.name.clone(), host.most + given[host.name]);
    }
    for host in &others {
        let gives = host.spare().min(left);
        left -= gives;
        if gives > 0 {
            most.insert(host.name.clone(), host.most - gives);
        }
    }
    let busy = busy.first()?.name.clone();
    Some(AutoscalerLimits { busy, most })
}

/// The hosts that report on their current placements. `None` during a surge, which ends by itself.
fn hosts<'a>(
    input: &ObserverInput<'a>,
    key: &'a WorkloadKey,
    workload: &'a Workload,
    autoscaler: &Autoscaler,
) -> Option<Vec<Host<'a>>> {
    let target = ScaleTarget::Object(autoscaler.target.clone());
    let limit = ScaleTarget::Limit(autoscaler.id.clone());
    let mut hosts = Vec::new();
    for (name, row) in input.state.placements.of(key) {
        if row.surge.is_some() {
            return None;
        }
        let member = input.state.members.get(name)?;
        let Some(report) = input.report(key, workload, name) else {
            continue;
        };
        // An autoscaler that has not decided yet leaves the minimum.
        let desired = report.desired.unwrap_or_else(|| row.share.total());
        let waiting = input.capacities.get(name);
        let waiting = waiting.map_or(0, |capacity| unready::waiting(workload, capacity));
        let waiting = waiting.min(desired.saturating_sub(report.ready));
        let least = row.share.of(&target);
        hosts.push(Host {
            name,
            least,
            most: row.share.of(&limit),
            wanted: (desired - waiting).saturating_sub(row.share.total() - least),
            is_ready: report.ready >= desired,
            allowed: workload
                .weight_rule(name, member)
                .and_then(|it| it.max)
                .unwrap_or(u32::MAX),
        });
    }
    Some(hosts)
}
