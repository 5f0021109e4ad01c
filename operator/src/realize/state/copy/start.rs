//! Whether a primary has ever worked with the data that it started on.

use std::time::Duration;

/// The time for which a primary has to be ready. A container without a readiness probe is ready between two crashes.
const PROVEN_AFTER: Duration = Duration::from_secs(30);

/// The time for the pods of an application to find one another, which may take them some crashes.
const WITH_FAULTS: Duration = Duration::from_mins(1);

/// The default `progressDeadlineSeconds` of a Deployment.
const WITHOUT_FAULTS: Duration = Duration::from_mins(10);

/// Each time counts from the moment at which the primary got its role.
#[derive(Default)]
pub(super) struct Start {
    ready_since: Option<Duration>,
    has_worked: bool,
    /// Whether a pod had a fault after [`WITH_FAULTS`].
    has_late_fault: bool,
}

impl Start {
    pub(super) fn note(&mut self, now: Duration, is_ready: bool, has_fault: bool) {
        self.has_worked |= self
            .ready_since
            .is_some_and(|since| now >= since + PROVEN_AFTER);
        self.ready_since = is_ready.then(|| self.ready_since.unwrap_or(now));
        self.has_late_fault |= has_fault && now >= WITH_FAULTS;
    }

    pub(super) fn has_failed(&self, now: Duration) -> bool {
        !self.has_worked
            && self.ready_since.is_none()
            && (self.has_late_fault || now >= WITHOUT_FAULTS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_primary_that_has_never_stayed_ready_has_failed_to_start() {
        for (history, expected) in [
            (&[(10, "crashes"), (599, "starts")][..], false),
            (&[(600, "starts")], true),
            (&[(60, "crashes"), (61, "starts")], true),
            (&[(5, "ready"), (7, "crashes"), (60, "crashes")], true),
            (&[(60, "crashes"), (70, "ready")], false),
            (&[(5, "ready"), (900, "crashes")], false),
        ] {
            let (mut start, mut now) = (Start::default(), Duration::ZERO);
            for &(second, state) in history {
                now = Duration::from_secs(second);
                start.note(now, state == "ready", state == "crashes");
            }
            assert_eq!(start.has_failed(now), expected, "{history:?}");
        }
    }
}
