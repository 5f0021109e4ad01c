//! Checks that a member's slices match the decisions of a majority of the voters.

use std::sync::Arc;

use super::{Checkpoint, Path, assignments};
use crate::{
    id::{Digest, MemberName},
    slice::Slice,
};

/// The result of comparing a member's slices with a checkpoint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Told {
    /// Too much changed around that entry, or the slices from then are not here: another checkpoint
    /// has to show it.
    #[default]
    Unknown,
    /// This member's assignment and the list of members match the checkpoint.
    AsDecided,
    /// Most voters have other members, or others of their keys.
    OtherMembers,
    /// By most voters, this member is to run or to remove something else.
    OtherAssignment,
}

/// Compares the slices of `member` with `checkpoint`, in which `path` leads to its assignment.
/// `slices` are the last that it received on one stream, oldest first.
///
/// A slice follows each change, but not each entry. So the slices before and after the checkpoint
/// count: if they are equal, they show the state at that entry.
#[must_use]
pub fn told(
    checkpoint: &Checkpoint,
    path: &Path,
    member: &MemberName,
    slices: &[Arc<Slice>],
) -> Told {
    let index = checkpoint.index;
    let after = slices.iter().find(|it| it.federation.index >= index);
    let mut before = slices.iter().rev();
    let before = before.find(|it| it.federation.index <= index);
    let Some(after) = after else {
        return Told::Unknown;
    };
    let compare = |digest: fn(&Slice) -> Digest, is_decided: &dyn Fn(&Digest) -> bool| {
        let after = digest(after);
        let before = before.map(|it| digest(it));
        let is_right = is_decided(&after) || before.as_ref().is_some_and(is_decided);
        is_right
            .then_some(true)
            .or_else(|| (before == Some(after)).then_some(false))
    };
    let members = compare(members, &|it| *it == checkpoint.members);
    let assignment = compare(assignment, &|it| {
        path.root(member, it) == checkpoint.assignments
    });
    match (members, assignment) {
        (Some(false), _) => Told::OtherMembers,
        (_, Some(false)) => Told::OtherAssignment,
        (Some(true), Some(true)) => Told::AsDecided,
        (None, _) | (_, None) => Told::Unknown,
    }
}

fn members(slice: &Slice) -> Digest {
    assignments::members(slice.members.iter().map(|(name, row)| {
        let is_revoked = row.lease.is_revoked();
        (name, &row.owner, &row.key, is_revoked)
    }))
}

fn assignment(slice: &Slice) -> Digest {
    assignments::assignment(&slice.placements, &slice.removals)
}
