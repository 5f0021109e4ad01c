//! A member's capacity after further placements.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use super::{Capacity, PodDemand, Resources, Shape, resources::amount};

/// A member's reported capacity, less the placements since that report.
///
/// Pods fill one node after another, and nodes with special resources last. The cluster's scheduler
/// may spread them instead. Then pods of another size may have less room than this says, until the
/// next report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Room {
    shapes: Vec<Shape>,
    /// Whether it has nodes for all pods.
    elastic: bool,
    /// The rest of the quotas in each namespace.
    quotas: BTreeMap<String, Resources>,
    /// The namespace of the pods that are asked about; its quota counts for them.
    namespace: Option<String>,
}

/// The namespace that a workload has in a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostNamespace {
    /// Its name.
    pub name: String,
    /// The quota with which it is made, where the member reports none for it yet; nothing if there
    /// is to be none.
    pub quota: Resources,
}

impl Room {
    /// A member's reported capacity, less its pending pods.
    #[must_use]
    pub fn of(capacity: &Capacity) -> Self {
        let mut shapes = capacity.shapes.clone();
        shapes.sort_by_key(|shape| shape.free.len());
        let mut room = Self {
            shapes,
            elastic: capacity.elastic,
            quotas: capacity.quotas.clone(),
            namespace: None,
        };
        for (pod, count) in &capacity.waiting {
            room.take(pod, *count);
        }
        room
    }

    /// Whether it matters of which namespace pods are.
    #[must_use]
    pub fn has_quotas(&self) -> bool {
        !self.quotas.is_empty()
    }

    /// For the pods of one namespace; `None` where it does not matter.
    #[must_use]
    pub fn within(&self, namespace: Option<HostNamespace>) -> Cow<'_, Self> {
        if namespace.is_none() {
            return Cow::Borrowed(self);
        }
        let mut room = self.clone();
        room.enter(namespace);
        Cow::Owned(room)
    }

    /// From now on the pods are of one namespace; `None` where it does not matter.
    pub fn enter(&mut self, namespace: Option<HostNamespace>) {
        self.namespace = namespace.map(|HostNamespace { name, quota }| {
            if quota.len() > 0 {
                self.quotas.entry(name.clone()).or_insert(quota);
            }
            name
        });
    }

    /// The selected namespace, with the rest of its quota.
    fn quota(&self) -> Option<(&String, &Resources)> {
        self.quotas.get_key_value(self.namespace.as_ref()?)
    }

    /// With more nodes.
    #[must_use]
    pub fn with(mut self, shapes: impl IntoIterator<Item = Shape>) -> Self {
        if !(self.elastic && self.shapes.is_empty()) {
            self.shapes.extend(shapes);
        }
        self
    }

    /// A device of `pod` that no node of this elastic member can have.
    pub(crate) fn missing_device<'a>(&self, pod: &'a PodDemand) -> Option<&'a str> {
        if !self.elastic || self.shapes.is_empty() {
            return None;
        }
        let mut devices = pod.resources.devices();
        devices.find(|device| !self.shapes.iter().any(|shape| shape.free.has(device)))
    }

    /// The room once other pods have ended; `None` if no node has the kinds of resources that one
    /// of `pods` asks for.
    pub(crate) fn after_waiting<'a>(
        &self,
        mut pods: impl Iterator<Item = &'a PodDemand>,
    ) -> Option<Self> {
        let suits = |shape: &Shape, pod: &PodDemand| {
            shape.tolerates(pod) && pod.resources.iter().all(|(name, _)| shape.free.has(name))
        };
        let has_nodes = pods.all(|pod| self.shapes.iter().any(|shape| suits(shape, pod)));
        has_nodes.then(|| Self {
            elastic: true,
            ..self.clone()
        })
    }

    /// How many more of these pods fit.
    #[must_use]
    pub fn holds(&self, pod: &PodDemand) -> u32 {
        let quota = self.quota();
        let allowed = quota.map_or(u32::MAX, |(_, left)| left.allows(&pod.resources));
        if self.elastic {
            return self.missing_device(pod).map_or(allowed, |_| 0);
        }
        let shapes = self.shapes.iter();
        let held = shapes.fold(0, |sum: u32, shape| sum.saturating_add(shape.holds(pod)));
        held.min(allowed)
    }

    /// Places `count` of these pods, as far as they fit. Returns how many do not.
    pub fn take(&mut self, pod: &PodDemand, count: u32) -> u32 {
        let fits = self.holds(pod).min(count);
        let quota = self.namespace.as_ref();
        if let Some(left) = quota.and_then(|name| self.quotas.get_mut(name)) {
            *left = std::mem::take(left).minus(&pod.resources, fits);
        }
        if !self.elastic {
            let (mut open, mut shapes) = (fits, Vec::with_capacity(self.shapes.len() + 2));
            for shape in self.shapes.drain(..) {
                let taken = shape.holds(pod).min(open);
                open -= taken;
                shape.fill(pod, taken, &mut shapes);
            }
            self.shapes = shapes;
        }
        count - fits
    }

    /// The report of a member with this room, of which everything that is placed by now is part.
    #[must_use]
    pub fn into_capacity(self) -> Capacity {
        Capacity {
            covers: u64::MAX,
            shapes: self.shapes,
            elastic: self.elastic,
            quotas: self.quotas,
            waiting: Vec::new(),
            images: BTreeSet::new(),
        }
    }

    /// Why its quota allows no such pod, as a phrase after "it has no room:"; `None` if it allows a
    /// pod.
    #[must_use]
    pub fn quota_objection(&self, pod: &PodDemand) -> Option<String> {
        let (namespace, left) = self.quota()?;
        let mut asked = pod.resources.iter();
        let (name, asked) =
            asked.find(|(name, asked)| left.has(name) && left.get(name) < *asked)?;
        Some(format!(
            "a pod asks for {name} {}, and the quota of its namespace '{namespace}' leaves {}",
            amount(name, asked),
            amount(name, left.get(name))
        ))
    }

    /// Why no such pod fits, as a phrase after "it has no room:".
    #[must_use]
    pub fn objection(&self, pod: &PodDemand) -> String {
        let tolerated: Vec<_> = self.shapes.iter().filter(|it| it.tolerates(pod)).collect();
        if self.shapes.is_empty() {
            return "none of its nodes is ready".to_owned();
        }
        if tolerated.is_empty() {
            return "its pods tolerate the taints of none of its nodes".to_owned();
        }
        let most = |name: &str| tolerated.iter().map(|shape| shape.free.get(name)).max();
        let short = pod.resources.iter().find_map(|(name, asked)| {
            let most = most(name).unwrap_or(0);
            (most < asked).then_some((name, asked, most))
        });
        match short {
            Some((name, asked, most)) => format!(
                "a pod asks for {name} {}, and no node has more than {} left",
                amount(name, asked),
                amount(name, most)
            ),
            None => format!("no node has {} left at once", pod.resources),
        }
    }
}

impl Shape {
    fn tolerates(&self, pod: &PodDemand) -> bool {
        let mut taints = self.taints.iter();
        taints.all(|taint| pod.tolerations.iter().any(|it| it.tolerates(taint)))
    }

    fn holds(&self, pod: &PodDemand) -> u32 {
        if !self.tolerates(pod) {
            return 0;
        }
        self.free.holds(&pod.resources).saturating_mul(self.nodes)
    }

    /// Adds to `shapes` the nodes that remain after placing up to `count` such pods.
    fn fill(self, pod: &PodDemand, count: u32, shapes: &mut Vec<Self>) {
        if count == 0 {
            self.join(shapes);
            return;
        }
        let each = self.free.holds(&pod.resources).max(1);
        let (full, rest) = (count / each, count % each);
        let partial = u32::from(rest > 0);
        let untouched = self.nodes.saturating_sub(full + partial);
        for (nodes, pods) in [(full, each), (partial, rest), (untouched, 0)] {
            let free = self.free.clone().minus(&pod.resources, pods);
            let taints = self.taints.clone();
            let part = Self {
                nodes,
                free,
                taints,
            };
            part.join(shapes);
        }
    }

    /// Adds it to `shapes`; to the last one if that is equal, so that nodes that fill up one by one
    /// stay one shape.
    fn join(self, shapes: &mut Vec<Self>) {
        match shapes.last_mut() {
            _ if self.nodes == 0 => {}
            Some(last) if last.free == self.free && last.taints == self.taints => {
                last.nodes = last.nodes.saturating_add(self.nodes);
            }
            Some(_) | None => shapes.push(self),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::capacity::Resources;

    fn shape(nodes: u32, free: &serde_json::Value, taint: Option<&str>) -> Shape {
        let taints = taint.map(|key| json!({"key": key, "effect": "NoSchedule"}));
        let taints: Vec<_> = taints.into_iter().collect();
        Shape {
            nodes,
            free: Resources::of(free),
            taints: serde_json::from_value(json!(taints)).unwrap(),
        }
    }

    fn pod(requests: &serde_json::Value) -> PodDemand {
        PodDemand::of(&json!({"containers": [{"resources": {"requests": requests}}]}))
    }

    fn room(shapes: Vec<Shape>) -> Room {
        Room::of(&Capacity {
            shapes,
            ..Capacity::default()
        })
    }

    #[test]
    fn pods_fit_into_nodes_and_not_into_sums() {
        let halves = room(vec![shape(10, &json!({"cpu": "500m", "pods": 100}), None)]);
        assert_eq!(halves.holds(&pod(&json!({"cpu": "1"}))), 0);
        assert_eq!(halves.holds(&pod(&json!({"cpu": "200m"}))), 20);
        assert_eq!(
            halves.objection(&pod(&json!({"cpu": "1"}))),
            "a pod asks for cpu 1, and no node has more than 500m left"
        );
    }

    #[test]
    fn what_is_placed_is_gone_for_others_also_of_another_size() {
        let mut room = room(vec![shape(
            2,
            &json!({"cpu": "4", "memory": "8Gi", "pods": 10}),
            None,
        )]);
        let (large, small) = (pod(&json!({"cpu": "3"})), pod(&json!({"cpu": "1"})));
        assert_eq!((room.holds(&large), room.holds(&small)), (2, 8));
        assert_eq!(room.take(&small, 2), 0);
        assert_eq!((room.holds(&large), room.holds(&small)), (1, 6));
        assert_eq!(room.take(&large, 2), 1);
        assert_eq!((room.holds(&large), room.holds(&small)), (0, 3));
    }

    #[test]
    fn nodes_that_fill_up_one_by_one_stay_one_shape() {
        let mut room = room(vec![shape(100, &json!({"cpu": "4", "pods": 10}), None)]);
        let pod = pod(&json!({"cpu": "1"}));
        for _ in 0..250 {
            assert_eq!(room.take(&pod, 1), 0);
        }
        let nodes: Vec<_> = room.shapes.iter().map(|shape| shape.nodes).collect();
        assert_eq!(nodes, [62, 1, 37]);
        assert_eq!(room.holds(&pod), 150);
    }

    #[test]
    fn nodes_with_taints_and_special_resources_are_for_those_that_ask_for_them() {
        let gpus = json!({"cpu": "8", "pods": 10, "nvidia.com/gpu": 4});
        let mut room = room(vec![
            shape(1, &gpus, Some("gpu")),
            shape(1, &json!({"cpu": "2", "pods": 10}), None),
        ]);
        let mut train = pod(&json!({"cpu": "1", "nvidia.com/gpu": 2}));
        assert_eq!(room.holds(&train), 0);
        assert_eq!(
            room.objection(&train),
            "a pod asks for nvidia.com/gpu 2, and no node has more than 0 left"
        );
        train.tolerations = serde_json::from_value(json!([{"key": "gpu"}])).unwrap();
        assert_eq!(room.holds(&train), 2);
        assert_eq!(room.take(&pod(&json!({"cpu": "1"})), 3), 1);
        assert_eq!(room.holds(&train), 2);
        assert_eq!(
            Room::default().objection(&train),
            "none of its nodes is ready"
        );
    }

    #[test]
    fn a_pod_tolerates_the_taint_of_a_device_that_it_requests() {
        let gpus = json!({"cpu": "8", "pods": 10, "nvidia.com/gpu": 4});
        let room = room(vec![shape(1, &gpus, Some("nvidia.com/gpu"))]);
        assert_eq!(room.holds(&pod(&json!({"nvidia.com/gpu": 1}))), 4);
        assert_eq!(room.holds(&pod(&json!({"cpu": 1, "nvidia.com/gpu": 0}))), 0);
    }

    #[test]
    fn an_elastic_member_has_only_the_devices_that_it_lists() {
        let holds = |listed: Option<&str>, requests| {
            let shapes = Vec::from_iter(listed.map(|name| Shape::on_demand(&[name.to_owned()])));
            let capacity = Capacity {
                shapes,
                elastic: true,
                ..Capacity::default()
            };
            Room::of(&capacity).holds(&pod(&requests))
        };
        let gpus = || json!({"cpu": 9, "nvidia.com/gpu": 8});
        assert_eq!(holds(None, gpus()), u32::MAX);
        assert_eq!(holds(Some("nvidia.com/gpu"), gpus()), u32::MAX);
        assert_eq!(holds(Some("cpu"), gpus()), 0);
        assert_eq!(holds(Some("cpu"), json!({"memory": "1Ti"})), u32::MAX);
    }

    #[test]
    fn a_quota_limits_the_pods_of_its_namespace_also_where_nodes_are_added_on_demand() {
        for elastic in [false, true] {
            let quota = Resources::of(&json!({"cpu": "3", "pods": 5}));
            let room = Room::of(&Capacity {
                shapes: vec![shape(
                    9,
                    &json!({"cpu": "4", "memory": "8Gi", "pods": 10}),
                    None,
                )],
                elastic,
                quotas: [("acme--shop".to_owned(), quota)].into(),
                ..Capacity::default()
            });
            let pod = pod(&json!({"cpu": "1", "memory": "1Gi"}));
            let of = |name: &str| {
                Some(HostNamespace {
                    name: name.to_owned(),
                    quota: Resources::default(),
                })
            };
            let others = if elastic { u32::MAX } else { 36 };
            assert_eq!(room.within(of("other")).holds(&pod), others);
            let mut shop = room.within(of("acme--shop")).into_owned();
            assert_eq!(
                (shop.holds(&pod), shop.take(&pod, 4), shop.holds(&pod)),
                (3, 1, 0)
            );
            assert_eq!(
                shop.quota_objection(&pod).unwrap(),
                "a pod asks for cpu 1, and the quota of its namespace 'acme--shop' leaves 0"
            );
            // The others have what is left of the nodes.
            shop.enter(None);
            assert_eq!(shop.holds(&pod), if elastic { u32::MAX } else { 33 });
        }
    }

    #[test]
    fn pods_that_wait_come_first() {
        let capacity = Capacity {
            covers: 7,
            shapes: vec![shape(1, &json!({"cpu": "2", "pods": 10}), None)],
            waiting: vec![
                (pod(&json!({"cpu": "1"})), 1),
                (pod(&json!({"cpu": "64"})), 3),
            ],
            ..Capacity::default()
        };
        assert_eq!(Room::of(&capacity).holds(&pod(&json!({"cpu": "1"}))), 1);
    }

    proptest! {
        /// As many are placed as were said to fit, whatever was placed before, and never more than
        /// there are nodes for.
        #[test]
        fn what_fits_can_be_placed_and_no_more(
            nodes in prop::collection::vec((1_u32..5, 0_u32..8_000, 0_u32..12), 1..5),
            pods in prop::collection::vec((0_u32..4_000, 0_u32..20), 1..8),
        ) {
            let nodes = nodes.into_iter();
            let shapes = nodes.map(|(nodes, cpu, pods)| shape(nodes, &json!({"cpu": format!("{cpu}m"), "pods": pods}), None));
            let mut room = room(shapes.collect());
            for (cpu, count) in pods {
                let pod = pod(&json!({"cpu": format!("{cpu}m")}));
                let fits = room.holds(&pod);
                let left = room.take(&pod, count);
                prop_assert_eq!(count - left, count.min(fits));
                prop_assert_eq!(room.holds(&pod), fits - (count - left));
            }
        }
    }
}
