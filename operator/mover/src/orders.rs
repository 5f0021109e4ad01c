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

/// The epoch at which the owner gave up the files of this follower.
pub(crate) fn discard(paths: &Paths) -> Option<u64> {
    read(paths, "discard")?.trim().parse().ok()
}

fn read(paths: &Paths, key: &str) -> Option<String> {
    fs::read_to_string(paths.secret_file.with_file_name(key)).ok()
}
