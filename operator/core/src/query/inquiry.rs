//! A member's questions to the leader: explanations, simulations, history and vouchers. A question
//! changes nothing, and its answer covers only the workloads of the asking owner.

use std::{collections::BTreeMap, sync::Arc};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

pub use super::moves::Move;
use crate::{
    audit_report::AuditReport,
    certificate::Certificate,
    checkup::Checkup,
    command::SignedCommand,
    evidence::Evidence,
    id::{Digest, MemberName, Namespace, WorkloadKey},
    offers::{Offer, Overview, offers},
    schedule::{
        Change, Drain, Explanation, Shortage, Simulation, SoftState, drain, explain, simulate,
    },
    state::{CircleRef, Decision, KeyShare, Outage, Readers, State, UsageRow},
    statement::Statement,
    trial::{self, Alike, Trial},
    usage::{Month, Team},
    voucher::Voucher,
};

/// The changes that one question may have.
pub const MAX_CHANGES: usize = 16;

/// A question of a member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Question {
    /// Why a workload runs where it does and not elsewhere.
    Explain {
        /// A workload of the member's owner.
        workload: WorkloadKey,
    },
    /// The last decisions about a workload.
    History {
        /// A workload of the member's owner.
        workload: WorkloadKey,
    },
    /// The last losses of members, and their cost.
    Outages,
    /// The steps of the last moves and failovers of the owner's `Single` workloads.
    Moves,
    /// How far the drain of the asking member has come.
    Drain,
    /// The vouchers for a member.
    Vouch {
        /// Which member.
        member: MemberName,
    },
    /// A dry run of a workload in each member.
    Try {
        /// [`Command::Try`](crate::command::Command::Try), signed by the member that asks.
        proof: Box<SignedCommand>,
    },
    /// The members that would host a namespace of the member's owner.
    Offers {
        /// The namespace.
        namespace: Namespace,
    },
    /// The rules, the attestations, and the quotas of the member's owner.
    Standards {
        /// Whether the attestations of other members are wanted too.
        all_members: bool,
    },
    /// The usage of the member's owner in a month.
    Usage {
        /// The month.
        month: Month,
        /// Whether it is about the owner's guests, instead of its own workloads in other members.
        hosted: bool,
    },
    /// The members that hold a part of a workload.
    Evidence {
        /// A workload of the member's owner.
        workload: WorkloadKey,
    },
    /// The effect of all these changes.
    Simulate {
        /// At most [`MAX_CHANGES`].
        changes: Vec<Change>,
    },
}

/// A question that an operator asks for itself. It costs the leader no plan, so it does not wait
/// behind a [`Question`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Lookup {
    /// The signatures of most voters for a statement and a nonce.
    Certify(Statement, Digest),
    /// The readers of a circle of the member's owner.
    Readers(CircleRef),
    /// The member's share of the key of a circle.
    KeyShare(Digest),
}

/// The answer to a [`Lookup`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Found {
    /// To [`Lookup::Certify`].
    Certificate(Certificate),
    /// To [`Lookup::Readers`].
    Readers(Readers),
    /// To [`Lookup::KeyShare`].
    KeyShare(KeyShare),
    /// The statement is false, or there is no such circle or share.
    Nothing,
    /// Too few voters answered.
    NoQuorum,
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Answer {
    /// To [`Question::Explain`].
    Explained {
        /// Every member's part.
        explanation: Box<Explanation>,
    },
    /// To [`Question::History`].
    Decided {
        /// The oldest first.
        decisions: Vec<Decision>,
    },
    /// To [`Question::Outages`].
    Lost {
        /// The oldest first.
        outages: Vec<Outage>,
    },
    /// To [`Question::Moves`].
    Moved {
        /// The oldest first.
        moves: Vec<Move>,
    },
    /// To [`Question::Drain`].
    Drained {
        /// The workloads that are left.
        drain: Drain,
    },
    /// To [`Question::Vouch`].
    Vouched {
        /// From the first member of its owner on; empty if it is that, or no member.
        vouchers: Vec<Voucher>,
    },
    /// To [`Question::Simulate`].
    Simulated {
        /// The effect of the changes.
        simulation: Box<Simulation>,
    },
    /// To [`Question::Try`].
    Tried {
        /// The result in each member.
        members: Vec<Alike>,
    },
    /// To [`Question::Offers`].
    Offered {
        /// By the member's name.
        offers: Vec<Offer>,
    },
    /// To [`Question::Standards`].
    Standards {
        /// The rules, attestations and quotas.
        overview: Box<Overview>,
    },
    /// To [`Question::Usage`].
    Used {
        /// By member, team and resource.
        rows: Vec<UsageRow>,
    },
    /// To [`Question::Evidence`]. The leader sends it unsigned, and the member's operator adds the
    /// voters' signatures.
    Reported {
        /// The report.
        report: Box<AuditReport>,
    },
    /// To `kubectl hanse attest submit`: the ledger has the attestation.
    Submitted,
    /// To `kubectl hanse check`. The member's own operator answers, also without a leader.
    Checked {
        /// Its findings.
        checkup: Checkup,
    },
    /// There is none.
    Refused {
        /// The fault in the question, and its remedy.
        reason: String,
    },
}

/// The leader's reply to a question.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// The answer.
    Answer(Answer),
    /// Members have to answer it: the part that each would run, or `None` for one that would give
    /// up its part.
    Ask(BTreeMap<MemberName, Option<Trial>>),
}

/// Replies to a question of `asker`. `shortages` are the workloads that would lack room after a
/// loss.
#[must_use]
pub fn reply(
    state: &State,
    soft: SoftState<'_>,
    shortages: &OrdMap<WorkloadKey, Arc<Shortage>>,
    asker: &MemberName,
    question: &Question,
) -> Reply {
    let refused = |reason: String| Answer::Refused { reason };
    let shortage = |workload| shortages.get(workload).map(Arc::as_ref);
    let stranger = || refused(format!("'{asker}' is not a member of this federation"));
    let Some(owner) = state.members.get(asker).map(|row| &row.owner) else {
        return Reply::Answer(stranger());
    };
    let now_ms = u64::try_from(soft.time).unwrap_or(0).saturating_mul(1_000);
    let answer = match question {
        Question::Try { proof } => match trial::parts(state, soft, asker, proof) {
            Ok(parts) => return Reply::Ask(parts),
            Err(reason) => refused(reason),
        },
        Question::Explain { workload }
        | Question::History { workload }
        | Question::Evidence { workload }
            if workload.owner != *owner =>
        {
            refused(format!(
                "'{workload}' is of another owner: ask in one of its clusters"
            ))
        }
        Question::History { workload } if state.workloads.contains_key(workload) => {
            Answer::Decided {
                decisions: state.decisions(workload).to_vec(),
            }
        }
        Question::History { workload } => refused(no_such(workload)),
        Question::Explain { workload } => match explain(state, soft, workload) {
            Some(explanation) => Answer::Explained {
                explanation: explanation.with_shortage(shortage(workload)).into(),
            },
            None => refused(no_such(workload)),
        },
        Question::Evidence { workload } => {
            match state.federation.zip(Evidence::of(state, workload)) {
                Some((federation, evidence)) => Answer::Reported {
                    report: AuditReport::unsigned(federation, now_ms, evidence).into(),
                },
                None => refused(no_such(workload)),
            }
        }
        Question::Offers { namespace } => {
            let (owner, namespace) = (owner.clone(), namespace.clone());
            let offers = offers(state, soft.capacities, &Team { owner, namespace });
            Answer::Offered { offers }
        }
        Question::Standards { all_members } => Answer::Standards {
            overview: Overview::of(state, asker, owner, *all_members).into(),
        },
        Question::Usage { month, hosted } => state
            .usage(*month, owner, *hosted, now_ms)
            .map_or_else(refused, |rows| Answer::Used { rows }),
        Question::Outages => Answer::Lost {
            outages: state.outages_for(owner),
        },
        // Only a leader's clock measures moves.
        Question::Moves => Answer::Moved { moves: Vec::new() },
        Question::Drain => {
            drain(state, soft, asker).map_or_else(stranger, |drain| Answer::Drained { drain })
        }
        Question::Vouch { member } => Answer::Vouched {
            vouchers: state.vouchers_for(member),
        },
        Question::Simulate { changes } if changes.len() > MAX_CHANGES => refused(format!(
            "at most {MAX_CHANGES} changes at once, not {}",
            changes.len()
        )),
        Question::Simulate { changes } => match simulate(state, soft, (asker, owner), changes) {
            Ok(simulation) => {
                let simulation = Box::new(simulation);
                Answer::Simulated { simulation }
            }
            Err(error) => refused(error.to_string()),
        },
    };
    Reply::Answer(answer)
}

fn no_such(workload: &WorkloadKey) -> String {
    format!("the federation has no workload '{workload}'")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        capacity::Capacities,
        schedule::{Observations, member_row},
    };

    fn reason(asker: &str, question: &Question) -> String {
        let mut state = State::default();
        let member = member_row("acme-1", 1);
        state.members.insert("acme-1".parse().unwrap(), member);
        let asker = asker.parse().unwrap();
        let (observations, capacities) = (Observations::default(), Capacities::new());
        let soft = SoftState::of_all_heard(&observations, &capacities);
        match reply(&state, soft, &OrdMap::new(), &asker, question) {
            Reply::Answer(Answer::Refused { reason }) => reason,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_question_that_has_no_answer_is_refused_with_the_reason() {
        let explain = |workload: &str| Question::Explain {
            workload: workload.parse().unwrap(),
        };
        assert_eq!(
            reason("beta-1", &explain("beta/shop/web")),
            "'beta-1' is not a member of this federation"
        );
        assert_eq!(
            reason("acme-1", &explain("beta/shop/web")),
            "'beta/shop/web' is of another owner: ask in one of its clusters"
        );
        assert_eq!(
            reason("acme-1", &explain("acme/shop/web")),
            "the federation has no workload 'acme/shop/web'"
        );
        let lose = Change::Lose {
            domain: crate::domain::FailureDomain::Owner,
            name: "beta".to_owned(),
        };
        let changes = vec![lose.clone()];
        assert_eq!(
            reason("acme-1", &Question::Simulate { changes }),
            "no member that holds its lease belongs to owner 'beta'"
        );
        let changes = vec![lose; 17];
        assert_eq!(
            reason("acme-1", &Question::Simulate { changes }),
            "at most 16 changes at once, not 17"
        );
    }
}
