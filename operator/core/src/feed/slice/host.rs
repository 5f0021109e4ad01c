//! The status of a workload on one member: the decision, and the member's report.

use serde::{Deserialize, Serialize};

use crate::{id::Epoch, reason::Reason, report::PlacementReport};

/// How one workload stands on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HostStanding {
    /// The replicas decided; 0 while being removed.
    pub replicas: u32,
    /// The number of surge replicas among them.
    #[serde(default)]
    pub surge: u32,
    /// How its member is.
    #[serde(default, skip_serializing_if = "HostState::is_well")]
    pub host: HostState,
    /// The placement's, or the removal's.
    pub epoch: Epoch,
    /// Why it was decided; `None` while it is being removed.
    pub reason: Option<Reason>,
    /// Whether the member still has to remove its objects.
    pub removing: bool,
    /// Whether the member only has its objects ready, to take over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
    /// Whether the member's lease is held.
    pub lease_held: bool,
    /// The member's last report; `None` before the first.
    pub report: Option<PlacementReport>,
}

impl HostStanding {
    /// Whether the member is to run its part, and not only to have the objects ready or to remove
    /// them.
    #[must_use]
    pub fn is_placed(&self) -> bool {
        !self.removing && !self.standby
    }
}

/// How the member of a placement is, as far as that matters for it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HostState {
    /// It takes part.
    #[default]
    Well,
    /// It is silent, and a surge covers it. Its last report is stale.
    Covered,
    /// Its API server is down. Its last report is stale, and its pods keep running.
    ControlPlaneDown,
    /// Its owner drains it.
    Drained,
}

impl HostState {
    /// Whether it is [`Self::Well`].
    #[must_use]
    pub fn is_well(&self) -> bool {
        *self == Self::Well
    }
}
