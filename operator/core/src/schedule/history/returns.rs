//! Returned members: the replicas that other members took over move back after a while.
//!
//! Each row records its reason. While a row says that a member was lost or drained, and that member
//! has no share of the workload, other members run its share. Once that member has been healthy
//! without a break for `failover.failback.after`, it is due to get its share back. The planner's
//! module `failback` then moves the replicas. The source of a workload is due in the same way,
//! whatever the reason for which other members have its replicas.
//!
//! A workload with `placement.rebalance` needs no such row: each member that has been healthy for
//! [`FAILBACK_AFTER`] may get a share. If the owner has just requested a rebalance, any member may
//! get a share.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::{input::ObserverInput, observations::Observations};
use crate::{
    command::Scheduling,
    id::{MemberName, WorkloadKey},
    reason::Reason,
    state::{Decision, MAX_DECISIONS},
    workload::{FAILBACK_AFTER, Share},
};

/// In seconds.
const HOUR: i64 = 60 * 60;

/// The members whose replicas run elsewhere, and when each became healthy, on the leader's
/// monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Returns {
    away: BTreeMap<WorkloadKey, BTreeSet<MemberName>>,
    /// The workloads with `placement.rebalance`.
    rebalancing: BTreeSet<WorkloadKey>,
    /// The subset with a deadline or with `movesPerHour`.
    limited: BTreeSet<WorkloadKey>,
    well: BTreeMap<MemberName, Duration>,
}

impl Returns {
    /// Records the members whose replicas of one workload run elsewhere.
    pub(crate) fn note(&mut self, input: &ObserverInput<'_>, key: &WorkloadKey) {
        self.away.remove(key);
        self.rebalancing.remove(key);
        self.limited.remove(key);
        let Some(workload) = input.state.workloads.get(key) else {
            return;
        };
        if workload.rebalances() {
            self.rebalancing.insert(key.clone());
            let rules = &workload.spec.placement;
            if rules.rebalance_until.is_some() || rules.moves_per_hour.is_some() {
                self.limited.insert(key.clone());
            }
        }
        let rows = input.state.placements.of(key);
        let gone = rows.filter_map(|(_, row)| row.reason.gone());
        let source = workload.spec.source.as_ref().map(|source| &source.member);
        let away = gone.chain(source).filter(|member| {
            input.state.placements.get(key, member).is_none()
                && workload.failback_to(member).is_some()
        });
        let away: BTreeSet<_> = away.cloned().collect();
        if !away.is_empty() {
            self.away.insert(key.clone(), away);
        }
    }

    /// Adds the failbacks that are due, the settled members, and the limits of rebalancing.
    pub(crate) fn judge(&mut self, input: &ObserverInput<'_>, observations: &mut Observations) {
        let all = input.state.members.keys();
        let all = all.filter(|_| !self.rebalancing.is_empty());
        let awaited: BTreeSet<_> = self.away.values().flatten().chain(all).collect();
        self.well.retain(|name, _| awaited.contains(name));
        for name in awaited {
            if is_well(input, name) {
                self.well.entry(name.clone()).or_insert(input.now);
            } else {
                self.well.remove(name);
            }
        }
        if !self.rebalancing.is_empty() {
            let since = self.well.iter();
            let settled =
                since.filter(|(_, since)| input.now.saturating_sub(**since) >= FAILBACK_AFTER);
            settled.for_each(|(name, _)| observations.settle(name));
        }
        for key in &self.limited {
            let Some(workload) = input.state.workloads.get(key) else {
                continue;
            };
            let rules = &workload.spec.placement;
            let about = observations.of_mut(key);
            about.rebalance_requested = rules.rebalance_until.is_some_and(|it| input.time < it);
            about.moves_left = rules
                .moves_per_hour
                .map(|most| most.saturating_sub(moved(input.state.decisions(key), input.time)));
        }
        for (key, members) in &self.away {
            let Some(workload) = input.state.workloads.get(key) else {
                continue;
            };
            let is_due = |name: &&MemberName| {
                let wait = self.well.get(*name).zip(workload.failback_to(name));
                wait.is_some_and(|(since, after)| input.now.saturating_sub(*since) >= after)
            };
            for name in members.iter().filter(is_due) {
                observations.of_mut(key).give_back(name);
            }
        }
    }
}

/// How many replicas moved for evenness in the hour before `time`, in seconds since 1970. Only the
/// last decisions are known: if all of them are younger than an hour, there may have been any
/// number.
fn moved(decisions: &[Decision], time: i64) -> u32 {
    let since = u64::try_from(time.saturating_sub(HOUR)).unwrap_or(0) * 1_000;
    let recent = decisions.iter().filter(|it| it.time_ms > since);
    if recent.clone().count() >= MAX_DECISIONS {
        return u32::MAX;
    }
    let total = |share: &Option<Share>| share.as_ref().map_or(0, Share::total);
    let moved = recent
        .filter(|it| matches!(&it.reason, Reason::MemberFree { member } if *member == it.member));
    let more = moved.map(|it| total(&it.to).saturating_sub(total(&it.from)));
    more.fold(0, u32::saturating_add)
}

fn is_well(input: &ObserverInput<'_>, name: &MemberName) -> bool {
    let member = input.state.members.get(name);
    let takes = member.is_some_and(|member| {
        member.lease.is_held() && member.attributes.scheduling == Scheduling::Enabled
    });
    takes && !input.unsure.contains(name)
}
