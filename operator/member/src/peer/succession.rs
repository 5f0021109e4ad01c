//! A refusal because the caller follows another ledger of the federation than the leader, in the
//! metadata of its status.

use hanse_core::state::Succession;
use tonic::{Status, metadata::MetadataValue};

/// The key of the metadata: a `Succession`, as JSON.
const SUCCESSION: &str = "hanse-succession-bin";

/// The refusal of a caller that follows the ledger with `theirs`, by a leader of the one with
/// `ours`.
#[must_use]
pub fn follows_another(theirs: u64, ours: Option<Succession>) -> Status {
    let Some(ours) = ours.filter(|ours| ours.index > theirs) else {
        return Status::failed_precondition(
            "this voter's ledger was given up by your owner; another one goes on",
        );
    };
    let mut status = Status::failed_precondition(format!(
        "the ledger went on at entry {} without a majority of its voters; your owner has to agree before you follow",
        ours.index
    ));
    let value = MetadataValue::from_bytes(&serde_json::to_vec(&ours).unwrap_or_default());
    status.metadata_mut().insert_bin(SUCCESSION, value);
    status
}

/// The ledger that `status` offers to follow, if it is such a refusal.
#[must_use]
pub fn offered_by(status: &Status) -> Option<Succession> {
    let bytes = status.metadata().get_bin(SUCCESSION)?.to_bytes().ok()?;
    serde_json::from_slice(&bytes).ok()
}

#[cfg(test)]
mod tests {
    use hanse_core::id::PublicKey;

    use super::*;

    #[test]
    fn only_a_later_ledger_is_offered() {
        let ours = Succession {
            index: 7,
            by: PublicKey([1; 32]),
            lacks: 5,
        };
        assert_eq!(offered_by(&follows_another(0, Some(ours))), Some(ours));
        assert_eq!(offered_by(&follows_another(8, Some(ours))), None);
        assert_eq!(offered_by(&follows_another(8, None)), None);
        assert_eq!(offered_by(&Status::unavailable("")), None);
    }
}
