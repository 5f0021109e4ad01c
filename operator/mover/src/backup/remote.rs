//! The follower's repository as the primary sees it.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use parking_lot::Mutex;
use rustic_core::{Credentials, FileType, Id, ReadSource, Repository, repofile::SnapshotFile};

use crate::{
    base::problem::of_rustic,
    store::{
        WritableRepository, archive,
        backend::{self, Files},
        cache,
    },
    wire::{
        link::Link,
        protocol::{Call, Range, Reply, Request},
    },
};

/// The timeout for the reply of a follower that still sends keepalives. It allows for a write and
/// an fsync on a stalling disk.
pub(crate) const REPLY_PATIENCE: Duration = Duration::from_mins(2);

/// Backs the `files` below `volumes` up into the repository of the follower that has sent
/// `request`.
pub(crate) fn send<S>(
    link: &Arc<Link>,
    request: &Request,
    files: &S,
    parent: Option<Id>,
    volumes: &Path,
) -> Result<SnapshotFile>
where
    S: ReadSource<Open: Send, Iter: Send> + 'static,
{
    archive(&open(link, request)?, files, parent, volumes)
}

/// Opens the repository of the follower that has sent `request`.
pub(crate) fn open(link: &Arc<Link>, request: &Request) -> Result<WritableRepository> {
    backend::repository(Remote {
        caches: true,
        ..Remote::new(link.clone())
    })?
    .open(&Credentials::Masterkey(request.key.clone()))
    .and_then(Repository::to_indexed_ids)
    .map_err(of_rustic)
}

pub(crate) struct Remote {
    link: Arc<Link>,
    /// Whether every call so far has received its reply. The lock gives each call exclusive use of
    /// the link until the reply arrives.
    in_step: Mutex<bool>,
    /// Whether reads of index files and packs are cached. It is set for a caller that reads only
    /// trees from the packs, and no file contents.
    caches: bool,
}

impl Remote {
    pub(crate) fn new(link: Arc<Link>) -> Self {
        Self {
            link,
            in_step: Mutex::new(true),
            caches: false,
        }
    }

    fn call(&self, call: &Call, body: &[Bytes]) -> Result<Vec<u8>> {
        let mut in_step = self.in_step.lock();
        if !std::mem::take(&mut *in_step) {
            bail!("an earlier call had no reply");
        }
        self.link.send(call, body)?;
        let (reply, body) = self.link.receive::<Reply>(REPLY_PATIENCE)?;
        *in_step = true;
        reply.map(|()| body).map_err(|reason| anyhow!(reason))
    }
}

impl Files for Remote {
    fn list(&self, kind: FileType) -> Result<Vec<(Id, u32)>> {
        Ok(serde_json::from_slice(
            &self.call(&Call::List { kind }, &[])?,
        )?)
    }

    fn read(&self, kind: FileType, id: &Id, range: Option<Range>) -> Result<Vec<u8>> {
        let is_cached = self.caches && matches!(kind, FileType::Index | FileType::Pack);
        if let Some(content) = is_cached.then(|| cache::get(id, range)).flatten() {
            return Ok(content);
        }
        let content = self.call(
            &Call::Read {
                kind,
                id: *id,
                range,
            },
            &[],
        )?;
        if is_cached {
            cache::put(id, range, &content);
        }
        Ok(content)
    }

    fn write(&self, kind: FileType, id: &Id, content: &[Bytes]) -> Result<()> {
        self.call(&Call::Write { kind, id: *id }, content).map(drop)
    }

    fn remove(&self, _kind: FileType, _id: &Id) -> Result<()> {
        bail!("a primary deletes nothing in a follower's repository")
    }
}
