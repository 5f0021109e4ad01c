//! The Secrets and `ConfigMap`s that workloads may refer to. Only objects with the label
//! `hanse.dev/shareable: "true"` are watched, so a reference reads no other object. A workload with
//! a source also has the Secrets of its last capture.

use std::collections::BTreeMap;

use hanse_core::{
    fields,
    id::{MemberName, WorkloadKey},
    workload::{Manifest, REFERENCE_ANNOTATION},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{
    watched::{ObjectKey, Watched},
    watching,
    work_queue::WorkQueue,
};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

/// The shareable objects of this cluster.
#[derive(Default)]
pub(in crate::observe) struct Shareable {
    secrets: Watched<Secret>,
    maps: Watched<ConfigMap>,
    /// By the namespace and the name of the workload.
    pub(super) captured: Mutex<BTreeMap<ObjectKey, Vec<Value>>>,
}

impl Shareable {
    /// Watches until `stop`.
    pub(in crate::observe) async fn keep(&self, client: &Client, stop: &CancellationToken) {
        let labelled = || watching().labels(&format!("{}={}", names::SHAREABLE_LABEL, names::TRUE));
        let secrets = self
            .secrets
            .keep(Api::all(client.clone()), labelled(), stop);
        let maps = self.maps.keep(Api::all(client.clone()), labelled(), stop);
        tokio::join!(secrets, maps);
    }

    /// Marks each object on `work_queue` whenever it changes.
    pub(super) fn tell(&self, work_queue: &WorkQueue<ObjectKey>) {
        self.secrets.tell(work_queue);
        self.maps.tell(work_queue);
    }

    fn captured_secret(&self, workload: &WorkloadKey, name: &str) -> Option<Value> {
        let captured = self.captured.lock();
        let secrets = captured.get(&(workload.namespace.to_string(), workload.name.to_string()))?;
        let mut secrets = secrets.iter();
        secrets.find(|secret| fields::name(secret) == name).cloned()
    }

    /// `reference` with the type and the values of its object here; `None` if there is no such
    /// shareable object.
    pub(super) fn read(
        &self,
        reference: &Manifest,
        workload: &WorkloadKey,
        here: &MemberName,
    ) -> Option<Manifest> {
        let key = (workload.namespace.to_string(), reference.name.clone());
        let source = match reference.kind.as_str() {
            "Secret" => self
                .captured_secret(workload, &reference.name)
                .or_else(|| Some(json!(*self.secrets.get(&key)?.ok()?)))?,
            _ => json!(*self.maps.get(&key)?.ok()?),
        };
        let mut object = Manifest::reference_to(&reference.kind, &reference.name);
        object["metadata"]["annotations"][REFERENCE_ANNOTATION] = here.as_str().into();
        for field in ["type", "data", "binaryData"] {
            if let Some(value) = source.get(field) {
                object[field] = value.clone();
            }
        }
        object.try_into().ok()
    }
}
