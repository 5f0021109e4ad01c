//! Finds the objects through which an application learns the name of its namespace. Under another
//! name, such an application may find neither its peers nor its data.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};

use super::{Manifest, WorkloadSpec, references};
use crate::json::Json;

/// Annotation on any manifest: `Harmless` declares that the workload works in a namespace of
/// another name.
const RENAME_ANNOTATION: &str = "hanse.dev/rename";

/// The file in which each pod finds its namespace.
pub(crate) const NAMESPACE_FILE: &str = "serviceaccount/namespace";

/// The commands that print a pod's full host name, which has its namespace in it.
const FULL_HOST_NAME: [&str; 2] = ["hostname -f", "hostname --fqdn"];

/// The ends of the names of variables whose values equal the namespace only by chance.
const UNRELATED_VARIABLES: [&str; 5] = ["DATABASE", "DB", "DB_NAME", "USER", "USERNAME"];

/// The objects that one message names.
const NAMED_OBJECTS: usize = 3;

impl WorkloadSpec {
    /// Whether other members keep it ready for a failover.
    #[doc(hidden)]
    #[must_use]
    pub fn has_successors(&self) -> bool {
        self.data.is_some() || self.source.is_some() || self.failover.standby > 0
    }

    /// The objects through which the name `namespace` reaches a pod, as text or by the downward
    /// API. There are none if the owner has declared a rename harmless.
    #[doc(hidden)]
    #[must_use]
    pub fn bound_to_namespace(&self, namespace: &str) -> Vec<&Manifest> {
        let is_declared =
            |it: &Manifest| it.object()["metadata"]["annotations"][RENAME_ANNOTATION] == "Harmless";
        if self.manifests.iter().any(is_declared) {
            return Vec::new();
        }
        let (name, specs) = (Name::of(self, namespace), self.manifests.iter());
        let used: BTreeSet<_> = specs
            .flat_map(|it| references(&it.object()["spec"]))
            .collect();
        let is_bound = |manifest: &&Manifest| match manifest.kind.as_str() {
            "ConfigMap" | "Secret" => {
                used.contains(&manifest.id()) && name.is_in_settings(manifest)
            }
            _ => name.is_in(&manifest.object()["spec"]),
        };
        self.manifests.iter().filter(is_bound).collect()
    }

    /// Why a rename of `namespace` may break the application, and both remedies, in words. `bound`
    /// is not empty.
    #[doc(hidden)]
    #[must_use]
    pub fn rename_advice(&self, namespace: &str, bound: &[&Manifest]) -> String {
        let objects: Vec<_> = bound
            .iter()
            .take(NAMED_OBJECTS)
            .map(ToString::to_string)
            .collect();
        let objects = match objects[..] {
            [] => "a Secret or an override".to_owned(),
            _ => objects.join(", "),
        };
        let with_pods = self.manifests.iter().find(|it| it.group_kind().has_pods());
        let declare = match with_pods.filter(|_| self.source.is_some()) {
            Some(object) => format!(
                "run `kubectl annotate -n {namespace} {}/{} {RENAME_ANNOTATION}=Harmless` in the source",
                object.kind.to_lowercase(),
                object.name
            ),
            None => format!("annotate a manifest with `{RENAME_ANNOTATION}: Harmless`"),
        };
        format!(
            "the pods get the name '{namespace}' from {objects}, so under another name they may miss their peers or their data: ask the \
             host for `keepNamespaces: [{namespace}]` in its grant, or if the name does not matter, {declare}"
        )
    }
}

/// The name of a namespace, and the addresses that have it in them.
struct Name<'a> {
    namespace: &'a str,
    addresses: Vec<String>,
}

impl<'a> Name<'a> {
    fn of(spec: &WorkloadSpec, namespace: &'a str) -> Self {
        let addresses = spec.addresses_in(namespace);
        Self {
            namespace,
            addresses,
        }
    }

    /// Whether it is anywhere in the `spec` of an object.
    fn is_in(&self, value: &Json) -> bool {
        if let Some(text) = value.as_str() {
            return self.is_in_text(text);
        }
        let mut variables = value["env"].parts();
        let mut arguments = value["args"]
            .parts()
            .chain(value["command"].parts().skip(1));
        value["fieldPath"] == "metadata.namespace"
            || value["setHostnameAsFQDN"] == true
            || variables.any(|it| self.is_setting(it["name"].as_str(), it["value"].as_str()))
            || arguments.any(|it| it.as_str() == Some(self.namespace))
            || value.parts().any(|part| self.is_in(part))
    }

    fn is_in_settings(&self, manifest: &Manifest) -> bool {
        let is_secret = manifest.kind == "Secret";
        ["data", "stringData"].into_iter().any(|field| {
            let mut entries = manifest.object()[field].as_object().into_iter().flatten();
            entries.any(|(key, value)| {
                let written = value.as_str().unwrap_or_default();
                let decoded = (is_secret && field == "data")
                    .then(|| String::from_utf8(STANDARD.decode(written).ok()?).ok())
                    .flatten();
                let text = decoded.as_deref().unwrap_or(written);
                self.is_setting(Some(key), Some(text)) || self.is_in_text(text)
            })
        })
    }

    fn is_setting(&self, name: Option<&str>, value: Option<&str>) -> bool {
        let name = name.unwrap_or_default().to_uppercase();
        value == Some(self.namespace) && !UNRELATED_VARIABLES.iter().any(|end| name.ends_with(end))
    }

    fn is_in_text(&self, text: &str) -> bool {
        let sets_namespace = |line: &str| {
            let mut words = line.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
            words.any(|word| word == self.namespace) && line.to_lowercase().contains("namespace")
        };
        super::guest::has_address(text, &self.addresses)
            || text.contains(NAMESPACE_FILE)
            || FULL_HOST_NAME.iter().any(|command| text.contains(command))
            || text.lines().any(sets_namespace)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::workload::{Mode, PlacementRules, WorkloadSpec};

    /// The bound objects of a Deployment with this container and these annotations, beside a
    /// `ConfigMap` and a Service.
    fn bound(container: &Value, annotations: &Value) -> Vec<String> {
        let manifests = vec![
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "broker", "annotations": annotations},
                "spec": {"template": {"spec": {"containers": [container]}}},
            }),
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "peers"}, "data": {"list": "a\nnamespace: mq\n"}}),
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": {}}),
        ];
        let rules = PlacementRules::new(Mode::Single);
        let spec = WorkloadSpec::new(manifests, rules, &"mq".parse().unwrap()).unwrap();
        let found = spec.bound_to_namespace("mq").into_iter();
        found.map(|it| it.name.clone()).collect()
    }

    #[test]
    fn the_name_reaches_a_pod_as_text_or_by_the_downward_api() {
        let own = json!({"fieldRef": {"fieldPath": "metadata.namespace"}});
        for (container, object) in [
            (
                json!({"env": [{"name": "HERE", "valueFrom": own}]}),
                "broker",
            ),
            (json!({"env": [{"name": "SCOPE", "value": "mq"}]}), "broker"),
            (
                json!({"args": ["--peer=a-0.a.mq.svc.cluster.local:1"]}),
                "broker",
            ),
            (json!({"args": ["--database=db.mq:5432"]}), "broker"),
            (json!({"args": ["--namespace=mq"]}), "broker"),
            (
                json!({"command": ["sh", "-c", "serve $(hostname -f)"]}),
                "broker",
            ),
            (
                json!({"envFrom": [{"configMapRef": {"name": "peers"}}]}),
                "peers",
            ),
        ] {
            assert_eq!(bound(&container, &json!({})), [object], "{container}");
            let declared = json!({"hanse.dev/rename": "Harmless"});
            assert_eq!(bound(&container, &declared), [""; 0]);
        }
    }

    #[test]
    fn the_same_word_as_a_program_a_database_or_a_domain_binds_nothing() {
        let container = json!({
            "name": "mq", "image": "mq", "command": ["mq"], "args": ["--url=db.mq.example.com"],
            "env": [{"name": "POSTGRES_DB", "value": "mq"}],
        });
        assert_eq!(bound(&container, &json!({})), [""; 0]);
    }
}
