//! Writes the live objects of a source into `spec.manifests`, and its Secrets into
//! `spec.references`. From there, they are handled like any edit.
//!
//! A version is captured once it is ready and has lasted for one period, so a broken or
//! half-applied upgrade stays in the source.

mod guards;
mod pages;
mod read;
mod survey;
mod upgrades;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    health,
    id::Digest,
    level::Level,
    rollout::Steering,
    slice::{OwnedWorkload, Slice},
    source::{Capture, Uncaptured},
    watermark::Watermark,
    workload::{Manifest, Source},
};
use hanse_crds::{DataDriver, FederatedWorkload, PlacementMode};
use hanse_operator_member::cluster::{
    Cluster, bounded, merging, publish_event,
    watched::ObjectKey,
    work_queue::{Next, WorkQueue},
};
use kube::{
    Api, Resource as _, ResourceExt as _,
    api::Patch,
    runtime::events::{Event, EventType},
};
use parking_lot::Mutex;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::{
    guards::{Candidate, restore_command},
    read::{Kind, Obstacle, read_selection},
    survey::{Application, Survey},
};
use super::{Observer, gitops};

const PERIOD: Duration = Duration::from_secs(10);

/// The namespaces whose sources are read at once. Each namespace gets one look at a time, so that
/// it cannot delay the others.
const LOOKS_AT_ONCE: usize = 8;

/// The pause of a source whose namespace is being read. A look takes about this long.
const TAKE_TURNS: Duration = Duration::from_millis(100);

/// An upgrade that takes longer counts as stopped: twice Helm's default timeout.
const UPGRADE_WITHIN: Duration = Duration::from_mins(10);

/// Annotation on a workload with `data`: the UIDs of the captured Secrets.
const SECRETS_ANNOTATION: &str = "hanse.dev/source-secrets";

/// Annotation on a workload: the next capture passes all [`guards`].
const CAPTURE_ANNOTATION: &str = "hanse.dev/capture";

/// Annotation on a workload: the hash of the last capture's manifests.
const CAPTURED_ANNOTATION: &str = "hanse.dev/captured";

fn hash_of(capture: &Capture) -> String {
    Digest(Sha256::digest(json!(capture.manifests).to_string()).into()).to_string()
}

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
    upgrading_since: Option<Instant>,
    surroundings: LastingFindings,
}

/// The parts of a look that outlast a failure.
#[derive(Default)]
struct LastingFindings {
    survey: Survey,
    /// The objects that stay in the source, each as `KIND 'NAME'`.
    left_behind: Vec<String>,
    /// The age of the objects that were found.
    watermark: Watermark,
}

/// Whether the ledger and each member that has the workload know the rules of this level.
fn all_know(level: Level, slice: &Slice, owned: Option<&OwnedWorkload>) -> bool {
    let mut hosts = owned.into_iter().flat_map(|owned| owned.hosts.keys());
    slice.federation.level >= level
        && hosts.all(|host| slice.members.get(host).is_none_or(|row| row.level >= level))
}

impl Look {
    /// `is_written` says whether the workload has the version that was found.
    fn uncaptured(&self, is_written: bool) -> Option<Uncaptured> {
        let objects = &self.surroundings.left_behind;
        match &self.found {
            Err(Obstacle {
                kind: Kind::Empty | Kind::Stopped,
                cause,
            }) => Some(Uncaptured::Stopped(health::bounded(cause))),
            Err(Obstacle {
                kind: Kind::Upgrading,
                cause,
            }) => Some(Uncaptured::Upgrading(health::bounded(cause))),
            Ok(_) if !is_written => Some(Uncaptured::Upgrading(format!(
                "a new version is captured once it has lasted {} s",
                PERIOD.as_secs()
            ))),
            Ok(_)
            | Err(Obstacle {
                kind: Kind::Unready,
                ..
            }) => (!objects.is_empty())
                .then(|| Uncaptured::LeftBehind(health::bounded(&objects.join(", ")))),
        }
    }
}

impl Observer<'_> {
    /// Runs until it is dropped. `rounds` gets each workload whose Secrets have changed.
    pub(super) async fn capture_sources(&self, rounds: &WorkQueue<ObjectKey>) {
        tokio::join!(
            Box::pin(self.look_at_sources(rounds)),
            Box::pin(self.note_upgrades())
        );
    }

    async fn look_at_sources(&self, rounds: &WorkQueue<ObjectKey>) {
        let changed = WorkQueue::new();
        self.objects.tell(&changed);
        let looks = Mutex::new(BTreeMap::<ObjectKey, Look>::new());
        let busy = Mutex::new(BTreeSet::<String>::new());
        let look_at = async |key: ObjectKey| {
            let Some((object, source)) = self.sourced_here(&key) else {
                if looks.lock().remove(&key).is_some() {
                    self.sealing.shareable.captured.lock().remove(&key);
                    self.publish_uncaptured(&key, None);
                }
                return Next::Done;
            };
            let rest = looks
                .lock()
                .get(&key)
                .and_then(|last| PERIOD.checked_sub(last.at.elapsed()));
            if let Some(rest) = rest.filter(|rest| !rest.is_zero()) {
                return Next::After(rest);
            }
            if !busy.lock().insert(key.0.clone()) {
                return Next::After(TAKE_TURNS);
            }
            let last = looks.lock().remove(&key);
            let look = Box::pin(self.look(&object, &source, last, rounds)).await;
            busy.lock().remove(&key.0);
            looks.lock().insert(key, look);
            Next::After(PERIOD)
        };
        changed
            .work(LOOKS_AT_ONCE, &CancellationToken::new(), look_at)
            .await;
    }

    fn sourced_here(&self, key: &ObjectKey) -> Option<(Arc<FederatedWorkload>, Source)> {
        let object = self.objects.get(key)?.ok()?;
        let source = object.spec.source.as_ref()?;
        let source: Source = serde_json::from_value(json!(source)).ok()?;
        let is_wanted = source.member == self.cluster.member
            && (object.metadata.deletion_timestamp.is_none() || self.runs_outside_source(key));
        is_wanted.then_some((object, source))
    }

    /// Whether the primary is in another member. A deletion waits for its return, and the looks go
    /// on meanwhile, because a mistake in the source has to show in the status and to stop an
    /// automatic return.
    fn runs_outside_source(&self, key: &ObjectKey) -> bool {
        let (key, slice) = (self.workload_key(key), self.uplink.slice().borrow().clone());
        key.zip(slice).is_some_and(|(key, slice)| {
            let owned = slice.workload(&key);
            owned.is_some_and(|owned| !owned.removed && owned.runs_outside_source())
        })
    }

    async fn look(
        &self,
        object: &FederatedWorkload,
        source: &Source,
        last: Option<Look>,
        rounds: &WorkQueue<ObjectKey>,
    ) -> Look {
        let key = (object.namespace().unwrap_or_default(), object.name_any());
        let (last, upgrading_since, mut surroundings) =
            last.map_or_default(|look| (Some(look.found), look.upgrading_since, look.surroundings));
        let mut found = self.capture(&key, object, source, &mut surroundings).await;
        let mut is_written = found
            .as_ref()
            .is_ok_and(|capture| self.is_captured(&key, object, capture));
        let is_stable = object.spec.manifests.is_empty() || last.as_ref() == Some(&found);
        let is_confirmed = object.annotations().contains_key(CAPTURE_ANNOTATION);
        // The ledger gets no new version of a deleted workload.
        let is_deleted = object.metadata.deletion_timestamp.is_some();
        if let Ok(capture) = &found
            && is_stable
            && !is_deleted
            && self
                .note_watermark(&key, &surroundings.watermark, !is_written || is_confirmed)
                .await
        {
            let before = self
                .sealing
                .shareable
                .captured
                .lock()
                .insert(key.clone(), capture.secrets.clone());
            let written = self.write_capture(object, capture).await;
            if before.as_ref() != Some(&capture.secrets) {
                rounds.mark(key.clone());
            }
            (found, is_written) = (written.and(found), true);
        }
        if found.is_ok() && is_written {
            self.end_upgrade(&key, source).await;
        }
        let kind = found.as_ref().err().map(|obstacle| obstacle.kind);
        let upgrading_since =
            (kind == Some(Kind::Upgrading)).then(|| upgrading_since.unwrap_or_else(Instant::now));
        if upgrading_since.is_some_and(|since| since.elapsed() > UPGRADE_WITHIN) {
            found = found.map_err(|obstacle| Kind::Stopped.because(&obstacle.cause));
        }
        if let Err(obstacle) = &found
            && last.as_ref() != Some(&found)
        {
            self.tell_of(object, obstacle).await;
        }
        let look = Look {
            found,
            at: Instant::now(),
            upgrading_since,
            surroundings,
        };
        self.publish_uncaptured(&key, look.uncaptured(is_written || is_deleted));
        look
    }

    /// Records the age of a version before that version is captured. Returns whether the ledger has
    /// all that it needs.
    async fn note_watermark(
        &self,
        key: &ObjectKey,
        watermark: &Watermark,
        is_new_version: bool,
    ) -> bool {
        let (workload, slice) = (self.workload_key(key), self.uplink.slice().borrow().clone());
        let Some((workload, slice)) = workload.zip(slice) else {
            return false;
        };
        let Some(owned) = slice.workload(&workload).filter(|owned| !owned.removed) else {
            return true;
        };
        let is_known = |known: &Watermark| {
            known == watermark || !is_new_version && known.has_objects_of(watermark)
        };
        if slice.federation.level < Level::KEPT_COPIES || owned.watermark().is_some_and(is_known) {
            return true;
        }
        let watermark = Box::new(watermark.clone());
        self.steer(workload, Steering::NoteCapture { watermark })
            .await
    }

    /// Hands the result to this member's report, from which each cluster of the owner learns it.
    fn publish_uncaptured(&self, key: &ObjectKey, result: Option<Uncaptured>) {
        let Some(key) = self.workload_key(key) else {
            return;
        };
        self.cluster
            .uncaptured
            .send_if_modified(|all| match result {
                Some(result) => all.insert(key, result.clone()) != Some(result),
                None => all.remove(&key).is_some(),
            });
    }

    /// Whether the workload has this version. A new process knows the captured Secrets only from
    /// its second look on.
    fn is_captured(&self, key: &ObjectKey, object: &FederatedWorkload, capture: &Capture) -> bool {
        let secrets = self.sealing.shareable.captured.lock();
        capture.has_version_of(&object.spec.manifests)
            && secrets
                .get(key)
                .is_none_or(|secrets| *secrets == capture.secrets)
    }

    /// The workload's manifests in the ledger, with the values of their Secrets.
    async fn stored_manifests(&self, key: &ObjectKey) -> Option<Vec<Manifest>> {
        let (key, slice) = (
            self.workload_key(key)?,
            self.uplink.slice().borrow().clone()?,
        );
        let mut spec = slice.workload(&key)?.spec.as_ref().clone();
        let values = self
            .sealing
            .circles
            .open(&key, spec.sealed.as_ref()?)
            .await
            .ok()?;
        spec.put_values(&values).ok()?;
        Some(spec.manifests)
    }

    /// Fails for a Secret that was created anew with other values. Helm creates the Secret of a
    /// hook anew in each upgrade.
    async fn check_secrets(
        &self,
        key: &ObjectKey,
        candidate: &Candidate<'_>,
    ) -> Result<(), Obstacle> {
        let (object, capture) = (candidate.object, candidate.capture);
        let (mut recorded, accept) = match candidate.secrets_recreated_unrecorded() {
            Some(secrets) => (secrets, format!("{CAPTURE_ANNOTATION}=true")),
            None => (recorded_secrets(object), format!("{SECRETS_ANNOTATION}-")),
        };
        while let Some(name) = capture.recreated_secret(&recorded) {
            let stored = self.stored_manifests(key).await;
            let stored = stored.ok_or_else(|| {
                Kind::Upgrading.because("the former values of its Secrets cannot be read now")
            })?;
            if !capture.keeps_values(name, &stored) {
                let (namespace, workload) = key;
                return Err(Obstacle::new(&format!(
                    "Secret '{name}' was created anew with other values, or has returned to such values. The copied data may need the \
                     former values, which the other hosts still have: get them back with {}, or accept the new values in the source with \
                     `kubectl -n {namespace} annotate fwl {workload} {accept}`",
                    restore_command(object)
                )));
            }
            recorded.remove(name);
        }
        Ok(())
    }

    async fn capture(
        &self,
        key: &ObjectKey,
        object: &FederatedWorkload,
        source: &Source,
        surroundings: &mut LastingFindings,
    ) -> Result<Capture, Obstacle> {
        if gitops::is_enabled(object) {
            return Err(Obstacle::new(
                "only the source's cluster may apply this workload: remove the annotation `hanse.dev/gitops`",
            ));
        }
        let slice = self.uplink.slice().borrow().clone();
        // A capture at too low a level would drop objects and replicas.
        let slice =
            slice.ok_or_else(|| Kind::Upgrading.because("this operator is not attached yet"))?;
        let (level, owned) = (
            slice.federation.level,
            self.workload_key(key).and_then(|key| slice.workload(&key)),
        );
        if owned.is_some_and(|owned| owned.keepers().next().is_some()) {
            // The Secrets of a new release must not replace the sealed values of the kept copy
            // after a restore.
            self.sealing.shareable.captured.lock().remove(key);
            return Err(Kind::Upgrading.because("a deleted workload of this name has a kept copy"));
        }
        let owned = owned.filter(|owned| !owned.removed);
        if owned.is_some_and(|owned| {
            owned.is_being_taken_over() || !owned.spec.has_source_in(&source.member)
        }) {
            return Err(Kind::Upgrading.because("the source moves to another cluster"));
        }
        if owned.is_some_and(|owned| owned.restore().is_some()) {
            return Err(Kind::Upgrading.because("the source is being restored"));
        }
        let application = Application {
            client: &self.cluster.client,
            namespace: &key.0,
            source,
            is_whole: level >= Level::WHOLE_RELEASES,
            has_database: object
                .spec
                .data
                .as_ref()
                .is_some_and(|data| data.driver == DataDriver::CloudNativePG),
            copies_idle_claims: object.spec.data.is_some()
                && all_know(Level::KEPT_COPIES, &slice, owned),
            captured: &object.spec.manifests,
        };
        let read = read_selection(application, &mut surroundings.survey).await;
        let (selection, left_behind, helm) = read.map_err(|obstacle| match obstacle.kind {
            Kind::Empty if owned.is_some() => Kind::Empty.because(&format!(
                "{}: {} brings it back",
                obstacle.cause,
                restore_command(object)
            )),
            Kind::Empty | Kind::Stopped | Kind::Upgrading | Kind::Unready => obstacle,
        })?;
        surroundings.left_behind = left_behind;
        surroundings.watermark = Watermark::new(source, helm, selection.objects());
        let lineage = owned.and_then(|owned| owned.lineage.as_ref());
        let is_held = lineage.is_some_and(|lineage| lineage.source != source.member);
        let is_single = object.spec.placement.mode == PlacementMode::Single;
        let capture = if application.is_whole {
            selection.capture_whole()
        } else {
            selection
                .capture(is_single)
                .map_err(|cause| Obstacle::new(&cause))?
        };
        let candidate = Candidate {
            object,
            selection: &selection,
            capture: &capture,
            watermark: &surroundings.watermark,
            earlier: owned.and_then(OwnedWorkload::watermark),
            is_held,
            editor: owned
                .map(|owned| &owned.home)
                .filter(|home| **home != source.member),
        };
        self.check_secrets(key, &candidate).await?;
        if !object.annotations().contains_key(CAPTURE_ANNOTATION) {
            candidate.check()?;
        }
        if let Some(unready) = selection.unready().filter(|_| !is_held) {
            let kind = if self.is_captured(key, object, &capture) {
                Kind::Unready
            } else {
                Kind::Upgrading
            };
            return Err(kind.because(&format!("it is not ready: {unready}")));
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
        let hash = hash_of(capture);
        if object.spec.manifests == capture.manifests
            && object.annotations().get(CAPTURED_ANNOTATION) == Some(&hash)
            && object.annotations().get(SECRETS_ANNOTATION) == uids.as_ref()
            && json!(object.spec.references) == json!(references)
            && !object.annotations().contains_key(CAPTURE_ANNOTATION)
        {
            return Ok(());
        }
        let metadata = json!({"uid": object.uid(), "annotations": {SECRETS_ANNOTATION: uids, CAPTURED_ANNOTATION: hash, CAPTURE_ANNOTATION: null}});
        let patch = json!({"metadata": metadata, "spec": {"manifests": capture.manifests, "references": references}});
        let api = Api::<FederatedWorkload>::namespaced(
            self.cluster.client.clone(),
            &object.namespace().unwrap_or_default(),
        );
        bounded(api.patch(&object.name_any(), &merging(), &Patch::Merge(patch))).await?;
        Ok(())
    }

    async fn tell_of(&self, object: &FederatedWorkload, obstacle: &Obstacle) {
        let (type_, reason) = match obstacle.kind {
            Kind::Empty => (EventType::Warning, "SourceEmpty"),
            Kind::Stopped => (EventType::Warning, "SourceNotCaptured"),
            Kind::Upgrading => (EventType::Normal, "SourceUpgrading"),
            Kind::Unready => return,
        };
        let event = Event {
            type_,
            reason: reason.into(),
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
