//! The list of the objects that were applied in this cluster for a workload. The list outlives this
//! process and its volume.
//!
//! Each placement has one `ConfigMap` in the operator's namespace. The `ConfigMap` is written
//! *before* objects are applied, with the union of the old and the new objects, and trimmed after
//! the objects that are no longer wanted are gone: at any moment it names at least every object
//! that may exist. Its epoch is the fencing token that keeps an older plan from being applied.

mod format1;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    data::DatabaseSetup,
    grant::Stay,
    id::{Epoch, FederationId, Generation, PublicKey, WorkloadKey},
    rollout::Assignment,
    slice::FederationView,
    source::{Admission, Hold, KnownClaims},
    tenure::Terms,
    workload::{Bundle, GroupKind, ScalePath, Stop},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, Cluster, applying, bounded, optional};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    api::{DeleteParams, ListParams, ObjectMeta, Patch},
};
use serde::{Deserialize, Serialize};

use super::id::ObjectId;

pub(crate) use self::format1::migrate;

/// The objects that were applied for a workload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Inventory {
    /// The last epoch applied.
    pub(crate) epoch: Epoch,
    /// The federation that decided `epoch`; `None` if it was not recorded yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) federation: Option<FederationId>,
    /// The sequence number of each author's last command that was applied, so that a leader cannot
    /// go back to an earlier command.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) signed: BTreeMap<PublicKey, u64>,
    /// Every object that may exist.
    #[serde(with = "listed")]
    pub(crate) objects: BTreeMap<ObjectId, Entry>,
    /// The adopted objects that were deleted because nothing of the workload is to run here now.
    /// When the workload runs again, they still count as adopted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) stopped: BTreeSet<ObjectId>,
    /// The PVCs, objects with PVC templates and `CronJob`s that are idle here while another host
    /// runs their pods.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) elsewhere: BTreeSet<ObjectId>,
    /// The PVCs that already existed when the workload started here, each with the generation in
    /// which this is reported.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) old_claims: BTreeMap<String, Generation>,
    /// The workload's links to the other workloads of its chart. The removal needs them too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bundle: Option<Box<Bundle>>,
    /// The namespace that Hanse made for a guest, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) made_namespace: Option<String>,
    /// The usage and the notice of a guest.
    #[serde(default, skip_serializing_if = "is_blank")]
    pub(crate) stay: Stay,
    /// The revision that most voters certified last, with `spec.rollout`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rollout: Option<Assignment>,
    /// The gate that failed in the test of `rollout`, so that a restart of the operator does not
    /// apply that revision again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failed_gate: Option<String>,
    /// The last request to restart a pod that was carried out, or that is older than the workload's
    /// pods here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restarted: Option<Epoch>,
    /// The last epoch at which this member was the primary of `spec.data` and stayed ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) worked: Option<Epoch>,
    /// Whether the application's pods may exist, and must not start. No operator lets their fences
    /// start them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) holds_pods: bool,
    /// The terms on which the workload outlasts this member's lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) permit: Option<Box<Permit>>,
    /// The objects that another tool deploys, if this member is the workload's source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<Box<SourceObjects>>,
    /// Whether the pods of that source work with their fences; `None` until that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fence_trial: Option<FenceTrial>,
    /// When a source tries its fences again, in seconds since 1970, after the fence of a trial pod
    /// has reached no operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) next_trial: Option<i64>,
    /// The copy that outlives the deleted workload here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kept: Option<Box<Kept>>,
    /// The object that stores the ACME challenges of each host name, by that name without a
    /// wildcard label.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) challenge_stores: BTreeMap<String, ObjectId>,
    /// Whether Hanse's containers leave their user to the cluster's admission. The first round
    /// decides this for good, because another user could not open the existing files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_assigned_users: bool,
    /// Whether the inventory is stored in format 1, so that its objects may still have the marks of
    /// that format.
    #[serde(skip)]
    pub(crate) needs_migration: bool,
}

/// The objects of a source. They get Hanse's labels and no annotation, so the code that deletes,
/// stops or applies objects does not treat them as Hanse's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SourceObjects {
    pub(crate) namespace: String,
    /// The objects that have a health status or an address, each with its API version.
    pub(crate) objects: Vec<(ObjectId, String)>,
    /// Whether the workload is to run here.
    pub(crate) runs: bool,
    /// The hold that covers the pods of a `Single`.
    pub(crate) hold: Option<Hold>,
    /// The additions that the webhook makes to the held pods, if they get fences. The webhook of
    /// either operator reads them here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) admission: Option<Admission>,
    /// The `Cluster` of the workload's data driver, with the additions that the webhook gives that
    /// object when its tool creates it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) database: Option<(ObjectId, DatabaseSetup)>,
    /// The PVCs whose data is copied.
    #[serde(default, skip_serializing_if = "KnownClaims::is_empty")]
    pub(crate) claims: KnownClaims,
}

/// The PVCs and Secrets that stay for a time after the deletion of their workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Kept {
    pub(crate) namespace: String,
    /// The workload's PVCs, as they were at the deletion.
    pub(crate) claims: BTreeSet<String>,
    /// The PVCs in `claims` that the garbage collector would have deleted with their `StatefulSet`
    /// or database.
    pub(crate) owned_claims: BTreeSet<String>,
    /// Whether the workload's other objects are gone, and the kept objects have their annotation.
    pub(crate) is_settled: bool,
}

/// The result of the first restart of a source's pods with fences.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum FenceTrial {
    Passed,
    /// A pod kept crashing with its fence. Another placement or version gets a new trial.
    Failed {
        epoch: Epoch,
        generation: Generation,
        pod: String,
    },
}

/// This member's part in a tenure, under which a `Single` keeps running after its host's lease has
/// ended. An operator without a lease trusts only this record, because its slice may be old.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Permit {
    /// The terms on which this member runs the workload without a lease, with their epoch.
    pub terms: Option<(Epoch, Terms)>,
    /// Whether this member is a follower. Its database then takes no writes, and needs no lease.
    pub follows: bool,
    /// The namespace of the pods, if they have fences.
    pub(crate) fenced_in: Option<String>,
}

/// The permit of `key`, as the API server has it.
pub async fn stored_permit(maps: &Api<ConfigMap>, key: &WorkloadKey) -> Option<Box<Permit>> {
    find_in(maps, key).await.ok()??.permit
}

/// Whether the pods of `key` must not start, as the API server has it.
pub async fn holds_pods(maps: &Api<ConfigMap>, key: &WorkloadKey) -> Result<bool, CallError> {
    Ok(find_in(maps, key)
        .await?
        .is_some_and(|inventory| inventory.holds_pods))
}

fn is_blank(stay: &Stay) -> bool {
    *stay == Stay::default()
}

impl Inventory {
    /// The last applied epoch, if `federation` decided it. A federation that was founded after the
    /// loss of the deciding federation starts at epoch 0.
    pub(crate) fn epoch_in(&self, federation: &FederationId) -> Epoch {
        match &self.federation {
            Some(decided) if decided != federation => Epoch(0),
            Some(_) | None => self.epoch,
        }
    }

    /// Forgets the authors' sequence numbers if they come from another ledger than that of
    /// `federation`. A ledger that was founded anew, or continued without a majority of its voters,
    /// may lack the last commands and reuse their numbers.
    pub(crate) fn forget_numbers_of_others(&mut self, federation: &FederationView) {
        let began = federation
            .succession
            .map_or(1, |succession| succession.index);
        if self.epoch_in(&federation.id) < Epoch(began) {
            self.signed.clear();
        }
    }

    /// The gate that has failed here in the test that `assignment` asks for.
    pub(crate) fn failure_in(&self, assignment: &Assignment) -> Option<&str> {
        let is_same = self.rollout.as_ref() == Some(assignment);
        self.failed_gate.as_deref().filter(|_| is_same)
    }

    /// The kinds to watch, each with the version to watch it in.
    pub(crate) fn kinds(&self) -> Vec<(GroupKind, String)> {
        let kinds = self.objects.iter();
        let kinds = kinds.map(|(id, entry)| (id.group_kind(), entry.version.clone()));
        let observed = self
            .observed()
            .map(|(id, version)| (id.group_kind(), version.clone()));
        kinds
            .chain(observed)
            .collect::<BTreeMap<_, _>>()
            .into_iter()
            .collect()
    }

    /// The objects of a source in which the workload is to run.
    pub(crate) fn observed(&self) -> impl Iterator<Item = &(ObjectId, String)> {
        let running = self.source.iter().filter(|source| source.runs);
        running.flat_map(|source| &source.objects)
    }

    /// The objects that must not run while this member's lease is over, and how each is stopped.
    pub(crate) fn to_stop(&self) -> impl Iterator<Item = (&ObjectId, &Entry, Stop)> {
        let objects = self.objects.iter();
        objects.filter_map(|(id, entry)| Some((id, entry, entry.stop?)))
    }

    /// Whether anything here must not run while this member's lease is over.
    pub(crate) fn stops_with_lease(&self) -> bool {
        self.to_stop().next().is_some()
            || self
                .source
                .as_ref()
                .is_some_and(|source| source.hold.is_some())
    }

    /// The objects with Hanse's marks, each with the path of its replica count if it scales.
    pub(crate) fn marked(&self) -> Vec<(ObjectId, ScalePath)> {
        let made = self.objects.iter().filter(|(id, entry)| {
            // A Namespace that existed before has no marks.
            entry.made || !id.is("", "Namespace")
        });
        let observed = self
            .observed()
            .map(|(id, _)| (id.clone(), ScalePath::default()));
        made.map(|(id, entry)| (id.clone(), entry.scale.clone()))
            .chain(observed)
            .collect()
    }
}

/// The inventory's entry for an applied object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    /// The API version that the object was written in, such as `v1`.
    pub(crate) version: String,
    /// The wave that the object was applied in; the last wave is removed first.
    pub(crate) wave: u8,
    /// Whether Hanse made the object. An adopted object is never deleted, except to stop it with
    /// the lease.
    pub(crate) made: bool,
    /// How the object is stopped when this member's lease ends; `None` if it may keep running or
    /// runs nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stop: Option<Stop>,
    /// The path of the object's replica count, if it scales.
    #[serde(default, skip_serializing_if = "ScalePath::is_usual")]
    pub(crate) scale: ScalePath,
}

/// Serializes a map keyed by [`ObjectId`] as a list, because JSON keys must be strings.
mod listed {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Entry, ObjectId};

    #[derive(Serialize, Deserialize)]
    struct Item {
        #[serde(flatten)]
        id: ObjectId,
        #[serde(flatten)]
        entry: Entry,
    }

    pub(super) fn serialize<S: Serializer>(
        objects: &BTreeMap<ObjectId, Entry>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(objects.iter().map(|(id, entry)| Item {
            id: id.clone(),
            entry: entry.clone(),
        }))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeMap<ObjectId, Entry>, D::Error> {
        let items = Vec::<Item>::deserialize(deserializer)?;
        Ok(items
            .into_iter()
            .map(|Item { id, entry }| (id, entry))
            .collect())
    }
}

const WORKLOAD: &str = "workload";
const INVENTORY: &str = "inventory";

/// The page size for listing inventories.
const PAGE: u32 = 500;

type Inventories = BTreeMap<WorkloadKey, Inventory>;

/// Returns every readable inventory in this cluster, and also an error if an inventory is
/// unreadable: its objects would never be removed.
pub(crate) async fn list(
    cluster: &Cluster,
) -> Result<(Inventories, Result<(), CallError>), CallError> {
    let selector = format!("{}={}", names::INVENTORY_LABEL, names::TRUE);
    let mut which = ListParams::default().labels(&selector).limit(PAGE);
    let (mut inventories, mut unreadable) = (Inventories::new(), Ok(()));
    loop {
        let page = bounded(api(cluster).list(&which)).await?;
        for map in page.items {
            match read(map) {
                Ok((key, inventory)) => drop(inventories.insert(key, inventory)),
                Err(error) => unreadable = Err(error),
            }
        }
        which.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if which.continue_token.is_none() {
            return Ok((inventories, unreadable));
        }
    }
}

/// The inventory of `key`, as the API server has it; `None` if it has none.
pub(crate) async fn find(
    cluster: &Cluster,
    key: &WorkloadKey,
) -> Result<Option<Inventory>, CallError> {
    find_in(&api(cluster), key).await
}

/// Like [`find`], with `maps` as the API for the `ConfigMap`s of the operator's namespace.
pub(crate) async fn find_in(
    maps: &Api<ConfigMap>,
    key: &WorkloadKey,
) -> Result<Option<Inventory>, CallError> {
    let found = optional(maps.get(&name(key))).await?;
    let found = found.map(read).transpose()?;
    Ok(found.map(|(_, inventory)| inventory))
}

fn read(map: ConfigMap) -> Result<(WorkloadKey, Inventory), CallError> {
    let name = map.metadata.name.unwrap_or_default();
    let data = map.data.unwrap_or_default();
    let key = data.get(WORKLOAD).and_then(|key| key.parse().ok());
    let inventory = data.get(INVENTORY);
    let inventory = inventory.and_then(|text| {
        serde_json::from_str(text)
            .ok()
            .or_else(|| format1::parse(text))
    });
    key.zip(inventory).ok_or_else(|| {
        CallError::Unavailable(format!(
            "the inventory in ConfigMap '{name}' is not readable"
        ))
    })
}

/// Writes the inventory of `key`. The API server has stored it when this returns.
pub(crate) async fn write(
    cluster: &Cluster,
    key: &WorkloadKey,
    inventory: &Inventory,
) -> Result<(), CallError> {
    let text = serde_json::to_string(inventory).unwrap_or_default();
    let map = ConfigMap {
        metadata: ObjectMeta {
            name: Some(name(key)),
            labels: Some(BTreeMap::from([(
                names::INVENTORY_LABEL.into(),
                names::TRUE.into(),
            )])),
            ..ObjectMeta::default()
        },
        data: Some(BTreeMap::from([
            (WORKLOAD.into(), key.to_string()),
            (INVENTORY.into(), text),
        ])),
        ..ConfigMap::default()
    };
    let parameters = applying();
    bounded(api(cluster).patch(&name(key), &parameters, &Patch::Apply(&map)))
        .await
        .map(drop)
}

/// Deletes the inventory of `key`.
pub(crate) async fn delete(cluster: &Cluster, key: &WorkloadKey) -> Result<(), CallError> {
    optional(api(cluster).delete(&name(key), &DeleteParams::default()))
        .await
        .map(drop)
}

fn api(cluster: &Cluster) -> Api<ConfigMap> {
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}

/// Returns the name of the inventory's `ConfigMap`. It contains the short id of `key`, because a
/// key can be longer than an object name.
fn name(key: &WorkloadKey) -> String {
    format!("hanse-{}", key.id())
}
