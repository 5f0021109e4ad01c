//! The state of a move in this member: the objects that clients call in a primary, and the objects
//! whose pods wait in a taker.

use std::time::Duration;

use hanse_core::{data::Role, id::WorkloadKey};
use serde_json::Value;
use tokio::time::Instant;

use super::Workloads;
use crate::realize::{build::verify::Verified, objects::id::ObjectId};

/// The objects of a primary that stop first in a handover.
#[derive(Clone)]
pub(crate) struct Front {
    pub(crate) objects: Vec<ObjectId>,
    /// The longest grace period of the workload's pods.
    pub(crate) grace: Duration,
    /// The present step of the handover, and when it began.
    pub(crate) step: Option<(Step, Instant)>,
}

/// The steps in which the front stops.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// The gateway joins the Services, and the fences make their pods unready.
    Leave,
    /// kube-proxy and the ingress controllers learn of that.
    Settle,
    /// The pods finish their requests and end.
    Stop,
}

/// The objects of a taker whose pods wait behind their fences.
pub(crate) struct Early {
    pub(super) objects: Vec<ObjectId>,
    pub(crate) since: Instant,
}

/// Whether `pod` has the labels that the selector of `object` names.
pub(crate) fn selects(object: &Value, pod: &Value) -> bool {
    let selector = object["spec"]["selector"]["matchLabels"].as_object();
    let labels = selector.or_else(|| object["spec"]["template"]["metadata"]["labels"].as_object());
    labels.is_some_and(|labels| {
        labels
            .iter()
            .all(|(name, value)| pod["metadata"]["labels"][name] == *value)
    })
}

impl Workloads {
    /// Records the front of a running primary. A job has no clients.
    pub(crate) fn learn_front(&self, verified: &Verified<'_>) {
        let (spec, namespace) = (verified.spec(), &verified.consent().namespace);
        let serves = verified.placement().role == Some(Role::Primary)
            && !verified.is_idle()
            && !spec.is_job();
        let front = serves.then(|| {
            let objects = spec.front().into_iter();
            Box::new(Front {
                objects: objects
                    .map(|manifest| ObjectId::of(manifest, namespace))
                    .collect(),
                grace: Duration::from_secs(spec.grace_seconds_of_pods().into()),
                step: None,
            })
        });
        self.update(verified.key(), |state| state.front = front);
    }

    /// Records the objects whose pods wait. Returns for how long this member has been the taker;
    /// `None` if it is not.
    pub(crate) fn learn_early(&self, key: &WorkloadKey, objects: &[ObjectId]) -> Option<Duration> {
        self.with(key, |state| {
            let since = state
                .early
                .take()
                .map_or_else(Instant::now, |early| early.since);
            let objects = objects.to_vec();
            state.early = (!objects.is_empty()).then(|| Box::new(Early { objects, since }));
            state.early.as_ref().map(|_| since.elapsed())
        })
    }

    /// The objects whose pods wait behind their fences.
    pub(crate) fn early_objects(&self, key: &WorkloadKey) -> Vec<ObjectId> {
        let objects = self.with(key, |state| Some(state.early.as_ref()?.objects.clone()));
        objects.unwrap_or_default()
    }

    /// Whether a taker has a copy that leaves little for the last copy of a handover.
    pub(crate) fn has_recent_copy(&self, key: &WorkloadKey) -> bool {
        let lacks_copy = self.with(key, |state| {
            let since = state.early.as_ref()?.since;
            Some(state.copies.iter().any(|copy| copy.lacks_copy_after(since)))
        });
        lacks_copy != Some(true)
    }
}
