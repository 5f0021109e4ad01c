//! The view of the federation that one run of the planner uses.

use std::collections::BTreeSet;

use crate::{
    id::{MemberName, WorkloadKey},
    report::PlacementPhase,
    schedule::{
        eligible::{load::LoadOrder, rooms::Rooms},
        soft_state::SoftState,
    },
    state::{Lease, Member, State},
};

/// The inputs that all workloads of one plan share.
#[derive(Clone, Copy)]
pub(crate) struct PlanView<'a> {
    pub(crate) state: &'a State,
    pub(crate) soft: &'a SoftState<'a>,
    /// The members that their owners drain, and the member that a drill drains of the planned
    /// workload.
    pub(crate) drained: &'a BTreeSet<MemberName>,
    /// Members by their number of placements, this plan's included.
    pub(crate) order: &'a LoadOrder,
    /// The free capacity of each member, less this plan's placements.
    pub(crate) rooms: &'a Rooms,
}

impl<'a> PlanView<'a> {
    pub(crate) fn member(&self, name: &MemberName) -> Option<&'a Member> {
        self.state.members.get(name)
    }

    pub(crate) fn holds_lease(&self, name: &MemberName) -> bool {
        self.member(name).is_some_and(|it| it.lease.is_held())
    }

    /// Whether a member's lease has ended. Unlike a revoked member, it may return.
    pub(crate) fn is_lost(&self, name: &MemberName) -> bool {
        self.member(name)
            .is_some_and(|it| matches!(it.lease, Lease::Lost { .. }))
    }

    /// Whether a member cannot start pods now: it is silent, or its API server is down.
    pub(crate) fn is_unresponsive(&self, name: &MemberName) -> bool {
        self.soft.silent.contains(name) || self.soft.control_planes_down.contains(name)
    }

    /// Whether a member is silent or drained, so that other members surge for it.
    pub(crate) fn is_away(&self, name: &MemberName) -> bool {
        self.soft.silent.contains(name) || self.drained.contains(name)
    }

    /// Whether a member is not away, and has sent a heartbeat in this term.
    pub(crate) fn is_available(&self, name: &MemberName) -> bool {
        !self.is_away(name) && !self.soft.unheard.contains(name)
    }

    /// Whether a host reports its current placement as ready. True in a simulation, which has no
    /// reports.
    pub(crate) fn is_reported_ready(&self, key: &WorkloadKey, host: &MemberName) -> bool {
        let Some(reports) = self.soft.reports else {
            return true;
        };
        let (Some(report), Some(row), Some(workload)) = (
            reports.get(key, host),
            self.state.placements.get(key, host),
            self.state.workloads.get(key),
        ) else {
            return false;
        };
        !self.soft.control_planes_down.contains(host)
            && report.phase == PlacementPhase::Ready
            && report.is_about(row.epoch, workload.generation)
    }
}
