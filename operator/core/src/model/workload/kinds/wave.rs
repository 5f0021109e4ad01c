//! The order in which the objects of a workload are applied, and the way in which each object is
//! stopped.
//!
//! An object is applied after the objects that it refers to. Removal is in reverse order, so that a
//! pod never outlives its `ServiceAccount` or its `Secret`.

use crate::workload::{Manifest, SpecError, Stop};

/// The annotation of a manifest that puts it into another wave than that of its kind, and makes
/// later waves wait until it is ready.
pub const WAVE_ANNOTATION: &str = "hanse.dev/wave";

/// The annotation of a manifest of a custom kind that says how it is stopped.
pub const STOP_ANNOTATION: &str = "hanse.dev/stop";

/// The last wave that an annotation may name.
pub const LAST_WAVE: u8 = 100;

/// The last wave of the kinds that run nothing and that pods depend on.
pub const LAST_PASSIVE_WAVE: u8 = 40;

impl Manifest {
    /// The wave in which it is applied, 0 to [`LAST_WAVE`]; lower ones first.
    #[must_use]
    pub fn wave(&self) -> u8 {
        let own = self.own_wave().ok().flatten();
        own.unwrap_or_else(|| self.group_kind().wave())
    }

    /// Whether later waves wait until it is ready: its author gave it a wave or a step.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.own_wave().is_ok_and(|wave| wave.is_some()) || self.stage().step > 0
    }

    /// The wave that its annotation names.
    pub(in crate::model::workload) fn own_wave(&self) -> Result<Option<u8>, SpecError> {
        let Some(text) = self.annotation(WAVE_ANNOTATION) else {
            return Ok(None);
        };
        let wave = text.parse().ok().filter(|wave| *wave <= LAST_WAVE);
        wave.map(Some).ok_or_else(|| SpecError::Annotation {
            object: self.to_string(),
            annotation: WAVE_ANNOTATION,
            expected: "a whole number from 0 to 100",
            actual: text.to_owned(),
        })
    }

    /// How it is stopped; `None` if that is not known of its kind and its author does not say.
    pub fn stop(&self) -> Result<Option<Stop>, SpecError> {
        match self.annotation(STOP_ANNOTATION) {
            None => Ok(self.group_kind().stop()),
            Some("Scale") if self.is_scalable() => Ok(Some(Stop::Scale)),
            Some("Suspend") => Ok(Some(Stop::Suspend)),
            Some("Delete") => Ok(Some(Stop::Delete)),
            Some("None") => Ok(Some(Stop::Nothing)),
            Some(other) => Err(SpecError::Annotation {
                object: self.to_string(),
                annotation: STOP_ANNOTATION,
                expected: if self.is_scalable() {
                    "'Scale', 'Suspend', 'Delete' or 'None'"
                } else {
                    "'Suspend', 'Delete' or 'None'"
                },
                actual: other.to_owned(),
            }),
        }
    }

    pub(in crate::model::workload) fn annotation(&self, name: &str) -> Option<&str> {
        let annotations = self.object().pointer("/metadata/annotations")?;
        annotations.get(name)?.as_str()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn manifest(api_version: &str, kind: &str, annotations: &serde_json::Value) -> Manifest {
        let metadata = json!({"name": "x", "annotations": annotations});
        let object = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata});
        object.try_into().unwrap()
    }

    #[test]
    fn what_is_referred_to_comes_first() {
        let wave = |api_version, kind| manifest(api_version, kind, &json!({})).wave();
        let order = [
            wave("v1", "Namespace"),
            wave("apiextensions.k8s.io/v1", "CustomResourceDefinition"),
            wave("rbac.authorization.k8s.io/v1", "RoleBinding"),
            wave("v1", "Secret"),
            wave("v1", "Service"),
            wave("db.example/v1", "Database"),
            wave("apps/v1", "Deployment"),
            wave("autoscaling/v2", "HorizontalPodAutoscaler"),
            wave(
                "admissionregistration.k8s.io/v1",
                "ValidatingWebhookConfiguration",
            ),
        ];
        assert_eq!(order, [0, 10, 20, 30, 40, 50, 50, 60, 70]);
    }

    #[test]
    fn an_annotation_names_another_wave_which_is_awaited() {
        let job = |wave: &str| manifest("batch/v1", "Job", &json!({WAVE_ANNOTATION: wave}));
        assert_eq!((job("45").wave(), job("45").is_awaited()), (45, true));
        assert!(!manifest("batch/v1", "Job", &json!({})).is_awaited());
        assert_eq!(
            job("early").own_wave().unwrap_err().to_string(),
            "manifest Job 'x' must have a whole number from 0 to 100 in annotation 'hanse.dev/wave', not 'early'"
        );
    }

    #[test]
    fn each_kind_has_its_way_to_stop_or_none_is_known() {
        let stop = |api_version, kind| manifest(api_version, kind, &json!({})).stop().unwrap();
        assert_eq!(
            [
                stop("apps/v1", "StatefulSet"),
                stop("batch/v1", "CronJob"),
                stop("apps/v1", "DaemonSet"),
                stop("v1", "ConfigMap"),
                stop("gateway.networking.k8s.io/v1", "HTTPRoute"),
                stop("db.example/v1", "Database"),
            ],
            [
                Some(Stop::Scale),
                Some(Stop::Suspend),
                Some(Stop::Delete),
                Some(Stop::Nothing),
                Some(Stop::Nothing),
                None
            ]
        );
        let told = manifest(
            "db.example/v1",
            "Database",
            &json!({STOP_ANNOTATION: "Suspend"}),
        );
        assert_eq!(told.stop().unwrap(), Some(Stop::Suspend));
    }
}
