//! The fencing of a `Single` copy, and the sidecar that a host adds to its pods ([`crate::fence`]).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{
    fields,
    id::{PublicKey, WorkloadKey},
    workload::{GroupKind, Manifest, Mode, SpecError, Stop, WorkloadSpec},
};

/// The name of the container in a pod.
const CONTAINER: &str = "hanse-fence";

/// The variable in which a fence gets the UID of its pod. A fence without it is of a release that
/// takes no extension.
pub const FENCE_POD_VARIABLE: &str = "HANSE_FENCE_POD";

/// The variable of an application's fence. Such a fence starts its pod only in the primary, whereas
/// the fence of a database also starts it in a follower. The chart's hold has the same name.
#[doc(hidden)]
pub const FENCE_WAITS_VARIABLE: &str = "HANSE_FENCE_WAITS";

/// The variable with the port at which a fence answers its readiness probe.
#[doc(hidden)]
pub const FENCE_PORT_VARIABLE: &str = "HANSE_FENCE_PORT";

/// The timeout of the startup probe of a fence that waits, in seconds.
#[doc(hidden)]
pub const FENCE_WAITS_SECONDS: u64 = 30;

const READINESS_PORT: u16 = 7449;

const ROOT: u64 = 0;

/// The annotation of a pod whose fences pause it for each copy of its volumes.
pub(crate) const PAUSED_ANNOTATION: &str = "hanse.dev/paused-for-copies";

/// The volume of such a pod in which the mover asks for a pause.
pub(crate) const STORE_VOLUME: &str = "hanse-data";

/// The component that stops a `Single` copy when its member's lease ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FencedBy {
    /// The operator of its member, through the API server.
    #[default]
    Operator,
    /// A container beside it too, which needs neither.
    Sidecar,
}

/// The image and the settings of a member's fences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceImage {
    /// The image of the operator.
    pub image: String,
    /// Where the member's operators are reached from pods: `HOST:PORT`, several with commas.
    pub ask: String,
}

impl WorkloadSpec {
    /// Whether its pods have a fence of their own.
    #[must_use]
    pub fn has_fences(&self) -> bool {
        self.failover.fencing == FencedBy::Sidecar
    }

    /// Whether these fences kill at the end of the lease.
    #[must_use]
    pub fn stops_hard(&self) -> bool {
        self.has_fences() && self.failover.hard_stop
    }

    /// Whether no object but the data driver's object can have pods.
    pub(crate) fn runs_only_its_database(&self) -> bool {
        let mut manifests = self.manifests.iter();
        manifests.all(|manifest| {
            self.is_driven(manifest) || manifest.group_kind().stop() == Some(Stop::Nothing)
        })
    }

    /// A promise that cannot be kept is refused.
    pub(in crate::model::workload) fn check_fencing(&self) -> Result<(), SpecError> {
        if !self.has_fences() {
            return Ok(());
        }
        if self.placement.mode != Mode::Single {
            return Err(SpecError::FencedWithoutNeed);
        }
        let mut manifests = self.manifests.iter().filter(|it| !self.is_driven(it));
        let unfenced = manifests.find_map(|manifest| {
            Some((manifest, manifest.unfenced(self.knows_kind_of(manifest))?))
        });
        unfenced.map_or(Ok(()), |(manifest, why)| {
            let object = manifest.to_string();
            Err(SpecError::Unfenced { object, why })
        })
    }
}

impl Manifest {
    /// Why its pods cannot have a fence; `None` if they can, or if it has none.
    fn unfenced(&self, is_kind_known: bool) -> Option<&'static str> {
        if self.stop().ok().flatten() == Some(Stop::Nothing) {
            return None;
        }
        let has_templates =
            self.group_kind().pod_pointer().is_some() || self.pod_specs().count() > 0;
        if !is_kind_known || !has_templates {
            return Some("is of a kind whose pods are not known");
        }
        let shares_processes = self.pod_specs().any(|pod| pod["hostPID"] == true);
        shares_processes.then_some("sets `hostPID`: it would end the processes of the whole node")
    }

    /// Whether the fence of its pods would have to run as root.
    pub(in crate::model::workload) fn needs_root_fence(&self) -> bool {
        let runs_as_root = |pod: Value| {
            pod.as_object()
                .is_some_and(|pod| fence_users(pod).contains(&ROOT))
        };
        self.stop().ok().flatten() != Some(Stop::Nothing)
            && self.pod_specs().map(Value::from).any(runs_as_root)
    }

    /// Adds a fence to the pods that `object` describes, which is this manifest as it is in a host.
    pub fn add_fence(
        &self,
        object: &mut Value,
        fence: &FenceImage,
        member: &PublicKey,
        workload: &WorkloadKey,
    ) {
        self.add_fence_with_grace(object, fence, member, workload, u32::MAX);
    }

    /// Adds the fence, with a grace period of at most `most_grace` seconds.
    pub fn add_fence_with_grace(
        &self,
        object: &mut Value,
        fence: &FenceImage,
        member: &PublicKey,
        workload: &WorkloadKey,
        most_grace: u32,
    ) {
        if self.stop().ok().flatten() == Some(Stop::Nothing) {
            return;
        }
        let grace = self.grace_seconds().min(most_grace);
        for pointer in self.pod_pointers() {
            let is_paused = is_paused(object, &pointer);
            let Some(pod) = object.pointer_mut(&pointer).and_then(Value::as_object_mut) else {
                continue;
            };
            add_fences(pod, fence, member, workload, grace, is_paused);
        }
    }
}

/// Gives the specification of a pod a fence for each of its users, whose processes get `grace`
/// seconds to end.
pub(crate) fn add_fences(
    pod: &mut Map<String, Value>,
    fence: &FenceImage,
    member: &PublicKey,
    workload: &WorkloadKey,
    grace: u32,
    is_paused: bool,
) {
    let containers = pod.get("initContainers").and_then(Value::as_array);
    let containers = containers.cloned().unwrap_or_default();
    let guard = containers.iter().find(|it| it["name"] == STORE_VOLUME);
    let store = guard.map_or_else(
        || json!(STORE_VOLUME),
        |guard| guard["volumeMounts"][0]["name"].clone(),
    );
    let mut first = Vec::new();
    for user in fence_users(pod) {
        let mut of_user = fence_container(fence, member, workload, grace, user);
        add_variable(&mut of_user, FENCE_WAITS_VARIABLE, "true");
        of_user["startupProbe"]["timeoutSeconds"] = json!(FENCE_WAITS_SECONDS);
        if !first.is_empty() {
            of_user["name"] = json!(format!("{CONTAINER}-{user}"));
        } else if has_free_port(pod) {
            add_readiness_probe(&mut of_user);
        }
        if is_paused {
            mount_store(&mut of_user, &store);
        }
        first.push(of_user);
    }
    first.extend(containers);
    pod.insert("shareProcessNamespace".into(), json!(true));
    pod.insert("initContainers".into(), Value::Array(first));
}

/// Whether the mover pauses the pods of `object`, whose specification is at `pointer`.
pub(crate) fn is_paused(object: &Value, pointer: &str) -> bool {
    let template = object.pointer(pointer.strip_suffix("/spec").unwrap_or_default());
    template.is_some_and(|pod| fields::annotation(pod, PAUSED_ANNOTATION) == Some("true"))
}

fn mount_store(fence: &mut Value, volume: &Value) {
    fence["volumeMounts"] = json!([{"name": volume, "mountPath": "/store", "readOnly": true}]);
    add_variable(fence, "HANSE_FENCE_STORE", "/store");
}

fn add_variable(fence: &mut Value, name: &str, value: &str) {
    if let Some(variables) = fence["env"].as_array_mut() {
        variables.push(json!({"name": name, "value": value}));
    }
}

fn has_free_port(pod: &Map<String, Value>) -> bool {
    let lists = ["initContainers", "containers"].into_iter();
    let containers = lists.filter_map(|list| pod.get(list)).flat_map(items);
    let mut ports = containers.flat_map(|container| items(&container["ports"]));
    pod.get("hostNetwork") != Some(&Value::Bool(true))
        && ports.all(|port| port["containerPort"] != READINESS_PORT)
}

/// Lets the fence take its pod out of all Services before a planned stop. The kernel answers the
/// probe, so a fence that lacks CPU stays ready.
fn add_readiness_probe(fence: &mut Value) {
    add_variable(fence, FENCE_PORT_VARIABLE, &READINESS_PORT.to_string());
    fence["readinessProbe"] = json!({
        "tcpSocket": {"port": READINESS_PORT}, "periodSeconds": 1, "timeoutSeconds": 3, "failureThreshold": 2,
    });
}

/// Whether the fence of `pod` makes it unready when an operator asks for that.
#[doc(hidden)]
#[must_use]
pub fn can_leave_services(pod: &Value) -> bool {
    fences(&pod["spec"]).any(|fence| fence["readinessProbe"].is_object())
}

/// The fence for the processes of `user`. They get `grace` seconds to end.
pub(crate) fn fence_container(
    fence: &FenceImage,
    member: &PublicKey,
    workload: &WorkloadKey,
    grace: u32,
    user: u64,
) -> Value {
    let environment = [
        ("HANSE_FENCE_ASK", fence.ask.clone()),
        ("HANSE_FENCE_KEY", member.to_string()),
        ("HANSE_FENCE_WORKLOAD", workload.to_string()),
        ("HANSE_FENCE_GRACE", format!("{grace}s")),
    ];
    let mut environment = environment
        .map(|(name, value)| json!({"name": name, "value": value}))
        .to_vec();
    let uid = json!({"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.uid"}});
    environment.push(json!({"name": FENCE_POD_VARIABLE, "valueFrom": uid}));
    json!({
        "name": CONTAINER,
        "securityContext": security(user),
        "image": fence.image,
        "args": ["fence"],
        "env": environment,
        // It starts before the others and runs as long as they do.
        "restartPolicy": "Always",
        // The others start only once it is known that they may.
        "startupProbe": {
            "exec": {"command": ["/usr/local/bin/hanse-operator", "fence", "--once"]},
            "periodSeconds": 1, "timeoutSeconds": 3, "failureThreshold": 60,
        },
        "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
    })
}

/// The strategic merge patch that takes the fence off the pods that `object` describes; `None` if
/// they have none. Pods of an object that stays without its workload would be ended by it.
#[must_use]
pub fn without_fence(object: &Value) -> Option<Value> {
    let pointer = GroupKind::of(object).pod_pointer()?;
    let deletions: Vec<_> = fences(object.pointer(pointer)?)
        .map(|fence| json!({"name": fence["name"], "$patch": "delete"}))
        .collect();
    if deletions.is_empty() {
        return None;
    }
    let pod = json!({"initContainers": deletions});
    let mut fields: Vec<_> = pointer.split('/').skip(1).collect();
    fields.reverse();
    Some(
        fields
            .into_iter()
            .fold(pod, |inner, field| json!({ field: inner })),
    )
}

/// `wanted` with the fences that the pods of `live` have; `None` if these are up to date or must
/// not be kept.
///
/// The fences name the operator's image, so without this every operator upgrade would restart the
/// application. A fence is not kept if no pod is ready, if it names other operators or another
/// workload, or if a manager other than `manager` has edited it.
#[must_use]
pub fn with_running_fences(wanted: &Value, live: &Value, manager: &str) -> Option<Value> {
    let pointer = GroupKind::of(wanted).pod_pointer()?;
    let running: Vec<_> = fences(live.pointer(pointer)?).collect();
    let current: Vec<_> = fences(wanted.pointer(pointer)?).collect();
    let (old, new) = (running.first()?, current.first()?);
    let is_current =
        running.len() == current.len() && old["image"] == new["image"] && old["env"] == new["env"];
    let is_edited = items(&live["metadata"]["managedFields"]).any(|entry| {
        entry["manager"] != manager && entry["fieldsV1"].to_string().contains(CONTAINER)
    });
    if is_current || is_edited || !has_pods_to_spare(live) || !stands_in_for(old, new) {
        return None;
    }
    let mut kept = wanted.clone();
    let containers = kept.pointer_mut(pointer)?["initContainers"].as_array_mut()?;
    containers.retain(|container| !is_fence(container));
    containers.splice(..0, running.into_iter().cloned());
    Some(kept)
}

/// Whether two versions of an object make the same pods.
#[must_use]
pub fn has_same_pods(one: &Value, other: &Value) -> bool {
    let Some(spec) = GroupKind::of(one).pod_pointer() else {
        return true;
    };
    let template = spec
        .strip_suffix("/spec")
        .filter(|parent| !parent.is_empty())
        .unwrap_or(spec);
    one.pointer(template) == other.pointer(template)
}

/// Whether a new fence would do harm. Where no pod is ready, the old fence may be the cause. The
/// pods of a Job cannot change.
pub(crate) fn has_pods_to_spare(live: &Value) -> bool {
    let status = &live["status"];
    let ready = status["readyReplicas"]
        .as_u64()
        .or_else(|| status["numberReady"].as_u64());
    ready > Some(0) || live["kind"] == "Job" || live["kind"] == "Pod"
}

/// Whether the fence `old` does the job of the fence `new`.
pub(crate) fn stands_in_for(old: &Value, new: &Value) -> bool {
    terms(old).eq(terms(new)) && !addresses(old).is_disjoint(&addresses(new))
}

/// The name of the fence for the processes of `user` in the pod with this UID.
#[must_use]
pub fn fence_name(pod: &str, user: u64) -> String {
    format!("{pod}.{user}")
}

/// The name of each fence of `workload` that runs in `pod`; `None` for a fence that gives no name.
#[must_use]
pub fn running_fences(pod: &Value, workload: &WorkloadKey) -> Vec<Option<String>> {
    let (workload, uid) = (
        workload.to_string(),
        pod["metadata"]["uid"].as_str().unwrap_or_default(),
    );
    let mut names = Vec::new();
    for fence in fences(&pod["spec"]) {
        let variable = |name: &str| items(&fence["env"]).find(|variable| variable["name"] == name);
        let runs = items(&pod["status"]["initContainerStatuses"]).any(|status| {
            status["name"] == fence["name"] && status["state"]["running"].is_object()
        });
        if runs
            && variable("HANSE_FENCE_WORKLOAD")
                .is_some_and(|variable| variable["value"] == workload)
        {
            let user = fence["securityContext"]["runAsUser"]
                .as_u64()
                .or_else(|| pod["spec"]["securityContext"]["runAsUser"].as_u64())
                .unwrap_or(ROOT);
            names.push(variable(FENCE_POD_VARIABLE).map(|_| fence_name(uid, user)));
        }
    }
    names
}

/// The addresses at which a fence asks the operators.
fn addresses(fence: &Value) -> BTreeSet<&str> {
    let lists = items(&fence["env"]).filter(|variable| variable["name"] == "HANSE_FENCE_ASK");
    lists
        .filter_map(|variable| variable["value"].as_str())
        .flat_map(|list| list.split(','))
        .collect()
}

/// The settings of a fence that an upgrade does not change.
fn terms(fence: &Value) -> impl Iterator<Item = &Value> {
    let changing = [
        "HANSE_FENCE_ASK",
        FENCE_POD_VARIABLE,
        FENCE_WAITS_VARIABLE,
        FENCE_PORT_VARIABLE,
    ];
    items(&fence["env"])
        .filter(move |variable| changing.iter().all(|name| variable["name"] != *name))
}

fn fences(pod: &Value) -> impl Iterator<Item = &Value> {
    items(&pod["initContainers"]).filter(|container| is_fence(container))
}

pub(crate) fn is_fence(container: &Value) -> bool {
    let name = container["name"].as_str().unwrap_or_default();
    name == CONTAINER
        || name
            .rsplit_once('-')
            .is_some_and(|(prefix, user)| prefix == CONTAINER && user.parse::<u64>().is_ok())
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The users that each need a fence: a process may signal the processes of its own user. Root
/// alone, if a container runs as root or its image decides. Init containers count: some run as long
/// as the others, and a migration must end too.
pub(crate) fn fence_users(pod: &Map<String, Value>) -> BTreeSet<u64> {
    let of_pod = pod
        .get("securityContext")
        .and_then(|it| it["runAsUser"].as_u64());
    let lists = ["initContainers", "containers"].into_iter();
    let containers = lists.filter_map(|list| pod.get(list)).flat_map(items);
    let users: BTreeSet<_> = containers
        .map(|it| {
            it["securityContext"]["runAsUser"]
                .as_u64()
                .or(of_pod)
                .unwrap_or(ROOT)
        })
        .collect();
    if users.is_empty() || users.contains(&ROOT) {
        [ROOT].into()
    } else {
        users
    }
}

/// The security context of a fence. Only that of root breaks the pod security level `Restricted`.
fn security(user: u64) -> Value {
    let capabilities = if user == ROOT {
        json!({"drop": ["ALL"], "add": ["KILL"]})
    } else {
        json!({"drop": ["ALL"]})
    };
    json!({
        "runAsUser": user, "runAsNonRoot": user != ROOT, "capabilities": capabilities,
        "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "seccompProfile": {"type": "RuntimeDefault"},
    })
}

#[cfg(test)]
mod tests;
