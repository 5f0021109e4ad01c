//! The record of this member's promises not to start ([`hanse_core::failsafe`]), which binds all
//! its operators and their successors.
//!
//! Before each promise, an operator writes a new token for that host into one `ConfigMap`. A token
//! that has not changed for some time proves that no promise was made in that time. So no two
//! clocks are compared, and a restarted operator waits anew.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::id::MemberName;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, api::Patch};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;

use super::{
    call::{applying, bounded, merging, optional},
    error::CallError,
};

const NAME: &str = "hanse-promises";

/// The token for each host, and when this process first saw it.
#[derive(Default)]
pub struct Promised(Mutex<BTreeMap<String, (String, Instant)>>);

impl Promised {
    /// Records promises to `hosts`. They may be sent once this has succeeded.
    pub async fn record(
        &self,
        maps: &Api<ConfigMap>,
        hosts: &[MemberName],
        token: &str,
    ) -> Result<(), CallError> {
        let data: BTreeMap<_, _> = hosts
            .iter()
            .map(|host| (host.to_string(), token.to_owned()))
            .collect();
        let patch = Patch::Merge(json!({"data": data}));
        let mut stored = optional(maps.patch(NAME, &merging(), &patch)).await?;
        if stored.is_none() {
            let empty =
                json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME}});
            bounded(maps.patch(NAME, &applying(), &Patch::Apply(empty))).await?;
            stored = Some(bounded(maps.patch(NAME, &merging(), &patch)).await?);
        }
        self.learn(stored);
        Ok(())
    }

    /// Learns of the promises of other processes.
    pub async fn read(&self, maps: &Api<ConfigMap>) -> Result<(), CallError> {
        self.learn(optional(maps.get(NAME)).await?);
        Ok(())
    }

    fn learn(&self, stored: Option<ConfigMap>) {
        let mut seen = self.0.lock();
        for (host, token) in stored.and_then(|map| map.data).unwrap_or_default() {
            if seen.get(&host).is_none_or(|(known, _)| *known != token) {
                seen.insert(host, (token, Instant::now()));
            }
        }
    }

    /// For how long before `read_at` no promise was made to `host`, if a [`read`](Self::read) began
    /// then.
    pub fn silent_for(&self, host: &MemberName, read_at: Instant) -> Duration {
        self.0
            .lock()
            .get(host.as_str())
            .map_or(Duration::MAX, |(_, since)| {
                read_at.saturating_duration_since(*since)
            })
    }
}
