//! A follower: it fetches copies and restores them.

use std::time::SystemTime;

use anyhow::Result;

use crate::{
    Paths,
    apply::{self, Delivery, Memory},
    gaps::Gaps,
    identity::{Content, Position},
    older::{self, Listed, Reason},
    orders, overwrite,
    problem::{self, Cause, contain},
    rewind,
    scan::Scan,
    state::Received,
    store::{Store, archive},
    transfer::transfer,
    upkeep,
};

/// A follower's volumes and store. Most of its errors carry a [`Cause`].
pub struct Follower {
    paths: Paths,
    source: String,
    store: Store,
    /// The last transfer, until it is restored.
    delivered: Option<Delivery>,
    /// Whether this process has searched the volumes for the writes of an application.
    has_inspected: bool,
    /// Whether this process has tried to put the files of a former primary into the store.
    has_seeded: bool,
    memory: Memory,
}

impl Follower {
    /// Opens the store. `source` is the primary's `HOST:PORT`.
    pub fn open(paths: Paths, source: &str) -> Result<Self> {
        let mut store = Store::open(&paths.store)?;
        apply::migrate(&mut store, &paths.volumes)?;
        Ok(Self {
            store,
            paths,
            source: source.to_owned(),
            delivered: None,
            has_inspected: false,
            has_seeded: false,
            memory: Memory::default(),
        })
    }

    /// Transfers a copy, restores it, and tidies the store.
    pub fn copy_once(&mut self) -> Result<()> {
        let outcome = self.transfer().and_then(|copy| self.restore(copy));
        self.tidy(&outcome);
        outcome
    }

    /// Fetches a complete copy into the store. Volumes that hold the last good copy stay as they are.
    pub fn transfer(&mut self) -> Result<Received> {
        self.fetch(false)
    }

    /// `is_last` asks for the last copy of a handover, which lacks no file.
    pub(crate) fn fetch(&mut self, is_last: bool) -> Result<Received> {
        self.inspect()?;
        self.release_replaced_files()?;
        // The check of the primary's offer names the volume that this fails for.
        _ = apply::refill(&mut self.store, &self.paths.volumes);
        if let Err(error) = contain(|| self.seed()) {
            tracing::warn!(
                error = problem::message(&error),
                "cannot reuse the files of this former primary, so the first copy sends them"
            );
        }
        let delivery = contain(|| transfer(&self.store, &self.source, &self.paths, is_last))?;
        Ok(self.delivered.insert(delivery).copy)
    }

    /// A primary's files are in no store of its own. Once they are there, the first copy from its successor sends only the changed chunks.
    /// Files that wait for their owner's decision, or that the owner gave up, take no room in the store.
    fn seed(&mut self) -> Result<()> {
        let (state, volumes) = (self.store.state(), &self.paths.volumes);
        if self.has_seeded || !state.ahead {
            return Ok(());
        }
        let is_wanted = match orders::unused_discard(&self.paths, state.discarded) {
            Some(epoch) => orders::saves(&self.paths, epoch),
            None => state
                .identity
                .is_some_and(|own| own.content != Content::Ahead),
        };
        if is_wanted {
            self.has_seeded = true;
            archive(
                &self.store.target()?,
                &Scan::new(volumes, None),
                None,
                volumes,
            )?;
        }
        Ok(())
    }

    /// A `resync` gives up all data of this member, so it also frees a store that is full of saved files.
    fn release_replaced_files(&mut self) -> Result<()> {
        let order = orders::unused_discard(&self.paths, self.store.state().discarded);
        if order.is_none_or(|epoch| orders::saves(&self.paths, epoch)) {
            return Ok(());
        }
        self.store.update(|state| {
            state
                .older
                .retain(|copy| copy.listed.reason != Reason::Replaced);
        })
    }

    fn inspect(&mut self) -> Result<()> {
        if !self.has_inspected && self.store.state().pending.is_none() {
            overwrite::mark_used_volumes(&self.paths.volumes)?;
        }
        self.has_inspected = true;
        Ok(())
    }

    /// Validates a copy and makes the volumes equal to it. After a failure, the volumes return to the last good
    /// copy. The error names the first file that the copy lacks. Such a copy is restored only if that file is unreadable, and
    /// the volumes have no older version of it.
    pub fn restore(&mut self, copy: Received) -> Result<()> {
        let delivery = self.delivered.take_if(|delivery| delivery.copy == copy);
        // The position of a copy that another value transferred is not known, so that copy continues no later copy.
        let delivery = delivery.unwrap_or_else(|| Delivery {
            copy,
            position: Some(Position::start(copy.dataset)),
            gaps: Gaps::default(),
            discard: orders::unused_discard(&self.paths, self.store.state().discarded),
        });
        let (store, volumes) = (&mut self.store, &self.paths.volumes);
        if let Some(epoch) = delivery
            .discard
            .filter(|epoch| orders::saves(&self.paths, *epoch))
        {
            contain(|| rewind::save_volumes(store, volumes, epoch))?;
        }
        let gaps = contain(|| apply::apply(store, volumes, delivery, &mut self.memory))?;
        if let Err(error) = self.thin_out() {
            tracing::warn!(error = problem::message(&error), "cannot drop older copies");
        }
        if gaps.is_empty() {
            Ok(())
        } else {
            Err(gaps.into())
        }
    }

    fn thin_out(&mut self) -> Result<()> {
        let (retention, now) = (
            orders::retention(&self.paths)?,
            older::seconds(SystemTime::now()),
        );
        self.store
            .update(|state| older::thin_out(&mut state.older, retention, now))
    }

    /// The older copies, the oldest first.
    pub(crate) fn older(&self) -> Vec<Listed> {
        self.store.state().listed()
    }

    /// Whether the restored copy has a gap that the stop of the application would not close.
    pub(crate) fn lacks_unreadable_file(&self) -> bool {
        let gaps = self.store.state().gaps;
        !gaps.is_empty() && !gaps.is_busy
    }

    /// The moment before which the volumes have all writes, if they hold a copy.
    #[must_use]
    pub fn as_of(&self) -> Option<SystemTime> {
        let state = self.store.state();
        apply::held(&state, &self.paths.volumes)?;
        Some(state.whole()?.as_of)
    }

    /// Finishes a restore that an earlier process began.
    pub(crate) fn resume(&mut self) -> Result<()> {
        self.inspect()?;
        apply::resume(&mut self.store, &self.paths.volumes)
    }

    /// Forgets, prunes and repairs as the outcome of an attempt requires. A failure here fails no copy.
    pub(crate) fn tidy(&mut self, outcome: &Result<()>) {
        let (store, volumes) = (&mut self.store, &self.paths.volumes);
        let tidied = contain(|| match outcome {
            Err(error) if !error.is::<Gaps>() => {
                upkeep::after_failure(store, problem::cause(error))
            }
            Ok(()) | Err(_) => upkeep::after_success(store),
        });
        let Err(error) = tidied else { return };
        tracing::warn!(error = problem::message(&error), "cannot tidy the store");
        if problem::cause(&error) == Some(Cause::Damaged)
            && let Err(error) = contain(|| {
                upkeep::remove_damaged_files(store)?;
                upkeep::drop_damaged_copies(store, volumes)
            })
        {
            tracing::warn!(error = problem::message(&error), "cannot repair the store");
        }
    }
}
