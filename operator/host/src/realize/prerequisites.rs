//! Fits a workload's objects to this cluster: the names of its classes, the `SELinux` level and the
//! zones of its nodes, the limits of the namespace, and the pull Secret of the operator's image.
//! Looks for the prerequisites of a source's application before a failover needs them.

use std::{sync::Arc, time::Duration};

use hanse_core::{
    data::{
        DeviceZones, fit_database_fence, has_same_pull_secrets, is_mover, separates_pods,
        share_selinux_level,
    },
    fields,
    source::{Classes, Prerequisite},
    workload::{GroupKind, Manifest, WorkloadSpec},
};
use hanse_operator_member::cluster::{CallError, bounded, work_queue::Next};
use k8s_openapi::api::core::v1::Node;
use kube::{Api, api::ListParams};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    build::{Built, defaults::container_defaults},
    objects::id::ObjectId,
    state::MissingPrerequisites,
    stores::Stores,
};

/// How often the prerequisites are checked. No watch shows these cluster-scoped objects.
const SEARCH_EVERY: Duration = Duration::from_secs(30);

/// How often the prerequisites are checked while one is missing, because a user then waits for the
/// effect of a remedy.
const SEARCH_AGAIN: Duration = Duration::from_secs(5);

/// How often the nodes are listed. A cluster seldom gets nodes with another operating system, or
/// with GPUs in another zone.
const SAMPLE_NODES_EVERY: Duration = Duration::from_mins(10);
const SAMPLED_NODES: u32 = 250;

pub(super) struct Prerequisites<'a> {
    pub(super) stores: &'a Stores<'a>,
    /// The `StorageClass`es and `IngressClass`es, and when they were listed. `None` inside if the
    /// operator may not list them.
    pub(super) classes: Mutex<Option<(Instant, Option<Arc<Classes>>)>>,
    /// The facts about the nodes, and when the nodes were listed.
    pub(super) nodes: Mutex<Option<(Instant, Arc<Nodes>)>>,
}

/// The facts about all nodes that this process has seen. No fact is forgotten, because each change
/// restarts pods.
#[derive(Clone, Default)]
pub(super) struct Nodes {
    /// Whether a node separates pods by `SELinux` categories.
    separates_pods: bool,
    zones: DeviceZones,
}

/// The result for one round.
#[derive(Default)]
pub(super) struct PrerequisiteCheck {
    /// The missing objects with their remedies.
    pub(super) missing: Option<String>,
    /// Whether the round must create no object: the class of a PVC cannot be changed later.
    pub(super) must_wait: bool,
    /// Whether the round depends on an object that no watch shows.
    is_polled: bool,
}

impl PrerequisiteCheck {
    pub(super) fn next(&self) -> Next {
        match self.missing {
            Some(_) => Next::After(SEARCH_AGAIN),
            None if self.is_polled => Next::After(SEARCH_EVERY),
            None => Next::Done,
        }
    }
}

/// Whether a binding has a `ServiceAccount` of `namespace` as a subject. The host may have a
/// binding of that name for its own release.
fn binds_in(binding: &Value, namespace: &str) -> bool {
    let mut subjects = fields::items(binding, "/subjects");
    subjects.any(|subject| {
        subject["kind"] == "ServiceAccount" && subject["namespace"] == namespace
            || subject["name"] == format!("system:serviceaccounts:{namespace}")
    })
}

/// The account that a release's `binding` is most likely for: charts give both the same name, or
/// begin the binding's name with it.
fn account_of<'a>(spec: &'a WorkloadSpec, binding: &Prerequisite) -> &'a str {
    let accounts = spec
        .manifests
        .iter()
        .filter(|it| it.kind == "ServiceAccount");
    let names = accounts.map(|account| account.name.as_str());
    names
        .max_by_key(|name| binding.id.name.starts_with(name).then_some(name.len()))
        .unwrap_or("default")
}

impl Prerequisites<'_> {
    pub(super) async fn check(
        &self,
        built: &mut Built<'_>,
    ) -> Result<PrerequisiteCheck, CallError> {
        if built.verified.spec().data.is_some() || built.verified.fence().is_some() {
            self.fit_containers(built).await?;
            Box::pin(self.share_pull_secret(built)).await?;
        }
        if built.verified.spec().copies_volumes() {
            let nodes = self.nodes().await?;
            let chart = self.stores.chart.get(self.stores.cluster).await?;
            built.separates_pods = nodes.separates_pods || chart.shares_selinux_level;
            for wanted in &mut built.objects {
                nodes.zones.steer(&mut wanted.object);
                if built.separates_pods {
                    share_selinux_level(&mut wanted.object, built.verified.key());
                }
            }
        }
        let nothing_missing = PrerequisiteCheck {
            is_polled: built.has_pull_secret,
            ..PrerequisiteCheck::default()
        };
        let (verified, key) = (&built.verified, built.verified.key());
        let needed = verified.spec().prerequisites();
        if needed.is_empty() || verified.spec().has_source_in(&self.stores.cluster.member) {
            return Ok(nothing_missing);
        }
        let mut classes = None;
        if needed.iter().any(Prerequisite::may_have_alias) {
            classes = self.classes().await?;
        }
        for spec in built
            .objects
            .iter_mut()
            .filter_map(|it| it.object.get_mut("spec"))
        {
            classes.iter().for_each(|classes| classes.rename(spec));
        }
        if verified.spec().source.is_none() {
            return Ok(nothing_missing);
        }
        let (workloads, generation) = (self.stores.workloads, verified.placement().generation);
        let last = workloads.with(key, |state| state.missing.clone());
        let is_fresh = |last: &MissingPrerequisites| {
            let lasts = if last.words.is_some() {
                SEARCH_AGAIN
            } else {
                SEARCH_EVERY
            };
            last.generation == generation && last.searched.elapsed() < lasts
        };
        let found = match last.as_deref().filter(|last| is_fresh(last)) {
            Some(last) => last.clone(),
            None => self.search(built, &needed, classes.as_deref()).await,
        };
        workloads.update(key, |state| {
            // A class may have got its alias since the last search, so all objects are applied
            // again.
            if let Some(record) = state
                .record
                .as_mut()
                .filter(|_| last.is_some_and(|last| last.words != found.words))
            {
                record.objects.clear();
            }
            state.missing = Some(found.clone().into());
        });
        let is_new = !self
            .stores
            .inventories
            .has(key, |known| !known.objects.is_empty());
        Ok(PrerequisiteCheck {
            must_wait: found.lacks_storage && is_new && verified.placement().prepared,
            missing: found.words,
            is_polled: true,
        })
    }

    /// Fits the fences, the guards and the movers to the limits of their namespace, which this
    /// round may be about to create.
    async fn fit_containers(&self, built: &mut Built<'_>) -> Result<(), CallError> {
        let (consent, stores) = (built.verified.consent(), self.stores);
        let mut limits = match stores.limits.of(stores.client, &consent.namespace).await {
            Ok(limits) => limits,
            Err(error) => {
                let last = stores
                    .workloads
                    .with(built.verified.key(), |state| state.limits.clone());
                *last.ok_or(error)?
            }
        };
        let own = built
            .objects
            .iter()
            .filter(|it| it.id.is("", "LimitRange") || it.id.is("", "ResourceQuota"));
        let quota = &consent.limits.quota;
        let granted = [
            json!({"spec": {"hard": quota}}),
            json!({"spec": container_defaults(quota)}),
        ];
        for object in own.map(|it| &it.object).chain(&granted) {
            limits.add(object);
        }
        for wanted in &mut built.objects {
            if is_mover(&wanted.object) {
                limits.fit_whole(&mut wanted.object);
            } else {
                limits.fit_additions(&mut wanted.object);
                fit_database_fence(&mut wanted.object, &limits);
            }
        }
        stores.workloads.update(built.verified.key(), |state| {
            let has_changed = state.limits.as_deref().is_some_and(|last| *last != limits);
            if let Some(record) = state.record.as_mut().filter(|_| has_changed) {
                record.objects.clear();
            }
            state.limits = Some(limits.into());
        });
        Ok(())
    }

    /// Adds the Secret with which the nodes pull the image of the fences, the guards and the
    /// movers.
    async fn share_pull_secret(&self, built: &mut Built<'_>) -> Result<(), CallError> {
        let (stores, key) = (self.stores, built.verified.key());
        let secret = stores.pull_secret(key).await?;
        let Some(secret) = secret.and_then(|secret| Manifest::try_from(secret).ok()) else {
            return Ok(());
        };
        built.add(&secret);
        built.has_pull_secret = true;
        let accounts = built
            .objects
            .iter()
            .filter(|it| it.id.is("", "ServiceAccount"));
        let accounts: Vec<_> = accounts.map(|it| it.object.clone()).collect();
        for wanted in &mut built.objects {
            stores
                .add_pull_secret(key, &wanted.id.namespace, &accounts, &mut wanted.object)
                .await?;
            // A new registry login and a change of a ServiceAccount come without a new generation
            // of the workload.
            let is_secret = wanted.id.is("", "Secret") && wanted.id.name == secret.name;
            let is_outdated = stores.live.get(&wanted.id).is_some_and(|live| {
                if is_secret {
                    live["data"] != wanted.object["data"]
                } else {
                    !has_same_pull_secrets(&wanted.object, &live)
                }
            });
            if is_outdated {
                stores.workloads.with(key, |state| {
                    state.record.as_mut()?.objects.remove(&wanted.id)
                });
            }
        }
        Ok(())
    }

    async fn search(
        &self,
        built: &Built<'_>,
        needed: impl IntoIterator<Item = &Prerequisite>,
        classes: Option<&Classes>,
    ) -> MissingPrerequisites {
        let (mut lacks_storage, mut missing) = (false, Vec::new());
        let namespace = &built.verified.consent().namespace;
        for prerequisite in needed {
            let GroupKind { group, kind } = &prerequisite.id.group_kind;
            let is_guests_binding = kind == "ClusterRoleBinding" && built.verified.is_guest();
            let exists = match classes.filter(|_| prerequisite.may_have_alias()) {
                Some(classes) => Ok(classes.has(prerequisite)),
                None => {
                    let id = ObjectId::named("", (group, kind), &prerequisite.id.name);
                    let found = self.stores.objects.get(&id, "v1").await;
                    found.map(|found| {
                        found.is_some_and(|it| !is_guests_binding || binds_in(&it.data, namespace))
                    })
                }
            };
            match exists {
                Ok(true) => {}
                Ok(false) if is_guests_binding => missing.push(format!(
                    "it lacks {prerequisite} for the guest: create it with `--serviceaccount={namespace}:{}`",
                    account_of(built.verified.spec(), prerequisite)
                )),
                Ok(false) => {
                    lacks_storage |= kind == "StorageClass";
                    missing.push(format!(
                        "it lacks {prerequisite}: {}",
                        prerequisite.remedy()
                    ));
                }
                Err(error) => missing.push(format!("it cannot look for {prerequisite}: {error}")),
            }
        }
        MissingPrerequisites {
            generation: built.verified.placement().generation,
            searched: Instant::now(),
            lacks_storage,
            words: (!missing.is_empty()).then(|| missing.join("; ")),
        }
    }

    async fn nodes(&self) -> Result<Arc<Nodes>, CallError> {
        let known = self.nodes.lock().clone();
        if let Some((listed, facts)) = &known
            && listed.elapsed() < SAMPLE_NODES_EVERY
        {
            return Ok(facts.clone());
        }
        let (api, some) = (
            Api::<Node>::all(self.stores.client.clone()),
            ListParams::default().limit(SAMPLED_NODES),
        );
        let nodes = match bounded(api.list(&some)).await {
            Err(error) if error.is_transient() && known.is_none() => return Err(error),
            listed => listed.map_or_default(|list| list.items),
        };
        let mut facts = known.map_or_default(|(_, facts)| facts);
        let changed = Arc::make_mut(&mut facts);
        for node in nodes {
            changed.zones.add(&json!(node));
            let system = node.status.and_then(|status| status.node_info);
            changed.separates_pods |= system.is_some_and(|system| separates_pods(&system.os_image));
        }
        *self.nodes.lock() = Some((Instant::now(), facts.clone()));
        Ok(facts)
    }

    async fn classes(&self) -> Result<Option<Arc<Classes>>, CallError> {
        let known = self.classes.lock().clone();
        if let Some((_, classes)) = known
            .clone()
            .filter(|(listed, _)| listed.elapsed() < SEARCH_AGAIN)
        {
            return Ok(classes);
        }
        let classes = match self.list_classes().await {
            Ok(classes) => Some(Arc::new(classes)),
            Err(error) if error.is_transient() => {
                return known.map(|(_, classes)| classes).ok_or(error);
            }
            Err(_) => None,
        };
        *self.classes.lock() = Some((Instant::now(), classes.clone()));
        Ok(classes)
    }

    async fn list_classes(&self) -> Result<Classes, CallError> {
        let (objects, mut classes) = (self.stores.objects, Classes::default());
        for of in [
            ("storage.k8s.io", "StorageClass"),
            ("networking.k8s.io", "IngressClass"),
        ] {
            let kind = objects
                .kind(&ObjectId::named("", of, "").group_kind(), "v1")
                .await?;
            let add = |metadata| {
                classes.add(of.1, &json!({"metadata": metadata}));
                std::ops::ControlFlow::<()>::Continue(())
            };
            objects.visit(&kind, "", ListParams::default(), add).await?;
        }
        Ok(classes)
    }
}
