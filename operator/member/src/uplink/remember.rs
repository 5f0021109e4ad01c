//! Stores the end of the lease and the last signed checkpoint for the next process of this member.

use std::{
    io,
    path::{Path, PathBuf},
};

use hanse_core::checkpoint::SignedCheckpoint;
use tokio::time::Instant;
use tracing::warn;

use super::handle::Uplink;
use crate::{environment::Environment, identity::KeptLease};

/// The file in the data directory that holds the newest checkpoint.
const CHECKPOINT: &str = "checkpoint.json";

/// Stores in `directory` what the next process of this member has to know, whenever it changes.
/// Returns when the uplink ends.
pub async fn remember(uplink: Uplink, directory: PathBuf, environment: Environment) {
    tokio::join!(
        remember_lease(uplink.clone(), directory.clone(), environment.clone()),
        remember_checkpoint(uplink, directory, environment),
    );
}

/// Stores the end of the lease in `directory` whenever it changes. Returns when the uplink ends.
///
/// Beside the uplink, because a slow disk must not hold up heartbeats. An end that is stored late
/// is only an earlier one.
async fn remember_lease(uplink: Uplink, directory: PathBuf, environment: Environment) {
    let store = async |ends: Instant| -> io::Result<()> {
        let kept = KeptLease::ending_at(ends, &environment)?;
        kept.write(&directory, &environment).await
    };
    let mut standing = uplink.standing();
    let mut warned = false;
    while standing.changed().await.is_ok() {
        let Some(ends) = standing.borrow_and_update().lease_ends else {
            continue;
        };
        if let Err(error) = store(ends).await
            && !std::mem::replace(&mut warned, true)
        {
            warn!(%error, "cannot store this member's lease expiry; `Single` workloads stop at the next restart");
        }
    }
}

/// The checkpoint that is stored in `directory`. `None` if there is none, or none that this version
/// can read: then this member believes the voters that it meets first.
#[must_use]
pub fn kept_checkpoint(directory: &Path, environment: &Environment) -> Option<SignedCheckpoint> {
    let text = environment.disk.read(&directory.join(CHECKPOINT)).ok()?;
    serde_json::from_slice(&text).ok()
}

/// Stores the newest checkpoint in `directory` whenever there is another one. Returns when the
/// uplink ends.
async fn remember_checkpoint(uplink: Uplink, directory: PathBuf, environment: Environment) {
    let mut assurance = uplink.assurance();
    let mut stored = assurance.borrow_and_update().signed.clone();
    while assurance.changed().await.is_ok() {
        let signed = assurance.borrow_and_update().signed.clone();
        if signed == stored {
            continue;
        }
        let content = serde_json::to_vec(&signed).unwrap_or_default();
        let storing = environment
            .disk
            .replace_durably(directory.join(CHECKPOINT), content);
        match storing.await {
            Ok(()) => stored = signed,
            Err(error) => warn!(%error, "cannot store the signed checkpoint"),
        }
    }
}
