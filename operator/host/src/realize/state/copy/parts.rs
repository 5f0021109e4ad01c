//! The copy of a workload as a whole. It has one part for each data driver: a database, its
//! volumes, or both.

use hanse_core::{
    command::Command,
    data::{CopyReport, Role},
    id::{Epoch, WorkloadKey},
    workload::DataDriver,
};
use tokio::time::Instant;

use super::{CopyState, CopyTarget, Polled, start::Pods};
use crate::realize::state::Workloads;

impl CopyState {
    /// Returns the state for `target`, continued from the state `before`.
    fn after(before: Option<Self>, target: CopyTarget) -> Self {
        let mut watched = match before {
            Some(watched) if watched.target.epoch == target.epoch => watched,
            before => {
                // A replica refuses writes until its promotion is over.
                let was_replica = before
                    .as_ref()
                    .is_some_and(|watched| watched.refuses_writes);
                let mut watched = Self::new(target);
                // A failover within this cluster makes the timeline too old, and the token then
                // proves nothing.
                let primary = before.filter(|watched| watched.target.role == Role::Primary);
                watched.written_timeline = primary.and_then(|primary| primary.written_timeline);
                watched.refuses_writes = was_replica && watched.target.role == Role::Primary;
                return watched;
            }
        };
        if watched.target.role != target.role {
            watched.since = Instant::now();
            watched.due = Instant::now();
            watched.failures = 0;
        }
        // The set of volumes has changed, and the copy does not have the new set yet.
        if watched.target.selectors != target.selectors {
            (watched.addresses, watched.age) = (Vec::new(), None);
            watched.copy.as_of_ms = None;
            watched.report(Instant::now());
        }
        if watched.target.quorum != target.quorum {
            (watched.attestation, watched.due) = (None, Instant::now());
        }
        watched.target = target;
        watched
    }

    /// Why a primary takes no writes, as far as its pod has said.
    fn why_unwritable(&self) -> Option<String> {
        if self.target.role != Role::Primary {
            return None;
        }
        if self.refuses_writes || self.target.has_barrier {
            return Some("its database takes no writes yet".to_owned());
        }
        self.copy.problem.clone().filter(|_| self.failures == 0)
    }
}

impl Workloads {
    /// Records the role of a placement that was just applied. Without a target the copy is no
    /// longer polled.
    pub(crate) fn learn_copy(&self, key: &WorkloadKey, targets: Vec<CopyTarget>) {
        if targets.is_empty() {
            self.with(key, |state| Some(std::mem::take(&mut state.copies)));
            return;
        }
        self.update(key, |state| {
            let mut before = std::mem::take(&mut state.copies);
            for target in targets {
                let known = before
                    .extract_if(.., |part| part.target.driver == target.driver)
                    .next();
                state.copies.push(CopyState::after(known, target));
            }
        });
        self.copy_added.notify_one();
    }

    /// Forgets a copy in another namespace than `namespace`. PVCs cannot move, so a failover would
    /// not use that copy.
    pub(crate) fn forget_copy_outside(&self, key: &WorkloadKey, namespace: &str) {
        self.with(key, |state| {
            let is_inside = |part: &CopyState| part.target.namespace == namespace;
            state.copies.retain(is_inside);
            Some(())
        });
    }

    /// Records the answer to a poll of `asked`, unless the copy has other pods by now. Returns
    /// whether the workload needs a round.
    pub(crate) fn note_poll(&self, key: &WorkloadKey, asked: &CopyTarget, polled: Polled) -> bool {
        let note = |part: &mut CopyState| {
            if part.target.namespace == asked.namespace && part.target.selectors == asked.selectors
            {
                return part.note(polled);
            }
            part.is_asked = false;
            false
        };
        self.with_part(key, asked.epoch, asked.driver, note) == Some(true)
    }

    /// Passes the first part of the workload's copy to `visit`. Returns `None` if no copy is polled
    /// at this epoch.
    pub(crate) fn with_copy<T>(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
        visit: impl FnOnce(&mut CopyState) -> Option<T>,
    ) -> Option<T> {
        self.with_parts(key, epoch, |parts| visit(parts.first_mut()?))
    }

    /// Passes the part of `driver` to `visit`. Returns `None` if that part is not polled at this
    /// epoch.
    pub(super) fn with_part<T>(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
        driver: DataDriver,
        visit: impl FnOnce(&mut CopyState) -> T,
    ) -> Option<T> {
        self.with_parts(key, epoch, |parts| {
            parts
                .iter_mut()
                .find(|part| part.target.driver == driver)
                .map(visit)
        })
    }

    fn with_parts<T>(
        &self,
        key: &WorkloadKey,
        epoch: Epoch,
        visit: impl FnOnce(&mut [CopyState]) -> Option<T>,
    ) -> Option<T> {
        self.with(key, |state| {
            if state.copies.first()?.target.epoch != epoch {
                return None;
            }
            visit(&mut state.copies)
        })
    }

    fn for_each_part(&self, key: &WorkloadKey, visit: impl FnMut(&mut CopyState)) {
        self.with(key, |state| {
            state.copies.iter_mut().for_each(visit);
            Some(())
        });
    }

    pub(crate) fn note_readiness(&self, key: &WorkloadKey, is_ready: bool) {
        self.for_each_part(key, |watched| {
            watched.is_ready = is_ready;
            if is_ready && watched.target.role == Role::Primary && watched.failures > 0 {
                watched.copy.problem = None;
                watched.report(Instant::now());
            }
        });
    }

    /// Records the startup state of a primary's pods. The next poll reports a start that has
    /// failed.
    pub(crate) fn note_start(&self, key: &WorkloadKey, pods: Pods) {
        self.for_each_part(key, |watched| {
            let pods = match pods {
                // The mover refuses the volumes.
                _ if watched.failures == 0 && watched.copy.problem.is_some() => Pods::Failing,
                Pods::Ready if watched.refuses_writes => Pods::Waiting,
                pods => pods,
            };
            watched.start.note(watched.since.elapsed(), pods);
        });
    }

    /// The report about the copy at this epoch.
    pub(crate) fn copy_report(&self, key: &WorkloadKey, epoch: Epoch) -> Option<Box<CopyReport>> {
        if let Some(report) = self.save_report(key, epoch) {
            return Some(report);
        }
        self.with_parts(key, epoch, |parts| {
            let is_follower = matches!(parts.first()?.target.role, Role::Follower { .. });
            let reports = parts.iter().map(|part| part.reported.0.clone());
            let report = reports.reduce(CopyReport::with_volumes)?;
            (is_follower || report != CopyReport::default()).then(|| report.into())
        })
    }

    /// The attestation that the ledger awaits from this member, once the database has proven it.
    pub(crate) fn attestation(&self, key: &WorkloadKey) -> Option<Command> {
        self.with(key, |state| {
            let watched = state.copies.first()?;
            Some(Command::Attest {
                workload: key.clone(),
                epoch: watched.target.quorum.as_ref()?.epoch,
                position: watched.attestation?,
            })
        })
    }

    /// Why the primary of this epoch takes no writes, as far as its pods have said.
    pub(crate) fn why_unwritable(&self, key: &WorkloadKey, epoch: Epoch) -> Option<String> {
        self.with_parts(key, epoch, |parts| {
            parts.iter().find_map(CopyState::why_unwritable)
        })
    }

    /// Whether the database of a former primary has not yet said that it refuses writes.
    pub(crate) fn may_take_writes(&self, key: &WorkloadKey) -> bool {
        self.with(key, |state| Some(state.copies.first()?.refuses_writes)) == Some(false)
    }
}
