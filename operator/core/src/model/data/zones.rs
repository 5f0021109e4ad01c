//! Keeps the mover of a pod with GPUs in a zone that has such nodes. A follower's mover is the
//! first pod on its claims, and so decides the zone of their disks.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    driver::{object_at, prepend},
    mover::{PREFERRED, is_mover},
};
use crate::{
    capacity::Resources,
    model::fields::{self, items},
};

const ZONE: &str = "topology.kubernetes.io/zone";

/// The zones of one cluster's nodes, by the devices that these nodes have.
#[derive(Debug, Clone, Default)]
pub struct DeviceZones(BTreeMap<String, BTreeSet<String>>);

impl DeviceZones {
    /// Notes the devices of a Node.
    pub fn add(&mut self, node: &Value) {
        let Some(zone) = fields::label(node, ZONE) else {
            return;
        };
        for device in Resources::of(&node["status"]["allocatable"]).devices() {
            self.0
                .entry(device.to_owned())
                .or_default()
                .insert(zone.to_owned());
        }
    }

    /// If `object` is a mover, it prefers the zones of each device whose taint it tolerates. It
    /// tolerates the devices of its application.
    pub fn steer(&self, object: &mut Value) {
        if !is_mover(object) {
            return;
        }
        let pod = object_at(object, &["spec", "template", "spec"]);
        let tolerated = items(pod, "/tolerations").filter_map(|it| it["key"].as_str());
        let wanted: BTreeSet<_> = tolerated.filter_map(|device| self.0.get(device)).collect();
        for zones in wanted {
            let preference =
                json!({"matchExpressions": [{"key": ZONE, "operator": "In", "values": zones}]});
            prepend(
                object_at(pod, &["affinity", "nodeAffinity"]),
                PREFERRED,
                json!({"weight": 100, "preference": preference}),
            );
        }
    }
}
