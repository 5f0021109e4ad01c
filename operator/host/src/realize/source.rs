//! The round of a workload in its source, where another tool deploys the objects of its manifests.
//!
//! Hanse only labels these objects, so that the watches and the gateway see them. It applies the objects of the data driver, and holds
//! the pods of a `Single` while another member may run the workload.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    data::{DATA_LABEL, Role},
    id::WorkloadKey,
    source::Hold,
    state::{Keep, Removal},
    workload::SOURCE_LABEL,
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, Cluster, agenda::Next, allows_sources};
use kube::{ResourceExt as _, api::ListParams};
use serde_json::{Value, json};

use super::{
    build::Built,
    ledger::LOOK_AGAIN,
    objects::{
        applier::Bindings,
        claims,
        hold::Holder,
        id::ObjectId,
        inventory::Observed,
        live::typed,
        marks::{self, LABELS},
        owned::light,
    },
    status::findings::Findings,
    stores::Stores,
};

/// The kinds without a health or an address.
const PASSIVE_KINDS: [&str; 4] = [
    "ConfigMap",
    "PersistentVolumeClaim",
    "Secret",
    "ServiceAccount",
];

/// No watch shows a deleted hold, or an object that an upgrade has made again without the labels.
const CHECK_EVERY: Duration = Duration::from_secs(10);

pub(super) struct Sources<'a> {
    pub(super) stores: &'a Stores<'a>,
}

/// The state of a source before the round's objects are applied.
pub(super) struct Prepared {
    observed: Observed,
    /// The cause of a wait, or the error.
    pending: Result<Option<String>, CallError>,
}

impl Sources<'_> {
    /// Takes the objects of the source out of `built`. `None` in any other member.
    pub(super) async fn prepare(&self, built: &mut Built<'_>) -> Option<Prepared> {
        let verified = &built.verified;
        let (key, spec) = (verified.key(), verified.spec());
        if !spec.has_source_in(&self.stores.cluster.member) || verified.is_guest() {
            return None;
        }
        let namespace = verified.consent().namespace.clone();
        let ids: Vec<_> = spec
            .manifests
            .iter()
            .map(|manifest| (ObjectId::of(manifest, &namespace), manifest))
            .collect();
        built
            .objects
            .retain(|object| ids.iter().all(|(id, _)| *id != object.id));
        built.absent.clear();
        let active = ids
            .into_iter()
            .filter(|(id, _)| !PASSIVE_KINDS.contains(&id.kind.as_str()));
        let versioned = active.map(|(id, manifest)| {
            (
                id,
                manifest
                    .api_version
                    .rsplit('/')
                    .next()
                    .unwrap_or_default()
                    .to_owned(),
            )
        });
        let observed = Observed {
            objects: versioned.collect(),
            runs: !verified.placement().prepared,
            hold: verified.is_single().then(|| Hold::of(spec)),
            namespace,
        };
        let serves = verified.placement().role.is_some_and(Role::serves);
        built.verified.set_observed(observed.clone());
        let mut pending = self.observe(key, &observed, built).await;
        if let Ok(cause) = pending {
            pending = self.stop_harmful_mover(built, serves, cause).await;
        }
        // A follower's mover would overwrite the files of running pods, and copies need a hold that works.
        if !matches!(pending, Ok(None)) && (observed.runs || !serves) {
            built
                .done
                .extend(built.objects.drain(..).map(|object| object.id));
        }
        Some(Prepared { observed, pending })
    }

    /// Stops a mover that keeps a deleted claim alive, or that follows while the hold is unproven. Returns the cause of the round's wait.
    async fn stop_harmful_mover(
        &self,
        built: &Built<'_>,
        serves: bool,
        cause: Option<String>,
    ) -> Result<Option<String>, CallError> {
        let Some(mover) = built.objects.iter().find(|built| is_mover(&built.object)) else {
            return Ok(cause);
        };
        let volumes = mover.object["spec"]["template"]["spec"]["volumes"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let claims = claims::list(self.stores.objects, &mover.id.namespace)
            .await?
            .into_iter();
        let mut deleted = claims.filter_map(|claim| claim.deletion_timestamp.and(claim.name));
        let deleted = deleted.find(|name| {
            volumes
                .iter()
                .any(|volume| volume["persistentVolumeClaim"]["claimName"] == *name)
        });
        let live = self.stores.live.get(&mover.id);
        let runs = live.is_some_and(|live| live["spec"]["replicas"] != 0);
        if runs && (deleted.is_some() || cause.is_some() && !serves) {
            let (objects, stop) = (self.stores.objects, json!({"spec": {"replicas": 0}}));
            objects.merge(&mover.id, &mover.version, &stop).await?;
        }
        Ok(cause.or_else(|| deleted.map(|name| format!("the deletion of claim '{name}'"))))
    }

    async fn observe(
        &self,
        key: &WorkloadKey,
        observed: &Observed,
        built: &mut Built<'_>,
    ) -> Result<Option<String>, CallError> {
        let objects = self.stores.objects;
        let namespace = &observed.namespace;
        if !allows_sources(self.stores.client, namespace).await? {
            return Ok(Some(format!(
                "the label `{SOURCE_LABEL}=allowed` on namespace '{namespace}'"
            )));
        }
        self.stores.live.sources.lock().insert(key.clone());
        for (id, version) in observed
            .objects
            .iter()
            .filter(|(id, _)| !self.stores.live.is_of(id, key))
        {
            self.label(key, id, version).await?;
        }
        let Some(holder) = self.holder(key, observed) else {
            return Ok(None);
        };
        bind(&objects.bindings, self.stores.cluster, namespace).await?;
        self.place_mover(&holder, built).await?;
        if observed.runs {
            holder.test().await
        } else {
            holder.close(true).await
        }
    }

    async fn label(
        &self,
        key: &WorkloadKey,
        id: &ObjectId,
        version: &str,
    ) -> Result<(), CallError> {
        let live = self.stores.live;
        let Some(found) = self.stores.objects.get(id, version).await? else {
            return Ok(());
        };
        match found.labels().get(names::WORKLOAD_LABEL) {
            None => {
                let labels = json!({"metadata": {"labels": marks::labels(key)}});
                self.stores.objects.merge(id, version, &labels).await?;
            }
            Some(label) if *label == key.id() => {}
            Some(_) => {
                let message = format!("{id} belongs to another workload");
                return Err(CallError::Refused { code: 409, message });
            }
        }
        live.put(id, key, &light(typed(&id.group_kind(), version, &found)));
        Ok(())
    }

    /// Moves the mover to the node of the application's pod, to which a `ReadWriteOnce` volume has to be attached.
    async fn place_mover(
        &self,
        holder: &Holder<'_>,
        built: &mut Built<'_>,
    ) -> Result<(), CallError> {
        let serves = built.verified.placement().role.is_some_and(Role::serves);
        let Some(mover) = built
            .objects
            .iter_mut()
            .find(|built| serves && is_mover(&built.object))
        else {
            return Ok(());
        };
        let running = self.stores.live.get(&mover.id).unwrap_or_default();
        let before = &running["spec"]["template"]["spec"]["affinity"]["nodeAffinity"];
        let movers = ListParams::default().labels(&format!("{DATA_LABEL}={}", holder.key.id()));
        let movers = self.stores.objects.pods(holder.namespace, &movers).await?;
        let mut pods = holder.pods().await?;
        pods.retain(|pod| {
            pod["metadata"]["deletionTimestamp"].is_null() && holder.hold.is_mounted_by(pod)
        });
        let node = pods.iter().find_map(|pod| pod["spec"]["nodeName"].as_str());
        let wanted = match node.filter(|node| {
            movers
                .iter()
                .all(|mover| mover["spec"]["nodeName"] != *node)
        }) {
            Some(node) => {
                let term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
                json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}})
            }
            None if before.is_null() => return Ok(()),
            None => before.clone(),
        };
        if wanted != *before {
            self.stores.workloads.with(holder.key, |state| {
                state.record.as_mut()?.objects.remove(&mover.id)
            });
        }
        mover.object["spec"]["template"]["spec"]["affinity"]["nodeAffinity"] = wanted;
        Ok(())
    }

    /// Opens the hold of a source that is to run, and adds the source's wait to `findings`. Only a source is `prepared`.
    pub(super) async fn finish(
        &self,
        key: &WorkloadKey,
        prepared: Option<Prepared>,
        findings: &mut Findings,
    ) -> Next {
        let Some(Prepared {
            observed,
            mut pending,
        }) = prepared
        else {
            return Next::Done;
        };
        let may_run = observed.runs && self.stores.ledger.holds_lease();
        if let Some(holder) = self
            .holder(key, &observed)
            .filter(|_| may_run && matches!(pending, Ok(None)))
        {
            pending = holder.open(findings.is_empty()).await;
        }
        match pending {
            Ok(None) => return Next::After(CHECK_EVERY),
            Ok(cause) => findings.waiting = cause.map(Into::into),
            Err(error) => findings.refuse("source".to_owned(), &error),
        }
        Next::After(2 * LOOK_AGAIN)
    }

    /// Holds the pods of a `Single` that another member may start. Returns the cause of a wait.
    pub(super) async fn stop(
        &self,
        key: &WorkloadKey,
        observed: &Observed,
    ) -> Result<Option<String>, CallError> {
        match self.holder(key, observed) {
            Some(holder) => holder.close(false).await,
            None => Ok(None),
        }
    }

    /// Opens a hold that only the end of the lease has closed.
    pub(super) async fn resume(
        &self,
        key: &WorkloadKey,
        observed: &Observed,
    ) -> Result<Option<String>, CallError> {
        match self.holder(key, observed) {
            Some(holder) => holder.open(false).await,
            None => Ok(None),
        }
    }

    /// Leaves the application to its tool, after the removal of the mover. Only a deletion opens the hold, because the ledger accepts a
    /// deletion only while the source has the newest data.
    pub(super) async fn leave(
        &self,
        key: &WorkloadKey,
        observed: &Observed,
        removal: Removal,
    ) -> Result<Option<String>, CallError> {
        if let Some(holder) = self.holder(key, observed) {
            let pending = match (removal.deleted, removal.keep) {
                (false, _) => holder.close(true).await?,
                (true, Keep::Everything) => None,
                (true, Keep::Nothing | Keep::Volumes) => holder.open(true).await?,
            };
            if pending.is_some() {
                return Ok(pending);
            }
            holder.remove_if_open().await?;
        }
        let unlabel = json!({"metadata": {"labels": BTreeMap::from(LABELS.map(|label| (label, Value::Null)))}});
        for (id, version) in &observed.objects {
            let found = self.stores.objects.get(id, version).await?;
            if found
                .is_some_and(|found| found.labels().get(names::WORKLOAD_LABEL) == Some(&key.id()))
            {
                self.stores.objects.merge(id, version, &unlabel).await?;
            }
        }
        self.stores.live.sources.lock().remove(key);
        Ok(None)
    }

    fn holder<'a>(&'a self, key: &'a WorkloadKey, observed: &'a Observed) -> Option<Holder<'a>> {
        Some(Holder {
            cluster: self.stores.cluster,
            objects: self.stores.objects,
            key,
            namespace: &observed.namespace,
            hold: observed.hold.as_ref()?,
        })
    }
}

fn is_mover(object: &Value) -> bool {
    !object["spec"]["selector"]["matchLabels"][DATA_LABEL].is_null()
}

/// The applier gets its rights with its first object, and the hold comes before that object.
async fn bind(bindings: &Bindings, cluster: &Cluster, namespace: &str) -> Result<(), CallError> {
    if let Some(role) = &cluster.isolation.workload_role {
        bindings.ensure(&cluster.client, namespace, role).await?;
    }
    Ok(())
}
