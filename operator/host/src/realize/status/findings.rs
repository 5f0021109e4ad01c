//! The problems that a round finds, their message, and the time of the next round.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    cause::Wait,
    health::bounded,
    rights,
    slice::{PlacementPhase, PlacementReport},
    workload::GroupKind,
};
use hanse_operator_member::cluster::{CallError, work_queue::Next};

use crate::realize::objects::{
    id::ObjectId,
    waits::{self, Watch},
};

/// How soon a round that waits for objects checks them again if their watch sends no event.
pub(crate) const WATCH_FAILED: Duration = Duration::from_secs(5);

/// How long objects may be unready before their pods are read, and how often the pods are read
/// then.
pub(super) const ASK_AFTER: Duration = Duration::from_secs(5);

/// How soon a placement that the API server refused is applied again, if nothing that is watched
/// changed.
const APPLY_AGAIN: Duration = Duration::from_mins(5);

/// How soon a placement that RBAC refused is applied again. The operator has no permission to watch
/// roles.
const RIGHTS_AGAIN: Duration = Duration::from_secs(10);

/// The problems of one round.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Objects that could not be applied, and why.
    pub(crate) refused: Vec<String>,
    /// The kinds that RBAC did not let the operator apply.
    pub(crate) forbidden: BTreeSet<GroupKind>,
    /// Whether the same calls may succeed without any change.
    pub(crate) transient: bool,
    /// Whether the API server is the cause, and neither the workload nor a webhook.
    pub(crate) is_outage: bool,
    /// Messages about objects that were removed from the manifests and still exist, or that differ
    /// from the referenced original that they stand in for. These objects do not keep the placement
    /// from being ready.
    pub(crate) lingering: Vec<String>,
    /// The message about each object that another controller changes repeatedly, and the wait until
    /// it is reverted.
    pub(crate) contested: Vec<(String, Duration)>,
    /// The reason why the next step has to wait.
    pub(crate) waiting: Option<Wait>,
    /// Why a failover from or to this member would not work as specified. It does not keep the
    /// placement from being ready.
    pub(crate) unprepared: Option<String>,
    /// Whether the pods of a taker wait behind their fences, so that the primary may stop.
    pub(crate) pods_wait: bool,
    /// The kinds of which an object has to change before a refused call can succeed.
    pub(crate) waits_for: BTreeSet<Watch>,
}

impl Findings {
    pub(crate) fn refuse_object(&mut self, id: &ObjectId, version: &str, error: &CallError) {
        if error.lacks_rights() {
            self.forbidden.insert(id.group_kind());
            return;
        }
        self.waits_for.extend(waits::reasons(id, version, error));
        self.refuse(id, error);
    }

    pub(crate) fn refuse(&mut self, subject: impl std::fmt::Display, error: &CallError) {
        if let CallError::Terminating { .. } = error {
            self.waits_for.insert(waits::namespaces());
            let what = "the namespace is terminating and will be recreated";
            self.waiting = Some(what.into());
            return;
        }
        if let CallError::Throttled = error {
            self.transient = true;
            self.waiting = Some(error.to_string().into());
            return;
        }
        let is_webhook = matches!(error, CallError::Webhook { .. });
        self.transient |= error.is_transient();
        self.is_outage |= error.is_transient() && !is_webhook;
        self.refused.push(format!("{subject}: {error}"));
    }

    /// Puts the findings into the report.
    pub(super) fn explain(&self, report: &mut PlacementReport) {
        report.unprepared = self.unprepared.as_deref().map(|why| bounded(why).into());
        // A wave that waits for a failed task waits for an edit, so the report keeps the failure.
        let has_failed = report.phase == PlacementPhase::Failed && !self.has_refusals();
        if let Some(message) = self.words().filter(|_| !has_failed) {
            report.phase = self.phase();
            report.message = bounded(&message);
            report.causes = self.waiting.iter().map(|wait| wait.cause).collect();
            return;
        }
        if report.message.is_empty() {
            let contested = self.contested.iter().map(|(words, _)| words.as_str());
            report.message = bounded(&contested.collect::<Vec<_>>().join("; "));
        }
    }

    /// The refusals or the cause of the wait, in one line; `None` if everything is done.
    fn words(&self) -> Option<String> {
        if !self.has_refusals() {
            return Some(format!("waiting: {}", self.waiting.as_ref()?.message));
        }
        let mut refusals = Vec::from_iter(rights::missing(&self.forbidden));
        refusals.extend_from_slice(&self.refused);
        Some(refusals.join("; "))
    }

    fn phase(&self) -> PlacementPhase {
        match (self.has_refusals(), self.is_outage) {
            (false, _) => PlacementPhase::Applied,
            (true, true) => PlacementPhase::Failed,
            (true, false) => PlacementPhase::Refused,
        }
    }

    /// When the next round is due, if nothing that is watched changes before; `asks_again` is
    /// whether the pods must be checked again.
    pub(crate) fn next(&self, asks_again: bool) -> Next {
        let set_back = self.contested.iter().map(|(_, wait)| *wait).min();
        if self.transient {
            Next::Retry
        } else if !self.forbidden.is_empty() {
            Next::After(RIGHTS_AGAIN)
        } else if self.has_refusals() {
            Next::After(APPLY_AGAIN)
        } else if self.waiting.is_some() || !self.lingering.is_empty() {
            Next::After(WATCH_FAILED)
        } else if let Some(wait) = set_back.or_else(|| asks_again.then_some(ASK_AFTER)) {
            Next::After(wait)
        } else {
            Next::Done
        }
    }

    pub(crate) fn has_refusals(&self) -> bool {
        !self.refused.is_empty() || !self.forbidden.is_empty()
    }

    /// Whether the round found no refusal and no reason to wait.
    pub(crate) fn is_empty(&self) -> bool {
        !self.has_refusals() && self.waiting.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_namespace_that_is_still_being_deleted_is_waited_for_and_no_failure() {
        let message =
            "unable to create new content in namespace shop because it is being terminated"
                .to_owned();
        let mut findings = Findings::default();
        findings.refuse("limits", &CallError::Terminating { message });
        let words = "waiting: the namespace is terminating and will be recreated";
        assert_eq!(findings.words().as_deref(), Some(words));
        assert_eq!(findings.phase(), PlacementPhase::Applied);
        assert_eq!(findings.waits_for, [waits::namespaces()].into());
    }
}
