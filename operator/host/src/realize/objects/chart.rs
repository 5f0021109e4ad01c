//! Reads the chart's settings for the containers that Hanse adds to workloads.

use std::{sync::Arc, time::Duration};

use hanse_core::data::{ChartSettings, RegistryLogins};
use hanse_operator_member::cluster::{CallError, Cluster, optional};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;

/// How long the chart's settings are cached.
const FRESH: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Chart {
    pub(crate) shares_selinux_level: bool,
    /// The logins in the chart's pull Secrets; `None` unless the chart shares them.
    pub(crate) logins: Option<RegistryLogins>,
}

/// The settings, and when they were read.
#[derive(Default)]
pub(crate) struct KnownChart(Mutex<Option<(Instant, Arc<Chart>)>>);

impl KnownChart {
    /// Returns the chart's settings. If a read fails, the cached settings stay in force, because a
    /// change of settings restarts pods.
    pub(crate) async fn get(&self, cluster: &Cluster) -> Result<Arc<Chart>, CallError> {
        let known = self.0.lock().clone();
        if let Some((_, chart)) = known.clone().filter(|(read, _)| read.elapsed() < FRESH) {
            return Ok(chart);
        }
        let chart = match (read(cluster).await, known) {
            (Ok(chart), _) => Arc::new(chart),
            (Err(_), Some((_, last))) => last,
            (Err(error), None) => return Err(error),
        };
        *self.0.lock() = Some((Instant::now(), chart.clone()));
        Ok(chart)
    }
}

async fn read(cluster: &Cluster) -> Result<Chart, CallError> {
    let maps = Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace);
    let found = optional(maps.get(ChartSettings::NAME)).await?;
    let settings = ChartSettings::parse(&found.and_then(|map| map.data).unwrap_or_default());
    let mut logins = None;
    if settings.shares_pull_secrets {
        logins = Some(read_logins(cluster, &settings.pull_secrets).await?);
    }
    Ok(Chart {
        shares_selinux_level: settings.shares_selinux_level,
        logins,
    })
}

/// Reads the registry logins, and skips a missing Secret as the kubelet does. The pods keep their
/// reference meanwhile, so rotating a Secret restarts no pod.
async fn read_logins(cluster: &Cluster, names: &[String]) -> Result<RegistryLogins, CallError> {
    let secrets = Api::<Secret>::namespaced(cluster.client.clone(), &cluster.namespace);
    let mut logins = RegistryLogins::default();
    for name in names {
        logins.add(&json!(optional(secrets.get(name)).await?));
    }
    Ok(logins)
}
