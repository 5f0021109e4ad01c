//! The Services that the objects of a workload reach one another by. Without gateways, a Service
//! has endpoints only in its own cluster.
//!
//! An image may have the name of a Service built in. So each Service counts as needed by all pods
//! that it does not select.

use crate::{
    json::Json,
    workload::{Manifest, Mode, ScaleTarget, Share, SpecError, WorkloadSpec},
};

/// The annotation of a Service that says whether each host needs an endpoint of it: `Local` or
/// `Anywhere`.
pub const ENDPOINTS_ANNOTATION: &str = "hanse.dev/endpoints";

/// A Service with the objects behind it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalService {
    /// The name of the Service.
    pub name: String,
    /// The objects whose pods it selects; at least one.
    pub backends: Vec<ScaleTarget>,
}

impl LocalService {
    /// Whether it has an endpoint where `share` runs.
    pub(crate) fn is_served_by(&self, share: &Share) -> bool {
        self.backends.iter().any(|backend| share.of(backend) > 0)
    }
}

impl WorkloadSpec {
    /// The Services that dividing the replicas could leave without an endpoint beside their
    /// clients.
    #[must_use]
    pub fn local_services(&self) -> Vec<LocalService> {
        if self.placement.mode != Mode::Divided || self.manifests.len() < 3 {
            return Vec::new();
        }
        let scalable = self.manifests.iter().filter(|it| it.is_scalable()).count();
        self.services_with_backends()
            .filter(|(manifest, service)| {
                service.backends.len() < scalable && self.is_local(manifest)
            })
            .map(|(_, service)| service)
            .collect()
    }

    /// The Services that select the pods of a scalable object, each with its manifest.
    pub(in crate::model::workload) fn services_with_backends(
        &self,
    ) -> impl Iterator<Item = (&Manifest, LocalService)> {
        let scalable: Vec<_> = self
            .manifests
            .iter()
            .filter(|it| it.is_scalable())
            .collect();
        let manifests = self.manifests.iter();
        let services = manifests.filter(|it| it.kind == "Service" && it.api_version == "v1");
        services.filter_map(move |manifest| {
            let backends: Vec<_> = scalable
                .iter()
                .filter(|it| selects(manifest, it))
                .map(|it| ScaleTarget::Object(it.id()))
                .collect();
            let name = manifest.name.clone();
            (!backends.is_empty()).then_some((manifest, LocalService { name, backends }))
        })
    }

    pub(in crate::model::workload) fn is_local(&self, service: &Manifest) -> bool {
        let is_everywhere = |it: &Manifest| match it.kind.as_str() {
            "ServiceExport" => it.name == service.name,
            "DaemonSet" => selects(service, it),
            _ => false,
        };
        service.own_endpoints().ok().flatten().unwrap_or_else(|| {
            service.annotation("service.cilium.io/global") != Some("true")
                && !self.manifests.iter().any(is_everywhere)
        })
    }
}

impl Manifest {
    /// Whether its annotation asks for local endpoints.
    pub(in crate::model::workload) fn own_endpoints(&self) -> Result<Option<bool>, SpecError> {
        self.choice(
            ENDPOINTS_ANNOTATION,
            &[("Local", true), ("Anywhere", false)],
            "'Local' or 'Anywhere'",
        )
    }
}

/// Whether `service` selects pods of `backend`.
pub(in crate::model::workload) fn selects(service: &Manifest, backend: &Manifest) -> bool {
    let selector = service.object()["spec"]["selector"]
        .as_object()
        .unwrap_or_default();
    let labels = &backend.object()["spec"]["template"]["metadata"]["labels"];
    let matches = |key: &str, value: &Json| match key {
        // The controller of StatefulSets adds these two.
        "statefulset.kubernetes.io/pod-name" => value
            .as_str()
            .and_then(|pod| pod.rsplit_once('-'))
            .is_some_and(|(set, _)| set == backend.name),
        "apps.kubernetes.io/pod-index" => backend.kind == "StatefulSet",
        _ => labels.get(key) == Some(value),
    };
    !selector.is_empty() && selector.iter().all(|(key, value)| matches(key, value))
}
