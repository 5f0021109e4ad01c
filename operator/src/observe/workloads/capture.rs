//! Writes the live objects of a source into `spec.manifests`, and its Secrets into `spec.references`. From there, they take the way of
//! any edit.
//!
//! A version is captured once it is ready and has lasted for one period, so a broken or half-applied upgrade stays in the source.

mod read;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{source::Capture, workload::Source};
use hanse_crds::{FederatedWorkload, PlacementMode};
use kube::{
    Api, Resource as _, ResourceExt as _,
    api::Patch,
    runtime::events::{Event, EventType},
};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use self::read::{Obstacle, read_selection};
use super::{Observer, gitops};
use crate::cluster::{
    Cluster, agenda::Agenda, bounded, merging, publish_event, watched::ObjectKey,
};

const PERIOD: Duration = Duration::from_secs(10);

/// Annotation on a workload with `data`: the UIDs of the captured Secrets.
const SECRETS_ANNOTATION: &str = "hanse.dev/source-secrets";

fn recorded_secrets(object: &FederatedWorkload) -> BTreeMap<String, String> {
    let recorded = object.annotations().get(SECRETS_ANNOTATION);
    recorded
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default()
}

/// The result of the last look at one source.
struct Look {
    found: Result<Capture, Obstacle>,
    at: Instant,
}

impl Observer<'_> {
    /// Runs until it is dropped. `rounds` gets each workload whose Secrets have changed.
    pub(super) async fn capture_sources(&self, rounds: &Agenda<ObjectKey>) {
        let changed = Agenda::new();
        self.objects.tell(&changed);
        let mut looks: BTreeMap<ObjectKey, Option<Look>> = BTreeMap::new();
        loop {
            let due = looks.values().flatten().map(|look| look.at + PERIOD).min();
            tokio::select! {
                keys = changed.gather(Duration::ZERO) => {
                    for key in keys.into_iter().filter(|key| self.sourced_here(key).is_some()) {
                        looks.entry(key).or_default();
                    }
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
            for (key, last) in std::mem::take(&mut looks) {
                let look = match (self.sourced_here(&key), last) {
                    (None, _) => {
                        self.sealing.shareable.captured.lock().remove(&key);
                        continue;
                    }
                    (_, Some(last)) if last.at.elapsed() < PERIOD => last,
                    (Some((object, source)), last) => {
                        self.look(&object, &source, last, rounds).await
                    }
                };
                looks.insert(key, Some(look));
            }
        }
    }

    fn sourced_here(&self, key: &ObjectKey) -> Option<(Arc<FederatedWorkload>, Source)> {
        let object = self.objects.get(key)?.ok()?;
        let source = object.spec.source.as_ref()?;
        let source: Source = serde_json::from_value(json!(source)).ok()?;
        let is_wanted =
            source.member == self.cluster.member && object.metadata.deletion_timestamp.is_none();
        is_wanted.then_some((object, source))
    }

    async fn look(
        &self,
        object: &FederatedWorkload,
        source: &Source,
        last: Option<Look>,
        rounds: &Agenda<ObjectKey>,
    ) -> Look {
        let key = (object.namespace().unwrap_or_default(), object.name_any());
        let mut found = self.capture(&key, object, source).await;
        let last = last.map(|look| look.found);
        if let Ok(capture) = &found
            && (object.spec.manifests.is_empty() || last.as_ref() == Some(&found))
        {
            let before = self
                .sealing
                .shareable
                .captured
                .lock()
                .insert(key.clone(), capture.secrets.clone());
            let written = self.write_capture(object, capture).await;
            if before.as_ref() != Some(&capture.secrets) {
                rounds.mark(key);
            }
            found = written.and(found);
        }
        if let Err(obstacle) = &found
            && last.as_ref() != Some(&found)
        {
            self.warn_of(object, obstacle).await;
        }
        Look {
            found,
            at: Instant::now(),
        }
    }

    async fn capture(
        &self,
        key: &ObjectKey,
        object: &FederatedWorkload,
        source: &Source,
    ) -> Result<Capture, Obstacle> {
        if gitops::is_enabled(object) {
            return Err(Obstacle::new(
                "only the source's cluster may apply this workload: remove the annotation `hanse.dev/gitops`",
            ));
        }
        let selection = read_selection(&self.cluster.client, &key.0, source).await?;
        let slice = self.uplink.slice().borrow().clone();
        let owned = self.workload_key(key).zip(slice.as_deref());
        let lineage = owned.and_then(|(key, slice)| slice.workload(&key)?.lineage.as_ref());
        let is_held = lineage.is_some_and(|lineage| lineage.source != source.member);
        if let Some(unready) = selection.unready().filter(|_| !is_held) {
            return Err(Obstacle::new(&format!("it is not ready: {unready}")));
        }
        let is_single = object.spec.placement.mode == PlacementMode::Single;
        let capture = selection
            .capture(is_single)
            .map_err(|cause| Obstacle::new(&cause))?;
        if let Some(name) = capture.recreated_secret(&recorded_secrets(object)) {
            return Err(Obstacle::new(&format!(
                "Secret '{name}' was created anew, and the copied data may need its former values, which the other hosts still have: \
                 compare the values, then remove the workload's annotation `{SECRETS_ANNOTATION}`"
            )));
        }
        Ok(capture)
    }

    async fn write_capture(
        &self,
        object: &FederatedWorkload,
        capture: &Capture,
    ) -> Result<(), Obstacle> {
        let secrets = capture.secrets.iter();
        let references: Vec<_> = secrets
            .map(|secret| json!({"kind": secret["kind"], "name": secret["metadata"]["name"]}))
            .collect();
        let uids = object
            .spec
            .data
            .as_ref()
            .map(|_| json!(capture.secret_uids).to_string());
        if object.spec.manifests == capture.manifests
            && object.annotations().get(SECRETS_ANNOTATION) == uids.as_ref()
            && json!(object.spec.references) == json!(references)
        {
            return Ok(());
        }
        let metadata = json!({"uid": object.uid(), "annotations": {SECRETS_ANNOTATION: uids}});
        let patch = json!({"metadata": metadata, "spec": {"manifests": capture.manifests, "references": references}});
        let api = Api::<FederatedWorkload>::namespaced(
            self.cluster.client.clone(),
            &object.namespace().unwrap_or_default(),
        );
        bounded(api.patch(&object.name_any(), &merging(), &Patch::Merge(patch))).await?;
        Ok(())
    }

    async fn warn_of(&self, object: &FederatedWorkload, obstacle: &Obstacle) {
        let event = Event {
            type_: EventType::Warning,
            reason: if obstacle.is_empty {
                "SourceEmpty"
            } else {
                "SourceNotCaptured"
            }
            .into(),
            note: Some(format!(
                "the other members get no new version of the source: {}",
                obstacle.cause
            )),
            action: "Capture".into(),
            secondary: None,
        };
        _ = publish_event(
            self.cluster,
            &Cluster::new_recorder(&self.cluster.client, &self.cluster.member),
            event,
            object.object_ref(&()),
        )
        .await;
    }
}
