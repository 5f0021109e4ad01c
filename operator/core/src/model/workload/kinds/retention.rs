//! The objects that a host must not delete: external resources, and objects with a keep-annotation
//! of Helm, Argo CD or Flux.

use std::collections::BTreeSet;

use crate::workload::{GroupKind, Manifest, SpecError, Stop, WorkloadSpec, references};

/// Marks a claim that Hanse makes from the template of a `StatefulSet`. An existing claim of that
/// name is used as it is.
pub const TEMPLATE_CLAIM_ANNOTATION: &str = "hanse.dev/template-claim";

/// The annotation of a manifest that says whether it stands for a resource outside the cluster,
/// such as a bucket.
pub const EXTERNAL_ANNOTATION: &str = "hanse.dev/external";

/// The API groups, with their subgroups, whose objects stand for resources of a provider.
const PROVIDER_GROUPS: [&str; 9] = [
    "app.terraform.io",
    "azure.com",
    "cnrm.cloud.google.com",
    "infra.contrib.fluxcd.io",
    "objectbucket.io",
    "objectstorage.k8s.io",
    "pulumi.com",
    "services.k8s.aws",
    "upbound.io",
];

/// The fields by which Crossplane's resources and claims are known in any group.
const PROVIDER_FIELDS: [&str; 8] = [
    "/metadata/annotations/crossplane.io~1external-name",
    "/spec/compositionRef",
    "/spec/compositionSelector",
    "/spec/crossplane",
    "/spec/deletionPolicy",
    "/spec/forProvider",
    "/spec/providerConfigRef",
    "/spec/writeConnectionSecretToRef",
];

/// Why an object leaves a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// The workload still has it, in other hosts.
    Moved,
    /// An edit took it out of the manifests.
    Pruned,
    /// The workload was deleted.
    Deleted,
}

/// The values of [`EXTERNAL_ANNOTATION`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::model::workload) enum External {
    Once,
    Everywhere,
    None,
}

impl WorkloadSpec {
    /// Whether only one host creates this external resource. If pods read its connection Secret,
    /// each host needs it.
    pub(in crate::model::workload) fn is_made_once(&self, manifest: &Manifest) -> bool {
        if let Ok(Some(external)) = manifest.own_external() {
            return external == External::Once;
        }
        let secret = match manifest.kind.as_str() {
            "ObjectBucketClaim" => Some(manifest.name.as_str()),
            _ => manifest.object()["spec"]["writeConnectionSecretToRef"]["name"].as_str(),
        };
        let mut read = self
            .manifests
            .iter()
            .filter(|it| it.group_kind().has_pods() && self.knows_kind_of(it))
            .flat_map(|it| references(it.object()));
        manifest.is_external()
            && secret.is_none_or(|secret| {
                !read.any(|it| it.group_kind.kind == "Secret" && it.name == secret)
            })
    }

    /// Whether an edit from `running` to this specification removes an object that may hold data.
    #[must_use]
    pub fn removes_data_of(&self, running: &Self) -> bool {
        let kept: BTreeSet<_> = self.manifests.iter().map(Manifest::id).collect();
        running.manifests.iter().any(|manifest| {
            let kind = manifest.group_kind();
            let may_hold_data = kind.is_volume()
                || kind.is_custom()
                || kind.is("", "Namespace")
                || manifest.defines().is_some()
                || manifest.has_claims()
                || manifest.is_external();
            may_hold_data && !kept.contains(&manifest.id())
        })
    }
}

impl Manifest {
    /// Whether deleting it would delete a resource outside the cluster.
    #[must_use]
    pub fn is_external(&self) -> bool {
        if let Ok(Some(external)) = self.own_external() {
            return external != External::None;
        }
        let kind = self.group_kind();
        let is_in = |group: &str| {
            kind.group
                .strip_suffix(group)
                .is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        // A provider's configuration and credentials belong to each cluster.
        kind.is_custom()
            && !kind.kind.ends_with("ProviderConfig")
            && (PROVIDER_GROUPS.into_iter().any(is_in)
                || PROVIDER_FIELDS
                    .iter()
                    .any(|it| self.object().pointer(it).is_some()))
    }

    pub(in crate::model::workload) fn own_external(&self) -> Result<Option<External>, SpecError> {
        let choices = [
            ("Once", External::Once),
            ("Everywhere", External::Everywhere),
            ("None", External::None),
        ];
        self.choice(
            EXTERNAL_ANNOTATION,
            &choices,
            "'Once', 'Everywhere' or 'None'",
        )
    }

    /// Why a host must leave this object in place; `None` if it may be deleted. An object that runs
    /// pods goes with a move.
    #[must_use]
    pub fn retention(&self, departure: Departure) -> Option<String> {
        if self.annotation(TEMPLATE_CLAIM_ANNOTATION).is_some() {
            return Some("the claims of a StatefulSet's templates outlive it".to_owned());
        }
        if departure == Departure::Moved {
            let stop = self.stop().ok().flatten();
            if self.is_external() && stop != Some(Stop::Delete) {
                return Some("it stands for a resource outside the cluster".to_owned());
            }
            if stop.is_some_and(|it| it != Stop::Nothing) {
                return None;
            }
        }
        self.keep_annotation(departure)
            .map(|annotation| format!("it has `{annotation}`"))
    }

    fn keep_annotation(&self, departure: Departure) -> Option<&'static str> {
        let has = |key: &str, wanted: &str| {
            let value = self
                .annotation(key)
                .or_else(|| self.object()["metadata"]["labels"][key].as_str());
            value.is_some_and(|value| {
                value
                    .split(',')
                    .any(|it| it.trim().eq_ignore_ascii_case(wanted))
            })
        };
        let argo = |verb: &str| {
            ["false", "confirm"].iter().any(|value| {
                has(
                    "argocd.argoproj.io/sync-options",
                    &format!("{verb}={value}"),
                )
            })
        };
        if has("helm.sh/resource-policy", "keep") {
            Some("helm.sh/resource-policy: keep")
        } else if has("kustomize.toolkit.fluxcd.io/prune", "disabled") {
            Some("kustomize.toolkit.fluxcd.io/prune: disabled")
        } else if argo("Prune") || (argo("Delete") && departure != Departure::Pruned) {
            Some("argocd.argoproj.io/sync-options")
        } else {
            None
        }
    }
}

impl GroupKind {
    /// Whether its objects hold the data that `spec.volumes` is about.
    #[must_use]
    pub fn is_volume(&self) -> bool {
        self.is("", "PersistentVolumeClaim")
            || self.is("", "PersistentVolume")
            || self.is("snapshot.storage.k8s.io", "VolumeSnapshot")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_stays_for_the_departures_that_its_kind_and_annotations_name() {
        for (version, kind, annotations, expected) in [
            (
                "s3.services.k8s.aws/v1",
                "Bucket",
                json!({}),
                [true, false, false],
            ),
            (
                "infra.contrib.fluxcd.io/v1",
                "Terraform",
                json!({"hanse.dev/stop": "Suspend"}),
                [true, false, false],
            ),
            (
                "s3.services.k8s.aws/v1",
                "Bucket",
                json!({EXTERNAL_ANNOTATION: "None"}),
                [false; 3],
            ),
            (
                "apps/v1",
                "Deployment",
                json!({"helm.sh/resource-policy": "keep"}),
                [false, true, true],
            ),
            (
                "v1",
                "Secret",
                json!({"argocd.argoproj.io/sync-options": "Delete=false"}),
                [true, false, true],
            ),
        ] {
            let object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": "a", "annotations": annotations}});
            let manifest = Manifest::try_from(object).unwrap();
            assert_eq!(
                [Departure::Moved, Departure::Pruned, Departure::Deleted]
                    .map(|it| manifest.retention(it).is_some()),
                expected,
                "{kind} {annotations}"
            );
        }
    }
}
