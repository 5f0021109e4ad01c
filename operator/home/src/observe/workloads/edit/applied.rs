//! The second stage of [`decide`](super::decide): the rules for an object that a `GitOps`
//! controller applies.

use hanse_core::{id::Generation, slice::OwnedWorkload, workload::WorkloadSpec};

use super::{Decision, Facts, Plan, Written, propose};
use crate::observe::workloads::gitops::{Action, Divergence, GitOpsFacts, Turn, Version};

/// Replaces each decision that would rewrite or delete a `GitOps` object, or propose its edit out
/// of turn.
pub(super) fn plan(facts: &Facts<'_>, decision: Decision) -> Plan {
    let owned = facts.view.owned.filter(|row| !row.removed);
    match (Applied::of(facts), owned) {
        (Some(applied), _) if decision == Decision::Drop => applied.outlive(),
        (Some(applied), Some(owned)) => applied.screen(owned, decision),
        _ => Plan::Execute(decision),
    }
}

/// A valid object with the annotation `hanse.dev/gitops`.
struct Applied<'a> {
    facts: &'a Facts<'a>,
    standing: GitOpsFacts,
    written: &'a Written,
    spec: &'a WorkloadSpec,
}

impl<'a> Applied<'a> {
    /// `None` for an object that lacks the annotation, is invalid, or is being deleted.
    fn of(facts: &'a Facts<'a>) -> Option<Self> {
        Some(Self {
            facts,
            standing: facts.gitops?,
            written: facts.object.filter(|object| !object.deleting)?,
            spec: facts.spec()?,
        })
    }

    /// Keeps the object of a deleted workload, which its controller would create again. A much
    /// later commit does create it again.
    fn outlive(&self) -> Plan {
        let leave = |rest| Plan::GitOps(Action::Leave(Divergence::DeletedElsewhere, rest));
        match self.facts.version {
            None => Plan::FindVersion,
            Some(Version::Current | Version::Recorded | Version::Earlier) => leave(None),
            Some(Version::New(Turn::Wait(rest))) => leave(rest),
            Some(Version::New(Turn::TakeOver)) => self.take_over(Generation(0)),
        }
    }

    /// The plan for an object whose workload the ledger has. In the home the usual decision stands.
    fn screen(&self, owned: &OwnedWorkload, decision: Decision) -> Plan {
        let GitOpsFacts {
            is_home,
            is_recorded,
            is_handed_over,
        } = self.standing;
        let synced = self.facts.synced().map(|mark| mark.generation);
        let has_generation = synced == Some(owned.generation);
        let is_writer = has_generation && is_home;
        let is_marked = has_generation && is_recorded && self.written.guarded;
        let is_unedited = decision == Decision::Settled;
        if is_unedited || is_marked && !is_writer {
            return Plan::GitOps(Action::CatchUp {
                is_unedited,
                is_recorded,
            });
        }
        let is_ledger_behind = synced.is_some_and(|generation| {
            generation > owned.generation || self.facts.view.may_lack(generation)
        });
        if is_writer || is_ledger_behind || decision == Decision::Wait {
            return Plan::Execute(decision);
        }
        if !self.written.guarded {
            return Plan::Execute(Decision::Guard);
        }
        if !is_handed_over {
            return Plan::GitOps(Action::HandOver);
        }
        match self.facts.version {
            None => Plan::FindVersion,
            Some(Version::Current) => Plan::GitOps(Action::Mark {
                generation: owned.generation,
                digest: self.spec.digest(),
            }),
            Some(Version::Recorded) => Plan::GitOps(Action::Supersede(owned.home.clone())),
            Some(Version::Earlier) => Plan::GitOps(Action::Record),
            Some(Version::New(Turn::Wait(rest))) => {
                let divergence = Divergence::WaitingForHome(owned.home.clone());
                Plan::GitOps(Action::Leave(divergence, rest))
            }
            Some(Version::New(Turn::TakeOver)) => self.take_over(owned.generation),
        }
    }

    /// Proposes the object's version on top of `base`, which makes this cluster the home.
    fn take_over(&self, base: Generation) -> Plan {
        Plan::Execute(propose(self.written, base, self.facts.memory, self.spec))
    }
}
