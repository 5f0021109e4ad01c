//! A repository in a directory, in restic's layout.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use bytes::Bytes;
use ring::digest;
use rustic_core::{FileType, Id};

use crate::{
    base::disk,
    store::backend::Files,
    wire::{link::MAX_BODY_BYTES, protocol::Range},
};

/// The directory of files that are being written.
const DRAFTS: &str = "tmp";

#[derive(Clone)]
pub(crate) struct Local(pub PathBuf);

impl Local {
    pub(crate) fn path(&self, kind: FileType, id: &Id) -> PathBuf {
        let (place, name) = (self.0.join(kind.dirname()), id.to_hex());
        match kind {
            FileType::Config => place,
            FileType::Pack => place.join(&name[..2]).join(name),
            FileType::Index | FileType::Key | FileType::Snapshot => place.join(name),
        }
    }

    /// Removes the temporary files that a killed process left.
    pub(crate) fn clear_drafts(&self) -> io::Result<()> {
        entries(&self.0.join(DRAFTS))?
            .iter()
            .try_for_each(|entry| fs::remove_file(entry.path()))
    }
}

impl Files for Local {
    fn list(&self, kind: FileType) -> Result<Vec<(Id, u32)>> {
        let place = self.0.join(kind.dirname());
        let directories = match kind {
            FileType::Config if place.try_exists()? => {
                return Ok(vec![(
                    Id::default(),
                    fs::metadata(place)?.len().try_into()?,
                )]);
            }
            FileType::Config => Vec::new(),
            FileType::Pack => entries(&place)?.iter().map(fs::DirEntry::path).collect(),
            FileType::Index | FileType::Key | FileType::Snapshot => vec![place],
        };
        let mut files = Vec::new();
        for directory in directories {
            for entry in entries(&directory)? {
                if let Some(id) = entry
                    .file_name()
                    .to_str()
                    .and_then(|name| name.parse().ok())
                {
                    files.push((id, entry.metadata()?.len().try_into()?));
                }
            }
        }
        Ok(files)
    }

    fn read(&self, kind: FileType, id: &Id, range: Option<Range>) -> Result<Vec<u8>> {
        let file = File::open(self.path(kind, id))?;
        let (offset, length) = match range {
            Some(range) => (range.offset, usize::try_from(range.length)?),
            None => (0, usize::try_from(file.metadata()?.len())?),
        };
        ensure!(
            length <= MAX_BODY_BYTES,
            "a read of {length} bytes is too large"
        );
        let mut content = vec![0; length];
        file.read_exact_at(&mut content, offset.into())?;
        Ok(content)
    }

    fn write(&self, kind: FileType, id: &Id, content: &[Bytes]) -> Result<()> {
        let (path, drafts) = (self.path(kind, id), self.0.join(DRAFTS));
        if kind != FileType::Config && path.try_exists()? {
            return Ok(());
        }
        disk::create_directory(&drafts)?;
        path.parent().map_or(Ok(()), disk::create_directory)?;
        Ok(disk::write_atomically(
            &drafts.join(id.to_hex()),
            &path,
            content,
        )?)
    }

    fn remove(&self, kind: FileType, id: &Id) -> Result<()> {
        Ok(fs::remove_file(self.path(kind, id))?)
    }
}

/// The id of a file or blob: its SHA-256.
pub(crate) fn id_of(content: &[u8]) -> Id {
    let mut id = [0; digest::SHA256_OUTPUT_LEN];
    id.copy_from_slice(digest::digest(&digest::SHA256, content).as_ref());
    Id::new(id)
}

/// The entries of a directory; a missing directory has none.
fn entries(directory: &Path) -> io::Result<Vec<fs::DirEntry>> {
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}
