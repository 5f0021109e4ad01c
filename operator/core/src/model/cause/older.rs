//! The only module that finds causes in Hanse's own messages.
//!
//! Members below level 5 send no [`Cause`], and search the messages of newer members for the same
//! phrases. So a message keeps its phrase for as long as such members can be upgraded. The two
//! phrases that the ledger stores are part of its format.

use super::Cause;

/// The ledger stores this phrase for each member whose Kueue a job has left.
pub(crate) const QUEUED: &str = "waits for its admission by Kueue";

/// The start of the reason for which the ledger rejects an edit until the quota has room.
pub const QUOTA_EXCEEDED: &str = "the FederatedQuota of its namespace is exceeded";

/// Whether the message of a host's report names `cause`.
pub(crate) fn report_names(message: &str, cause: Cause) -> bool {
    const PHRASES: [(Cause, &str); 5] = [
        (Cause::Queued, QUEUED),
        (Cause::StartingPods, "is starting its pods"),
        (Cause::NoNode, "has no node: "),
        (
            Cause::TaskElsewhere,
            "to succeed in the member that runs it",
        ),
        (Cause::Finalizer, "finalizer"),
    ];
    PHRASES
        .iter()
        .any(|(known, phrase)| *known == cause && message.contains(phrase))
}

/// The cause in a leader's message about a workload that is not placed, or in the reason of a
/// rejection.
#[must_use]
pub fn cause_in(message: &str) -> Cause {
    if message.contains("kubectl hanse accept-loss") {
        Cause::LossNotAccepted
    } else if message.starts_with("queued at position") {
        Cause::Queued
    } else if message.starts_with(QUOTA_EXCEEDED) {
        Cause::OverQuota
    } else if message.starts_with("waiting ") || message.contains(" hands its data over") {
        Cause::BetweenHosts
    } else {
        Cause::Other
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::report::PlacementReport;

    fn is_queued(message: &str, causes: Option<Value>) -> bool {
        let mut sent = json!({"epoch": 1, "generation": 1, "phase": "applied", "ready": 0, "message": message});
        if let Some(causes) = causes {
            sent["causes"] = causes;
        }
        serde_json::from_value::<PlacementReport>(sent)
            .unwrap()
            .is_queued()
    }

    #[test]
    fn only_a_report_without_causes_is_judged_by_its_message() {
        let phrase = "Job 'train' waits for its admission by Kueue";
        assert!(is_queued(phrase, None));
        assert!(is_queued("any other words", Some(json!(["queued"]))));
        assert!(!is_queued(phrase, Some(json!(["causeOfALaterRelease"]))));
    }
}
