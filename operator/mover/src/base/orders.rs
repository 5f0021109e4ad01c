//! Reads a mover's orders: the workload's settings, and the ledger's decisions about its volumes.
//! The operator writes each order as a key of the mover's Secret, beside the password.

use std::{
    fs, io,
    time::{Duration, SystemTime},
};

use anyhow::Result;

use crate::{Paths, Role, base::older::Retention};

/// The role of a mover that was started as idle.
pub(crate) fn role(paths: &Paths) -> Option<Role> {
    clap::ValueEnum::from_str(read(paths, "role")?.trim(), false).ok()
}

/// The addresses of all movers of this member.
pub(crate) fn sets(paths: &Paths) -> Vec<String> {
    let lines = read(paths, "sets").unwrap_or_default();
    lines.lines().map(str::to_owned).collect()
}

/// The epoch at which the owner let this primary start with its volumes as they are.
pub(crate) fn adopt(paths: &Paths) -> Option<u64> {
    read(paths, "adopt")?.trim().parse().ok()
}

/// Whether the workload has had data. If so, volumes without a marker have lost that data.
pub(crate) fn expects_data(paths: &Paths) -> bool {
    read(paths, "expect").is_some()
}

/// Returns the epoch of the owner's order to discard this follower's files, or `None` if that epoch
/// is `used`.
pub(crate) fn unused_discard(paths: &Paths, used: Option<u64>) -> Option<u64> {
    let epoch = read(paths, "discard")?.trim().parse().ok();
    epoch.filter(|_| epoch != used)
}

/// The size of the claims of the largest set.
pub(crate) fn volume_bytes(paths: &Paths) -> Option<u64> {
    read(paths, "bytes")?.trim().parse().ok()
}

/// The age that an automatic interval may let a copy reach; `None` with a fixed interval.
pub(crate) fn longest_age(paths: &Paths) -> Option<Duration> {
    read(paths, "auto")?
        .trim()
        .parse()
        .ok()
        .map(Duration::from_secs)
}

/// Whether the application is paused for each copy.
pub(crate) fn pauses(paths: &Paths) -> bool {
    read(paths, "pause").is_some()
}

/// Whether a follower saves its files before it carries out the discard order with the epoch
/// `discard`.
pub(crate) fn saves(paths: &Paths, discard: u64) -> bool {
    read(paths, "save").is_some_and(|epoch| epoch.trim().parse() == Ok(discard))
}

/// Returns when another member took over as primary after this member was lost.
pub(crate) fn replaced(paths: &Paths) -> Option<SystemTime> {
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(
        read(paths, "replaced")?.trim().parse().ok()?,
    ))
}

/// Returns the retention rules for older copies. An unreadable setting is an error, so that it
/// causes no copy to be removed.
pub(crate) fn retention(paths: &Paths) -> Result<Retention> {
    match fs::read(paths.secret_file.with_file_name("keep")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Retention::default()),
        text => Ok(Retention {
            is_spaced: longest_age(paths).is_some(),
            ..serde_json::from_slice(&text?)?
        }),
    }
}

fn read(paths: &Paths, key: &str) -> Option<String> {
    fs::read_to_string(paths.secret_file.with_file_name(key)).ok()
}
