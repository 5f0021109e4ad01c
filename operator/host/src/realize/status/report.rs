//! Builds the report about a placement. Pure.

use std::collections::BTreeMap;

use hanse_core::{
    cause::{Cause, Wait},
    data::CopyReport,
    grant::{Notice, Stay},
    health::{self, Rules, bounded},
    id::{Epoch, FederationId, Generation, PrivateKey, WorkloadKey},
    rollout::RevisionReport,
    slice::{PlacementPhase, PlacementReport},
    traffic::{Challenges, Endpoint, SignedEndpoints},
    workload::Share,
};
use k8s_openapi::jiff::Timestamp;

use super::findings::Findings;
use crate::realize::state::exposure::TargetStatus;

/// How a round ended.
pub(super) enum Outcome<'a> {
    Applied {
        findings: &'a Findings,
        /// Why a pod does not start.
        pod_trouble: Option<Wait>,
        warnings: Vec<String>,
    },
    Refused {
        why: &'a str,
        stay: Stay,
    },
    Failed(&'a str),
    /// This member's lease is over.
    Stopped,
    Removing(Wait),
}

/// The facts, other than the objects' health, that decide whether the application can work.
#[derive(Default)]
pub(super) struct ReportContext {
    /// Why the gateway does not reach the workload's Services.
    pub(super) unreachable: Option<String>,
    /// Why the primary takes no writes.
    pub(super) unwritable: Option<String>,
    pub(super) copy: Option<Box<CopyReport>>,
    pub(super) host_names: Option<HostNames>,
    pub(super) rollout: Option<Box<RevisionReport>>,
    /// Whether the pods here failed a gate, so that name servers should prefer other hosts.
    pub(super) is_withdrawn: bool,
    /// Whether the workload has another namespace here, and its pods depend on the original name.
    pub(super) is_renamed: bool,
}

/// The targets of a workload by host name, and the key that signs their addresses.
pub(super) struct HostNames {
    pub(super) targets: BTreeMap<String, TargetStatus>,
    pub(super) challenges: Challenges,
    pub(super) federation: FederationId,
    pub(super) signer: PrivateKey,
}

/// The report about a workload. `health` is the report about its objects alone.
pub(super) fn build(
    key: &WorkloadKey,
    health: PlacementReport,
    outcome: Outcome<'_>,
    surroundings: ReportContext,
) -> PlacementReport {
    let mut report = health;
    add_outcome(&mut report, outcome);
    if let Some(cause) = &surroundings.unreachable
        && report.phase == PlacementPhase::Ready
        && report.ready > 0
    {
        report.phase = PlacementPhase::Applied;
        report.ready = 0;
        report.message = bounded(cause);
    }
    if let Some(cause) = &surroundings.unwritable
        && matches!(
            report.phase,
            PlacementPhase::Ready | PlacementPhase::Applied
        )
    {
        report.phase = PlacementPhase::Applied;
        report.ready = 0;
        report.message = bounded(format!("{cause}; {}", report.message).trim_end_matches("; "));
    }
    if let Some(mut host_names) = surroundings.host_names {
        if surroundings.is_withdrawn {
            for target in host_names.targets.values_mut() {
                target.ready = Some(0);
            }
        }
        add_endpoints(&mut report, key, host_names);
    }
    if report.phase != PlacementPhase::Ready && report.causes.is_empty() {
        // For a report without causes, the leader would search the message for a cause.
        report.causes.insert(Cause::Other);
    }
    if surroundings.is_renamed && report.phase != PlacementPhase::Removing {
        report.causes.insert(Cause::RenamedNamespace);
    }
    report.copy = surroundings.copy;
    report.rollout = surroundings.rollout;
    report
}

/// Whether `report` lacks replicas that were ready, or still fails, although nothing was decided or
/// updated since the report `before`.
pub(super) fn has_degraded(before: &PlacementReport, report: &PlacementReport) -> bool {
    let has_lost_replicas =
        before.phase == PlacementPhase::Ready && report.ready < before.ready && !report.rolls_out;
    report.phase == PlacementPhase::Applied
        && report.is_about(before.epoch, before.generation)
        && (before.is_failing || has_lost_replicas)
}

/// The `health` of a workload that is being removed. Its pods may still run, and none counts as
/// ready.
pub(super) fn of_removal(epoch: Epoch) -> PlacementReport {
    let (share, rules) = (Share::default(), Rules::default());
    PlacementReport {
        phase: PlacementPhase::Removing,
        runs: true,
        ..health::report(epoch, Generation(0), &share, &[], &rules)
    }
}

fn add_outcome(report: &mut PlacementReport, outcome: Outcome<'_>) {
    match outcome {
        Outcome::Applied {
            findings,
            pod_trouble,
            warnings,
        } => {
            findings.explain(report);
            if let Some(trouble) = pod_trouble {
                report.message = bounded(&format!("{}; {}", report.message, trouble.message));
                report.causes.insert(trouble.cause);
            }
            for warning in warnings.iter().chain(&findings.lingering) {
                report.message =
                    bounded(format!("{}; {warning}", report.message).trim_start_matches("; "));
            }
        }
        Outcome::Refused { why, stay } => {
            report.phase = PlacementPhase::Refused;
            if stay.ended {
                // A placement without objects would count as ready.
                report.ready = 0;
            }
            report.message = match notice_message(stay) {
                Some(notice) => bounded(&format!("{notice}; {why}")),
                None => bounded(why),
            };
        }
        Outcome::Failed(why) => {
            report.phase = PlacementPhase::Failed;
            report.message = bounded(why);
        }
        Outcome::Stopped => {
            report.phase = PlacementPhase::Stopped;
            "stopped: this member's lease ended".clone_into(&mut report.message);
        }
        Outcome::Removing(pending) => {
            report.message = bounded(&pending.message);
            report.causes = [pending.cause].into();
        }
    }
}

/// Adds the signed addresses. A host without addresses is not ready, so that a drain waits for its
/// load balancer.
fn add_endpoints(report: &mut PlacementReport, key: &WorkloadKey, host_names: HostNames) {
    let HostNames {
        targets,
        challenges,
        federation,
        signer,
    } = host_names;
    let mut by_name = BTreeMap::new();
    for (host, target) in targets {
        let TargetStatus {
            addresses,
            ready,
            is_awaited,
        } = target;
        if report.phase == PlacementPhase::Ready && is_awaited && addresses.is_empty() {
            report.phase = PlacementPhase::Applied;
            report.message =
                format!("the target of '{host}' has no address from its load balancer yet");
        }
        let ready = ready.unwrap_or(report.ready);
        by_name.insert(host, Endpoint { addresses, ready });
    }
    let signed = SignedEndpoints::sign(&federation, key, by_name, &signer);
    report.endpoints = Some(
        signed
            .with_challenges(&federation, key, challenges, &signer)
            .into(),
    );
}

/// The notice of a workload, as its status states it.
pub(crate) fn notice_message(stay: Stay) -> Option<String> {
    let Notice { ends_at, revoked } = stay.notice?;
    let cause = if revoked {
        "left the federation"
    } else {
        "withdrew its grant"
    };
    let verb = if stay.ended { "ended" } else { "ends" };
    let time = Timestamp::from_second(ends_at).ok()?;
    Some(format!(
        "the host {cause} and {verb} the workload at {time}; its claims stay"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The report about two ready replicas, whose host name has these addresses.
    fn report(addresses: &[&str], surroundings: ReportContext) -> PlacementReport {
        let health = PlacementReport {
            phase: PlacementPhase::Ready,
            ready: 2,
            ..of_removal(Epoch(1))
        };
        let addresses = addresses
            .iter()
            .map(|address| address.parse().unwrap())
            .collect();
        let host_names = Some(HostNames {
            targets: [(
                "shop.example".to_owned(),
                TargetStatus {
                    addresses,
                    ready: None,
                    is_awaited: true,
                },
            )]
            .into(),
            challenges: Challenges::new(),
            federation: FederationId([1; 16]),
            signer: PrivateKey::from_seed(&[2; 32]),
        });
        let outcome = Outcome::Applied {
            findings: &Findings::default(),
            pod_trouble: None,
            warnings: Vec::new(),
        };
        build(
            &"acme/shop/web".parse().unwrap(),
            health,
            outcome,
            ReportContext {
                host_names,
                ..surroundings
            },
        )
    }

    #[test]
    fn only_replicas_that_stop_without_an_update_are_a_fault() {
        let ready = report(&["192.0.2.1"], ReportContext::default());
        let crashed = PlacementReport {
            phase: PlacementPhase::Applied,
            ready: 1,
            ..ready.clone()
        };
        let updated = PlacementReport {
            rolls_out: true,
            ..crashed.clone()
        };
        let moved = PlacementReport {
            epoch: Epoch(2),
            ..crashed.clone()
        };
        assert_eq!(
            [crashed, updated, moved].map(|next| has_degraded(&ready, &next)),
            [true, false, false]
        );
    }

    #[test]
    fn ready_objects_are_not_ready_without_gateway_writes_or_address() {
        let unreachable = || ReportContext {
            unreachable: Some("no path".to_owned()),
            ..ReportContext::default()
        };
        let unwritable = |others| ReportContext {
            unwritable: Some("read-only".to_owned()),
            ..others
        };
        let no_address = "the target of 'shop.example' has no address from its load balancer yet";
        let address = ["192.0.2.1"];
        for (report, phase, ready, message) in [
            (
                report(&address, ReportContext::default()),
                PlacementPhase::Ready,
                2,
                "",
            ),
            (
                report(&[], ReportContext::default()),
                PlacementPhase::Applied,
                2,
                no_address,
            ),
            (
                report(&[], unreachable()),
                PlacementPhase::Applied,
                0,
                "no path",
            ),
            (
                report(&address, unwritable(ReportContext::default())),
                PlacementPhase::Applied,
                0,
                "read-only",
            ),
            (
                report(&address, unwritable(unreachable())),
                PlacementPhase::Applied,
                0,
                "read-only; no path",
            ),
        ] {
            assert_eq!(
                (report.phase, report.ready, &*report.message),
                (phase, ready, message)
            );
            assert_eq!(
                report.endpoints.unwrap().by_name["shop.example"].ready,
                ready
            );
        }
    }
}
