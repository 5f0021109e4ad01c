//! A chart that is too large for one workload, or spans namespaces: a main workload and its companions.
//!
//! A companion runs where the main workload does, and is deleted with it. Each names the other, so the author of the main workload
//! gains no rights in the namespace of a companion.

use serde::{Deserialize, Serialize};

use super::{SpecError, WorkloadSpec, is_default, items::check_items};
use crate::id::{Namespace, ObjectName, WorkloadKey};

/// The most companions of a workload; the CRD states the same bound.
pub const MAX_COMPANIONS: usize = 32;

/// The ties of one workload of a bundle. Its JSON is that of `spec.bundle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bundle {
    /// Equal in all workloads of one version of the chart.
    pub revision: String,
    /// In a companion: the main workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub main: Option<WorkloadRef>,
    /// In the main workload: its companions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub companions: Vec<Companion>,
}

/// Another workload of the same owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadRef {
    /// Its name.
    pub name: ObjectName,
    /// Its namespace; `None` for the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
}

/// One companion of a main workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Companion {
    /// The companion.
    pub workload: WorkloadRef,
    /// Whether a host starts the pods of the main workload only when the companion is ready there.
    #[serde(default, skip_serializing_if = "is_default")]
    pub awaited: bool,
}

impl WorkloadRef {
    /// The workload that this names in the specification of `referrer`.
    #[must_use]
    pub fn key(&self, referrer: &WorkloadKey) -> WorkloadKey {
        WorkloadKey {
            owner: referrer.owner.clone(),
            namespace: self
                .namespace
                .as_ref()
                .unwrap_or(&referrer.namespace)
                .clone(),
            name: self.name.clone(),
        }
    }
}

impl Bundle {
    /// The main workload, where `own` is the workload with these ties.
    #[must_use]
    pub fn main_key(&self, own: &WorkloadKey) -> WorkloadKey {
        self.main
            .as_ref()
            .map_or_else(|| own.clone(), |main| main.key(own))
    }
}

impl WorkloadSpec {
    /// The main workload, if `own` is a companion.
    pub(crate) fn main_workload(&self, own: &WorkloadKey) -> Option<WorkloadKey> {
        Some(self.bundle.as_ref()?.main.as_ref()?.key(own))
    }

    /// The companions that `own` lists.
    pub(crate) fn companions(&self, own: &WorkloadKey) -> Vec<WorkloadKey> {
        self.bundle
            .iter()
            .flat_map(|it| &it.companions)
            .map(|it| it.workload.key(own))
            .collect()
    }

    pub(super) fn check_bundle(&self) -> Result<(), SpecError> {
        let Some(bundle) = &self.bundle else {
            return Ok(());
        };
        check_items(
            "bundle.companions",
            &bundle.companions,
            MAX_COMPANIONS,
            |_| {
                bundle
                    .main
                    .is_some()
                    .then(|| "must be absent beside `bundle.main`".to_owned())
            },
        )
    }
}
