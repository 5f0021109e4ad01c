//! The leader's conclusions from the behaviour of hosts over time.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::{
    id::{MemberName, WorkloadKey},
    reason::Reason,
    state::Workload,
    workload::{Mode, WorkloadSpec},
};

/// How long a member that refused a share gets no other share of that workload. A port or a quota
/// may well have changed by then, and no user has to intervene.
pub const AVOIDED_FOR: Duration = Duration::from_mins(10);

/// The conclusions for all workloads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observations {
    about: BTreeMap<WorkloadKey, WorkloadObservations>,
    /// The members that have been healthy for long enough to receive replicas by a rebalance. Empty
    /// unless a workload rebalances.
    settled: BTreeSet<MemberName>,
}

/// The conclusions for one workload.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct WorkloadObservations {
    /// The members that a share has to leave, each with cause and message.
    leaving: BTreeMap<MemberName, (LeaveCause, String)>,
    /// The members with a cap on their replicas, each with cap and message.
    limits: BTreeMap<MemberName, (u32, String)>,
    /// The members avoided for long enough.
    forgiven: BTreeSet<MemberName>,
    /// The members that are back and due to get their part again.
    back: BTreeSet<MemberName>,
    /// The members that are lost and waited for.
    awaited: BTreeSet<MemberName>,
    /// How many replicas its timetable asks for.
    pub(crate) wanted: Option<u32>,
    /// Whether its owner asked to have it divided anew.
    pub(crate) rebalance_requested: bool,
    /// How many replicas may still move for evenness within the hour, if that is limited.
    pub(crate) moves_left: Option<u32>,
    /// How far its autoscaler may go in some members from now on.
    pub(crate) limits_by_use: Option<AutoscalerLimits>,
    /// The phase of its drill.
    pub(crate) drill: Option<DrillPhase>,
}

/// The move that a drill asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DrillPhase {
    /// The workload leaves this member.
    Away(MemberName),
    /// The workload returns to this member.
    Back(MemberName),
}

/// How far the autoscaler of a workload may go in some members from now on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AutoscalerLimits {
    /// The first member where it is at its limit.
    pub(crate) busy: MemberName,
    pub(crate) most: BTreeMap<MemberName, u32>,
}

/// Why a share leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeaveCause {
    /// The host refuses it.
    Refused,
    /// Nothing of it is ready there any more.
    Unready,
}

impl Observations {
    /// Observations about a single workload, for tests.
    #[cfg(test)]
    pub(crate) fn of(key: &WorkloadKey, object: impl FnOnce(&mut WorkloadObservations)) -> Self {
        let mut observations = Self::default();
        object(observations.of_mut(key));
        observations
    }

    pub(crate) fn of_mut(&mut self, key: &WorkloadKey) -> &mut WorkloadObservations {
        self.about.entry(key.clone()).or_default()
    }

    pub(crate) fn get(&self, key: &WorkloadKey) -> Option<&WorkloadObservations> {
        self.about.get(key)
    }

    /// Whether the share of `member` should leave it.
    pub(crate) fn leaves(&self, key: &WorkloadKey, member: &MemberName) -> bool {
        let about = self.get(key);
        about.is_some_and(|about| about.leaving.contains_key(member))
    }

    /// Whether a part stays with `member`, should that be lost.
    pub(crate) fn waits_for(
        &self,
        key: &WorkloadKey,
        workload: &Workload,
        member: &MemberName,
    ) -> bool {
        let is_awaited = |about: &WorkloadObservations| about.awaited.contains(member);
        match &workload.tenure {
            Some(tenure) if tenure.is_declared_off() => false,
            Some(tenure) if tenure.is_pinned => true,
            Some(_) | None => {
                workload.spec.moves_after().is_none() || self.get(key).is_some_and(is_awaited)
            }
        }
    }

    /// Sets the replicas that the timetable of a simulated `spec` asks for at `time`.
    pub(crate) fn put(&mut self, key: &WorkloadKey, spec: &WorkloadSpec, time: i64) {
        let wanted = spec.slot_at(time).replicas;
        if wanted != self.wanted(key) {
            self.of_mut(key).wanted = wanted;
        }
    }

    /// How many replicas a workload has by its timetable instead of `placement.replicas`.
    pub(crate) fn wanted(&self, key: &WorkloadKey) -> Option<u32> {
        self.get(key)?.wanted
    }

    /// The member that a drill drains of this workload alone. A primary is asked for a handover
    /// instead, so that it stays a follower.
    pub(crate) fn drained_by_drill(
        &self,
        key: &WorkloadKey,
        workload: &Workload,
    ) -> Option<&MemberName> {
        match &self.get(key)?.drill {
            Some(DrillPhase::Away(member)) if workload.spec.data.is_none() => Some(member),
            Some(_) | None => None,
        }
    }

    /// The members that a share of this workload has to leave.
    pub(crate) fn leaving(&self, key: &WorkloadKey) -> impl Iterator<Item = &MemberName> {
        let about = self.get(key).into_iter();
        about.flat_map(|about| about.leaving.keys())
    }

    pub(crate) fn settle(&mut self, member: &MemberName) {
        self.settled.insert(member.clone());
    }

    /// The members that may receive replicas by a rebalance.
    pub(crate) fn settled(&self) -> &BTreeSet<MemberName> {
        &self.settled
    }

    /// The workloads about which `other` says something else.
    pub(crate) fn difference<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = &'a WorkloadKey> {
        let all = self.about.keys().chain(other.about.keys());
        all.filter(move |key| self.get(key) != other.get(key))
    }

    /// The message of `member`, if it refuses the workload or did so recently.
    pub(crate) fn refusal<'a>(
        &'a self,
        key: &WorkloadKey,
        workload: &'a Workload,
        member: &MemberName,
    ) -> Option<&'a str> {
        if workload.spec.placement.mode == Mode::Duplicated {
            return None;
        }
        let about = self.get(key);
        if let Some((_, message)) = about.and_then(|about| about.leaving.get(member)) {
            return Some(message);
        }
        let avoided = workload.avoided.get(member)?;
        (!about.is_some_and(|it| it.forgiven.contains(member))).then_some(avoided)
    }
}

impl WorkloadObservations {
    pub(crate) fn leave(&mut self, member: &MemberName, message: &str, why: LeaveCause) {
        let leaving = (why, message.to_owned());
        self.leaving.insert(member.clone(), leaving);
    }

    pub(crate) fn limit(&mut self, member: &MemberName, replicas: u32, message: &str) {
        let limit = (replicas, message.to_owned());
        self.limits.insert(member.clone(), limit);
    }

    pub(crate) fn forgive(&mut self, member: &MemberName) {
        self.forgiven.insert(member.clone());
    }

    /// The cap on the replicas of `member`, and its message.
    pub(crate) fn limit_of(&self, member: &MemberName) -> Option<(u32, &str)> {
        let (replicas, message) = self.limits.get(member)?;
        Some((*replicas, message))
    }

    pub(crate) fn await_return(&mut self, member: &MemberName) {
        self.awaited.insert(member.clone());
    }

    pub(crate) fn give_back(&mut self, member: &MemberName) {
        self.back.insert(member.clone());
    }

    /// The members that are back and due to get their part again.
    pub(crate) fn returned(&self) -> impl Iterator<Item = &MemberName> {
        self.back.iter()
    }

    pub(crate) fn has_limits(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Why a share leaves `member`, if it does.
    pub(crate) fn reason(&self, member: &MemberName) -> Option<Reason> {
        let (why, message) = self.leaving.get(member).cloned()?;
        let member = member.clone();
        let reason = match why {
            LeaveCause::Refused => Reason::MemberRefused { member, message },
            LeaveCause::Unready => Reason::MemberUnready { member, message },
        };
        Some(reason.bounded())
    }
}

/// The reason against a member that refused a workload, or did not keep it ready.
pub(crate) const REFUSED: &str = "Refused";

/// Why such a member does not host the workload.
pub(crate) fn exclusion(message: &str) -> String {
    let again = AVOIDED_FOR.as_secs() / 60;
    format!(
        "it could not take its part, and gets none before an edit or for {again} min: {message}"
    )
}
