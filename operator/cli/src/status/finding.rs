//! The findings of `status`, and their severity.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Serialize;

/// Ordered from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Safety {
    /// Everything runs, and continues to run when any one member is lost.
    Safe,
    /// Everything runs, and one more loss would stop some of it. Or an edit or a planned move is
    /// under way.
    AtRisk,
    /// Something does not run, or nothing can be decided.
    Failing,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Finding {
    pub(super) safety: Safety,
    pub(super) message: String,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LostMember {
    pub(super) name: String,
    pub(super) since: Option<Time>,
}

impl LostMember {
    pub(super) fn finding(&self) -> Finding {
        let message = format!(
            "member {} is lost: it did not renew its lease in time",
            self.name
        );
        Finding {
            safety: Safety::AtRisk,
            message,
        }
    }
}
