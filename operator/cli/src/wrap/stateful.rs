//! Finds the tier of a chart that has volumes, and the objects that it shares with the other tiers.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hanse_core::{
    exported::claim_stems,
    json::Json,
    workload::{GroupKind, ManifestId, references},
};
use hanse_crds::names;
use serde_json::{Map, Value, json};

use crate::input::{Input, Located};

/// A shorter value is likely to occur in another Secret by chance.
const SHORTEST_PASSWORD: usize = 8;

/// The objects of a chart with volumes.
pub(super) struct Tiers {
    /// The objects with volumes, and the objects that only they need.
    pub(super) stateful: Vec<Located>,
    pub(super) stateless: Vec<Located>,
    /// The objects that stay outside the workloads, which name them in `references`.
    pub(super) shared: Vec<Located>,
}

fn id(located: &Located) -> ManifestId {
    ManifestId {
        group_kind: GroupKind::of(&located.object),
        name: located.text("/metadata/name").to_owned(),
    }
}

fn named_by<'a>(objects: impl IntoIterator<Item = &'a Located>) -> BTreeSet<ManifestId> {
    let named = |located: &Located| references(&Json::from(located.object["spec"].clone()));
    objects.into_iter().flat_map(named).collect()
}

fn has_pods(located: &Located) -> bool {
    GroupKind::of(&located.object).pod_pointer().is_some()
}

fn has_volumes(located: &Located) -> bool {
    located.object["kind"] == "PersistentVolumeClaim"
        || claim_stems(&located.object).next().is_some()
        || named_by([located])
            .iter()
            .any(|id| id.group_kind.kind == "PersistentVolumeClaim")
}

/// Whether `located` is a Secret that a database may have taken its password from at its first
/// start.
fn is_password(located: &Located, named: &BTreeSet<ManifestId>) -> bool {
    located.object["kind"] == "Secret"
        && ["", "Opaque", "kubernetes.io/basic-auth"].contains(&located.text("/type"))
        && named.contains(&id(located))
}

/// Warns of each Secret that a pod with volumes reads.
pub(super) fn note_passwords(input: &mut Input) {
    let named = named_by(input.objects.iter().filter(|located| has_volumes(located)));
    for secret in input
        .objects
        .iter()
        .filter(|located| is_password(located, &named))
    {
        input.notes.push(format!(
            "{secret}: a pod with volumes reads it, and its data may need the first values. If the chart generates these values, each run \
             changes them: set them in the chart's values, or pass --data"
        ));
    }
}

fn selects(selector: &Value, located: &Located) -> bool {
    let labels = &located.object["spec"]["template"]["metadata"]["labels"];
    let pairs = selector.as_object().filter(|pairs| !pairs.is_empty());
    pairs.is_some_and(|pairs| pairs.iter().all(|(label, value)| labels[label] == *value))
}

/// Whether `located` selects or scales only pods of `stateful`, or routes to a Service of
/// `stateful`.
fn belongs_to(stateful: &[Located], others: &[Located], located: &Located) -> bool {
    let spec = &located.object["spec"];
    let selector = match located.text("/kind") {
        "Service" => &spec["selector"],
        "PodDisruptionBudget" => &spec["selector"]["matchLabels"],
        "NetworkPolicy" => &spec["podSelector"]["matchLabels"],
        "Ingress" | "HTTPRoute" => {
            let mut services = stateful
                .iter()
                .filter(|service| service.object["kind"] == "Service");
            return services.any(|service| routes_to(spec, service.text("/metadata/name")));
        }
        _ => {
            let target = &spec["scaleTargetRef"];
            return stateful.iter().any(|own| {
                target["kind"] == own.object["kind"] && target["name"] == own.text("/metadata/name")
            });
        }
    };
    stateful.iter().any(|own| selects(selector, own))
        && !others.iter().any(|other| selects(selector, other))
}

fn routes_to(value: &Value, service: &str) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| routes_to(item, service)),
        Value::Object(fields) => {
            let mut backends = value["backendRefs"].as_array().into_iter().flatten();
            value["service"]["name"] == service
                || backends.any(|backend| backend["name"] == service)
                || fields.values().any(|field| routes_to(field, service))
        }
        _ => false,
    }
}

fn binds(binding: &Located, account: &ManifestId) -> bool {
    let mut subjects = binding.object["subjects"].as_array().into_iter().flatten();
    subjects.any(|subject| {
        subject["kind"] == account.group_kind.kind && subject["name"] == account.name
    })
}

fn values(secret: &Located) -> Vec<String> {
    let texts = |field: &str| {
        let entries = secret.object[field].as_object().into_iter().flatten();
        entries.filter_map(|(_, value)| value.as_str())
    };
    let decoded =
        texts("data").filter_map(|text| String::from_utf8(STANDARD.decode(text).ok()?).ok());
    decoded
        .chain(texts("stringData").map(str::to_owned))
        .collect()
}

impl Tiers {
    /// Takes the objects out of `input`.
    pub(super) fn split(input: &mut Input) -> Result<Self, String> {
        let (stateful, stateless) = std::mem::take(&mut input.objects)
            .into_iter()
            .partition(has_volumes);
        let mut tiers = Self {
            stateful,
            stateless,
            shared: Vec::new(),
        };
        if tiers.stateful.is_empty() {
            return Err("--data needs a claim or a claim template. For a CloudNativePG database, write `spec.data` as docs/guides/volumes.md says".to_owned());
        }
        tiers.share_passwords(&mut input.notes);
        if !tiers.stateless.iter().any(has_pods) {
            tiers.stateful.append(&mut tiers.stateless);
            return Ok(tiers);
        }
        // A route follows its Service.
        while let Some(index) = tiers
            .stateless
            .iter()
            .position(|located| belongs_to(&tiers.stateful, &tiers.stateless, located))
        {
            tiers.stateful.push(tiers.stateless.remove(index));
        }
        tiers.move_named_objects(&mut input.notes);
        for service in tiers
            .stateful
            .iter()
            .filter(|located| located.text("/spec/clusterIP") == "None")
            .filter(|located| located.object["spec"]["ports"][0].is_null())
        {
            input.notes.push(format!(
                "{service}: is headless and lists no port, so pods in other members cannot call it"
            ));
        }
        Ok(tiers)
    }

    /// The API server refuses to change an immutable Secret, so a password that the chart generates
    /// anew stays as it was. The same holds for each Secret that contains such a password, as in a
    /// URL.
    fn share_passwords(&mut self, notes: &mut Vec<String>) {
        let named = named_by(&self.stateful);
        let secrets = self
            .stateless
            .iter()
            .filter(|located| is_password(located, &named));
        let passwords: Vec<_> = secrets
            .flat_map(values)
            .filter(|value| value.len() >= SHORTEST_PASSWORD)
            .collect();
        let repeats_one = |located: &Located| {
            located.object["kind"] == "Secret"
                && values(located)
                    .iter()
                    .any(|value| passwords.iter().any(|password| value.contains(password)))
        };
        for mut secret in self.stateless.extract_if(.., |located| {
            is_password(located, &named) || repeats_one(located)
        }) {
            secret.object["immutable"] = json!(true);
            notes.push(format!(
                "{secret}: is immutable, because the data may need its first values. If `kubectl apply` refuses a change, set the values in \
                 the chart's values; to change them on purpose, delete the Secret first"
            ));
            self.shared.push(secret);
        }
    }

    /// Moves the objects that the stateful tier names. Two workloads cannot contain the same
    /// object.
    fn move_named_objects(&mut self, notes: &mut Vec<String>) {
        let (needed, also_needed) = (named_by(&self.stateful), named_by(&self.stateless));
        let named: Vec<_> = self
            .stateless
            .extract_if(.., |located| needed.contains(&id(located)))
            .collect();
        for located in named {
            match (also_needed.contains(&id(&located)), located.text("/kind")) {
                (false, _) => self.stateful.push(located),
                (true, "Secret" | "ConfigMap") => self.shared.push(located),
                (true, "ServiceAccount")
                    if !self
                        .stateless
                        .iter()
                        .any(|binding| binds(binding, &id(&located))) =>
                {
                    notes.push(format!(
                        "{located}: the pods with volumes get a copy with the suffix '-data'"
                    ));
                    self.copy_account(&located);
                    self.stateless.push(located);
                }
                (true, _) => self.stateless.push(located),
            }
        }
    }

    fn copy_account(&mut self, account: &Located) {
        let name = account.text("/metadata/name");
        let copy_name = json!(format!("{name}-data"));
        for located in &mut self.stateful {
            let pointer = GroupKind::of(&located.object).pod_pointer();
            let pod =
                pointer.and_then(|pointer| located.object.pointer_mut(pointer)?.as_object_mut());
            for (field, value) in pod.into_iter().flatten() {
                if ["serviceAccount", "serviceAccountName"].contains(&field.as_str())
                    && *value == *name
                {
                    *value = copy_name.clone();
                }
            }
        }
        let mut copy = account.clone();
        copy.object["metadata"]["name"] = copy_name;
        self.stateful.push(copy);
    }

    /// An object of the stateless tier that has to be in the host of the stateful tier.
    pub(super) fn tie(&self) -> Option<&Located> {
        let named = named_by(&self.stateful);
        self.stateless
            .iter()
            .find(|located| match located.text("/kind") {
                "NetworkPolicy" => {
                    let selector = &located.object["spec"]["podSelector"]["matchLabels"];
                    selector.as_object().is_none_or(Map::is_empty)
                        || self.stateful.iter().any(|own| selects(selector, own))
                }
                "Service" => self
                    .stateful
                    .iter()
                    .any(|route| routes_to(&route.object["spec"], located.text("/metadata/name"))),
                _ => named.iter().any(|account| binds(located, account)),
            })
    }

    /// The `spec.references` of the workload with `objects`.
    pub(super) fn references_of(&self, objects: &[Located]) -> Vec<Value> {
        let named = named_by(objects);
        let used = self.shared.iter().map(id).filter(|id| named.contains(id));
        used.map(|id| json!({"kind": id.group_kind.kind, "name": id.name}))
            .collect()
    }

    /// The shared objects as `kubectl apply` gets them.
    pub(super) fn plain_objects(&self, namespace: Option<&str>) -> Vec<Value> {
        let plain = |located: &Located| {
            let mut object = located.object.clone();
            object["metadata"]["labels"][names::SHAREABLE_LABEL] = json!(names::TRUE);
            if let Some(namespace) = namespace.filter(|_| object["metadata"]["namespace"].is_null())
            {
                object["metadata"]["namespace"] = json!(namespace);
            }
            object
        };
        self.shared.iter().map(plain).collect()
    }
}
