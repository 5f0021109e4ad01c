//! Turns a host's checks of the gates into a verdict.

use std::time::Duration;

use super::Verdict;

/// The pause between two checks of the gates.
pub const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The failed checks in a row that fail a revision.
const FAILURES: u32 = 3;

/// The result of one check of all gates. Each text names a gate and its value.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reading {
    /// All gates hold.
    Healthy,
    /// The workload is suspended or has no replicas, so nothing can be tested.
    Idle,
    /// A gate has no result.
    Inconclusive(String),
    /// The objects are not ready.
    Unready(String),
    /// A gate fails, and may hold at the next check.
    Failing(String),
    /// A gate has failed for good.
    Broken(String),
}

impl Reading {
    /// The gate that does not hold, with its value.
    #[must_use]
    pub fn gate(&self) -> &str {
        match self {
            Self::Healthy | Self::Idle => "",
            Self::Inconclusive(gate)
            | Self::Unready(gate)
            | Self::Failing(gate)
            | Self::Broken(gate) => gate,
        }
    }
}

/// One host's test of one revision. The checks go on after it has passed, until the revision is
/// stable.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Soak {
    /// The time between healthy checks since the last failure. An unready replica stops this clock
    /// and does not reset it, because scaling would otherwise keep a soak from ending.
    healthy: Duration,
    was_healthy: bool,
    /// The time with unready objects or a failing gate.
    unwell: Duration,
    /// The time in which a gate had no result.
    blind: Duration,
    failures: u32,
    verdict: Option<Verdict>,
}

impl Soak {
    /// A test that failed before this process started.
    #[must_use]
    pub fn failed(gate: String) -> Self {
        Self {
            verdict: Some(Verdict::Failed(gate)),
            ..Self::default()
        }
    }

    /// `None` until the soak is over or a gate has failed.
    #[must_use]
    pub fn verdict(&self) -> Option<&Verdict> {
        self.verdict.as_ref()
    }

    /// The gate that failed the revision, with its value. A failure is final.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        match &self.verdict {
            Some(Verdict::Failed(gate)) => Some(gate),
            _ => None,
        }
    }

    /// Counts a check that came `elapsed` after the check before it.
    pub fn note(
        &mut self,
        reading: &Reading,
        elapsed: Duration,
        soak: Duration,
        deadline: Duration,
    ) {
        if self.failure().is_some() {
            return;
        }
        let is_failing = matches!(reading, Reading::Failing(_));
        self.failures = if is_failing { self.failures + 1 } else { 0 };
        let was_healthy = std::mem::replace(&mut self.was_healthy, *reading == Reading::Healthy);
        match reading {
            Reading::Healthy if was_healthy => self.healthy += elapsed,
            Reading::Healthy | Reading::Idle | Reading::Broken(_) => {}
            Reading::Inconclusive(_) => self.blind += elapsed,
            Reading::Unready(_) => self.unwell += elapsed,
            Reading::Failing(_) => {
                self.unwell += elapsed;
                self.healthy = Duration::ZERO;
            }
        }
        let has_passed = self.verdict == Some(Verdict::Passed);
        let seconds = deadline.as_secs();
        self.verdict = Some(match reading {
            Reading::Broken(gate) => Verdict::Failed(gate.clone()),
            Reading::Failing(gate) if self.failures >= FAILURES => Verdict::Failed(gate.clone()),
            Reading::Failing(gate) | Reading::Unready(gate) if self.unwell >= deadline => {
                Verdict::Failed(format!("not healthy within {seconds} s: {gate}"))
            }
            Reading::Inconclusive(gate) if self.blind >= deadline && self.verdict.is_none() => {
                Verdict::Inconclusive(gate.clone())
            }
            Reading::Healthy if has_passed || self.healthy >= soak => {
                // An approval may take days, so from now on only an unbroken time counts.
                self.unwell = Duration::ZERO;
                Verdict::Passed
            }
            _ => return,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The verdict after these checks, 5 s apart, with a soak of 10 s and a deadline of 20 s.
    fn verdict(checks: &str) -> Option<Verdict> {
        let mut soak = Soak::default();
        for check in checks.chars() {
            let gate = || check.to_string();
            let reading = match check {
                'h' => Reading::Healthy,
                'u' => Reading::Unready(gate()),
                'f' => Reading::Failing(gate()),
                'b' => Reading::Broken(gate()),
                '?' => Reading::Inconclusive(gate()),
                _ => Reading::Idle,
            };
            soak.note(&reading, CHECK_EVERY, 2 * CHECK_EVERY, 4 * CHECK_EVERY);
        }
        soak.verdict
    }

    #[test]
    fn a_verdict_needs_a_whole_soak_or_three_failures_or_the_deadline() {
        let failed = |gate: &str| Some(Verdict::Failed(gate.to_owned()));
        for (checks, expected) in [
            ("uuhh", None),
            ("uuhhh", Some(Verdict::Passed)),
            ("hhuhh", Some(Verdict::Passed)),
            ("hhfhh", None),
            ("ffhf", None),
            ("fffhhh", failed("f")),
            ("hhhfff", failed("f")),
            ("hb", failed("b")),
            ("uuuu", failed("not healthy within 20 s: u")),
            ("fhfhfhf", failed("not healthy within 20 s: f")),
            ("hhhuuuhuuu", Some(Verdict::Passed)),
            ("h?h?h?h?", Some(Verdict::Inconclusive("?".to_owned()))),
            ("????hhh", Some(Verdict::Passed)),
            ("----------", None),
        ] {
            assert_eq!(verdict(checks), expected, "{checks}");
        }
    }
}
