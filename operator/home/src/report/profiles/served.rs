//! Whether this cluster serves `ClusterProfile`s, and in which version. One watch of that CRD
//! alone, without its schemas.

use hanse_operator_member::cluster::{watched::Watched, watching};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, CustomResourceDefinitionStatus,
};
use kube::{
    Api, Client,
    api::{ApiResource, GroupVersionKind, ObjectMeta},
};
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

const GROUP: &str = "multicluster.x-k8s.io";
const NAME: &str = "clusterprofiles.multicluster.x-k8s.io";

/// The preferred version first. Both have the fields that the operator writes; `v1alpha1` is
/// deprecated where `v1alpha2` exists.
const VERSIONS: [&str; 2] = ["v1alpha2", "v1alpha1"];

#[derive(Debug, Clone, Deserialize, kube::Resource)]
#[resource(inherit = CustomResourceDefinition)]
struct Definition {
    metadata: ObjectMeta,
    spec: Spec,
    #[serde(default)]
    status: CustomResourceDefinitionStatus,
}

#[derive(Debug, Clone, Deserialize)]
struct Spec {
    versions: Vec<Version>,
}

#[derive(Debug, Clone, Deserialize)]
struct Version {
    name: String,
    served: bool,
}

/// An established CRD with a known version.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Served {
    /// A CRD that was deleted and created again has another UID.
    uid: Option<String>,
    version: &'static str,
}

impl Served {
    fn of(crd: &Definition) -> Option<Self> {
        let mut conditions = crd.status.conditions.iter().flatten();
        let established = conditions.any(|it| it.type_ == "Established" && it.status == "True");
        let versions = &crd.spec.versions;
        let is_served = |name: &&str| versions.iter().any(|it| it.served && it.name == *name);
        let version = VERSIONS.into_iter().find(is_served)?;
        (established && crd.metadata.deletion_timestamp.is_none()).then(|| Self {
            uid: crd.metadata.uid.clone(),
            version,
        })
    }

    pub(super) fn resource(&self) -> ApiResource {
        let kind = GroupVersionKind::gvk(GROUP, self.version, "ClusterProfile");
        ApiResource::from_gvk_with_plural(&kind, "clusterprofiles")
    }
}

/// The CRD of `ClusterProfile` in this cluster.
#[derive(Default)]
pub(super) struct Crd(Watched<Definition>);

impl Crd {
    /// Watches it until `stop`.
    pub(super) async fn keep(&self, client: &Client, stop: &CancellationToken) {
        let config = watching().fields(&format!("metadata.name={NAME}"));
        self.0.keep(Api::all(client.clone()), config, stop).await;
    }

    pub(super) fn served(&self) -> Option<Served> {
        let crd = self.0.get(&(String::new(), NAME.to_owned()))?.ok()?;
        Served::of(&crd)
    }

    /// Waits until [`served`](Self::served) differs from `seen`.
    pub(super) async fn differs_from(&self, seen: Option<&Served>) {
        let mut changes = self.0.version();
        // The sender is in `self`, so the channel does not close.
        while self.served().as_ref() == seen && changes.changed().await.is_ok() {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn version(metadata: &Value, established: &str, versions: &[(&str, bool)]) -> Option<String> {
        let versions = versions.iter();
        let versions = versions.map(|(name, served)| json!({"name": name, "served": served}));
        let crd = json!({
            "metadata": metadata,
            "spec": {"versions": versions.collect::<Vec<_>>()},
            "status": {"conditions": [{"type": "Established", "status": established}]},
        });
        Served::of(&serde_json::from_value(crd).unwrap()).map(|it| it.resource().version)
    }

    #[test]
    fn cluster_profiles_use_the_newest_known_version_of_an_established_crd() {
        let (live, deleted) = (
            json!({}),
            json!({"deletionTimestamp": "2026-01-01T00:00:00Z"}),
        );
        let both = [("v1alpha1", true), ("v1alpha2", true)];
        let found = [
            version(&live, "True", &both),
            version(&live, "True", &[("v1alpha1", true), ("v1alpha2", false)]),
            version(&live, "True", &[("v2", true)]),
            version(&live, "False", &both),
            version(&deleted, "True", &both),
        ];
        assert_eq!(
            found.each_ref().map(Option::as_deref),
            [Some("v1alpha2"), Some("v1alpha1"), None, None, None]
        );
    }
}
