//! Saves the files that an order replaces, and returns the volumes to an older copy.

use std::{path::Path, time::SystemTime};

use anyhow::{Context, Result, ensure};

use crate::{
    Paths,
    backup::scan::Scan,
    base::{
        identity::Content,
        older::{self, Listed, Older, Reason, Retention, seconds},
        orders,
        problem::{self, Cause},
    },
    files::volume,
    follower::apply,
    store::{Store, archive, upkeep, validation},
};

const NOT_REWOUND: &str = "the volumes are not rewound; start them as they are with `kubectl hanse promote WORKLOAD MEMBER`";

/// The time span within which all movers of one member begin to save their files for one order. A
/// rewind order names only the time of the first mover's copy.
const SAVED_WITHIN_SECONDS: u64 = 600;

/// The owner's order to start with an older copy.
#[derive(Clone, Copy)]
pub(crate) struct Rewind {
    pub epoch: u64,
    pub as_of: u64,
}

impl Rewind {
    /// Parses `EPOCH SECONDS`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (epoch, as_of) = text.split_once(' ')?;
        Some(Self {
            epoch: epoch.parse().ok()?,
            as_of: as_of.parse().ok()?,
        })
    }
}

/// Saves the files in the volumes as an older copy, because the owner's order of `epoch` is about
/// to replace them. The files are saved only once for each order.
pub(crate) fn save_volumes(store: &mut Store, volumes: &Path, epoch: u64) -> Result<()> {
    if store.state().saved == Some(epoch) || !volume::has_files(volumes)? {
        return Ok(());
    }
    let copy = archive_volumes(store, volumes)?;
    record(store, copy, epoch)
}

/// Saves the files of a stopped database for the order of `epoch`, once. The store keeps the last
/// three such copies.
pub fn save_database(paths: &Paths, epoch: u64) -> Result<()> {
    let mut store = Store::open(&paths.store)?;
    if store.state().saved != Some(epoch) {
        let began = SystemTime::now();
        ensure!(
            volume::has_files(&paths.volumes)?,
            "the claims have no files"
        );
        let copy = archive_volumes(&store, &paths.volumes)?;
        for volume in volume::list(&paths.volumes)? {
            ensure!(
                !volume.has_changed_since(began)?,
                "the database still writes"
            );
        }
        record(&mut store, copy, epoch)?;
    }
    let now = seconds(SystemTime::now());
    store.update(|state| older::thin_out(&mut state.older, Retention::default(), now))?;
    upkeep::after_success(&mut store)
}

fn archive_volumes(store: &Store, volumes: &Path) -> Result<Older> {
    let (scan, began) = (Scan::new(volumes, None), SystemTime::now());
    let snapshot = archive(&store.target()?, &scan, None, volumes)
        .context("cannot save the files that are to be replaced")
        .with_context(|| store.cause_of_failure())?;
    let gaps = scan.gaps()?;
    ensure!(
        gaps.is_empty(),
        "cannot save the files that are to be replaced: {gaps}"
    );
    let outline = validation::validate(&store.indexed()?, *snapshot.id, volumes, true)?;
    let listed = Listed {
        as_of: seconds(began),
        files: outline.files,
        reason: Reason::Replaced,
    };
    Ok(Older {
        listed,
        snapshot: *snapshot.id,
        gaps,
    })
}

fn record(store: &mut Store, copy: Older, epoch: u64) -> Result<()> {
    store.update(|state| {
        state.saved = Some(epoch);
        state.older.push(copy);
    })
}

/// Whether volumes with a new store must ignore a rewind order. Either the volumes have served as a
/// primary's since the order, or they belong to a set that is newer than the order and never held a
/// copy.
fn are_past_the_order(volumes: &Path) -> Result<bool> {
    let volumes = volume::list(volumes)?;
    let markers: Vec<_> = volumes
        .iter()
        .filter_map(|volume| volume.marker.as_ref())
        .collect();
    Ok(markers.is_empty()
        || markers
            .iter()
            .any(|marker| marker.content == Content::Ahead))
}

/// Restores an older copy into the volumes, unless `order` was already carried out. The volumes
/// keep their position, and the store keeps the replaced files.
pub(crate) fn rewind(paths: &Paths, order: Rewind) -> Result<()> {
    let mut store = Store::open(&paths.store)?;
    if store.state().rewound == Some(order.epoch) {
        return Ok(());
    }
    store.update(|state| state.reinstate(order.as_of))?;
    let state = store.state();
    if state.identity.is_none() && are_past_the_order(&paths.volumes)? {
        return store.update(|state| state.rewound = Some(order.epoch));
    }
    let distance = |copy: &&Older| copy.listed.as_of.abs_diff(order.as_of);
    let has_siblings = orders::sets(paths).len() > 1;
    let candidates = state.older.iter().filter(|copy| {
        distance(copy) == 0
            || has_siblings
                && copy.listed.reason == Reason::Replaced
                && distance(copy) <= SAVED_WITHIN_SECONDS
    });
    let copy = candidates.min_by_key(distance);
    let (copy, identity) = copy
        .zip(state.identity.as_ref())
        .context("the store no longer has the copy to rewind to")
        .context(NOT_REWOUND)?;
    let outline = validation::validate(&store.indexed()?, copy.snapshot, &paths.volumes, true)?;
    if state.ahead
        && let Err(error) = save_volumes(&mut store, &paths.volumes, order.epoch)
    {
        if problem::cause(&error) == Some(Cause::StoreFull) {
            upkeep::make_room(&mut store, Some(copy.snapshot))?;
        }
        return Err(error.context(NOT_REWOUND));
    }
    store.update(|state| {
        let current = state.outgoing(outline.files);
        state.older.extend(current.map(|mut current| {
            current.listed.reason = Reason::Replaced;
            current
        }));
        (state.good, state.pending, state.arriving) = (None, None, None);
    })?;
    apply::restore_fully(&store, &paths.volumes, copy.snapshot, identity, &copy.gaps)?;
    let identity = identity.with(Content::Ahead);
    volume::mark_all(&paths.volumes, &identity)?;
    store.update(|state| {
        state.identity = Some(identity);
        state.rewound = Some(order.epoch);
    })
}
