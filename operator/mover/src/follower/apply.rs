//! The transitions of the volumes from one copy to the next. A crash at any point leaves a state
//! from which `resume` can continue.

use std::{path::Path, time::SystemTime};

use anyhow::{Result, bail};
use rustic_core::Id;

use crate::{
    base::{
        gaps::Gaps,
        identity::{Content, Identity, Position, name_hash},
        problem,
    },
    files::{
        fingerprints::{Baseline, Fingerprints},
        volume,
    },
    follower::{
        overwrite::{self, Offer},
        restore::{Base, restore},
    },
    store::{
        Store,
        state::{Delivery, PendingRestore, Received, State},
        validation::KnownTrees,
    },
};

/// A cache of results from a follower's earlier copies, which lets the next copy skip unchanged
/// directories.
#[derive(Default)]
pub(crate) struct Memory {
    trees: KnownTrees,
    baseline: Option<Baseline>,
}

/// Validates a copy without changing any volume, and returns the marker that the volumes get when
/// it is restored. Returns `None` for an incomplete copy, which stays in the store.
pub(crate) fn admit(
    store: &mut Store,
    volumes: &Path,
    delivery: &Delivery,
    memory: &mut Memory,
) -> Result<Option<PendingRestore>> {
    let Delivery { copy, discard, .. } = *delivery;
    let position = delivery.position.clone();
    let position = position.unwrap_or_else(|| Position::start(copy.dataset));
    if discard.is_none() {
        let offer = Offer {
            position: &position,
            has_history: delivery.position.is_some(),
        };
        overwrite::check(volumes, offer)?;
    }
    let base = held(&store.state(), volumes).filter(|_| discard.is_none());
    let repository = store.indexed()?;
    // Without a copy to roll back to, validation must find any damage before the first write.
    let is_irreversible = base.is_none() && volume::has_files(volumes)?;
    memory
        .trees
        .check_store(&store.files)
        .map_err(problem::of_store)?;
    let outline = memory
        .trees
        .validate(&repository, copy.snapshot, volumes, is_irreversible)?;
    // A member that rejoins has saved its files as an older copy, so an empty claim of the primary
    // erases nothing.
    let are_files_saved = discard.is_some() && store.state().saved == discard;
    // A promotion cannot start the files of another dataset, so only a `resync` can unblock this
    // follower.
    let gives_up_leftovers = discard.is_some() && store.state().good.is_none();
    for volume in volume::list(volumes)? {
        let dataset = volume.marker.as_ref().map(|it| it.position.dataset);
        let may_be_emptied =
            are_files_saved || gives_up_leftovers && dataset != Some(position.dataset);
        if outline.volumes.get(&volume.name) == Some(&0)
            && !may_be_emptied
            && !delivery.gaps.is_busy
            && !volume.is_empty()?
        {
            bail!(
                "claim '{}' is empty in the primary, so this follower keeps its files; \
                 start them with `kubectl hanse promote WORKLOAD MEMBER`, or put any file into that claim",
                volume.name.display()
            );
        }
    }
    if !delivery.gaps.may_replace(volumes) {
        store.update(|state| state.incomplete = Some(copy))?;
        return Ok(None);
    }
    Ok(Some(PendingRestore {
        identity: Identity {
            position,
            content: Content::Equal(outline.newest),
            volumes: outline.volumes.keys().map(|name| name_hash(name)).collect(),
        },
        gaps: delivery.gaps.clone(),
        files: outline.files,
    }))
}

/// Validates and restores a copy, and returns the files that it lacks. After a failed restore, the
/// volumes return to the last good copy.
pub(crate) fn apply(
    store: &mut Store,
    volumes: &Path,
    delivery: Delivery,
    memory: &mut Memory,
) -> Result<Gaps> {
    let Some(arriving) = admit(store, volumes, &delivery, memory)? else {
        return Ok(delivery.gaps);
    };
    let Delivery { copy, discard, .. } = delivery;
    let base = held(&store.state(), volumes).filter(|_| discard.is_none());
    let repository = store.indexed()?;
    let (baseline, fingerprints) = (memory.baseline.take(), Fingerprints::take(volumes));
    let base = base.map(|good| Base {
        snapshot: good.snapshot,
        baseline: baseline
            .as_ref()
            .filter(|found| found.snapshot == good.snapshot),
        fingerprints: &fingerprints,
    });
    store.update(|state| {
        state.dataset = Some(copy.dataset);
        state.good = state
            .good
            .filter(|_| base.is_some() || state.pending.is_some());
        (state.pending, state.incomplete) = (Some(copy), None);
        state.arriving = Some(arriving.clone());
    })?;
    volume::mark_all(volumes, &arriving.identity.with(Content::Partial))?;
    store.update(|state| state.discarded = discard.or(state.discarded))?;
    let restored = restore(&repository, copy.snapshot, base, volumes, &arriving.gaps);
    drop(repository);
    if restored.as_ref().is_ok_and(Gaps::is_empty) {
        memory.baseline = Some(fingerprints.baseline(copy.snapshot));
    }
    conclude(store, volumes, (copy, arriving), restored)
}

/// The last good copy, if the volumes hold it.
pub(crate) fn held(state: &State, volumes: &Path) -> Option<Received> {
    let identity = state.identity.as_ref()?;
    let volumes = volume::list(volumes).ok()?;
    let is_held = volumes
        .iter()
        .filter(|volume| identity.includes(&volume.name))
        .all(|volume| volume.marker.as_ref() == Some(identity));
    state.good.filter(|_| is_held && state.pending.is_none())
}

/// Finishes an interrupted restore, or else returns to the last good copy. Fills a replaced volume
/// from the store.
pub(crate) fn resume(store: &mut Store, volumes: &Path) -> Result<()> {
    migrate(store, volumes)?;
    let state = store.state();
    let Some((copy, arriving)) = state.pending.zip(state.arriving) else {
        return refill(store, volumes);
    };
    overwrite::check(volumes, offer_of(&arriving.identity))?;
    let restored = restore_fully(
        store,
        volumes,
        copy.snapshot,
        &arriving.identity,
        &arriving.gaps,
    );
    conclude(store, volumes, (copy, arriving), restored).map(drop)
}

/// Restores the last good copy into volumes that are empty or older.
pub(crate) fn refill(store: &mut Store, volumes: &Path) -> Result<()> {
    let state = store.state();
    if state.pending.is_some() || held(&state, volumes).is_some() {
        return Ok(());
    }
    let Some((good, identity)) = state.good.zip(state.identity) else {
        return Ok(());
    };
    overwrite::check(volumes, offer_of(&identity))?;
    let restored = restore_fully(store, volumes, good.snapshot, &identity, &state.gaps);
    let identity = restored
        .inspect_err(|_| _ = store.update(|state| state.good = None))
        .and_then(|_| close(volumes, &identity))?;
    store.update(|state| state.identity = Some(identity))
}

fn offer_of(identity: &Identity) -> Offer<'_> {
    Offer {
        position: &identity.position,
        has_history: !identity.position.branches.is_empty(),
    }
}

/// Writes markers into the volumes if a release without markers last wrote the store. A follower's
/// empty volume gets no marker, and is filled again.
pub(crate) fn migrate(store: &mut Store, volumes: &Path) -> Result<()> {
    let state = store.state();
    let has_no_markers = state.identity.is_none() && state.arriving.is_none();
    let Some(dataset) = state.dataset.filter(|_| has_no_markers) else {
        return Ok(());
    };
    let found = volume::list(volumes)?;
    let identity = Identity {
        position: Position::start(dataset),
        content: if state.ahead {
            Content::Ahead
        } else {
            Content::Equal(SystemTime::now())
        },
        volumes: found.iter().map(|volume| name_hash(&volume.name)).collect(),
    };
    for volume in &found {
        if state.ahead || !volume.is_empty()? {
            volume.mark(&identity)?;
        }
    }
    store.update(|state| {
        state.arriving = state.pending.map(|_| PendingRestore {
            identity: identity.with(Content::Equal(SystemTime::now())),
            gaps: Gaps::default(),
            files: 0,
        });
        state.identity = Some(identity);
    })
}

fn conclude(
    store: &mut Store,
    volumes: &Path,
    (copy, arriving): (Received, PendingRestore),
    restored: Result<Gaps>,
) -> Result<Gaps> {
    if restored.is_ok() {
        let identity = close(volumes, &arriving.identity)?;
        store.update(|state| {
            state.older.extend(state.outgoing(arriving.files));
            state.files = arriving.files;
            state.good = Some(copy);
            state.identity = Some(identity);
            state.gaps = arriving.gaps;
            (state.pending, state.arriving) = (None, None);
            (state.ahead, state.repaired) = (false, false);
        })?;
    } else if let Err(error) = roll_back(store, volumes) {
        tracing::error!(
            error = problem::message(&error),
            "cannot return to the last good copy"
        );
    }
    restored
}

fn roll_back(store: &mut Store, volumes: &Path) -> Result<()> {
    let state = store.state();
    let Some((good, identity)) = state.good.zip(state.identity) else {
        return Ok(());
    };
    restore_fully(store, volumes, good.snapshot, &identity, &state.gaps)?;
    let identity = close(volumes, &identity)?;
    store.update(|state| {
        state.identity = Some(identity);
        (state.pending, state.arriving) = (None, None);
    })
}

/// Marks the volumes as equal to a restored copy. An entry whose mtime cannot be set has the time
/// of the restore.
fn close(volumes: &Path, identity: &Identity) -> Result<Identity> {
    let newest = match identity.content {
        Content::Equal(newest) => newest.max(SystemTime::now()),
        Content::Ahead | Content::Partial => SystemTime::now(),
    };
    let closed = identity.with(Content::Equal(newest));
    volume::mark_all(volumes, &closed)?;
    Ok(closed)
}

pub(crate) fn restore_fully(
    store: &Store,
    volumes: &Path,
    snapshot: Id,
    identity: &Identity,
    gaps: &Gaps,
) -> Result<Gaps> {
    volume::mark_all(volumes, &identity.with(Content::Partial))?;
    problem::contain(|| restore(&store.indexed()?, snapshot, None, volumes, gaps))
}
