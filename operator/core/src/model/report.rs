//! A host's report about one placement.

use std::{collections::BTreeSet, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{
    cause::{Cause, older},
    data::CopyReport,
    id::{Epoch, Generation},
    rollout::RevisionReport,
    traffic::SignedEndpoints,
};

/// How far a host has come with a placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PlacementPhase {
    /// Applied and not yet as ready as it should be.
    Applied,
    /// Everything is there and ready.
    Ready,
    /// An object could not be applied; the message names it.
    Refused,
    /// An object is there and cannot become ready; the message names it.
    Failed,
    /// Stopped by the host itself, because its lease ended.
    Stopped,
    /// Its objects are being removed; the message names the object that remains.
    Removing,
}

/// A host's report about one placement: soft state, never in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlacementReport {
    /// The epoch applied.
    pub epoch: Epoch,
    /// The generation applied.
    pub generation: Generation,
    /// How far it has come.
    pub phase: PlacementPhase,
    /// Ready replicas (or, where nothing scales, 1 when all objects are ready and 0 otherwise).
    pub ready: u32,
    /// Whether anything of it runs there, of whatever version. A host that does not say may.
    #[serde(default = "may_run")]
    pub runs: bool,
    /// Whether some of its replicas are still to be replaced by newer ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolls_out: bool,
    /// The replicas that should run, if another controller decides that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired: Option<u32>,
    /// That controller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaled_by: Option<String>,
    /// The object that is furthest from ready, and why; empty when all are ready. At most 1,024
    /// characters.
    pub message: String,
    /// The causes that the message names. A host below level 5 sends none.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub causes: BTreeSet<Cause>,
    /// The addresses for `spec.traffic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<Arc<SignedEndpoints>>,
    /// The copy in a follower of `spec.data`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<Box<CopyReport>>,
    /// The revision, with `spec.rollout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Box<RevisionReport>>,
    /// Whether it is not ready because of a fault, and not because of a start or an update.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failing: bool,
    /// In the member of `spec.source`: the part of the application that the other members lack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncaptured: Option<Box<Uncaptured>>,
    /// With `spec.source`: why a failover from or to this member would not work as specified,
    /// although its objects are applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unprepared: Option<Box<str>>,
}

/// Why the other members would not start the current version of a source's whole application. Each
/// variant has the details in words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Uncaptured {
    /// An upgrade is under way.
    Upgrading(String),
    /// No version is captured until a person acts.
    Stopped(String),
    /// These objects exist only in the source.
    LeftBehind(String),
}

impl PlacementReport {
    /// A report of a placement that may run, without ready replicas or details.
    #[doc(hidden)]
    #[must_use]
    pub fn new(epoch: Epoch, generation: Generation, phase: PlacementPhase) -> Self {
        Self {
            epoch,
            generation,
            phase,
            ready: 0,
            runs: true,
            rolls_out: false,
            desired: None,
            scaled_by: None,
            message: String::new(),
            causes: BTreeSet::new(),
            endpoints: None,
            copy: None,
            rollout: None,
            is_failing: false,
            uncaptured: None,
            unprepared: None,
        }
    }

    /// Whether the host reports this cause.
    #[must_use]
    pub fn has_cause(&self, cause: Cause) -> bool {
        if self.causes.is_empty() {
            return older::report_names(&self.message, cause);
        }
        self.causes.contains(&cause)
    }

    /// Whether a job waits in the host's Kueue.
    pub(crate) fn is_queued(&self) -> bool {
        self.phase == PlacementPhase::Applied && self.has_cause(Cause::Queued)
    }

    /// Whether a job exists, and some of its pods are not ready yet.
    pub(crate) fn awaits_job(&self) -> bool {
        self.is_queued()
            || self.phase == PlacementPhase::Applied && self.has_cause(Cause::StartingPods)
    }

    /// Whether a pod is unschedulable.
    pub(crate) fn lacks_node(&self) -> bool {
        self.phase == PlacementPhase::Applied && self.has_cause(Cause::NoNode)
    }

    /// Whether it is about the placement of this epoch and generation, and no earlier one.
    #[must_use]
    pub fn is_about(&self, epoch: Epoch, generation: Generation) -> bool {
        self.epoch == epoch && self.generation == generation
    }
}

/// For serde.
fn may_run() -> bool {
    true
}
