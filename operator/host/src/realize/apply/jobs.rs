//! Leaves a job to the controllers of this cluster once it exists.
//!
//! Kueue owns `spec.suspend` of its jobs, and writes node selectors into their templates. So Hanse
//! never writes that field, stops such a job by deletion, and applies it only once for each
//! manifest.

use hanse_core::workload::{Stop, is_under_kueue};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, applying, kueue};
use serde_json::{Value, json};

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{Write, id::ObjectId, live::typed, owned::fingerprint},
};

impl Round<'_> {
    /// Drops `spec.suspend` from the jobs that Kueue is known to manage, and makes deletion their
    /// way to stop. Moves them to `absent` if nothing may run here.
    pub(super) fn leave_to_kueue(
        &mut self,
        objects: &mut Vec<BuiltObject>,
        absent: &mut Vec<ObjectId>,
    ) {
        for built in objects
            .iter_mut()
            .filter(|built| built.id.group_kind().is_any_job())
        {
            let live = self.stores.live.get(&built.id);
            if is_under_kueue(&built.object) || live.as_ref().is_some_and(is_under_kueue) {
                self.record.under_kueue.insert(built.id.clone());
            }
            if self.record.under_kueue.contains(&built.id) {
                if let Some(spec) = built.object["spec"].as_object_mut() {
                    spec.remove("suspend");
                }
                built.stop = built.stop.map(|_| Stop::Delete);
            }
        }
        if self.verified.is_idle() {
            let queued =
                objects.extract_if(.., |built| self.record.under_kueue.contains(&built.id));
            absent.extend(queued.map(|built| built.id));
        }
    }

    /// Returns whether `built` is a job that must not be applied now. Prepares the queue of a job
    /// that is about to be created.
    pub(super) async fn holds_job_back(&mut self, built: &BuiltObject) -> Result<bool, CallError> {
        let objects = self.stores.objects;
        let BuiltObject { id, version, .. } = built;
        if !id.group_kind().is_any_job() {
            return Ok(false);
        }
        let is_known = self.record.under_kueue.contains(id);
        let writes_suspend = !built.object["spec"]["suspend"].is_null();
        if !(is_known || writes_suspend || self.has_operator_image(built)) {
            return Ok(false);
        }
        // The watch cache is empty just after a start of the operator.
        let found = match self.stores.live.get(id) {
            Some(live) => Some(live),
            None => objects
                .get(id, version)
                .await?
                .map(|found| typed(&id.group_kind(), version, &found)),
        };
        match found {
            Some(found) if !is_known && is_under_kueue(&found) => Ok(self.note_kueue(id)),
            Some(found) => self.keeps_job(built, &found).await,
            None if is_known => {
                let consent = self.verified.consent();
                if let Some(queue) = &consent.limits.queue {
                    kueue::open_guest_queue(self.stores.client, &consent.namespace, queue).await?;
                }
                Ok(false)
            }
            // Kueue's webhook adds the label in a namespace with a default queue.
            None if writes_suspend => {
                let dry_run = applying().dry_run();
                let tried = self
                    .send(id, version, &built.object, Write::Apply(&dry_run))
                    .await?;
                Ok(is_under_kueue(&tried) && self.note_kueue(id))
            }
            None => Ok(false),
        }
    }

    /// Whether `built` is a custom job with a fence or a guard. These containers name the
    /// operator's image, and the job's templates are immutable.
    fn has_operator_image(&self, built: &BuiltObject) -> bool {
        let spec = self.verified.spec();
        built.id.group_kind().is_custom() && (spec.has_fences() || spec.data.is_some())
    }

    /// Makes the next round treat the job as managed by Kueue. Returns true.
    fn note_kueue(&mut self, id: &ObjectId) -> bool {
        self.record.under_kueue.insert(id.clone());
        self.findings.waiting = Some(format!("{id} is being handed to Kueue").into());
        self.findings.transient = true;
        true
    }

    /// Whether the existing job stays as it is.
    async fn keeps_job(&mut self, built: &BuiltObject, found: &Value) -> Result<bool, CallError> {
        let is_queued = self.record.under_kueue.contains(&built.id);
        let is_suspended_by_hanse =
            !built.object["spec"]["suspend"].is_null() || found["spec"]["suspend"] == true;
        if !is_queued && (is_suspended_by_hanse || !self.has_operator_image(built)) {
            return Ok(false);
        }
        if found["metadata"]["annotations"][names::MANIFEST_ANNOTATION] == json!(built.task) {
            self.stores.live.put(&built.id, self.key(), found);
            self.record
                .objects
                .insert(built.id.clone(), fingerprint(found));
            return Ok(true);
        }
        // An edit would conflict with the fields of Kueue before it is found to be immutable.
        let recreates = is_queued && self.may_recreate(built);
        if recreates {
            self.recreate(&built.id, &built.version).await?;
        }
        Ok(recreates)
    }
}
