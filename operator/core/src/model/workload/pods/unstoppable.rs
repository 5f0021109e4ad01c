//! Finds the containers that their fence may be unable to stop. On a node with `AppArmor`, a
//! process may signal only the processes of its own profile, and a privileged container has no
//! profile.

use serde_json::Value;

use crate::{
    model::fields::{self, items, text},
    workload::{Manifest, WorkloadSpec, pod_pointers},
};

/// The older way to give the container NAME a profile is this annotation, followed by NAME.
const PROFILE_ANNOTATION: &str = "container.apparmor.security.beta.kubernetes.io/";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Profile<'a> {
    RuntimeDefault,
    Unconfined,
    Localhost(&'a str),
}

impl<'a> Profile<'a> {
    /// The profile in the `securityContext` of a pod's specification or of a container.
    fn in_field(holder: &'a Value) -> Option<Self> {
        let profile = &holder["securityContext"]["appArmorProfile"];
        Some(match profile["type"].as_str()? {
            "Unconfined" => Self::Unconfined,
            "Localhost" => Self::Localhost(text(profile, "/localhostProfile")),
            _ => Self::RuntimeDefault,
        })
    }

    fn in_annotation(pod: &'a Value, container: &str) -> Option<Self> {
        let annotation = format!("{PROFILE_ANNOTATION}{container}");
        let profile = fields::annotation(pod, &annotation)?;
        Some(match profile.strip_prefix("localhost/") {
            Some(name) => Self::Localhost(name),
            None if profile == "unconfined" => Self::Unconfined,
            None => Self::RuntimeDefault,
        })
    }
}

/// The name of the first container in a pod, or in a template of pods, that has another profile
/// than its fence.
fn in_pod(pod: &Value) -> Option<&str> {
    let of_fence = Profile::in_field(&pod["spec"]).unwrap_or(Profile::RuntimeDefault);
    let mut containers = items(pod, "/spec/initContainers").chain(items(pod, "/spec/containers"));
    let found = containers.find(|container| {
        let profile = if container["securityContext"]["privileged"] == true {
            Some(Profile::Unconfined)
        } else {
            Profile::in_field(container)
                .or_else(|| Profile::in_annotation(pod, text(container, "/name")))
        };
        profile.is_some_and(|profile| profile != of_fence)
    });
    found.map(|container| text(container, "/name"))
}

/// The name of the first container in the pods of `object` that its fence may be unable to stop.
#[doc(hidden)]
#[must_use]
pub fn unstoppable_container(object: &Value) -> Option<&str> {
    pod_pointers(object)
        .iter()
        .find_map(|pointer| in_pod(object.pointer(pointer.strip_suffix("/spec")?)?))
}

impl WorkloadSpec {
    /// A warning about the first container that its fence may be unable to stop, in any member.
    #[doc(hidden)]
    #[must_use]
    pub fn unstoppable_warning(&self) -> Option<String> {
        if !self.has_fences() {
            return None;
        }
        let overridden = self.changed_by_overrides();
        let has_pods = |manifest: &&Manifest| !manifest.pod_pointers().is_empty();
        self.manifests.iter().chain(&overridden).filter(has_pods).find_map(|manifest| {
            let object = Value::from(manifest.object());
            let container = unstoppable_container(&object)?;
            Some(format!(
                "container '{container}' of {manifest} is privileged or has an AppArmor profile of its own, so its fence may be unable \
                 to stop it: a failover waits for the operators to stop it, also with `hardStop`"
            ))
        })
    }

    /// Turns `hardStop` off if a fence may be unable to stop a container. The fences stay.
    #[doc(hidden)]
    pub fn drop_unreliable_hard_stop(&mut self) {
        if self.stops_hard() && self.unstoppable_warning().is_some() {
            self.failover.hard_stop = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::{FencedBy, Mode, PlacementRules};

    fn deployment(of_pod: &Value, of_container: &Value, annotation: Option<&str>) -> Value {
        let annotations = json!({format!("{PROFILE_ANNOTATION}vpn"): annotation});
        let containers = json!([{"name": "web"}, {"name": "vpn", "securityContext": of_container}]);
        let template = json!({"metadata": {"annotations": annotations}, "spec": {"securityContext": of_pod, "containers": containers}});
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "shop"}, "spec": {"template": template}})
    }

    #[test]
    fn a_fence_stops_only_the_containers_of_its_own_profile() {
        let profile = |kind| json!({"appArmorProfile": {"type": kind}});
        let (none, privileged) = (json!({}), json!({"privileged": true}));
        for (of_pod, of_container, annotation, expected) in [
            (&none, &none, None, None),
            (&none, &profile("RuntimeDefault"), None, None),
            (&none, &none, Some("runtime/default"), None),
            (&profile("Unconfined"), &privileged, None, None),
            (&none, &privileged, None, Some("vpn")),
            (&none, &profile("Unconfined"), None, Some("vpn")),
            (&none, &none, Some("localhost/strict"), Some("vpn")),
            (
                &profile("Localhost"),
                &profile("RuntimeDefault"),
                None,
                Some("vpn"),
            ),
        ] {
            let object = deployment(of_pod, of_container, annotation);
            assert_eq!(unstoppable_container(&object), expected, "{object}");
        }
    }

    #[test]
    fn a_privileged_container_costs_the_hard_stop_also_in_an_override() {
        let stops_hard = |of_container: Value, overrides: Value| {
            let object = deployment(&json!({}), &of_container, None);
            let rules = PlacementRules::new(Mode::Single);
            let mut spec =
                WorkloadSpec::new(vec![object], rules, &"shop".parse().unwrap()).unwrap();
            spec.overrides = serde_json::from_value(overrides).unwrap();
            (spec.failover.fencing, spec.failover.hard_stop) = (FencedBy::Sidecar, true);
            spec.drop_unreliable_hard_stop();
            assert!(spec.has_fences());
            spec.stops_hard()
        };
        let path = "/spec/template/spec/containers/1/securityContext/privileged";
        let privileging = json!([{"patch": [{"op": "add", "path": path, "value": true}]}]);
        assert!(stops_hard(json!({}), json!([])));
        assert!(!stops_hard(json!({"privileged": true}), json!([])));
        assert!(!stops_hard(json!({}), privileging));
    }
}
