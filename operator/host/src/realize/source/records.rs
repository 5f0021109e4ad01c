//! Copies Helm's release records (its release Secrets) from the source into the owner's other
//! hosts, where Helm does not see them until a takeover.
//!
//! A record has the chart and all its values, so it stays out of the ledger and of other owners'
//! clusters. The hashes of the passwords that a restore has overwritten travel with the records,
//! because a rollback in a new source would bring these passwords back.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use hanse_core::{
    id::{Generation, MemberName, WorkloadKey},
    inspection::{Denial, Query, Request, Response, SignedRequest},
    level::Level,
    slice::Slice,
    source::{
        DISCARDED_ANNOTATION,
        helm::{COPIED_ANNOTATION, OF_HANSE, OF_HELM, guard_name},
    },
    watermark::Watermark,
    workload::{Source, WorkloadSpec},
};
use hanse_operator_member::{
    cluster::{CallError, allows_sources, applying, bounded, merging, optional},
    seal::AgeKey,
};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, ListParams, Patch},
    core::ObjectMeta,
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{Sources, deployed::Deployed};
use crate::realize::objects::id::ObjectId;

/// The number of records that are copied: Helm's default for `--history-max`.
const MAX_RECORDS: usize = 10;

const LOOK_EVERY: Duration = Duration::from_secs(2);

/// How often the records are copied in any case, because nothing else shows an upgrade that changes
/// no object.
const COPY_EVERY: Duration = Duration::from_mins(1);

const COPY_AGAIN: Duration = Duration::from_secs(10);

/// A new version, the end of an upgrade and a restore each change the records.
#[derive(PartialEq)]
struct ReleaseVersion {
    generation: Generation,
    is_upgrading: bool,
    watermark: Option<Watermark>,
}

/// The last attempt to copy the records of one release.
struct Attempt {
    version: ReleaseVersion,
    next_at: Instant,
    has_failed: bool,
}

/// The annotation [`DISCARDED_ANNOTATION`] of each Secret that has it, by the Secret's name.
type DiscardedValues = BTreeMap<String, String>;

fn annotation<'a>(object: &'a ObjectMeta, name: &str) -> Option<&'a String> {
    object.annotations.as_ref()?.get(name)
}

fn label<'a>(record: &'a ObjectMeta, name: &str) -> &'a str {
    record
        .labels
        .as_ref()
        .and_then(|labels| labels.get(name))
        .map_or("", String::as_str)
}

fn revision_of(record: &ObjectMeta) -> Option<u32> {
    label(record, "version").parse().ok()
}

fn failed(error: impl std::fmt::Display) -> Denial {
    Denial::Unavailable(error.to_string())
}

impl Sources<'_> {
    fn secrets(&self, key: &WorkloadKey) -> Api<Secret> {
        Api::namespaced(self.stores.client.clone(), key.namespace.as_str())
    }

    async fn records(
        &self,
        key: &WorkloadKey,
        source: &Source,
        owner: &str,
    ) -> Result<Vec<ObjectMeta>, CallError> {
        let Some(selector) = source.records(owner) else {
            return Ok(Vec::new());
        };
        let listed = bounded(
            self.secrets(key)
                .list_metadata(&ListParams::default().labels(&selector)),
        )
        .await?;
        Ok(listed.into_iter().map(|record| record.metadata).collect())
    }

    /// The `ownerReferences` of a hidden record. They name the workload's guard against Helm, so
    /// that the record is deleted with the workload. Returns `None` if there is no guard.
    async fn owners_of_hidden_record(&self, key: &WorkloadKey) -> Result<Option<Value>, CallError> {
        let guard = ObjectId::named(key.namespace.as_str(), ("", "ConfigMap"), &guard_name(key));
        let guard = self.stores.objects.get(&guard, "v1").await?;
        Ok(guard.map(|guard| {
            json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": guard.name_any(), "uid": guard.uid()}])
        }))
    }

    /// Reads the hashes of discarded values from the workload's Secrets in this source.
    async fn discarded_values(
        &self,
        key: &WorkloadKey,
        spec: &WorkloadSpec,
    ) -> Result<DiscardedValues, CallError> {
        let mut discarded = DiscardedValues::new();
        for secret in spec.manifests.iter().filter(|it| it.kind == "Secret") {
            let found = optional(self.secrets(key).get_metadata(&secret.name)).await?;
            let hash = found.and_then(|it| it.metadata.annotations?.remove(DISCARDED_ANNOTATION));
            discarded.extend(hash.map(|hash| (secret.name.clone(), hash)));
        }
        Ok(discarded)
    }

    /// Writes the hashes of discarded values from the hidden records into the workload's Secrets in
    /// this new source.
    pub(super) async fn inherit_discarded_values(
        &self,
        key: &WorkloadKey,
        source: &Source,
        objects: &[Deployed],
    ) -> Result<(), CallError> {
        let mut discarded = DiscardedValues::new();
        for record in self.records(key, source, OF_HANSE).await? {
            let text = annotation(&record, DISCARDED_ANNOTATION).map_or("", String::as_str);
            discarded.append(&mut serde_json::from_str(text).unwrap_or_default());
        }
        for secret in objects.iter().filter(|it| it.id.is("", "Secret")) {
            if let Some(hash) = discarded.get(&secret.id.name) {
                let patch = json!({"metadata": {"annotations": {DISCARDED_ANNOTATION: hash}}});
                let objects = self.stores.objects;
                objects.merge(&secret.id, &secret.version, &patch).await?;
            }
        }
        Ok(())
    }

    /// Shows the records to Helm. They lose their owner, so that they outlast the workload.
    pub(super) async fn show_records(
        &self,
        key: &WorkloadKey,
        source: &Source,
    ) -> Result<(), CallError> {
        self.relabel_records(key, source, (OF_HANSE, OF_HELM), None)
            .await
    }

    /// Hides the records of a former source from Helm, and makes them copies like any others.
    pub(super) async fn hide_records(
        &self,
        key: &WorkloadKey,
        source: &Source,
    ) -> Result<(), CallError> {
        let owners = self.owners_of_hidden_record(key).await?;
        self.relabel_records(key, source, (OF_HELM, OF_HANSE), owners)
            .await
    }

    async fn relabel_records(
        &self,
        key: &WorkloadKey,
        source: &Source,
        (from, to): (&str, &str),
        owners: Option<Value>,
    ) -> Result<(), CallError> {
        let patch =
            Patch::Merge(json!({"metadata": {"labels": {"owner": to}, "ownerReferences": owners}}));
        for name in self
            .records(key, source, from)
            .await?
            .into_iter()
            .filter_map(|record| record.name)
        {
            optional(self.secrets(key).patch_metadata(&name, &merging(), &patch)).await?;
        }
        Ok(())
    }

    /// The source's answer to [`Query::Records`], or to [`Query::Record`] with its `name`.
    pub(in crate::realize) async fn lend_records(
        &self,
        key: &WorkloadKey,
        name: Option<&str>,
    ) -> Result<Response, Denial> {
        let slice = self.stores.ledger.slice();
        let owned = slice
            .as_ref()
            .and_then(|slice| slice.workload(key))
            .filter(|owned| !owned.is_being_taken_over());
        let source = owned
            .and_then(|owned| owned.spec.source.as_deref())
            .filter(|source| source.member == self.stores.cluster.member);
        let (owned, source) = owned
            .zip(source)
            .ok_or_else(|| failed("it is not the source"))?;
        if !allows_sources(self.stores.client, key.namespace.as_str())
            .await
            .map_err(failed)?
        {
            return Err(failed(super::missing_label(key.namespace.as_str())));
        }
        let mut records = self.records(key, source, OF_HELM).await.map_err(failed)?;
        records.retain(|record| !label(record, "status").starts_with("pending-"));
        records.sort_by_key(|record| Reverse(revision_of(record)));
        // A source that has returned from a backup, or has a new install, must not cost the
        // followers the records of the captured version.
        let captured = owned.watermark().and_then(Watermark::helm_revision);
        if records.first().is_some_and(|it| revision_of(it) < captured) {
            return Err(failed("its records are older than the captured version"));
        }
        let discarded = self.discarded_values(key, &owned.spec).await;
        let discarded = discarded.map_err(failed)?;
        // With a new hash in its version, each record is copied again.
        let hashes: String = discarded.values().map(String::as_str).collect();
        let versions: BTreeMap<_, _> = records
            .into_iter()
            .take(MAX_RECORDS)
            .filter_map(|it| Some((it.name?, it.resource_version? + &hashes)))
            .collect();
        let Some(name) = name else {
            return Ok(Response::Records(versions));
        };
        if !versions.contains_key(name) {
            return Err(failed("it has no such record"));
        }
        let record = bounded(self.secrets(key).get(name)).await.map_err(failed)?;
        Ok(Response::Record(
            json!({"labels": record.labels(), "data": record.data, "discarded": discarded})
                .to_string(),
        ))
    }

    /// Copies the records of each Helm release whose source is another member. Runs until the
    /// future is dropped.
    pub(in crate::realize) async fn copy_records(&self) {
        let mut slices = self.stores.uplink.slice();
        let mut due = BTreeMap::<WorkloadKey, Attempt>::new();
        loop {
            let slice = slices
                .borrow_and_update()
                .clone()
                .filter(|slice| slice.federation.level >= Level::SESSIONS);
            let mut earlier = std::mem::take(&mut due);
            let Some(slice) = &slice else {
                if slices.changed().await.is_err() {
                    return;
                }
                continue;
            };
            for key in slice.placements.keys() {
                let Some((source, version)) = self.followed_source(slice, key) else {
                    continue;
                };
                let attempt = match earlier.remove(key) {
                    Some(last) if last.version == version && last.next_at > Instant::now() => last,
                    last => {
                        let result = Box::pin(self.copy_records_of(slice, key, source)).await;
                        if let Err(error) = &result
                            && last.is_none_or(|last| !last.has_failed)
                        {
                            warn!(workload = %key, %error, "cannot copy Helm's records from the source, retrying");
                        }
                        let has_failed = result.is_err();
                        let pause = if has_failed { COPY_AGAIN } else { COPY_EVERY };
                        Attempt {
                            version,
                            next_at: Instant::now() + pause,
                            has_failed,
                        }
                    }
                };
                due.insert(key.clone(), attempt);
            }
            sleep(LOOK_EVERY).await;
            if due.is_empty() && slices.changed().await.is_err() {
                return;
            }
        }
    }

    /// The source of a Helm release of this owner, if that source is another member that can
    /// answer.
    fn followed_source<'s>(
        &self,
        slice: &'s Slice,
        key: &WorkloadKey,
    ) -> Option<(&'s Source, ReleaseVersion)> {
        let owned = slice
            .workload(key)
            .filter(|owned| !owned.is_being_taken_over())?;
        let source = owned.spec.source.as_deref().filter(|source| {
            source.helm_release.is_some() && source.member != self.stores.cluster.member
        })?;
        let row = slice.members.get(&source.member)?;
        let is_follower = self
            .stores
            .inventories
            .has(key, |known| known.source.is_none());
        let version = ReleaseVersion {
            generation: owned.generation,
            is_upgrading: owned.upgrade().is_some(),
            watermark: owned.watermark().cloned(),
        };
        (row.lease.is_held() && row.level >= Level::SESSIONS && is_follower)
            .then_some((source, version))
    }

    async fn copy_records_of(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        source: &Source,
    ) -> Result<(), Denial> {
        let owners = self
            .owners_of_hidden_record(key)
            .await
            .map_err(failed)?
            .ok_or_else(|| failed("its objects are not applied yet"))?;
        let Response::Records(versions) = self
            .ask_source(slice, key, &source.member, Query::Records)
            .await?
        else {
            return Err(failed("its answer is about something else"));
        };
        let (api, copies) = (
            self.secrets(key),
            self.records(key, source, OF_HANSE).await.map_err(failed)?,
        );
        let prefix = format!(
            "sh.helm.release.v1.{}.v",
            source.helm_release.as_deref().unwrap_or_default()
        );
        let of_release: Vec<_> = versions
            .iter()
            .filter(|(name, _)| name.starts_with(&prefix))
            .take(MAX_RECORDS)
            .collect();
        for (name, version) in of_release {
            let version = format!("{}/{version}", source.member);
            let copy = copies.iter().find(|copy| copy.name.as_ref() == Some(name));
            let is_current =
                copy.and_then(|copy| annotation(copy, COPIED_ANNOTATION)) == Some(&version);
            // This cluster's own Helm may have a release of the same name.
            if is_current
                || copy.is_none()
                    && optional(api.get_metadata(name))
                        .await
                        .map_err(failed)?
                        .is_some()
            {
                continue;
            }
            let Response::Record(text) = self
                .ask_source(slice, key, &source.member, Query::Record(name.clone()))
                .await?
            else {
                return Err(failed("its answer is about something else"));
            };
            let mut record: serde_json::Map<_, _> =
                serde_json::from_str(&text).map_err(|_| failed("its record is unreadable"))?;
            let mut labels: BTreeMap<String, String> = record
                .remove("labels")
                .and_then(|it| serde_json::from_value(it).ok())
                .unwrap_or_default();
            labels.insert("owner".to_owned(), OF_HANSE.to_owned());
            let mut annotations = BTreeMap::from([(COPIED_ANNOTATION, version)]);
            let discarded = record.get("discarded").filter(|it| **it != json!({}));
            annotations.extend(discarded.map(|it| (DISCARDED_ANNOTATION, it.to_string())));
            let metadata = json!({"name": name, "labels": labels, "annotations": annotations, "ownerReferences": owners});
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "type": "helm.sh/release.v1", "metadata": metadata, "data": record.get("data")});
            bounded(api.patch(name, &applying(), &Patch::Apply(secret)))
                .await
                .map_err(failed)?;
        }
        let outdated: Vec<_> = copies
            .iter()
            .filter_map(|copy| copy.name.as_ref())
            .filter(|name| !versions.is_empty() && !versions.contains_key(*name))
            .collect();
        for name in outdated {
            optional(api.delete(name, &DeleteParams::default()))
                .await
                .map_err(failed)?;
        }
        Ok(())
    }

    /// Sends a query to the source. Helm would deploy a forged record with its user's rights, so
    /// most voters have to certify the source's key.
    async fn ask_source(
        &self,
        slice: &Slice,
        key: &WorkloadKey,
        source: &MemberName,
        query: Query,
    ) -> Result<Response, Denial> {
        let uplink = self.stores.uplink;
        let source_key = slice
            .members
            .get(source)
            .ok_or_else(|| failed("the source is no member"))?
            .key;
        self.stores
            .authors
            .certify_key(&key.owner, source_key)
            .await
            .map_err(failed)?;
        let own = AgeKey::for_records(&uplink.key());
        let request = Request {
            workload: key.clone(),
            host: source.clone(),
            recipient: own.recipient(),
            query,
        };
        let signed = SignedRequest::sign(&slice.federation.id, &request, &uplink.key());
        let plain = signed
            .accept(uplink.inspect(signed.clone()).await?, &source_key)
            .and_then(|ciphertext| own.open(&ciphertext));
        plain
            .and_then(|json| serde_json::from_slice(&json).ok())
            .ok_or_else(|| failed("its answer is unreadable"))
    }
}
