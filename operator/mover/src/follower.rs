//! A follower: it fetches copies and restores them.

pub(crate) mod apply;
pub(crate) mod loan;
pub(crate) mod overwrite;
pub(crate) mod restore;
pub(crate) mod rewind;
pub(crate) mod siblings;
pub(crate) mod transfer;

use std::{sync::Arc, time::SystemTime};

use anyhow::Result;

use self::{
    apply::Memory,
    loan::Pin,
    siblings::{Siblings, Verdict},
    transfer::{Meter, transfer},
};
use crate::{
    Paths,
    backup::{scan::Scan, shadow},
    base::{
        gaps::Gaps,
        identity::{Content, Position},
        older::{self, Reason},
        orders,
        problem::{self, Cause, contain},
    },
    files::volume,
    store::{
        Store, archive,
        state::{Delivery, Received, Round, RoundStep, Staged, State},
        upkeep,
    },
};

/// A follower's volumes and store. Most of its errors carry a [`Cause`].
pub struct Follower {
    pub(crate) paths: Paths,
    pub(crate) source: String,
    store: Store,
    /// The last transfer, until it is restored.
    delivered: Option<Delivery>,
    /// Whether this process has searched the volumes for the writes of an application.
    has_inspected: bool,
    /// Whether this process has tried to put the files of a former primary into the store.
    has_seeded: bool,
    memory: Memory,
    pub(crate) meter: Meter,
    pub(crate) pin: Arc<Pin>,
}

impl Follower {
    /// Opens the store. `source` is the primary's `HOST:PORT`.
    pub fn open(paths: Paths, source: &str) -> Result<Self> {
        shadow::clear(&paths.store);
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
            meter: Meter::default(),
            pin: Arc::default(),
        })
    }

    /// Transfers a copy, restores it, and cleans up the store.
    pub fn copy_once(&mut self) -> Result<()> {
        let outcome = self.transfer().and_then(|copy| self.restore(copy));
        self.tidy(&outcome);
        outcome
    }

    /// Fetches a complete copy into the store. Volumes that hold the last good copy stay as they
    /// are.
    pub fn transfer(&mut self) -> Result<Received> {
        self.fetch(false)
    }

    /// Fetches a copy into the store. `is_last` requests the last copy of a handover, which must
    /// have no gap.
    pub(crate) fn fetch(&mut self, is_last: bool) -> Result<Received> {
        let delivery = self.deliver(is_last, None)?;
        Ok(self.delivered.insert(delivery).copy)
    }

    fn deliver(&mut self, is_last: bool, round: Option<&Round>) -> Result<Delivery> {
        self.inspect()?;
        self.release_replaced_files()?;
        if let Some(bytes) = orders::volume_bytes(&self.paths) {
            contain(|| self.store.fit_chunks(bytes))?;
        }
        // Ignore an error here: the check of the primary's offer reports the volume that could not
        // be refilled.
        _ = apply::refill(&mut self.store, &self.paths.volumes);
        if let Err(error) = contain(|| self.seed()) {
            tracing::warn!(
                error = problem::message(&error),
                "cannot reuse the files of this former primary, so the first copy sends them"
            );
        }
        contain(|| {
            transfer(
                &self.store,
                &self.source,
                &self.paths,
                is_last,
                round,
                &mut self.meter,
            )
        })
    }

    /// Fetches this mover's part of a round, and restores it once the siblings have their parts.
    pub(crate) fn copy_with(&mut self, siblings: &Siblings, round: &Round) -> Result<()> {
        let step = self
            .stage(round)
            .inspect_err(|error| siblings.fail(round.id, error))?;
        siblings.note_cost(self.meter.costs.cost());
        siblings.reach(round.id, step);
        self.settle(siblings)
    }

    /// Fetches this mover's part of a round into the store, and runs every check that could reject
    /// the part.
    pub(crate) fn stage(&mut self, round: &Round) -> Result<RoundStep> {
        let delivery = self.deliver(round.handover.is_some(), Some(round))?;
        self.save_replaced_files(&delivery)?;
        let (store, volumes) = (&mut self.store, &self.paths.volumes);
        let admitted = contain(|| apply::admit(store, volumes, &delivery, &mut self.memory))?;
        let arriving = admitted.ok_or_else(|| delivery.gaps.clone())?;
        let outgoing = store.state().outgoing(arriving.files);
        let is_removal = outgoing.is_some_and(|copy| copy.listed.reason == Reason::BeforeRemoval);
        let step = if is_removal {
            RoundStep::StoredFewerFiles
        } else {
            RoundStep::Stored
        };
        let round = round.clone();
        store.update(|state| {
            state.stored = Some((round.id, step));
            state.staged = Some(Staged { round, delivery });
        })?;
        Ok(step)
    }

    /// Whether a stored part waits for the outcome of its round. No other round begins until that
    /// outcome is known.
    pub(crate) fn has_staged(&self) -> bool {
        self.store.state().staged.is_some()
    }

    /// Restores the staged part if its round is complete, and discards the part if its round has
    /// failed.
    pub(crate) fn settle(&mut self, siblings: &Siblings) -> Result<()> {
        let Some(Staged { round, delivery }) = self.store.state().staged else {
            return Ok(());
        };
        let (copy, before) = (delivery.copy, self.store.state().good);
        let furthest = match siblings.verdict(&round)? {
            Verdict::Complete(furthest) => furthest,
            Verdict::Void(cause) => {
                siblings.fail(round.id, &cause);
                self.store.update(|state| {
                    (state.staged, state.stored, state.incomplete) = (None, None, Some(copy));
                })?;
                return Err(cause);
            }
        };
        // An earlier process may have ended just after the restore.
        let restored = if before == Some(copy) {
            Ok(Gaps::default())
        } else {
            self.apply(delivery)
        };
        let state = self.store.state();
        if let Some(identity) = state
            .identity
            .filter(|_| state.good != Some(copy) && !state.ahead)
        {
            // The siblings have moved on to the new copy, so no application may start on these
            // volumes.
            volume::mark_all(&self.paths.volumes, &identity.with(Content::Partial))?;
        }
        self.store.update(|state| {
            (state.staged, state.movers) = (None, round.movers);
            if state.good != Some(copy) {
                state.older.extend(state.outgoing(state.files));
                state.good = None;
            }
            let outgoing = state
                .older
                .last_mut()
                .filter(|older| Some(older.snapshot) == before.map(|copy| copy.snapshot));
            if let Some(outgoing) = outgoing.filter(|_| furthest == RoundStep::StoredFewerFiles) {
                outgoing.listed.reason = Reason::BeforeRemoval;
            }
        })?;
        self.conclude(restored?)
    }

    /// Backs the volumes of a former primary up into its own store, so that the first copy from the
    /// new primary sends only the changed chunks. Skips files that wait for the owner's decision or
    /// that the owner has discarded, so that they take no space in the store.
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

    /// Drops the copies that a rejoin or a rewind saved, if a `resync` is ordered. A `resync`
    /// discards all data of this member, so it also frees a store that is full of such copies.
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

    /// Validates a copy and makes the volumes equal to it. After a failure, the volumes return to
    /// the last good copy. The error names the first file that the copy lacks. Such a copy is
    /// restored only if that file is unreadable, and the volumes have no older version of it.
    pub fn restore(&mut self, copy: Received) -> Result<()> {
        let delivery = self.delivered.take_if(|delivery| delivery.copy == copy);
        // If another `Follower` transferred the copy, its position is unknown. It gets the start
        // position, which descends from no other copy.
        let delivery = delivery.unwrap_or_else(|| Delivery {
            copy,
            position: Some(Position::start(copy.dataset)),
            gaps: Gaps::default(),
            discard: orders::unused_discard(&self.paths, self.store.state().discarded),
        });
        self.save_replaced_files(&delivery)?;
        let gaps = self.apply(delivery)?;
        self.conclude(gaps)
    }

    fn save_replaced_files(&mut self, delivery: &Delivery) -> Result<()> {
        let saved = delivery
            .discard
            .filter(|epoch| orders::saves(&self.paths, *epoch));
        saved.map_or(Ok(()), |epoch| {
            contain(|| rewind::save_volumes(&mut self.store, &self.paths.volumes, epoch))
        })
    }

    fn apply(&mut self, delivery: Delivery) -> Result<Gaps> {
        contain(|| {
            apply::apply(
                &mut self.store,
                &self.paths.volumes,
                delivery,
                &mut self.memory,
            )
        })
    }

    fn conclude(&mut self, gaps: Gaps) -> Result<()> {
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
        self.store.update(|state| state.thin_out(retention, now))
    }

    /// The state of its store.
    pub(crate) fn state(&self) -> State {
        self.store.state()
    }

    /// Whether the restored copy lacks an unreadable file. Stopping the application would not close
    /// such a gap.
    pub(crate) fn lacks_unreadable_file(&self) -> bool {
        let gaps = self.store.state().gaps;
        !gaps.is_empty() && !gaps.is_busy
    }

    /// Returns the time of the copy in the volumes, which contains all earlier writes. Returns
    /// `None` if the volumes hold no copy.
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

    /// Removes unused snapshots, prunes and repairs the store, as the `outcome` of a copy requires.
    /// An error here is only logged.
    pub(crate) fn tidy(&mut self, outcome: &Result<()>) {
        let unpinned = self.pin.lock_if_unused();
        let cause = outcome.as_ref().err().and_then(problem::cause);
        // A pin for a rehearsal blocks the cleanup, unless the store is full or damaged: the next
        // copy matters more than a rehearsal.
        if unpinned.is_none() && !matches!(cause, Some(Cause::StoreFull | Cause::Damaged)) {
            return;
        }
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
