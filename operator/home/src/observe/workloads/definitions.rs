//! This cluster's CRDs, which say whether a kind scales and which field has its replica count. This
//! module also has the groups of jurisdictions from this cluster's settings.
//!
//! The definitions are watched without their schemas, which nothing here reads. A workload is read
//! only after they are known, and read again when they change ([`workloads`](super)); the paths
//! that they define become part of the specification.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc, time::Duration};

use hanse_core::{
    id::{Namespace, OwnerName},
    jurisdiction::Groups,
    level::Level,
    workload::{
        DataRules, ScalePaths, SpecError, WorkloadSpec, has_custom_kind, has_parts, write_parts,
    },
};
use hanse_crds::{FederatedWorkloadSpec, PlacementMode};
use hanse_operator_member::cluster::{watched::Watched, watching};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{Api, Client, api::ObjectMeta, core::DeserializeGuard};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{sync::watch, time::timeout};
use tokio_util::sync::CancellationToken;

use super::spec::spec_of;
use crate::observe::convert;

/// Definitions per page of a list: each may have a schema of a megabyte.
const PAGE: u32 = 20;

/// How long workloads wait for the first list. After that a custom kind scales once its definition
/// is seen.
const KNOWN_WITHIN: Duration = Duration::from_secs(10);

/// A `CustomResourceDefinition` without its schemas.
#[derive(Debug, Clone, Serialize, Deserialize, kube::Resource)]
#[resource(inherit = CustomResourceDefinition)]
struct Definition {
    metadata: ObjectMeta,
    spec: DefinitionSpec,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct DefinitionSpec {
    group: String,
    names: DefinitionNames,
    versions: Vec<DefinitionVersion>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct DefinitionNames {
    kind: String,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct DefinitionVersion {
    name: String,
    #[serde(default)]
    subresources: Value,
}

/// The definitions of this cluster. Cheap to clone; all clones share them.
#[derive(Debug, Clone, Default)]
pub(in crate::observe) struct Definitions {
    watched: Watched<Definition>,
    known: Arc<Mutex<Arc<ScalePaths>>>,
    groups: Arc<Groups>,
    default_owners: Option<BTreeSet<String>>,
}

impl Definitions {
    /// With these groups, and no definition yet.
    pub(in crate::observe) fn new(groups: &Groups) -> Self {
        Self {
            groups: Arc::new(groups.clone()),
            ..Self::default()
        }
    }

    /// With these owners for a workload that names none.
    pub(in crate::observe) fn with_owners(self, owners: Option<&BTreeSet<OwnerName>>) -> Self {
        Self {
            default_owners: owners.map(|owners| owners.iter().map(ToString::to_string).collect()),
            ..self
        }
    }

    /// Keeps them up to date until `stop`.
    pub(in crate::observe) async fn keep(&self, client: &Client, stop: &CancellationToken) {
        let api: Api<DeserializeGuard<Definition>> = Api::all(client.clone());
        let config = watching().page_size(PAGE);
        self.watched.keep(api, config, stop).await;
    }

    /// Waits until they are known, for a bounded time.
    pub(in crate::observe) async fn known(&self) {
        if timeout(KNOWN_WITHIN, self.watched.completed())
            .await
            .is_err()
        {
            tracing::warn!(
                "cannot read this cluster's CRDs yet; new custom resources are not scaled until then"
            );
        }
        self.look();
    }

    /// Changes whenever any definition changes.
    pub(in crate::observe) fn changes(&self) -> watch::Receiver<u64> {
        self.watched.version()
    }

    /// Reads the changed definitions. Returns whether anything is scaled otherwise than before.
    pub(super) fn look(&self) -> bool {
        let mut known = ScalePaths::default();
        let definitions = self.watched.all();
        for definition in definitions
            .iter()
            .filter_map(|(_, read)| read.as_ref().ok())
        {
            known.define(&json!({
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": definition.spec,
            }));
        }
        let known = Arc::new(known);
        let before = std::mem::replace(&mut *self.known.lock(), known.clone());
        before != known
    }

    /// The specification that an object asks for, in a federation of this level. `before` is the
    /// ledger's version.
    pub(in crate::observe) fn spec_of(
        &self,
        spec: &FederatedWorkloadSpec,
        namespace: &Namespace,
        before: Option<&WorkloadSpec>,
        level: Level,
    ) -> Result<WorkloadSpec, SpecError> {
        let mut spec = Cow::Borrowed(spec);
        let domicile = self.groups.written_out(&spec.placement.domicile);
        if domicile != spec.placement.domicile {
            spec.to_mut().placement.domicile = domicile;
        }
        if let Some(data) = convert::read::<DataRules>("data", &spec.data)?.pop() {
            data.driver
                .exempt_from_scaling(&mut spec.to_mut().manifests);
        }
        if level >= Level::CUSTOM_KINDS_SCALE && spec.manifests.iter().any(has_custom_kind) {
            let known = self.known.lock().clone();
            known.write_at(level, &mut spec.to_mut().manifests, before);
        }
        if level >= Level::PARTS
            && spec.placement.mode == PlacementMode::Divided
            && spec.manifests.iter().any(has_parts)
        {
            write_parts(&mut spec.to_mut().manifests)?;
        }
        let mut spec = spec_of(&spec, namespace)?;
        if spec.placement.owners.0.is_none() {
            spec.placement.owners.0.clone_from(&self.default_owners);
        }
        if let Some(stored) = before {
            spec.keep_installed(stored);
        }
        spec.drop_unreliable_hard_stop();
        spec.choose_edition(before, level);
        Ok(spec)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn groups_and_parts_are_written_out_before_the_ledger_has_them() {
        let object = json!({
            "manifests": [{
                "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "render", "annotations": {"hanse.dev/parts": "2"}},
                "spec": {"parallelism": 2},
            }],
            "placement": {"domicile": ["DACH"]},
        });
        let object: FederatedWorkloadSpec = serde_json::from_value(object).unwrap();
        let places = ["AT", "CH", "DE"].map(str::to_owned);
        let places = BTreeSet::from(places);
        let groups = Groups::new([("DACH".to_owned(), places.clone())].into()).unwrap();
        let definitions = Definitions::new(&groups);
        let namespace = "film".parse().unwrap();
        let spec = definitions
            .spec_of(&object, &namespace, None, Level::NEWEST)
            .unwrap();
        let names: Vec<_> = spec
            .manifests
            .iter()
            .map(|manifest| manifest.name.as_str())
            .collect();
        assert_eq!(names, ["render-0", "render-1"]);
        assert_eq!(spec.placement.domicile, places);
        // A copy in another cluster of the owner has the same specification.
        let copy = crate::observe::workloads::spec::object_of(&spec);
        assert_eq!(
            definitions
                .spec_of(&copy, &namespace, None, Level::NEWEST)
                .unwrap(),
            spec
        );
    }
}
