//! Preserves the fields in which a manifest has a placeholder that another controller fills: CA
//! bundles, empty keys of a Secret, pull secrets. Pure.

use hanse_core::fields;
use hanse_crds::names;
use serde_json::{Value, json};

use super::{
    id::ObjectId,
    owned::{is_applied, is_taken_over},
};

/// Whether `object` has a field that another controller may fill.
pub(crate) fn has_placeholder(id: &ObjectId, object: &Value) -> bool {
    !placeholders(id, object).is_empty() || has_pull_secrets(id, object)
}

/// Changes `object` so that applying it keeps the values that were injected into `live`, which is
/// null if the object does not exist.
pub(crate) fn keep(id: &ObjectId, object: &mut Value, live: &Value) {
    for Placeholder {
        parent,
        name,
        field,
    } in placeholders(id, object)
    {
        if is_taken_over(live, &field)
            && let Some(Value::Object(fields)) = object.pointer_mut(&parent)
        {
            fields.remove(&name);
        }
    }
    if has_pull_secrets(id, object) {
        keep_pull_secrets(object, live);
    }
}

/// Whether a conflict is only about the pull secrets, which [`keep`] has merged.
pub(crate) fn is_merged(id: &ObjectId, conflict: &str) -> bool {
    id.is("", "ServiceAccount")
        && conflict
            .split("; ")
            .all(|field| field.starts_with("imagePullSecrets "))
}

struct Placeholder {
    /// The JSON pointer of the JSON object that contains the field.
    parent: String,
    name: String,
    /// The field's JSON pointer in `FieldsV1`.
    field: String,
}

fn placeholders(id: &ObjectId, object: &Value) -> Vec<Placeholder> {
    let at = |parent: &str, name: &str| Placeholder {
        parent: parent.to_owned(),
        name: name.to_owned(),
        field: format!("{parent}/{name}").replace('/', "/f:"),
    };
    let mut found = match (id.group.as_str(), id.kind.as_str()) {
        ("apiextensions.k8s.io", _) => {
            vec![at("/spec/conversion/webhook/clientConfig", "caBundle")]
        }
        ("apiregistration.k8s.io", _) => vec![
            at("/spec", "caBundle"),
            at("/spec", "insecureSkipTLSVerify"),
        ],
        ("admissionregistration.k8s.io", _) => {
            let webhooks = fields::items(object, "/webhooks").enumerate();
            webhooks
                .map(|(index, webhook)| Placeholder {
                    field: format!(
                        "/f:webhooks/k:{}/f:clientConfig/f:caBundle",
                        json!({"name": webhook["name"]})
                    ),
                    ..at(&format!("/webhooks/{index}/clientConfig"), "caBundle")
                })
                .collect()
        }
        // `CloudNativePG` renews the certificate of its CA in each cluster.
        ("", "Secret")
            if id.name.ends_with("-ca")
                && object["data"]["ca.key"]
                    .as_str()
                    .is_some_and(|key| !key.is_empty()) =>
        {
            vec![at("/data", "ca.crt")]
        }
        ("", "Secret" | "ConfigMap") => {
            let data = object["data"].as_object().into_iter().flatten();
            data.filter(|(_, value)| *value == "")
                .map(|(key, _)| at("/data", key))
                .collect()
        }
        _ => Vec::new(),
    };
    found.retain(|field| {
        object
            .pointer(&field.parent)
            .is_some_and(|parent| parent.get(&field.name).is_some())
    });
    found
}

fn has_pull_secrets(id: &ObjectId, object: &Value) -> bool {
    id.is("", "ServiceAccount") && object["imagePullSecrets"].is_array()
}

/// `imagePullSecrets` is an atomic list, so it is applied together with the injected names. An
/// annotation distinguishes them from names that were removed from the manifest.
fn keep_pull_secrets(account: &mut Value, live: &Value) {
    let names_in = |account: &Value| -> Vec<String> {
        let secrets = fields::items(account, "/imagePullSecrets");
        secrets
            .filter_map(|entry| Some(entry["name"].as_str()?.to_owned()))
            .collect()
    };
    let own = names_in(account);
    let mut injected = names_in(live);
    match fields::annotation(live, names::PULL_SECRETS_ANNOTATION) {
        Some(applied) => injected.retain(|name| applied.split(',').all(|own| own != name)),
        None if is_applied(live, "/f:imagePullSecrets") => injected.clear(),
        None => {}
    }
    injected.retain(|name| !own.contains(name));
    account["imagePullSecrets"] = own
        .iter()
        .chain(&injected)
        .map(|name| json!({"name": name}))
        .collect();
    account["metadata"]["annotations"][names::PULL_SECRETS_ANNOTATION] = json!(own.join(","));
}
