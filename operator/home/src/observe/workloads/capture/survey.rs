//! Finds the kinds that a capture takes, and the objects of a source that it cannot take.

use std::{io::Read as _, ops::ControlFlow, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::read::GzDecoder;
use hanse_core::{
    data::DATABASE_LABEL,
    source::{KINDS, is_incidental, stays_behind_beside},
    workload::{GroupKind, Source},
};
use hanse_operator_member::cluster::{CallError, bounded};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, ObjectMeta},
    core::GroupVersionKind,
};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::pages::List;
use crate::observe::rights::{ServedKind, served_kinds};

/// The most objects of one kind that a label selector may match.
pub(super) const MAX_LISTED: u32 = 500;

/// A survey asks for all kinds and, without a record of Helm, lists some dozen of them.
const SURVEY_EVERY: Duration = Duration::from_mins(1);

/// A record is a Secret of at most 1 MiB, and text shrinks to about a tenth.
const MAX_RECORD_BYTES: u64 = 16 << 20;

/// The parser holds a whole document, at up to two events of 128 bytes for each mark of YAML's
/// structure: 25 MiB. A CRD of 1 MiB has about half as many marks.
const MAX_DOCUMENT_MARKS: usize = 100_000;

/// Each alias may make the parser pass over its document again. This many steps take about a
/// second.
const MAX_ALIAS_STEPS: usize = 100_000_000;

/// Sixteen times the manifests of a workload.
const MAX_RENDERED: usize = 4_096;

/// An `apiVersion` is the longest name: a group of 253 bytes, a slash and a version of 63 bytes.
const MAX_NAME_BYTES: usize = 253 + 1 + 63;

/// The application in its cluster.
#[derive(Clone, Copy)]
pub(super) struct Application<'a> {
    pub(super) client: &'a Client,
    pub(super) namespace: &'a str,
    pub(super) source: &'a Source,
    /// Whether the federation is at level 5, from which on a capture takes all kinds and all
    /// replicas.
    pub(super) is_whole: bool,
    /// Whether the data driver copies a `Cluster` of `CloudNativePG`.
    pub(super) has_database: bool,
    /// Whether the claims that a `StatefulSet` has kept after scaling down are copied.
    pub(super) copies_idle_claims: bool,
    /// The manifests of the last capture.
    pub(super) captured: &'a [Value],
}

impl<'a> Application<'a> {
    /// The whole objects of a kind that match the label selector.
    pub(super) fn matching(self, resource: &'a ApiResource) -> List<'a> {
        List {
            client: self.client,
            namespace: self.namespace,
            resource,
            which: ListParams::default().labels(&self.source.label_selector()),
            is_metadata: false,
        }
    }
}

/// The result of the last survey.
#[derive(Default)]
pub(super) struct Survey {
    /// The kinds to list for each capture.
    pub(super) kinds: Vec<ApiResource>,
    /// The namespaced kinds that the operator may list.
    pub(super) listable: Vec<ApiResource>,
    /// The objects of other kinds and in other namespaces, each as `KIND 'NAME'`.
    pub(super) left_behind: Vec<String>,
    /// The cluster-scoped objects of the release, each with only its kind and its name.
    pub(super) required: Vec<Value>,
    /// Its time and its inputs.
    made: Option<(Instant, Source, Option<String>, bool)>,
}

impl Survey {
    /// `record` is Helm's newest record of the release. It also names the kinds that the operator
    /// may not list.
    pub(super) async fn refresh(
        &mut self,
        application: Application<'_>,
        record: Option<&ObjectMeta>,
    ) -> Result<(), CallError> {
        let Application {
            client,
            namespace,
            source,
            is_whole,
            ..
        } = application;
        let record = record.filter(|_| source.selector.is_empty());
        let uid = record.and_then(|record| record.uid.clone());
        let is_fresh = self.made.as_ref().is_some_and(|(at, of, by, was_whole)| {
            at.elapsed() < SURVEY_EVERY && (of, by, *was_whole) == (source, &uid, is_whole)
        });
        if is_fresh {
            return Ok(());
        }
        let served = served_kinds(client).await?;
        let listable = served
            .iter()
            .filter(|kind| kind.is_namespaced && kind.may_list);
        let mut survey = Self {
            listable: listable.map(|kind| kind.resource.clone()).collect(),
            kinds: taken_kinds(&served, is_whole),
            ..Self::default()
        };
        let mut rendered = None;
        if let Some(name) = record.and_then(|record| record.name.as_ref()) {
            let secrets = Api::<Secret>::namespaced(client.clone(), namespace);
            rendered = rendered_objects(&bounded(secrets.get(name)).await?);
        }
        match rendered {
            Some(objects) => survey.sort_rendered(application, &served, &objects),
            None => survey.search(application, &served).await,
        }
        survey.made = Some((Instant::now(), source.clone(), uid, is_whole));
        *self = survey;
        Ok(())
    }

    fn takes(&self, of: &GroupKind) -> bool {
        self.kinds.iter().any(|kind| of.is(&kind.group, &kind.kind))
    }

    fn sort_rendered(
        &mut self,
        application: Application<'_>,
        served: &[ServedKind],
        objects: &[Value],
    ) {
        for object in objects {
            let of = GroupKind::of(object);
            // Each host limits its namespace by rules of its own.
            let is_limit = of.is("", "LimitRange") || of.is("", "ResourceQuota");
            if is_limit
                || !stays_behind_beside(object, application.namespace, self.takes(&of))
                || application.source.excludes(object)
            {
                continue;
            }
            let is_cluster_scoped = served.iter().any(|kind| {
                !kind.is_namespaced && of.is(&kind.resource.group, &kind.resource.kind)
            });
            if is_cluster_scoped && application.is_whole {
                let metadata = json!({"name": object["metadata"]["name"]});
                self.required.push(json!({"apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": metadata}));
            } else {
                self.left_behind.push(title(object));
            }
        }
        // A record names all kinds of the release, so that a capture needs few lists.
        let is_rendered = |kind: &ApiResource| {
            objects
                .iter()
                .any(|object| GroupKind::of(object).is(&kind.group, &kind.kind))
        };
        self.kinds
            .retain(|kind| is_rendered(kind) || is_of_level_4(kind));
    }

    async fn search(&mut self, application: Application<'_>, served: &[ServedKind]) {
        let Application {
            namespace, source, ..
        } = application;
        for ServedKind { resource, .. } in served
            .iter()
            .filter(|kind| kind.is_namespaced && kind.may_list)
        {
            let is_taken = self
                .kinds
                .iter()
                .any(|kind| (&kind.group, &kind.kind) == (&resource.group, &resource.kind));
            // The claim of a custom object reveals a database.
            if is_taken && resource.kind != "PersistentVolumeClaim" {
                continue;
            }
            // A capture names a second `Cluster` itself.
            let is_copied = |object: &Value| {
                application.has_database && !object["metadata"]["labels"][DATABASE_LABEL].is_null()
            };
            let mut matching = 0;
            let note = |object: DynamicObject| {
                let object = typed(resource, &object);
                if source.leaves_behind(&object, namespace) && !is_copied(&object) {
                    self.left_behind.push(title(&object));
                }
                matching += 1;
                Ok(if matching < MAX_LISTED {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                })
            };
            if application.matching(resource).visit(note).await.is_err() {
                self.left_behind
                    .push(format!("any {}, which cannot be listed now", resource.kind));
            }
        }
        self.left_behind.sort();
    }
}

fn is_of_level_4(resource: &ApiResource) -> bool {
    KINDS
        .iter()
        .any(|(group, _, kind)| resource.group == *group && resource.kind == *kind)
}

/// The kinds of level 4 are always listed, so that a missing right stops the captures and drops no
/// object.
fn taken_kinds(served: &[ServedKind], is_whole: bool) -> Vec<ApiResource> {
    let known = KINDS.map(|(group, version, kind)| {
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
    });
    let more = served
        .iter()
        .filter(|kind| is_whole && kind.is_namespaced && kind.may_apply)
        .map(|kind| &kind.resource);
    let more = more.filter(|kind| !is_of_level_4(kind) && !is_incidental(&kind.group, &kind.kind));
    known.into_iter().chain(more.cloned()).collect()
}

/// The items of a list have no kind.
pub(super) fn typed(resource: &ApiResource, object: &DynamicObject) -> Value {
    let mut object = json!(object);
    object["apiVersion"] = json!(resource.api_version);
    object["kind"] = json!(resource.kind);
    object
}

/// The objects of a release without its hooks, each with only its kind and its names; `None` for a
/// record beyond the bounds. Helm stores JSON, compressed with gzip and encoded in base64.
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
    drop(text);
    heads_of(&release.manifest)
}

/// A string that no alias can multiply beyond [`MAX_NAME_BYTES`].
#[derive(Deserialize, Serialize)]
#[serde(try_from = "String")]
struct Name(String);

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        (text.len() <= MAX_NAME_BYTES)
            .then_some(Self(text))
            .ok_or("a name is too long")
    }
}

#[derive(Deserialize, Serialize)]
struct Names {
    name: Option<Name>,
    namespace: Option<Name>,
}

/// The fields of a rendered object that a survey reads. The parser builds no value for any other
/// field.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Head<Items> {
    api_version: Option<Name>,
    kind: Option<Name>,
    metadata: Option<Names>,
    #[serde(skip_serializing)]
    items: Option<Items>,
}

fn heads_of(manifest: &str) -> Option<Vec<Value>> {
    let mut alias_steps = 0_usize;
    for document in manifest.split("\n---\n") {
        let count = |marks: &[u8]| document.bytes().filter(|byte| marks.contains(byte)).count();
        let marks = count(b",:?[{-");
        alias_steps = alias_steps.saturating_add(marks.saturating_mul(count(b"*")));
        if marks > MAX_DOCUMENT_MARKS || alias_steps > MAX_ALIAS_STEPS {
            return None;
        }
    }
    let mut objects = Vec::new();
    for document in serde_yaml::Deserializer::from_str(manifest) {
        let Some(head) = Option::<Head<Vec<Head<IgnoredAny>>>>::deserialize(document).ok()? else {
            continue;
        };
        if objects.len() + head.items.as_ref().map_or(1, Vec::len) > MAX_RENDERED {
            return None;
        }
        match &head.items {
            Some(items) => objects.extend(items.iter().map(|item| json!(item))),
            None => objects.push(json!(head)),
        }
    }
    Some(objects)
}

pub(super) fn title(object: &Value) -> String {
    let [kind, name] = [&object["kind"], &object["metadata"]["name"]]
        .map(|text| text.as_str().unwrap_or_default());
    format!("{kind} '{name}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_yields_only_the_names_of_its_objects() {
        let manifest = "---\n# Source: empty.yaml\n---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, labels: {b: c}}\n\
            data: {d: e}\n---\nkind: List\nitems:\n- {apiVersion: v1, kind: Secret, metadata: {name: f, namespace: g}}\n";
        let expected = vec![
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": null}}),
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "f", "namespace": "g"}}),
        ];
        assert_eq!(heads_of(manifest), Some(expected));
    }

    #[test]
    fn a_record_beyond_a_bound_is_not_read() {
        let manifests = [
            format!("data: [{}]", "0,".repeat(MAX_DOCUMENT_MARKS)),
            format!("a: &a b\ndata: [{}]", "*a,".repeat(MAX_ALIAS_STEPS.isqrt())),
            format!("kind: {}", "a".repeat(MAX_NAME_BYTES + 1)),
            "---\nkind: Secret\n".repeat(MAX_RENDERED + 1),
        ];
        assert_eq!(
            manifests.map(|manifest| heads_of(&manifest)),
            [None, None, None, None]
        );
    }
}
