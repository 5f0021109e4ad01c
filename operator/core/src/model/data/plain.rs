//! Undoes the additions of the fence and of the data drivers, in an object that stays after its
//! workload was deleted.

use serde_json::{Value, json};

use super::{
    cloudnative_pg::{
        DRIVER, EVICTABLE, FIRST_COPY, SKIP_ARCHIVING, SOURCE, external_cluster, first_copy,
    },
    driver::{DATA_LABEL, object_name},
    mover::{DATA_NODE_LABEL, PREFERRED, REQUIRED, beside},
    pod_patch::{self, POD_PATCH},
    pull_secret,
    routing::{CLOSED, REJECT},
};
use crate::{
    fields,
    id::WorkloadKey,
    workload::{GroupKind, PAUSED_ANNOTATION, STOP_ANNOTATION, STORE_VOLUME, is_fence},
};

/// Whether the object of this name only serves the copies of the workload's data.
#[must_use]
pub fn is_added_by_driver(name: &str, workload: &WorkloadKey) -> bool {
    name.starts_with(&object_name(workload))
}

/// The JSON merge patch after which `object` runs without Hanse; `None` if it does so already. It
/// is meant for the primary alone: a copy of a database would take writes afterwards.
#[must_use]
pub fn plain_patch(object: &Value, workload: &WorkloadKey) -> Option<Value> {
    let Some(pointer) = GroupKind::of(object).pod_pointer() else {
        return plain_database(object, workload);
    };
    let template = plain_template(object.pointer(pointer)?, workload)?;
    let parents = pointer
        .strip_suffix("/spec")?
        .rsplit('/')
        .filter(|field| !field.is_empty());
    Some(parents.fold(template, |inner, field| json!({field: inner})))
}

/// The list without the items that Hanse has added; null if no item is left.
fn without(list: &Value, is_added: impl Fn(&Value) -> bool) -> Value {
    let kept: Vec<_> = list
        .as_array()
        .into_iter()
        .flatten()
        .filter(|item| !is_added(item))
        .collect();
    json!((!kept.is_empty()).then_some(kept))
}

fn plain_template(pod: &Value, workload: &WorkloadKey) -> Option<Value> {
    let is_store = |item: &Value| item["name"] == STORE_VOLUME;
    let containers = without(&pod["initContainers"], |container| {
        is_fence(container) || is_store(container)
    });
    let added_terms = [DATA_NODE_LABEL, DATA_LABEL].map(|label| beside(label, &workload.id()));
    let terms = &pod["affinity"]["podAffinity"][REQUIRED];
    let own_terms = without(terms, |term| added_terms.contains(term));
    let wishes = without(&pod["affinity"]["podAffinity"][PREFERRED], |wish| {
        wish["podAffinityTerm"]["labelSelector"]["matchLabels"][DATA_LABEL] == workload.id()
    });
    let mut affinity = json!({REQUIRED: own_terms});
    if wishes != pod["affinity"]["podAffinity"][PREFERRED] {
        affinity[PREFERRED] = wishes;
    }
    if containers == pod["initContainers"] && own_terms == *terms {
        return None;
    }
    let mut patch = json!({
        "metadata": {"labels": {DATA_NODE_LABEL: null}, "annotations": {PAUSED_ANNOTATION: null}},
        "spec": {"initContainers": containers, "volumes": without(&pod["volumes"], is_store), "affinity": {"podAffinity": affinity}},
    });
    remove_pull_secret(pod, workload, &mut patch);
    Some(patch)
}

/// Extends the `patch` of an object with this `spec`, if that lists the pull Secret of the
/// workload.
fn remove_pull_secret(spec: &Value, workload: &WorkloadKey, patch: &mut Value) {
    let (list, added) = (&spec[pull_secret::FIELD], pull_secret::reference(workload));
    if list.as_array().is_some_and(|list| list.contains(&added)) {
        patch["spec"][pull_secret::FIELD] = without(list, |item| *item == added);
    }
}

fn plain_database(cluster: &Value, workload: &WorkloadKey) -> Option<Value> {
    pod_patch::split(cluster).map(|_| database_patch(cluster, workload))
}

/// The patch for a `Cluster` that has any part of the driver's additions.
pub(super) fn database_patch(cluster: &Value, workload: &WorkloadKey) -> Value {
    let own_patch = pod_patch::own_operations(cluster);
    let own_patch = (!own_patch.is_empty()).then(|| json!(own_patch).to_string());
    let (spec, added) = (&cluster["spec"], object_name(workload));
    let mut patch = json!({
        "metadata": {"annotations": {POD_PATCH: own_patch, STOP_ANNOTATION: null}},
        "spec": {
            "replica": null,
            "externalClusters": without(&spec["externalClusters"], |server| server["name"] == SOURCE || server["name"] == FIRST_COPY),
            "managed": {"roles": without(&spec["managed"]["roles"], |role| role["name"] == DRIVER.user)},
            "monitoring": {"customQueriesConfigMap": without(&spec["monitoring"]["customQueriesConfigMap"], |map| map["name"] == added)},
            "postgresql": plain_settings(&spec["postgresql"]),
        },
    });
    remove_pull_secret(spec, workload, &mut patch);
    if spec["backup"].is_null() && spec["plugins"].is_null() {
        patch["metadata"]["annotations"][SKIP_ARCHIVING] = Value::Null;
    }
    if fields::annotation(cluster, EVICTABLE).is_some() {
        patch["metadata"]["annotations"][EVICTABLE] = Value::Null;
        patch["spec"]["enablePDB"] = json!(true);
    }
    let copy = &spec["bootstrap"]["pg_basebackup"];
    if copy["source"] == FIRST_COPY {
        let login =
            json!({"database": copy["database"], "owner": copy["owner"], "secret": copy["secret"]});
        patch["spec"]["bootstrap"] = json!({"pg_basebackup": null});
        // A tool's write may have brought the author's method back.
        if spec["bootstrap"]
            .as_object()
            .is_some_and(|methods| methods.len() == 1)
        {
            patch["spec"]["bootstrap"]["initdb"] = login;
        }
    }
    patch
}

fn plain_settings(settings: &Value) -> Value {
    let mut rules = settings["pg_hba"].as_array().cloned().unwrap_or_default();
    if !settings["parameters"][CLOSED].is_null() && rules.first().is_some_and(|rule| rule == REJECT)
    {
        rules.remove(0);
    }
    rules.retain(|rule| {
        rule.as_str()
            .is_none_or(|rule| rule.split(' ').all(|word| word != DRIVER.user))
    });
    let mut patch = json!({"pg_hba": rules, "parameters": {CLOSED: null}});
    if settings["synchronous"]["standbyNamesPre"][0]
        .as_str()
        .is_some_and(|name| name.starts_with("hanse_set_"))
    {
        patch["synchronous"] = Value::Null;
    }
    patch
}

/// The `spec` of a `Cluster` without the driver's additions that begins as a replica of the
/// `follower` at `host`.
pub(crate) fn clone_of(follower: &Value, host: &str, workload: &WorkloadKey) -> Value {
    let mut cluster = follower.clone();
    json_patch::merge(&mut cluster, &database_patch(follower, workload));
    let mut spec = cluster["spec"].take();
    spec["bootstrap"] = first_copy(&follower["spec"]["bootstrap"]);
    spec["externalClusters"] = json!([external_cluster(FIRST_COPY, host, workload)]);
    // The backup of a replica never leaves its recovery by itself.
    spec["replica"] = json!({"enabled": true, "source": FIRST_COPY});
    spec
}
