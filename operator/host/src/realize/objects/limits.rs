//! Reads the `LimitRanges` and the `ResourceQuotas` of namespaces, to which Hanse fits its
//! containers.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::limits::NamespaceLimits;
use hanse_operator_member::cluster::{CallError, bounded};
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
};
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long the limits of a namespace are cached.
const FRESH: Duration = Duration::from_secs(10);

/// The most objects of each kind that are read in one namespace.
const MAX_OBJECTS: u32 = 100;

/// The cache of limits, by namespace.
#[derive(Default)]
pub(crate) struct KnownLimits(Mutex<BTreeMap<String, (Instant, NamespaceLimits)>>);

impl KnownLimits {
    pub(crate) async fn of(
        &self,
        client: &Client,
        namespace: &str,
    ) -> Result<NamespaceLimits, CallError> {
        let known = self.0.lock().get(namespace).cloned();
        if let Some((_, limits)) = known.filter(|(read, _)| read.elapsed() < FRESH) {
            return Ok(limits);
        }
        let limits = read(client, namespace).await?;
        let mut known = self.0.lock();
        known.retain(|_, (read, _)| read.elapsed() < FRESH);
        known.insert(namespace.to_owned(), (Instant::now(), limits.clone()));
        Ok(limits)
    }
}

/// Reads the limits of `namespace`. If the operator may not list a kind, it assumes that the
/// namespace has no object of that kind.
pub(crate) async fn read(client: &Client, namespace: &str) -> Result<NamespaceLimits, CallError> {
    let (mut limits, some) = (
        NamespaceLimits::default(),
        ListParams::default().limit(MAX_OBJECTS),
    );
    for kind in ["LimitRange", "ResourceQuota"] {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", kind));
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
        match bounded(api.list(&some)).await {
            Ok(list) => list.iter().for_each(|object| limits.add(&object.data)),
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => {}
        }
    }
    Ok(limits)
}
