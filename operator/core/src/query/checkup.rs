//! The facts that an operator gathers for `kubectl hanse check`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// One operator's findings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Checkup {
    /// RBAC rights that the operator needs for its own work and lacks, each as `VERB RESOURCE`.
    pub missing_rights: Vec<String>,
    /// The missing rights for kinds that most applications contain.
    pub missing_workload_rights: Vec<String>,
    /// The answer of each member that votes or offers to, by its name.
    pub peers: BTreeMap<String, Probe>,
    /// The days until this member's rescue file expires; `None` without a valid file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rescue_days: Option<u64>,
}

/// The result of asking a member at its peer address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Probe {
    /// The address did not lead to that member.
    Unreachable {
        /// The error of the connection.
        error: String,
    },
    /// The member answered, and its operator is too old to call others.
    Unsupported,
    /// The member called the others in turn.
    Answered {
        /// The members that it reached.
        reached: BTreeSet<String>,
    },
}
