//! The state of a store. It is one file, so that each transition is one atomic write.

use std::{fs, io, path::Path, time::SystemTime};

use anyhow::{Context, Result};
use rustic_core::Id;
use serde::{Deserialize, Serialize};

use crate::base::{
    disk,
    gaps::Gaps,
    identity::{Identity, Position},
    older::{self, Listed, Older, Reason, Retention, Withdrawn, seconds},
    problem::of_store,
};

const FILE: &str = "state.json";
const DRAFT: &str = "state.json.new";

/// The maximum number of withdrawn copies that stay in the store.
const MAX_WITHDRAWN: usize = 32;

/// A complete copy in a follower's store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    pub(crate) dataset: Id,
    pub(crate) snapshot: Id,
    /// The moment at which the follower requested the copy.
    pub(crate) as_of: SystemTime,
}

/// The size of a repository.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Size {
    pub pack_bytes: u64,
    pub index_files: usize,
}

/// The marker and the gaps of a copy that is being restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingRestore {
    pub identity: Identity,
    pub gaps: Gaps,
    #[serde(default)]
    pub files: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct State {
    /// The id of the volumes' dataset. A release without markers identifies the volumes by this id
    /// alone.
    pub dataset: Option<Id>,
    /// The last good copy. Without `pending`, the volumes equal it.
    pub good: Option<Received>,
    /// The copy whose restore has started and not finished.
    pub pending: Option<Received>,
    /// Whether the volumes have served as a primary's, so that the store has no copy of their
    /// current files.
    pub ahead: bool,
    /// Whether a repair has removed files from the store, so that none of its snapshots can be the
    /// parent of the next copy.
    pub repaired: bool,
    /// The size after the last prune.
    pub pruned: Size,
    /// The marker of `good`, or of a primary's volumes.
    pub identity: Option<Identity>,
    /// The gaps of `good`.
    pub gaps: Gaps,
    /// A later copy that was not restored because it lacks a file. The next copy does not send its
    /// chunks again.
    pub incomplete: Option<Received>,
    /// The details of `pending`.
    pub arriving: Option<PendingRestore>,
    /// The epochs of the last adopt, discard and rewind orders that the mover carried out. Each
    /// order applies only once.
    pub adopted: Option<u64>,
    pub discarded: Option<u64>,
    pub rewound: Option<u64>,
    /// The epoch of the last order for which the volumes' files were saved before being replaced.
    pub saved: Option<u64>,
    /// The number of files in `good`.
    pub files: u64,
    /// The older copies, the oldest first.
    pub older: Vec<Older>,
    /// The copies that have just left `older`, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub withdrawn: Vec<Withdrawn>,
    /// This mover's part of a round, from its validation until the round is complete or void.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staged: Option<Staged>,
    /// The last round whose part this mover has stored and not discarded. A sibling may still ask
    /// about that round.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored: Option<(Id, RoundStep)>,
    /// The movers of this member whose volumes had the workload's data at the last copy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub movers: Vec<String>,
}

/// One attempt by a follower's movers to copy all sets of volumes together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Round {
    pub id: Id,
    /// The start of the round, which each store records as the time of the copy.
    pub as_of: SystemTime,
    /// The epoch of the handover, if the round makes the last copy of a handover.
    pub handover: Option<u64>,
    /// The addresses of all movers in the round. The mover that began the round is first.
    pub movers: Vec<String>,
}

/// A mover's progress in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum RoundStep {
    Begun,
    /// A primary has sent the files that are at rest.
    Sent,
    /// A primary is ready to pause the application, and starts no pause for another round.
    Ready,
    /// A primary has done the dry run of the pause. The first mover has chosen the other rounds
    /// that share the pause.
    Measured,
    /// A primary has paused the application, and has captured the files.
    Captured,
    /// A follower has its part in its store, durably and validated.
    Stored,
    /// Like `Stored`, but the part has less than half as many files as the previous part.
    StoredFewerFiles,
}

/// A transferred copy, with the position and the gaps that the primary reported for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub copy: Received,
    /// `None` from a primary of a release without markers.
    pub position: Option<Position>,
    pub gaps: Gaps,
    /// The epoch of the owner's order to discard this follower's files, if that order has not been
    /// carried out yet.
    pub discard: Option<u64>,
}

/// A copy that waits in the store until the siblings have stored their parts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Staged {
    pub round: Round,
    pub delivery: Delivery,
}

impl State {
    /// Returns the last good copy as an older copy, for when a copy with `next_files` files
    /// replaces it.
    pub(crate) fn outgoing(&self, next_files: u64) -> Option<Older> {
        let good = self.whole()?;
        let reason = if next_files * 2 < self.files {
            Reason::BeforeRemoval
        } else {
            Reason::Schedule
        };
        Some(Older {
            listed: Listed {
                as_of: seconds(good.as_of),
                files: self.files,
                reason,
            },
            snapshot: good.snapshot,
            gaps: self.gaps.clone(),
        })
    }

    /// The older copies, the oldest first.
    pub(crate) fn listed(&self) -> Vec<Listed> {
        self.older.iter().map(|copy| copy.listed).collect()
    }

    /// Applies `retention` just after a copy was added to `older`. That newest copy was never shown
    /// to a user, so it can be dropped at once. Other dropped copies move to `withdrawn`.
    pub(crate) fn thin_out(&mut self, retention: Retention, now: u64) {
        let mut listed = self.older.clone();
        listed.pop();
        older::thin_out(&mut self.older, retention, now);
        let dropped = listed.into_iter().filter(|copy| !self.older.contains(copy));
        self.withdrawn
            .extend(dropped.map(|copy| Withdrawn { copy, since: now }));
        self.withdrawn.retain(|copy| !copy.has_expired(now));
        self.withdrawn
            .drain(..self.withdrawn.len().saturating_sub(MAX_WITHDRAWN));
    }

    /// Moves the withdrawn copies with the time `as_of` back to `older`.
    pub(crate) fn reinstate(&mut self, as_of: u64) {
        for Withdrawn { copy, .. } in self
            .withdrawn
            .extract_if(.., |it| it.copy.listed.as_of == as_of)
        {
            let place = self
                .older
                .partition_point(|older| older.listed.as_of < as_of);
            self.older.insert(place, copy);
        }
    }

    /// The last good copy, unless an earlier release has mixed it with the busy files of the copy
    /// before it.
    pub(crate) fn whole(&self) -> Option<Received> {
        self.good.filter(|_| !self.gaps.is_busy)
    }
}

pub(crate) fn load(store: &Path) -> Result<State> {
    let path = store.join(FILE);
    let state = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(State::default()),
        content => content.and_then(|content| Ok(serde_json::from_slice(&content)?)),
    };
    state
        .with_context(|| path.display().to_string())
        .map_err(of_store)
}

pub(crate) fn save(store: &Path, state: &State) -> Result<()> {
    let content = serde_json::to_vec(state)?;
    disk::create_directory(store)
        .and_then(|()| disk::write_atomically(&store.join(DRAFT), &store.join(FILE), &[content]))
        .map_err(|error| of_store(error.into()))
}
