//! Finds the objects of a source that no capture takes.

use std::{io::Read as _, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::read::GzDecoder;
use hanse_core::{source::stays_behind, workload::Source};
use hanse_operator_member::cluster::{CallError, bounded, optional};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::read::{MAX_LISTED, typed};
use crate::observe::rights::listable_kinds;

/// A search without a record of Helm lists some dozen kinds.
const SEARCH_EVERY: Duration = Duration::from_mins(1);

/// A record is a Secret of at most 1 MiB, and text shrinks to about a tenth.
const MAX_RECORD_BYTES: u64 = 16 << 20;

/// The result of the last search.
#[derive(Default)]
pub(super) struct LeftBehind {
    /// Each as `KIND 'NAME'`.
    pub(super) objects: Vec<String>,
    /// The UID of the record of Helm that names them. Such a record also has the kinds that the operator may not list.
    record: Option<String>,
    searched: Option<Instant>,
}

impl LeftBehind {
    pub(super) async fn refresh(
        &mut self,
        client: &Client,
        namespace: &str,
        source: &Source,
    ) -> Result<(), CallError> {
        if let Some(release) = source
            .helm_release
            .as_ref()
            .filter(|_| source.selector.is_empty())
            && self.read_record(client, namespace, release).await?
        {
            return Ok(());
        }
        if self
            .searched
            .is_some_and(|searched| searched.elapsed() < SEARCH_EVERY)
        {
            return Ok(());
        }
        let which = ListParams::default()
            .labels(&source.label_selector())
            .limit(MAX_LISTED);
        let mut objects = Vec::new();
        // Helm's records would make the list of Secrets large, and a capture takes that kind.
        for resource in listable_kinds(client)
            .await?
            .iter()
            .filter(|resource| resource.kind != "Secret")
        {
            let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, resource);
            let Ok(listed) = optional(api.list(&which)).await else {
                objects.push(format!("any {}, which cannot be listed now", resource.kind));
                continue;
            };
            let listed = listed
                .iter()
                .flatten()
                .map(|object| typed(resource, object));
            objects.extend(
                listed
                    .filter(|object| source.leaves_behind(object, namespace))
                    .map(|object| title(&object)),
            );
        }
        objects.sort();
        *self = Self {
            objects,
            record: None,
            searched: Some(Instant::now()),
        };
        Ok(())
    }

    /// Returns whether the release has a record that can be parsed. Helm may store its records elsewhere than in Secrets.
    async fn read_record(
        &mut self,
        client: &Client,
        namespace: &str,
        release: &str,
    ) -> Result<bool, CallError> {
        let api = Api::<Secret>::namespaced(client.clone(), namespace);
        let which = ListParams::default().labels(&format!(
            "owner=helm,name={release},status in (deployed,failed)"
        ));
        let records = bounded(api.list_metadata(&which)).await?;
        let Some(newest) = records
            .iter()
            .max_by_key(|record| record.labels().get("version")?.parse::<u64>().ok())
        else {
            return Ok(false);
        };
        if self.record != newest.uid() {
            let Some(rendered) = rendered_objects(&bounded(api.get(&newest.name_any())).await?)
            else {
                return Ok(false);
            };
            let objects = rendered
                .iter()
                .filter(|object| stays_behind(object, namespace))
                .map(title)
                .collect();
            *self = Self {
                objects,
                record: newest.uid(),
                searched: None,
            };
        }
        Ok(true)
    }
}

/// The objects of a release without its hooks. Helm stores JSON, compressed with gzip and encoded in base64.
fn rendered_objects(record: &Secret) -> Option<Vec<Value>> {
    #[derive(Deserialize)]
    struct Release {
        manifest: String,
    }
    let compressed = STANDARD
        .decode(&record.data.as_ref()?.get("release")?.0)
        .ok()?;
    let mut text = Vec::new();
    GzDecoder::new(&compressed[..])
        .take(MAX_RECORD_BYTES)
        .read_to_end(&mut text)
        .ok()?;
    let release: Release = serde_json::from_slice(&text).ok()?;
    let documents = serde_yaml::Deserializer::from_str(&release.manifest);
    let mut objects = Vec::new();
    for document in documents {
        let document = Value::deserialize(document).ok()?;
        match document["items"].as_array() {
            Some(items) => objects.extend_from_slice(items),
            None => objects.push(document),
        }
    }
    Some(objects)
}

fn title(object: &Value) -> String {
    let [kind, name] = [&object["kind"], &object["metadata"]["name"]]
        .map(|text| text.as_str().unwrap_or_default());
    format!("{kind} '{name}'")
}
