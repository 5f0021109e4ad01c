//! Coordinates the *siblings*: the movers of one member, each with its own set of volumes. Together
//! they make one copy in each *round*, and each mover's share of that copy is its *part*.
//!
//! The first mover of a follower begins a round in all its siblings, and each of them asks its own
//! primary for that round. The primary's movers pause the application together. The follower's
//! movers restore their parts only once all parts are in their stores.
//!
//! No mover decides for another mover. Each mover records its own [`RoundStep`], and polls its
//! siblings for their steps.

use std::{
    collections::VecDeque,
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, bail, ensure};
use parking_lot::{Condvar, Mutex};
use rustic_core::Id;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    Paths,
    base::{
        orders,
        problem::{self, Failure},
    },
    store::state::{self, Round, RoundStep},
    wire::{handshake, link::Link, net},
};

/// The maximum number of open connections: each of 32 siblings has a connection for each of the
/// primary's ten followers.
const MAX_CONNECTIONS: usize = 400;

/// The number of rounds whose progress a mover remembers: a few for each follower.
const REMEMBERED_ROUNDS: usize = 64;

/// The long-poll timeout: a mover answers a question after this time, even if it has not reached
/// the awaited state.
const ANSWER_AFTER: Duration = Duration::from_millis(500);

/// The timeout for a sibling's answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// The time from the start of a round until each of the primary's movers has its request: a
/// connection and a handshake may take 5 s each.
const JOINS_WITHIN: Duration = Duration::from_secs(15);

#[derive(Clone, Serialize, Deserialize)]
enum Progress {
    Absent,
    At(RoundStep),
    /// The round shares the pause of the round with this id.
    RidesWith(Id),
    Failed(Failure),
}

#[derive(Serialize, Deserialize)]
enum SiblingRequest {
    /// Asks whether the mover is a follower that waits for a round.
    IsIdle,
    /// Asks the mover to join the round. The answer says whether the mover joined.
    Begin(Round),
    /// Asks for the mover's [`Progress`] in a round. The mover answers at once if it has reached
    /// the step.
    Progress(Id, RoundStep),
    /// Asks for the mover's [`SiblingRecord`] of the sibling with this address.
    Recall(String),
    /// Asks for the cost of a copy of the mover's set.
    Cost,
}

#[derive(Serialize, Deserialize)]
struct SiblingRecord {
    /// Whether the answering mover's volumes have the workload's data.
    has_data: bool,
    /// Whether the sibling in the question took part in the last copy.
    had_part: bool,
}

/// The final result of a follower's round.
pub(crate) enum Verdict {
    /// Every mover has stored its part. The value is the highest step of any mover.
    Complete(RoundStep),
    /// The round has failed: a mover will never store its part.
    Void(anyhow::Error),
}

#[derive(Default)]
struct RoundProgress {
    rounds: VecDeque<(Id, Progress)>,
    is_idle: bool,
    /// The round that the first mover has begun, until the follower's loop takes it.
    next: Option<Round>,
    /// The cost of a copy of this mover's set.
    cost: Duration,
}

impl RoundProgress {
    fn progress(&self, round: Id) -> Progress {
        let found = self.rounds.iter().find(|(id, _)| *id == round);
        found.map_or(Progress::Absent, |(_, progress)| progress.clone())
    }

    fn note(&mut self, round: Id, progress: Progress) {
        self.rounds.retain(|(id, _)| *id != round);
        self.rounds.push_front((round, progress));
        self.rounds.truncate(REMEMBERED_ROUNDS);
    }
}

/// This mover's state for the coordination with its siblings.
pub(crate) struct Siblings {
    /// This mover's address.
    own: String,
    /// Whether pods on several nodes write to this mover's volumes, so that the mover cannot pause
    /// those pods.
    pub is_shared: bool,
    paths: Paths,
    board: Mutex<RoundProgress>,
    changed: Condvar,
}

impl Siblings {
    /// Starts a thread that answers the siblings' questions.
    pub(crate) fn start(
        own: String,
        is_shared: bool,
        paths: Paths,
        listener: TcpListener,
    ) -> Result<Arc<Self>> {
        let siblings = Arc::new(Self {
            own,
            is_shared,
            paths,
            board: Mutex::default(),
            changed: Condvar::new(),
        });
        let answering = siblings.clone();
        // The asking mover reports a connection that fails.
        let handle = move |stream| _ = answering.answer_all(stream);
        thread::Builder::new().spawn(move || net::serve(&listener, MAX_CONNECTIONS, handle))?;
        Ok(siblings)
    }

    /// The addresses of all movers of this member.
    pub(crate) fn all(&self) -> Result<Vec<String>> {
        let all = orders::sets(&self.paths);
        ensure!(
            all.contains(&self.own),
            "the Secret does not list this mover yet"
        );
        Ok(all)
    }

    /// Whether this mover begins the rounds.
    pub(crate) fn is_first(&self) -> bool {
        orders::sets(&self.paths).first() == Some(&self.own)
    }

    /// The other movers among `movers`, in their order.
    pub(crate) fn others(&self, movers: &[String]) -> Vec<Sibling<'_>> {
        let others = movers.iter().filter(|address| **address != self.own);
        let sibling = |address: &String| Sibling {
            address: address.clone(),
            paths: &self.paths,
            link: None,
        };
        others.map(sibling).collect()
    }

    pub(crate) fn reach(&self, round: Id, step: RoundStep) {
        self.board.lock().note(round, Progress::At(step));
        self.changed.notify_all();
    }

    pub(crate) fn note_cost(&self, cost: Duration) {
        self.board.lock().cost = cost;
    }

    /// The highest cost of the other movers that answer. Each set slows down the pods on its own
    /// node, and all sets share one pause.
    pub(crate) fn highest_cost(&self) -> Duration {
        let others = self.others(&orders::sets(&self.paths)).into_iter();
        let costs = others.filter_map(|mut other| other.ask(&SiblingRequest::Cost).ok());
        costs.max().unwrap_or_default()
    }

    /// Marks the round as failed with `error`, so that all siblings report the same cause.
    pub(crate) fn fail(&self, round: Id, error: &anyhow::Error) {
        self.board
            .lock()
            .note(round, Progress::Failed(Failure::of(error)));
        self.changed.notify_all();
    }

    /// Begins a round in all siblings, once they have finished the last round. `handover` is called
    /// only then.
    pub(crate) fn begin(&self, handover: impl FnOnce() -> Option<u64>) -> Result<Round> {
        let movers = self.all()?;
        let mut others = self.others(&movers);
        for other in &mut others {
            while !other.ask::<bool>(&SiblingRequest::IsIdle)? {}
        }
        let round = Round {
            id: Id::random(),
            handover: handover(),
            as_of: SystemTime::now(),
            movers,
        };
        self.reach(round.id, RoundStep::Begun);
        let begun = others.iter_mut().try_for_each(|other| {
            ensure!(
                other.ask::<bool>(&SiblingRequest::Begin(round.clone()))?,
                "{} has restarted",
                other.title()
            );
            Ok(())
        });
        begun.inspect_err(|error| self.fail(round.id, error))?;
        Ok(round)
    }

    /// Waits for a round that the first mover begins, for at most `patience`.
    pub(crate) fn join(&self, patience: Duration) -> Option<Round> {
        let mut board = self.board.lock();
        board.is_idle = board.next.is_none();
        self.changed.notify_all();
        self.changed
            .wait_while_for(&mut board, |board| board.next.is_none(), patience);
        board.next.take()
    }

    /// Waits for the outcome of a round: whether all movers of this follower have stored their
    /// parts. An error means that a mover has not answered.
    ///
    /// The first mover is asked first. It stores its part only after it has begun the round in all
    /// other movers, so a later `Absent` from another mover is final.
    pub(crate) fn verdict(&self, round: &Round) -> Result<Verdict> {
        let (current, mut movers) = (self.all()?, round.movers.clone());
        movers.retain(|mover| current.contains(mover));
        let mut furthest = RoundStep::Stored;
        for mut other in self.others(&movers) {
            loop {
                match other.ask(&SiblingRequest::Progress(round.id, RoundStep::Stored))? {
                    Progress::At(step) if step < RoundStep::Stored => {}
                    Progress::At(step) => break furthest = furthest.max(step),
                    Progress::Failed(failure) => return Ok(Verdict::Void(failure.into_error())),
                    Progress::Absent | Progress::RidesWith(_) => {
                        return Ok(Verdict::Void(anyhow::anyhow!(
                            "{} has restarted",
                            other.title()
                        )));
                    }
                }
            }
        }
        Ok(Verdict::Complete(furthest))
    }

    /// Whether this set of volumes was added to the workload after its last copy. Empty volumes of
    /// a new set do not mean that data was lost.
    pub(crate) fn is_new_set(&self) -> Result<bool> {
        let mut has_data = false;
        for mut other in self.others(&self.all()?) {
            let answer: SiblingRecord = other.ask(&SiblingRequest::Recall(self.own.clone()))?;
            if answer.had_part {
                return Ok(false);
            }
            has_data |= answer.has_data;
        }
        Ok(has_data)
    }

    /// The movers that are known to have served the workload's data. The Secret lists the mover of
    /// a new set before that mover starts.
    pub(crate) fn with_data(&self) -> Result<Vec<String>> {
        let known = state::load(&self.paths.store)?.movers;
        let (mut movers, new): (Vec<_>, Vec<_>) = orders::sets(&self.paths)
            .into_iter()
            .partition(|mover| *mover == self.own || known.contains(mover));
        for mut other in self.others(&new) {
            let answer = other.ask::<SiblingRecord>(&SiblingRequest::Recall(self.own.clone()));
            if answer.is_ok_and(|answer| answer.has_data) {
                movers.push(other.address);
            }
        }
        Ok(movers)
    }

    fn answer_all(&self, stream: TcpStream) -> Result<()> {
        let secret = handshake::read_secret(&self.paths.secret_file)?;
        let session = handshake::as_primary(&stream, &secret)?;
        let link = Link::new(stream, session)?;
        loop {
            // The timeout is long, because a sibling asks again only after it has sent all its
            // files. The link's keepalives detect a sibling that is gone.
            match link.receive(crate::follower::transfer::CALL_PATIENCE)?.0 {
                SiblingRequest::IsIdle => link.send(&self.await_idle(), &[])?,
                SiblingRequest::Cost => {
                    let cost = self.board.lock().cost;
                    link.send(&cost, &[])?;
                }
                SiblingRequest::Begin(round) => link.send(&self.accept(round), &[])?,
                SiblingRequest::Progress(round, step) => {
                    link.send(&self.await_step(round, step)?, &[])?;
                }
                SiblingRequest::Recall(mover) => {
                    let state = state::load(&self.paths.store)?;
                    let answer = SiblingRecord {
                        has_data: state.identity.is_some(),
                        had_part: state.movers.contains(&mover),
                    };
                    link.send(&answer, &[])?;
                }
            }
        }
    }

    fn await_idle(&self) -> bool {
        let mut board = self.board.lock();
        self.changed
            .wait_while_for(&mut board, |board| !board.is_idle, ANSWER_AFTER);
        board.is_idle
    }

    fn accept(&self, round: Round) -> bool {
        let mut board = self.board.lock();
        let was_idle = std::mem::take(&mut board.is_idle);
        if was_idle {
            board.note(round.id, Progress::At(RoundStep::Begun));
            board.next = Some(round);
            self.changed.notify_all();
        }
        was_idle
    }

    fn await_step(&self, round: Id, step: RoundStep) -> Result<Progress> {
        let mut board = self.board.lock();
        if step >= RoundStep::Stored && matches!(board.progress(round), Progress::Absent) {
            let stored = state::load(&self.paths.store)?.stored;
            let stored = stored.filter(|(id, _)| *id == round);
            return Ok(stored.map_or(Progress::Absent, |(_, step)| Progress::At(step)));
        }
        let is_awaited = |board: &mut RoundProgress| match board.progress(round) {
            Progress::Absent => true,
            Progress::At(reached) => reached < step,
            Progress::RidesWith(_) | Progress::Failed(_) => false,
        };
        self.changed
            .wait_while_for(&mut board, is_awaited, ANSWER_AFTER);
        Ok(board.progress(round))
    }
}

/// Another mover of this member. The connection is kept open, so that a pause waits for no
/// handshake.
pub(crate) struct Sibling<'a> {
    address: String,
    paths: &'a Paths,
    link: Option<Link>,
}

impl Sibling<'_> {
    fn title(&self) -> String {
        let host = self.address.split(':').next().unwrap_or_default();
        format!("the mover {}", host.trim_end_matches("-local"))
    }

    fn ask<T: DeserializeOwned>(&mut self, question: &SiblingRequest) -> Result<T> {
        let mut exchange = || {
            let link = match self.link.take() {
                Some(link) => link,
                None => {
                    let stream = net::dial(&self.address)?;
                    let secret = handshake::read_secret(&self.paths.secret_file)?;
                    let session = handshake::as_follower(&stream, &secret)?;
                    Link::new(stream, session)?
                }
            };
            link.send(question, &[])?;
            let (answer, _) = link.receive(PATIENCE)?;
            self.link = Some(link);
            anyhow::Ok(answer)
        };
        // Keep only the root cause, because the messages of the handshake's `Cause` values refer to
        // the primary.
        exchange().map_err(|error| {
            let cause = problem::message(&anyhow::anyhow!(error.root_cause().to_string()));
            anyhow::anyhow!(
                "{} does not answer; check its pod and the NetworkPolicies: {cause}",
                self.title()
            )
        })
    }
}

/// The participation of one of the primary's movers in a round. For a mover without siblings, the
/// methods never wait.
#[derive(Default)]
pub(crate) struct RoundParticipant<'a> {
    round: Option<(&'a Siblings, Id, Instant)>,
    others: Vec<Sibling<'a>>,
}

impl<'a> RoundParticipant<'a> {
    pub(crate) fn begin(siblings: &'a Siblings, round: Id) -> Result<Self> {
        siblings.reach(round, RoundStep::Begun);
        Ok(Self {
            round: Some((siblings, round, Instant::now())),
            others: siblings.others(&siblings.all()?),
        })
    }

    /// A barrier: records that this mover has reached `step`, and waits until all siblings have
    /// reached it. An error from `go_on` aborts the wait.
    pub(crate) fn meet(&mut self, step: RoundStep, go_on: impl Fn() -> Result<()>) -> Result<()> {
        if let Some((siblings, round, _)) = self.round {
            siblings.reach(round, step);
        }
        (0..self.others.len()).try_for_each(|other| self.await_step(other, step, &go_on).map(drop))
    }

    /// Whether this mover decides about pauses.
    pub(crate) fn is_first(&self) -> bool {
        self.others.is_empty() || self.round.is_none_or(|(siblings, ..)| siblings.is_first())
    }

    /// Waits until the first mover is ready to pause, so that the rounds of two followers never
    /// deadlock. If this round shares the pause of another round instead, returns that round's id.
    pub(crate) fn await_first(&mut self, go_on: impl Fn() -> Result<()>) -> Result<Option<Id>> {
        if self.is_first() {
            return Ok(None);
        }
        self.await_step(0, RoundStep::Ready, &go_on)
    }

    /// In the first mover, tells the siblings that the round `rider` shares the pause of this
    /// round.
    pub(crate) fn take_along(&self, rider: Option<Id>) {
        if let Some(((siblings, leader, _), rider)) =
            self.round.zip(rider).filter(|_| self.is_first())
        {
            siblings
                .board
                .lock()
                .note(rider, Progress::RidesWith(leader));
            siblings.changed.notify_all();
        }
    }

    fn await_step(
        &mut self,
        other: usize,
        step: RoundStep,
        go_on: &impl Fn() -> Result<()>,
    ) -> Result<Option<Id>> {
        let (_, round, began) = self.round.context("a sibling needs a round")?;
        let other = &mut self.others[other];
        loop {
            match other.ask(&SiblingRequest::Progress(round, step))? {
                Progress::At(reached) if reached >= step => return Ok(None),
                Progress::RidesWith(leader) => return Ok(Some(leader)),
                Progress::Failed(failure) => return Err(failure.into_error()),
                Progress::Absent if began.elapsed() > JOINS_WITHIN => {
                    bail!("{} has no request of this follower", other.title())
                }
                Progress::Absent | Progress::At(_) => go_on()?,
            }
        }
    }
}
