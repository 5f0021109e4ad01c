//! The decisions of the ledger about these volumes. The operator puts each into the mover's Secret, beside the password.

use std::fs;

use crate::Paths;

/// The epoch at which the owner let this primary start with its volumes as they are.
pub(crate) fn adopt(paths: &Paths) -> Option<u64> {
    read(paths, "adopt")?.trim().parse().ok()
}

/// Whether the workload has had data, so that volumes without a marker have lost it.
pub(crate) fn expects_data(paths: &Paths) -> bool {
    read(paths, "expect").is_some()
}

/// The epoch at which the owner gave up the files of this follower, unless that order is the `used` order.
pub(crate) fn unused_discard(paths: &Paths, used: Option<u64>) -> Option<u64> {
    let epoch = read(paths, "discard")?.trim().parse().ok();
    epoch.filter(|_| epoch != used)
}

fn read(paths: &Paths, key: &str) -> Option<String> {
    fs::read_to_string(paths.secret_file.with_file_name(key)).ok()
}
