//! The loops of a follower and of a primary.

use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, mpsc::Receiver},
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::Result;
use parking_lot::Mutex;
use twox_hash::XxHash3_64;

use crate::{
    Cause, Follower, Paths, Primary,
    base::{gaps::Gaps, orders, pace, problem},
    follower::{
        overwrite::AwaitsOwner,
        rewind::{self, Rewind},
        siblings::Siblings,
    },
    primary::pause::MAX_PAUSE,
    status::{Age, Status},
    store::state,
    wire::{handshake, net},
};

/// The wait after a first failure. It doubles with each further failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);
/// The longest wait after a failure, so that a returning primary is noticed soon.
const MAX_RETRY: Duration = Duration::from_secs(10);
/// The minimum time between the starts of two copies, so that requests cannot keep a primary
/// scanning.
const MIN_SPACING: Duration = Duration::from_millis(250);
/// The time between two checks of the markers, which is the period of the mover's readiness probe.
pub(crate) const CHECK_EVERY: Duration = Duration::from_secs(1);

/// The time between two probes of the primary.
const PROBE_EVERY: Duration = Duration::from_secs(2);

/// Probes the primary forever, and records when it last answered. An answer shows that the
/// primary's cluster is alive, whatever its operators do. Copies cannot show that in time, because
/// they may be minutes apart.
pub(crate) fn probe(source: &str, secret_file: &Path, status: &Mutex<Status>) -> ! {
    let attempt = || handshake::probe(&net::dial(source)?, &handshake::read_secret(secret_file)?);
    loop {
        if attempt().is_ok() {
            status.lock().reached = Some(Instant::now());
        }
        thread::sleep(PROBE_EVERY);
    }
}

/// Serves followers while the volumes hold the workload's data, and is not ready otherwise.
pub(crate) fn serve(
    paths: &Paths,
    listen: SocketAddr,
    rewind: Option<Rewind>,
    siblings: Option<&Arc<Siblings>>,
    status: &Mutex<Status>,
) -> ! {
    let mut primary: Option<Primary> = None;
    let snapshots = status.lock().snapshots.clone();
    let start = || {
        if let Some(siblings) = siblings {
            finish_round(paths, siblings)?;
        }
        if let Some(order) = rewind {
            problem::contain(|| rewind::rewind(paths, order))?;
        }
        Primary::start_with(
            paths.clone(),
            listen,
            snapshots.clone(),
            siblings.cloned(),
            MAX_PAUSE,
        )
    };
    loop {
        let is_starting = primary.is_none();
        let outcome = match &primary {
            Some(primary) => primary.check(),
            None => start().map(|started| primary = Some(started)),
        };
        if is_starting && let Ok(state) = state::load(&paths.store) {
            status.lock().list_copies(state);
        }
        status.lock().ready = outcome.is_ok();
        publish_problem(&outcome, status);
        thread::sleep(CHECK_EVERY);
    }
}

/// Finishes a former follower's staged round, so that its volumes hold the same copy as its
/// siblings' volumes before the application starts.
pub(crate) fn finish_round(paths: &Paths, siblings: &Siblings) -> Result<()> {
    if state::load(&paths.store)?.staged.is_none() {
        return Ok(());
    }
    let mut follower = Follower::open(paths.clone(), "")?;
    // Ignore an error here: the primary's check of the volumes rejects an unfinished restore.
    _ = follower.resume();
    let settled = follower.settle(siblings);
    settled.or_else(|error| {
        if follower.has_staged() {
            Err(error)
        } else {
            Ok(())
        }
    })
}

/// Attempts one copy. Returns the result with the epoch of the handover that the copy is for, or
/// `None` if the first mover has begun no round.
fn copy(
    follower: &mut Follower,
    siblings: Option<&Siblings>,
    status: &Mutex<Status>,
) -> Option<(Result<()>, Option<u64>)> {
    let requested = || status.lock().requested_handover.take();
    let Some(siblings) = siblings else {
        let handover = requested();
        let fetched = follower.fetch(handover.is_some());
        return Some((fetched.and_then(|copy| follower.restore(copy)), handover));
    };
    if follower.has_staged() {
        return Some((follower.settle(siblings), None));
    }
    let round = if siblings.is_first() {
        siblings.begin(requested)
    } else {
        Ok(siblings.join(CHECK_EVERY)?)
    };
    Some(match round {
        Ok(round) => (follower.copy_with(siblings, &round), round.handover),
        Err(error) => (Err(error), None),
    })
}

/// Copies once per interval and at each request. Among siblings, only the first mover schedules the
/// copies.
pub(crate) fn follow(
    mut follower: Follower,
    siblings: Option<&Siblings>,
    fixed_interval: Duration,
    requests: &Receiver<()>,
    status: &Mutex<Status>,
) -> ! {
    let resumed = follower.resume();
    publish(&follower, &resumed, status);
    let mut retry = FIRST_RETRY;
    loop {
        // This copy satisfies all requests so far.
        _ = requests.try_recv();
        let start = Instant::now();
        let Some((outcome, handover)) = copy(&mut follower, siblings, status) else {
            forget_lost_copy(&follower, status);
            continue;
        };
        publish(&follower, &outcome, status);
        if outcome.is_ok() && handover.is_some() {
            status.lock().handover = handover;
        }
        follower.tidy(&outcome);
        if siblings.is_some_and(|siblings| !siblings.is_first()) && !follower.has_staged() {
            continue;
        }
        let took = outcome.is_ok().then(|| start.elapsed());
        let interval =
            automatic_interval(&follower, siblings, took, status).unwrap_or(fixed_interval);
        let mut rest = interval.saturating_sub(start.elapsed());
        if orders::pauses(&follower.paths) {
            rest = rest.min(until_common_start(
                &follower.source,
                interval,
                SystemTime::now(),
            ));
        }
        let wait = match outcome
            .as_ref()
            .map_err(anyhow::Error::downcast_ref::<Gaps>)
        {
            // A file that kept changing may soon be at rest. Each attempt reads the whole file, so
            // the backoff grows up to the interval.
            Err(Some(gaps)) if gaps.is_busy => retry.max(start.elapsed()).min(rest),
            // Each attempt stops the application, or takes a snapshot, of which a provider allows
            // only a few in an hour.
            Err(None)
                if outcome
                    .as_ref()
                    .is_err_and(anyhow::Error::is::<problem::NoMoment>) =>
            {
                retry.max(interval / 4).min(rest.max(FIRST_RETRY))
            }
            Err(None) => retry.min(MAX_RETRY).min(interval),
            Ok(()) | Err(Some(_)) => rest,
        };
        retry = if outcome.is_ok() {
            FIRST_RETRY
        } else {
            retry.saturating_mul(2)
        };
        await_turn(&follower, wait, requests, status);
        thread::sleep(MIN_SPACING.saturating_sub(start.elapsed()));
    }
}

/// Chooses and publishes the automatic interval; `None` if the interval is fixed. `took` is the
/// duration of the last copy, unless that copy has failed.
fn automatic_interval(
    follower: &Follower,
    siblings: Option<&Siblings>,
    took: Option<Duration>,
    status: &Mutex<Status>,
) -> Option<Duration> {
    let last_duration = status.lock().pace.map(|(_, duration)| duration);
    let chosen = orders::longest_age(&follower.paths).map(|longest_age| {
        let of_siblings = siblings.map_or(Duration::ZERO, Siblings::highest_cost);
        let cost = follower.meter.costs.cost().max(of_siblings);
        let duration = took.or(last_duration).unwrap_or_default();
        (pace::interval(cost, duration, longest_age), duration)
    });
    status.lock().pace = chosen;
    chosen.map(|(interval, _)| interval)
}

/// The time until all followers of `source` begin their next copy, so that one pause serves them
/// all. A hash of `source` offsets the time, so that different primaries pause at different times.
pub(crate) fn until_common_start(source: &str, interval: Duration, now: SystemTime) -> Duration {
    let since_1970 = now
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let shifted = since_1970.as_millis() + u128::from(XxHash3_64::oneshot(source.as_bytes()));
    let past = shifted
        .checked_rem(interval.as_millis())
        .and_then(|past| u64::try_from(past).ok());
    interval.saturating_sub(Duration::from_millis(past.unwrap_or(0)))
}

/// Waits for a request, for at most `wait`. The wait also ends when a volume loses its copy.
fn await_turn(
    follower: &Follower,
    wait: Duration,
    requests: &Receiver<()>,
    status: &Mutex<Status>,
) {
    let start = Instant::now();
    while let Some(left) = wait.checked_sub(start.elapsed()) {
        if requests.recv_timeout(left.min(CHECK_EVERY)).is_ok() {
            return;
        }
        if forget_lost_copy(follower, status) {
            return;
        }
    }
}

/// Clears the copy's age in the status if the volumes no longer hold a copy. Returns whether it
/// cleared the age.
fn forget_lost_copy(follower: &Follower, status: &Mutex<Status>) -> bool {
    follower.as_of().is_none() && status.lock().age.take().is_some()
}

fn publish(follower: &Follower, outcome: &Result<()>, status: &Mutex<Status>) {
    let (as_of, error) = (follower.as_of(), outcome.as_ref().err());
    let gaps = error.and_then(anyhow::Error::downcast_ref::<Gaps>);
    {
        let mut status = status.lock();
        if status.age.map(|age| age.as_of) != as_of {
            status.age = as_of.map(Age::since);
        }
        status.list_copies(follower.state());
        status.transferred = follower.meter.transferred;
        status.is_busy = error.is_some_and(anyhow::Error::is::<problem::NoMoment>)
            || gaps.is_some_and(|gaps| gaps.is_busy) && !follower.lacks_unreadable_file();
        status.has_diverged = match error.and_then(problem::cause) {
            Some(Cause::OtherDataset) => true,
            // An unreachable primary makes no offer, so keep the previous value.
            Some(Cause::Unreachable) => status.has_diverged,
            _ => false,
        };
        status.awaits_owner = status.has_diverged
            && (status.awaits_owner || error.is_some_and(anyhow::Error::is::<AwaitsOwner>));
    }
    publish_problem(outcome, status);
}

fn publish_problem(outcome: &Result<()>, status: &Mutex<Status>) {
    let problem = outcome.as_ref().err().map(problem::message);
    let previous = std::mem::replace(&mut status.lock().problem, problem.clone());
    match problem {
        Some(problem) if previous.as_ref() != Some(&problem) => {
            tracing::warn!(problem, "copies fail");
        }
        None if previous.is_some() => tracing::info!("copies succeed again"),
        _ => {}
    }
}
