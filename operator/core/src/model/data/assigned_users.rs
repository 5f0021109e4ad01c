//! Hanse's containers in a cluster whose admission gives each pod a user, as `OpenShift` does.
//!
//! Elsewhere a fence or a mover runs as root if the application names no user. Such a cluster
//! refuses root, and gives the same user to all containers of a namespace that name no user.

use serde_json::{Value, json};

use super::pod_patch::POD_PATCH;
use crate::{
    model::fields::{self, items},
    workload::{Versions, is_fence, pod_pointers},
};

/// The variable of a fence that names no user. The fence does not start if the cluster has assigned
/// no user either.
pub const ASSIGNED_USER_VARIABLE: &str = "HANSE_FENCE_ASSIGNED_USER";

const LISTS: [&str; 2] = ["initContainers", "containers"];

/// Whether a cluster that serves these API versions assigns users. The chart tests for the same API
/// version.
pub(crate) fn assigns_users(served: &Versions) -> bool {
    served.contains_key("security.openshift.io/v1")
}

/// Takes the user off each container of `image`, the operator's image, that has a user only because
/// the application names no user.
pub fn leave_users_to_cluster(object: &mut Value, image: &str) {
    for pointer in pod_pointers(object) {
        if let Some(pod) = object.pointer_mut(&pointer) {
            leave_users_in_pod(pod, image);
        }
    }
    // In such a cluster, CloudNativePG names no user for its own containers.
    let patch = fields::annotation(object, POD_PATCH);
    if let Some(mut operations) =
        patch.and_then(|text| serde_json::from_str::<Vec<Value>>(text).ok())
    {
        let added = operations
            .iter_mut()
            .filter_map(|operation| operation.get_mut("value"));
        added
            .filter(|value| value["image"] == image)
            .for_each(|container| set_user(container, None));
        object["metadata"]["annotations"][POD_PATCH] = json!(json!(operations).to_string());
    }
}

/// The same for the specification of a pod. If the admission has given the application its user
/// already, Hanse's containers get that user.
pub(crate) fn leave_users_in_pod(pod: &mut Value, image: &str) {
    if pod["containers"][0]["args"][0] == "save-database"
        && let Some(context) = pod["securityContext"].as_object_mut()
    {
        context
            .retain(|field, _| !["runAsUser", "runAsGroup", "fsGroup"].contains(&field.as_str()));
    }
    let of_pod = user_of(pod);
    let containers = items(pod, "/initContainers").chain(items(pod, "/containers"));
    let application = containers.filter(|container| container["image"] != image);
    let mut users: Vec<_> = application
        .map(|container| user_of(container).or(of_pod))
        .collect();
    users.dedup();
    let user = users.first().copied().unwrap_or(of_pod);
    if users.len() > 1 || user == Some(0) {
        return;
    }
    for list in LISTS {
        for container in pod
            .get_mut(list)
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            let has_default_user = user_of(container) == Some(0)
                || ["await-isolation", "alias-hosts", "alias-names"]
                    .iter()
                    .any(|it| container["args"][0] == *it);
            if container["image"] == image && has_default_user {
                set_user(container, user);
            }
        }
    }
}

/// Whether the fence in the pod patch of a `Cluster` names no user.
pub(super) fn leaves_database_user(cluster: &Value) -> bool {
    super::pod_patch::split(cluster).is_some_and(|(_, fence)| user_of(&fence).is_none())
}

fn user_of(holder: &Value) -> Option<u64> {
    holder["securityContext"]["runAsUser"].as_u64()
}

fn set_user(container: &mut Value, user: Option<u64>) {
    let Some(context) = container
        .get_mut("securityContext")
        .and_then(Value::as_object_mut)
    else {
        return;
    };
    context.insert("runAsNonRoot".to_owned(), json!(true));
    context.insert("capabilities".to_owned(), json!({"drop": ["ALL"]}));
    if let Some(user) = user {
        context.insert("runAsUser".to_owned(), json!(user));
    } else if context.remove("runAsUser").is_some()
        && is_fence(container)
        && let Some(variables) = container["env"].as_array_mut()
    {
        variables.push(json!({"name": ASSIGNED_USER_VARIABLE, "value": "true"}));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(name: &str, image: &str, user: Option<u64>) -> Value {
        let mut container = json!({"name": name, "image": image, "env": [], "securityContext": {"capabilities": {"add": ["KILL"]}}});
        if let Some(user) = user {
            container["securityContext"]["runAsUser"] = json!(user);
        }
        container
    }

    /// The root fence of a pod whose application has these users.
    fn fence_beside(users: &[Option<u64>]) -> Value {
        let application: Vec<_> = users
            .iter()
            .map(|user| container("web", "web:1", *user))
            .collect();
        let spec = json!({"initContainers": [container("hanse-fence", "hanse:1", Some(0))], "containers": application});
        let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": spec});
        leave_users_to_cluster(&mut pod, "hanse:1");
        assert_eq!(pod["spec"]["containers"], json!(application));
        pod["spec"]["initContainers"][0].take()
    }

    #[test]
    fn a_fence_names_no_user_if_the_application_names_no_user() {
        let fence = fence_beside(&[None, None]);
        assert_eq!(
            fence["securityContext"],
            json!({"runAsNonRoot": true, "capabilities": {"drop": ["ALL"]}})
        );
        assert_eq!(
            fence["env"],
            json!([{"name": ASSIGNED_USER_VARIABLE, "value": "true"}])
        );
    }

    #[test]
    fn a_fence_stays_root_unless_the_application_has_one_other_user() {
        assert_eq!(user_of(&fence_beside(&[Some(7), Some(7)])), Some(7));
        assert_eq!(user_of(&fence_beside(&[Some(0)])), Some(0));
        assert_eq!(user_of(&fence_beside(&[Some(7), None])), Some(0));
    }

    #[test]
    fn the_fence_of_a_database_names_no_user() {
        let mut cluster =
            json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {}});
        super::super::pod_patch::add_fence(
            &mut cluster,
            &container("hanse-fence", "hanse:1", Some(26)),
        );
        assert!(!leaves_database_user(&cluster));
        leave_users_to_cluster(&mut cluster, "hanse:1");
        assert!(leaves_database_user(&cluster));
    }
}
