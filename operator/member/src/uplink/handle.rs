//! The handle through which the rest of the operator uses the uplink.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{
    active::Role,
    capacity::Capacity,
    command::{Command, SignedCommand},
    id::{PrivateKey, WorkloadKey},
    inquiry::{Answer, Found, Lookup, Question},
    inspection::{Denial, Reply, SignedRequest},
    slice::{Reports, Slice},
    state::{Outcome, Succession},
    tenure::Terms,
    traffic::NameReport,
    trial::{Trial, Tried},
    workload::WorkloadSpec,
};
use imbl::OrdMap;
use tokio::{
    sync::{Notify, Semaphore, mpsc, oneshot, watch},
    time::Instant,
};

use super::{
    attach::LocalVoter,
    calls::{AskedTrial, Calls, OpenCalls},
    permits::Permits,
    proofs::Assurance,
    requests::{AskError, OpenRequests, Requests},
};
use crate::{
    identity::Membership,
    peer::{Peers, proto::federation::up::Message},
};

/// Commands waiting to be sent. When the queue is full, `propose` waits: the observers slow down,
/// nothing is dropped.
const QUEUE: usize = 1_024;

/// Questions waiting to be sent. When the queue is full, a further one is refused.
const QUESTIONS: usize = 4;

/// The lookups of one member that are open at once. Further lookups wait.
pub const LOOKUPS_AT_ONCE: usize = 8;

/// Trials waiting to be tried. When the queue is full, a further one is refused.
const TRIALS: usize = 4;

/// The inspections that one member has open at once, as the asker and as a host.
pub const INSPECTIONS_AT_ONCE: usize = 16;

/// A little longer than the leader waits for a host.
const INSPECTED_WITHIN: Duration = Duration::from_secs(14);

/// How long the leader may take to answer: several plans of everything.
const ANSWERED_WITHIN: Duration = Duration::from_secs(30);

/// How long a lookup may take. The leader waits five seconds for the other voters.
const FOUND_WITHIN: Duration = Duration::from_secs(8);

/// The operator is stopping, so the command gets no answer.
#[derive(Debug, thiserror::Error)]
#[error("the operator is stopping")]
pub struct UplinkGone;

/// This member's report about its free capacity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum OwnCapacity {
    /// Nothing yet: the leader keeps what an earlier process of this member said.
    #[default]
    NotMeasured,
    /// It is never full.
    Elastic,
    /// The capacity that this member has measured.
    Measured(Arc<Capacity>),
}

/// This member's attachment and lease, measured by this member's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UplinkStanding {
    /// Whether a leader with a quorum acknowledged the last heartbeat in time.
    pub attached: bool,
    /// When this member's lease ends on this machine's clock; `None` before the first acknowledged
    /// heartbeat.
    pub lease_ends: Option<Instant>,
    /// Whether the leader hears this operator and not the one of its member that acts on the
    /// cluster.
    pub alone: bool,
    /// Since when `attached` has its value.
    pub since: Option<Instant>,
    /// For how long the leader may be silent before this member stands for election; `None` if it
    /// leads or does not vote.
    pub election_timeout: Option<Duration>,
    /// The ledger that a voter offers to follow instead of the one that this member follows.
    pub offered: Option<Succession>,
    /// The role in which this operator received a slice on the open stream; `None` before that
    /// slice. A slice that was received on standby may list placements that the active operator has
    /// removed since.
    pub told_as: Option<Role>,
    /// Whether every voter that answers says that this member was revoked.
    pub revoked: bool,
}

/// The member's connection to the federation. Clones share one stream.
#[derive(Clone)]
pub struct Uplink {
    proposals: mpsc::Sender<Pending>,
    questions: Arc<Requests<Question, Answer>>,
    pub(super) lookups: Arc<Requests<Lookup, Found>>,
    inspections: Arc<Requests<SignedRequest, Reply>>,
    trials: Arc<Calls<Trial, Tried>>,
    to_inspect: Arc<Calls<SignedRequest, Reply>>,
    pub(super) own: Arc<Own>,
    reports: Arc<watch::Sender<Reports>>,
    name_reports: Arc<watch::Sender<OwnNameReports>>,
    capacity: Arc<watch::Sender<OwnCapacity>>,
    slice: watch::Receiver<Option<Arc<Slice>>>,
    standing: watch::Receiver<UplinkStanding>,
    assurance: watch::Receiver<Assurance>,
}

/// This member's reports about the names in its zones.
pub(super) type OwnNameReports = OrdMap<WorkloadKey, Arc<NameReport>>;

/// This member, as the handle needs it.
pub(super) struct Own {
    pub(super) membership: watch::Receiver<Membership>,
    pub(super) peers: Arc<Peers>,
    pub(super) local: watch::Receiver<Option<Arc<dyn LocalVoter>>>,
    /// Bounds the open lookups.
    pub(super) looking_up: Semaphore,
    /// Ends the open stream.
    pub(super) doubt: Notify,
    pub(super) permits: Permits,
    pub(super) unreported: watch::Sender<BTreeMap<WorkloadKey, u64>>,
}

/// A command that waits to be sent.
pub(super) struct Pending {
    pub(super) command: Command,
    pub(super) answer: oneshot::Sender<Outcome>,
}

/// The other ends of an [`Uplink`]'s channels, for its task.
pub(super) struct Ends {
    pub(super) pending: mpsc::Receiver<Pending>,
    pub(super) lanes: Lanes,
    pub(super) reports: watch::Receiver<Reports>,
    pub(super) name_reports: watch::Receiver<OwnNameReports>,
    pub(super) capacity: watch::Receiver<OwnCapacity>,
    pub(super) slice: watch::Sender<Option<Arc<Slice>>>,
    pub(super) standing: watch::Sender<UplinkStanding>,
    pub(super) assurance: watch::Sender<Assurance>,
}

/// The task's ends of the requests and calls that share the stream.
pub(super) struct Lanes {
    pub(super) questions: OpenRequests<Question, Answer>,
    pub(super) lookups: OpenRequests<Lookup, Found>,
    pub(super) inspections: OpenRequests<SignedRequest, Reply>,
    pub(super) trials: OpenCalls<Trial, Tried>,
    pub(super) to_inspect: OpenCalls<SignedRequest, Reply>,
}

impl Uplink {
    /// An uplink and the channel ends for its task.
    pub(super) fn new(own: Own) -> (Self, Ends) {
        let (proposals, pending) = mpsc::channel(QUEUE);
        let (questions, open_questions) =
            Requests::new(QUESTIONS, ANSWERED_WITHIN, Message::Question);
        let (lookups, open_lookups) = Requests::new(LOOKUPS_AT_ONCE, FOUND_WITHIN, Message::Lookup);
        let (inspections, open_inspections) =
            Requests::new(INSPECTIONS_AT_ONCE, INSPECTED_WITHIN, Message::Inspection);
        let (trials, open_trials) = Calls::new(TRIALS, Tried::refused);
        let (to_inspect, open_to_inspect) =
            Calls::new(INSPECTIONS_AT_ONCE, |why| Err(Denial::Unavailable(why)));
        let (reports, reports_rx) = watch::channel(Reports::default());
        let (name_reports, name_reports_rx) = watch::channel(OwnNameReports::new());
        let (capacity, capacity_rx) = watch::channel(OwnCapacity::default());
        let (slice_tx, slice) = watch::channel(None);
        let (standing_tx, standing) = watch::channel(UplinkStanding::default());
        let (assurance_tx, assurance) = watch::channel(Assurance::default());
        let uplink = Self {
            proposals,
            questions: Arc::new(questions),
            lookups: Arc::new(lookups),
            inspections: Arc::new(inspections),
            trials: Arc::new(trials),
            to_inspect: Arc::new(to_inspect),
            own: Arc::new(own),
            reports: Arc::new(reports),
            name_reports: Arc::new(name_reports),
            capacity: Arc::new(capacity),
            slice,
            standing,
            assurance,
        };
        let ends = Ends {
            pending,
            lanes: Lanes {
                questions: open_questions,
                lookups: open_lookups,
                inspections: open_inspections,
                trials: open_trials,
                to_inspect: open_to_inspect,
            },
            reports: reports_rx,
            name_reports: name_reports_rx,
            capacity: capacity_rx,
            slice: slice_tx,
            standing: standing_tx,
            assurance: assurance_tx,
        };
        (uplink, ends)
    }

    /// Proposes a command and waits for the ledger's outcome without a time limit. A queued command
    /// is sent until the ledger answers.
    pub async fn propose(&self, command: Command) -> Result<Outcome, UplinkGone> {
        let (answer, outcome) = oneshot::channel();
        self.proposals
            .send(Pending { command, answer })
            .await
            .map_err(|_| UplinkGone)?;
        outcome.await.map_err(|_| UplinkGone)
    }

    /// Asks the leader. Nothing is changed by it, and a question is sent once.
    pub async fn ask(&self, question: Question) -> Result<Answer, AskError> {
        self.questions.try_ask(question).await
    }

    /// A question to the hosts of a workload: what would change if it were put like this.
    #[must_use]
    pub fn trial(&self, key: WorkloadKey, spec: WorkloadSpec) -> Question {
        let (federation, signer) = (self.own.membership.borrow().federation, self.key());
        // Not a number of any command, so that the ledger would refuse it.
        let proof = SignedCommand::sign(&federation, &signer, 0, &Command::Try { key, spec });
        Question::Try {
            proof: Box::new(proof),
        }
    }

    /// The next trial for this member. Each trial goes to one caller.
    pub async fn next_trial(&self) -> AskedTrial {
        self.trials.next().await
    }

    /// Sends a request to its host, through the leader.
    #[doc(hidden)]
    pub async fn inspect(&self, question: SignedRequest) -> Reply {
        let reply = self.inspections.ask(question).await;
        reply.unwrap_or_else(|| {
            Err(Denial::Unavailable(
                "no leader answered: see `kubectl hanse status`".into(),
            ))
        })
    }

    /// The next request for this host.
    #[doc(hidden)]
    pub async fn next_inspection(&self) -> AskedTrial<SignedRequest> {
        self.to_inspect.next().await
    }

    /// Answers a request for this host.
    #[doc(hidden)]
    pub async fn inspected(&self, asked: &AskedTrial<SignedRequest>, reply: Reply) {
        self.to_inspect.answer(asked, reply).await;
    }

    /// Answers a trial.
    pub async fn tried(&self, asked: &AskedTrial, tried: Tried) {
        self.trials.answer(asked, tried).await;
    }

    /// The key by which the newest slice knows this member.
    #[must_use]
    pub fn key(&self) -> PrivateKey {
        let name = self.own.membership.borrow().name.clone();
        let known = self
            .slice
            .borrow()
            .as_ref()
            .and_then(|slice| Some(slice.members.get(&name)?.key));
        self.own
            .peers
            .credentials()
            .ring()
            .known(|key| Some(*key) == known)
            .clone()
    }

    /// The newest slice; `None` until this process has received its first.
    #[must_use]
    pub fn slice(&self) -> watch::Receiver<Option<Arc<Slice>>> {
        self.slice.clone()
    }

    /// This member's attachment and lease.
    #[must_use]
    pub fn standing(&self) -> watch::Receiver<UplinkStanding> {
        self.standing.clone()
    }

    /// The state on which this member's workloads outlast its lease.
    #[doc(hidden)]
    pub fn permits(&self) -> &Permits {
        &self.own.permits
    }

    /// The workloads whose status has yet to show an accepted request, each with the index of that
    /// request in the ledger.
    #[doc(hidden)]
    pub fn unreported(&self) -> &watch::Sender<BTreeMap<WorkloadKey, u64>> {
        &self.own.unreported
    }

    /// The rest of this member's lease.
    #[doc(hidden)]
    pub fn lease_left(&self) -> Duration {
        let ends = self.standing.borrow().lease_ends;
        ends.map_or(Duration::ZERO, |ends| {
            ends.saturating_duration_since(Instant::now())
        })
    }

    /// For how much longer a workload with these terms may run here.
    #[doc(hidden)]
    pub fn permit_left(&self, terms: &Terms) -> Duration {
        let standing = *self.standing.borrow();
        if standing.revoked {
            return self.lease_left();
        }
        self.own.permits.left(terms, standing.lease_ends)
    }

    /// The facts about the ledger that this member knows without trusting the leader.
    #[must_use]
    pub fn assurance(&self) -> watch::Receiver<Assurance> {
        self.assurance.clone()
    }

    /// The last reports of this member's placements.
    #[must_use]
    pub fn reports(&self) -> Reports {
        self.reports.borrow().clone()
    }

    /// Notified of every change of [`reports`](Self::reports).
    #[must_use]
    pub fn report_changes(&self) -> watch::Receiver<Reports> {
        self.reports.subscribe()
    }

    /// Replaces the reports of this member's placements.
    pub fn report(&self, reports: Reports) {
        self.reports.send_if_modified(|current| {
            let changed = *current != reports;
            *current = reports;
            changed
        });
    }

    /// Changes this member's report about the host names of one workload.
    #[doc(hidden)]
    pub fn report_names(&self, key: &WorkloadKey, change: impl FnOnce(&mut NameReport)) {
        self.name_reports.send_if_modified(|reports| {
            let before = reports.get(key).cloned().unwrap_or_default();
            let mut report = NameReport::clone(&before);
            change(&mut report);
            if report == *before {
                return false;
            }
            if report == NameReport::default() {
                reports.remove(key);
            } else {
                reports.insert(key.clone(), report.into());
            }
            true
        });
    }

    /// Replaces what this member says of how much it can still run.
    pub fn report_capacity(&self, capacity: OwnCapacity) {
        self.capacity.send_if_modified(|current| {
            let changed = *current != capacity;
            *current = capacity;
            changed
        });
    }
}
