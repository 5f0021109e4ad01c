//! A copy from a `VolumeSnapshot` (`data.consistency: Snapshot`).
//!
//! The primary publishes an order for each follower's request. The operator takes a snapshot,
//! starts a [`reader`] on a claim restored from the snapshot, and answers with the reader's
//! address. The primary then relays the calls between the reader and the follower. With several
//! claims, the application is paused until the operator reports that the storage has cut all
//! snapshots, which fixes their content.

pub(crate) mod reader;

use std::{
    collections::BTreeMap,
    fs::File,
    net::SocketAddr,
    path::Path,
    thread,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use parking_lot::{Condvar, Mutex};
use serde::{Deserialize, Serialize};

use self::reader::{Outcome, Task};
use crate::{
    Paths,
    backup::remote::REPLY_PATIENCE,
    base::{identity::Position, problem::NoMoment},
    files::volume,
    follower::transfer::CALL_PATIENCE,
    wire::{
        handshake,
        link::Link,
        net,
        protocol::{Call, Reply, Request},
    },
};

/// The time from the start of a reader's container until it listens.
const LISTENS_WITHIN: Duration = Duration::from_secs(20);
/// The time between two checks whether the follower still waits.
const CHECK_EVERY: Duration = Duration::from_secs(1);
const DIAL_EVERY: Duration = Duration::from_millis(100);

/// An entry of the answer to `GET /snapshots`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SnapshotOrder {
    /// A random number for the names of the order's objects.
    pub id: u32,
    /// The time since the follower's request.
    pub age: Duration,
    /// Whether the operator has answered the order. The reader of an answered order must keep
    /// running.
    pub is_answered: bool,
}

/// The body of `POST /snapshots?id=ID`, on one line: the address of the reader, or the reason why
/// there is no reader. The body `null` says only that the snapshots are cut.
pub type SnapshotAnswer = Result<SocketAddr, String>;

/// The orders of a primary. Each follower has at most one order.
#[derive(Default)]
pub(crate) struct Snapshots {
    orders: Mutex<BTreeMap<u32, Listed>>,
    answered: Condvar,
}

struct Listed {
    since: Instant,
    /// Whether the storage has cut the order's snapshots, so that their content is fixed.
    is_cut: bool,
    answer: Option<SnapshotAnswer>,
}

/// A pending order for snapshots. Dropping it lets the operator delete the order's Kubernetes
/// objects.
pub(crate) struct Order<'a> {
    snapshots: &'a Snapshots,
    id: u32,
    /// The snapshots have all writes before this time.
    synced: SystemTime,
}

impl Drop for Order<'_> {
    fn drop(&mut self) {
        self.snapshots.orders.lock().remove(&self.id);
    }
}

impl Snapshots {
    pub(crate) fn orders(&self) -> Vec<SnapshotOrder> {
        let orders = self.orders.lock();
        let listed = orders.iter().map(|(id, listed)| SnapshotOrder {
            id: *id,
            age: listed.since.elapsed(),
            is_answered: listed.answer.is_some(),
        });
        listed.collect()
    }

    /// Notes that the order's snapshots are cut, with the answer if there is one yet.
    pub(crate) fn answer(&self, id: u32, answer: Option<SnapshotAnswer>) {
        if let Some(listed) = self.orders.lock().get_mut(&id) {
            listed.is_cut = true;
            listed.answer = listed.answer.take().or(answer);
        }
        self.answered.notify_all();
    }

    /// Asks the operator for snapshots of the volumes as they are now.
    pub(crate) fn order(&self, paths: &Paths) -> Result<Order<'_>> {
        let synced = SystemTime::now();
        sync(&paths.volumes).context(NoMoment::Snapshot)?;
        let id = u32::from_ne_bytes(handshake::random()?);
        let listed = Listed {
            since: Instant::now(),
            is_cut: false,
            answer: None,
        };
        self.orders.lock().insert(id, listed);
        Ok(Order {
            snapshots: self,
            id,
            synced,
        })
    }
}

impl Order<'_> {
    /// Waits until the snapshots are cut, or have failed. An error from `go_on` aborts the wait.
    pub(crate) fn await_cut(&self, go_on: impl Fn() -> Result<()>) -> Result<()> {
        let cut = self.wait(|listed| listed.is_cut.then_some(()), go_on);
        cut.context("the storage has not cut the snapshots; use `data.consistency: Paused` if it is always this slow")
    }

    /// Makes the copy that `follower` has requested, by relaying between the follower and the
    /// reader of the snapshots.
    pub(crate) fn copy(
        &self,
        paths: &Paths,
        follower: &Link,
        request: Request,
        position: Position,
    ) -> Result<Outcome> {
        // The follower ends this wait after `CALL_PATIENCE`.
        let go_on = || {
            ensure!(!follower.is_broken(), "the follower is gone");
            Ok(())
        };
        let address = self
            .wait(|listed| listed.answer.clone(), go_on)
            .and_then(|answer| answer.map_err(|cause| anyhow!(cause)))
            .context(NoMoment::Snapshot)?;
        let reader = connect(address, paths)
            .context("the reader's pod is unreachable; check the NetworkPolicies")
            .context(NoMoment::Snapshot)?;
        let task = Task {
            request,
            position,
            synced: self.synced,
        };
        reader.send(&task, &[])?;
        relay(&reader, follower)
    }

    fn wait<T>(
        &self,
        result: impl Fn(&Listed) -> Option<T>,
        go_on: impl Fn() -> Result<()>,
    ) -> Result<T> {
        let mut orders = self.snapshots.orders.lock();
        loop {
            if let Some(result) = orders.get(&self.id).and_then(&result) {
                return Ok(result);
            }
            go_on()?;
            self.snapshots.answered.wait_for(&mut orders, CHECK_EVERY);
        }
    }
}

/// Syncs the volumes, because the snapshot of a block device lacks the writes that are only in the
/// node's page cache.
fn sync(volumes: &Path) -> Result<()> {
    for volume in volume::list(volumes)? {
        rustix::fs::syncfs(File::open(volumes.join(volume.name))?)?;
    }
    Ok(())
}

fn connect(address: SocketAddr, paths: &Paths) -> Result<Link> {
    let began = Instant::now();
    let stream = loop {
        match net::dial(&address.to_string()) {
            Err(_) if began.elapsed() < LISTENS_WITHIN => thread::sleep(DIAL_EVERY),
            dialed => break dialed?,
        }
    };
    let secret = handshake::read_secret(&paths.secret_file)?;
    let session = handshake::as_follower(&stream, &secret)?;
    Link::new(stream, session)
}

fn relay(reader: &Link, follower: &Link) -> Result<Outcome> {
    loop {
        let (call, body) = reader.receive(CALL_PATIENCE).context(NoMoment::Snapshot)?;
        match call {
            Call::List { .. } | Call::Read { .. } | Call::Write { .. } => {
                follower.send(&call, &[body.into()])?;
                let (reply, body) = follower.receive::<Reply>(REPLY_PATIENCE)?;
                reader.send(&reply, &[body.into()])?;
            }
            Call::Complete { .. } => return Ok(serde_json::from_slice(&body)?),
            Call::Failed(sent) => return Err(sent.into_error().context(NoMoment::Snapshot)),
            Call::Offer { .. } => bail!("the reader's address leads to a primary"),
        }
    }
}
