//! Decides when a guest gets notice, and when a notice is taken back.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{DEFAULT_NOTICE_SECONDS, Hosting, Usage};
use crate::{id::WorkloadKey, workload::GroupKind};

/// A host's record of a guest workload. It is stored, so it outlives the grant and the operator's
/// process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Stay {
    /// The notice period of the last grant that covered the workload; `None` is
    /// [`DEFAULT_NOTICE_SECONDS`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notice_seconds: Option<u32>,
    /// The usage of the version that was admitted last.
    pub usage: Usage,
    /// The notice, once it is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notice: Option<Notice>,
    /// Whether the notice has run out and the objects are deleted.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ended: bool,
}

/// The announced end of a guest workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Notice {
    /// The deadline by the host's clock, in seconds since 1970.
    pub ends_at: i64,
    /// Whether the cause is the revocation of the host, and not a withdrawn grant.
    pub revoked: bool,
}

impl Stay {
    /// The record at `now`, in seconds since 1970. `applied` are the kinds that the workload has in
    /// the host, so a refused edit ends nothing. `revoked` is `None` while no voter says whether
    /// the host is a member.
    ///
    /// Returns `None` if an unreadable policy may hold the grant: then no notice starts or runs
    /// out.
    #[must_use]
    pub fn reviewed(
        mut self,
        hosting: &Hosting,
        workload: &WorkloadKey,
        applied: &BTreeSet<GroupKind>,
        revoked: Option<bool>,
        now: i64,
    ) -> Option<Self> {
        if let Some(rules) = hosting.rules(workload, applied) {
            self.notice_seconds = rules.notice_seconds;
        }
        let revoked = revoked.unwrap_or_else(|| self.notice.is_some_and(|it| it.revoked));
        if !revoked && hosting.grants_each(workload, applied) {
            return Some(Self {
                notice: None,
                ..self
            });
        }
        let period = self.notice_seconds.unwrap_or(DEFAULT_NOTICE_SECONDS);
        let ends_at = self
            .notice
            .map_or_else(|| now + i64::from(period), |it| it.ends_at);
        self.notice = Some(Notice { ends_at, revoked });
        (revoked || !hosting.is_partial).then_some(self)
    }
}
