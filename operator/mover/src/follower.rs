//! A follower: it fetches copies and restores them.

use std::time::SystemTime;

use anyhow::Result;

use crate::{
    Paths, apply,
    problem::{self, Cause, contain},
    state::Received,
    store::Store,
    transfer::transfer,
    upkeep,
};

/// A follower's volumes and store. Its errors carry a [`Cause`].
pub struct Follower {
    paths: Paths,
    source: String,
    store: Store,
}

impl Follower {
    /// Opens the store. `source` is the primary's `HOST:PORT`.
    pub fn open(paths: Paths, source: &str) -> Result<Self> {
        Ok(Self {
            store: Store::open(&paths.store)?,
            paths,
            source: source.to_owned(),
        })
    }

    /// Transfers a copy, restores it, and tidies the store.
    pub fn copy_once(&mut self) -> Result<()> {
        let outcome = self.transfer().and_then(|copy| self.restore(copy));
        self.tidy(&outcome);
        outcome
    }

    /// Fetches a complete copy into the store. The volumes stay as they are.
    pub fn transfer(&mut self) -> Result<Received> {
        contain(|| transfer(&self.store, &self.source, &self.paths.secret_file))
    }

    /// Validates a copy and makes the volumes equal to it. After a failure, the volumes return to the last good copy.
    pub fn restore(&mut self, copy: Received) -> Result<()> {
        contain(|| apply::apply(&mut self.store, &self.paths.volumes, copy))
    }

    /// The moment at which the restored copy was requested, if the volumes hold a complete copy.
    #[must_use]
    pub fn as_of(&self) -> Option<SystemTime> {
        let state = self.store.state();
        state
            .good
            .filter(|_| state.pending.is_none())
            .map(|copy| copy.as_of)
    }

    /// Finishes a restore that an earlier process began.
    pub(crate) fn resume(&mut self) -> Result<()> {
        apply::resume(&mut self.store, &self.paths.volumes)
    }

    /// Forgets, prunes and repairs as the outcome of an attempt requires. A failure here fails no copy.
    pub(crate) fn tidy(&mut self, outcome: &Result<()>) {
        let store = &mut self.store;
        let tidied = contain(|| match outcome {
            Ok(()) => upkeep::after_success(store),
            Err(error) => upkeep::after_failure(store, problem::cause(error)),
        });
        let Err(error) = tidied else { return };
        tracing::warn!(error = problem::message(&error), "cannot tidy the store");
        if problem::cause(&error) == Some(Cause::Damaged)
            && let Err(error) = contain(|| upkeep::remove_damaged_files(store))
        {
            tracing::warn!(error = problem::message(&error), "cannot repair the store");
        }
    }
}
