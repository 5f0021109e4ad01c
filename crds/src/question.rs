//! The questions that the CLI asks the operator of a cluster, as JSON in a `ConfigMap` or an
//! `Inspection` ([`crate::names::QUESTION_LABEL`]).

use serde::{Deserialize, Serialize};

use crate::FailureDomain;

/// A question. Only [`Submit`](Self::Submit) changes anything.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Question {
    /// Why a workload runs where it does and not elsewhere.
    Explain {
        /// Namespace of the workload.
        namespace: String,
        /// Name of the workload.
        name: String,
    },
    /// The scheduling decisions about a workload, with time, leader and reason.
    History {
        /// Namespace of the workload.
        namespace: String,
        /// Name of the workload.
        name: String,
    },
    /// Lost members and the impact of each loss.
    Outages {},
    /// The steps of the last moves and failovers of `Single` workloads.
    Moves {},
    /// Whether the operator has its RBAC permissions, and whether the voters reach each other.
    Check {},
    /// Progress of the drain of this cluster's member.
    Drain {},
    /// The changes in each member if this `FederatedWorkload` were applied, as reported by its hosts.
    Diff {
        /// The workload, with its name, namespace and spec.
        workload: serde_json::Value,
    },
    /// The members that would host a namespace.
    Offers {
        /// The namespace.
        namespace: String,
    },
    /// The federation's rules, the attestations of all members, and this owner's quotas.
    Standards {},
    /// The usage of a month.
    Usage {
        /// The month, such as `2026-11`.
        month: String,
        /// Whether it is about this owner's guests.
        hosted: bool,
    },
    /// A signed report of the members that hold a part of a workload.
    Report {
        /// Namespace of the workload.
        namespace: String,
        /// Name of the workload.
        name: String,
    },
    /// Hands an attestation to the ledger.
    Submit {
        /// The DSSE envelope.
        envelope: String,
    },
    /// The effect of hypothetical changes.
    Simulate {
        /// Failure domains to treat as lost.
        lose: Vec<Loss>,
        /// Objects to treat as applied: `FederatedWorkload`s, and new `Member`s with their `HostingPolicy`s.
        objects: Vec<serde_json::Value>,
    },
}

impl Question {
    /// Whether an `Inspection` may carry it: the questions of the dashboard, which neither contain nor return a manifest.
    #[must_use]
    pub fn is_for_viewers(&self) -> bool {
        match self {
            Self::Explain { .. }
            | Self::History { .. }
            | Self::Outages {}
            | Self::Moves {}
            | Self::Offers { .. }
            | Self::Standards {}
            | Self::Usage { .. } => true,
            Self::Simulate { objects, .. } => objects.is_empty(),
            Self::Check {}
            | Self::Drain {}
            | Self::Diff { .. }
            | Self::Report { .. }
            | Self::Submit { .. } => false,
        }
    }
}

/// A failure domain that is lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Loss {
    /// The type of failure domain.
    pub domain: FailureDomain,
    /// The name of the member, region, provider or owner.
    pub name: String,
}
