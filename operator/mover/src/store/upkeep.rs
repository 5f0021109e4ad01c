//! Keeps a follower's repository bounded and usable.

use std::path::Path;

use anyhow::Result;
use rustic_core::{
    FileType, Id, LimitOption, PruneOptions, RepairIndexOptions, repofile::IndexFile,
};

use crate::{
    base::{
        older,
        problem::{self, Cause, of_rustic},
    },
    store::{Store, backend::Files, local::id_of, state::Size, validation},
};

/// A prune is due when the packs have grown by a quarter, so that its cost is proportional to the
/// bytes received.
const GROWTH_DIVISOR: u64 = 4;
/// The growth that is not worth a prune: two packs.
const MIN_GROWTH_BYTES: u64 = 16 << 20;
/// The number of new index files above which a prune is due. Each copy adds an index file, and the
/// primary needs one round trip to read each index file.
const MAX_NEW_INDEX_FILES: usize = 16;
/// The percentage of unused data that a prune leaves, to avoid rewriting packs that are nearly
/// full.
const MAX_UNUSED_PERCENT: u64 = 10;
/// The maximum percentage of the repository that one prune rewrites. The store needs that much free
/// space.
const MAX_REPACK_PERCENT: u64 = 25;

pub(crate) fn after_success(store: &mut Store) -> Result<()> {
    forget(store)?;
    let (now, then) = (size(store)?, store.state().pruned);
    let growth = (then.pack_bytes / GROWTH_DIVISOR).max(MIN_GROWTH_BYTES);
    if now.pack_bytes > then.pack_bytes + growth || has_many_index_files(store)? {
        prune(store, MAX_REPACK_PERCENT)?;
    }
    Ok(())
}

pub(crate) fn after_failure(store: &mut Store, cause: Option<Cause>) -> Result<()> {
    match cause {
        Some(Cause::Unreachable | Cause::NoSecret | Cause::WrongSecret | Cause::OtherDataset) => {
            return Ok(());
        }
        Some(Cause::StoreFull) => return make_room(store, None),
        Some(Cause::Damaged) => remove_damaged_files(store)?,
        // The packs of an unfinished transfer enter the index, so that the next transfer does not
        // send their blobs again.
        Some(Cause::Interrupted | Cause::PrimaryFailed) => rebuild_index(store)?,
        Some(Cause::Invalid | Cause::StoreFailed | Cause::VolumeFull | Cause::VolumeFailed)
        | None => {}
    }
    forget(store)?;
    if has_many_index_files(store)? {
        prune(store, MAX_REPACK_PERCENT)?;
    }
    Ok(())
}

/// Frees space in a full store. Removes the leftovers of the failed transfer, and then the first of
/// these that exists: the withdrawn copies, the incomplete copy, or one older copy other than
/// `needed`. The first prune frees the space to write the state.
pub(crate) fn make_room(store: &mut Store, needed: Option<Id>) -> Result<()> {
    forget(store)?;
    prune(store, 0)?;
    let state = store.state();
    if state.older.is_empty() && state.withdrawn.is_empty() && state.incomplete.is_none() {
        return Ok(());
    }
    store.update(|state| {
        if std::mem::take(&mut state.withdrawn).is_empty() && state.incomplete.take().is_none() {
            older::give_way(&mut state.older, needed);
        }
    })?;
    forget(store)?;
    prune(store, 0).and_then(|()| prune(store, MAX_REPACK_PERCENT))
}

/// Drops the older copies that a repair has left incomplete, because no prune works while a
/// snapshot lacks a blob.
pub(crate) fn drop_damaged_copies(store: &mut Store, volumes: &Path) -> Result<()> {
    let (repository, mut kept) = (store.indexed()?, store.state().older);
    kept.retain(|copy| {
        let validated = validation::validate(&repository, copy.snapshot, volumes, false);
        let is_damaged = validated.err().as_ref().and_then(problem::cause) == Some(Cause::Damaged);
        if is_damaged {
            tracing::error!(copy = ?copy.listed, "an older copy is damaged, and is dropped");
        }
        !is_damaged
    });
    store.update(|state| (state.older, state.withdrawn) = (kept, Vec::new()))?;
    forget(store)
}

/// Deletes the damaged packs and index files, and rebuilds the index without their blobs, so that
/// the next copy sends those blobs again.
pub(crate) fn remove_damaged_files(store: &mut Store) -> Result<()> {
    store.update(|state| (state.repaired, state.incomplete) = (true, None))?;
    let (files, repository) = (&store.files, store.repository()?);
    for (id, _) in files.list(FileType::Pack)? {
        if !files
            .read(FileType::Pack, &id, None)
            .is_ok_and(|content| id_of(&content) == id)
        {
            files.remove(FileType::Pack, &id)?;
        }
    }
    for (id, _) in files.list(FileType::Index)? {
        if repository.get_file::<IndexFile>(&id.into()).is_err() {
            files.remove(FileType::Index, &id)?;
        }
    }
    rebuild_index(store)
}

fn rebuild_index(store: &Store) -> Result<()> {
    store
        .repository()?
        .repair_index(&RepairIndexOptions::default(), false)
        .map_err(of_rustic)
}

/// Removes every snapshot but the last good copy, the pending copy, the staged copy, the last
/// incomplete copy, and the older and withdrawn copies.
fn forget(store: &Store) -> Result<()> {
    let state = store.state();
    for (id, _) in store.files.list(FileType::Snapshot)? {
        let staged = state.staged.as_ref().map(|staged| staged.delivery.copy);
        let mut current = [state.good, state.pending, state.incomplete, staged]
            .into_iter()
            .flatten();
        if current.all(|copy| copy.snapshot != id)
            && state.older.iter().all(|copy| copy.snapshot != id)
            && state.withdrawn.iter().all(|it| it.copy.snapshot != id)
        {
            store.files.remove(FileType::Snapshot, &id)?;
        }
    }
    Ok(())
}

fn prune(store: &mut Store, repack_percent: u64) -> Result<()> {
    // Nothing else uses the repository between two transfers, so packs can be deleted at once.
    let options = PruneOptions::default()
        .instant_delete(true)
        .fast_repack(true)
        .max_unused(LimitOption::Percentage(MAX_UNUSED_PERCENT))
        .max_repack(LimitOption::Percentage(repack_percent));
    let repository = store.repository()?;
    let plan = repository.prune_plan(&options).map_err(problem::damaged)?;
    repository.prune(&options, plan).map_err(of_rustic)?;
    let pruned = size(store)?;
    store.update(|state| state.pruned = pruned)
}

fn has_many_index_files(store: &Store) -> Result<bool> {
    Ok(store.files.list(FileType::Index)?.len()
        > store.state().pruned.index_files + MAX_NEW_INDEX_FILES)
}

fn size(store: &Store) -> Result<Size> {
    Ok(Size {
        pack_bytes: store
            .files
            .list(FileType::Pack)?
            .iter()
            .map(|(_, size)| u64::from(*size))
            .sum(),
        index_files: store.files.list(FileType::Index)?.len(),
    })
}
