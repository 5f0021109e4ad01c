//! Restores the owner, mode, mtime and extended attributes of an entry.

use std::{
    fs::{self, File, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::Path,
};

use jiff::Timestamp;
use rustic_core::repofile::Node;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps};

use crate::base::{mode, xattrs};

/// The bits that `chmod` sets.
const MODE_BITS: u32 = 0o7777;
/// Setuid and setgid.
const SET_ID: u32 = 0o6000;
const OWNER_READS_AND_WRITES: u32 = 0o600;
const NANOSECONDS_PER_SECOND: i128 = 1_000_000_000;

/// Sets the owner, mode and mtime of `path` where they differ from `node`. Never follows a symlink.
pub(crate) fn apply(path: &Path, node: &Node) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    let uid = node.meta.uid.filter(|uid| *uid != found.uid());
    let gid = node.meta.gid.filter(|gid| *gid != found.gid());
    let mut mode = node.meta.mode.map(mode::to_unix);
    let mut chowned = false;
    if uid.is_some() || gid.is_some() {
        match lchown(path, uid, gid) {
            Ok(()) => chowned = true,
            Err(error) if rustix::process::geteuid().is_root() => return Err(error),
            Err(_) => {
                _ = lchown(path, None, gid);
                // A program must not run as the mover's user in place of its owner.
                mode = mode.map(|mode| {
                    if found.is_file() {
                        mode & !SET_ID
                    } else {
                        mode
                    }
                });
            }
        }
    }
    // `chown` clears setuid and setgid.
    if let Some(mode) =
        mode.filter(|mode| !found.is_symlink() && (chowned || *mode != found.mode() & MODE_BITS))
    {
        unless_foreign(fs::set_permissions(path, Permissions::from_mode(mode)))?;
    }
    match node.meta.mtime.filter(|_| !has_mtime(&found, node)) {
        Some(mtime) => unless_foreign(set_mtime(path, mtime)),
        None => Ok(()),
    }
}

/// Sets the extended attributes of a file or directory. Call this function before [`apply`],
/// because an ACL changes the mode.
pub(crate) fn apply_extended(path: &Path, node: &Node) -> io::Result<()> {
    if !(node.is_file() || node.is_dir()) {
        return Ok(());
    }
    unlock(path, &fs::symlink_metadata(path)?, OWNER_READS_AND_WRITES);
    xattrs::restore(&File::open(path)?, node)
}

pub(crate) fn has_mtime(found: &Metadata, node: &Node) -> bool {
    let nanoseconds =
        i128::from(found.mtime()) * NANOSECONDS_PER_SECOND + i128::from(found.mtime_nsec());
    node.meta.mtime.map(Timestamp::as_nanosecond) == Some(nanoseconds)
}

/// Gives the owner the permissions `bits`, which an unprivileged process needs to change a
/// read-only entry.
pub(crate) fn unlock(path: &Path, found: &Metadata, bits: u32) {
    if found.mode() & bits != bits && !rustix::process::geteuid().is_root() {
        // The access that follows reports a failure.
        _ = fs::set_permissions(
            path,
            Permissions::from_mode(found.mode() & MODE_BITS | bits),
        );
    }
}

/// Ignores a permission error in an unprivileged process, which cannot change an entry of another
/// owner.
fn unless_foreign(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error)
            if error.kind() == io::ErrorKind::PermissionDenied
                && !rustix::process::geteuid().is_root() =>
        {
            Ok(())
        }
        result => result,
    }
}

fn set_mtime(path: &Path, mtime: Timestamp) -> io::Result<()> {
    let nanoseconds = mtime.as_nanosecond();
    let time = Timespec {
        tv_sec: nanoseconds
            .div_euclid(NANOSECONDS_PER_SECOND)
            .try_into()
            .map_err(io::Error::other)?,
        tv_nsec: nanoseconds
            .rem_euclid(NANOSECONDS_PER_SECOND)
            .try_into()
            .map_err(io::Error::other)?,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    Ok(rustix::fs::utimensat(
        CWD,
        path,
        &times,
        AtFlags::SYMLINK_NOFOLLOW,
    )?)
}
