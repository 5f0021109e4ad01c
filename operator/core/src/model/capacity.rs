//! A member's free capacity: its nodes by shape, and a pod's requests.
//!
//! Sums over a cluster say nothing about whether a pod fits: ten nodes with half a core each hold
//! no pod that requests a whole core. So a member reports its nodes in groups with equal free
//! resources ([`Shape`]), and a plan puts pods on these nodes one by one ([`Room`]).
//!
//! In `capacity/`: `resources` (amounts), `demand` (a pod's requests), `images` (the images on
//! nodes), `measure` (nodes and pods as shapes), `quota` (the unused part of each quota), `covered`
//! (the placements that a report includes), `room` (the capacity after further placements).
//!
//! Ignored: node selectors, affinities, volumes, and other facts that only the cluster's scheduler
//! knows. A member with autoscaled nodes says so, and is full only by a quota.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::{id::MemberName, selector::Taint};

mod covered;
mod demand;
mod images;
mod measure;
mod quota;
mod resources;
mod room;

pub use covered::Covered;
pub(crate) use demand::device_tolerations;
pub use demand::{EGRESS, PodDemand};
pub(crate) use images::is_host;
pub use images::{ImageNumber, image_number};
pub use measure::{Measure, Node};
pub(crate) use quota::granted;
pub use resources::Resources;
pub(crate) use resources::amount;
pub use resources::thousandths;
pub use room::{HostNamespace, Room};

/// The most shapes that a member reports. Beyond it, the shapes with the fewest nodes count as
/// full.
pub const MAX_SHAPES: usize = 32;

/// The most kinds of waiting pods that a member reports; more are not counted.
pub const MAX_WAITING: usize = 32;

/// The most namespaces with quotas that a member reports.
pub const MAX_QUOTAS: usize = 256;

/// The most images that a member reports. Images on more nodes come first.
pub const MAX_IMAGES: usize = 512;

/// The most resources, taints or tolerations of a node or a pod. More resources are not counted,
/// and a node with more taints takes no pods.
pub const MAX_RESOURCES: usize = 64;

/// The largest report, in bytes of JSON.
pub const MAX_BYTES: usize = 512 * 1024;

/// The members' last reports. A member without a report is never full.
pub type Capacities = OrdMap<MemberName, Arc<Capacity>>;

/// A member's free capacity. It is soft state, never in the log.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// The ledger height up to which this report includes the member's placements. Later placements
    /// count on top.
    pub covers: u64,
    /// Its nodes that take pods.
    pub shapes: Vec<Shape>,
    /// Whether it gets more nodes when pods wait for them: then `shapes` only name the devices that
    /// these nodes can have. Without a shape, they can have any device.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub elastic: bool,
    /// The rest of each namespace's quotas for pods. An unlisted resource is unlimited.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub quotas: BTreeMap<String, Resources>,
    /// The pods without a node, by their requests: they are pending, or could not be created.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<(PodDemand, u32)>,
    /// The images that some of its nodes have.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub images: BTreeSet<ImageNumber>,
}

/// Nodes with the same taints and about the same free amounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Shape {
    /// The number of nodes.
    pub nodes: u32,
    /// The least free resources of each node.
    pub free: Resources,
    /// Their taints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub taints: Vec<Taint>,
}

impl Shape {
    /// The nodes of an elastic member that can have only these resources.
    #[must_use]
    pub fn on_demand(resources: &[String]) -> Self {
        Self {
            nodes: 1,
            free: resources
                .iter()
                .fold(Resources::default(), |all, name| all.with(name, 1_000))
                .bounded(),
            taints: Vec::new(),
        }
    }
}

impl Capacity {
    /// Parses a member's report, and checks its bounds.
    pub fn read(bytes: &[u8]) -> Result<Self, String> {
        if bytes.len() > MAX_BYTES {
            return Err(format!("it has more than {MAX_BYTES} bytes"));
        }
        let capacity: Self = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        let is_bounded = capacity.is_bounded();
        let unbounded = || "it has more of something than a member may report".to_owned();
        is_bounded.then_some(capacity).ok_or_else(unbounded)
    }

    /// Whether it has no more of anything than the bounds above allow.
    fn is_bounded(&self) -> bool {
        let resources = self.shapes.iter().map(|shape| &shape.free);
        let resources = resources.chain(self.waiting.iter().map(|(pod, _)| &pod.resources));
        let mut resources = resources.chain(self.quotas.values());
        let rules = self.shapes.iter().map(|shape| shape.taints.len());
        let mut rules = rules.chain(self.waiting.iter().map(|(pod, _)| pod.tolerations.len()));
        self.shapes.len() <= MAX_SHAPES
            && self.waiting.len() <= MAX_WAITING
            && self.quotas.len() <= MAX_QUOTAS
            && self.images.len() <= MAX_IMAGES
            && resources.all(|it| it.len() <= MAX_RESOURCES)
            && rules.all(|rules| rules <= MAX_RESOURCES)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_report_that_is_too_large_or_unreadable_is_refused_with_the_reason() {
        let read = |report: serde_json::Value| Capacity::read(report.to_string().as_bytes());
        let shape = json!({"nodes": 1, "free": {"cpu": 1_000}});
        let report = |shapes| json!({"covers": 7, "shapes": vec![shape.clone(); shapes]});
        assert_eq!(read(report(MAX_SHAPES)).unwrap().covers, 7);
        let reason = |report| read(report).unwrap_err();
        assert_eq!(
            reason(report(MAX_SHAPES + 1)),
            "it has more of something than a member may report"
        );
        let long = json!({"covers": 7, "shapes": [], "more": "x".repeat(MAX_BYTES)});
        assert_eq!(reason(long), "it has more than 524288 bytes");
        assert!(reason(json!({})).starts_with("missing field `covers`"));
    }
}
