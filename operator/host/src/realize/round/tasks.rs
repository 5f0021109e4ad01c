//! Finds the tasks of a placement, such as Jobs, that have ended here.

use std::collections::BTreeMap;

use hanse_core::{
    command::{Command, Failure},
    health::End,
    id::{Digest, WorkloadKey},
    slice::AssignedPlacement,
};
use tracing::info;

use crate::realize::{
    build::verify::Verified,
    objects::{id::ObjectId, live::ObjectCache},
};

/// The object of each manifest that can complete, with the digest of the manifest.
pub(super) fn of(verified: &Verified<'_>) -> Vec<(ObjectId, Digest)> {
    let namespace = &verified.consent().namespace;
    let manifests = verified.manifests();
    manifests
        .filter(|(manifest, _)| manifest.can_complete())
        .map(|(manifest, written)| (ObjectId::of(manifest, namespace), written.digest()))
        .collect()
}

/// Returns the commands that report the `tasks` which have completed or failed for good, and whose
/// end the ledger does not know yet.
pub(super) fn newly_ended(
    live: &ObjectCache,
    key: &WorkloadKey,
    placement: &AssignedPlacement,
    tasks: &[(ObjectId, Digest)],
) -> Vec<Command> {
    let (mut completed, mut failed) = (BTreeMap::new(), BTreeMap::new());
    for (id, manifest) in tasks.iter().cloned() {
        let end = live
            .end(&id)
            .filter(|(_, of)| *of == manifest)
            .map(|(end, _)| end);
        let id = id.manifest();
        match end {
            Some(End::Completed) if placement.completed.get(&id) != Some(&manifest) => {
                completed.insert(id, manifest);
            }
            Some(End::Failed { message }) if !placement.failed.contains_key(&id) => {
                failed.insert(id, Failure { manifest, message });
            }
            Some(_) | None => {}
        }
    }
    let mut commands = Vec::new();
    if !completed.is_empty() {
        info!(workload = %key, objects = completed.len(), "completed");
        commands.push(Command::Complete {
            workload: key.clone(),
            objects: completed,
        });
    }
    if !failed.is_empty() {
        info!(workload = %key, objects = failed.len(), "failed for good");
        commands.push(Command::Fail {
            workload: key.clone(),
            objects: failed,
        });
    }
    commands
}
