//! Migrates inventories of format 1, and the marks on their objects.
//!
//! Format 1 lists an object by `apiVersion`, kind, namespace and name. Its objects have the
//! workload's name in the label `hanse.dev/workload`, and no annotation with the workload's key.
//! Only metadata changes, so no pod restarts. The inventory is written last: an interrupted
//! migration starts again.

use hanse_core::{
    id::{Epoch, WorkloadKey},
    workload::{ScalePath, Stop, WorkloadSpec},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, Cluster};
use kube::{ResourceExt, api::DynamicObject};
use serde::Deserialize;
use serde_json::json;
use tracing::info;

use super::{Entry, Inventory, write};
use crate::realize::objects::{Objects, id::ObjectId, marks::name_as_label};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StoredInventory {
    epoch: Epoch,
    objects: Vec<StoredObject>,
    made_namespace: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct StoredObject {
    api_version: String,
    kind: String,
    namespace: String,
    name: String,
}

/// Parses an inventory; `None` if the text is not an inventory of format 1.
pub(super) fn parse(text: &str) -> Option<Inventory> {
    let stored: StoredInventory = serde_json::from_str(text).ok()?;
    Some(Inventory {
        epoch: stored.epoch,
        objects: stored.objects.into_iter().map(convert).collect(),
        made_namespace: stored.made_namespace,
        needs_migration: true,
        ..Inventory::default()
    })
}

fn convert(object: StoredObject) -> (ObjectId, Entry) {
    let (group, version) = object
        .api_version
        .split_once('/')
        .unwrap_or(("", &object.api_version));
    let id = ObjectId {
        group: group.to_owned(),
        kind: object.kind,
        namespace: object.namespace,
        name: object.name,
    };
    let entry = Entry {
        version: version.to_owned(),
        wave: id.group_kind().wave(),
        // Format 1 has no adoption.
        made: true,
        stop: None,
        scale: ScalePath::default(),
    };
    (id, entry)
}

impl Inventory {
    /// Notes how each object is stopped when the lease ends. Format 1 does not store that.
    pub(crate) fn learn_stops(&mut self, spec: &WorkloadSpec) {
        if !spec.stops_with_lease() {
            return;
        }
        for (id, entry) in &mut self.objects {
            let manifest = spec
                .manifests
                .iter()
                .find(|manifest| manifest.id() == id.manifest());
            entry.stop = manifest
                .and_then(|manifest| manifest.stop().ok()?)
                .filter(|stop| *stop != Stop::Nothing);
        }
    }
}

/// Gives the objects and the guest namespace of an inventory the current marks, then stores it in
/// the current format.
pub(crate) async fn migrate(
    cluster: &Cluster,
    objects: &Objects,
    key: &WorkloadKey,
    inventory: &mut Inventory,
) -> Result<(), CallError> {
    for (id, entry) in &inventory.objects {
        let found = objects.get(id, &entry.version).await?;
        if found.is_some_and(|object| is_marked_for(&object, key)) {
            objects.hand_over(id, &entry.version, key, true).await?;
        }
    }
    if let Some(name) = &inventory.made_namespace {
        let id = ObjectId {
            group: String::new(),
            kind: "Namespace".to_owned(),
            namespace: String::new(),
            name: name.clone(),
        };
        let found = objects.get(&id, "v1").await?;
        if found.is_some_and(|namespace| is_marked_for_owner(&namespace, key)) {
            let patch = json!({"metadata": {"labels": {names::GUEST_LABEL: key.owner}}});
            objects.merge(&id, "v1", &patch).await?;
        }
    }
    write(cluster, key, inventory).await?;
    inventory.needs_migration = false;
    info!(workload = %key, "migrated the inventory from format 1");
    Ok(())
}

fn is_marked_for(object: &DynamicObject, key: &WorkloadKey) -> bool {
    is_marked_for_owner(object, key)
        && has_label(
            object,
            names::WORKLOAD_NAMESPACE_LABEL,
            key.namespace.as_str(),
        )
        && has_label(object, names::WORKLOAD_LABEL, &name_as_label(key))
}

fn is_marked_for_owner(object: &DynamicObject, key: &WorkloadKey) -> bool {
    has_label(object, names::MANAGED_BY_LABEL, names::FIELD_MANAGER)
        && has_label(object, names::OWNER_LABEL, key.owner.as_str())
}

fn has_label(object: &DynamicObject, name: &str, value: &str) -> bool {
    object
        .labels()
        .get(name)
        .is_some_and(|found| found == value)
}
