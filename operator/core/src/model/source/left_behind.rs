//! The objects of an application that no capture takes.

use serde_json::Value;

use super::KINDS;
use crate::{
    model::fields::items,
    workload::{GroupKind, Source},
};

/// The kinds that belong to a namespace or to a moment, even if a selector matches their objects. A
/// Job has done its work.
const INCIDENTAL: [(&str, &str); 9] = [
    ("", "Event"),
    ("", "LimitRange"),
    ("", "Pod"),
    ("", "ResourceQuota"),
    ("apps", "ReplicaSet"),
    ("batch", "Job"),
    ("discovery.k8s.io", "EndpointSlice"),
    ("events.k8s.io", "Event"),
    ("snapshot.storage.k8s.io", "VolumeSnapshot"),
];

/// Whether a capture leaves the objects of this kind alone, although the operator may apply them.
#[must_use]
pub fn is_incidental(group: &str, kind: &str) -> bool {
    group == "hanse.dev" || INCIDENTAL.contains(&(group, kind))
}

/// [`stays_behind_beside`] the kinds of a capture below level 5.
#[must_use]
pub fn stays_behind(object: &Value, namespace: &str) -> bool {
    let of = GroupKind::of(object);
    stays_behind_beside(
        object,
        namespace,
        KINDS.iter().any(|(group, _, kind)| of.is(group, kind)),
    )
}

/// Whether the other members need an object that a chart has rendered for `namespace`, and do not
/// get it.
#[must_use]
pub fn stays_behind_beside(object: &Value, namespace: &str, is_kind_taken: bool) -> bool {
    let of = GroupKind::of(object);
    let own = object["metadata"]["namespace"].as_str();
    let is_taken = is_kind_taken && own.is_none_or(|own| own.is_empty() || own == namespace);
    !is_taken
        && !of.is("batch", "Job")
        && of.group != "hanse.dev"
        && object["metadata"]["name"].is_string()
}

impl Source {
    /// The same for a live object that matches the label selector. The claim of a custom object
    /// reveals a database of any kind.
    #[must_use]
    pub fn leaves_behind(&self, object: &Value, namespace: &str) -> bool {
        if object["kind"] == "PersistentVolumeClaim" {
            let mut owners = items(object, "/metadata/ownerReferences");
            return owners.any(|owner| {
                owner["controller"] == true && GroupKind::of(owner).group.contains('.')
            });
        }
        let of = GroupKind::of(object);
        self.selects(object)
            && stays_behind(object, namespace)
            && !is_incidental(&of.group, &of.kind)
            && of.kind != "RoleBinding"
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
