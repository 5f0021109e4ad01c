//! The Events of a rollout: a stage opens, the rollout waits or halts, or its revision becomes
//! stable. Pure.

use hanse_core::{id::WorkloadKey, rollout::Progress, slice::OwnedWorkload};
use hanse_crds::{RolloutPhase, RolloutStatus};

use super::News;
use crate::report::rollout_status;

/// The reasons of the Events that the webhook gets too.
pub(in crate::ops) const PAUSED: &str = "Paused";
pub(in crate::ops) const ROLLED_BACK: &str = "RolledBack";

/// A rollout as the ledger has it, and as the status shows it.
struct RolloutState<'a> {
    progress: &'a Progress,
    status: RolloutStatus,
}

impl<'a> RolloutState<'a> {
    fn of(key: &WorkloadKey, workload: &'a OwnedWorkload) -> Option<Self> {
        Some(Self {
            progress: workload.rollout.as_deref()?,
            status: rollout_status(key, workload)?,
        })
    }

    /// The phase, with the fields that tell one occurrence of the phase from the next.
    fn occurrence(&self) -> (RolloutPhase, i64, i32, &str) {
        let status = &self.status;
        let cause = self.progress.message.as_str();
        (status.phase, status.attempt, status.stage, cause)
    }
}

/// The Events of one change of a workload.
pub(super) fn news(
    key: &WorkloadKey,
    old: Option<&OwnedWorkload>,
    new: &OwnedWorkload,
) -> Vec<News> {
    let Some(after) = RolloutState::of(key, new) else {
        return Vec::new();
    };
    let before = old.and_then(|old| RolloutState::of(key, old));
    let events = [
        opened_stage(before.as_ref(), &after),
        entered_phase(before.as_ref(), &after),
    ];
    let event = |(reason, note): (&'static str, String)| News {
        workload: key.clone(),
        reason,
        is_warning: [PAUSED, ROLLED_BACK].contains(&reason),
        note,
        is_decision: true,
        member: None,
    };
    events.into_iter().flatten().map(event).collect()
}

/// The reason and the note for the hosts that a stage has taken since `before`.
fn opened_stage(
    before: Option<&RolloutState<'_>>,
    after: &RolloutState<'_>,
) -> Option<(&'static str, String)> {
    let before = before.filter(|before| before.progress.attempt == after.progress.attempt);
    let hosts = after.progress.hosts.keys();
    let taken: Vec<_> = hosts
        .filter(|name| before.is_none_or(|before| !before.progress.hosts.contains_key(*name)))
        .map(ToString::to_string)
        .collect();
    if taken.is_empty() {
        return None;
    }
    let (stage, revision) = (after.status.stage, after.status.revision);
    let hosts = taken.join(", ");
    let note = format!("stage {stage} takes revision {revision} to {hosts}");
    Some(("StageOpened", note))
}

/// The reason and the note for a phase that has begun since `before`.
fn entered_phase(
    before: Option<&RolloutState<'_>>,
    after: &RolloutState<'_>,
) -> Option<(&'static str, String)> {
    if before.is_some_and(|before| before.occurrence() == after.occurrence()) {
        return None;
    }
    let status = &after.status;
    match status.phase {
        RolloutPhase::AwaitingApproval => Some(("AwaitingApproval", status.message.clone())),
        RolloutPhase::Paused => Some((PAUSED, status.message.clone())),
        RolloutPhase::RolledBack => Some((ROLLED_BACK, status.message.clone())),
        // A first installation has had no rollout.
        RolloutPhase::Settled if before.is_some() => {
            let note = format!("revision {} is the stable revision", status.revision);
            Some(("RevisionStable", note))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::slice::Slice;
    use serde_json::{Value, json};

    use super::*;
    use crate::ops::fixture::with_rollout;

    fn between(before: &Slice, after: &Slice) -> Vec<News> {
        let key: WorkloadKey = "acme/shop/web".parse().unwrap();
        news(&key, before.workload(&key), after.workload(&key).unwrap())
    }

    /// The only Event of a change of the rollout.
    fn event(before: &Value, after: &Value) -> News {
        let mut events = between(&with_rollout(before, None), &with_rollout(after, None));
        assert_eq!(events.len(), 1, "{events:?}");
        events.remove(0)
    }

    fn first_stage() -> Value {
        json!({"hosts": {"a": {"stage": 0, "reverts": true}}})
    }

    #[test]
    fn each_step_of_a_good_rollout_is_one_normal_event() {
        let passed = json!({"stage": 0, "reverts": true, "verdict": "passed"});
        let steps = [
            json!({"phase": "settled", "attempt": 2}),
            first_stage(),
            json!({"phase": "awaitingApproval", "stage": 1, "hosts": {"a": passed}}),
            json!({"stage": 1, "hosts": {"a": passed, "b": {"stage": 1, "reverts": true}}}),
            json!({"phase": "settled", "stable": 2}),
        ];
        let events: Vec<_> = steps
            .windows(2)
            .map(|pair| event(&pair[0], &pair[1]))
            .collect();
        let reasons: Vec<_> = events.iter().map(|event| event.reason).collect();
        assert_eq!(
            reasons,
            [
                "StageOpened",
                "AwaitingApproval",
                "StageOpened",
                "RevisionStable"
            ]
        );
        assert_eq!(events[2].note, "stage 2 takes revision 2 to b");
        assert!(events.iter().all(|event| !event.is_warning));
    }

    #[test]
    fn a_pause_and_a_rollback_warn_once_with_the_gate() {
        for (phase, reason) in [("paused", PAUSED), ("rolledBack", ROLLED_BACK)] {
            let halted = json!({"phase": phase, "message": "a: 3 restarts"});
            let warning = event(&first_stage(), &halted);
            assert_eq!((warning.reason, warning.is_warning), (reason, true));
            assert!(warning.note.contains("a: 3 restarts"), "{warning:?}");
            let slice = with_rollout(&halted, None);
            assert_eq!(between(&slice, &slice), vec![]);
        }
    }

    #[test]
    fn the_loss_of_a_host_under_test_is_a_pause() {
        let before = with_rollout(&first_stage(), None);
        let events = between(&before, &with_rollout(&first_stage(), Some("a")));
        let reasons: Vec<_> = events.iter().map(|event| event.reason).collect();
        assert_eq!(reasons, [PAUSED]);
    }
}
