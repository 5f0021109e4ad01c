//! Lets a primary skip an unchanged directory, by reusing the restic tree that the follower already
//! has.

use std::{
    collections::{BTreeMap, VecDeque},
    ffi::{OsStr, OsString},
    sync::Arc,
};

use rustic_core::{
    Id, TreeId,
    repofile::{Node, SnapshotFile},
};

use crate::{
    files::{
        fingerprints::{Baseline, Fingerprints, Unchanged},
        survey::Inode,
    },
    store::WritableRepository,
};

/// The maximum number of baselines: one for each follower that a primary serves, and as many again
/// for copies that a follower has dropped.
const MAX_BASELINES: usize = 20;

/// The baselines of the latest copies, the oldest first.
#[derive(Default)]
pub(crate) struct Baselines(VecDeque<Baseline>);

impl Baselines {
    pub(crate) fn add(&mut self, baseline: Baseline) {
        if self.0.len() == MAX_BASELINES {
            self.0.pop_front();
        }
        self.0.push_back(baseline);
    }

    pub(crate) fn take(&mut self, snapshot: Id) -> Option<Baseline> {
        let position = self.0.iter().position(|found| found.snapshot == snapshot)?;
        self.0.remove(position)
    }
}

/// The parent snapshot of a pass, and the fingerprints that show which directories have changed
/// since then.
pub(crate) struct Reuse {
    pub repository: Arc<WritableRepository>,
    pub baseline: Baseline,
    pub fingerprints: Arc<Fingerprints>,
}

/// A directory of the parent snapshot. Its tree is read only when the walk meets a subdirectory.
#[derive(Default)]
pub(crate) struct Parent {
    unread: Option<TreeId>,
    subdirectories: BTreeMap<OsString, (Inode, TreeId)>,
}

/// The way in which a pass copies a directory.
pub(crate) enum Plan<'a> {
    Reuse(TreeId, Unchanged<'a>),
    Walk(Parent),
}

impl Reuse {
    pub(crate) fn root(&self) -> Parent {
        let id = self.baseline.snapshot.into();
        let snapshot = self.repository.get_file::<SnapshotFile>(&id).ok();
        Parent::of(snapshot.map(|snapshot| snapshot.tree))
    }

    /// Decides whether to reuse or to walk the subdirectory `name` of `parent`. `inode` is the
    /// subdirectory's current inode.
    pub(crate) fn plan(&self, parent: &mut Parent, name: &OsStr, inode: Inode) -> Plan<'_> {
        let unread = parent.unread.take();
        if let Some(tree) = unread.and_then(|tree| self.repository.get_tree(&tree).ok()) {
            parent.subdirectories = tree.nodes.iter().filter_map(subdirectory).collect();
        }
        let Some((former_inode, tree)) = parent.subdirectories.remove(name) else {
            return Plan::Walk(Parent::default());
        };
        // Another directory may have had this name just while the parent snapshot was made.
        match self.fingerprints.unchanged(inode, &self.baseline) {
            Some(unchanged) if former_inode == inode => Plan::Reuse(tree, unchanged),
            Some(_) | None => Plan::Walk(Parent::of(Some(tree))),
        }
    }
}

impl Parent {
    fn of(unread: Option<TreeId>) -> Self {
        Self {
            unread,
            subdirectories: BTreeMap::new(),
        }
    }
}

fn subdirectory(node: &Node) -> Option<(OsString, (Inode, TreeId))> {
    let (inode, tree) = ((node.meta.device_id, node.meta.inode), node.subtree?);
    Some((node.name().into_owned(), (inode, tree)))
}
