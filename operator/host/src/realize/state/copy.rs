//! The state of the copies of data in this member, from the metrics of their pods.

mod pace;
mod parts;
mod period;
pub(crate) mod start;

use std::{net::IpAddr, time::Duration};

use hanse_core::{
    data::{CopyReport, LogPosition, Probe, QuorumOrders, Role, Sample},
    id::Epoch,
    workload::{Consistency, DataDriver, DataRules},
};
use tokio::time::Instant;

use self::{pace::TransferRate, start::Start};
use crate::realize::build::verify::Verified;

/// The poll interval. It is shorter than the time after which `PostgreSQL` forgets the last message
/// of a lost primary.
const POLL_EVERY: Duration = Duration::from_secs(2);

/// The poll interval during a handover or a promotion, in which the application takes no writes.
pub(crate) const POLL_IN_HANDOVER: Duration = Duration::from_millis(250);

/// The longest pause after a slow poll: half of the smallest `maxLoss`. Up to this limit, a pod
/// gets as much time for its own work as its answer took.
const MAX_REST: Duration = Duration::from_secs(5);

/// A copy that only got newer is reported this often: each report rewrites a status.
const REPORT_EVERY: Duration = Duration::from_secs(5);

/// The number of consecutive failed polls after which the failure is reported: a pod may just be
/// restarting.
const FAILURES_TO_REPORT: u32 = 3;

/// A handover waits for the copy that is under way and for a last copy. These two copies and the
/// copy before them may each take `maxLoss`.
const HANDOVER_COPIES: u32 = 3;

/// The longest wait for the proof of a database's role. Missing metrics must not keep the clients
/// out for good.
const PROOF_WITHIN: Duration = Duration::from_secs(30);

/// A taker whose copy is older than this time fetches a new copy before the primary stops.
const RECENT: Duration = Duration::from_secs(10);

/// The longest wait for that copy. The owner's choice of a primary lasts twice as long.
const RECENT_WITHIN: Duration = Duration::from_mins(1);

/// The delay before a follower's `Cluster` is edited to fetch the last writes of a handover. Most
/// followers have those writes already, and the edit delays their promotion by a second.
const FETCHES_AFTER: Duration = Duration::from_secs(3);

/// The time after which a follower that lacks the last writes of a stopped database can connect to
/// that database. The other handovers have ended by then.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(5);

/// A primary's mover counts as reachable for this long after its last answer, plus the workload's
/// grace period. Even with one poll interval added, that time is shorter than the wait for a lost
/// member, so it delays no failover after a power loss.
const REACHED_FOR: Duration = Duration::from_secs(6);

/// The time after the freeze of a primary from which a copy satisfies the planner, which allows for
/// the difference between two wall clocks.
const LAST_COPY_MARGIN: Duration = Duration::from_secs(1);

/// The pod to poll, and the rules for its answers.
#[derive(Clone)]
pub(crate) struct CopyTarget {
    pub(crate) epoch: Epoch,
    pub(crate) role: Role,
    pub(crate) driver: DataDriver,
    pub(crate) probe: &'static Probe,
    pub(crate) namespace: String,
    /// The label selector of each pod that has a part of the copy.
    pub(crate) selectors: Vec<String>,
    rules: Box<DataRules>,
    reached_for: Duration,
    quorum: Option<Box<QuorumOrders>>,
    /// The number of the workload's jobs that have completed.
    completed: usize,
    /// Whether the fences of a lost primary have frozen it.
    is_host_frozen: bool,
    /// Whether the objects still have the barrier of the database's former role.
    pub(crate) has_barrier: bool,
    /// The name of the database's `Cluster`.
    pub(crate) cluster: Option<String>,
    /// Whether that `Cluster` keeps its former role until its edit is due.
    pub(crate) delays_edit: bool,
}

#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub(crate) struct CopyState {
    pub(crate) target: CopyTarget,
    /// When the copy got its role.
    since: Instant,
    /// The addresses of the pods that have answered last, in the order of their selectors.
    addresses: Vec<IpAddr>,
    due: Instant,
    /// Whether a poll is in flight. A pod gets one request at a time.
    pub(crate) is_asked: bool,
    /// The number of completed jobs at the last poll.
    polled_results: usize,
    /// When this follower became the taker, as of the last poll.
    taker_since: Option<Instant>,
    /// When the primary was first seen to be frozen.
    frozen_since: Option<Instant>,
    /// Whether the placement's objects are ready.
    is_ready: bool,
    pub(crate) start: Start,
    pace: TransferRate,
    /// The automatic interval, and the time that the last copy took.
    period: Option<(Duration, Duration)>,
    failures: u32,
    refuses_writes: bool,
    /// When a source was first seen to refuse writes.
    stopped: Option<Instant>,
    /// The timeline on which a source has taken its last writes, if this process has seen that.
    written_timeline: Option<u64>,
    /// Whether the database needs no barrier of its former role any more.
    pub(crate) has_taken_role: bool,
    /// The start of a poll, and the age of the copy then. A step of the wall clock changes neither.
    age: Option<(Instant, Duration)>,
    copy: CopyReport,
    reported: (CopyReport, Instant),
    /// The answer to the last poll, while the ledger has a synchronous set.
    last_sample: Option<Sample>,
    /// The log position at which the last two samples prove that the database obeys the orders in
    /// `target.quorum`.
    attestation: Option<LogPosition>,
}

/// An answer of a pod, with the start of the poll on the monotonic clock and on the wall clock.
pub(crate) struct Polled {
    pub(crate) began: Instant,
    pub(crate) began_ms: u64,
    pub(crate) answer: Result<(Vec<IpAddr>, Sample), String>,
}

/// The name of each mover or database, with the label selector of its pod.
pub(crate) fn selectors(verified: &Verified<'_>, driver: DataDriver) -> Vec<(String, String)> {
    let mut selectors = Vec::new();
    for (name, labels) in verified.spec().data_endpoints(driver, verified.key()) {
        let labels = labels.as_object().into_iter().flatten();
        let labels: Vec<_> = labels
            .filter_map(|(key, value)| Some(format!("{key}={}", value.as_str()?)))
            .collect();
        selectors.push((name, labels.join(",")));
    }
    selectors
}

impl CopyTarget {
    /// The target of each data driver.
    pub(crate) fn all(verified: &Verified<'_>) -> Vec<Self> {
        let drivers = verified.spec().data_drivers();
        drivers
            .filter_map(|driver| Self::of(verified, driver))
            .collect()
    }

    /// Returns the target of `driver`; `None` for a mover that has nothing to report in its role.
    fn of(verified: &Verified<'_>, driver: DataDriver) -> Option<Self> {
        let (spec, placement) = (verified.spec(), verified.placement());
        let (probe, role) = (&driver.declaration().probe, placement.role?);
        let is_polled = match role {
            Role::Follower { .. } => true,
            Role::Primary => !verified.is_idle(),
            Role::Source | Role::Diverged => probe.writable.is_some(),
        };
        is_polled.then_some(Self {
            epoch: placement.epoch,
            role,
            driver,
            probe,
            namespace: verified.consent().namespace.clone(),
            selectors: selectors(verified, driver)
                .into_iter()
                .map(|(_, selector)| selector)
                .collect(),
            rules: spec.data.clone()?,
            reached_for: REACHED_FOR + Duration::from_secs(spec.grace_seconds().into()),
            quorum: placement.orders.quorum.clone(),
            completed: placement.completed.len(),
            is_host_frozen: placement
                .orders
                .tenure
                .as_ref()
                .is_some_and(|orders| orders.is_host_frozen()),
            has_barrier: false,
            cluster: spec
                .database()
                .filter(|_| probe.writable.is_some())
                .map(|cluster| cluster.name.clone()),
            delays_edit: false,
        })
    }

    fn handover(&self) -> Option<Epoch> {
        match self.role {
            Role::Follower { handover } => handover,
            Role::Primary | Role::Source | Role::Diverged => None,
        }
    }

    /// Whether the pod is a database that has yet to become the primary.
    pub(crate) fn awaits_promotion(&self) -> bool {
        self.role == Role::Primary && self.has_barrier
    }

    /// Whether the pod is a primary's mover, which has nothing new to report while it stays ready.
    pub(crate) fn is_serving_mover(&self) -> bool {
        self.role == Role::Primary && self.probe.writable.is_none()
    }
}

/// For how long a `Cluster` keeps its former role.
pub(crate) fn edit_delay(role: Role) -> Duration {
    match role {
        Role::Follower { handover: Some(_) } => FETCHES_AFTER,
        Role::Primary | Role::Source | Role::Follower { handover: None } | Role::Diverged => {
            Duration::ZERO
        }
    }
}

impl CopyState {
    /// Whether a follower is to copy at once, because a job has completed since the last call.
    pub(crate) fn take_new_result(&mut self) -> bool {
        let before = std::mem::replace(&mut self.polled_results, self.target.completed);
        before < self.target.completed && matches!(self.target.role, Role::Follower { .. })
    }

    /// Whether a follower is to copy at once, because the planner waits for the last writes of a
    /// frozen primary whose mover still answers.
    pub(crate) fn lacks_last_writes(&mut self, now: Instant) -> bool {
        if !self.target.is_host_frozen {
            self.frozen_since = None;
            return false;
        }
        let frozen_for = now - *self.frozen_since.get_or_insert(now);
        let is_older = |age: Duration| age + LAST_COPY_MARGIN > frozen_for;
        self.copy.reaches_primary && self.age_at(now).is_some_and(is_older)
    }

    /// Whether a mover that became the taker at `since` has yet to fetch a recent copy. A copy that
    /// fails may never be complete while the application writes.
    pub(crate) fn lacks_copy_after(&self, since: Instant) -> bool {
        let waited = since.elapsed();
        self.target.probe.copy_now.is_some()
            && self.target.handover().is_none()
            && waited < RECENT_WITHIN
            && !self.copy.is_busy
            && self
                .age_at(Instant::now())
                .is_some_and(|age| age > waited + RECENT)
    }

    /// Whether a follower is to copy at once, because it has become the taker since the last call.
    pub(crate) fn take_preparation(&mut self, taker_since: Option<Instant>) -> bool {
        let before = std::mem::replace(&mut self.taker_since, taker_since);
        before != taker_since && taker_since.is_some_and(|since| self.lacks_copy_after(since))
    }

    fn new(target: CopyTarget) -> Self {
        let now = Instant::now();
        let copy = CopyReport {
            is_unproven: target.role == Role::Primary,
            ..CopyReport::default()
        };
        Self {
            target,
            since: now,
            addresses: Vec::new(),
            due: now,
            is_asked: false,
            polled_results: 0,
            taker_since: None,
            frozen_since: None,
            is_ready: true,
            start: Start::default(),
            pace: TransferRate::default(),
            period: None,
            failures: 0,
            refuses_writes: false,
            stopped: None,
            written_timeline: None,
            has_taken_role: false,
            age: None,
            copy: copy.clone(),
            reported: (copy, now),
            last_sample: None,
            attestation: None,
        }
    }

    pub(crate) fn is_due(&self) -> bool {
        let has_stopped = self.target.role == Role::Diverged && self.refuses_writes;
        let is_well = self.target.is_serving_mover()
            && self.failures == 0
            && !self.copy.is_unproven
            && self.is_ready
            && self.copy.problem.is_none();
        !self.is_asked && !has_stopped && !is_well && self.due <= Instant::now()
    }

    /// The handover whose last writes this copy may still lack. The leader compares a position in a
    /// log with the former primary's.
    pub(crate) fn awaited_handover(&self) -> Option<Epoch> {
        let has_position = self.target.probe.position.is_some();
        let handover = self.target.handover();
        handover.filter(|_| has_position || self.copy.complete_for != handover)
    }

    /// Returns the pod addresses that the next poll may reuse. The primary instance of a database
    /// may change within this cluster, and only that pod can tell whether writes have ended.
    pub(crate) fn trusted_addresses(&self) -> Vec<IpAddr> {
        let are_trusted = match self.target.role {
            Role::Follower { .. } => true,
            Role::Primary => !self.refuses_writes && !self.target.is_serving_mover(),
            Role::Source | Role::Diverged => false,
        };
        if are_trusted {
            self.addresses.clone()
        } else {
            Vec::new()
        }
    }

    /// The timeline of the demotion token that would prove the end of a source's writes, until that
    /// end is known.
    pub(crate) fn awaited_token(&self) -> Option<u64> {
        self.written_timeline
            .filter(|_| self.target.role == Role::Source && !self.refuses_writes)
    }

    /// Whether the copy has had `role` for so long that its `Cluster` may get that role too.
    pub(crate) fn is_edit_due(&self, role: Role) -> bool {
        self.target.role == role && self.since.elapsed() >= edit_delay(role)
    }

    fn hurries(&self) -> bool {
        match self.target.role {
            Role::Primary => self.refuses_writes || self.target.has_barrier,
            Role::Source | Role::Diverged => !self.refuses_writes,
            Role::Follower { .. } => {
                let quorum = self.target.quorum.as_ref();
                self.awaited_handover().is_some() || quorum.is_some_and(|orders| orders.is_urgent())
            }
        }
    }

    /// Records the result of a poll. Returns whether the workload needs a round.
    pub(crate) fn note(&mut self, polled: Polled) -> bool {
        let refused_writes = self.refuses_writes;
        let is_newly_proven =
            self.note_proof(polled.answer.as_ref().ok().map(|(_, sample)| sample));
        match polled.answer {
            Ok((addresses, sample)) => {
                // Another instance of the database may have taken over the stream from the primary.
                let is_cut_off =
                    sample.is_disconnected && matches!(self.target.role, Role::Follower { .. });
                self.addresses = if is_cut_off { Vec::new() } else { addresses };
                self.failures = 0;
                let is_proven = self.target.role.is_proven_by(&sample);
                self.note_sample(sample, polled.began);
                let holds_callers = self.target.role == Role::Source
                    && self
                        .stopped
                        .is_none_or(|stopped| polled.began < stopped + HANDED_OVER_WITHIN);
                self.has_taken_role |= is_proven && !holds_callers;
            }
            Err(error) => self.note_failure(error),
        }
        let is_being_promoted = self.target.role == Role::Primary
            && self.refuses_writes
            && self.failures < FAILURES_TO_REPORT;
        self.has_taken_role |= !is_being_promoted && polled.began > self.since + PROOF_WITHIN;
        let age = self.age_at(polled.began).map(|age| age.as_millis());
        self.copy.as_of_ms = age.map(|age| {
            polled
                .began_ms
                .saturating_sub(age.try_into().unwrap_or(u64::MAX))
        });
        let took = polled.began.elapsed();
        self.is_asked = false;
        self.due = polled.began
            + if self.hurries() {
                POLL_IN_HANDOVER
            } else {
                POLL_EVERY.max(took + took.min(MAX_REST))
            };
        self.report(polled.began + took)
            || refused_writes != self.refuses_writes
            || is_newly_proven
            || self.target.has_barrier && self.has_taken_role
            || self.target.delays_edit && self.is_edit_due(self.target.role)
    }

    /// Returns whether this sample completes the proof that the database obeys its quorum orders.
    fn note_proof(&mut self, sample: Option<&Sample>) -> bool {
        let Some(orders) = &self.target.quorum else {
            return false;
        };
        let earlier = std::mem::replace(&mut self.last_sample, sample.cloned());
        let samples = earlier.as_ref().zip(sample);
        let proven = samples.and_then(|(earlier, latest)| orders.attestation(earlier, latest));
        std::mem::replace(&mut self.attestation, proven).is_none() && proven.is_some()
    }

    fn note_failure(&mut self, error: String) {
        (self.addresses, self.failures) = (Vec::new(), self.failures.saturating_add(1));
        if self.failures < FAILURES_TO_REPORT {
            return;
        }
        self.copy.reaches_primary = false;
        match self.target.role {
            // The fence has stopped the diverged database.
            Role::Diverged => self.refuses_writes = true,
            Role::Primary if !self.is_ready => self.copy.problem = Some(error),
            Role::Follower { .. } if self.age.is_some() || self.copy.is_busy => {
                (self.copy.problem, self.copy.is_busy) = (Some(error), false);
            }
            Role::Primary | Role::Source | Role::Follower { .. } => {}
        }
    }

    fn max_loss(&self) -> Duration {
        let interval = self.period.map_or(Duration::ZERO, |(interval, _)| interval);
        self.target.rules.max_loss_at(interval)
    }

    fn age_at(&self, now: Instant) -> Option<Duration> {
        let (then, age) = self.age?;
        Some(age.saturating_add(now.saturating_duration_since(then)))
    }

    fn note_sample(&mut self, sample: Sample, began: Instant) {
        self.refuses_writes = sample.is_writable == Some(false);
        self.period = sample.log.pace;
        if self.refuses_writes {
            self.stopped.get_or_insert(began);
        } else if sample.is_writable == Some(true) {
            self.written_timeline = Some(sample.timeline);
        }
        // Some `Live` copies of a busy application are incomplete. The last complete copy protects
        // the application while that copy is recent.
        let is_bridged = sample.is_busy
            && self.target.rules.consistency == Consistency::Live
            && sample.age.is_some_and(|age| age <= self.max_loss());
        self.copy.problem = sample.problem.filter(|_| !is_bridged);
        // A database whose query has failed answers without its gauges.
        let has_gauges = sample.position > 0 || sample.timeline > 0;
        if has_gauges {
            self.copy.position = sample.position;
        }
        // Waiting commits use up the connections, until the metrics query gets no connection, so an
        // answer without gauges keeps the flag. An unready database may be down instead, and must
        // not keep it: a primary whose commits wait may replace the data of its followers.
        if has_gauges || !self.is_ready {
            self.copy.commits_wait = sample.log.commits_wait;
        }
        // A database that has lost its primary names the timeline of its last restart point.
        self.copy.timeline = self.copy.timeline.max(sample.timeline);
        self.copy.refuses_primary = sample.refuses_primary;
        self.copy.awaits_owner = sample.awaits_owner;
        self.copy.reaches_primary = sample
            .silence
            .is_some_and(|silence| silence < self.target.reached_for);
        self.copy.is_busy = sample.is_busy;
        self.copy.log_start = sample.log.start;
        self.copy.older = sample.older;
        if matches!(self.target.role, Role::Follower { .. }) && sample.age.is_some() {
            // A database counts the received bytes by its log position. A mover has no position,
            // and counts transferred bytes.
            self.pace
                .note(began, sample.position.saturating_add(sample.transferred));
            self.copy.bytes_per_day = self.pace.bytes_per_day();
        }
        match self.target.role {
            Role::Source => {
                self.copy.complete_for = self.refuses_writes.then_some(self.target.epoch);
            }
            Role::Primary | Role::Diverged => {}
            Role::Follower { handover } if self.target.probe.always_knows_age => {
                self.age = sample.age.map(|age| (began, age));
                self.copy.complete_for = handover.filter(|_| sample.handover == handover);
            }
            Role::Follower { handover } => {
                let known = self.age_at(began);
                let is_newer = |age: &Duration| {
                    known.is_none_or(|known| *age < known && !sample.is_disconnected)
                };
                if let Some(age) = sample.age.filter(is_newer) {
                    self.age = Some((began, age));
                }
                // This counts only with a leader or a former primary of an earlier release, which
                // know no last position.
                if self
                    .age_at(began)
                    .is_some_and(|age| age < began - self.since)
                {
                    self.copy.complete_for = handover;
                }
            }
        }
    }

    /// Whether a mover that reports no problem may still be making the last copy of a handover.
    fn is_finishing_handover(&self, now: Instant) -> bool {
        let limit = self.max_loss() * HANDOVER_COPIES;
        self.target.probe.copy_now.is_some()
            && self.target.handover().is_some()
            && self.copy.problem.is_none()
            && self.age_at(now).is_some_and(|age| age <= limit)
    }

    /// Updates the report with the copy's state at `now`, if a new report is due. Returns whether
    /// it was due.
    pub(crate) fn report(&mut self, now: Instant) -> bool {
        self.copy.is_current = self.age_at(now).is_some_and(|age| age <= self.max_loss());
        // The leader abandons a handover to a copy that is neither current nor busy.
        self.copy.is_busy |= !self.copy.is_current && self.is_finishing_handover(now);
        self.start.advance(now - self.since);
        self.copy.is_unproven = self.target.role == Role::Primary && !self.start.has_worked;
        self.copy.has_worked = self.target.role == Role::Primary && self.start.has_worked;
        self.copy.never_started =
            self.target.role == Role::Primary && self.start.has_failed(now - self.since);
        let (last, at) = &self.reported;
        let state = |copy: &CopyReport| CopyReport {
            as_of_ms: copy.as_of_ms.map(|_| 0),
            position: 0,
            bytes_per_day: 0,
            ..copy.clone()
        };
        // The time of one copy varies by milliseconds from poll to poll.
        let seconds = |copy: &CopyReport| copy.as_of_ms.map(|ms| ms / 1_000);
        let has_moved = last.position != self.copy.position;
        let is_newer = has_moved || seconds(last) != seconds(&self.copy);
        let is_awaited = self.target.handover().is_some() || self.target.role == Role::Source;
        let is_due = state(last) != state(&self.copy)
            || has_moved && is_awaited
            || is_newer && at.elapsed() >= REPORT_EVERY;
        if is_due {
            self.reported = (self.copy.clone(), Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests;
