//! Measures failovers: the time from a member's last heartbeat until its replacement placements are
//! decided, and until they are ready.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{
    command::PlacementChange,
    id::{Epoch, MemberName, WorkloadKey},
    per_host::PerHost,
    reason::Reason,
    slice::{PlacementPhase, PlacementReport},
    state::{Lease, OutageCost, State},
    workload::Share,
};
use prometheus::HistogramVec;

/// The maximum number of placements that are tracked until they are ready. For further placements,
/// only the time to the decision is measured.
const MAX_FOLLOWED: usize = 10_000;

/// The reason for a replacement placement, as the value of the label `cause`.
type Cause = &'static str;

/// The cost of a member's loss so far.
#[derive(Debug, Default)]
struct Cost {
    /// The time from the member's last heartbeat until its lease expired.
    lost: Option<Duration>,
    /// The replicas that run elsewhere instead, and when the last of them was ready.
    replicas: u32,
    ready: Duration,
}

/// A replacement placement that is not ready yet.
struct Starting {
    cause: Cause,
    /// The member that the placement replaces, and the time of that member's last heartbeat.
    away: MemberName,
    heard: Duration,
}

/// The failover measurements of one term.
pub(super) struct Failovers {
    durations: HistogramVec,
    /// The time of the last heartbeat of each silent or lost member.
    heard: BTreeMap<MemberName, Duration>,
    /// The replacement placements that are not ready yet.
    starting: BTreeMap<(WorkloadKey, MemberName), Starting>,
    /// The cost so far of each member's loss, until the cost is final.
    costs: BTreeMap<MemberName, Cost>,
}

impl Failovers {
    pub(super) fn new(durations: HistogramVec) -> Self {
        Self {
            durations,
            heard: BTreeMap::new(),
            starting: BTreeMap::new(),
            costs: BTreeMap::new(),
        }
    }

    /// Records that `member` is silent or lost, and sent its last heartbeat at `heard`.
    pub(super) fn away(&mut self, member: &MemberName, heard: Duration) {
        // This is a new silence. The replacements from an earlier silence are gone, so reset the
        // cost.
        if self.heard.insert(member.clone(), heard) != Some(heard) {
            self.costs.remove(member);
        }
    }

    /// Records that the lease of a silent member has expired.
    pub(super) fn lost(&mut self, member: &MemberName, now: Duration) {
        if let Some(heard) = self.heard.get(member) {
            let cost = self.costs.entry(member.clone()).or_default();
            cost.lost = Some(now.saturating_sub(*heard));
        }
    }

    /// Records that the ledger has applied the placement changes `rows` to the state `before`.
    pub(super) fn placed(&mut self, now: Duration, before: &State, rows: &[PlacementChange]) {
        let is_lost = |name: &MemberName| {
            let member = before.members.get(name);
            member.is_some_and(|it| matches!(it.lease, Lease::Lost { .. }))
        };
        // The pods of a prepared row only wait behind their fences.
        for row in rows.iter().filter(|row| !row.prepared) {
            let (cause, member) = match &row.reason {
                Reason::MemberSilent { member } => ("silent", member),
                Reason::MemberLost { member } => ("lost", member),
                // An owner may also promote a copy while the primary's member is alive.
                Reason::DataLost { member, .. } if is_lost(member) => ("lost", member),
                _ => continue,
            };
            let had = before.placements.get(&row.workload, &row.member);
            let had = had.map_or(0, |row| row.share.total());
            let has = row.share.as_ref().map_or(0, Share::total);
            let Some(heard) = self.heard.get(member).filter(|_| has > had) else {
                continue;
            };
            let (away, heard) = (member.clone(), *heard);
            self.measure(cause, "placed", now.saturating_sub(heard));
            self.costs.entry(away.clone()).or_default().replicas += has - had;
            if self.starting.len() < MAX_FOLLOWED {
                let placement = (row.workload.clone(), row.member.clone());
                let starting = Starting { cause, away, heard };
                self.starting.insert(placement, starting);
            }
        }
    }

    /// Checks the hosts' reports, and measures the replacement placements that have become ready.
    pub(super) fn follow(
        &mut self,
        now: Duration,
        state: &State,
        reports: &PerHost<Arc<PlacementReport>>,
    ) {
        let mut ready = Vec::new();
        self.starting.retain(|(key, member), starting| {
            let row = state.placements.get(key, member);
            let Some((row, workload)) = row.zip(state.workloads.get(key)) else {
                return false;
            };
            let report = reports.get(key, member);
            let is_ready = report.is_some_and(|report| {
                report.phase == PlacementPhase::Ready
                    && report.is_about(row.epoch, workload.generation)
            });
            if is_ready {
                let after = now.saturating_sub(starting.heard);
                ready.push((starting.cause, starting.away.clone(), after));
            }
            !is_ready
        });
        for (cause, away, after) in ready {
            self.measure(cause, "ready", after);
            let cost = self.costs.entry(away).or_default();
            cost.ready = cost.ready.max(after);
        }
    }

    /// Returns the losses whose cost has become final since the last call, because all replacement
    /// placements are ready. `lost` returns the log entry that ended a lost member's lease.
    pub(super) fn known_costs(
        &mut self,
        lost: impl Fn(&MemberName) -> Option<Epoch>,
    ) -> Vec<(MemberName, Epoch, OutageCost)> {
        let mut known = Vec::new();
        let starting = &self.starting;
        self.costs.retain(|name, cost| {
            let waits = cost.ready.is_zero() || starting.values().any(|it| it.away == *name);
            let (Some(epoch), Some(after), false) = (lost(name), cost.lost, waits) else {
                return true;
            };
            let milliseconds = |it: Duration| u64::try_from(it.as_millis()).unwrap_or(u64::MAX);
            let cost = OutageCost {
                lost_ms: milliseconds(after),
                ready_ms: milliseconds(cost.ready),
                replicas: cost.replicas,
            };
            known.push((name.clone(), epoch, cost));
            false
        });
        known
    }

    fn measure(&self, cause: Cause, phase: &str, duration: Duration) {
        let histogram = self.durations.with_label_values(&[cause, phase]);
        histogram.observe(duration.as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::id::Generation;
    use prometheus::{HistogramOpts, HistogramVec};

    use super::*;

    #[test]
    fn a_failover_is_measured_from_when_the_member_was_last_heard_and_not_if_it_never_was() {
        let options = HistogramOpts::new("durations", "Durations.");
        let durations = HistogramVec::new(options, &["cause", "phase"]).unwrap();
        let mut failovers = Failovers::new(durations.clone());
        let away = |name: &str| Reason::MemberSilent {
            member: name.parse().unwrap(),
        };
        let row = |reason| PlacementChange {
            workload: "acme/shop/web".parse().unwrap(),
            workload_generation: Generation(1),
            member: "beta-1".parse().unwrap(),
            member_generation: Generation(1),
            share: Some(
                [("Deployment.apps/web".parse().unwrap(), 2)]
                    .into_iter()
                    .collect(),
            ),
            surge: None,
            prepared: false,
            reason,
        };
        failovers.away(&"acme-1".parse().unwrap(), Duration::from_secs(10));
        let rows = [
            row(away("acme-1")),
            row(away("acme-2")),
            row(Reason::WorkloadChanged),
            row(Reason::DataLost {
                member: "acme-1".parse().unwrap(),
                after_ms: None,
            }),
            PlacementChange {
                prepared: true,
                ..row(away("acme-1"))
            },
        ];
        failovers.placed(Duration::from_secs(12), &State::default(), &rows);
        let placed = durations.with_label_values(&["silent", "placed"]);
        assert_eq!(
            (placed.get_sample_count(), placed.get_sample_sum()),
            (1, 2.0)
        );
    }

    #[test]
    fn what_a_loss_cost_is_known_once_all_that_stands_in_is_ready() {
        let options = HistogramOpts::new("durations", "Durations.");
        let durations = HistogramVec::new(options, &["cause", "phase"]).unwrap();
        let mut failovers = Failovers::new(durations);
        let (key, host): (WorkloadKey, MemberName) =
            ("acme/shop/web".parse().unwrap(), "beta-1".parse().unwrap());
        let gone: MemberName = "acme-1".parse().unwrap();
        let seconds = Duration::from_secs;
        failovers.away(&gone, seconds(10));
        failovers.costs.entry(gone.clone()).or_default().replicas = 2;
        let starting = Starting {
            cause: "silent",
            away: gone.clone(),
            heard: seconds(10),
        };
        failovers
            .starting
            .insert((key.clone(), host.clone()), starting);
        let lost = |_: &MemberName| Some(Epoch(7));
        assert_eq!(failovers.known_costs(lost), []);
        // The placement is gone, as after a removal, so nothing is left to wait for.
        failovers.follow(seconds(12), &State::default(), &PerHost::default());
        failovers.costs.entry(gone.clone()).or_default().ready = seconds(2);
        assert_eq!(failovers.known_costs(lost), []);
        failovers.away(&gone, seconds(10));
        failovers.lost(&gone, seconds(15));
        assert_eq!(failovers.known_costs(|_| None), []);
        let cost = OutageCost {
            lost_ms: 5_000,
            ready_ms: 2_000,
            replicas: 2,
        };
        assert_eq!(failovers.known_costs(lost), [(gone, Epoch(7), cost)]);
        assert_eq!(failovers.known_costs(lost), []);
    }
}
