//! The pod that mounts the claim of a snapshot, and backs it up through the primary.

use std::{
    net::{SocketAddr, TcpListener, TcpStream},
    sync::Arc,
    time::SystemTime,
};

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use rustic_core::{Id, ReadSource, ReadSourceEntry, RusticResult, TreeId};
use serde::{Deserialize, Serialize};

use crate::{
    Paths,
    backup::{
        remote::{self, REPLY_PATIENCE},
        scan::{Scan, Unread},
    },
    base::{
        gaps::Gaps,
        identity::{Position, name_hash},
        problem,
    },
    files::{reader::is_settled, volume},
    wire::{
        handshake,
        link::Link,
        net,
        protocol::{Call, Request},
    },
};

/// The maximum number of open connections: the primary, and room for peers that never finish a
/// handshake.
const MAX_CONNECTIONS: usize = 8;

/// The primary's message to a reader.
#[derive(Serialize, Deserialize)]
pub(super) struct Task {
    pub request: Request,
    /// The position of the volumes before the snapshot.
    pub position: Position,
    /// The snapshot has all writes before this time, by the clock of the volumes' node.
    pub synced: SystemTime,
}

/// The body of a reader's [`Call::Complete`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub snapshot: Id,
    pub tree: TreeId,
    pub gaps: Gaps,
}

/// Serves the primary with the volumes of a snapshot. It blocks, and returns only if it cannot
/// listen.
pub fn read_snapshot(paths: Paths, listen: SocketAddr) -> Result<()> {
    let listener = TcpListener::bind(crate::listen::available(listen))
        .with_context(|| format!("cannot listen on {listen}"))?;
    serve(paths, &listener);
    Ok(())
}

pub(crate) fn serve(paths: Paths, listener: &TcpListener) {
    net::serve(listener, MAX_CONNECTIONS, move |stream| {
        if let Err(error) = answer(stream, &paths) {
            tracing::warn!(error = problem::message(&error), "cannot serve the primary");
        }
    });
}

fn answer(stream: TcpStream, paths: &Paths) -> Result<()> {
    let secret = handshake::read_secret(&paths.secret_file)?;
    let session = handshake::as_primary(&stream, &secret)?;
    let link = Arc::new(Link::new(stream, session)?);
    let sent = match problem::contain(|| back_up(&link, paths)) {
        Ok(outcome) => {
            let complete = Call::Complete {
                snapshot: outcome.snapshot,
                position: None,
                spent: std::time::Duration::ZERO,
            };
            link.send(&complete, &[serde_json::to_vec(&outcome)?.into()])
        }
        Err(error) => link.send(&Call::Failed(problem::Failure::of(&error)), &[]),
    };
    link.linger();
    sent
}

fn back_up(link: &Arc<Link>, paths: &Paths) -> Result<Outcome> {
    let (task, _) = link.receive::<Task>(REPLY_PATIENCE)?;
    for volume in volume::list(&paths.volumes)? {
        // A provisioner without snapshot support creates an empty volume.
        ensure!(
            volume
                .marker
                .is_some_and(|marker| marker.position.continues(&task.position)),
            "the claim from the snapshot lacks the data; use a storage class that restores snapshots"
        );
    }
    let files = SnapshotSource {
        scan: Scan::new(&paths.volumes, Some(link.clone())),
        synced: task.synced.try_into()?,
    };
    let request = &task.request;
    let snapshot = remote::send(link, request, &files, request.parent, &paths.volumes);
    let (gaps, snapshot) = (files.scan.gaps()?, snapshot?);
    Ok(Outcome {
        snapshot: *snapshot.id,
        tree: snapshot.tree,
        gaps,
    })
}

/// A rustic source for the entries of a snapshot. It adjusts their metadata, so that the next
/// snapshot can be compared with them.
struct SnapshotSource {
    scan: Scan,
    synced: Timestamp,
}

impl ReadSource for SnapshotSource {
    type Open = Unread;
    type Iter = Box<dyn Iterator<Item = RusticResult<ReadSourceEntry<Unread>>> + Send>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Self::Iter {
        let synced = self.synced;
        Box::new(self.scan.entries().map(move |entry| {
            let mut entry = entry?;
            // Each snapshot has a different device id, which would change every directory of the
            // copy.
            let volume = entry.path.iter().next().unwrap_or_default();
            entry.node.meta.device_id = name_hash(volume).into();
            // After the sync, a file's ctime can reach the disk before its content. Recording a
            // different ctime makes the next copy read the file.
            if let Some(ctime) = &mut entry.node.meta.ctime
                && (*ctime > synced || !is_settled(*ctime, synced))
            {
                *ctime = Timestamp::now();
            }
            Ok(entry)
        }))
    }
}
