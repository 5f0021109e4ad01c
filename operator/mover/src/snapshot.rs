//! A copy from a `VolumeSnapshot` (`data.consistency: Snapshot`).
//!
//! The primary lists an order for each follower's request. The operator takes a snapshot, starts a [`reader`] on a claim from it, and
//! answers with the reader's address. The primary then relays the calls between the reader and the follower.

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
    Paths, handshake,
    identity::Position,
    link::Link,
    net,
    problem::NoMoment,
    protocol::{Call, Reply, Request},
    remote::REPLY_PATIENCE,
    transfer::CALL_PATIENCE,
    volume,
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
    /// Whether the order has a reader, which must stay.
    pub is_answered: bool,
}

/// The body of `POST /snapshots?id=ID`, on one line: the address of the reader, or the reason why there is no reader.
pub type SnapshotAnswer = Result<SocketAddr, String>;

/// The orders of a primary. Each follower has at most one order.
#[derive(Default)]
pub(crate) struct Snapshots {
    orders: Mutex<BTreeMap<u32, (Instant, Option<SnapshotAnswer>)>>,
    answered: Condvar,
}

/// Dropping an order lets the operator delete its objects.
struct Order<'a> {
    snapshots: &'a Snapshots,
    id: u32,
}

impl Drop for Order<'_> {
    fn drop(&mut self) {
        self.snapshots.orders.lock().remove(&self.id);
    }
}

impl Snapshots {
    pub(crate) fn orders(&self) -> Vec<SnapshotOrder> {
        let orders = self.orders.lock();
        let listed = orders.iter().map(|(id, (since, answer))| SnapshotOrder {
            id: *id,
            age: since.elapsed(),
            is_answered: answer.is_some(),
        });
        listed.collect()
    }

    pub(crate) fn answer(&self, id: u32, answer: SnapshotAnswer) {
        if let Some((_, slot)) = self.orders.lock().get_mut(&id) {
            slot.get_or_insert(answer);
        }
        self.answered.notify_all();
    }

    /// Has a reader of a new snapshot make the copy that `follower` has requested.
    pub(crate) fn copy(
        &self,
        paths: &Paths,
        follower: &Link,
        request: Request,
        position: Position,
    ) -> Result<Outcome> {
        let synced = SystemTime::now();
        sync(&paths.volumes).context(NoMoment::Snapshot)?;
        let order = Order {
            snapshots: self,
            id: u32::from_ne_bytes(handshake::random()?),
        };
        self.orders.lock().insert(order.id, (Instant::now(), None));
        let address = self
            .await_answer(order.id, follower)
            .context(NoMoment::Snapshot)?;
        let reader = connect(address, paths)
            .context("the reader's pod is unreachable; check the NetworkPolicies")
            .context(NoMoment::Snapshot)?;
        let task = Task {
            request,
            position,
            synced,
        };
        reader.send(&task, &[])?;
        relay(&reader, follower)
    }

    /// The follower ends this wait after [`CALL_PATIENCE`].
    fn await_answer(&self, id: u32, follower: &Link) -> Result<SocketAddr> {
        let mut orders = self.orders.lock();
        loop {
            if let Some((_, Some(answer))) = orders.get(&id) {
                return answer.clone().map_err(|cause| anyhow!(cause));
            }
            ensure!(!follower.is_broken(), "the follower is gone");
            self.answered.wait_for(&mut orders, CHECK_EVERY);
        }
    }
}

/// The snapshot of a block device lacks the writes that are only in the node's cache.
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
