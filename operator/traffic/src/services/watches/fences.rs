//! Finds the fences in a watched pod.

use hanse_core::{
    failsafe::relay::LocalFence,
    id::WorkloadKey,
    workload::{FENCE_POD_VARIABLE, fence_name},
};
use serde::{Deserialize, Deserializer};

use super::PodAddress;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct SecurityContext {
    run_as_user: Option<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct Fence {
    workload: WorkloadKey,
    user: Option<u64>,
}

/// The init containers that are fences with a name.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Fence>, D::Error> {
    #[derive(Default, Deserialize)]
    #[serde(default, rename_all = "camelCase")]
    struct Container {
        env: Vec<Variable>,
        security_context: SecurityContext,
    }
    #[derive(Deserialize)]
    struct Variable {
        name: String,
        value: Option<String>,
    }
    let as_fence = |container: Container| {
        let variable = |name| container.env.iter().find(|variable| variable.name == name);
        variable(FENCE_POD_VARIABLE)?;
        Some(Fence {
            workload: variable("HANSE_FENCE_WORKLOAD")?
                .value
                .as_ref()?
                .parse()
                .ok()?,
            user: container.security_context.run_as_user,
        })
    };
    let containers = Vec::<Container>::deserialize(deserializer)?;
    Ok(containers.into_iter().filter_map(as_fence).collect())
}

impl PodAddress {
    /// Its fences, each with its workload.
    pub(in crate::services) fn fences(&self) -> impl Iterator<Item = (WorkloadKey, LocalFence)> {
        let uid = self.metadata.uid.as_deref().unwrap_or_default();
        let group = self.group();
        self.spec.fences.iter().map(move |fence| {
            let user = fence
                .user
                .or(self.spec.security_context.run_as_user)
                .unwrap_or(0);
            let local = LocalFence {
                name: fence_name(uid, user),
                group: group.map(|group| fence_name(group, user)),
            };
            (fence.workload.clone(), local)
        })
    }

    /// The name of its Deployment, or else its own name; `None` for a pod that is meant to end.
    fn group(&self) -> Option<&str> {
        let metadata = &self.metadata;
        let ends = self
            .spec
            .restart_policy
            .as_ref()
            .is_some_and(|policy| policy != "Always");
        if ends || metadata.deletion_timestamp.is_some() {
            return None;
        }
        let hash = metadata
            .labels
            .as_ref()
            .and_then(|labels| labels.get("pod-template-hash"));
        let prefix = metadata.generate_name.as_deref().zip(hash);
        let deployment = prefix.and_then(|(prefix, hash)| prefix.strip_suffix(&format!("{hash}-")));
        deployment.or(metadata.name.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The name and the group of the only fence in a pod.
    fn fence(metadata: &Value, restart_policy: &str) -> (String, Option<String>) {
        let env = json!([
            {"name": "HANSE_FENCE_WORKLOAD", "value": "acme/shop/web"},
            {"name": FENCE_POD_VARIABLE, "valueFrom": {}},
        ]);
        let spec = json!({
            "restartPolicy": restart_policy,
            "securityContext": {"runAsUser": 33},
            "initContainers": [{"name": "migrate"}, {"env": env}],
        });
        let pod: PodAddress =
            serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap();
        let [(workload, fence)] = pod.fences().collect::<Vec<_>>().try_into().unwrap();
        assert_eq!(workload.to_string(), "acme/shop/web");
        (fence.name, fence.group)
    }

    #[test]
    fn replicas_of_a_deployment_share_a_group_and_pods_that_end_have_none() {
        let mut replica = json!({
            "uid": "a1", "name": "web-5d8-x", "generateName": "web-5d8-",
            "labels": {"pod-template-hash": "5d8"},
        });
        let shard = json!({"uid": "b2", "name": "db-0", "generateName": "db-"});
        assert_eq!(
            fence(&replica, "Always"),
            ("a1.33".into(), Some("web-.33".into()))
        );
        assert_eq!(fence(&shard, "Always").1, Some("db-0.33".into()));
        assert_eq!(fence(&shard, "Never").1, None);
        replica["deletionTimestamp"] = "2027-01-01T00:00:00Z".into();
        assert_eq!(fence(&replica, "Always").1, None);
    }
}
