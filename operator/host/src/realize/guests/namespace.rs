//! The namespace of a workload's objects: made for a guest, and deleted when the last of its
//! workloads is removed.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{grant::Consent, id::WorkloadKey};
use hanse_crds::names;
use hanse_operator_member::cluster::{
    CallError, Cluster, applying, bounded, creating, merging, optional,
};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use kube::{
    Api, Client, ResourceExt,
    api::{DeleteParams, ListParams, Patch},
};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    sync::{RwLock, RwLockReadGuard, RwLockWriteGuard},
    time::Instant,
};
use tracing::info;

use super::limits::Limits;
use crate::realize::{build::verify::Verified, objects::inventory};

/// How long a namespace that was just created or read is cached. A change of its labels is reverted
/// with a later placement there. Its deletion is noticed when an object cannot be created in it.
const FRESH: Duration = Duration::from_secs(30);

/// A short-lived cache of the namespaces of placements, so that with many placements at once each
/// namespace is read and created only once.
#[derive(Debug, Default)]
pub(crate) struct Namespaces {
    /// Read-locked while a placement gets its inventory and its namespace; write-locked while a
    /// namespace that is no longer used is removed.
    usage: RwLock<()>,
    fresh: Mutex<BTreeMap<String, CachedNamespace>>,
}

/// A namespace, and the limits of the guest that it was made for.
type Applied = (Value, Option<Limits>);

/// The cache entry of a namespace that is up to date.
#[derive(Debug)]
struct CachedNamespace {
    applied: Applied,
    user: User,
    since: Instant,
}

/// The party that uses the namespace with a given name.
#[derive(Debug, Clone, PartialEq)]
enum User {
    /// The namespace does not exist.
    Nobody,
    /// The namespace was made for the guests of this owner.
    Guest(String),
    Host,
}

impl User {
    async fn of(client: &Client, name: &str) -> Result<Self, CallError> {
        let Some(found) = optional(api(client).get(name)).await? else {
            return Ok(Self::Nobody);
        };
        let guest = found.labels().get(names::GUEST_LABEL).cloned();
        Ok(guest.map_or(Self::Host, Self::Guest))
    }

    /// Refuses the namespace of another owner's guests. Refuses the host's namespace if Hanse has
    /// to enforce a grant in it: the limits of the grant would not apply there.
    fn admit(&self, key: &WorkloadKey, consent: &Consent) -> Result<(), CallError> {
        let (label, owner) = (names::GUEST_LABEL, &key.owner);
        let message = match self {
            Self::Guest(guest) if guest != owner.as_str() => {
                "the name is in use for another owner's workloads; ask the host to delete that namespace, or use another name".to_owned()
            }
            Self::Host if consent.pod_security.is_none() => return Ok(()),
            Self::Host if consent.namespace == key.namespace.as_str() => {
                "the name is in use in this host; ask the host to delete its namespace, or to take the name out of `keepNamespaces`".to_owned()
            }
            Self::Host => format!(
                "the namespace exists and was not made for a guest; ask the host to label it `{label}={owner}` or to delete it"
            ),
            Self::Nobody | Self::Guest(_) => return Ok(()),
        };
        Err(CallError::Refused { code: 403, message })
    }
}

impl Namespaces {
    /// Returns a guard that blocks the removal of namespaces until it is dropped.
    pub(crate) async fn keep(&self) -> RwLockReadGuard<'_, ()> {
        self.usage.read().await
    }

    /// Clears the cache, and returns a guard that blocks the creation of namespaces until it is
    /// dropped.
    pub(crate) async fn remove(&self) -> RwLockWriteGuard<'_, ()> {
        let guard = self.usage.write().await;
        self.fresh.lock().clear();
        guard
    }

    /// Drops the namespace from the cache, so that the next round reads it from the API server.
    pub(crate) fn forget(&self, name: &str) {
        self.fresh.lock().remove(name);
    }

    /// Refuses a namespace that the workload may not enter.
    pub(crate) async fn check(
        &self,
        client: &Client,
        verified: &Verified<'_>,
    ) -> Result<(), CallError> {
        let consent = verified.consent();
        let user = match self.fresh(&consent.namespace, |fresh| fresh.user.clone()) {
            Some(user) => user,
            None => User::of(client, &consent.namespace).await?,
        };
        user.admit(verified.key(), consent)
    }

    /// Makes the namespace of a placement. The namespace of the host's own owner only has to exist.
    /// The namespace of a guest is labelled with the pod security level of its grant, and gets the
    /// limits of that grant. A namespace that somebody else made keeps its labels.
    pub(crate) async fn make(
        &self,
        cluster: &Cluster,
        verified: &Verified<'_>,
        has_fences: bool,
    ) -> Result<(), CallError> {
        let (owner, consent) = (&verified.key().owner, verified.consent());
        let (client, name) = (&cluster.client, &consent.namespace);
        let mut namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        let mut limits = None;
        if let Some(level) = consent.pod_security {
            let operators = has_fences.then_some(cluster.namespace.as_str());
            let networks = &cluster.isolation.cluster_networks;
            let limits = limits.insert(Limits::of(&consent.limits, operators, networks));
            if consent.limits.gateway {
                limits.open_gateway(&cluster.namespace);
            }
            namespace["metadata"]["labels"] = json!({
                names::GUEST_LABEL: owner.as_str(),
                names::OWNER_LABEL: owner.as_str(),
                names::MANAGED_BY_LABEL: names::FIELD_MANAGER,
                "pod-security.kubernetes.io/enforce": level.label(),
            });
            if name == verified.key().namespace.as_str() {
                namespace["metadata"]["labels"][names::KEPT_NAME_LABEL] = json!(names::TRUE);
            }
        }
        let applied = (namespace, limits);
        if self.fresh(name, |fresh| fresh.applied == applied) == Some(true) {
            return self.check(client, verified).await;
        }
        let (namespace, limits) = &applied;
        let user = create_or_find(client, namespace).await?;
        user.admit(verified.key(), consent)?;
        if verified.is_guest() && name != verified.key().namespace.as_str() {
            leave_kept_name(client, verified.key()).await?;
        }
        // Only a guest's namespace is applied. Applying any other namespace would remove the labels
        // that a workload has given it.
        if let Some(limits) = limits {
            bounded(api(client).patch(name, &applying(), &Patch::Apply(namespace))).await?;
            limits.apply(client, consent).await?;
        }
        self.note(name, applied, user);
        Ok(())
    }

    fn fresh<T>(&self, name: &str, look: impl FnOnce(&CachedNamespace) -> T) -> Option<T> {
        let fresh = self.fresh.lock();
        let known = fresh
            .get(name)
            .filter(|known| known.since.elapsed() < FRESH);
        known.map(look)
    }

    fn note(&self, name: &str, applied: Applied, user: User) {
        let since = Instant::now();
        let mut fresh = self.fresh.lock();
        fresh.retain(|_, known| known.since.elapsed() < FRESH);
        let known = CachedNamespace {
            applied,
            user,
            since,
        };
        fresh.insert(name.to_owned(), known);
    }
}

/// Creates the namespace if there is none, and returns its user. Of two owners that want a name at
/// once, only one can create it.
async fn create_or_find(client: &Client, namespace: &Value) -> Result<User, CallError> {
    let namespace: Namespace = serde_json::from_value(namespace.clone()).unwrap_or_default();
    let name = namespace.name_any();
    // An admission policy may deny the create request even for a namespace that exists, so the
    // namespace is read first.
    let user = User::of(client, &name).await?;
    if user != User::Nobody {
        return Ok(user);
    }
    match bounded(api(client).create(&creating(), &namespace)).await {
        Ok(_) | Err(CallError::Conflict) => User::of(client, &name).await,
        Err(error) => Err(error),
    }
}

/// Records that a guest no longer uses the namespace with its original name, whose PVCs are
/// outdated from now on.
async fn leave_kept_name(client: &Client, key: &WorkloadKey) -> Result<(), CallError> {
    let (api, name) = (api(client), key.namespace.as_str());
    let is_kept = |found: Namespace| {
        let guest = found.labels().get(names::GUEST_LABEL);
        guest.is_some_and(|guest| guest == key.owner.as_str())
            && found.labels().contains_key(names::KEPT_NAME_LABEL)
    };
    if optional(api.get(name)).await?.is_some_and(is_kept) {
        let patch = json!({"metadata": {"labels": {names::KEPT_NAME_LABEL: null}}});
        optional(api.patch_metadata(name, &merging(), &Patch::Merge(&patch))).await?;
    }
    Ok(())
}

/// Annotates a guest's namespace to record that an object in it stays without its workload.
pub(crate) async fn keep(client: &Client, name: &str) -> Result<(), CallError> {
    let patch = json!({"metadata": {"annotations": {names::KEEPS_ANNOTATION: names::TRUE}}});
    let (api, merging, patch) = (api(client), merging(), Patch::Merge(&patch));
    let kept = api.patch_metadata(name, &merging, &patch);
    optional(kept).await.map(drop)
}

/// Whether a namespace has PVCs that no owner will delete. The PVCs of a `StatefulSet` are in no
/// inventory. A namespace whose PVCs the operator may not list counts as having PVCs.
async fn has_claims(client: &Client, namespace: &str) -> Result<bool, CallError> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let stays = |claim: &PersistentVolumeClaim| {
        claim.metadata.deletion_timestamp.is_none() && claim.owner_references().is_empty()
    };
    match bounded(claims.list(&ListParams::default())).await {
        Ok(found) => Ok(found.items.iter().any(stays)),
        Err(CallError::Refused { code: 403, .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Deletes a namespace made for a guest if no inventory names it any more, and nothing in it stays.
pub(crate) async fn remove_unused(cluster: &Cluster, name: &str) -> Result<(), CallError> {
    let (others, all) = inventory::list(cluster).await?;
    all?;
    let named = |other: &inventory::Inventory| other.made_namespace.as_deref() == Some(name);
    if others.values().any(named) {
        return Ok(());
    }
    let api = api(&cluster.client);
    let found = optional(api.get(name)).await?;
    let Some(found) = found.filter(is_marked) else {
        return Ok(());
    };
    let keeps = found.annotations().contains_key(names::KEEPS_ANNOTATION);
    if keeps || has_claims(&cluster.client, name).await? {
        info!(namespace = name, "namespace kept for its retained objects");
        return Ok(());
    }
    optional(api.delete(name, &DeleteParams::default())).await?;
    Ok(())
}

fn is_marked(namespace: &Namespace) -> bool {
    let labels = namespace.metadata.labels.as_ref();
    labels.is_some_and(|labels| labels.contains_key(names::GUEST_LABEL))
}

fn api(client: &Client) -> Api<Namespace> {
    Api::all(client.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_namespace_is_known_until_it_is_forgotten_removed_or_older_than_half_a_minute() {
        let namespaces = Namespaces::default();
        let known = || namespaces.fresh("acme--shop", |fresh| fresh.user == User::Host);
        let note = || namespaces.note("acme--shop", (json!({}), None), User::Host);
        assert_eq!(known(), None);
        note();
        assert_eq!(known(), Some(true));
        tokio::time::advance(FRESH).await;
        assert_eq!(known(), None);
        note();
        namespaces.forget("acme--shop");
        assert_eq!(known(), None);
        note();
        drop(namespaces.remove().await);
        assert_eq!(known(), None);
    }
}
