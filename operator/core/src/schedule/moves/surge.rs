//! Extra replicas while a member is away: silent, or drained by its owner.
//!
//! The away member keeps its placement: a silent member may be healthy, and a drained member serves
//! until its replacements do. The other members are planned as if it were lost, and their
//! additional replicas are their surge. When the lease ends or the drain completes, the normal plan
//! finds the replicas in place. When the member is heard again or uncordoned, the surge ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::desired::{Desired, DesiredShares};
use crate::{
    id::{MemberName, WorkloadKey},
    reason::Reason,
    schedule::{
        context::WorkloadContext,
        share::{Shares, division, has_replicas, missing, spread},
    },
    state::State,
    workload::Share,
};

/// The most surge replicas in the federation. Beyond it, a failover waits for the end of the lease,
/// and a drain waits for its turn.
const MOST_REPLICAS: u32 = 2_000;

/// Drains and failbacks start no surge once only this much of the budget is left, so that silent
/// members can still be covered.
const KEPT_FOR_SILENT: u32 = MOST_REPLICAS / 2;

/// The surge replicas in the ledger, by workload.
#[derive(Debug, Default)]
pub(crate) struct Surges {
    placed: BTreeMap<WorkloadKey, u32>,
    total: u32,
}

impl Surges {
    /// Recounts one workload.
    pub(crate) fn sync(&mut self, state: &State, key: &WorkloadKey) {
        let surges = state
            .placements
            .of(key)
            .filter_map(|(_, row)| row.surge.as_ref());
        let placed = surges.fold(0_u32, |sum, surge| sum.saturating_add(surge.share.total()));
        let before = if placed > 0 {
            self.placed.insert(key.clone(), placed)
        } else {
            self.placed.remove(key)
        };
        let others = self.total.saturating_sub(before.unwrap_or(0));
        self.total = others.saturating_add(placed);
    }

    pub(crate) fn has(&self, key: &WorkloadKey) -> bool {
        self.placed.contains_key(key)
    }

    /// The budget at the start of a plan.
    pub(crate) fn budget(&self) -> SurgeBudget {
        SurgeBudget {
            left: MOST_REPLICAS.saturating_sub(self.total),
            refused: false,
            waits_for_room: false,
        }
    }
}

/// The surge replicas that a plan may still place, and the obstacles that the current workload met.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SurgeBudget {
    left: u32,
    refused: bool,
    waits_for_room: bool,
}

impl SurgeBudget {
    /// Whether no surge can start. Only a surge `for_silent` members may use the reserve.
    pub(crate) fn is_spent(self, for_silent: bool) -> bool {
        self.left <= if for_silent { 0 } else { KEPT_FOR_SILENT }
    }

    /// Whether a surge was refused since the last call.
    pub(crate) fn take_refused(&mut self) -> bool {
        std::mem::take(&mut self.refused)
    }

    /// Notes that a surge depends on free capacity.
    pub(crate) fn note_waits_for_room(&mut self, waits: bool) {
        self.waits_for_room |= waits;
    }

    /// Whether a surge depended on free capacity since the last call.
    pub(crate) fn take_waits_for_room(&mut self) -> bool {
        std::mem::take(&mut self.waits_for_room)
    }

    /// Subtracts `replicas`. Returns false if fewer are left, or if the budget [is
    /// spent](Self::is_spent).
    pub(crate) fn spend(&mut self, replicas: u32, for_silent: bool) -> bool {
        if replicas > 0 && (replicas > self.left || self.is_spent(for_silent)) {
            self.refused = true;
            return false;
        }
        self.left -= replicas;
        true
    }
}

/// A member's share during a surge.
pub(crate) struct SurgeStep {
    pub(crate) share: Share,
    /// The temporary part of `share`.
    pub(crate) extra: Share,
}

impl SurgeStep {
    /// The step from `before` towards `after` that removes no replica and moves no task; `None` if
    /// it adds no replica.
    pub(crate) fn between(before: Option<&Share>, after: &Share) -> Option<Self> {
        let before = before.cloned().unwrap_or_default();
        let mut share = after.at_least(&before);
        share.keep_tasks(&before);
        let extra = share.without(&before);
        (extra.total() > 0).then_some(Self { share, extra })
    }
}

/// The current shares from which the next division starts. Surge replicas count only if replicas
/// are missing, and then become permanent.
pub(crate) fn basis(context: &WorkloadContext<'_>) -> Shares {
    let base: Shares = context
        .placed
        .iter()
        .map(|(name, row)| (name.clone(), row.base()))
        .collect();
    let is_short = context.objects().any(|(target, total)| {
        let staying = base.iter().filter(|(name, _)| context.may_host(name));
        staying
            .map(|(_, share)| share.of(target))
            .fold(0, u32::saturating_add)
            < total
    });
    if is_short { with_surges(context) } else { base }
}

/// The current shares with their surges. An awaited lost member's surge does not count: it may
/// never have started.
fn with_surges(context: &WorkloadContext<'_>) -> Shares {
    let shares = context.placed.iter().map(|(name, row)| {
        let share = if context.awaits(name) {
            row.base()
        } else {
            row.share.clone()
        };
        (name.clone(), share)
    });
    shares.collect()
}

/// Adds to `desired` the surge that covers the away members in `shares`, if the budget allows it.
pub(crate) fn add(
    context: &WorkloadContext<'_>,
    shares: &Shares,
    budget: &mut SurgeBudget,
    desired: &mut DesiredShares,
) {
    let view = &context.view;
    let covers: BTreeSet<MemberName> = shares
        .keys()
        .filter(|name| needs_cover(context, name) && has_replicas(shares, name))
        .cloned()
        .collect();
    let Some(first) = covers.first().filter(|_| context.workload.may_surge()) else {
        return;
    };
    let silent = covers.iter().find(|name| view.soft.silent.contains(*name));
    let cause = match silent.cloned() {
        Some(member) if view.soft.control_planes_down.contains(&member) => Reason::MemberUnready {
            member,
            message: "its API server does not respond".into(),
        },
        Some(member) => Reason::MemberSilent { member },
        None => Reason::MemberDrained {
            member: first.clone(),
        },
    };

    let replanned = without_away_members(context);
    budget.note_waits_for_room(
        !missing::replicas(context, &replanned).is_empty()
            || spread::violation(context, &replanned).is_some(),
    );
    let (mut steps, mut new_replicas) = (Vec::new(), 0);
    for (name, after) in &replanned {
        if let Some(step) = SurgeStep::between(shares.get(name), after) {
            let running = context.placed.get(name).and_then(|row| row.surge.as_ref());
            new_replicas += step
                .extra
                .total()
                .saturating_sub(running.map_or(0, |it| it.share.total()));
            steps.push((name, step));
        }
    }
    if !budget.spend(new_replicas, silent.is_some()) {
        return;
    }
    for (name, SurgeStep { share, extra }) in steps {
        let reason = match desired.get(name) {
            // A certain loss is a stronger reason than a suspected loss.
            Some(it) if it.share.is_some() && it.reason.is_failover() => it.reason.clone(),
            Some(_) | None => cause.clone(),
        };
        desired.insert(
            name.clone(),
            Desired::surge(share, extra, covers.clone(), reason),
        );
    }
}

/// Whether a member is drained or silent. Silent members get no cover if `failover.after` waits
/// even for lost members.
fn needs_cover(context: &WorkloadContext<'_>, name: &MemberName) -> bool {
    let waits = context.workload.spec.moves_after() != Some(Duration::ZERO);
    context.view.drained.contains(name) || (context.view.soft.silent.contains(name) && !waits)
}

/// The shares if the away members were lost. A member without a heartbeat in this term keeps its
/// share and gains nothing.
fn without_away_members(context: &WorkloadContext<'_>) -> Shares {
    let mut hosts = context.shortlist.clone();
    hosts.retain(|name| !context.view.is_away(name));
    let may_grow = |name: &MemberName| context.view.is_available(name);
    let domains = spread::domains(context, &hosts);
    division::shares(context, &hosts, &with_surges(context), may_grow, &domains)
}
