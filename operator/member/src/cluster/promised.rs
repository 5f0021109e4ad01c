//! The record of this member's promises not to start ([`hanse_core::failsafe`]), which binds all
//! its operators and their successors.
//!
//! Before each promise, an operator or a gateway writes a new token into one `ConfigMap`. A token
//! that has not changed for some time proves that no promise was made in that time. So no two
//! clocks are compared, and a restarted operator waits anew.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    failsafe::{
        PROMISE,
        record::{RECORD, Token, follows_key, is_follows_key, runs_key, token_key, workload_id},
    },
    id::{MemberName, WorkloadKey},
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, api::Patch};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{
    call::{applying, bounded, merging, optional},
    error::CallError,
};

/// For how long a token shows that fences run on promises: until these have certainly expired.
const HEARD_FOR: Duration = PROMISE.saturating_add(Duration::from_secs(1));

/// One value of the record.
struct Entry {
    value: String,
    /// When this process first saw the value.
    since: Instant,
    /// Whether the value was there at this process's first read, and so may be much older.
    is_inherited: bool,
}

/// The record as this process last saw it; `None` before the first read.
#[derive(Default)]
pub struct Promised(Mutex<Option<BTreeMap<String, Entry>>>);

impl Promised {
    /// Records promises to `hosts`. They may be sent once this has succeeded.
    pub async fn record(
        &self,
        maps: &Api<ConfigMap>,
        hosts: &[MemberName],
        token: &str,
    ) -> Result<(), CallError> {
        let data: BTreeMap<_, _> = hosts.iter().map(|host| (host.as_str(), token)).collect();
        self.write(maps, json!(data)).await
    }

    /// Lets the gateway make promises to the fences of `workload` in `host`.
    pub async fn open(
        &self,
        maps: &Api<ConfigMap>,
        workload: &WorkloadKey,
        host: &MemberName,
    ) -> Result<(), CallError> {
        if self.is_open(workload, host) {
            return Ok(());
        }
        self.write(maps, json!({follows_key(workload): host})).await
    }

    /// Whether the gateway may make promises to the fences of `workload` in `host`.
    pub fn is_open(&self, workload: &WorkloadKey, host: &MemberName) -> bool {
        self.look(&follows_key(workload), |entry| entry.value == host.as_str()) == Some(true)
    }

    /// Forbids further promises for `workload`. The answer has the tokens of all earlier promises.
    pub async fn close(
        &self,
        maps: &Api<ConfigMap>,
        workload: &WorkloadKey,
    ) -> Result<(), CallError> {
        let patch = Patch::Merge(json!({"data": {follows_key(workload): null}}));
        self.learn(
            optional(maps.patch(RECORD, &merging(), &patch))
                .await?
                .as_ref(),
        );
        Ok(())
    }

    async fn write(&self, maps: &Api<ConfigMap>, data: Value) -> Result<(), CallError> {
        let patch = Patch::Merge(json!({"data": data}));
        let mut stored = optional(maps.patch(RECORD, &merging(), &patch)).await?;
        if stored.is_none() {
            let empty =
                json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": RECORD}});
            bounded(maps.patch(RECORD, &applying(), &Patch::Apply(empty))).await?;
            stored = Some(bounded(maps.patch(RECORD, &merging(), &patch)).await?);
        }
        self.learn(stored.as_ref());
        Ok(())
    }

    /// Learns of the promises of other processes.
    pub async fn read(&self, maps: &Api<ConfigMap>) -> Result<(), CallError> {
        self.learn(optional(maps.get(RECORD)).await?.as_ref());
        Ok(())
    }

    /// Takes over a version of the record. A token outlasts the deletion of the record, and an
    /// outdated version only makes a wait longer.
    pub fn learn(&self, stored: Option<&ConfigMap>) {
        let empty = BTreeMap::new();
        let data = stored.and_then(|map| map.data.as_ref()).unwrap_or(&empty);
        let mut known = self.0.lock();
        let is_inherited = known.is_none();
        let entries = known.get_or_insert_default();
        entries.retain(|key, _| data.contains_key(key) || !is_follows_key(key));
        for (key, value) in data {
            if entries.get(key).is_none_or(|known| known.value != *value) {
                let entry = Entry {
                    value: value.clone(),
                    since: Instant::now(),
                    is_inherited,
                };
                entries.insert(key.clone(), entry);
            }
        }
    }

    /// Deletes the keys that have not changed for `age`, of the workloads whose ids are not
    /// `is_placed`. It fails if the record changes meanwhile.
    pub async fn sweep(
        &self,
        maps: &Api<ConfigMap>,
        age: Duration,
        is_placed: impl Fn(&str) -> bool,
    ) -> Result<(), CallError> {
        let Some(stored) = optional(maps.get(RECORD)).await? else {
            return Ok(());
        };
        self.learn(Some(&stored));
        let is_unused = |key: &&String| {
            workload_id(key).is_some_and(|id| !is_placed(id))
                && self.look(key, |entry| entry.since.elapsed() >= age) == Some(true)
        };
        let keys = stored.data.iter().flat_map(BTreeMap::keys);
        let unused: BTreeMap<_, _> = keys
            .filter(is_unused)
            .map(|key| (key, Value::Null))
            .collect();
        if unused.is_empty() {
            return Ok(());
        }
        let metadata = json!({"resourceVersion": stored.metadata.resource_version});
        let patch = Patch::Merge(json!({"metadata": metadata, "data": unused}));
        bounded(maps.patch(RECORD, &merging(), &patch)).await?;
        if let Some(entries) = self.0.lock().as_mut() {
            entries.retain(|key, _| !unused.contains_key(key));
        }
        Ok(())
    }

    /// For how long before `read_at` no letter was signed for `host`, if a call to the record began
    /// then.
    pub fn silent_for(&self, host: &MemberName, read_at: Instant) -> Duration {
        self.age(host.as_str(), read_at)
    }

    /// The same for the gateway's promises to the fences of `workload`.
    pub fn fences_silent_for(&self, workload: &WorkloadKey, read_at: Instant) -> Duration {
        self.age(&token_key(workload), read_at)
    }

    /// Whether the fences of `workload` in the followed host run on promises. The token that this
    /// process found at its start counts only if they are `expected` to.
    pub fn hears(&self, workload: &WorkloadKey, expected: bool) -> bool {
        self.has_fresh_token(&token_key(workload), expected)
    }

    /// Whether this member's own fences of `workload` run on promises.
    pub fn runs_on_promises(&self, workload: &WorkloadKey) -> bool {
        self.has_fresh_token(&runs_key(workload), true)
    }

    fn has_fresh_token(&self, key: &str, may_be_inherited: bool) -> bool {
        let is_fresh = |entry: &Entry| {
            Token(&entry.value).is_running()
                && entry.since.elapsed() < HEARD_FOR
                && (may_be_inherited || !entry.is_inherited)
        };
        self.look(key, is_fresh) == Some(true)
    }

    /// Whether any result of [`hears`](Self::hears) may change without a write.
    pub fn is_recent(&self) -> bool {
        let known = self.0.lock();
        let mut entries = known.iter().flat_map(BTreeMap::values);
        entries.any(|entry| entry.since.elapsed() < HEARD_FOR)
    }

    fn age(&self, key: &str, read_at: Instant) -> Duration {
        self.look(key, |entry| read_at.saturating_duration_since(entry.since))
            .unwrap_or(Duration::MAX)
    }

    fn look<T>(&self, key: &str, read: impl FnOnce(&Entry) -> T) -> Option<T> {
        self.0.lock().as_ref()?.get(key).map(read)
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::failsafe::record::{Petition, Tokens};
    use tokio::time::advance;

    use super::*;

    fn record(workload: &WorkloadKey, token: &str) -> ConfigMap {
        let data = [
            (follows_key(workload), "a".to_owned()),
            (token_key(workload), token.to_owned()),
        ];
        ConfigMap {
            data: Some(data.into()),
            ..ConfigMap::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_process_hears_no_fence_in_a_token_of_unknown_age() {
        let (promised, db) = (Promised::default(), "acme/shop/db".parse().unwrap());
        promised.learn(Some(&record(&db, "1+")));
        assert!(!promised.hears(&db, false) && promised.hears(&db, true));
        promised.learn(Some(&record(&db, "2+")));
        assert!(promised.hears(&db, false));
        advance(HEARD_FOR).await;
        assert!(!promised.hears(&db, true) && !promised.is_recent());
        promised.learn(Some(&record(&db, "3")));
        assert!(!promised.hears(&db, true), "a successor has not promised");
    }

    #[tokio::test(start_paused = true)]
    async fn the_fences_of_a_new_primary_do_not_prolong_its_promise_to_the_former_primary() {
        let (promised, db) = (Promised::default(), "acme/shop/db".parse().unwrap());
        let mut stored = record(&db, "1+");
        promised.learn(Some(&stored));
        advance(HEARD_FOR).await;

        let data = stored.data.as_mut().unwrap();
        let mut tokens = Tokens::default();
        assert!(tokens.grant(data, &db, &Petition::Running, "2"));
        data.extend(tokens.0);
        promised.learn(Some(&stored));
        assert_eq!(promised.fences_silent_for(&db, Instant::now()), HEARD_FOR);
        assert!(promised.runs_on_promises(&db) && !promised.hears(&db, true));
    }

    #[tokio::test(start_paused = true)]
    async fn a_promise_binds_after_its_record_was_deleted() {
        let (promised, db) = (Promised::default(), "acme/shop/db".parse().unwrap());
        promised.learn(Some(&record(&db, "1")));
        advance(Duration::from_secs(2)).await;
        promised.learn(None);
        assert!(!promised.is_open(&db, &"a".parse().unwrap()));
        assert_eq!(
            promised.fences_silent_for(&db, Instant::now()),
            Duration::from_secs(2)
        );
    }
}
