//! Removes objects from this cluster, in the reverse order of their waves. Each wave must be gone
//! before the next wave is deleted.
//!
//! An object stays if Hanse did not make it, if others still use it, or if the removal keeps it.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    cause::{Cause, Wait},
    data::is_added_by_driver,
    health::{labels_of_pods, runs_any},
    id::WorkloadKey,
    source::helm::guard_name,
    state::Keep,
    workload::{Departure, Manifest, ManifestId, Stop},
};
use hanse_operator_member::cluster::CallError;
use kube::api::{DynamicObject, ListParams};

use crate::realize::{
    guests::namespace,
    objects::{
        Objects, claims,
        id::ObjectId,
        inventory::{Entry, Inventory},
        marks::workload_of,
        stop::Running,
        used::{retention, users_of},
    },
};

/// The finalizer that Kubernetes itself removes when the dependents of an object are gone.
const FOREGROUND: &str = "foregroundDeletion";

/// The result of removing objects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Removed {
    /// Each object that is still there, with the cause of its wait.
    pub(crate) pending: Vec<Wait>,
    /// Each object that stays although it is no longer part of the workload, with the reason.
    pub(crate) left: Vec<String>,
}

/// The result for one object.
enum RemovalOutcome {
    Gone,
    Going(Wait),
    Left(String),
}

/// How objects are removed.
pub(crate) struct RemovalOptions {
    pub(crate) departure: Departure,
    pub keep: Keep,
    /// The objects that another workload of the same owner and namespace wants here. That workload
    /// gets them unchanged.
    pub(crate) heirs: BTreeMap<ManifestId, WorkloadKey>,
    /// Whether another copy of the workload starts elsewhere, so that no pod may keep running here.
    pub(crate) moves: bool,
}

/// Removes `ids`, and takes the objects that are gone or left behind out of `inventory`.
pub(crate) async fn remove(
    objects: &Objects,
    key: &WorkloadKey,
    terms: &RemovalOptions,
    inventory: &mut Inventory,
    ids: &BTreeSet<ObjectId>,
) -> Result<Removed, CallError> {
    let mut waves: BTreeMap<u8, Vec<(ObjectId, Entry)>> = BTreeMap::new();
    for (id, entry) in inventory.objects.iter().filter(|(id, _)| ids.contains(id)) {
        // Movers are deleted first: an owner of PVCs is gone only after its PVCs, which wait for
        // the movers that mount them.
        let is_mover = id.is("apps", "Deployment") && is_added_by_driver(&id.name, key);
        let wave = waves
            .entry(if is_mover { u8::MAX } else { entry.wave })
            .or_default();
        wave.push((id.clone(), entry.clone()));
    }
    let mut removed = Removed::default();
    for wave in waves.into_values().rev() {
        for (id, entry) in wave {
            let is_guest = inventory.made_namespace.as_ref() == Some(&id.namespace);
            match remove_one(objects, key, terms, &id, &entry, is_guest).await? {
                RemovalOutcome::Going(Wait { cause, message, .. }) => {
                    removed.pending.push(cause.with(format!("{id} {message}")));
                    continue;
                }
                RemovalOutcome::Left(why) => removed.left.push(format!("{id} stays: {why}")),
                RemovalOutcome::Gone => {}
            }
            inventory.objects.remove(&id);
        }
        if !removed.pending.is_empty() {
            break;
        }
    }
    Ok(removed)
}

async fn remove_one(
    objects: &Objects,
    key: &WorkloadKey,
    terms: &RemovalOptions,
    id: &ObjectId,
    entry: &Entry,
    is_guest: bool,
) -> Result<RemovalOutcome, CallError> {
    let keep = match terms.keep {
        // An orphaned application needs no mover, and no guard against Helm. The store keeps its
        // older copies.
        Keep::Everything if is_added_by_driver(&id.name, key) || id.name == guard_name(key) => {
            Keep::Volumes
        }
        keep => keep,
    };
    let heirs = &terms.heirs;
    let version = &entry.version;
    let found = objects.get(id, version).await?;
    let Some(object) = found.filter(|object| workload_of(&object.metadata).as_ref() == Some(key))
    else {
        return Ok(RemovalOutcome::Gone);
    };
    let stops = terms.moves && !entry.made;
    if stops {
        if let Some(why) = ends(objects, id, entry, &object).await? {
            return Ok(RemovalOutcome::Going(why.into()));
        }
        objects.unfence(id, version, &object).await?;
    }
    // A running object that Hanse made is recreated for the other workload, because its own
    // workload is about to start elsewhere.
    let passes_on = stops || !terms.moves || stop_of(entry, &object) == Some(Stop::Nothing);
    if let Some(heir) = heirs.get(&id.manifest()).filter(|_| passes_on) {
        objects.hand_over(id, version, heir, entry.made).await?;
        return Ok(RemovalOutcome::Gone);
    }
    let is_volume = id.group_kind().is_volume();
    if stops {
        // The marks stay here too, so that the object is adopted again if the workload comes back.
        let left = "it existed before its workload, which no longer runs here";
        return Ok(RemovalOutcome::Left(left.to_owned()));
    }
    if keep == Keep::Everything || !entry.made {
        objects.leave(id, version, &object).await?;
        let why = if entry.made {
            "its workload was deleted with 'hanse.dev/on-delete: Orphan'"
        } else {
            "it existed before its workload"
        };
        return Ok(RemovalOutcome::Left(why.to_owned()));
    }
    // The marks stay: if the workload comes back, it finds its data.
    if let Some(why) = retention(&object, terms.departure) {
        // The end of a lease will no longer stop this object, and its workload keeps running, so
        // the object is stopped now.
        if entry.stop.is_some()
            && terms.departure != Departure::Deleted
            && let Some(pending) = ends(objects, id, entry, &object).await?
        {
            return Ok(RemovalOutcome::Going(pending.into()));
        }
        if is_guest {
            namespace::keep(&objects.client, &id.namespace).await?;
        }
        objects.unfence(id, version, &object).await?;
        return Ok(RemovalOutcome::Left(why));
    }
    if keep == Keep::Volumes && is_volume {
        return Ok(RemovalOutcome::Left(
            "volumes are kept when a placement moves".to_owned(),
        ));
    }
    if object.metadata.deletion_timestamp.is_some() {
        return Ok(RemovalOutcome::Going(waits_for(&object)));
    }
    if let Some(users) = users_of(objects, key, id, &object).await? {
        // After a move the marks stay, so that the workload can come back.
        if terms.departure != Departure::Moved {
            objects.leave(id, version, &object).await?;
        }
        return Ok(RemovalOutcome::Left(users));
    }
    if keep == Keep::Volumes && !claims::release(objects, id, version, &object).await? {
        return Ok(RemovalOutcome::Going("is releasing its claims".into()));
    }
    objects.delete(id, version, &object).await?;
    Ok(RemovalOutcome::Going("is being deleted".into()))
}

/// How an object is stopped; `None` if neither the inventory nor the object says how.
fn stop_of(entry: &Entry, object: &DynamicObject) -> Option<Stop> {
    let said = || {
        let live = serde_json::to_value(object).ok()?;
        Manifest::try_from(live).ok()?.stop().ok().flatten()
    };
    entry.stop.or_else(said)
}

/// Stops an object that stays although another copy of its workload starts. Returns why the object
/// is not stopped yet; `None` once none of its pods runs.
pub(crate) async fn ends(
    objects: &Objects,
    id: &ObjectId,
    entry: &Entry,
    object: &DynamicObject,
) -> Result<Option<String>, CallError> {
    let Some(how) = stop_of(entry, object) else {
        // The object's controller may have created anything, including pods.
        let why = "may run something, and may not: delete it, or annotate it with 'hanse.dev/stop'";
        return Ok(Some(why.to_owned()));
    };
    if how == Stop::Nothing {
        return Ok(None);
    }
    let live = serde_json::to_value(object).unwrap_or_default();
    let running = Running::new(id, entry, how);
    if how == Stop::Delete || !running.is_stopped(&live) {
        objects.stop(&running).await?;
        return Ok(Some("is being stopped".to_owned()));
    }
    let labels = labels_of_pods(&live).unwrap_or_default();
    let which = ListParams::default().labels(&labels);
    let pods = objects.pods(&id.namespace, &which).await?;
    let runs = runs_any(&live, &pods);
    Ok(runs.then(|| "has terminating pods".to_owned()))
}

/// Returns why an object that is being deleted still exists.
fn waits_for(object: &DynamicObject) -> Wait {
    let finalizers = object.metadata.finalizers.iter().flatten();
    let others: Vec<_> = finalizers
        .filter(|name| *name != FOREGROUND)
        .map(String::as_str)
        .collect();
    if others.is_empty() {
        return "is being deleted".into();
    }
    Cause::Finalizer.with(format!(
        "is being deleted and waits for its finalizers: {}",
        others.join(", ")
    ))
}
