//! The adapter from the files of a repository, local or remote, to rustic.

use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use rustic_core::{
    BytesList, ErrorKind, FileType, Id, ReadBackend, Repository, RepositoryBackends,
    RepositoryOptions, RusticError, RusticResult, WriteBackend,
};

use crate::{base::problem::of_rustic, wire::protocol::Range};

/// The files of a restic repository.
pub(crate) trait Files: Send + Sync + 'static {
    fn list(&self, kind: FileType) -> Result<Vec<(Id, u32)>>;
    fn read(&self, kind: FileType, id: &Id, range: Option<Range>) -> Result<Vec<u8>>;
    fn write(&self, kind: FileType, id: &Id, content: &[Bytes]) -> Result<()>;
    fn remove(&self, kind: FileType, id: &Id) -> Result<()>;
}

/// Returns an unopened rustic repository on `files`, with rustic's cache disabled.
pub(crate) fn repository(files: impl Files) -> Result<Repository<()>> {
    let backends = RepositoryBackends::new(Arc::new(Backend(files)), None);
    Repository::new(&RepositoryOptions::default().no_cache(true), &backends).map_err(of_rustic)
}

pub(crate) fn to_rustic<T>(result: Result<T>) -> RusticResult<T> {
    result.map_err(|error| RusticError::new(ErrorKind::Backend, format!("{error:#}")))
}

struct Backend<F>(F);

impl<F: Files> ReadBackend for Backend<F> {
    fn location(&self) -> String {
        "store".to_owned()
    }

    fn list_with_size(&self, kind: FileType) -> RusticResult<Vec<(Id, u32)>> {
        to_rustic(self.0.list(kind))
    }

    fn read_full(&self, kind: FileType, id: &Id) -> RusticResult<Bytes> {
        to_rustic(self.0.read(kind, id, None)).map(Bytes::from)
    }

    fn read_partial(
        &self,
        kind: FileType,
        id: &Id,
        _cacheable: bool,
        offset: u32,
        length: u32,
    ) -> RusticResult<Bytes> {
        to_rustic(self.0.read(kind, id, Some(Range { offset, length }))).map(Bytes::from)
    }

    fn warmup_path(&self, _kind: FileType, _id: &Id) -> String {
        String::new()
    }
}

impl<F: Files> WriteBackend for Backend<F> {
    fn write_bytes(
        &self,
        kind: FileType,
        id: &Id,
        _cacheable: bool,
        content: BytesList,
    ) -> RusticResult<()> {
        to_rustic(self.0.write(kind, id, content.slice()))
    }

    fn remove(&self, kind: FileType, id: &Id, _cacheable: bool) -> RusticResult<()> {
        to_rustic(self.0.remove(kind, id))
    }
}
