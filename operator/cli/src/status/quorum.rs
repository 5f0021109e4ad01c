//! The federation in the answer of `status`, and the findings about the federation.

use std::collections::{BTreeMap, BTreeSet};

use hanse_crds::{
    Condition, ConditionStatus, Federation, FederationRole, FederationStatus, Lease, Member,
    OwnerRequest, Quorum, condition::VERIFIED,
};
use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt;
use serde::Serialize;

use super::finding::{Finding, LostMember, Safety};
use crate::{
    federation::revocation,
    prose::{clean, count},
    votes::{ADD_VOTERS, DOMAINS, Votes},
};

/// An operator reports every ten seconds at least. Five more are for its standby to take over.
const REPORTS_WITHIN: SignedDuration = SignedDuration::from_secs(15);

/// An operator that knows a level below 3 reports every two minutes at least.
const OLD_REPORTS_WITHIN: SignedDuration = SignedDuration::from_mins(3);

/// With fewer, losing one voter stops all decisions.
const VOTERS_TO_SURVIVE_A_LOSS: usize = 3;

/// When its status was last written, by the clock of the API server, as `now` is: that of the
/// operator's node may be wrong.
fn written_at(federation: &Federation) -> Option<Time> {
    let fields = federation.metadata.managed_fields.iter().flatten();
    let of_status = fields.filter(|it| it.subresource.as_deref() == Some("status"));
    of_status.filter_map(|it| it.time.clone()).max()
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FederationRow {
    pub(super) id: Option<String>,
    pub(super) quorum: Option<Quorum>,
    pub(super) leader: Option<String>,
    pub(super) voters: BTreeSet<String>,
    /// The voters that do not vote now.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) silent_voters: BTreeSet<String>,
    /// The owner and the provider that hold most votes, so that the loss of either ends the quorum.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) majority: BTreeMap<&'static str, String>,
    pub(super) height: Option<i64>,
    pub(super) head: Option<String>,
    pub(super) term: Option<i64>,
    /// This member.
    pub(super) member: Option<String>,
    pub(super) owner: Option<String>,
    pub(super) role: Option<FederationRole>,
    pub(super) lease: Option<Lease>,
    /// The workloads of all owners that are placed on this member.
    pub(super) hosting: i32,
    /// When the operator of this cluster last reported, if that is long ago.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) silent_since: Option<Time>,
    /// The consequence of this member's revocation, if it was revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revoked: Option<String>,
    /// How this member is told something else than most voters signed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) contradiction: Option<String>,
    /// The requests on which owners still vote.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) requests: Vec<OwnerRequest>,
}

impl FederationRow {
    pub(super) fn of(federation: Federation, members: &[Member], now: Timestamp) -> Self {
        let written = written_at(&federation);
        let FederationStatus {
            id,
            member,
            role,
            leader,
            quorum,
            voters,
            silent_voters,
            term,
            height,
            head,
            reported_time,
            conditions,
            requests,
            ..
        } = federation.status.unwrap_or_default();
        let own = members.iter().find(|row| Some(row.name_any()) == member);
        let own = own.and_then(|row| row.status.as_ref());
        let denied = |it: &&Condition| it.type_ == VERIFIED && it.status == ConditionStatus::False;
        let patience = if own.and_then(|status| status.level) >= Some(3) {
            REPORTS_WITHIN
        } else {
            OLD_REPORTS_WITHIN
        };
        let reported = reported_time.map(|it| written.unwrap_or(it));
        let silent_since = reported.filter(|it| now.duration_since(it.0) > patience);
        let majority = DOMAINS.into_iter().filter_map(|(domain, name_of)| {
            let (name, _) = Votes::count(&voters, members, name_of).majority?;
            Some((domain, clean(name)))
        });
        Self {
            majority: majority.collect(),
            requests,
            revoked: revocation(&conditions).map(|it| clean(&it.message)),
            contradiction: conditions.iter().find(denied).map(|it| clean(&it.message)),
            id,
            quorum,
            leader,
            voters,
            silent_voters,
            height,
            head,
            term,
            owner: own.and_then(|status| status.owner.clone()),
            lease: own
                .and_then(|status| status.lease)
                .filter(|_| silent_since.is_none()),
            hosting: own.map_or(0, |status| status.workloads),
            silent_since,
            member,
            role,
        }
    }

    /// The findings about the federation itself. The members in `lost` have findings of their own.
    pub(super) fn findings(&self, lost: &[LostMember]) -> Vec<Finding> {
        if let Some(why) = &self.revoked {
            return vec![Finding {
                safety: Safety::Failing,
                message: why.clone(),
            }];
        }
        let silent = self.silent_since.as_ref().map(|since| Finding {
            safety: Safety::Failing,
            message: format!(
                "the operator of this cluster has reported nothing since {}, and this status is from then. Does it run? \
                 kubectl get pods -A -l app.kubernetes.io/name=hanse",
                since.0
            ),
        });
        let mut findings: Vec<_> = silent.into_iter().collect();
        findings.extend(quorum_findings(self));
        findings.extend(silent_voters(self, lost));
        findings.extend(self.contradiction.as_ref().map(|why| Finding {
            safety: Safety::AtRisk,
            message: format!("this cluster is told something else than most voters signed: {why}"),
        }));
        findings
    }
}

fn quorum_findings(federation: &FederationRow) -> Vec<Finding> {
    let voters = federation.voters.len();
    let finding = match federation.quorum {
        None => Some((
            Safety::Failing,
            "the operator of this cluster has not reported yet whether there is a quorum".to_owned(),
        )),
        Some(Quorum::Lost) => Some((
            Safety::Failing,
            "the quorum is lost: nothing can be decided. Everything keeps running as last decided, except Single \
             workloads, which stop when their host's lease ends. One more voter that comes back may be enough; if a majority is \
             permanently lost: kubectl hanse recover --help"
                .to_owned(),
        )),
        Some(Quorum::Healthy | Quorum::Degraded) if voters < VOTERS_TO_SURVIVE_A_LOSS => Some((
            Safety::AtRisk,
            format!("the quorum has {}. To survive the loss of any one, {ADD_VOTERS}", count(voters, "voter")),
        )),
        Some(Quorum::Healthy | Quorum::Degraded) => None,
    };
    finding
        .map(|(safety, message)| Finding { safety, message })
        .into_iter()
        .collect()
}

/// The voters that do not vote though their members are not lost.
fn silent_voters(federation: &FederationRow, lost: &[LostMember]) -> Vec<Finding> {
    let is_lost = |voter: &&String| lost.iter().any(|member| member.name == **voter);
    let silent = federation.silent_voters.iter();
    let silent =
        silent.filter(|voter| federation.quorum == Some(Quorum::Degraded) && !is_lost(voter));
    let finding = |voter: &String| Finding {
        safety: Safety::AtRisk,
        message: format!(
            "voter {voter} does not vote, though it hosts: its ledger is not open, or the leader cannot reach it. Its pod says why: \
             kubectl -n hanse-system get pods, in its cluster"
        ),
    };
    silent.map(finding).collect()
}
