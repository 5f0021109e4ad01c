//! The longest termination grace period among the pods of a workload.

use crate::{
    json::Json,
    workload::{Manifest, Stop, WorkloadSpec},
};

/// The field of a pod's specification.
const FIELD: &str = "terminationGracePeriodSeconds";

/// Kubernetes' default grace period.
const DEFAULT_SECONDS: u32 = 30;

impl WorkloadSpec {
    /// The longest grace period of a pod of this workload at the end of a lease, in seconds; 0 if
    /// it runs none.
    #[must_use]
    pub fn grace_seconds(&self) -> u32 {
        if self.stops_hard() {
            return 0;
        }
        self.grace_seconds_of_pods()
    }

    /// The same for pods without a fence.
    #[doc(hidden)]
    #[must_use]
    pub fn grace_seconds_of_pods(&self) -> u32 {
        let manifests = self.manifests.iter();
        manifests.map(Manifest::grace_seconds).max().unwrap_or(0)
    }
}

impl Manifest {
    /// The longest grace period of its pods, in seconds; 0 if it runs none.
    pub(in crate::model::workload) fn grace_seconds(&self) -> u32 {
        if self.stop() == Ok(Some(Stop::Nothing)) {
            return 0;
        }
        let named = longest(self.object());
        if self.group_kind().is_custom() {
            // Its controller may run pods that it does not describe.
            return named.unwrap_or(0).max(DEFAULT_SECONDS);
        }
        named.unwrap_or(DEFAULT_SECONDS)
    }
}

/// The longest period that is named anywhere in an object. Only pods have this field, in whatever
/// they are nested.
fn longest(value: &Json) -> Option<u32> {
    let inner = value.parts().filter_map(longest).max();
    let own = value.get(FIELD).and_then(Json::as_u64);
    inner.max(own.map(|seconds| u32::try_from(seconds).unwrap_or(u32::MAX)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn grace(object: Value) -> u32 {
        Manifest::try_from(object).unwrap().grace_seconds()
    }

    fn manifest(api_version: &str, kind: &str, spec: &Value) -> Value {
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "x"}, "spec": spec})
    }

    #[test]
    fn a_pod_has_the_grace_period_it_names_or_that_of_kubernetes_wherever_it_is_nested() {
        let pod = json!({FIELD: 90});
        let template = json!({"template": {"spec": pod}});
        let cron_job = json!({"jobTemplate": {"spec": template}});
        assert_eq!(grace(manifest("v1", "Pod", &pod)), 90);
        assert_eq!(grace(manifest("apps/v1", "StatefulSet", &template)), 90);
        assert_eq!(grace(manifest("batch/v1", "CronJob", &cron_job)), 90);
        let short = json!({"template": {"spec": {FIELD: 2}}});
        assert_eq!(grace(manifest("apps/v1", "Deployment", &short)), 2);
        assert_eq!(grace(manifest("apps/v1", "Deployment", &json!({}))), 30);
    }

    #[test]
    fn a_custom_kind_has_at_least_the_default_and_what_runs_nothing_has_none() {
        let database = |seconds: u32| {
            manifest(
                "db.example.com/v1",
                "Database",
                &json!({"pods": [{FIELD: seconds}]}),
            )
        };
        assert_eq!(grace(database(2)), 30);
        assert_eq!(grace(database(90)), 90);
        let config = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}, "data": {"a": "b"}});
        assert_eq!(grace(config), 0);
    }
}
