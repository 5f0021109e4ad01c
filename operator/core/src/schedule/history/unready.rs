//! Replicas that a member does not keep ready, although other members do. The member's nodes have
//! died, or other pods have filled them.
//!
//! ```text
//!  reports ─► Unready::note (replicas that became unready) ─► judge ─► Observations ─► the rest runs elsewhere
//! capacities ─► (pods that wait for a node) ──────────────────┘
//! ```
//!
//! - A replica is lacking if it was ready at this generation and no longer is, or if its pod finds
//!   no node. If an object other than a Job has failed permanently, all unready replicas are
//!   lacking. A starting replica is not.
//! - A job is lacking while one of its pods finds no node.
//! - Replicas that are lacking for `failover.unhealthyAfter` without a break move, if another host
//!   is ready with the same generation or there is no other host. A workload that fails everywhere
//!   stays.
//! - That member then gets no more replicas of the workload than it had ready, for as long as the
//!   planner avoids a member after a refusal.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{
    input::{ObserverInput, PerRow},
    observations::{AVOIDED_FOR, LeaveCause, Observations},
};
use crate::{
    capacity::Capacity,
    id::{Generation, MemberName, WorkloadKey},
    per_host::PerHost,
    report::{PlacementPhase, PlacementReport},
    state::Workload,
    workload::{Manifest, Mode},
};

/// When each host began to lack replicas, on the leader's monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Unready {
    short: PerRow<Short>,
    limits: PerRow<Limit>,
}

/// A host that has fewer replicas ready than it should run.
#[derive(Debug, Clone, Copy)]
struct Short {
    generation: Generation,
    /// The most that were ready.
    most: u32,
    /// When replicas began to be lacking.
    since: Option<Duration>,
}

/// A host that gets no more than it had ready.
#[derive(Debug, Clone)]
struct Limit {
    generation: Generation,
    since: Duration,
    replicas: u32,
    message: String,
}

/// A placement with its host's report.
struct Row<'a> {
    workload: &'a Workload,
    share: u32,
    report: &'a PlacementReport,
    capacity: Option<&'a Capacity>,
}

impl Unready {
    /// Records the current and the previous reports about one workload.
    pub(crate) fn note(
        &mut self,
        input: &ObserverInput<'_>,
        before: &PerHost<Arc<PlacementReport>>,
        key: &WorkloadKey,
    ) {
        let known = self.short.remove(key).unwrap_or_default();
        let workload = input.state.workloads.get(key);
        let Some(workload) = workload.filter(|it| it.spec.placement.mode != Mode::Duplicated)
        else {
            return;
        };
        let generation = workload.generation;
        // The gates judge a host that tests a revision.
        let rows = input.state.placements.of(key);
        let rows = rows.filter(|(name, _)| !workload.is_testing(name));
        let rows = rows.filter_map(|(name, row)| {
            let known = known.get(name).filter(|it| it.generation == generation);
            let report = input.reports.get(key, name);
            let Some(report) = report.filter(|it| it.generation == generation) else {
                return Some((name.clone(), *known?));
            };
            let before = before.get(key, name);
            let before = before.filter(|it| it.generation == generation && !it.rolls_out);
            let mut most = report.ready;
            // During a rollout the old replicas were ready, and the new replicas are still
            // starting.
            if !report.rolls_out {
                most = most.max(known.map_or(0, |it| it.most));
                most = most.max(before.map_or(0, |it| it.ready));
            }
            let short = Short {
                generation,
                most: most.min(row.share.total()),
                since: known.and_then(|it| it.since),
            };
            (report.ready < row.share.total()).then(|| (name.clone(), short))
        });
        let short: BTreeMap<_, _> = rows.collect();
        if !short.is_empty() {
            self.short.insert(key.clone(), short);
        }
    }

    /// Adds the shares that must leave, and the caps on replicas.
    pub(crate) fn judge(&mut self, input: &ObserverInput<'_>, observations: &mut Observations) {
        for (key, hosts) in &mut self.short {
            let Some(workload) = input.state.workloads.get(key) else {
                continue;
            };
            for (name, short) in hosts {
                let Some(row) = Row::of(input, key, workload, name) else {
                    continue;
                };
                let Some((lacking, message)) = row.overdue(input.now, short) else {
                    continue;
                };
                if !others_are_well(input, key, workload, name) {
                    continue;
                }
                if lacking >= row.share {
                    observations
                        .of_mut(key)
                        .leave(name, &message, LeaveCause::Unready);
                } else if row.is_divisible() {
                    let limit = Limit {
                        generation: workload.generation,
                        since: input.now,
                        replicas: row.share - lacking,
                        message,
                    };
                    let limits = self.limits.entry(key.clone()).or_default();
                    limits.insert(name.clone(), limit);
                }
            }
        }
        self.judge_limits(input, observations);
    }

    fn judge_limits(&mut self, input: &ObserverInput<'_>, observations: &mut Observations) {
        self.limits.retain(|key, limits| {
            let generation = input.state.workloads.get(key).map(|it| it.generation);
            limits.retain(|_, limit| {
                Some(limit.generation) == generation
                    && input.now.saturating_sub(limit.since) < AVOIDED_FOR
            });
            for (name, limit) in limits.iter_mut() {
                // Replicas that found no other place and have become ready stay.
                let ready = input.reports.get(key, name);
                limit.replicas = limit.replicas.max(ready.map_or(0, |report| report.ready));
                let about = observations.of_mut(key);
                about.limit(name, limit.replicas, &limit.message);
            }
            !limits.is_empty()
        });
    }
}

impl<'a> Row<'a> {
    /// `None` until the host reports on its current placement.
    fn of(
        input: &ObserverInput<'a>,
        key: &WorkloadKey,
        workload: &'a Workload,
        name: &MemberName,
    ) -> Option<Self> {
        let is_held = input.state.members.get(name)?.lease.is_held();
        Some(Self {
            workload,
            share: input.state.placements.get(key, name)?.share.total(),
            report: input.report(key, workload, name).filter(|_| is_held)?,
            capacity: input.capacities.get(name).map(|it| &**it),
        })
    }

    /// The replicas that have been lacking for longer than the workload allows, and the message.
    fn overdue(&self, now: Duration, short: &mut Short) -> Option<(u32, String)> {
        let lacking = self.lacking(short.most);
        short.since = short.since.or(Some(now)).filter(|_| lacking > 0);
        let waited = now.saturating_sub(short.since?);
        let patience = self.workload.spec.unhealthy_after()?;
        (waited >= patience).then(|| (lacking, self.message(patience)))
    }

    /// How many replicas lack of which `most` were ready once.
    fn lacking(&self, most: u32) -> u32 {
        // The application was uninstalled in its source, so nobody wants it to start elsewhere.
        if self.workload.spec.source.is_some() && self.report.desired == Some(0) {
            return 0;
        }
        let missing = self.share.saturating_sub(self.report.ready);
        // A task that has failed has used up its tries, and would not begin elsewhere.
        if self.report.phase == PlacementPhase::Failed && self.workload.failed.is_empty() {
            return missing;
        }
        let spec = &self.workload.spec;
        if spec.is_job() {
            return if self.report.lacks_node() { missing } else { 0 };
        }
        if self.report.awaits_job() && !spec.manifests.iter().any(Manifest::is_scalable) {
            return 0;
        }
        let lost = most.saturating_sub(self.report.ready);
        let waiting = self.capacity.map_or(0, |it| waiting(self.workload, it));
        missing.min(lost.max(waiting))
    }

    /// Whether the unready replicas belong to a single object, and that object can be divided.
    fn is_divisible(&self) -> bool {
        let spec = &self.workload.spec;
        let counts = spec.counts();
        let counts = counts.iter();
        let objects = counts.filter(|(target, _)| target.has_replicas());
        objects.count() == 1 && spec.kept_together().is_empty()
    }

    fn message(&self, patience: Duration) -> String {
        let PlacementReport { ready, message, .. } = self.report;
        let (share, seconds) = (self.share, patience.as_secs());
        format!("only {ready} of {share} are ready there after {seconds} s: {message}")
    }
}

/// The pending pods in a member that may belong to a workload.
pub(crate) fn waiting(workload: &Workload, capacity: &Capacity) -> u32 {
    if capacity.waiting.is_empty() {
        return 0;
    }
    let (pods, counts) = (workload.spec.pods(), workload.spec.counts());
    let own = counts.iter().filter_map(|(target, _)| pods.replica(target));
    let count = |own| {
        let mut waiting = capacity.waiting.iter();
        let found = waiting.find(|(demand, _)| demand == own);
        found.map_or(0, |(_, count)| *count)
    };
    own.map(count).fold(0, u32::saturating_add)
}

/// Whether another host is ready with the same generation, or there is none.
fn others_are_well(
    input: &ObserverInput<'_>,
    key: &WorkloadKey,
    workload: &Workload,
    name: &MemberName,
) -> bool {
    let hosts = input.state.placements.of(key).map(|(host, _)| host);
    let mut others = hosts.filter(|host| *host != name).peekable();
    others.peek().is_none() || others.any(|host| input.is_ready(key, workload, host))
}
