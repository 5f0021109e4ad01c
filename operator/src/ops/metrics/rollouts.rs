//! The rollouts of this owner, from the slice at each scrape. The labels name workloads with
//! `spec.rollout` and their hosts.

use std::sync::Arc;

use hanse_core::{id::MemberName, rollout::Progress, slice::Slice};
use hanse_crds::{RolloutHostState, RolloutPhase, RolloutStatus};
use prometheus::{
    IntGaugeVec, Opts,
    core::{Collector, Desc},
    proto::MetricFamily,
};
use tokio::sync::watch;

use crate::report::rollout_status;

/// The gauges about rollouts.
pub(crate) struct RolloutMetrics {
    slices: watch::Receiver<Option<Arc<Slice>>>,
    phase: IntGaugeVec,
    stage: IntGaugeVec,
    failed: IntGaugeVec,
    host_revision: IntGaugeVec,
    gate_failing: IntGaugeVec,
}

impl RolloutMetrics {
    /// A collector to register.
    pub(crate) fn new(
        slices: watch::Receiver<Option<Arc<Slice>>>,
    ) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str, labels: &[&str]| {
            IntGaugeVec::new(Opts::new(name, help), labels)
        };
        Ok(Self {
            slices,
            phase: gauge(
                "hanse_rollout_phase",
                "Always 1; the phase of a workload's rollout is in the label.",
                &["workload", "phase"],
            )?,
            stage: gauge(
                "hanse_rollout_stage",
                "The stage that is open, waits or has failed, from 1.",
                &["workload"],
            )?,
            failed: gauge(
                "hanse_rollout_failed",
                "1 while a gate or a lost host has paused a rollout or rolled it back, else 0.",
                &["workload"],
            )?,
            host_revision: gauge(
                "hanse_rollout_host_revision",
                "The revision of a workload in a host.",
                &["workload", "member"],
            )?,
            gate_failing: gauge(
                "hanse_rollout_gate_failing",
                "1 while a gate does not hold in a host, or has halted the rollout there, else 0.",
                &["workload", "member"],
            )?,
        })
    }

    fn gauges(&self) -> [&IntGaugeVec; 5] {
        [
            &self.phase,
            &self.stage,
            &self.failed,
            &self.host_revision,
            &self.gate_failing,
        ]
    }

    fn show(&self, workload: &str, progress: &Progress, status: &RolloutStatus) {
        let phase = format!("{:?}", status.phase);
        self.phase
            .with_label_values(&[workload, phase.as_str()])
            .set(1);
        self.stage
            .with_label_values(&[workload])
            .set(status.stage.into());
        let halted_by = progress.halted_by.as_ref().map(MemberName::as_str);
        let mut has_failed = halted_by.is_some();
        for host in &status.hosts {
            let labels = [workload, host.member.as_str()];
            self.host_revision
                .with_label_values(&labels)
                .set(host.revision);
            let is_failing = !host.gate.is_empty() || halted_by == Some(host.member.as_str());
            self.gate_failing
                .with_label_values(&labels)
                .set(is_failing.into());
            has_failed |=
                status.phase == RolloutPhase::Paused && host.state == RolloutHostState::Lost;
        }
        self.failed
            .with_label_values(&[workload])
            .set(has_failed.into());
    }
}

impl Collector for RolloutMetrics {
    fn desc(&self) -> Vec<&Desc> {
        let gauges = self.gauges().into_iter();
        gauges.flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        for gauge in self.gauges() {
            gauge.reset();
        }
        let slice = self.slices.borrow().clone();
        for (key, owned) in slice.iter().flat_map(|slice| &slice.workloads) {
            if let Some((progress, status)) =
                owned.rollout.as_deref().zip(rollout_status(key, owned))
            {
                let workload = format!("{}/{}", key.namespace, key.name);
                self.show(&workload, progress, &status);
            }
        }
        let gauges = self.gauges().into_iter();
        gauges.flat_map(Collector::collect).collect()
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{Registry, TextEncoder};
    use serde_json::json;

    use super::*;
    use crate::ops::fixture::with_rollout;

    fn samples(slice: Slice) -> Vec<String> {
        let (_sender, slices) = watch::channel(Some(Arc::new(slice)));
        let (registry, metrics) = (Registry::new(), RolloutMetrics::new(slices).unwrap());
        registry.register(Box::new(metrics)).unwrap();
        let text = TextEncoder::new()
            .encode_to_string(&registry.gather())
            .unwrap();
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        lines.map(str::to_owned).collect()
    }

    #[test]
    fn a_rollback_names_the_host_whose_gate_failed() {
        let progress = json!({"phase": "rolledBack", "haltedBy": "a"});
        assert_eq!(
            samples(with_rollout(&progress, None)),
            [
                r#"hanse_rollout_failed{workload="shop/web"} 1"#,
                r#"hanse_rollout_gate_failing{member="a",workload="shop/web"} 1"#,
                r#"hanse_rollout_gate_failing{member="b",workload="shop/web"} 0"#,
                r#"hanse_rollout_host_revision{member="a",workload="shop/web"} 1"#,
                r#"hanse_rollout_host_revision{member="b",workload="shop/web"} 1"#,
                r#"hanse_rollout_phase{phase="RolledBack",workload="shop/web"} 1"#,
                r#"hanse_rollout_stage{workload="shop/web"} 1"#,
            ]
        );
    }

    #[test]
    fn only_a_gate_or_a_lost_host_is_a_failure() {
        let testing = json!({"hosts": {"a": {"stage": 0, "reverts": true}}});
        let undone = json!({"phase": "rolledBack", "message": "undone by its owner"});
        for (progress, lost, failed) in [
            (testing.clone(), None, 0),
            (testing.clone(), Some("b"), 0),
            (testing, Some("a"), 1),
            (json!({"phase": "awaitingApproval"}), None, 0),
            (json!({"phase": "paused"}), None, 0),
            (json!({"phase": "paused", "haltedBy": "a"}), None, 1),
            (undone, None, 0),
        ] {
            let expected = format!(r#"hanse_rollout_failed{{workload="shop/web"}} {failed}"#);
            let found = samples(with_rollout(&progress, lost));
            assert!(found.contains(&expected), "{progress}: {found:?}");
        }
    }
}
