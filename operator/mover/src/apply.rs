//! The transitions of the volumes from one copy to the next. A crash at any point leaves a state from which `resume` goes on.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::{
    problem::{self, Cause},
    restore::restore,
    state::Received,
    store::Store,
    tree,
};

/// Validates and restores a copy. After a failed restore, the volumes return to the last good copy.
pub(crate) fn apply(store: &mut Store, volumes: &Path, copy: Received) -> Result<()> {
    let before = store.state();
    ensure!(
        before.dataset.is_none_or(|own| own == copy.dataset),
        Cause::OtherDataset
    );
    let repository = store.indexed()?;
    // A former primary has no copy to return to, so damage must show before the first write.
    tree::validate(&repository, copy.snapshot, volumes, before.ahead)?;
    store.update(|state| {
        state.dataset = Some(copy.dataset);
        state.pending = Some(copy);
    })?;
    let base = before
        .good
        .filter(|_| before.pending.is_none())
        .map(|good| good.snapshot);
    let restored = restore(&repository, copy.snapshot, base, volumes);
    drop(repository);
    conclude(store, volumes, copy, restored)
}

/// Finishes an interrupted restore, or else returns to the last good copy.
pub(crate) fn resume(store: &mut Store, volumes: &Path) -> Result<()> {
    let Some(copy) = store.state().pending else {
        return Ok(());
    };
    let restored = restore_fully(store, volumes, copy);
    conclude(store, volumes, copy, restored)
}

fn conclude(store: &mut Store, volumes: &Path, copy: Received, restored: Result<()>) -> Result<()> {
    if restored.is_ok() {
        return store.update(|state| {
            state.good = Some(copy);
            state.pending = None;
            state.ahead = false;
            state.repaired = false;
        });
    }
    if let Some(good) = store.state().good {
        match restore_fully(store, volumes, good) {
            Ok(()) => store.update(|state| state.pending = None)?,
            Err(error) => tracing::error!(
                error = problem::message(&error),
                "cannot return to the last good copy"
            ),
        }
    }
    restored
}

fn restore_fully(store: &Store, volumes: &Path, copy: Received) -> Result<()> {
    problem::contain(|| restore(&store.indexed()?, copy.snapshot, None, volumes))
}
