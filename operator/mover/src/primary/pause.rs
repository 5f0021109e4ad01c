//! Pauses the application. The mover and the fences of the application's pods share a node, and
//! communicate through two file locks in the store.
//!
//! The mover locks [`REQUEST`] while it wants the pause. Each fence holds [`RUNNING`] shared while
//! its processes may run, so the mover's exclusive lock on that file proves that all of them have
//! stopped. The kernel frees the locks of a mover that dies.

use std::{
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{FileExt, PermissionsExt},
    path::Path,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use parking_lot::{Mutex, MutexGuard};

use crate::{
    base::problem::{Failure, NoMoment},
    wire::handshake::random,
};

const REQUEST: &str = "pause.request";
const RUNNING: &str = "pause.running";

/// The longest pause. A liveness probe with default settings needs three times as long to restart a
/// container.
pub(crate) const MAX_PAUSE: Duration = Duration::from_secs(10);

/// After a pause the application runs this many times as long, so that it is stopped for at most a
/// fifth of the time.
const REST_FACTOR: u32 = 4;

/// The factors that replace `REST_FACTOR` after one, two, three and more consecutive failed pauses,
/// which stop the application without producing a copy.
const REST_FACTORS_WHILE_FAILING: [u32; 4] = [REST_FACTOR, 60, 180, 360];

/// The fraction of a pause's time limit that the dry run may take. The remainder is for stopping
/// the processes and for the newest writes.
const REHEARSED_SHARE: f32 = 0.8;

/// The poll interval of a request that waits for its turn to pause.
const TURN_LOOKS_EVERY: Duration = Duration::from_millis(20);

/// The interval at which a fence polls the lock on [`REQUEST`].
const FENCE_LOOKS_EVERY: Duration = Duration::from_millis(20);
const MOVER_LOOKS_EVERY: Duration = Duration::from_millis(1);

/// The random bytes in [`REQUEST`] that tell one pause from the next.
type Token = [u8; 8];

/// The processes of one pod.
pub trait Pausable {
    /// Stops the processes, and returns whether all of them stopped before `deadline`.
    fn stop(&self, deadline: Instant) -> bool;
    /// Resumes the processes.
    fn resume(&self);
}

/// Runs in a fence, and stops `pod` whenever the mover requests a pause. The fence ends each pause
/// after ten seconds, whatever the mover does.
pub fn obey_pauses(store: &Path, pod: &impl Pausable) -> ! {
    obey_pauses_up_to(MAX_PAUSE, store, pod)
}

pub(crate) fn obey_pauses_up_to(limit: Duration, store: &Path, pod: &impl Pausable) -> ! {
    // An earlier fence of this pod may have died in a pause.
    pod.resume();
    let (request, running) = loop {
        match (
            File::open(store.join(REQUEST)),
            File::open(store.join(RUNNING)),
        ) {
            (Ok(request), Ok(running)) => break (request, running),
            _ => thread::sleep(FENCE_LOOKS_EVERY),
        }
    };
    let (mut served, mut stopped_until) = (None, None);
    loop {
        let asked = requested(&request);
        if asked.is_some() && asked != served {
            let deadline = Instant::now() + limit;
            (served, stopped_until) = (asked, Some(deadline));
            if pod.stop(deadline) {
                _ = running.unlock();
            }
        }
        let may_run = asked.is_none() && running.try_lock_shared().is_ok();
        if stopped_until
            .take_if(|deadline| may_run || *deadline <= Instant::now())
            .is_some()
        {
            pod.resume();
        }
        thread::sleep(FENCE_LOOKS_EVERY);
    }
}

fn requested(request: &File) -> Option<Token> {
    match request.try_lock_shared() {
        Err(fs::TryLockError::WouldBlock) => {
            let mut token = Token::default();
            request.read_exact_at(&mut token, 0).ok().map(|()| token)
        }
        Ok(()) | Err(fs::TryLockError::Error(_)) => {
            _ = request.unlock();
            None
        }
    }
}

/// Creates the lock files, so that a fence can hold its lock from the start of the application.
pub(crate) fn prepare(store: &Path) -> io::Result<()> {
    open(store, REQUEST)
        .and_then(|_| open(store, RUNNING))
        .map(drop)
}

/// Opens or creates a lock file. The file is world-readable, because a fence may run as any user.
fn open(store: &Path, name: &str) -> io::Result<File> {
    let mut options = File::options();
    let file = options
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(store.join(name))?;
    _ = file.set_permissions(Permissions::from_mode(0o644));
    Ok(file)
}

/// A pause that is under way.
pub(crate) struct Pause {
    began: Instant,
    limit: Duration,
}

impl Pause {
    /// Fails once a fence may have ended the pause.
    pub(crate) fn check(&self) -> Result<()> {
        ensure!(
            self.began.elapsed() < self.limit,
            "it reached its limit of {} s, and the application went on; use `data.consistency: Snapshot`, or give a large database its \
             own replication",
            self.limit.as_secs()
        );
        Ok(())
    }
}

/// The mover's side of the protocol, which runs one pause at a time.
pub(crate) struct Pauses {
    limit: Duration,
    last: Mutex<Option<Rest>>,
}

/// The cooldown after a pause, during which no other pause begins.
struct Rest {
    until: Instant,
    /// The reason why that pause gave no copy.
    failure: Option<Failure>,
    /// The number of consecutive failed pauses.
    failures: usize,
}

impl Pauses {
    pub(crate) fn up_to(limit: Duration) -> Self {
        let last = Mutex::default();
        Self { limit, last }
    }

    /// Waits until the next pause may begin.
    pub(crate) fn turn(&self) -> Result<Turn<'_>> {
        self.rest(self.last.lock())
    }

    /// Like [`Self::turn`], but returns early once `given` returns the result of another request's
    /// pause. If `leads` is false, waits only for the end of the current pause.
    pub(crate) fn turn_unless<T>(
        &self,
        given: impl Fn() -> Option<T>,
        leads: bool,
    ) -> Result<Result<Turn<'_>, Option<T>>> {
        loop {
            let last = self.last.try_lock_for(TURN_LOOKS_EVERY);
            match (given(), last) {
                (None, Some(last)) if leads => return self.rest(last).map(Ok),
                (None, None) => {}
                (given, _) => return Ok(Err(given)),
            }
        }
    }

    fn rest<'a>(&self, last: MutexGuard<'a, Option<Rest>>) -> Result<Turn<'a>> {
        if let Some(rest) = &*last {
            let left = rest.until.saturating_duration_since(Instant::now());
            match &rest.failure {
                Some(failure) if !left.is_zero() => return Err(failure.clone().into_error()),
                Some(_) | None => thread::sleep(left),
            }
        }
        Ok(Turn {
            limit: self.limit,
            last,
        })
    }
}

/// The exclusive right to run the next pause.
pub(crate) struct Turn<'a> {
    limit: Duration,
    last: MutexGuard<'a, Option<Rest>>,
}

impl Turn<'_> {
    /// Runs `work` as the dry run of a pause, and passes it the time limit. After a failure, no
    /// pause begins, and the next dry run waits for a cooldown too.
    pub(crate) fn rehearse(&mut self, work: impl FnOnce(Duration) -> Result<()>) -> Result<()> {
        let began = Instant::now();
        let outcome = work(self.limit.mul_f32(REHEARSED_SHARE)).context(NoMoment::Refused);
        if let Err(error) = &outcome {
            *self.last = Some(Rest {
                until: Instant::now() + began.elapsed() * REST_FACTOR,
                failure: Some(Failure::of(error)),
                failures: self.last.as_ref().map_or(0, |rest| rest.failures),
            });
        }
        outcome
    }

    /// Runs `work` while the application is stopped. Fails unless it was stopped all the time.
    pub(crate) fn during<T>(
        &mut self,
        store: &Path,
        work: impl FnOnce(&Pause) -> Result<T>,
    ) -> Result<T> {
        let pause = Pause {
            began: Instant::now(),
            limit: self.limit,
        };
        let outcome = stop(store, &pause).and_then(|_locks| {
            let result = work(&pause)?;
            pause.check()?;
            Ok(result)
        });
        crate::base::pace::add_pause(pause.began.elapsed());
        let outcome = outcome.context(NoMoment::Pause);
        let earlier = self.last.as_ref().map_or(0, |rest| rest.failures);
        let (factor, failures) = match outcome {
            Ok(_) => (REST_FACTOR, 0),
            Err(_) => (
                REST_FACTORS_WHILE_FAILING[earlier.min(REST_FACTORS_WHILE_FAILING.len() - 1)],
                earlier + 1,
            ),
        };
        *self.last = Some(Rest {
            until: Instant::now() + pause.began.elapsed().min(self.limit) * factor,
            failure: outcome.as_ref().err().map(Failure::of),
            failures,
        });
        outcome
    }
}

/// Requests a pause, and waits until all fences have stopped their pods. The application stays
/// stopped until the returned files are closed.
fn stop(store: &Path, pause: &Pause) -> Result<[File; 2]> {
    let (running, request) = (open(store, RUNNING)?, open(store, REQUEST)?);
    let token: Token = random()?;
    request.write_all_at(&token, 0)?;
    for file in [&request, &running] {
        loop {
            match file.try_lock() {
                Ok(()) => break,
                Err(fs::TryLockError::WouldBlock) => {
                    pause.check().context("a process did not stop")?;
                }
                Err(fs::TryLockError::Error(error)) => {
                    return Err(error).context("a pause needs a store whose file system has locks");
                }
            }
            thread::sleep(MOVER_LOOKS_EVERY);
        }
    }
    Ok([running, request])
}
