//! The desired share of each member, and its conversion into the rows of a plan.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    cause::Wait, command::PlacementChange, id::MemberName, reason::Reason,
    schedule::context::WorkloadContext, state::Surge, workload::Share,
};

/// The desired state of one workload on one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Desired {
    /// `None` removes the workload from the member.
    pub(crate) share: Option<Share>,
    /// The temporary part of the share.
    pub(crate) surge: Option<Surge>,
    pub(crate) reason: Reason,
}

/// By member. A member without an entry keeps its placement.
pub(crate) type DesiredShares = BTreeMap<MemberName, Desired>;

/// The desired shares, and why the workload is not fully placed, if it is not.
pub(crate) type Selection = (DesiredShares, Option<Wait>);

/// The selection that changes no placement.
pub(crate) fn unchanged(wait: impl Into<Wait>) -> Selection {
    (DesiredShares::new(), Some(wait.into()))
}

impl Desired {
    pub(crate) fn run(share: Share, reason: Reason) -> Self {
        Self {
            share: Some(share),
            surge: None,
            reason,
        }
    }

    pub(crate) fn stop(reason: Reason) -> Self {
        Self {
            share: None,
            surge: None,
            reason,
        }
    }

    /// Runs `share`, of which `extra` is a surge for the members in `covers`.
    pub(crate) fn surge(
        share: Share,
        extra: Share,
        covers: BTreeSet<MemberName>,
        reason: Reason,
    ) -> Self {
        Self {
            share: Some(share),
            surge: Some(Surge {
                share: extra,
                covers,
            }),
            reason,
        }
    }

    /// The row for `member`, valid only at the current generations of workload and member.
    pub(crate) fn row(
        self,
        context: &WorkloadContext<'_>,
        member: &MemberName,
    ) -> Option<PlacementChange> {
        Some(PlacementChange {
            workload: context.key.clone(),
            workload_generation: context.workload.generation,
            member_generation: context.view.member(member)?.generation,
            member: member.clone(),
            share: self.share,
            surge: self.surge,
            prepared: false,
            reason: self.reason,
        })
    }
}

/// The rows for the shares that differ from the placements, removals first. A lost member's share
/// changes only after its return.
pub(crate) fn rows(context: &WorkloadContext<'_>, desired: DesiredShares) -> Vec<PlacementChange> {
    let mut rows = Vec::new();
    for (name, wanted) in desired {
        let differs = match (&wanted.share, context.placed.get(&name)) {
            (None, placed) => placed.is_some(),
            (Some(_), _) if !context.view.holds_lease(&name) => false,
            (Some(share), placed) => {
                placed.is_none_or(|it| it.share != *share || it.surge != wanted.surge)
            }
        };
        if differs {
            rows.extend(wanted.row(context, &name));
        }
    }
    rows.sort_by_key(|row| row.share.is_some());
    rows
}
