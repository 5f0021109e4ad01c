//! `status.lastDrill` and `status.lastRehearsal`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::DNS_LABEL;

/// The last run of `kubectl hanse drill`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct DrillStatus {
    /// The member that the workload left.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// The time at which the move back to that member began, or begins at the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub return_time: Option<Time>,
    /// `Passed`, `Failed`, or `Unfinished` while the drill runs and after its command was killed.
    pub result: DrillResult,
    /// The step that failed, and the cause. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
}

/// The result of a drill.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum DrillResult {
    /// The drill runs, or its command was killed.
    #[default]
    Unfinished,
    /// The workload served in both places.
    Passed,
    /// A move or a probe failed.
    Failed,
}

/// The last run of `kubectl hanse drill --rehearse` that had a result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct RehearsalStatus {
    /// The member that has started the copy.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub member: String,
    /// The time at which the rehearsal ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// `Passed` or `Failed`. After a failure, `Protected` is false until a rehearsal passes.
    pub result: DrillResult,
    /// The duration of the rehearsal.
    #[schemars(range(min = 0, max = 2_147_483_647))]
    pub duration_seconds: i32,
    /// The step that failed, and the cause. At most 1024 characters.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 1024))]
    pub message: String,
}
