//! Gives the pods of a rehearsal the follower's namespace in the downward API and in their full
//! host names, as a failover would.

use serde_json::{Value, json};

use crate::{data::prepend, model::fields::items, workload::NAMESPACE_FILE};

/// The annotation from which a volume of the downward API reads the follower's namespace.
const NAMESPACE_ANNOTATION: &str = "hanse.dev/rehearsed-namespace";

/// The init container that writes `/etc/hosts`, and its volume.
pub(super) const HOSTS: &str = "hanse-hosts";

/// The file that this container writes.
pub(super) const HOSTS_FILE: &str = "/written/hosts";

/// Gives the pods of `template` the namespace `shown`. If they have a host name below a Service, as
/// `has_domain` says, the container `writer` writes [`HOSTS_FILE`]. The error says why that is
/// impossible.
pub(super) fn disguise(
    template: &mut Value,
    shown: &str,
    has_domain: bool,
    writer: Value,
) -> Result<(), String> {
    if template["spec"]["setHostnameAsFQDN"] == true {
        return Err(
            "sets `setHostnameAsFQDN`, so a rehearsal cannot give it the host name of a failover"
                .to_owned(),
        );
    }
    template["metadata"]["annotations"][NAMESPACE_ANNOTATION] = json!(shown);
    let pod = &mut template["spec"];
    redirect_downward_api(pod);
    if has_domain || pod["subdomain"].is_string() {
        write_hosts(pod, writer);
    }
    Ok(())
}

/// The kubelet leaves `/etc/hosts` alone in a container that mounts that path.
fn write_hosts(pod: &mut Value, mut writer: Value) {
    for list in ["initContainers", "containers"] {
        for container in pod
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            if items(container, "/volumeMounts").all(|mount| mount["mountPath"] != "/etc/hosts") {
                let mount = json!({"name": HOSTS, "mountPath": "/etc/hosts", "subPath": "hosts"});
                prepend(container, "volumeMounts", mount);
            }
        }
    }
    writer["volumeMounts"] = json!([{"name": HOSTS, "mountPath": "/written"}]);
    prepend(pod, "initContainers", writer);
    prepend(pod, "volumes", json!({"name": HOSTS, "emptyDir": {}}));
}

/// Refuses an object that reads its namespace from the file beside its account's token, which the
/// API server alone writes.
pub(super) fn check_namespace_file(object: &Value) -> Result<(), String> {
    if object.to_string().contains(NAMESPACE_FILE) {
        return Err("reads its namespace from the files of its account, where a rehearsal cannot put the name of a failover: run a drill".to_owned());
    }
    Ok(())
}

fn redirect_downward_api(value: &mut Value) {
    match value {
        Value::Object(fields)
            if fields
                .get("fieldPath")
                .is_some_and(|path| path == "metadata.namespace") =>
        {
            let path = format!("metadata.annotations['{NAMESPACE_ANNOTATION}']");
            fields.insert("fieldPath".to_owned(), json!(path));
        }
        Value::Object(fields) => fields.values_mut().for_each(redirect_downward_api),
        Value::Array(items) => items.iter_mut().for_each(redirect_downward_api),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
