//! A follower lends its newest copy to a rehearsal, whose pod restores it into new volumes. The
//! follower goes on copying meanwhile.
//!
//! The operator first asks each mover of the member to pin its copy, and compares the times of the
//! copies. So all volumes are from the same point in time.

use std::{
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use rustic_core::{Credentials, Id, repofile::MasterKey};
use serde::{Deserialize, Serialize};

use crate::{
    Paths,
    backup::remote::{REPLY_PATIENCE, Remote},
    base::{
        gaps::Gaps,
        problem::{self, damaged, of_rustic},
    },
    files::volume,
    follower::restore::restore,
    listen,
    store::{
        self,
        backend::{self, Files},
        local::Local,
        state::{self, Received},
    },
    wire::{
        handshake,
        link::Link,
        net,
        protocol::{Call, Reply},
    },
};

/// A pin expires after this time without a read. The rehearsal needs the time to provision and
/// attach new volumes.
const PINNED_FOR: Duration = Duration::from_mins(10);

/// The maximum number of open connections. A rehearsal has one pod for each mover, and
/// unauthenticated peers must not exhaust the threads.
const MAX_CONNECTIONS: usize = 8;

/// The lender's first message. The borrower then calls the repository, as a primary does.
#[derive(Serialize, Deserialize)]
struct Loan {
    key: MasterKey,
    snapshot: Id,
    as_of_ms: u128,
}

fn millis(time: SystemTime) -> u128 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |since| since.as_millis())
}

/// The pinned copy, which a prune must not remove, with the time of its last use.
#[derive(Default)]
pub(crate) struct Pin(Mutex<Option<(Received, Instant)>>);

impl Pin {
    /// Returns a guard that allows a prune, or `None` while a copy is pinned. No copy can be pinned
    /// while the guard is held.
    pub(crate) fn lock_if_unused(&self) -> Option<MutexGuard<'_, Option<(Received, Instant)>>> {
        let mut pinned = self.0.lock();
        pinned.take_if(|(_, used)| used.elapsed() > PINNED_FOR);
        pinned.is_none().then_some(pinned)
    }

    fn renew(&self) -> Result<Received> {
        let mut pinned = self.0.lock();
        let (copy, used) = pinned.as_mut().context("the follower has lent no copy")?;
        *used = Instant::now();
        Ok(*copy)
    }
}

pub(crate) struct Lender {
    pin: Arc<Pin>,
    paths: Paths,
    /// The address that the lender binds at the first loan; `None` once it listens.
    address: Mutex<Option<SocketAddr>>,
}

impl Lender {
    pub(crate) fn new(pin: Arc<Pin>, paths: Paths, address: SocketAddr) -> Arc<Self> {
        Arc::new(Self {
            pin,
            paths,
            address: Mutex::new(Some(address)),
        })
    }

    /// Pins the newest whole copy, and returns its time in milliseconds since 1970.
    pub(crate) fn pin_newest(self: &Arc<Self>) -> Result<u128> {
        let mut address = self.address.lock();
        if let Some(wanted) = *address {
            let (listener, lender) = (TcpListener::bind(listen::available(wanted))?, self.clone());
            let handle = move |stream| {
                if let Err(error) = lender.lend(stream) {
                    tracing::warn!(
                        error = problem::message(&error),
                        "cannot lend the copy to a rehearsal"
                    );
                }
            };
            thread::Builder::new().spawn(move || net::serve(&listener, MAX_CONNECTIONS, handle))?;
            *address = None;
        }
        let mut pinned = self
            .pin
            .0
            .try_lock()
            .context("the follower prunes its store")?;
        let copy = state::load(&self.paths.store)?
            .whole()
            .context("the follower has no whole copy")?;
        *pinned = Some((copy, Instant::now()));
        Ok(millis(copy.as_of))
    }

    fn lend(&self, stream: TcpStream) -> Result<()> {
        let secret = handshake::read_secret(&self.paths.secret_file)?;
        let session = handshake::as_primary(&stream, &secret)?;
        let link = Link::new(stream, session)?;
        let (copy, files) = (
            self.pin.renew()?,
            Local(self.paths.store.join(store::REPOSITORY)),
        );
        let loan = Loan {
            key: store::open_existing(files.clone())?.key(),
            snapshot: copy.snapshot,
            as_of_ms: millis(copy.as_of),
        };
        link.send(&loan, &[])?;
        let served = self.answer_reads(&link, &files);
        self.pin.0.lock().take_if(|(pinned, _)| *pinned == copy);
        served
    }

    fn answer_reads(&self, link: &Link, files: &Local) -> Result<()> {
        loop {
            let answer = match link.receive(PINNED_FOR)?.0 {
                Call::List { kind } => files
                    .list(kind)
                    .and_then(|list| Ok(serde_json::to_vec(&list)?)),
                Call::Read { kind, id, range } => files.read(kind, &id, range),
                Call::Complete { .. } => return Ok(()),
                Call::Offer { .. } | Call::Write { .. } | Call::Failed(_) => {
                    bail!("a rehearsal may only read")
                }
            };
            self.pin.renew()?;
            let (reply, body): (Reply, _) = match answer {
                Ok(body) => (Ok(()), Bytes::from(body)),
                Err(error) => (Err(problem::message(&error)), Bytes::new()),
            };
            link.send(&reply, &[body])?;
        }
    }
}

/// Restores a pinned copy from the follower at `source` into the empty volumes. The copy must have
/// the time `as_of_ms`.
pub fn borrow_copy(paths: &Paths, source: &str, as_of_ms: u128) -> Result<()> {
    ensure_unused(&paths.volumes)?;
    let secret = handshake::read_secret(&paths.secret_file)?;
    let stream = dial_patiently(source)?;
    let session = handshake::as_follower(&stream, &secret)?;
    let link = Arc::new(Link::new(stream, session)?);
    let (loan, _): (Loan, _) = link.receive(REPLY_PATIENCE)?;
    ensure!(
        loan.as_of_ms == as_of_ms,
        "the follower has lent another copy meanwhile"
    );
    let repository =
        backend::repository(Remote::new(link.clone()))?.open(&Credentials::Masterkey(loan.key));
    let repository = repository
        .map_err(of_rustic)?
        .to_indexed()
        .map_err(damaged)?;
    let gaps = problem::contain(|| {
        restore(
            &repository,
            loan.snapshot,
            None,
            &paths.volumes,
            &Gaps::default(),
        )
    })?;
    ensure!(gaps.is_empty(), "{gaps}");
    link.send(
        &Call::Complete {
            snapshot: loan.snapshot,
            position: None,
            spent: Duration::ZERO,
        },
        &[],
    )?;
    link.linger();
    Ok(())
}

/// Fails if a volume has files or a marker. A new claim may be bound to a used static volume, or to
/// the follower's own directory if the storage class derives the path from the claim's name.
fn ensure_unused(volumes: &Path) -> Result<()> {
    for volume in volume::list(volumes)? {
        ensure!(
            volume.marker.is_none() && volume.is_empty()?,
            "the new claim '{}' has a used volume, which a rehearsal never overwrites: use a StorageClass that makes an empty volume for each claim",
            volume.name.display()
        );
    }
    Ok(())
}

/// Dials `source` with retries, because the enforcement of `NetworkPolicies` admits a new pod only
/// after a short delay.
fn dial_patiently(source: &str) -> Result<TcpStream> {
    let began = Instant::now();
    loop {
        match net::dial(source) {
            Err(_) if began.elapsed() < Duration::from_secs(30) => {
                thread::sleep(Duration::from_millis(500));
            }
            dialled => {
                return dialled.context("cannot reach the follower's mover: let its NetworkPolicies admit the rehearsal's namespace");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_rehearsal_restores_only_into_volumes_without_files() {
        let volumes = tempfile::tempdir().unwrap();
        fs::create_dir_all(volumes.path().join("data/lost+found")).unwrap();
        let takes_new = ensure_unused(volumes.path()).is_ok();
        fs::write(volumes.path().join("data/orders"), "1").unwrap();
        assert_eq!(
            (takes_new, ensure_unused(volumes.path()).is_ok()),
            (true, false)
        );
    }
}
