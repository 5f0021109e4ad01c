//! Shares one pause among all followers that request a copy at about the same time.
//!
//! Each request registers as a [`Registration`], and waits for a pause after its first pass. The
//! request that gets the [`Turn`] runs the pause, and the other waiting requests, the *riders*,
//! share the result. Among siblings, the first mover chooses the riders, so that all sets of a
//! follower are copied at the same point in time.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use parking_lot::{Condvar, Mutex};
use rustic_core::Id;

use crate::{
    Paths,
    backup::{at_rest::AtRest, moment::Moment, shadow::Shadows},
    base::problem::{Failure, NoMoment},
    files::survey::Inode,
    follower::siblings::RoundParticipant,
    primary::{
        capture::Capture,
        pause::{Pauses, Turn},
    },
    store::state::RoundStep,
};

/// The longest wait for the first passes of other followers.
const GATHERS_FOR: Duration = Duration::from_secs(1);

/// The files that a pause captured, or the reason why the pause failed.
type Outcome = Result<Arc<Moment>, Failure>;

pub(crate) struct SharedPause {
    pub pauses: Pauses,
    /// The shadows of the large files. Only the request that runs the pause locks them.
    shadows: Mutex<Shadows>,
    room: Mutex<PendingRequests>,
    seated: Condvar,
}

#[derive(Default)]
struct PendingRequests {
    /// The requests that have arrived and have no `Moment` yet.
    requests: Vec<Arc<Mutex<Request>>>,
    /// The files with a shadow.
    busy: BTreeSet<Inode>,
}

#[derive(Default)]
struct Request {
    round: Option<Id>,
    /// The request's first pass, once that pass is complete.
    sent: Option<AtRest>,
    /// Whether the siblings have also completed their first passes for this request.
    is_ready: bool,
    /// The results of the pauses that this request may share, each with the round that ran the
    /// pause.
    given: Vec<(Option<Id>, Outcome)>,
}

/// The registration of one request. Dropping it removes the request from the `SharedPause`.
pub(crate) struct Registration<'a> {
    gathering: &'a SharedPause,
    request: Arc<Mutex<Request>>,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.gathering
            .room
            .lock()
            .requests
            .retain(|other| !Arc::ptr_eq(other, &self.request));
        self.gathering.seated.notify_all();
    }
}

impl SharedPause {
    pub(crate) fn new(paths: &Paths, max_pause: Duration) -> Self {
        Self {
            pauses: Pauses::up_to(max_pause),
            shadows: Mutex::new(Shadows::new(&paths.store)),
            room: Mutex::default(),
            seated: Condvar::new(),
        }
    }

    pub(crate) fn busy_files(&self) -> BTreeSet<Inode> {
        self.room.lock().busy.clone()
    }

    /// Registers a request. Call this method before the request's first pass.
    pub(crate) fn enter(&self, round: Option<Id>) -> Registration<'_> {
        let request = Arc::new(Mutex::new(Request {
            round,
            ..Request::default()
        }));
        self.room.lock().requests.push(request.clone());
        Registration {
            gathering: self,
            request,
        }
    }

    /// Returns the registered requests that match `wanted`.
    fn waiting(&self, wanted: impl Fn(&Request) -> bool) -> Vec<Arc<Mutex<Request>>> {
        let mut requests = self.room.lock().requests.clone();
        requests.retain(|request| wanted(&request.lock()));
        requests
    }

    fn await_others(&self) {
        let is_sending = |room: &mut PendingRequests| {
            room.requests.iter().any(|request| !request.lock().is_ready)
        };
        self.seated
            .wait_while_for(&mut self.room.lock(), is_sending, GATHERS_FOR);
    }
}

fn passes_of(requests: &[Arc<Mutex<Request>>]) -> Vec<AtRest> {
    requests
        .iter()
        .filter_map(|request| request.lock().sent.clone())
        .collect()
}

impl Registration<'_> {
    /// Returns a [`Moment`] from after the first pass `sent`, by running a pause or by sharing the
    /// pause of another request. An error from `go_on` aborts the wait.
    pub(crate) fn moment(
        self,
        sent: AtRest,
        mut part: RoundParticipant<'_>,
        paths: &Paths,
        go_on: impl Fn() -> Result<()>,
    ) -> Result<Arc<Moment>> {
        self.request.lock().sent = Some(sent);
        part.meet(RoundStep::Sent, &go_on)?;
        {
            let _room = self.gathering.room.lock();
            self.request.lock().is_ready = true;
        }
        self.gathering.seated.notify_all();
        let (leader, decides) = (part.await_first(&go_on)?, part.is_first());
        let given = || {
            let request = self.request.lock();
            let mut given = request
                .given
                .iter()
                .filter(|(by, _)| decides || leader.is_some() && *by == leader);
            given.next().map(|(_, outcome)| outcome.clone())
        };
        let outcome = match self.gathering.pauses.turn_unless(given, leader.is_none())? {
            Ok(turn) => self.lead(turn, part, paths, go_on)?,
            Err(outcome) => {
                outcome.context("this mover had no part in the pause of its siblings")?
            }
        };
        outcome.map_err(Failure::into_error)
    }

    fn lead(
        &self,
        mut turn: Turn<'_>,
        mut part: RoundParticipant<'_>,
        paths: &Paths,
        go_on: impl Fn() -> Result<()>,
    ) -> Result<Outcome> {
        let gathering = self.gathering;
        self.request.lock().given.clear();
        let (mut shadows, is_seated) = (gathering.shadows.lock(), |request: &Request| {
            request.sent.is_some()
        });
        part.meet(RoundStep::Ready, &go_on)?;
        let mut capture = Capture::new(paths, &mut shadows)?;
        let passes = passes_of(&gathering.waiting(is_seated));
        turn.rehearse(|limit| capture.rehearse(&passes, limit))?;
        let mut riders = Vec::new();
        if part.is_first() {
            gathering.await_others();
            riders = gathering.waiting(|request| request.is_ready && request.given.is_empty());
        }
        part.meet(RoundStep::Measured, &go_on)?;
        // Every request that the first mover chose as a rider has been waiting in this mover since
        // before `RoundStep::Measured`.
        if !part.is_first() {
            riders = gathering.waiting(is_seated);
        }
        let taken = turn.during(&paths.store, |pause| {
            let moment = capture.take(&passes_of(&riders), pause)?;
            part.meet(RoundStep::Captured, || pause.check())?;
            Ok(moment)
        });
        let finished = taken.and_then(|moment| {
            capture
                .finish()
                .map(|()| Arc::new(moment))
                .context(NoMoment::Pause)
        });
        gathering.room.lock().busy = shadows.inodes().collect();
        let (outcome, own_round) = (
            finished.map_err(|error| Failure::of(&error)),
            self.request.lock().round,
        );
        for rider in riders
            .iter()
            .filter(|rider| !Arc::ptr_eq(rider, &self.request))
        {
            let mut rider = rider.lock();
            rider.given.push((own_round, outcome.clone()));
            part.take_along(rider.round);
        }
        Ok(outcome)
    }
}
