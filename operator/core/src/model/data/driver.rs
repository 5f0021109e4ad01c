//! The declaration of a data driver, and the objects that all drivers share.

use serde_json::{Value, json};

use super::{Orders, Role};
use crate::{
    id::WorkloadKey,
    workload::{
        Consistency, DataDriver, FenceImage, GroupKind, HealthRule, Manifest, SCALE_ANNOTATION,
        ServicePort, ServiceShape, SpecError, WorkloadSpec,
    },
};

/// The label of a workload's mover pod, with the workload's id.
pub const DATA_LABEL: &str = "hanse.dev/data";

/// No pod has this label. Kubernetes would keep the old endpoints of a Service that loses its
/// selector.
pub(super) const ELSEWHERE_LABEL: &str = "hanse.dev/primary-is-elsewhere";

pub(super) const CLAIM: &str = "PersistentVolumeClaim";
pub(super) const SNAPSHOT_KIND: (&str, &str) = ("snapshot.storage.k8s.io", "VolumeSnapshot");

/// A way to copy data. One controller runs all drivers.
pub struct Driver {
    /// The kind of another operator that it configures.
    pub custom_kind: Option<CustomKind>,
    /// The kinds of the objects that it adds besides a Secret and a Service, each with its group.
    pub added_kinds: &'static [(&'static str, &'static str)],
    /// Checks the manifests. An error is a phrase after "`data` ".
    pub check: fn(&WorkloadSpec) -> Result<(), String>,
    /// The name of the Service that leads to the source, and the labels of the pod that serves or
    /// follows in each member.
    pub endpoint: fn(&WorkloadSpec, &WorkloadKey) -> (String, Value),
    /// The port of that Service.
    pub port: u16,
    /// The user name in the Secret that followers authenticate with.
    pub user: &'static str,
    /// Changes one of the workload's objects for a role.
    pub patch: fn(&Manifest, &mut Value, &Site<'_>),
    /// The objects to add for a role.
    pub add: fn(&Site<'_>) -> Vec<Value>,
    /// The metrics of that pod.
    pub probe: Probe,
    /// The consistency of a copy, for the status.
    pub consistency: &'static str,
}

/// A kind of another operator.
#[derive(Clone, Copy)]
pub struct CustomKind {
    /// Its group and version.
    pub api_version: &'static str,
    /// Its name.
    pub kind: &'static str,
    /// A CEL expression that is true while an object is ready.
    pub ready: &'static str,
    /// A CEL expression for its status message.
    pub message: &'static str,
}

/// The names of the gauges that a pod serves at `/metrics`.
#[derive(Default)]
pub struct Probe {
    /// The port of the pod.
    pub port: u16,
    /// The age of the copy in seconds; absent or negative if it is not known.
    pub age: &'static str,
    /// Whether the pod knows that age also without a source and after a restart, so that a missing
    /// age means a missing copy.
    pub always_knows_age: bool,
    /// The position in the primary's log.
    pub position: Option<&'static str>,
    /// 1 while the pod takes writes. Without it, writes end with the workload's pods.
    pub writable: Option<&'static str>,
    /// Present while copying fails, with the cause in the label `message`.
    pub problem: Option<&'static str>,
    /// The path to which a POST starts a copy at once.
    pub copy_now: Option<&'static str>,
    /// The epoch of the handover whose last copy is complete. A POST with `?handover=EPOCH` asks
    /// for that copy.
    pub handover: Option<&'static str>,
    /// The timeline of the position.
    pub timeline: Option<&'static str>,
    /// 0 while the pod does not hear its source.
    pub connected: Option<&'static str>,
    /// 1 while the pod refuses the primary's data.
    pub diverged: Option<&'static str>,
    /// 1 while the copy lacks a file that kept changing.
    pub busy: Option<&'static str>,
    /// The prefix of the gauges of a [`super::LogSample`].
    pub log: Option<&'static str>,
}

/// A workload in one member.
pub struct Site<'a> {
    /// The workload.
    pub key: &'a WorkloadKey,
    /// Its specification with this member's overrides.
    pub spec: &'a WorkloadSpec,
    /// This member's role.
    pub role: Role,
    /// The operator's image, and the operators' addresses for fences.
    pub image: &'a FenceImage,
    /// The key that answers fences.
    pub fence_key: crate::id::PublicKey,
    /// The password that followers authenticate with.
    pub password: &'a str,
}

impl DataDriver {
    /// Marks the objects of its custom kind as unscaled: each member runs all their instances, in
    /// its role.
    pub fn exempt_from_scaling(self, manifests: &mut [Value]) {
        let Some(custom) = self.declaration().custom_kind else {
            return;
        };
        for object in manifests
            .iter_mut()
            .filter(|it| it["apiVersion"] == custom.api_version && it["kind"] == custom.kind)
        {
            object_at(object, &["metadata", "annotations"])[SCALE_ANNOTATION] = json!("None");
        }
    }
}

/// The name of the objects that a driver adds.
pub(super) fn object_name(key: &WorkloadKey) -> String {
    format!("hanse-data-{}", key.id())
}

impl WorkloadSpec {
    /// The declaration of its data driver.
    #[must_use]
    pub fn driver(&self) -> Option<&'static Driver> {
        Some(self.data.as_ref()?.driver.declaration())
    }

    /// The kinds of the objects that its data driver adds.
    pub(crate) fn data_kinds(&self) -> impl Iterator<Item = GroupKind> {
        let mut kinds = Vec::new();
        if let Some(rules) = &self.data {
            kinds.extend([("", "Secret"), ("", "Service")]);
            for driver in rules.drivers() {
                kinds.extend(driver.declaration().added_kinds);
            }
            if rules.consistency == Consistency::Snapshot {
                kinds.push(SNAPSHOT_KIND);
            }
            if rules.saves_databases() {
                kinds.extend([("batch", "Job"), ("", CLAIM)]);
            }
        }
        kinds.into_iter().map(|(group, kind)| GroupKind {
            group: group.to_owned(),
            kind: kind.to_owned(),
        })
    }

    /// Its data driver, and then the driver for the claims beside a database.
    pub fn data_drivers(&self) -> impl Iterator<Item = DataDriver> {
        self.data.iter().flat_map(|rules| rules.drivers())
    }

    /// The name of each Service that leads to the source of a driver's data, and the labels of the
    /// pod behind that Service.
    #[must_use]
    pub fn data_endpoints(&self, driver: DataDriver, key: &WorkloadKey) -> Vec<(String, Value)> {
        if driver == DataDriver::Volumes && self.is_whole() {
            let sets = self.volume_sets();
            return sets.iter().map(|set| set.endpoint(key)).collect();
        }
        vec![(driver.declaration().endpoint)(self, key)]
    }

    /// The Services of all its drivers, each with its shape.
    pub(crate) fn source_services(&self, key: &WorkloadKey) -> Vec<(String, ServiceShape)> {
        let mut services = Vec::new();
        for driver in self.data_drivers() {
            for (name, selector) in self.data_endpoints(driver, key) {
                let ports = vec![ServicePort {
                    name: String::new(),
                    port: driver.declaration().port,
                    target_port: None,
                    app_protocol: None,
                }];
                let selector = selector.into();
                services.push((name, ServiceShape { selector, ports }));
            }
        }
        services
    }

    /// The author's health rules, then the rule of the data driver.
    #[must_use]
    pub fn health_rules(&self) -> Vec<HealthRule> {
        let custom = self.driver().and_then(|it| it.custom_kind);
        let of_driver = custom.map(|it| HealthRule {
            kind: it.kind.to_owned(),
            ready: it.ready.to_owned(),
            message: Some(it.message.to_owned()),
            ..HealthRule::default()
        });
        self.health.iter().cloned().chain(of_driver).collect()
    }
}

impl Site<'_> {
    /// The workload's manifests for this role, and the manifests that the driver adds.
    pub fn render(&self, driver: &Driver) -> Result<(Vec<Manifest>, Vec<Manifest>), SpecError> {
        self.render_under(driver, &Orders::default())
    }

    /// The same under the ledger's orders for this member.
    pub fn render_under(
        &self,
        driver: &Driver,
        orders: &Orders,
    ) -> Result<(Vec<Manifest>, Vec<Manifest>), SpecError> {
        let obey = |mut object: Value| {
            for driver in self.spec.data_drivers() {
                driver.obey(&mut object, self, orders);
            }
            Manifest::try_from(object)
        };
        let patched = self.spec.manifests.iter().map(|manifest| {
            let mut object = Value::from(manifest.object());
            for driver in self.spec.data_drivers() {
                (driver.declaration().patch)(manifest, &mut object, self);
            }
            obey(object)
        });
        let mut added = vec![self.secret(driver)];
        for driver in self.spec.data_drivers() {
            for (name, selector) in self.spec.data_endpoints(driver, self.key) {
                added.push(self.service(driver.declaration(), &name, selector));
            }
            added.extend((driver.declaration().add)(self));
        }
        Ok((
            patched.collect::<Result<_, _>>()?,
            added.into_iter().map(obey).collect::<Result<_, _>>()?,
        ))
    }

    fn secret(&self, driver: &Driver) -> Value {
        json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/basic-auth",
            "metadata": {"name": object_name(self.key), "labels": {"cnpg.io/reload": "true"}},
            "stringData": {"username": driver.user, "password": self.password},
        })
    }

    fn service(&self, driver: &Driver, name: &str, mut selector: Value) -> Value {
        if !self.role.serves() {
            selector[ELSEWHERE_LABEL] = json!("true");
        }
        json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"selector": selector, "ports": [{"port": driver.port}]},
        })
    }
}

/// The object at `path` below `value`. Parts of another type are replaced, so that a malformed
/// manifest cannot cause a panic.
pub(super) fn object_at<'a>(mut value: &'a mut Value, path: &[&str]) -> &'a mut Value {
    for field in path {
        if !value.is_object() {
            *value = json!({});
        }
        value = &mut value[*field];
    }
    if !value.is_object() {
        *value = json!({});
    }
    value
}

/// The `ownerReferences` by which the garbage collector deletes an object together with `owner`.
pub(super) fn owned_by(api_version: &str, kind: &str, owner: &Value) -> Value {
    let metadata = &owner["metadata"];
    json!([{"apiVersion": api_version, "kind": kind, "name": metadata["name"], "uid": metadata["uid"]}])
}

/// Inserts `item` at the start of the list `field` of `object`.
pub(crate) fn prepend(object: &mut Value, field: &str, item: Value) {
    match &mut object[field] {
        Value::Array(items) => items.insert(0, item),
        other => *other = json!([item]),
    }
}
