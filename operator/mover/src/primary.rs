//! A primary: it backs its volumes up into the repository of each follower that asks.

pub(crate) mod capture;
pub(crate) mod gathering;
pub(crate) mod pause;
pub(crate) mod snapshot;
pub(crate) mod source;

use std::{
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, anyhow, ensure};
use parking_lot::Mutex;
use rustic_core::{Id, ReadSource, TreeId, repofile::SnapshotFile};

use self::{
    gathering::SharedPause,
    pause::Pause,
    snapshot::Snapshots,
    source::{Finished, Source},
};
use crate::{
    Paths,
    backup::{
        at_rest::AtRest,
        moment::SecondPass,
        remote::{self, REPLY_PATIENCE},
        reuse::{Baselines, Reuse},
        scan::{Scan, Scanned},
    },
    base::{gaps::Gaps, identity::Position, orders, pace, problem},
    files::{fingerprints::Fingerprints, volume},
    follower::siblings::{RoundParticipant, Siblings},
    store::{archive, state::RoundStep},
    wire::{
        handshake,
        link::Link,
        net::{self, Slots},
        protocol::{Call, Request},
    },
};

/// The maximum number of followers that are served at once. Each follower takes the memory of
/// several packs.
const MAX_FOLLOWERS: usize = 10;
/// The maximum number of open connections: the followers, and room for peers that never finish a
/// handshake.
const MAX_CONNECTIONS: usize = 64;
/// The maximum number of passes for one copy while files keep changing or moving. Each further pass
/// reads only the changed files.
const MAX_PASSES: usize = 4;
/// If a first pass is shorter than this time, a pause can capture the files that changed during the
/// pass.
const SHORT_PASS: Duration = Duration::from_secs(30);
/// If a directory has more entries than this number, the primary serves one follower at a time. A
/// pass holds up to 1.7 KB for each entry of a directory.
const LARGE_DIRECTORY: usize = 50_000;
/// The timeout for the lock `Served::turn`, so that a slow follower does not block the copies for
/// the other followers.
const TURN_PATIENCE: Duration = Duration::from_mins(2);

/// A primary that serves followers until the process ends.
pub struct Primary {
    address: SocketAddr,
    served: Arc<Served>,
}

/// The state that the threads of all followers share.
struct Served {
    paths: Paths,
    source: Mutex<Source>,
    gathering: SharedPause,
    baselines: Mutex<Baselines>,
    /// Held by the pass that reads a large directory.
    turn: Mutex<()>,
    /// `None` unless copies are made from snapshots.
    snapshots: Option<Arc<Snapshots>>,
    siblings: Option<Arc<Siblings>>,
}

impl Primary {
    /// Finishes an interrupted restore, takes over the volumes, and serves followers in the
    /// background. Fails for volumes that were replaced by empty, older or other volumes.
    pub fn start(paths: Paths, listen: SocketAddr) -> Result<Self> {
        Self::start_with(paths, listen, None, None, pause::MAX_PAUSE)
    }

    pub(crate) fn start_with(
        paths: Paths,
        listen: SocketAddr,
        snapshots: Option<Arc<Snapshots>>,
        siblings: Option<Arc<Siblings>>,
        max_pause: Duration,
    ) -> Result<Self> {
        let served = Arc::new(Served {
            source: Mutex::new(Source::take_over(&paths, siblings.as_deref())?),
            gathering: SharedPause::new(&paths, max_pause),
            baselines: Mutex::default(),
            turn: Mutex::default(),
            snapshots,
            siblings,
            paths,
        });
        // Ignore an error here: if the lock files are missing, the next pause reports the cause.
        _ = pause::prepare(&served.paths.store);
        let listener = TcpListener::bind(crate::listen::available(listen))
            .with_context(|| format!("cannot listen on {listen}"))?;
        let primary = Self {
            address: listener.local_addr()?,
            served: served.clone(),
        };
        let followers = Slots::new(MAX_FOLLOWERS);
        let handle = move |stream| {
            if let Err(error) = serve(stream, &served, &followers) {
                tracing::warn!(error = problem::message(&error), "cannot serve a follower");
            }
        };
        thread::Builder::new().spawn(move || net::serve(&listener, MAX_CONNECTIONS, handle))?;
        Ok(primary)
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Fails if a volume was replaced since the primary took it over, unless the owner has accepted
    /// the replacement.
    pub(crate) fn check(&self) -> Result<()> {
        let mut source = self.served.source.lock();
        if source.check().is_err() {
            *source = Source::take_over(&self.served.paths, self.served.siblings.as_deref())?;
        }
        Ok(())
    }
}

fn serve(stream: TcpStream, served: &Served, followers: &Slots) -> Result<()> {
    let secret = handshake::read_secret(&served.paths.secret_file)?;
    let session = handshake::as_primary(&stream, &secret)?;
    if session.as_ref().is_some_and(|session| session.is_probe) {
        return Ok(());
    }
    let link = Arc::new(Link::new(stream, session)?);
    let outcome = match followers.take() {
        Some(_slot) => problem::contain(|| back_up(&link, served)),
        None => Err(anyhow!("it serves {MAX_FOLLOWERS} followers already")),
    };
    let sent = match &outcome {
        Ok((complete, gaps)) => link.send(complete, &[serde_json::to_vec(gaps)?.into()]),
        Err(error) => link.send(&Call::Failed(problem::Failure::of(error)), &[]),
    };
    link.linger();
    outcome.and(sent)
}

fn back_up(link: &Arc<Link>, served: &Served) -> Result<(Call, Gaps)> {
    let (offered, number) = served.source.lock().begin()?;
    let dataset = offered.dataset;
    let offer = Call::Offer {
        dataset,
        position: Some(offered.clone()),
    };
    link.send(&offer, &[])?;
    let (request, _) = link
        .receive::<Request>(REPLY_PATIENCE)
        .context("the follower requested no copy")?;
    let copy = Copying {
        link,
        request: &request,
        served,
    };
    let made = match served.siblings.as_deref().zip(request.round) {
        Some((siblings, round)) => {
            let made =
                problem::contain(|| copy.make(RoundParticipant::begin(siblings, round)?, offered));
            made.inspect_err(|error| siblings.fail(round, error))?
        }
        None => copy.make(RoundParticipant::default(), offered)?,
    };
    let gaps = made.gaps;
    ensure!(
        gaps.is_empty() || request.keeps_gaps && !request.is_last,
        "{gaps}"
    );
    let movers = served.siblings.as_deref().map(Siblings::with_data);
    let movers = movers.transpose()?.unwrap_or_default();
    let position = served.source.lock().finish(&Finished {
        movers,
        number,
        tree: made.tree,
        last_write: made.last_write.filter(|_| gaps.is_empty()),
    })?;
    ensure!(
        position.dataset == dataset,
        "the volumes were replaced during the copy"
    );
    let complete = Call::Complete {
        snapshot: made.snapshot,
        position: Some(position),
        spent: pace::spent(),
    };
    Ok((complete, gaps))
}

/// The context for making the copy that one follower has requested.
struct Copying<'a> {
    link: &'a Arc<Link>,
    request: &'a Request,
    served: &'a Served,
}

/// A snapshot in the follower's repository.
struct SentSnapshot {
    snapshot: Id,
    tree: TreeId,
    gaps: Gaps,
    /// The latest mtime in the copy, if every later write is certain to set a later mtime.
    last_write: Option<SystemTime>,
}

impl Copying<'_> {
    fn make(&self, mut part: RoundParticipant<'_>, position: Position) -> Result<SentSnapshot> {
        let Served {
            paths,
            snapshots,
            siblings,
            ..
        } = self.served;
        let (pauses, is_shared) = (
            orders::pauses(paths),
            siblings.as_ref().is_some_and(|it| it.is_shared),
        );
        match snapshots {
            // The application has ended before the last copy of a handover.
            _ if self.request.is_last => self.live(),
            // This mover cannot pause the writers of a shared set. It copies after the siblings
            // have captured, so its files are no older than the files of the other sets, which may
            // refer to them.
            _ if pauses && is_shared => {
                part.meet(RoundStep::Captured, || self.check_link())?;
                self.live()
            }
            Some(snapshots) => self.of_snapshots(snapshots, pauses.then_some(part), position),
            None if pauses => self.of_one_moment(part),
            None => self.live(),
        }
    }

    /// Runs `capture` in a pause that ends only once all siblings have captured too, so that all
    /// sets are copied at the same point in time.
    fn in_a_pause<T>(
        &self,
        mut part: RoundParticipant<'_>,
        capture: impl FnOnce(&Pause) -> Result<T>,
    ) -> Result<T> {
        part.meet(RoundStep::Sent, || self.check_link())?;
        part.await_first(|| self.check_link())?;
        let mut turn = self.served.gathering.pauses.turn()?;
        part.meet(RoundStep::Ready, || self.check_link())?;
        turn.during(&self.served.paths.store, |pause| {
            let captured = capture(pause)?;
            part.meet(RoundStep::Captured, || pause.check())?;
            Ok(captured)
        })
    }

    fn check_link(&self) -> Result<()> {
        ensure!(!self.link.is_broken(), "the follower is gone");
        Ok(())
    }

    fn live(&self) -> Result<SentSnapshot> {
        let is_last = self.request.is_last;
        let reads_all = is_last && volume::hides_mapped_writes(&self.served.paths.volumes)?;
        let (mut parent, mut passes) = (self.request.parent.filter(|_| !reads_all), 0);
        loop {
            let (scanned, snapshot) = self.send_changes(parent)?;
            (parent, passes) = (Some(*snapshot.id), passes + 1);
            if !(scanned.gaps.is_busy || scanned.has_lost_entry) || passes == MAX_PASSES {
                return Ok(SentSnapshot {
                    snapshot: *snapshot.id,
                    tree: snapshot.tree,
                    gaps: scanned.gaps,
                    last_write: (is_last || scanned.was_quiet).then_some(scanned.newest),
                });
            }
        }
    }

    /// Makes one pass that sends the directories that have changed since the snapshot `parent`.
    fn send_changes(&self, parent: Option<Id>) -> Result<(Scanned, SnapshotFile)> {
        let Served {
            paths,
            baselines,
            turn,
            ..
        } = self.served;
        let scan = self.scan();
        let fingerprints = Arc::new(Fingerprints::take(&paths.volumes));
        let is_large = fingerprints.most_entries > LARGE_DIRECTORY;
        let _turn = is_large.then(|| turn.try_lock_for(TURN_PATIENCE));
        let repository = Arc::new(remote::open(self.link, self.request)?);
        let baseline = parent.and_then(|parent| baselines.lock().take(parent));
        let scan = scan.reusing(baseline.map(|baseline| Reuse {
            repository: repository.clone(),
            baseline,
            fingerprints: fingerprints.clone(),
        }));
        let snapshot = archive(&repository, &scan, parent, &paths.volumes);
        let (scanned, snapshot) = (scan.finish()?, snapshot?);
        if scanned.gaps.is_empty() {
            baselines.lock().add(fingerprints.baseline(*snapshot.id));
        }
        Ok((scanned, snapshot))
    }

    fn of_one_moment(&self, part: RoundParticipant<'_>) -> Result<SentSnapshot> {
        let seat = self.served.gathering.enter(self.request.round);
        let (first, parent) = self.send_files_at_rest()?;
        let moment = seat.moment(first, part, &self.served.paths, || self.check_link())?;
        let scan = self.scan().with_gaps(moment.gaps.clone());
        let snapshot = self.send(
            &SecondPass {
                moment,
                scan: scan.clone(),
            },
            Some(parent),
        );
        let gaps = scan.gaps()?;
        ensure!(!gaps.is_busy, "{gaps}");
        let snapshot = snapshot?;
        Ok(SentSnapshot {
            snapshot: *snapshot.id,
            tree: snapshot.tree,
            gaps,
            last_write: None,
        })
    }

    /// Makes a copy from `VolumeSnapshot` objects. With a `part`, the snapshots are taken during a
    /// pause.
    fn of_snapshots(
        &self,
        snapshots: &Snapshots,
        part: Option<RoundParticipant<'_>>,
        position: Position,
    ) -> Result<SentSnapshot> {
        let paths = &self.served.paths;
        let order = match part {
            Some(part) => self.in_a_pause(part, |pause| {
                let order = snapshots.order(paths)?;
                order.await_cut(|| pause.check())?;
                Ok(order)
            })?,
            None => snapshots.order(paths)?,
        };
        let outcome = order.copy(paths, self.link, self.request.clone(), position)?;
        Ok(SentSnapshot {
            snapshot: outcome.snapshot,
            tree: outcome.tree,
            gaps: outcome.gaps,
            last_write: None,
        })
    }

    /// Runs the first pass of a paused copy. Repeats a long pass, because the pause has to spool
    /// every file that has changed since the pass began.
    fn send_files_at_rest(&self) -> Result<(AtRest, Id)> {
        let (mut parent, mut passes) = (self.request.parent, 0);
        loop {
            let (scan, began) = (self.scan(), Instant::now());
            let pass = AtRest::new(scan.clone(), self.served.gathering.busy_files());
            let snapshot = self.send(&pass, parent);
            let snapshot = *scan.gaps().and(snapshot)?.id;
            (parent, passes) = (Some(snapshot), passes + 1);
            if began.elapsed() < SHORT_PASS || passes == MAX_PASSES {
                return Ok((pass, snapshot));
            }
        }
    }

    fn scan(&self) -> Scan {
        Scan::new(&self.served.paths.volumes, Some(self.link.clone()))
    }

    fn send<S>(&self, files: &S, parent: Option<Id>) -> Result<SnapshotFile>
    where
        S: ReadSource<Open: Send, Iter: Send> + 'static,
    {
        let volumes = &self.served.paths.volumes;
        remote::send(self.link, self.request, files, parent, volumes)
    }
}
