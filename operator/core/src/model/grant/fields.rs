//! Checks the fields of a guest's objects against the lists of its grant.

use super::{Egress, Grant, HostRules, hostnames};
use crate::{
    json::Json,
    workload::{GroupKind, Manifest, SpecError, WorkloadSpec},
};

/// Annotations that steer how Hanse applies an object, and no controller of the host.
const OWN_ANNOTATIONS: [&str; 2] = ["hanse.dev/*", "helm.sh/*"];

/// A value that a list of the grant lacks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{object}: `{field}` asks for '{value}', which is not granted: change the field, or ask the host to add it to `{list}` of its HostingPolicy"
)]
pub struct NotListed {
    object: String,
    field: &'static str,
    value: String,
    list: &'static str,
}

/// A field and its value.
type Found<'a> = Option<(&'static str, &'a str)>;

impl HostRules {
    /// Checks priority classes, host names and annotations. To be called with the overrides for
    /// this host applied.
    pub fn check_fields(&self, manifest: &Manifest) -> Result<(), NotListed> {
        for (list, found) in [
            ("priorityClasses", self.unlisted_class(manifest)),
            ("hostnames", self.unlisted_hostname(manifest)),
            ("annotations", self.unlisted_annotation(manifest)),
        ] {
            if let Some((field, value)) = found {
                return Err(NotListed {
                    object: manifest.to_string(),
                    field,
                    value: value.to_owned(),
                    list,
                });
            }
        }
        Ok(())
    }

    fn unlisted_class<'a>(&self, manifest: &'a Manifest) -> Found<'a> {
        let allowed = self.priority_classes.as_ref()?;
        let pods = manifest.guest_pods().into_iter();
        let mut classes = pods.filter_map(|pod| pod["priorityClassName"].as_str());
        let class = classes.find(|class| !class.is_empty() && !allowed.contains(*class))?;
        Some(("priorityClassName", class))
    }

    fn unlisted_hostname<'a>(&self, manifest: &'a Manifest) -> Found<'a> {
        let allowed = self.hostnames.as_ref()?;
        let mut claimed = hostnames::claimed(manifest).into_iter();
        claimed.find(|(_, name)| {
            !allowed
                .iter()
                .any(|pattern| hostnames::matches(pattern, name))
        })
    }

    fn unlisted_annotation<'a>(&self, manifest: &'a Manifest) -> Found<'a> {
        let allowed = self
            .annotations
            .as_ref()
            .filter(|_| has_limited_annotations(&manifest.group_kind()))?;
        let is_allowed = |key: &str| {
            let mut patterns = allowed.iter().map(String::as_str).chain(OWN_ANNOTATIONS);
            patterns.any(|pattern| {
                pattern
                    .strip_suffix('*')
                    .map_or(pattern == key, |prefix| key.starts_with(prefix))
            })
        };
        // A Gateway passes its infrastructure annotations on to its Service.
        [
            ("metadata.annotations", "/metadata/annotations"),
            (
                "spec.infrastructure.annotations",
                "/spec/infrastructure/annotations",
            ),
        ]
        .into_iter()
        .find_map(|(field, pointer)| {
            let annotations = manifest
                .object()
                .pointer(pointer)
                .and_then(Json::as_object)?;
            let (key, _) = annotations.iter().find(|(key, _)| !is_allowed(key))?;
            Some((field, &**key))
        })
    }
}

impl Grant {
    /// Refuses a Service of type `ExternalName` unless the guest may reach every destination
    /// anyway. To be called with the overrides for this host applied.
    pub fn check_external_names(&self, spec: &WorkloadSpec) -> Result<(), SpecError> {
        let is_alias = |manifest: &&Manifest| {
            let service_type = manifest.object().pointer("/spec/type");
            manifest.group_kind().is("", "Service")
                && service_type.and_then(Json::as_str) == Some("ExternalName")
        };
        match spec.manifests.iter().find(is_alias) {
            Some(service) if self.limits.egress != Egress::Any => Err(SpecError::NotAsGuest {
                object: service.to_string(),
                field: "spec.type: ExternalName",
                why: "an ingress controller would follow the name into private networks; let the pods use the name directly, or ask the host to set `egress: Any` in its HostingPolicy",
            }),
            Some(_) | None => Ok(()),
        }
    }
}

/// Whether controllers of the host commonly act on the annotations of this kind.
pub(super) fn has_limited_annotations(kind: &GroupKind) -> bool {
    takes_traffic(kind) || (kind.group.is_empty() && kind.kind == "ServiceAccount")
}

/// Whether it is a Service, an Ingress, a Gateway or a route.
#[must_use]
pub fn takes_traffic(kind: &GroupKind) -> bool {
    matches!(
        (kind.group.as_str(), kind.kind.as_str()),
        ("", "Service")
            | ("networking.k8s.io", "Ingress")
            | ("route.openshift.io", "Route")
            | (
                "gateway.networking.k8s.io" | "gateway.networking.x-k8s.io",
                _
            )
    )
}
