//! A rehearsal starts the newest copy of a workload in an isolated namespace of a follower, beside
//! production. [`RehearsalObjects`] makes its objects.

mod database;
mod names;
mod objects;
mod resolver;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use self::objects::{CHECK_JOB, PROBE_JOB, REHEARSAL_LABEL, RehearsalObjects};
#[doc(hidden)]
pub use self::resolver::{RESOLVER, RESOLVER_PORT};
// The name in earlier releases.
#[doc(hidden)]
pub use self::objects::RehearsalObjects as Scene;
use crate::{json::Json, rollout::Verdict};

/// The owner's request to begin a rehearsal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Plan {
    /// The Job that checks the copy, as JSON.
    pub check: Option<String>,
    /// The time for all steps.
    pub timeout_seconds: u32,
}

impl Plan {
    /// A rehearsal with this check.
    #[must_use]
    pub fn new(check: Option<&Json>, timeout_seconds: u32) -> Self {
        let check = check.map(|job| serde_json::json!(job).to_string());
        Self {
            check,
            timeout_seconds,
        }
    }
}

/// The state of a rehearsal in its host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Progress {
    /// The present step, in words.
    pub step: String,
    /// The time of the copy, in seconds since 1970.
    pub copy_time: Option<i64>,
    /// The seconds from the start until the application was ready.
    pub ready_seconds: Option<u32>,
    /// The last lines of a container that has failed. They may have the application's data, so they
    /// stay out of the ledger.
    pub output: String,
    /// The result, once the namespace is removed. `Inconclusive` is a refusal, which says nothing
    /// about the copy.
    pub verdict: Option<Verdict>,
}
