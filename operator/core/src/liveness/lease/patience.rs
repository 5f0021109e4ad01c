//! The leader's timers for lost hosts with a limited patience: the time for which a host keeps a
//! `Single` running after its lease (`failover.after`).

use std::{collections::BTreeSet, time::Duration};

use super::{Lessor, on_the_slowest_clock, stopped_after};
use crate::{
    fence::FREEZES_WITHIN,
    id::{Epoch, MemberName, WorkloadKey},
    state::State,
    tenure::Lapse,
};

/// The maximum number of lapses in one command.
const MAX_LAPSES: usize = 100;

/// The leader's wait for the patience of one lost or revoked member.
#[derive(Debug)]
pub(super) struct Wait {
    /// The log entry that ended the member's lease.
    lost: Epoch,
    /// The time on the leader's clock by which the member's last lease has expired.
    since: Duration,
    workloads: Vec<WorkloadKey>,
}

/// Returns the patience of `host` for the workload `key`, if it is limited, is not zero, and the
/// ledger still waits for the host to stop.
fn open_patience(state: &State, key: &WorkloadKey, host: &MemberName) -> Option<Duration> {
    let tenure = state
        .tenure(key)
        .filter(|tenure| tenure.host == *host && tenure.lapse < Some(Lapse::Stop))?;
    tenure
        .binding
        .patience
        .limit()
        .filter(|patience| !patience.is_zero())
}

impl Lessor {
    pub(super) fn sync_patience(&mut self, now: Duration, state: &State, name: &MemberName) {
        let lease = state.members.get(name).map(|member| member.lease);
        let Some(lease) = lease.filter(|lease| !lease.is_held()) else {
            self.patient.remove(name);
            return;
        };
        if self
            .patient
            .get(name)
            .is_some_and(|wait| wait.lost == lease.epoch())
        {
            return;
        }
        let is_open = |key: &&WorkloadKey| open_patience(state, key, name).is_some();
        // A revoked member's lease may just have been renewed, and the ledger drops its removals.
        let (since, workloads) = if lease.is_revoked() {
            (
                now + self.longest,
                state.workloads.keys().filter(is_open).cloned().collect(),
            )
        } else {
            let hosted = state.placements.at(name).chain(state.removals.at(name));
            (now, hosted.filter(is_open).cloned().collect())
        };
        self.patient.insert(
            name.clone(),
            Wait {
                lost: lease.epoch(),
                since,
                workloads,
            },
        );
    }

    /// The members whose leases have ended.
    #[doc(hidden)]
    pub fn lost(&self) -> impl Iterator<Item = &MemberName> {
        self.patient.keys()
    }

    /// Returns the lapses that are due and that the ledger has not recorded yet: a host's patience
    /// has ended, or the host has also had the time to stop.
    pub fn lapses_due(
        &mut self,
        now: Duration,
        state: &State,
    ) -> BTreeSet<(WorkloadKey, Epoch, Lapse)> {
        let mut due = BTreeSet::new();
        for (name, wait) in &mut self.patient {
            wait.workloads
                .retain(|key| open_patience(state, key, name).is_some());
            for key in &wait.workloads {
                let Some((patience, orders)) =
                    open_patience(state, key, name).zip(state.tenure_orders(key))
                else {
                    continue;
                };
                let over = wait.since + on_the_slowest_clock(patience);
                let stop = match orders.grace {
                    None if orders.tenure.has_new_fences => {
                        on_the_slowest_clock(self.longest + FREEZES_WITHIN)
                    }
                    grace => stopped_after(self.longest, grace),
                };
                let stopped = over + stop.saturating_sub(self.longest);
                let lapse = if now >= stopped {
                    Lapse::Stop
                } else {
                    Lapse::Patience
                };
                if now >= over && orders.tenure.lapse < Some(lapse) && due.len() < MAX_LAPSES {
                    due.insert((key.clone(), wait.lost, lapse));
                }
            }
        }
        due
    }
}
