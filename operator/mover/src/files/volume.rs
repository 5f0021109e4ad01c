//! The mounted volumes and their markers.
//!
//! A marker is an extended attribute of the volume's root, which no application sees. Only a file
//! system without extended attributes gets a directory for it.

use std::{
    ffi::OsString,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use anyhow::{Context, Result};
use rustix::{fs::XattrFlags, io::Errno};

use crate::{
    base::{
        disk,
        identity::Identity,
        problem::{self, Cause},
        xattrs::{self, MARKER},
    },
    files::survey,
    store::tree::{MARKER_DIRECTORY, is_ignored},
};

const MARKER_FILE: &str = "marker";
const MARKER_DRAFT: &str = "marker.new";

/// A mounted volume, with the marker that it had when it was listed.
pub(crate) struct Volume {
    pub name: OsString,
    path: PathBuf,
    pub marker: Option<Identity>,
}

/// The volumes below `directory`, by name.
pub(crate) fn list(directory: &Path) -> Result<Vec<Volume>> {
    let mut volumes = Vec::new();
    for entry in fs::read_dir(directory).with_context(|| directory.display().to_string())? {
        let entry = entry?;
        let (name, path) = (entry.file_name(), entry.path());
        if entry.file_type()?.is_dir() && !is_ignored(&name, 0) {
            let marker = read_marker(&path)
                .with_context(|| format!("cannot read the marker of {}", path.display()))?;
            volumes.push(Volume { name, path, marker });
        }
    }
    volumes.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(volumes)
}

/// Writes `identity` into each volume that it includes.
pub(crate) fn mark_all(directory: &Path, identity: &Identity) -> Result<()> {
    let volumes = list(directory)?;
    let mut included = volumes
        .iter()
        .filter(|volume| identity.includes(&volume.name));
    included.try_for_each(|volume| volume.mark(identity))
}

pub(crate) fn has_files(volumes: &Path) -> Result<bool> {
    for volume in list(volumes)? {
        if !volume.is_empty()? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a volume is a `tmpfs`, which writes no page back, so that writes through `mmap` need not
/// change a file's times.
pub(crate) fn hides_mapped_writes(directory: &Path) -> Result<bool> {
    const TMPFS_MAGIC: u32 = 0x0102_1994;
    for volume in list(directory)? {
        if u32::try_from(rustix::fs::statfs(&volume.path)?.f_type) == Ok(TMPFS_MAGIC) {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Volume {
    /// Writes the marker durably, unless the volume already has that marker.
    pub(crate) fn mark(&self, identity: &Identity) -> Result<()> {
        if self.marker.as_ref() == Some(identity) {
            return Ok(());
        }
        write_marker(&self.path, &serde_json::to_vec(identity)?)
            .with_context(|| format!("cannot mark {}", self.path.display()))
            .map_err(|error| problem::classify(error, Cause::VolumeFull, Cause::VolumeFailed))
    }

    pub(crate) fn is_empty(&self) -> io::Result<bool> {
        for entry in fs::read_dir(&self.path)? {
            if !is_ignored(&entry?.file_name(), 1) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether an entry was modified after `time`.
    pub(crate) fn has_changed_since(&self, time: SystemTime) -> io::Result<bool> {
        survey::has_newer_entry(&self.path, time)
    }
}

/// Reads a volume's marker. A marker that cannot be parsed counts as missing, which is the safe
/// result for both a primary and a follower.
fn read_marker(volume: &Path) -> io::Result<Option<Identity>> {
    let text = match xattrs::get(&File::open(volume)?, MARKER)? {
        Some(text) => text,
        None => match fs::read(volume.join(MARKER_DIRECTORY).join(MARKER_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => text?,
        },
    };
    Ok(serde_json::from_slice(&text).ok())
}

fn write_marker(volume: &Path, text: &[u8]) -> io::Result<()> {
    let root = File::open(volume)?;
    match rustix::fs::fsetxattr(&root, MARKER, text, XattrFlags::empty()) {
        Ok(()) => root.sync_all(),
        // Only the owner of a sticky directory may set its attributes.
        Err(Errno::NOTSUP | Errno::PERM) => {
            let directory = volume.join(MARKER_DIRECTORY);
            disk::create_directory(&directory)?;
            let (draft, path) = (directory.join(MARKER_DRAFT), directory.join(MARKER_FILE));
            disk::write_atomically(&draft, &path, &[text])
        }
        Err(error) => Err(error.into()),
    }
}
