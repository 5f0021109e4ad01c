//! Whether a primary has ever worked with the data that it started on.

use std::time::Duration;

/// The time for which a primary has to be ready. A container without a readiness probe is ready
/// between two crashes.
const PROVEN_AFTER: Duration = Duration::from_secs(30);

/// The time for the pods of an application to find one another, which may take them some crashes.
const WITH_FAULTS: Duration = Duration::from_mins(1);

/// The default `progressDeadlineSeconds` of a Deployment.
const WITHOUT_FAULTS: Duration = Duration::from_mins(10);

/// The condition of a workload's pods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Pods {
    Ready,
    /// A pod is within the time of its startup probe.
    Starting,
    /// A container crashes or cannot be created.
    Failing,
    #[default]
    Waiting,
}

/// The startup history of a primary. Each duration counts from the moment at which the primary got
/// its role.
#[derive(Default)]
pub(crate) struct Start {
    pods: Pods,
    ready_since: Option<Duration>,
    last_fault: Option<Duration>,
    pub(crate) has_worked: bool,
}

impl Start {
    pub(super) fn advance(&mut self, now: Duration) {
        self.has_worked |= self
            .ready_since
            .is_some_and(|since| now >= since + PROVEN_AFTER);
    }

    pub(super) fn note(&mut self, now: Duration, pods: Pods) {
        self.advance(now);
        self.pods = pods;
        self.ready_since = (pods == Pods::Ready).then(|| self.ready_since.unwrap_or(now));
        if pods == Pods::Failing {
            self.last_fault = Some(now);
        }
    }

    pub(super) fn has_failed(&self, now: Duration) -> bool {
        // A container runs for a while between two crashes.
        let keeps_failing = self
            .last_fault
            .is_some_and(|fault| fault >= WITH_FAULTS && now < fault + WITH_FAULTS);
        let is_overdue = now >= WITHOUT_FAULTS && self.pods != Pods::Starting;
        !self.has_worked && self.pods != Pods::Ready && (keeps_failing || is_overdue)
    }
}

#[cfg(test)]
mod tests {
    use super::{Pods::*, *};

    #[test]
    fn only_a_primary_that_has_never_stayed_ready_has_failed_to_start() {
        for (history, expected) in [
            (&[(10, Failing), (599, Waiting)][..], false),
            (&[(600, Waiting)], true),
            (&[(600, Starting)], false),
            (&[(60, Failing), (120, Starting)], false),
            (&[(60, Failing), (61, Waiting)], true),
            (&[(5, Ready), (7, Failing), (60, Failing)], true),
            (&[(60, Failing), (70, Ready)], false),
            (&[(5, Ready), (900, Failing)], false),
        ] {
            let (mut start, mut now) = (Start::default(), Duration::ZERO);
            for &(second, state) in history {
                now = Duration::from_secs(second);
                start.note(now, state);
            }
            assert_eq!(start.has_failed(now), expected, "{history:?}");
        }
    }
}
