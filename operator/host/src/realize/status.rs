//! The last step of a round: the report about a placement, which the uplink sends to the leader.
//!
//! [`Reporter`] gathers the facts: the [`health`] of the objects, the [`findings`] of the round,
//! the problems of [`pods`], and the state of the gateway, the data and the host names.
//! [`report::build`] makes the report from them.

pub(super) mod findings;
mod health;
mod pods;
pub(super) mod report;

use std::sync::Arc;

use hanse_core::{
    cause::{Cause, Wait},
    id::{Epoch, WorkloadKey},
    rollout::RevisionReport,
    slice::{AssignedPlacement, PlacementPhase, PlacementReport, Reports, Slice},
    traffic::Challenges,
};
use hanse_operator_member::{cluster::work_queue::Next, identity::OwnMember as _};
use parking_lot::Mutex;
use tracing::warn;

use self::{
    findings::Findings,
    pods::PodCheck,
    report::{HostNames, Outcome, ReportContext},
};
use super::{state::copy::start::Pods, stores::Stores};

pub(super) struct Reporter<'a> {
    pub(super) stores: &'a Stores<'a>,
    /// The reports that were last passed to the uplink.
    pub(super) reports: Mutex<Reports>,
}

impl Reporter<'_> {
    /// Reports a placement that a round has applied, with the `warnings` about its specification.
    /// Returns the time at which its findings or its pods must be checked again.
    pub(super) async fn applied(
        &self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
        findings: &Findings,
        warnings: Vec<String>,
    ) -> Next {
        let mut health = self.assess(key, placement);
        if health.phase == PlacementPhase::Failed {
            health = self.assess_with(key, placement, &self.slow_starters(key).await);
        }
        let is_ready = health.phase == PlacementPhase::Ready && findings.is_empty();
        self.stores.workloads.note_readiness(key, is_ready);
        let pods = if findings.has_refusals() {
            PodCheck::default()
        } else {
            self.check_pods(key, is_ready).await
        };
        health.is_failing = pods.condition == Pods::Failing;
        self.stores.workloads.note_start(
            key,
            if is_ready {
                Pods::Ready
            } else {
                pods.condition
            },
        );
        let warnings = [self.old_claims(key), warnings].concat();
        let outcome = Outcome::Applied {
            findings,
            pod_trouble: pods.trouble,
            warnings,
        };
        self.publish(key, health, outcome);
        match findings.next(pods.is_due_again) {
            Next::After(wait) if pods.is_due_again => Next::After(wait + self.crowding()),
            next => next,
        }
    }

    /// Reports a refusal, and the notice of a guest.
    pub(super) fn refused(&self, key: &WorkloadKey, placement: &AssignedPlacement, why: &str) {
        let inventories = self.stores.inventories;
        self.stores.workloads.learn_copy(key, Vec::new());
        let stay = inventories
            .read(key, |inventory| inventory.stay)
            .unwrap_or_default();
        let outcome = Outcome::Refused { why, stay };
        self.publish(key, self.assess(key, placement), outcome);
    }

    pub(super) fn failed(&self, key: &WorkloadKey, placement: &AssignedPlacement, why: &str) {
        self.publish(key, self.assess(key, placement), Outcome::Failed(why));
    }

    pub(super) fn stopped(&self, key: &WorkloadKey, placement: &AssignedPlacement) {
        self.publish(key, self.assess(key, placement), Outcome::Stopped);
    }

    pub(super) fn removing(&self, key: &WorkloadKey, epoch: Epoch, pending: impl Into<Wait>) {
        let outcome = Outcome::Removing(pending.into());
        self.publish(key, report::of_removal(epoch), outcome);
    }

    /// Builds the report, and sends it if it has changed. A failure is logged once, not with each
    /// attempt.
    fn publish(&self, key: &WorkloadKey, health: PlacementReport, outcome: Outcome<'_>) {
        let cluster = self.stores.cluster;
        let is_ready = health.phase == PlacementPhase::Ready
            && matches!(&outcome, Outcome::Applied { findings, .. } if findings.is_empty());
        let pods_wait = matches!(&outcome, Outcome::Applied { findings, .. } if findings.pods_wait);
        let (rollout, is_withdrawn) = self.note_revision(key, is_ready);
        let surroundings = ReportContext {
            rollout,
            is_withdrawn,
            is_renamed: self.stores.workloads.is_renamed(key),
            unreachable: cluster.unreachable.borrow().get(key).cloned(),
            unwritable: self.stores.workloads.why_unwritable(key, health.epoch),
            copy: self.stores.workloads.copy_report(key, health.epoch),
            host_names: self.host_names(key),
        };
        let mut report = report::build(key, health, outcome, surroundings);
        report.uncaptured = cluster.uncaptured.borrow().get(key).cloned().map(Box::new);
        let facts = [
            (Cause::HearsFences, self.stores.hears_fences(key)),
            (Cause::PodsWait, pods_wait),
            (Cause::SlowCopies, self.stores.workloads.copies_slowly(key)),
        ];
        report.causes.extend(
            facts
                .into_iter()
                .filter_map(|(cause, holds)| holds.then_some(cause)),
        );
        let mut reports = self.reports.lock();
        let before = reports.placements.get(key);
        report.is_failing |= before.is_some_and(|before| report::has_degraded(before, &report));
        if before.is_some_and(|before| **before == report) {
            return;
        }
        let is_new = before.is_none_or(|before| before.message != report.message);
        if is_new
            && matches!(
                report.phase,
                PlacementPhase::Failed | PlacementPhase::Refused
            )
        {
            warn!(workload = %key, message = report.message, "placement failed");
        }
        reports.placements.insert(key.clone(), report.into());
        self.stores.uplink.report(reports.clone());
    }

    /// The report about the workload's revision, and whether traffic has to stay away from this
    /// host.
    fn note_revision(
        &self,
        key: &WorkloadKey,
        is_ready: bool,
    ) -> (Option<Box<RevisionReport>>, bool) {
        let noted = self.stores.workloads.with(key, |state| {
            let revision = state.revision.as_mut()?;
            Some((
                Box::new(revision.note_readiness(is_ready)),
                revision.is_withdrawn,
            ))
        });
        let (report, is_withdrawn) = noted.unzip();
        let is_withdrawn = is_withdrawn == Some(true);
        self.stores.cluster.withdrawn.send_if_modified(|all| {
            if is_withdrawn {
                all.insert(key.clone())
            } else {
                all.remove(key)
            }
        });
        (report, is_withdrawn)
    }

    /// The last report about a workload.
    pub(super) fn last_report(&self, key: &WorkloadKey) -> Option<Arc<PlacementReport>> {
        self.reports.lock().placements.get(key).cloned()
    }

    pub(super) fn challenges(&self, key: &WorkloadKey) -> Challenges {
        let workloads = self.stores.workloads;
        workloads.challenges(key, self.stores.live, self.stores.cluster.clock.now_ms())
    }

    fn host_names(&self, key: &WorkloadKey) -> Option<HostNames> {
        let cluster = self.stores.cluster;
        let (workloads, live) = (self.stores.workloads, self.stores.live);
        let targets = workloads.targets(key, live, &cluster.public_addresses)?;
        let challenges = self.challenges(key);
        if targets.is_empty() && challenges.is_empty() {
            return None;
        }
        let slice = self.stores.ledger.slice()?;
        let own_key = slice.members.get(&cluster.member).map(|row| row.key);
        let ring = self.stores.uplink.ring();
        let signer = ring.known(|public| own_key == Some(*public)).clone();
        Some(HostNames {
            targets,
            challenges,
            federation: slice.federation.id,
            signer,
        })
    }

    /// The warnings about PVCs that already existed when the workload started here.
    fn old_claims(&self, key: &WorkloadKey) -> Vec<String> {
        let inventories = self.stores.inventories.lock();
        let claims = inventories
            .get(key)
            .into_iter()
            .flat_map(|inventory| inventory.old_claims.keys());
        claims.map(|claim| format!("claim '{claim}' is from an earlier stay in this cluster and lacks data written elsewhere since")).collect()
    }

    /// The phase of a placement; `None` until its newest decision is reported.
    pub(super) fn current_phase(&self, key: &WorkloadKey) -> Option<PlacementPhase> {
        let placement = self.stores.ledger.placement(key)?;
        let report = self.reports.lock().placements.get(key)?.clone();
        report
            .is_about(placement.epoch, placement.generation)
            .then_some(report.phase)
    }

    /// Drops the report and the state of each of `keys` that has neither a placement nor a removal
    /// here.
    pub(super) fn forget_departed<'k>(
        &self,
        slice: &Slice,
        keys: impl Iterator<Item = &'k WorkloadKey>,
    ) {
        let (cluster, live) = (self.stores.cluster, self.stores.live);
        let is_here = |key: &WorkloadKey| {
            slice.placements.contains_key(key) || slice.removals.contains_key(key)
        };
        let mut reports = self.reports.lock();
        let before = reports.placements.len();
        for key in keys.filter(|key| !is_here(key)) {
            reports.placements.remove(key);
            self.stores.workloads.forget(key);
            cluster.withdrawn.send_if_modified(|all| all.remove(key));
        }
        if reports.placements.len() != before {
            live.forget_gone(|key| slice.placements.contains_key(key));
            self.stores.uplink.report(reports.clone());
        }
    }
}
