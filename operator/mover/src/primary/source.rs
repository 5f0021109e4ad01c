//! The identity of a primary's volumes: the check that they hold the workload's data, and the
//! positions of their copies.

use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use rustic_core::{Id, TreeId};

use crate::{
    Paths,
    base::{
        identity::{Content, Identity, Position, name_hash},
        older, orders, problem, role,
    },
    files::volume::{self, Volume},
    follower::{apply, siblings::Siblings},
    store::{Store, state},
    wire::handshake::random,
};

pub(crate) struct Source {
    paths: Paths,
    store: Store,
    identity: Identity,
    /// The id of this process's branch. The branch is added to the position with the process's
    /// first copy.
    branch: u32,
    /// The number of the copy that began last.
    begun: u64,
    /// The tree of the copy with the highest number. A copy with an equal tree gets that number
    /// again.
    newest_tree: Option<TreeId>,
}

/// A copy that is complete in the follower's store.
pub(crate) struct Finished {
    /// The copy's number from [`Source::begin`].
    pub number: u64,
    pub tree: TreeId,
    /// The latest mtime, if the copy equals the volumes: the application has stopped or is idle.
    pub last_write: Option<SystemTime>,
    /// The movers of this member whose volumes have the workload's data.
    pub movers: Vec<String>,
}

impl Source {
    /// Finishes an interrupted restore, checks the volumes, and marks them as written to.
    pub(crate) fn take_over(paths: &Paths, siblings: Option<&Siblings>) -> Result<Self> {
        let mut store = Store::open(&paths.store)?;
        if let Err(error) = apply::resume(&mut store, &paths.volumes) {
            tracing::warn!(error = problem::message(&error), "cannot finish a restore");
        }
        let (state, volumes) = (store.state(), volume::list(&paths.volumes)?);
        let adopt = orders::adopt(paths);
        let identity = match identify(state.identity.as_ref(), &volumes) {
            Ok(Some(identity)) => Some(identity),
            _ if adopt.is_some() && adopt != state.adopted => None,
            Ok(None) if !orders::expects_data(paths) => None,
            Ok(None) if siblings.map_or(Ok(false), Siblings::is_new_set)? => None,
            Ok(None) => bail!("the volumes have lost their data, and are not served"),
            Err(error) => bail!("{error}, so it is not served"),
        };
        // If a primary's mover restarts during a handover, its volumes still equal its last copy.
        let content = identity.as_ref().filter(|_| state.ahead);
        let identity = Identity {
            content: content.map_or(Content::Ahead, |identity| identity.content),
            position: identity
                .map_or_else(|| Position::start(Id::random()), |found| found.position),
            volumes: volumes.iter().map(|found| name_hash(&found.name)).collect(),
        };
        volume::mark_all(&paths.volumes, &identity)?;
        let retention = orders::retention(paths).ok();
        store.update(|state| {
            // Keep the last good copy as an older copy, because the application is about to change
            // the volumes. A primary that rewinds drops no older copy: the first of several rewinds
            // has saved the primary's last writes.
            state.older.extend(state.outgoing(state.files));
            if let Some(retention) = retention.filter(|_| state.good.is_some()) {
                state.thin_out(retention, older::seconds(SystemTime::now()));
            }
            state.dataset = Some(identity.position.dataset);
            state.identity = Some(identity.clone());
            (state.good, state.pending, state.arriving) = (None, None, None);
            (state.ahead, state.incomplete) = (true, None);
            state.adopted = adopt.or(state.adopted);
        })?;
        Ok(Self {
            paths: paths.clone(),
            store,
            branch: u32::from_ne_bytes(random()?),
            begun: identity.position.number(),
            newest_tree: None,
            identity,
        })
    }

    /// Fails if a volume was replaced while this process ran.
    pub(crate) fn check(&self) -> Result<()> {
        let volumes = volume::list(&self.paths.volumes)?;
        match identify(Some(&self.identity), &volumes) {
            Ok(_) => Ok(()),
            Err(error) => bail!("{error}, so it is not served"),
        }
    }

    /// Begins a copy. Returns the position to offer to the follower, and the number of the copy.
    pub(crate) fn begin(&mut self) -> Result<(Position, u64)> {
        self.check()?;
        self.begun += 1;
        Ok((self.identity.position.clone(), self.begun))
    }

    /// Records a finished copy in the volumes' markers before the follower may use the copy.
    /// Returns the copy's position.
    pub(crate) fn finish(&mut self, copy: &Finished) -> Result<Position> {
        self.check()?;
        let mut identity = self.identity.clone();
        let highest = identity.position.number();
        let is_repeated = self.newest_tree == Some(copy.tree);
        let number = if is_repeated { highest } else { copy.number };
        let position = identity.position.at(self.branch, number);
        if number > highest {
            (identity.position, identity.content) = (position.clone(), Content::Ahead);
        }
        if let Some(time) = copy.last_write.filter(|_| number >= highest) {
            identity.content = Content::Equal(time);
        }
        volume::mark_all(&self.paths.volumes, &identity)?;
        self.identity = identity.clone();
        if number > highest {
            self.newest_tree = Some(copy.tree);
        }
        self.store.update(|state| {
            state.identity = Some(identity);
            state.movers.clone_from(&copy.movers);
        })?;
        Ok(position)
    }
}

/// Returns the identity that all volumes share, or `None` if neither the volumes nor the store have
/// an identity. Markers are written before the store's state, so a volume may be ahead of `stored`
/// but never behind it.
fn identify(stored: Option<&Identity>, volumes: &[Volume]) -> Result<Option<Identity>> {
    let markers = volumes.iter().filter_map(|volume| volume.marker.as_ref());
    let newest = markers.max_by_key(|marker| marker.position.number());
    let Some(known) = stored.or(newest) else {
        return Ok(None);
    };
    let mut included = volumes
        .iter()
        .filter(|volume| known.includes(&volume.name))
        .peekable();
    ensure!(
        included.peek().is_some(),
        "no claim is one that had the data"
    );
    let mut identity = known;
    for volume in included {
        let marker = check(volume, known)?;
        if marker.position.continues(&identity.position) {
            identity = marker;
        }
    }
    Ok(Some(identity.clone()))
}

fn check<'a>(volume: &'a Volume, known: &Identity) -> Result<&'a Identity> {
    let name = volume.name.display();
    let marker = volume
        .marker
        .as_ref()
        .with_context(|| format!("the volume of claim '{name}' was replaced"))?;
    ensure!(
        marker.content != Content::Partial,
        "the volume of claim '{name}' holds a partial copy"
    );
    ensure!(
        marker.position.continues(&known.position),
        "the volume of claim '{name}' holds older or other data"
    );
    Ok(marker)
}

/// Fails unless a primary has taken over exactly the volumes that are mounted here. The check
/// writes nothing.
pub(crate) fn check_served(paths: &Paths) -> Result<()> {
    role::check_no_follower(&paths.store)?;
    let state = state::load(&paths.store)?;
    let stored = state
        .identity
        .filter(|_| state.ahead && state.staged.is_none());
    let stored = stored.context("the mover has not taken over the volumes")?;
    let volumes = volume::list(&paths.volumes)?;
    volumes
        .iter()
        .try_for_each(|volume| check(volume, &stored).map(drop))
}
