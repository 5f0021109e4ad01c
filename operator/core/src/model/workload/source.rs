//! `spec.source`: an application that already runs in one member, and that another tool deploys
//! there.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Manifest, Mode, OnDisconnect, SpecError, WorkloadSpec};
use crate::id::MemberName;

/// The label by which a cluster's administrator lets workloads take over the applications of a
/// namespace, with the value `allowed`.
pub const SOURCE_LABEL: &str = "hanse.dev/source";

/// The objects of an application. Its JSON is the JSON that users write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Source {
    /// The member in which it runs.
    pub member: MemberName,
    /// Selects the objects of this release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_release: Option<String>,
    /// Selects the objects with these labels. Without a release and labels, the whole namespace is
    /// selected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub selector: BTreeMap<String, String>,
    /// The selected objects that stay in `member` alone, as `KIND/NAME`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub exclude: BTreeSet<String>,
    /// How often `member` has changed.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub takeovers: u32,
}

impl WorkloadSpec {
    /// Whether another tool deploys the workload's objects in `member`.
    #[must_use]
    pub fn has_source_in(&self, member: &MemberName) -> bool {
        self.source
            .as_ref()
            .is_some_and(|source| source.member == *member)
    }

    pub(super) fn check_source(&self) -> Result<(), SpecError> {
        if self.source.is_none() {
            return Ok(());
        }
        let is_copied =
            self.copies_volumes() && !self.has_database() || self.data.is_some() && self.is_whole();
        let stops_pods = self.suspend || self.failover.on_disconnect != OnDisconnect::KeepRunning;
        let objection = if self.manifests.is_empty() {
            "has not been read yet; if that lasts, the Events of this workload in the source's cluster name the cause"
        } else if self.has_fences() && !self.is_whole() {
            "changes no pod, so it excludes `failover.fencing: Sidecar`, `consistency: Paused` and the driver 'CloudNativePG'"
        } else if self.rollout.is_some() || self.bundle.is_some() || stops_pods {
            "is deployed by another tool, so it excludes `rollout`, `bundle`, `suspend` and `failover.onDisconnect`"
        } else if !is_copied
            && (self.placement.mode == Mode::Single
                || self.manifests.iter().any(Manifest::has_claims))
        {
            "with a claim or with mode 'Single' needs `data: {driver: Volumes}`; delete the workload, and run `kubectl hanse federate` again"
        } else {
            return Ok(());
        };
        Err(SpecError::Source(objection))
    }
}
