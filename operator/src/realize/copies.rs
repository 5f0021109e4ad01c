//! The state of the copies of data in this member, from the metrics of their pods.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use hanse_core::{
    data::{CopyReport, Probe, Role, Sample},
    id::{Epoch, WorkloadKey},
};
use parking_lot::Mutex;
use tokio::{sync::Notify, time::Instant};

use super::verify::Verified;

/// Shorter than the time after which `PostgreSQL` forgets the last message of a lost primary.
const POLL_EVERY: Duration = Duration::from_secs(2);

/// During a handover, in which the application takes no writes.
pub(super) const POLL_IN_HANDOVER: Duration = Duration::from_millis(250);

/// A copy that only got newer is reported this often: each report rewrites a status.
const REPORT_EVERY: Duration = Duration::from_secs(5);

/// Polls that fail in a row before the report says so: a pod may just be restarting.
const FAILURES_TO_REPORT: u32 = 3;

/// The sources and followers in this member.
#[derive(Default)]
pub(super) struct Copies {
    pub(super) watched: Mutex<BTreeMap<WorkloadKey, Watched>>,
    pub(super) added: Notify,
}

/// The pod to poll, and the rules for its answers.
#[derive(Clone)]
pub(super) struct Target {
    pub(super) epoch: Epoch,
    pub(super) role: Role,
    pub(super) probe: &'static Probe,
    pub(super) namespace: String,
    pub(super) selector: String,
    max_loss: Duration,
}

pub(super) struct Watched {
    pub(super) target: Target,
    /// When it got its role. A copy that is newer than a handover has all writes.
    since: Instant,
    pub(super) address: Option<IpAddr>,
    pub(super) due: Instant,
    failures: u32,
    refuses_writes: bool,
    copy: CopyReport,
    reported: (CopyReport, Instant),
}

/// An answer of a pod, with the start of the poll on both clocks.
pub(super) struct Polled {
    pub(super) began: Instant,
    pub(super) began_ms: u64,
    pub(super) answer: Result<(IpAddr, Sample), String>,
}

impl Target {
    /// `None` unless this member follows, or has to confirm that its database is demoted.
    pub(super) fn of(verified: &Verified<'_>) -> Option<Self> {
        let (spec, placement) = (verified.spec(), verified.placement());
        let (driver, role) = (spec.driver()?, placement.role?);
        let is_polled = match role {
            Role::Follower { .. } => true,
            Role::Source => driver.probe.writable.is_some(),
            Role::Primary | Role::Diverged => false,
        };
        let (_, labels) = (driver.endpoint)(spec, verified.key());
        let labels = labels.as_object()?.iter();
        let labels: Vec<_> = labels
            .filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)))
            .collect();
        is_polled.then_some(Self {
            epoch: placement.epoch,
            role,
            probe: &driver.probe,
            namespace: verified.consent().namespace.clone(),
            selector: labels.join(","),
            max_loss: spec.data.as_ref()?.max_loss(),
        })
    }

    fn handover(&self) -> Option<Epoch> {
        match self.role {
            Role::Follower { handover } => handover,
            Role::Primary | Role::Source | Role::Diverged => None,
        }
    }
}

impl Watched {
    fn new(target: Target) -> Self {
        let now = Instant::now();
        Self {
            target,
            since: now,
            address: None,
            due: now,
            failures: 0,
            refuses_writes: false,
            copy: CopyReport::default(),
            reported: (CopyReport::default(), now),
        }
    }

    pub(super) fn awaits_last_writes(&self) -> bool {
        let handover = self.target.handover();
        handover.is_some() && self.copy.complete_for != handover
    }

    /// Returns whether the workload needs a round.
    pub(super) fn note(&mut self, polled: Polled) -> bool {
        let refused_writes = self.refuses_writes;
        match polled.answer {
            Ok((address, sample)) => {
                (self.address, self.failures) = (Some(address), 0);
                self.note_sample(sample, polled.began, polled.began_ms);
            }
            Err(error) => {
                (self.address, self.failures) = (None, self.failures.saturating_add(1));
                if self.failures >= FAILURES_TO_REPORT && self.copy.as_of_ms.is_some() {
                    self.copy.problem = Some(error);
                }
            }
        }
        let lag = |as_of| Duration::from_millis(polled.began_ms.saturating_sub(as_of));
        self.copy.is_current = self
            .copy
            .as_of_ms
            .is_some_and(|it| lag(it) <= self.target.max_loss);
        let is_demoting = self.target.role == Role::Source && !self.refuses_writes;
        let hurries = is_demoting || self.awaits_last_writes();
        self.due = polled.began
            + if hurries {
                POLL_IN_HANDOVER
            } else {
                POLL_EVERY
            };
        self.report() || refused_writes != self.refuses_writes
    }

    fn note_sample(&mut self, sample: Sample, began: Instant, began_ms: u64) {
        self.refuses_writes = sample.is_writable == Some(false);
        self.copy.problem = sample.problem;
        self.copy.position = sample.position;
        let Some(age) = sample.age else {
            if self.target.probe.always_knows_age {
                (self.copy.as_of_ms, self.copy.complete_for) = (None, None);
            }
            return;
        };
        let as_of_ms = began_ms.saturating_sub(age.as_millis().try_into().unwrap_or(u64::MAX));
        self.copy.as_of_ms = self.copy.as_of_ms.max(Some(as_of_ms));
        if began.saturating_duration_since(self.since) > age {
            self.copy.complete_for = self.target.handover();
        }
    }

    /// Takes the copy's state into its report, if that is due.
    fn report(&mut self) -> bool {
        let (last, at) = &self.reported;
        let state = |it: &CopyReport| {
            (
                it.as_of_ms.is_some(),
                it.is_current,
                it.complete_for,
                it.problem.clone(),
            )
        };
        // The time of one copy varies by milliseconds from poll to poll.
        let seconds = |it: &CopyReport| it.as_of_ms.map(|ms| ms / 1_000);
        let is_newer = seconds(last) != seconds(&self.copy) || last.position != self.copy.position;
        let is_due = state(last) != state(&self.copy) || is_newer && at.elapsed() >= REPORT_EVERY;
        if is_due {
            self.reported = (self.copy.clone(), Instant::now());
        }
        is_due
    }
}

impl Copies {
    /// Takes over the role of a placement that was just applied.
    pub(super) fn learn(&self, key: &WorkloadKey, target: Option<Target>) {
        let mut all = self.watched.lock();
        let Some(target) = target else {
            all.remove(key);
            return;
        };
        match all
            .get_mut(key)
            .filter(|it| it.target.epoch == target.epoch)
        {
            Some(watched) => {
                if watched.target.role != target.role {
                    (watched.since, watched.due) = (Instant::now(), Instant::now());
                }
                watched.target = target;
            }
            None => drop(all.insert(key.clone(), Watched::new(target))),
        }
        self.added.notify_one();
    }

    /// The report of a follower at this epoch.
    pub(super) fn report(&self, key: &WorkloadKey, epoch: Epoch) -> Option<Box<CopyReport>> {
        let all = self.watched.lock();
        let watched = all.get(key).filter(|it| it.target.epoch == epoch)?;
        (watched.target.role != Role::Source).then(|| watched.reported.0.clone().into())
    }

    /// Whether the pod of a demoted source has not yet said that it refuses writes.
    pub(super) fn may_take_writes(&self, key: &WorkloadKey) -> bool {
        let all = self.watched.lock();
        all.get(key).is_some_and(|it| !it.refuses_writes)
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::workload::DataDriver;

    use super::*;

    fn follower(handover: Option<Epoch>) -> Watched {
        Watched::new(Target {
            epoch: Epoch(1),
            role: Role::Follower { handover },
            probe: &DataDriver::CloudNativePG.declaration().probe,
            namespace: String::new(),
            selector: String::new(),
            max_loss: Duration::from_secs(30),
        })
    }

    /// The report after a poll `second`s after the role began, at which the copy had this age.
    fn poll(watched: &mut Watched, second: u64, age: Option<u64>) -> CopyReport {
        let sample = Sample {
            age: age.map(Duration::from_secs),
            ..Sample::default()
        };
        watched.note(Polled {
            began: watched.since + Duration::from_secs(second),
            began_ms: 100_000 + second * 1_000,
            answer: Ok(([10, 0, 0, 1].into(), sample)),
        });
        watched.reported.0.clone()
    }

    #[tokio::test]
    async fn only_a_copy_begun_after_the_handover_is_complete() {
        let mut watched = follower(Some(Epoch(9)));
        assert_eq!(poll(&mut watched, 2, Some(3)).complete_for, None);
        assert_eq!(poll(&mut watched, 4, Some(3)).complete_for, Some(Epoch(9)));
    }

    #[tokio::test]
    async fn a_copy_keeps_its_time_and_falls_behind_when_its_source_is_gone() {
        let mut watched = follower(None);
        assert!(poll(&mut watched, 2, Some(1)).is_current);
        let late = poll(&mut watched, 32, None);
        assert_eq!((late.as_of_ms, late.is_current), (Some(101_000), false));
    }
}
