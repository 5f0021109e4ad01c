//! The Secret with which fences, guards and movers pull the operator's image in the namespace of a
//! workload.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Map, Value, json};

use super::{
    driver::{object_at, object_name},
    pod_patch,
};
use crate::{
    id::WorkloadKey,
    model::fields::{items, text},
    workload::pod_pointers,
};

pub(super) const FIELD: &str = "imagePullSecrets";

/// The key of a pull Secret, and the key of its older type.
const CONFIG: &str = ".dockerconfigjson";
const OLD_CONFIG: &str = ".dockercfg";

/// The logins to registries. It has no `Debug`, so that no log shows them.
#[doc(hidden)]
#[derive(Default)]
pub struct RegistryLogins(Map<String, Value>);

impl RegistryLogins {
    /// Adds the logins in a pull `secret`. The first login to each registry stays.
    pub fn add(&mut self, secret: &Value) {
        let parse = |key: &str| {
            let bytes = STANDARD.decode(secret["data"][key].as_str()?).ok()?;
            serde_json::from_slice::<Value>(&bytes).ok()
        };
        let logins = parse(CONFIG).and_then(|config| config.get("auths").cloned());
        if let Some(Value::Object(logins)) = logins.or_else(|| parse(OLD_CONFIG)) {
            for (registry, login) in logins {
                self.0.entry(registry).or_insert(login);
            }
        }
    }

    /// The pull Secret of `workload`.
    #[must_use]
    pub fn secret(&self, workload: &WorkloadKey) -> Value {
        let config = STANDARD.encode(json!({"auths": self.0}).to_string());
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": reference(workload),
            "type": "kubernetes.io/dockerconfigjson", "data": {CONFIG: config},
        })
    }
}

/// The item of `imagePullSecrets` for the pull Secret of `workload`.
pub(super) fn reference(workload: &WorkloadKey) -> Value {
    json!({"name": format!("{}-pull", object_name(workload))})
}

/// Whether a Secret of this name is the pull Secret of any workload. Its logins belong to one
/// cluster.
pub(crate) fn is_pull_secret(name: &str) -> bool {
    name.starts_with("hanse-data-") && name.ends_with("-pull")
}

/// Adds `item` to the `imagePullSecrets` of `holder`, unless that list has it.
fn append(holder: &mut Value, item: &Value) {
    match &mut holder[FIELD] {
        Value::Array(list) if list.contains(item) => {}
        Value::Array(list) => list.push(item.clone()),
        absent => *absent = json!([item]),
    }
}

/// Gives the pull Secret to the `spec` of a `Cluster`, or of a pod that already has the pull
/// Secrets of its account.
pub(crate) fn name_pull_secret(spec: &mut Value, workload: &WorkloadKey) {
    append(spec, &reference(workload));
}

/// The pointers to the specifications of those pods of `object` that have a container of `image`.
fn pods_with(object: &Value, image: &str) -> Vec<String> {
    let has_image = |pod: &Value| {
        let mut containers = items(pod, "/initContainers").chain(items(pod, "/containers"));
        containers.any(|container| container["image"] == image)
    };
    let mut pointers = pod_pointers(object);
    pointers.retain(|pointer| object.pointer(pointer).is_some_and(has_image));
    pointers
}

/// The account whose pull Secrets the API server would give to `pod`; `None` if the pod lists its
/// own.
fn account_of(pod: &Value) -> Option<&str> {
    let name = [
        text(pod, "/serviceAccountName"),
        text(pod, "/serviceAccount"),
        "default",
    ];
    let lists_own = items(pod, "/imagePullSecrets").next().is_some();
    name.into_iter().find(|name| !name.is_empty() && !lists_own)
}

/// The names of the `ServiceAccounts` that [`add_pull_secret`] needs.
#[doc(hidden)]
#[must_use]
pub fn pulling_accounts(object: &Value, image: &str) -> BTreeSet<String> {
    let pointers = pods_with(object, image);
    let accounts = pointers
        .iter()
        .filter_map(|pointer| account_of(object.pointer(pointer)?));
    accounts.map(str::to_owned).collect()
}

/// Gives the pull Secret of `workload` to each pod of `object` that runs `image`. The API server
/// gives a pod the pull Secrets of its account only if the pod lists none, so such a pod also gets
/// the items that `of_accounts` has for its account.
#[doc(hidden)]
pub fn add_pull_secret(
    object: &mut Value,
    workload: &WorkloadKey,
    image: &str,
    of_accounts: &BTreeMap<String, Vec<Value>>,
) {
    for pointer in pods_with(object, image) {
        let Some(pod) = object.pointer_mut(&pointer) else {
            continue;
        };
        let inherited = account_of(pod).and_then(|account| of_accounts.get(account));
        for item in inherited.into_iter().flatten() {
            append(pod, item);
        }
        name_pull_secret(pod, workload);
    }
    if pod_patch::split(object).is_some() {
        name_pull_secret(object_at(object, &["spec"]), workload);
    }
}

/// Whether two versions of an object give their pods the same pull Secrets.
#[doc(hidden)]
#[must_use]
pub fn has_same_pull_secrets(one: &Value, other: &Value) -> bool {
    let mut lists = pod_pointers(one)
        .into_iter()
        .chain(["/spec".to_owned()])
        .map(|spec| format!("{spec}/{FIELD}"));
    lists.all(|list| items(one, &list).eq(items(other, &list)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key() -> WorkloadKey {
        "acme/shop/wiki".parse().unwrap()
    }

    #[test]
    fn the_logins_of_both_types_of_secrets_are_merged() {
        let secret =
            |key: &str, config: Value| json!({"data": {key: STANDARD.encode(config.to_string())}});
        let mut logins = RegistryLogins::default();
        logins.add(&secret(
            CONFIG,
            json!({"auths": {"a.example": {"auth": "1"}}}),
        ));
        logins.add(&secret(
            OLD_CONFIG,
            json!({"a.example": {"auth": "2"}, "b.example": {"auth": "3"}}),
        ));
        logins.add(&secret(CONFIG, json!("no configuration")));
        let merged = json!({"auths": {"a.example": {"auth": "1"}, "b.example": {"auth": "3"}}});
        assert_eq!(
            logins.secret(&key())["data"],
            secret(CONFIG, merged)["data"]
        );
    }

    #[test]
    fn a_pod_with_the_image_gets_the_secret_and_keeps_the_secrets_that_it_would_have() {
        let of_accounts =
            BTreeMap::from([("default".to_owned(), vec![json!({"name": "of-account"})])]);
        let secrets = |image: &str, own: Value| {
            let spec = json!({"initContainers": [{"image": image}], FIELD: own});
            let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": spec});
            for _ in 0..2 {
                add_pull_secret(&mut pod, &key(), "hanse:1", &of_accounts);
            }
            pod["spec"][FIELD].take()
        };
        assert_eq!(secrets("wiki:1", Value::Null), Value::Null);
        assert_eq!(
            secrets("hanse:1", Value::Null),
            json!([{"name": "of-account"}, reference(&key())])
        );
        assert_eq!(
            secrets("hanse:1", json!([{"name": "own"}])),
            json!([{"name": "own"}, reference(&key())])
        );
    }

    #[test]
    fn a_database_has_the_secret_until_it_is_plain_again() {
        let mut cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "spec": {FIELD: [{"name": "own"}]}});
        pod_patch::add_fence(&mut cluster, &json!({"name": "hanse-fence"}));
        add_pull_secret(&mut cluster, &key(), "hanse:1", &BTreeMap::new());
        assert_eq!(
            cluster["spec"][FIELD],
            json!([{"name": "own"}, reference(&key())])
        );
        let patch = crate::data::plain_patch(&cluster, &key()).unwrap();
        assert_eq!(patch["spec"][FIELD], json!([{"name": "own"}]));
    }
}
