//! The report of a drill.

use serde::Serialize;

use super::probe::Probed;
use crate::{failure::Failure, prose::clean_line, request::Workload, table::Paint};

#[derive(Debug, Serialize)]
pub(super) struct DrillStep {
    pub(super) name: &'static str,
    pub(super) seconds: f64,
    pub(super) problem: Option<String>,
}

impl DrillStep {
    pub(super) fn has_passed(&self) -> bool {
        self.problem.is_none()
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    workload: String,
    member: String,
    passed: bool,
    steps: Vec<DrillStep>,
    probes: Vec<Probed>,
    /// The age of the newest copy before the drill; `None` without `spec.data`.
    lag_seconds: Option<i64>,
}

impl Report {
    pub(super) fn new(
        workload: &Workload,
        member: String,
        steps: Vec<DrillStep>,
        probes: Vec<Probed>,
    ) -> Self {
        let copies = workload.status.data.iter().flat_map(|data| &data.copies);
        Self {
            workload: workload.to_string(),
            member,
            passed: steps.iter().all(DrillStep::has_passed),
            steps,
            probes,
            lag_seconds: copies.filter_map(|copy| copy.lag_seconds).min(),
        }
    }

    pub(super) fn render(&self, _paint: Paint) -> String {
        let verdict = if self.passed { "passed" } else { "FAILED" };
        let mut lines = vec![format!(
            "The drill of {} without {} has {verdict}.",
            self.workload, self.member
        )];
        for DrillStep {
            name,
            seconds,
            problem,
        } in &self.steps
        {
            lines.push(format!(
                "  {name:7}{seconds:7.1} s  {}",
                problem.as_deref().unwrap_or("ok")
            ));
        }
        for name in &self.probes {
            let Probed {
                host,
                sent,
                failed,
                longest_gap_seconds: gap,
                ..
            } = name;
            lines.push(match name.port {
                Some(port) => format!("{host}:{port} failed {failed} of {sent} probes, and its longest gap was {gap:.1} s."),
                None => format!("{host} was not probed, because its Service has no TCP port."),
            });
        }
        if let Some(lag) = self.lag_seconds {
            lines.push(format!("The newest copy was {lag} s old, so a real loss of the primary would have cost the writes of that time."));
        }
        lines.iter().map(|line| clean_line(line) + "\n").collect()
    }

    pub(super) fn verdict(&self) -> Result<(), Failure> {
        match self.steps.iter().find(|step| !step.has_passed()) {
            None => Ok(()),
            Some(step) => Err(Failure::Rejected {
                reason: format!("the drill failed in its step '{}'", step.name),
                hint: format!("`kubectl hanse history {}` shows the moves.", self.workload),
            }),
        }
    }
}
