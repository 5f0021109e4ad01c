//! A primary: it backs its volumes up into the repository of each follower that asks.

use std::{
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    slice,
    sync::Arc,
    thread,
};

use anyhow::{Context, Result, anyhow, ensure};
use parking_lot::Mutex;
use rustic_core::{BackupOptions, Credentials, Id, ParentOptions, repofile::SnapshotFile};

use crate::{
    Paths, backend,
    gaps::Gaps,
    handshake,
    link::Link,
    net::{self, Slots},
    problem::{self, of_rustic},
    protocol::{Call, Request},
    remote::{REPLY_PATIENCE, Remote},
    scan::{Scan, Scanned},
    source::{Finished, Source},
    volume,
};

/// The followers that are served at once. Each takes the memory of several packs.
const MAX_FOLLOWERS: usize = 10;
/// The connections at once: the followers, and room for peers that never finish a handshake.
const MAX_CONNECTIONS: usize = 64;
/// The passes of one copy while files change or move under it. A further pass reads only the changed files.
const MAX_PASSES: usize = 4;

/// A primary that serves followers until the process ends.
pub struct Primary {
    address: SocketAddr,
    paths: Paths,
    source: Arc<Mutex<Source>>,
}

impl Primary {
    /// Finishes an interrupted restore, takes over the volumes, and serves followers in the background. Fails for volumes that were
    /// replaced by empty, older or other volumes.
    pub fn start(paths: Paths, listen: SocketAddr) -> Result<Self> {
        let source = Arc::new(Mutex::new(Source::take_over(&paths)?));
        let listener =
            TcpListener::bind(listen).with_context(|| format!("cannot listen on {listen}"))?;
        let primary = Self {
            address: listener.local_addr()?,
            paths: paths.clone(),
            source: source.clone(),
        };
        let followers = Slots::new(MAX_FOLLOWERS);
        let handle = move |stream| {
            if let Err(error) = serve(stream, &paths, &source, &followers) {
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

    /// Fails while a volume is not the volume that it took over, unless the owner has accepted the replacement.
    pub(crate) fn check(&self) -> Result<()> {
        let mut source = self.source.lock();
        if source.check().is_err() {
            *source = Source::take_over(&self.paths)?;
        }
        Ok(())
    }
}

fn serve(
    stream: TcpStream,
    paths: &Paths,
    source: &Mutex<Source>,
    followers: &Slots,
) -> Result<()> {
    let session = handshake::as_primary(&stream, &handshake::read_secret(&paths.secret_file)?)?;
    let link = Arc::new(Link::new(stream, session)?);
    let outcome = match followers.take() {
        Some(_slot) => problem::contain(|| back_up(&link, &paths.volumes, source)),
        None => Err(anyhow!("it serves {MAX_FOLLOWERS} followers already")),
    };
    let sent = match &outcome {
        Ok((complete, gaps)) => link.send(complete, &[serde_json::to_vec(gaps)?.into()]),
        Err(error) => {
            let reason = problem::message(error);
            link.send(&Call::Failed { reason }, &[])
        }
    };
    link.linger();
    outcome.and(sent)
}

fn back_up(link: &Arc<Link>, volumes: &Path, source: &Mutex<Source>) -> Result<(Call, Gaps)> {
    let (offered, number) = source.lock().begin()?;
    let dataset = offered.dataset;
    let offer = Call::Offer {
        dataset,
        position: Some(offered),
    };
    link.send(&offer, &[])?;
    let (request, _) = link
        .receive::<Request>(REPLY_PATIENCE)
        .context("the follower requested no copy")?;
    let reads_all = request.is_last && volume::hides_mapped_writes(volumes)?;
    let parent = request.parent.filter(|_| !reads_all);
    let (mut snapshot, mut scanned) = pass(link, volumes, &request, parent)?;
    for _ in 1..MAX_PASSES {
        if scanned.gaps.is_busy {
            (snapshot, scanned) = pass(link, volumes, &request, Some(*snapshot.id))?;
        }
    }
    let gaps = scanned.gaps;
    ensure!(
        gaps.is_empty() || request.keeps_gaps && !request.is_last,
        "{gaps}"
    );
    let is_exact = gaps.is_empty() && (request.is_last || scanned.was_quiet);
    let position = source.lock().finish(&Finished {
        number,
        tree: snapshot.tree,
        last_write: is_exact.then_some(scanned.newest),
    })?;
    ensure!(
        position.dataset == dataset,
        "the volumes were replaced during the copy"
    );
    let complete = Call::Complete {
        snapshot: *snapshot.id,
        position: Some(position),
    };
    Ok((complete, gaps))
}

/// Backs the volumes up once. It reads the files that differ from `parent`.
fn pass(
    link: &Arc<Link>,
    volumes: &Path,
    request: &Request,
    parent: Option<Id>,
) -> Result<(SnapshotFile, Scanned)> {
    let repository = backend::repository(Remote::new(link.clone()))?
        .open(&Credentials::Masterkey(request.key.clone()))
        .and_then(rustic_core::Repository::to_indexed_ids)
        .map_err(of_rustic)?;
    let parents: Vec<_> = parent.iter().map(|id| id.to_hex().to_string()).collect();
    let parent = ParentOptions::default()
        .parents(parents)
        .force(parent.is_none())
        // rustic_core 0.13 compares inode numbers only with this option set. They tell swapped directories apart.
        .ignore_inode(true);
    let options = BackupOptions::default().no_scan(true).parent_opts(parent);
    let scan = Scan::new(volumes, link.clone());
    let snapshot = repository.archive(
        &options,
        &scan,
        SnapshotFile::default(),
        slice::from_ref(&volumes.to_owned()),
    );
    let scanned = scan.finish()?;
    Ok((snapshot.map_err(of_rustic)?, scanned))
}
