//! The status of the `Federation`. Pure.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{governance::Action, id::MemberName, slice::Slice, state::Succession};
use hanse_crds::{
    Condition, FederationRole, FederationStatus, Fencing, OwnerRequest, Quorum,
    condition::{ATTACHED, BRAKED, CONFIGURED, QUORATE, READY, REVOKED, set_condition},
};
use hanse_operator_member::{settings::AskedTimings, uplink::Assurance};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    checkpoint,
    number::{count, length, small, some_names},
    standing::Attachment,
};
use crate::observe::Problem;

/// Why a member that may follow a ledger does not.
const SUCCEEDED: &str = "the ledger went on without a majority of its voters, and this cluster follows only if its owner says so: \
                         if these voters are permanently lost, run `kubectl hanse recover";

/// How often the status is written if nothing in it changes, so that whoever reads it knows that
/// there is an operator.
pub(super) const REPORTS_EVERY: Duration = Duration::from_secs(5);

/// How many members are named for which the brake holds.
const MOST_HELD_BACK: usize = 10;

const QUORUM_LOST: &str = "no leader with a quorum answers this member: everything but `Single` workloads keeps running as last decided, nothing is moved or deleted";

pub(super) const WAS_REVOKED: &str = "this member was revoked, and other members have taken over the workloads of its guests: `Single` workloads have stopped here, guests end \
     after their notice, and own workloads run until you delete them; to take part again, delete the operator's volume and Secret, and join under another name";

/// The inputs of the status.
pub(super) struct FederationStatusInput<'a> {
    pub(super) slice: Option<&'a Slice>,
    /// This member.
    pub(super) own: &'a MemberName,
    pub(super) standing: Attachment,
    pub(super) assurance: &'a Assurance,
    pub(super) generation: Option<i64>,
    /// The timings in this operator's flags.
    pub(super) asked: AskedTimings,
    /// Why a request to change the timings was rejected.
    pub(super) problem: Option<Problem>,
}

/// The new status. `before` is the old one, from which conditions keep the times of their last
/// change.
pub(super) fn status(
    before: &FederationStatus,
    input: &FederationStatusInput<'_>,
    now: &Time,
) -> FederationStatus {
    let FederationStatusInput {
        slice,
        own,
        standing,
        generation,
        ..
    } = input;
    let mut status = before.clone();
    status.observed_generation = *generation;
    status.member = Some(own.to_string());
    status.fencing = Some(Fencing::Cooperative);
    let silent = slice.map(|slice| &slice.federation.silent_voters);
    status.quorum = Some(match (standing.quorate, silent) {
        (false, _) => Quorum::Lost,
        (true, Some(silent)) if !silent.is_empty() => Quorum::Degraded,
        (true, _) => Quorum::Healthy,
    });
    status.leader = None;
    let timeout = standing.election_timeout;
    let milliseconds = |it: Duration| i64::try_from(it.as_millis()).unwrap_or(i64::MAX);
    status.election_timeout_milliseconds = timeout.map(milliseconds);
    if let Some(slice) = slice {
        let federation = &slice.federation;
        status.id = Some(federation.id.to_string());
        status.voters = federation.voters.iter().map(ToString::to_string).collect();
        let silent = federation.silent_voters.iter();
        status.silent_voters = silent.map(ToString::to_string).collect();
        status.voter_count = length(federation.voters.len());
        status.term = Some(count(federation.term));
        status.level = Some(small(federation.level.0));
        status.height = Some(count(federation.index));
        status.succession = federation.succession.map(|it| count(it.index));
        status.head = Some(federation.head.to_string());
        status.checkpoint = checkpoint::shown(input.assurance, slice);
        status.lease_milliseconds = Some(count(federation.timings.lease_ms));
        status.heartbeat_milliseconds = Some(count(federation.timings.heartbeat_ms));
        status.leader = standing.attached.then(|| federation.leader.to_string());
        status.role = Some(role(slice, own, standing.quorate));
        status.requests = requests(slice);
    }
    let offer = standing.offered.map(|offered| offer(*slice, offered));
    let three = conditions(slice.is_some(), *standing, offer.as_deref(), now);
    let more = [
        configured(input, now),
        braked(*slice, now),
        checkpoint::verified(input.assurance, *slice, now),
    ];
    let kept = slice.and_then(|slice| super::kept::condition(slice, own, now));
    if slice.is_some() && kept.is_none() {
        status
            .conditions
            .retain(|it| it.type_ != hanse_crds::condition::KEPT_COPIES);
    }
    for condition in three.into_iter().chain(more).chain(kept) {
        let condition = condition.observed_at(*generation);
        set_condition(&mut status.conditions, condition);
    }
    status
}

/// Whether the status has to be written, even if it is as before. Another operator's clock may have
/// been ahead.
pub(super) fn is_due(before: &FederationStatus, now: &Time) -> bool {
    let age = |time: &Time| now.0.duration_since(time.0).unsigned_abs();
    let reported = before.reported_time.as_ref();
    reported.is_none_or(|reported| age(reported) >= REPORTS_EVERY / 2)
}

/// Whether the ledger is longer, and all else is as before.
pub(super) fn only_grew(before: &FederationStatus, after: &FederationStatus) -> bool {
    let shorter = FederationStatus {
        height: before.height,
        head: before.head.clone(),
        ..after.clone()
    };
    after.height != before.height && shorter == *before
}

fn configured(input: &FederationStatusInput<'_>, now: &Time) -> Condition {
    let timings = input.slice.map(|slice| slice.federation.timings);
    let differences = timings.and_then(|timings| input.asked.differences(timings));
    let (holds, reason, message) = match (&input.problem, differences) {
        (Some(problem), _) => (false, problem.reason, problem.message.clone()),
        (None, Some(differences)) => (false, "FlagsDiffer", differences),
        (None, None) => (
            true,
            "AsTheFederation",
            "this operator's flags match the federation's timings".to_owned(),
        ),
    };
    Condition::new(CONFIGURED, holds, reason, message, now.clone())
}

/// Whether the leader acts on the silence of members.
fn braked(slice: Option<&Slice>, now: &Time) -> Condition {
    let heard = slice.into_iter().flat_map(|slice| &slice.heard);
    let held_back = heard.filter(|(_, heard)| heard.held_back);
    let names = some_names(held_back.map(|(name, _)| name.as_str()), MOST_HELD_BACK);
    let is_braked = names.is_some();
    let (reason, message) = match names {
        None => ("NotBraked", "no failover is held back".to_owned()),
        Some(names) => (
            "ManySilent",
            format!(
                "more than a third of the members are silent at once: the replicas of {names} are placed elsewhere only when \
                 their leases end"
            ),
        ),
    };
    Condition::new(BRAKED, is_braked, reason, message, now.clone())
}

/// `Attached` is about this member's stream, `Quorate` about the voters, `Ready` about both.
fn conditions(
    known: bool,
    standing: Attachment,
    offer: Option<&str>,
    now: &Time,
) -> [Condition; 3] {
    let Attachment {
        attached, quorate, ..
    } = standing;
    let new = |kind, holds: bool, (reason, message): (&str, &str)| {
        Condition::new(kind, holds, reason, message, now.clone())
    };
    let attachment = if attached {
        ("StreamStands", "this member's stream to the leader is open")
    } else if standing.revoked {
        (REVOKED, WAS_REVOKED)
    } else {
        (
            "NoStream",
            "no voter accepts this member's stream; the operator retries each voter in turn",
        )
    };
    let quorum = if quorate {
        (
            "QuorumAnswers",
            "a leader with a majority of voters answered this member within its lease",
        )
    } else if standing.revoked {
        (REVOKED, WAS_REVOKED)
    } else {
        offer.map_or(("QuorumLost", QUORUM_LOST), |offer| ("Succeeded", offer))
    };
    let ready = match (known, attached, quorate) {
        (true, true, true) => (
            "AttachedAndQuorate",
            "this member takes part in the federation",
        ),
        (_, _, false) => quorum,
        (_, false, true) => attachment,
        (false, true, true) => (
            "Joining",
            "this member has not received its slice of the ledger yet",
        ),
    };
    let is_ready = known && attached && quorate;
    [
        new(READY, is_ready, ready),
        new(QUORATE, quorate, quorum),
        new(ATTACHED, attached, attachment),
    ]
}

/// How to follow the ledger that went on.
fn offer(slice: Option<&Slice>, offered: Succession) -> String {
    let mut members = slice.into_iter().flat_map(|slice| &slice.members);
    let heir = members.find(|(_, row)| row.key == offered.by);
    let heir = heir.map_or("MEMBER", |(name, _)| name.as_str());
    format!("{SUCCEEDED} {heir}`")
}

fn role(slice: &Slice, own: &MemberName, quorate: bool) -> FederationRole {
    let votes = slice.federation.voters.contains(own);
    match (votes, quorate) {
        (true, true) if slice.federation.leader == *own => FederationRole::Leader,
        (true, true) => FederationRole::Follower,
        (true, false) => FederationRole::Candidate,
        (false, _) => FederationRole::Attached,
    }
}

fn requests(slice: &Slice) -> Vec<OwnerRequest> {
    let voters = slice
        .federation
        .voters
        .iter()
        .filter_map(|name| slice.members.get(name));
    let voting: BTreeSet<_> = voters.map(|row| &row.owner).collect();
    slice
        .federation
        .motions
        .iter()
        .map(|pending| OwnerRequest {
            action: pending.motion.action.verb().to_owned(),
            owner: pending.motion.owner.to_string(),
            sponsor: match &pending.motion.action {
                Action::Readmit(sponsor) => Some(sponsor.to_string()),
                Action::Expel | Action::Endorse => None,
            },
            supporters: pending
                .supporters
                .iter()
                .filter(|it| voting.contains(it))
                .map(ToString::to_string)
                .collect(),
            needed: length(voting.len() / 2 + 1),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use hanse_core::slice::Heard;
    use hanse_crds::ConditionStatus;
    use k8s_openapi::jiff::Timestamp;

    use super::*;
    use hanse_operator_member::fixture::slice;

    fn status_of(slice: Option<&Slice>, attached: bool, quorate: bool) -> FederationStatus {
        let input = FederationStatusInput {
            slice,
            own: &"acme-1".parse().unwrap(),
            standing: Attachment {
                attached,
                quorate,
                election_timeout: Some(Duration::from_millis(750)),
                ..Attachment::default()
            },
            assurance: &Assurance::default(),
            generation: Some(1),
            asked: AskedTimings::default(),
            problem: None,
        };
        let now = Time(Timestamp::from_second(1).unwrap());
        status(&FederationStatus::default(), &input, &now)
    }

    fn condition_of(status: &FederationStatus, kind: &str) -> (bool, String) {
        let mut conditions = status.conditions.iter();
        let condition = conditions.find(|it| it.type_ == kind).unwrap();
        (
            condition.status == ConditionStatus::True,
            condition.reason.clone(),
        )
    }

    #[test]
    fn attached_quorate_and_ready_are_three_conditions() {
        let slice = slice("acme", "acme-1", 20);
        let row = |attached, quorate| {
            let status = status_of(Some(&slice), attached, quorate);
            [ATTACHED, QUORATE, READY].map(|kind| condition_of(&status, kind).1)
        };
        assert_eq!(
            [
                row(true, true),
                row(true, false),
                row(false, true),
                row(false, false)
            ],
            [
                ["StreamStands", "QuorumAnswers", "AttachedAndQuorate"],
                ["StreamStands", "QuorumLost", "QuorumLost"],
                ["NoStream", "QuorumAnswers", "NoStream"],
                ["NoStream", "QuorumLost", "QuorumLost"]
            ]
        );
        assert_eq!(
            condition_of(&status_of(None, true, true), READY),
            (false, "Joining".into())
        );
    }

    #[test]
    fn a_revoked_member_is_told_so_and_not_that_there_is_no_quorum() {
        let standing = Attachment {
            revoked: true,
            ..Attachment::default()
        };
        let now = Time(Timestamp::from_second(1).unwrap());
        let reasons = |standing| conditions(true, standing, None, &now).map(|it| it.reason);
        assert_eq!(reasons(standing), [REVOKED; 3]);
        // Its lease may not have ended yet.
        let quorate = Attachment {
            quorate: true,
            ..standing
        };
        assert_eq!(reasons(quorate), [REVOKED, "QuorumAnswers", REVOKED]);
    }

    #[test]
    fn a_brake_names_the_members_that_it_holds_back() {
        let mut slice = slice("acme", "acme-1", 20);
        let text = |slice: &Slice| {
            let condition = braked(Some(slice), &Time(Timestamp::from_second(1).unwrap()));
            format!(
                "{:?} {}: {}",
                condition.status, condition.reason, condition.message
            )
        };
        assert_eq!(text(&slice), "False NotBraked: no failover is held back");
        let held_back = Heard {
            silent: true,
            held_back: true,
            ..Heard::default()
        };
        let silent = (1..=12).map(|it| (format!("b-{it:02}").parse().unwrap(), held_back));
        slice.heard = silent.collect();
        assert_eq!(
            text(&slice),
            "True ManySilent: more than a third of the members are silent at once: the replicas of b-01, b-02, b-03, b-04, \
             b-05, b-06, b-07, b-08, b-09, b-10 +2 are placed elsewhere only when their leases end"
        );
    }

    #[test]
    fn only_the_length_of_the_ledger_may_wait() {
        let mut slice = slice("acme", "acme-1", 20);
        let before = status_of(Some(&slice), true, true);
        slice.federation.index += 1;
        slice.federation.head = hanse_core::id::Digest([9; 32]);
        assert!(only_grew(&before, &status_of(Some(&slice), true, true)));
        assert!(!only_grew(&before, &status_of(Some(&slice), true, false)));
        assert!(!only_grew(&before, &before));
    }

    #[test]
    fn a_member_that_is_not_attached_names_no_leader() {
        let slice = slice("acme", "acme-1", 20);
        let (healthy, lost) = (
            status_of(Some(&slice), true, true),
            status_of(Some(&slice), false, false),
        );
        assert_eq!(
            (healthy.leader.as_deref(), healthy.role, healthy.quorum),
            (
                Some("acme-1"),
                Some(FederationRole::Leader),
                Some(Quorum::Healthy)
            )
        );
        assert_eq!(
            (lost.leader, lost.role, lost.quorum),
            (None, Some(FederationRole::Candidate), Some(Quorum::Lost))
        );
    }

    #[test]
    fn a_ledger_that_may_be_followed_is_named_with_how_to() {
        let slice = slice("acme", "acme-1", 20);
        let standing = Attachment {
            offered: Some(Succession {
                index: 1_000,
                by: slice.members.values().next().unwrap().key,
                lacks: 900,
            }),
            ..Attachment::default()
        };
        let offer = offer(Some(&slice), standing.offered.unwrap());
        let now = Time(Timestamp::from_second(1).unwrap());
        let [ready, quorate, _] = conditions(true, standing, Some(&offer), &now);
        let text = format!("{}: {}", ready.reason, ready.message);
        assert_eq!(
            text,
            "Succeeded: the ledger went on without a majority of its voters, and this cluster follows only if its owner says \
             so: if these voters are permanently lost, run `kubectl hanse recover acme-1`"
        );
        assert_eq!(quorate.reason, "Succeeded");
    }

    #[test]
    fn a_quorum_with_a_voter_that_does_not_vote_is_degraded_and_names_it() {
        let mut slice = slice("acme", "acme-1", 20);
        slice.federation.silent_voters = ["b-1".parse().unwrap()].into();
        let degraded = status_of(Some(&slice), true, true);
        assert_eq!(degraded.quorum, Some(Quorum::Degraded));
        assert_eq!(degraded.silent_voters, ["b-1".to_owned()].into());
        let lost = status_of(Some(&slice), true, false);
        assert_eq!(lost.quorum, Some(Quorum::Lost));
    }

    #[test]
    fn flags_that_differ_from_the_federation_and_rejected_requests_are_reported() {
        let slice = slice("acme", "acme-1", 20);
        let configured_text = |asked, problem| {
            let input = FederationStatusInput {
                slice: Some(&slice),
                own: &"acme-1".parse().unwrap(),
                standing: Attachment {
                    attached: true,
                    quorate: true,
                    ..Attachment::default()
                },
                assurance: &Assurance::default(),
                generation: Some(1),
                asked,
                problem,
            };
            let now = Time(Timestamp::from_second(1).unwrap());
            let condition = configured(&input, &now);
            format!(
                "{:?} {}: {}",
                condition.status, condition.reason, condition.message
            )
        };
        let longer = AskedTimings {
            lease: Some(Duration::from_secs(8)),
            heartbeat: None,
        };
        let problem = Problem {
            generation: Some(1),
            reason: "TimingsRejected",
            message: "not permitted".into(),
        };
        assert_eq!(
            [
                configured_text(AskedTimings::default(), None),
                configured_text(longer, None),
                configured_text(longer, Some(problem))
            ],
            [
                "True AsTheFederation: this operator's flags match the federation's timings",
                "False FlagsDiffer: --lease is 8s, the federation uses 5s",
                "False TimingsRejected: not permitted"
            ]
        );
    }
}
