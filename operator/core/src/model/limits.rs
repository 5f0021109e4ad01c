//! Fits the resources of Hanse's containers to the `LimitRanges` and the `ResourceQuotas` of a
//! namespace, and to the `QoS` class of their pod.

use serde_json::{Value, json};

use super::fields::{items, text};
use crate::{
    capacity::thousandths,
    workload::{GroupKind, has_pods_to_spare, pod_pointers},
};

/// Each pod of Hanse takes this part of a quota on limits, within the bounds of its [`Resource`].
const SHARES_OF_A_QUOTA: u64 = 8;

/// One MiB, in thousandths like all amounts here.
const MIB: u64 = 1_000 << 20;

struct Resource {
    name: &'static str,
    /// The limit of a fence or a guard that must have a limit.
    small: u64,
    /// The bounds of the limit that a pod of Hanse gets under a quota.
    least_share: u64,
    most_share: u64,
}

const RESOURCES: [Resource; 2] = [
    Resource {
        name: "cpu",
        small: 100,
        least_share: 250,
        most_share: 1_000,
    },
    Resource {
        name: "memory",
        small: 64 * MIB,
        least_share: 256 * MIB,
        most_share: 1_024 * MIB,
    },
];

/// The rules of a namespace for one resource.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Rules {
    container: Bounds,
    pod: Bounds,
    default_limit: Option<u64>,
    default_request: Option<u64>,
    /// The quota on the sum of all limits.
    quota: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Bounds {
    min: Option<u64>,
    max: Option<u64>,
    /// The highest ratio of a limit to its request.
    ratio: Option<u64>,
}

impl Bounds {
    fn and(self, other: Self) -> Self {
        Self {
            min: self.min.max(other.min),
            max: lowest(self.max, other.max),
            ratio: lowest(self.ratio, other.ratio),
        }
    }

    fn need_a_limit(self) -> bool {
        self.max.is_some() || self.ratio.is_some()
    }

    /// The nearest request and limit within these bounds.
    fn clamp(self, request: u64, limit: Option<u64>) -> (u64, Option<u64>) {
        let min = self.min.unwrap_or(0);
        let Some(limit) = limit.map(|it| it.min(self.max.unwrap_or(u64::MAX)).max(min)) else {
            return (request.max(min), None);
        };
        let by_ratio = self
            .ratio
            .map(|ratio| limit.saturating_mul(1_000).div_ceil(ratio.max(1)));
        (
            request.max(min).max(by_ratio.unwrap_or(0)).min(limit),
            Some(limit),
        )
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum QosClass {
    BestEffort,
    Burstable,
    Guaranteed,
}

/// The rules of a namespace for the CPU and the memory of containers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NamespaceLimits([Rules; 2]);

impl NamespaceLimits {
    /// Adds the rules of a `LimitRange` or a `ResourceQuota`. Another object has no such rules.
    pub fn add(&mut self, object: &Value) {
        for (rules, Resource { name, .. }) in self.0.iter_mut().zip(RESOURCES) {
            let quota = amount(&object["spec"]["hard"][format!("limits.{name}")]);
            rules.quota = lowest(rules.quota, quota);
            for range in items(object, "/spec/limits") {
                let of = |field: &str| amount(&range[field][name]);
                let bounds = Bounds {
                    min: of("min"),
                    max: of("max"),
                    ratio: of("maxLimitRequestRatio"),
                };
                if range["type"] == "Pod" {
                    rules.pod = rules.pod.and(bounds);
                } else if range["type"] == "Container" {
                    rules.container = rules.container.and(bounds);
                    // The API server fills the defaults of a stored range in this order.
                    let limit = of("default").or(bounds.max);
                    let request = of("defaultRequest").or(limit).or(bounds.min);
                    rules.default_limit = rules.default_limit.or(limit);
                    rules.default_request = rules.default_request.or(request);
                }
            }
        }
    }

    /// Whether a container without resources gets some.
    #[must_use]
    pub fn has_defaults(&self) -> bool {
        self.0.iter().any(|rules| rules.default_request.is_some())
    }

    /// Fits the containers that Hanse has added to the pods of an application's `object`.
    pub fn fit_additions(&self, object: &mut Value) {
        for pointer in pod_pointers(object) {
            let Some(pod) = object.pointer_mut(&pointer) else {
                continue;
            };
            let class = self.class_of(pod);
            for container in list_mut(pod, "initContainers").filter(|it| is_added(it)) {
                self.fit_addition(container, class);
            }
        }
    }

    /// Fits all containers of an `object` of Hanse's own, such as a mover.
    pub fn fit_whole(&self, object: &mut Value) {
        for pointer in pod_pointers(object) {
            let Some(pod) = object.pointer_mut(&pointer) else {
                continue;
            };
            for container in list_mut(pod, "containers") {
                self.fit_alone(container);
            }
        }
        self.fit_additions(object);
    }

    /// Fits the fence of a database whose containers all have these `resources`.
    pub(crate) fn fit_beside(&self, fence: &mut Value, resources: &Value) {
        let class = self.class_of(&json!({"containers": [{"resources": resources}]}));
        self.fit_addition(fence, class);
    }

    fn fit_addition(&self, container: &mut Value, class: QosClass) {
        if class == QosClass::BestEffort {
            container["resources"] = json!({});
            return;
        }
        for (rules, resource) in self.0.iter().zip(RESOURCES) {
            let (request, limit) = amounts(container, resource.name);
            let needs_limit = class == QosClass::Guaranteed
                || rules.quota.or(rules.default_limit).is_some()
                || rules.container.and(rules.pod).need_a_limit();
            let limit = limit.or_else(|| needs_limit.then_some(resource.small));
            let (request, limit) = rules.container.clamp(request.unwrap_or(0), limit);
            let request = limit
                .filter(|_| class == QosClass::Guaranteed)
                .unwrap_or(request);
            set_amounts(container, resource.name, request, limit);
        }
    }

    fn fit_alone(&self, container: &mut Value) {
        for (rules, resource) in self.0.iter().zip(RESOURCES) {
            let (request, own) = amounts(container, resource.name);
            let bounds = rules.container.and(rules.pod);
            let share = rules.quota.map(|quota| {
                (quota / SHARES_OF_A_QUOTA).clamp(resource.least_share, resource.most_share)
            });
            let required = bounds.need_a_limit().then_some(resource.most_share);
            let limit = lowest(own, share).or(rules.default_limit).or(required);
            let (request, limit) = bounds.clamp(request.unwrap_or(0), limit);
            set_amounts(container, resource.name, request, limit);
        }
    }

    /// The class that the pod would have without Hanse's containers.
    fn class_of(&self, pod: &Value) -> QosClass {
        // The resources of the whole pod decide its class, whatever its containers have.
        if pod["resources"]
            .as_object()
            .is_some_and(|it| !it.is_empty())
        {
            return QosClass::Burstable;
        }
        let own = items(pod, "/initContainers").filter(|it| !is_added(it));
        let (mut has_any, mut has_all) = (false, true);
        for container in own.chain(items(pod, "/containers")) {
            for (rules, resource) in self.0.iter().zip(RESOURCES) {
                let (request, limit) = amounts(container, resource.name);
                let request = request.or(limit).or(rules.default_request);
                let limit = limit.or(rules.default_limit);
                has_any |= request.max(limit) > Some(0);
                has_all &= limit > Some(0) && request == limit;
            }
        }
        match (has_any, has_all) {
            (false, _) => QosClass::BestEffort,
            (true, false) => QosClass::Burstable,
            (true, true) => QosClass::Guaranteed,
        }
    }
}

/// `wanted` with the resources that Hanse's containers have in the ready pods of `live`; `None` if
/// nothing is to be kept. Without this, an upgrade of Hanse or a new quota would restart the
/// application.
#[must_use]
pub fn with_running_resources(wanted: &Value, live: &Value) -> Option<Value> {
    let pointer = GroupKind::of(wanted).pod_pointer()?;
    let running = live.pointer(pointer).filter(|_| has_pods_to_spare(live))?;
    let (mut kept, mut differs) = (wanted.clone(), false);
    for container in
        list_mut(kept.pointer_mut(pointer)?, "initContainers").filter(|it| is_added(it))
    {
        let old = items(running, "/initContainers").find(|old| old["name"] == container["name"]);
        let is_other = |old: &&Value| {
            RESOURCES
                .iter()
                .any(|it| amounts(old, it.name) != amounts(container, it.name))
        };
        if let Some(old) = old.filter(is_other) {
            container["resources"] = old["resources"].clone();
            differs = true;
        }
    }
    differs.then_some(kept)
}

/// Whether an init container is a fence, a guard, or a part of a rehearsal.
fn is_added(container: &Value) -> bool {
    let name = text(container, "/name");
    crate::workload::is_fence(container)
        || ["hanse-data", "hanse-hosts", "hanse-isolation"].contains(&name)
}

fn list_mut<'a>(pod: &'a mut Value, list: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    pod.get_mut(list)
        .and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
}

fn lowest(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    one.into_iter().chain(other).min()
}

fn amount(quantity: &Value) -> Option<u64> {
    match quantity {
        Value::String(text) => thousandths(text),
        Value::Number(number) => thousandths(&number.to_string()),
        _ => None,
    }
}

/// A container's request and its limit.
fn amounts(container: &Value, resource: &str) -> (Option<u64>, Option<u64>) {
    let of = |field: &str| amount(&container["resources"][field][resource]);
    (of("requests"), of("limits"))
}

/// Writes only the amounts that change, because another spelling would be an edit of the template.
fn set_amounts(container: &mut Value, resource: &str, request: u64, limit: Option<u64>) {
    let (old_request, old_limit) = amounts(container, resource);
    let changes = [
        ("requests", old_request.or(Some(0)), Some(request)),
        ("limits", old_limit, limit),
    ];
    for (field, old, new) in changes {
        if let Some(new) = new.filter(|new| old != Some(*new)) {
            container["resources"][field][resource] = json!(quantity(resource, new));
        }
    }
}

fn quantity(resource: &str, amount: u64) -> String {
    match resource {
        "cpu" => format!("{amount}m"),
        _ if amount.is_multiple_of(MIB) => format!("{}Mi", amount / MIB),
        _ => amount.div_ceil(1_000).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resources([cpu, memory]: [&str; 2], limits: &Value) -> Value {
        json!({"requests": {"cpu": cpu, "memory": memory}, "limits": limits})
    }

    fn limits_of(specs: &[Value]) -> NamespaceLimits {
        let mut limits = NamespaceLimits::default();
        for spec in specs {
            limits.add(&json!({"spec": spec}));
        }
        limits
    }

    fn fenced(application: &Value) -> Value {
        let fence = json!({"name": "hanse-fence", "resources": resources(["5m", "16Mi"], &json!({"memory": "64Mi"}))});
        let pod = json!({"initContainers": [fence], "containers": [{"name": "app", "resources": application}]});
        json!({"apiVersion": "v1", "kind": "Pod", "spec": pod})
    }

    fn fence(specs: &[Value], application: &Value) -> Value {
        let (mut pod, limits) = (fenced(application), limits_of(specs));
        limits.fit_additions(&mut pod);
        let once = pod.clone();
        limits.fit_additions(&mut pod);
        assert_eq!(pod, once, "a second call of the webhook");
        assert_eq!(pod["spec"]["containers"][0]["resources"], *application);
        pod["spec"]["initContainers"][0]["resources"].take()
    }

    #[test]
    fn a_fence_keeps_the_class_of_its_pod() {
        let small = json!({"cpu": "100m", "memory": "64Mi"});
        let large = json!({"cpu": 2, "memory": "1Gi"});
        assert_eq!(fence(&[], &json!({})), json!({}));
        assert_eq!(
            fence(&[], &json!({"requests": large})),
            resources(["5m", "16Mi"], &json!({"memory": "64Mi"}))
        );
        assert_eq!(
            fence(&[], &json!({"limits": large})),
            resources(["100m", "64Mi"], &small)
        );
        let defaults = json!({"limits": [{"type": "Container", "default": large}]});
        assert_eq!(
            fence(&[defaults], &json!({})),
            resources(["100m", "64Mi"], &small)
        );
    }

    #[test]
    fn a_fence_satisfies_a_quota_on_limits_and_the_bounds_of_a_range() {
        let application = resources(
            ["200m", "200Mi"],
            &json!({"cpu": "400m", "memory": "400Mi"}),
        );
        let quota = json!({"hard": {"limits.cpu": "4"}});
        let small = json!({"cpu": "100m", "memory": "64Mi"});
        assert_eq!(
            fence(&[quota], &application),
            resources(["5m", "16Mi"], &small)
        );
        let range = json!({"limits": [{"type": "Container", "min": {"cpu": "20m", "memory": "128Mi"}, "maxLimitRequestRatio": {"cpu": "2"}}]});
        assert_eq!(
            fence(&[range], &application),
            resources(["50m", "128Mi"], &json!({"cpu": "100m", "memory": "128Mi"}))
        );
    }

    #[test]
    fn a_mover_takes_a_share_of_a_quota_and_stays_below_a_maximum() {
        let usual = resources(["100m", "64Mi"], &json!({"memory": "1Gi"}));
        let mover = |specs: &[Value]| {
            let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"resources": usual}]}});
            limits_of(specs).fit_whole(&mut pod);
            pod["spec"]["containers"][0]["resources"].take()
        };
        assert_eq!(mover(&[]), usual);
        let quota = json!({"hard": {"limits.cpu": "4", "limits.memory": "4Gi"}});
        assert_eq!(
            mover(&[quota])["limits"],
            json!({"cpu": "500m", "memory": "512Mi"})
        );
        let range =
            json!({"limits": [{"type": "Container", "max": {"cpu": "50m", "memory": "300M"}}]});
        assert_eq!(
            mover(&[range]),
            resources(
                ["50m", "64Mi"],
                &json!({"cpu": "50m", "memory": "300000000"})
            )
        );
    }

    #[test]
    fn ready_pods_keep_the_resources_of_their_fences() {
        let live = fenced(&json!({}));
        let mut wanted = live.clone();
        assert_eq!(with_running_resources(&wanted, &live), None);
        NamespaceLimits::default().fit_additions(&mut wanted);
        assert_eq!(with_running_resources(&wanted, &live), Some(live));
    }
}
