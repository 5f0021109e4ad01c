//! The reason for which a placement was created or removed.
//!
//! A reason is data: the planner orders by it, the leader counts failovers by it, and a status
//! shows its `Display`. The ledger stores reasons, so variants and fields may be added and never
//! renamed.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{
    data::lost_writes,
    id::{MemberName, WorkloadKey},
};

/// The longest message of a reason, in characters: one sentence. A longer one is cut.
const MAX_MESSAGE_CHARACTERS: usize = 200;

/// Why a placement was made or taken away.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Reason {
    /// The workload had no placement before.
    FirstPlacement,
    /// The specification or the eligible members changed.
    WorkloadChanged,
    /// Mode `Duplicated` places it on every member that may host it.
    EveryMember,
    /// This member's lease ended while it had a share.
    MemberLost {
        /// The lost member.
        member: MemberName,
    },
    /// This member is silent while it has a share, so other members surge.
    MemberSilent {
        /// The silent member.
        member: MemberName,
    },
    /// This member is heard again, so the surge for it ends.
    MemberHeardAgain {
        /// The member.
        member: MemberName,
    },
    /// The owner of this member drains it: as much is placed elsewhere first, then its share goes.
    MemberDrained {
        /// The member.
        member: MemberName,
    },
    /// This member is no longer drained, so the surge for it ends.
    MemberUncordoned {
        /// The member.
        member: MemberName,
    },
    /// This member is back, and gets the part again that others took over.
    MemberReturned {
        /// The member.
        member: MemberName,
    },
    /// This member had too few replicas, and receives some by a rebalance.
    MemberFree {
        /// The member.
        member: MemberName,
    },
    /// This member was revoked while it had a share.
    MemberRevoked {
        /// The revoked member.
        member: MemberName,
    },
    /// This member may no longer host it.
    MemberExcluded {
        /// The excluded member.
        member: MemberName,
        /// The filter's message, at most 200 characters; empty if it is unknown.
        message: String,
    },
    /// This member could not apply its share.
    MemberRefused {
        /// The member.
        member: MemberName,
        /// The member's message, at most 200 characters.
        message: String,
    },
    /// This member does not keep its share ready, and others do.
    MemberUnready {
        /// The member.
        member: MemberName,
        /// The ready replicas and the member's message, at most 200 characters.
        message: String,
    },
    /// Some members have its objects ready without running it, and this one is, or is no longer,
    /// one of them.
    Standby,
    /// Its timetable asks for another number now.
    Timetable {
        /// How many replicas.
        replicas: u32,
    },
    /// The autoscaler in this member was at its limit, and others were far from theirs.
    LimitReached {
        /// The member.
        member: MemberName,
    },
    /// A more important workload had room nowhere else.
    Preempted {
        /// That workload.
        by: WorkloadKey,
    },
    /// The primary in this member was lost or revoked, and a copy of its data takes over.
    DataLost {
        /// The member of the former primary.
        member: MemberName,
        /// The copy has all writes before this time, in milliseconds since 1970. `None` if there
        /// was no copy.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        after_ms: Option<u64>,
    },
}

impl Reason {
    /// Truncates the message to the length that the ledger keeps.
    #[must_use]
    pub fn bounded(self) -> Self {
        let cut = |message: String| message.chars().take(MAX_MESSAGE_CHARACTERS).collect();
        match self {
            Self::MemberExcluded { member, message } => Self::MemberExcluded {
                member,
                message: cut(message),
            },
            Self::MemberRefused { member, message } => Self::MemberRefused {
                member,
                message: cut(message),
            },
            Self::MemberUnready { member, message } => Self::MemberUnready {
                member,
                message: cut(message),
            },
            short => short,
        }
    }

    /// How soon a row for this reason should be committed.
    #[must_use]
    pub fn urgency(&self) -> Urgency {
        match self {
            // Not after the row that it makes room for.
            _ if self.is_failover() || matches!(self, Self::Preempted { .. }) => Urgency::Lost,
            Self::MemberSilent { .. } => Urgency::Silent,
            _ => Urgency::None,
        }
    }

    /// The member whose part others took over, if it may come back.
    #[must_use]
    pub fn gone(&self) -> Option<&MemberName> {
        match self {
            Self::MemberLost { member } | Self::MemberDrained { member } => Some(member),
            _ => None,
        }
    }

    /// Whether the placement is a failover: made because another member was lost or revoked.
    #[must_use]
    pub fn is_failover(&self) -> bool {
        match self {
            Self::MemberLost { .. } | Self::MemberRevoked { .. } | Self::DataLost { .. } => true,
            Self::FirstPlacement
            | Self::WorkloadChanged
            | Self::EveryMember
            | Self::MemberSilent { .. }
            | Self::MemberHeardAgain { .. }
            | Self::MemberDrained { .. }
            | Self::MemberUncordoned { .. }
            | Self::MemberReturned { .. }
            | Self::MemberFree { .. }
            | Self::MemberExcluded { .. }
            | Self::MemberRefused { .. }
            | Self::MemberUnready { .. }
            | Self::Standby
            | Self::Timetable { .. }
            | Self::LimitReached { .. }
            | Self::Preempted { .. } => false,
        }
    }
}

/// How soon a row of a plan should be committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Replicas are missing.
    Lost,
    /// Replicas may be missing.
    Silent,
    /// Nothing is missing that ran before.
    None,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FirstPlacement => write!(f, "placed for the first time"),
            Self::WorkloadChanged => write!(f, "the workload changed"),
            Self::EveryMember => write!(f, "every member that may host it runs it"),
            Self::MemberLost { member } => write!(f, "{member} was lost"),
            Self::MemberSilent { member } => write!(f, "{member} is silent"),
            Self::MemberHeardAgain { member } => write!(f, "{member} is heard again"),
            Self::MemberDrained { member } => write!(f, "{member} is drained"),
            Self::MemberUncordoned { member } => write!(f, "{member} is no longer drained"),
            Self::MemberReturned { member } => write!(f, "{member} is back"),
            Self::MemberFree { member } => write!(f, "{member} can run it as well"),
            Self::MemberRevoked { member } => write!(f, "{member} was revoked"),
            Self::MemberExcluded { member, message } if message.is_empty() => {
                write!(f, "{member} may no longer host it")
            }
            Self::MemberExcluded { member, message } => {
                write!(f, "{member} may no longer host it: {message}")
            }
            Self::MemberRefused { member, message } => {
                write!(f, "{member} refused it: {message}")
            }
            Self::MemberUnready { member, message } => {
                write!(f, "{member} does not keep it ready: {message}")
            }
            Self::Standby => write!(f, "ready to take over"),
            Self::Timetable { replicas } => {
                write!(f, "`placement.replicasAt` asks for {replicas} replicas now")
            }
            Self::LimitReached { member } => {
                write!(f, "the autoscaler in {member} is at its limit")
            }
            Self::Preempted { by } => write!(f, "it made room for {by}"),
            Self::DataLost { member, after_ms } => {
                write!(f, "{member} was lost, and {}", lost_writes(*after_ms))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_and_the_encoding_of_every_reason_do_not_change() {
        let member: MemberName = "eu-1".parse().unwrap();
        let reasons = [
            Reason::FirstPlacement,
            Reason::WorkloadChanged,
            Reason::EveryMember,
            Reason::MemberLost {
                member: member.clone(),
            },
            Reason::MemberSilent {
                member: member.clone(),
            },
            Reason::MemberHeardAgain {
                member: member.clone(),
            },
            Reason::MemberDrained {
                member: member.clone(),
            },
            Reason::MemberUncordoned {
                member: member.clone(),
            },
            Reason::MemberReturned {
                member: member.clone(),
            },
            Reason::MemberRevoked {
                member: member.clone(),
            },
            Reason::MemberExcluded {
                member: member.clone(),
                message: "no grant".into(),
            },
            Reason::MemberExcluded {
                member: member.clone(),
                message: String::new(),
            },
            Reason::MemberUnready {
                member: member.clone(),
                message: "only 1 of 3 are ready there after 60 s: Deployment 'web'".into(),
            },
            Reason::LimitReached {
                member: member.clone(),
            },
            Reason::Timetable { replicas: 20 },
            Reason::MemberRefused {
                member,
                message: "Service 'web': port 30080 is taken".into(),
            },
            Reason::Standby,
            Reason::Preempted {
                by: "acme/shop/db".parse().unwrap(),
            },
        ];
        let lines = reasons.map(|reason| {
            let encoded = serde_json::to_string(&reason).unwrap();
            assert_eq!(serde_json::from_str::<Reason>(&encoded).unwrap(), reason);
            format!("{} | {reason} | {encoded}", reason.is_failover())
        });
        insta::assert_snapshot!(lines.join("\n"));
    }
}
