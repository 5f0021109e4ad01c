//! A workload in the cluster of another owner: the fields that no grant allows, and the references
//! to its renamed namespace.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;

use super::{Manifest, SpecError, WorkloadSpec};
use crate::json::Json;

impl WorkloadSpec {
    /// Checks that it asks for nothing that would take something from others in the cluster. To be
    /// called with the overrides for that cluster.
    pub fn check_as_guest(&self) -> Result<(), SpecError> {
        let mut manifests = self.manifests.iter();
        let wrong = manifests.find_map(|manifest| Some((manifest, objection(manifest)?)));
        wrong.map_or(Ok(()), |(manifest, (field, why))| {
            let object = manifest.to_string();
            Err(SpecError::NotAsGuest { object, field, why })
        })
    }
}

/// The field that an object may not have, and why.
fn objection(manifest: &Manifest) -> Option<(&'static str, &'static str)> {
    let kind = manifest.group_kind();
    let of = |pointer: &str| manifest.object().pointer(pointer);
    let addresses = of("/spec/externalIPs").and_then(Json::as_array);
    if kind.group.is_empty() && kind.kind == "Service" && addresses.is_some_and(|it| !it.is_empty())
    {
        let why = "its nodes would send it what is meant for these addresses";
        return Some(("spec.externalIPs", why));
    }
    let is_limit = matches!(
        (kind.group.as_str(), kind.kind.as_str()),
        ("", "ResourceQuota" | "LimitRange") | ("networking.k8s.io", "NetworkPolicy")
    );
    if is_limit && manifest.name == "hanse-guest" {
        let why = "the host's limits have this name; choose another name";
        return Some(("metadata.name: hanse-guest", why));
    }
    manifest.guest_pods().into_iter().find_map(pod_objection)
}

fn pod_objection(pod: &Json) -> Option<(&'static str, &'static str)> {
    if pod["nodeName"]
        .as_str()
        .is_some_and(|name| !name.is_empty())
    {
        let why = "it bypasses the scheduler and the taints of the node; use `nodeSelector`";
        return Some(("nodeName", why));
    }
    if pod["tolerations"].parts().any(tolerates_control_plane) {
        let why = "they admit its pods to control plane nodes; tolerate only other taints, each by its key";
        return Some(("tolerations", why));
    }
    let class = pod["priorityClassName"].as_str()?;
    let why = "such pods push out those of the cluster itself";
    class
        .starts_with("system-")
        .then_some(("priorityClassName", why))
}

fn tolerates_control_plane(toleration: &Json) -> bool {
    let text = |field: &str| toleration[field].as_str().unwrap_or_default();
    match text("key").strip_prefix("node-role.kubernetes.io/") {
        Some(role) => ["control-plane", "controlplane", "master", "etcd"].contains(&role),
        // Without a key it matches every taint of its effect.
        None => text("key").is_empty() && ["", "NoSchedule"].contains(&text("effect")),
    }
}

impl Manifest {
    /// The pod specifications that a host checks. An unknown kind is taken to have its template
    /// where a Deployment does. Of a known custom kind every nested object counts, because some of
    /// these kinds patch their pods outside the templates.
    pub(crate) fn guest_pods(&self) -> Vec<&Json> {
        let kind = self.group_kind();
        if !kind.has_nested_pods() {
            let pointer = kind.pod_pointer().unwrap_or("/spec/template/spec");
            return self.object().pointer(pointer).into_iter().collect();
        }
        let (mut nested, mut unvisited) = (Vec::new(), vec![&self.object()["spec"]]);
        while let Some(value) = unvisited.pop() {
            unvisited.extend(value.parts());
            nested.extend(value.as_object().map(|_| value));
        }
        nested
    }
}

impl WorkloadSpec {
    /// The objects with a Service address that has `namespace` in it.
    #[must_use]
    pub fn with_addresses_in(&self, namespace: &str) -> Vec<&Manifest> {
        let addresses = self.addresses_in(namespace);
        self.manifests
            .iter()
            .filter(|it| has_address_in(it.object(), &addresses, it.kind == "Secret"))
            .collect()
    }

    /// The parts of Service addresses that have `namespace` in them.
    pub(super) fn addresses_in(&self, namespace: &str) -> Vec<String> {
        let services = self.manifests.iter().filter(|it| it.kind == "Service");
        let short = services.map(|it| format!("{}.{namespace}", it.name));
        short.chain([format!(".{namespace}.svc")]).collect()
    }
}

fn has_address_in(value: &Json, addresses: &[String], is_secret: bool) -> bool {
    let Some(text) = value.as_str() else {
        return value
            .parts()
            .any(|part| has_address_in(part, addresses, is_secret));
    };
    let decoded = is_secret
        .then(|| String::from_utf8(STANDARD.decode(text).ok()?).ok())
        .flatten();
    has_address(decoded.as_deref().unwrap_or(text), addresses)
}

pub(super) fn has_address(text: &str, addresses: &[String]) -> bool {
    // `web.shop.example.com` is no Service address.
    let ends_host = |rest: &str| {
        rest.starts_with(".cluster")
            || !rest.starts_with(|next: char| next.is_ascii_alphanumeric() || "-.".contains(next))
    };
    addresses
        .iter()
        .any(|address| text.split(address.as_str()).skip(1).any(ends_host))
}

/// Moves the subjects of a binding that are accounts of namespace `old` into namespace `new`.
pub fn rename_subjects(binding: &mut Value, old: &str, new: &str) {
    for subject in binding
        .get_mut("subjects")
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
    {
        let name = subject["name"].as_str().unwrap_or_default().to_owned();
        if subject["kind"] == "ServiceAccount" && subject["namespace"] == old {
            subject["namespace"] = new.into();
        } else if name == format!("system:serviceaccounts:{old}") {
            subject["name"] = format!("system:serviceaccounts:{new}").into();
        } else if let Some(account) = name.strip_prefix(&format!("system:serviceaccount:{old}:")) {
            subject["name"] = format!("system:serviceaccount:{new}:{account}").into();
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn answer(api_version: &str, kind: &str, spec: &Value) -> String {
        let manifest = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "web"}, "spec": spec});
        let rules = PlacementRules::new(Mode::Divided);
        let spec = WorkloadSpec::new(vec![manifest], rules, &"shop".parse().unwrap()).unwrap();
        let answer = spec.check_as_guest();
        answer.map_or_else(|error| error.to_string(), |()| "may run".to_owned())
    }

    #[test]
    fn a_guest_stays_off_the_control_plane() {
        let tolerating = |toleration| json!({"tolerations": [toleration]});
        for (pod, words) in [
            (json!({"nodeName": "a"}), "`nodeName`"),
            (tolerating(json!({"operator": "Exists"})), "`tolerations`"),
            (
                tolerating(json!({"key": "node-role.kubernetes.io/control-plane"})),
                "`tolerations`",
            ),
            (
                tolerating(json!({"key": "gpu", "operator": "Exists"})),
                "may run",
            ),
        ] {
            let answer = answer("apps/v1", "Deployment", &json!({"template": {"spec": pod}}));
            assert!(answer.contains(words), "{answer}");
        }
    }

    #[test]
    fn a_guest_does_not_replace_the_quota_of_its_host() {
        let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "hanse-guest"}});
        assert!(objection(&Manifest::try_from(quota).unwrap()).is_some());
    }

    #[test]
    fn a_guest_takes_neither_addresses_nor_the_place_of_system_pods() {
        assert_eq!(
            answer("v1", "Service", &json!({"externalIPs": ["192.0.2.1"]})),
            "manifest Service 'web' must not set `spec.externalIPs` in the cluster of another owner: its nodes would send it what is meant \
             for these addresses"
        );
        let of_class = |class| json!({"template": {"spec": {"priorityClassName": class}}});
        assert_eq!(
            answer("apps/v1", "Deployment", &of_class("system-node-critical")),
            "manifest Deployment 'web' must not set `priorityClassName` in the cluster of another owner: such pods push out those of the \
             cluster itself"
        );
        for (api_version, kind, spec) in [
            ("v1", "Service", json!({"externalIPs": []})),
            ("apps/v1", "Deployment", of_class("batch")),
        ] {
            assert_eq!(answer(api_version, kind, &spec), "may run");
        }
    }
}
