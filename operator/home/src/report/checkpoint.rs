//! The last checkpoint that most voters have signed, in the status of the `Federation`. Pure.

use hanse_core::{
    checkpoint::{CheckpointError, Told},
    slice::Slice,
};
use hanse_crds::{Checkpoint, Condition, ConditionStatus, condition::VERIFIED};
use hanse_operator_member::uplink::Assurance;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::number::count;

/// The advice for a member whose leader contradicts the checkpoint that most voters have signed.
const ASK: &str = "everything keeps running; compare `kubectl hanse audit verify` in other clusters, and ask the owner of the leader";

/// The newest checkpoint, with its signers by name.
pub(super) fn shown(assurance: &Assurance, slice: &Slice) -> Option<Checkpoint> {
    let signed = assurance.signed.as_ref()?;
    let members = slice.members.iter();
    let signers = members.filter(|(_, row)| signed.signatures.contains_key(&row.key));
    // Kubernetes drops fractions, and a status that never equals what it gives back is written at
    // every change.
    let time = i64::try_from(signed.checkpoint.time_ms / 1_000).ok()?;
    Some(Checkpoint {
        entry: count(signed.checkpoint.index),
        time: Time(Timestamp::from_second(time).ok()?),
        signers: signers.map(|(name, _)| name.to_string()).collect(),
        evidence: serde_json::to_string(signed.as_ref()).ok()?,
    })
}

/// Whether this member is told what most voters signed.
pub(super) fn verified(assurance: &Assurance, slice: Option<&Slice>, now: &Time) -> Condition {
    let leader = slice.map_or("the leader", |it| it.federation.leader.as_str());
    let entry = assurance.compared;
    let otherwise = |what: &str| {
        let message =
            format!("at entry {entry} most voters had other {what} than {leader} tells of; {ASK}");
        (ConditionStatus::False, "ToldOtherwise", message)
    };
    let unknown = |reason, message: &str| (ConditionStatus::Unknown, reason, message.to_owned());
    let (status, reason, message) = match (&assurance.refused, assurance.told) {
        (Some(why), _) => {
            let reason = match why {
                CheckpointError::Rewritten { .. } => "HistoryRewritten",
                CheckpointError::NoMajority { .. } => "NoMajority",
                CheckpointError::UnknownVoters { .. } => "UnknownVoters",
            };
            (
                ConditionStatus::False,
                reason,
                format!("refused the ledger of {leader}: {why}; {ASK}"),
            )
        }
        (None, Told::AsDecided) => (
            ConditionStatus::True,
            "MostVotersSigned",
            "this member's placements match the checkpoint that most voters signed".to_owned(),
        ),
        (None, Told::OtherMembers) => otherwise("members"),
        (None, Told::OtherAssignment) => otherwise("work for this member"),
        (None, Told::Unknown) if assurance.signed.is_some() => unknown(
            "NotCompared",
            "a majority of voters signed the ledger; this member's view is verified at the next checkpoint",
        ),
        (None, Told::Unknown) => unknown(
            "NotSigned",
            "most voters have not signed the ledger yet; they do within a minute after a decision",
        ),
    };
    Condition::new(VERIFIED, status, reason, message, now.clone())
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, sync::Arc};

    use hanse_core::{
        checkpoint,
        id::{Digest, PrivateKey},
    };

    use super::*;
    use hanse_operator_member::fixture::slice;

    #[test]
    fn a_checkpoint_is_what_kubernetes_gives_back() {
        let slice = slice("acme", "acme-1", 20);
        let signed = checkpoint::Checkpoint {
            federation: slice.federation.id,
            since: 0,
            index: 12,
            time_ms: 1_800_000_000_123,
            head: Digest([1; 32]),
            voters: BTreeSet::new(),
            members: Digest([2; 32]),
            assignments: Digest([3; 32]),
        }
        .sign(&PrivateKey::from_seed(&[1; 32]));
        let assurance = Assurance {
            signed: Some(Arc::new(signed)),
            ..Assurance::default()
        };
        let shown = shown(&assurance, &slice).unwrap();
        let written = serde_json::to_value(&shown).unwrap();
        assert_eq!(
            serde_json::from_value::<Checkpoint>(written).unwrap(),
            shown
        );
    }

    #[test]
    fn a_leader_that_tells_something_else_is_named_with_what_to_do() {
        let slice = slice("acme", "acme-1", 20);
        let text = |assurance: &Assurance| {
            let now = Time(Timestamp::from_second(1).unwrap());
            let condition = verified(assurance, Some(&slice), &now);
            format!(
                "{:?} {}: {}",
                condition.status, condition.reason, condition.message
            )
        };
        let told = |told| Assurance {
            told,
            compared: 12,
            ..Assurance::default()
        };
        let rewritten = CheckpointError::Rewritten {
            index: 12,
            kept: Digest([1; 32]),
            offered: Digest([2; 32]),
            both: [slice.members.values().next().unwrap().key].into(),
        };
        let refused = Assurance {
            refused: Some(rewritten),
            ..told(Told::AsDecided)
        };
        let all = [
            told(Told::Unknown),
            told(Told::AsDecided),
            told(Told::OtherMembers),
            told(Told::OtherAssignment),
            refused,
        ];
        insta::assert_snapshot!(all.each_ref().map(text).join("\n"));
    }
}
