//! The objects of an application that no capture takes.

use serde_json::Value;

use super::KINDS;
use crate::{
    model::fields::items,
    workload::{GroupKind, Source},
};

/// The kinds that belong to a namespace or to a moment, even if a selector matches their objects.
const INCIDENTAL: [&str; 7] = [
    "EndpointSlice",
    "Event",
    "LimitRange",
    "Pod",
    "ResourceQuota",
    "RoleBinding",
    "VolumeSnapshot",
];

/// Whether the other members need an object that a chart has rendered for `namespace`, and do not get it. A Job has done its work.
#[must_use]
pub fn stays_behind(object: &Value, namespace: &str) -> bool {
    let of = GroupKind::of(object);
    let own = object["metadata"]["namespace"].as_str();
    let is_taken = KINDS.iter().any(|(group, _, kind)| of.is(group, kind))
        && own.is_none_or(|own| own.is_empty() || own == namespace);
    !is_taken
        && !of.is("batch", "Job")
        && of.group != "hanse.dev"
        && object["metadata"]["name"].is_string()
}

impl Source {
    /// The same for a live object that matches the label selector. The claim of a custom object reveals a database of any kind.
    #[must_use]
    pub fn leaves_behind(&self, object: &Value, namespace: &str) -> bool {
        if object["kind"] == "PersistentVolumeClaim" {
            let mut owners = items(object, "/metadata/ownerReferences");
            return owners.any(|owner| {
                owner["controller"] == true && GroupKind::of(owner).group.contains('.')
            });
        }
        self.selects(object)
            && stays_behind(object, namespace)
            && INCIDENTAL.iter().all(|kind| object["kind"] != *kind)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(api_version: &str, kind: &str) -> Value {
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "blog"}})
    }

    #[test]
    fn other_kinds_other_namespaces_and_the_claims_of_operators_stay_behind() {
        let mut elsewhere = object("v1", "ConfigMap");
        elsewhere["metadata"]["namespace"] = json!("monitoring");
        let rendered = [
            object("batch/v1", "CronJob"),
            elsewhere,
            object("v1", "ConfigMap"),
            object("batch/v1", "Job"),
            Value::Null,
        ];
        assert_eq!(
            rendered.map(|object| stays_behind(&object, "blog")),
            [true, true, false, false, false]
        );

        let source: Source = serde_json::from_value(json!({"member": "riga"})).unwrap();
        let claims = [
            ("postgresql.cnpg.io/v1", "Cluster"),
            ("apps/v1", "StatefulSet"),
        ]
        .map(|(version, kind)| {
            let mut claim = object("v1", "PersistentVolumeClaim");
            claim["metadata"]["ownerReferences"] =
                json!([{"apiVersion": version, "kind": kind, "controller": true}]);
            source.leaves_behind(&claim, "blog")
        });
        assert_eq!(claims, [true, false]);
    }
}
