//! A primary: it backs its volumes up into the repository of each follower that asks.

use std::{
    net::{SocketAddr, TcpListener, TcpStream},
    slice,
    sync::Arc,
    thread,
};

use anyhow::{Context, Result, anyhow};
use rustic_core::{BackupOptions, Credentials, Id, ParentOptions, repofile::SnapshotFile};

use crate::{
    Paths, apply, backend, handshake,
    link::Link,
    net::{self, Slots},
    problem::{self, of_rustic},
    protocol::{Call, Request},
    remote::{REPLY_PATIENCE, Remote},
    scan::Scan,
    store::Store,
};

/// The followers that are served at once. Each takes the memory of several packs.
const MAX_FOLLOWERS: usize = 10;
/// The connections at once: the followers, and room for peers that never finish a handshake.
const MAX_CONNECTIONS: usize = 64;

/// A primary that serves followers until the process ends.
pub struct Primary {
    address: SocketAddr,
}

impl Primary {
    /// Finishes an interrupted restore, takes over the volumes, and serves followers in the background.
    pub fn start(paths: Paths, listen: SocketAddr) -> Result<Self> {
        let dataset = promote(&paths)?;
        let listener =
            TcpListener::bind(listen).with_context(|| format!("cannot listen on {listen}"))?;
        let address = listener.local_addr()?;
        let followers = Slots::new(MAX_FOLLOWERS);
        let handle = move |stream| {
            if let Err(error) = serve(stream, &paths, dataset, &followers) {
                tracing::warn!(error = problem::message(&error), "cannot serve a follower");
            }
        };
        thread::Builder::new().spawn(move || net::serve(&listener, MAX_CONNECTIONS, handle))?;
        Ok(Self { address })
    }

    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Makes the volumes consistent and marks them as ahead of the store. Returns their dataset.
fn promote(paths: &Paths) -> Result<Id> {
    let mut store = Store::open(&paths.store)?;
    if let Err(error) = apply::resume(&mut store, &paths.volumes) {
        if store.state().pending.is_some() {
            return Err(error.context(
                "the volumes hold a partial copy; promote another cluster, or remove the cause",
            ));
        }
        tracing::warn!(
            error = problem::message(&error),
            "returned to the last good copy"
        );
    }
    let dataset = store.state().dataset.unwrap_or_else(Id::random);
    store.update(|state| {
        state.dataset = Some(dataset);
        state.good = None;
        state.ahead = true;
    })?;
    Ok(dataset)
}

fn serve(stream: TcpStream, paths: &Paths, dataset: Id, followers: &Slots) -> Result<()> {
    handshake::as_primary(&stream, &handshake::read_secret(&paths.secret_file)?)?;
    let link = Arc::new(Link::new(stream)?);
    let outcome = match followers.take() {
        Some(_slot) => problem::contain(|| back_up(&link, paths, dataset)),
        None => Err(anyhow!("it serves {MAX_FOLLOWERS} followers already")),
    };
    let last = match &outcome {
        Ok(snapshot) => Call::Complete {
            snapshot: *snapshot,
        },
        Err(error) => Call::Failed {
            reason: problem::message(error),
        },
    };
    let sent = link.send(&last, &[]);
    link.linger();
    outcome.and(sent)
}

fn back_up(link: &Arc<Link>, paths: &Paths, dataset: Id) -> Result<Id> {
    link.send(&Call::Offer { dataset }, &[])?;
    let (request, _) = link
        .receive::<Request>(REPLY_PATIENCE)
        .context("the follower requested no copy")?;
    let repository = backend::repository(Remote::new(link.clone()))?
        .open(&Credentials::Masterkey(request.key))
        .and_then(rustic_core::Repository::to_indexed_ids)
        .map_err(of_rustic)?;
    let parent = ParentOptions::default()
        .parents(
            request
                .parent
                .iter()
                .map(|id| id.to_hex().to_string())
                .collect::<Vec<_>>(),
        )
        .force(request.parent.is_none())
        // rustic_core 0.13 compares inode numbers only with this option set. They tell swapped directories apart.
        .ignore_inode(true);
    let options = BackupOptions::default().no_scan(true).parent_opts(parent);
    let scan = Scan::new(&paths.volumes, link.clone());
    let snapshot = repository.archive(
        &options,
        &scan,
        SnapshotFile::default(),
        slice::from_ref(&paths.volumes),
    );
    scan.check()?;
    Ok(*snapshot.map_err(of_rustic)?.id)
}
