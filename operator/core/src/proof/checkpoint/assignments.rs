//! Each member's placements and removals as one digest, and the Merkle tree of these digests.
//!
//! The tree follows RFC 6962, 2.1, with the members ordered by name. A leaf begins with 0 and a
//! node with 1, so neither can pass for the other.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    chain::GENESIS,
    id::{Digest, MemberName, OwnerName, PublicKey, WorkloadKey},
    slice::{AssignedPlacement, assigned},
    state::{Removal, State},
};

/// The SHA-256 of `rows` as JSON, each on a line. Their types have string keys and no fallible
/// serialisers.
fn digest(rows: impl Iterator<Item = impl Serialize>) -> Digest {
    let mut hash = Sha256::new();
    for row in rows {
        hash.update(serde_json::to_vec(&row).unwrap_or_default());
        hash.update(b"\n");
    }
    Digest(hash.finalize().into())
}

/// The digest of a list of members, each with its owner, its key and whether it was revoked.
pub(super) fn members<'a>(
    rows: impl Iterator<Item = (&'a MemberName, &'a OwnerName, &'a PublicKey, bool)>,
) -> Digest {
    digest(rows)
}

/// The digest of a member's placements and removals. It covers only fields that every build has:
/// members and voters may run different versions.
pub(super) fn assignment(
    placements: &OrdMap<WorkloadKey, Arc<AssignedPlacement>>,
    removals: &OrdMap<WorkloadKey, Removal>,
) -> Digest {
    let placed = placements.iter().map(|(key, row)| {
        let author = (&row.home, row.generation, &row.proof.signature);
        let failed: Vec<_> = row.failed.keys().collect();
        let ended = (&row.completed, failed);
        (key, row.epoch, row.prepared, &row.share, author, ended)
    });
    let removed = removals.iter().map(|(key, row)| (key, row.epoch));
    digest([digest(placed), digest(removed)].iter())
}

/// The assignments of all members of one state after the other.
#[derive(Debug, Default)]
pub struct Assignments {
    /// The last state.
    state: Option<Arc<State>>,
    digests: BTreeMap<MemberName, Digest>,
}

impl Assignments {
    /// The tree of `state`. Recomputes only the members whose assignments changed since the last
    /// state.
    pub fn of(&mut self, state: &Arc<State>) -> Tree {
        let start = State::default();
        let last = self.state.replace(state.clone());
        let last = last.as_deref().unwrap_or(&start);
        self.digests
            .retain(|name, _| state.members.contains_key(name));
        for name in concerned(last, state) {
            let (placements, removals) = assigned(state, &name);
            self.digests
                .insert(name, assignment(&placements, &removals));
        }
        Tree::of(self.digests.iter())
    }
}

/// The members that are new, or whose placements and removals may be others than before.
fn concerned(last: &State, state: &State) -> BTreeSet<MemberName> {
    let mut members: BTreeSet<MemberName> = BTreeSet::new();
    let new = state.members.keys();
    members.extend(new.filter(|it| !last.members.contains_key(*it)).cloned());
    for key in state.decided_since(last) {
        let hosts = last.hosts_of(key).chain(state.hosts_of(key));
        members.extend(hosts.cloned());
    }
    members
}

/// The assignments of all members under one digest, its root.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree {
    names: Vec<MemberName>,
    /// From the leaves to the root. A node without a sibling moves up unchanged.
    levels: Vec<Vec<Digest>>,
}

fn leaf(name: &MemberName, assignment: &Digest) -> Digest {
    let mut hash = Sha256::new();
    hash.update([0]);
    hash.update(assignment.0);
    hash.update(name.as_str());
    Digest(hash.finalize().into())
}

fn node(left: &Digest, right: &Digest) -> Digest {
    let mut hash = Sha256::new();
    hash.update([1]);
    hash.update(left.0);
    hash.update(right.0);
    Digest(hash.finalize().into())
}

impl Tree {
    /// The tree of these assignments, which are in the order of the names.
    fn of<'a>(assignments: impl Iterator<Item = (&'a MemberName, &'a Digest)>) -> Self {
        let leaves = assignments.map(|(name, it)| (name.clone(), leaf(name, it)));
        let (names, leaves): (Vec<_>, Vec<_>) = leaves.unzip();
        let mut levels = vec![leaves];
        while let Some(level) = levels.last().filter(|level| level.len() > 1) {
            let above = level.chunks(2).map(|pair| match pair {
                [left, right] => node(left, right),
                alone => alone[0],
            });
            levels.push(above.collect());
        }
        Self { names, levels }
    }

    /// The root hash.
    #[must_use]
    pub fn root(&self) -> Digest {
        let top = self.levels.last().and_then(|level| level.first());
        top.copied().unwrap_or(GENESIS)
    }

    /// How `member` gets from its assignment to the root. `None` if it is not in it.
    #[must_use]
    pub fn path(&self, member: &MemberName) -> Option<Path> {
        let mut at = self.names.binary_search(member).ok()?;
        let mut steps = Vec::new();
        for level in &self.levels {
            if let Some(beside) = level.get(at ^ 1) {
                steps.push(MerkleStep {
                    is_left: at % 2 == 1,
                    beside: *beside,
                });
            }
            at /= 2;
        }
        Some(Path(steps))
    }
}

/// The way from one leaf of a [`Tree`] to its root.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Path(Vec<MerkleStep>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct MerkleStep {
    /// The sibling's hash at this level.
    beside: Digest,
    is_left: bool,
}

impl Path {
    /// The root that the path leads to from this `assignment` of `member`.
    pub(super) fn root(&self, member: &MemberName, assignment: &Digest) -> Digest {
        let start = leaf(member, assignment);
        self.0
            .iter()
            .fold(start, |below, MerkleStep { beside, is_left }| {
                if *is_left {
                    node(beside, &below)
                } else {
                    node(&below, beside)
                }
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_member_finds_its_own_assignment_in_the_tree_and_no_other() {
        for count in 0..=17_u8 {
            let assignments: BTreeMap<MemberName, Digest> = (0..count)
                .map(|it| (format!("m{it}").parse().unwrap(), Digest([it; 32])))
                .collect();
            let tree = Tree::of(assignments.iter());
            for (name, own) in &assignments {
                let path = tree.path(name).unwrap();
                assert_eq!(path.root(name, own), tree.root(), "{name} of {count}");
                for (other, theirs) in assignments.iter().filter(|(other, _)| *other != name) {
                    assert_ne!(path.root(name, theirs), tree.root());
                    assert_ne!(path.root(other, own), tree.root());
                }
            }
            assert_eq!(tree.path(&"stranger".parse().unwrap()), None);
        }
    }
}
