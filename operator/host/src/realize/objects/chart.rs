//! Reads the chart's settings for the containers that Hanse adds to workloads.

use std::{sync::Arc, time::Duration};

use hanse_core::data::ChartSettings;
use hanse_operator_member::cluster::{CallError, Cluster, optional};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A change reaches the next round after this time.
const FRESH: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Chart {
    pub(crate) shares_selinux_level: bool,
}

/// The settings, and when they were read.
#[derive(Default)]
pub(crate) struct KnownChart(Mutex<Option<(Instant, Arc<Chart>)>>);

impl KnownChart {
    /// A call that fails leaves the last settings in force, because a change restarts pods.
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
    Ok(Chart {
        shares_selinux_level: settings.shares_selinux_level,
    })
}
