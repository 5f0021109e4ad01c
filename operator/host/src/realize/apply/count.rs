//! Sets the replica counts of objects before anything else, unless an autoscaler decides them.

use std::collections::BTreeSet;

use hanse_operator_member::cluster::CallError;
use serde_json::Value;

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{id::ObjectId, owned::scaled_by},
};

impl Round<'_> {
    /// Scales and stops existing objects, once for each decision. No fault of any object may block
    /// this step.
    pub(super) async fn count_first(&mut self, objects: &[BuiltObject], absent: &[ObjectId]) {
        // An object of this name may be another workload's.
        let exists = |id: &ObjectId| self.inventory.objects.contains_key(id);
        // With `spec.data` replicas start in their wave, after the copy is promoted.
        let has_data = self.verified.spec().data.is_some();
        let waits = |built: &BuiltObject| {
            has_data && built.count.as_ref().is_some_and(|count| count.replicas > 0)
        };
        for built in objects
            .iter()
            .filter(|built| exists(&built.id) && !waits(built))
        {
            if let Err(error) = self.set_count(built).await {
                self.findings.refuse(&built.id, &error);
            }
        }
        let absent: BTreeSet<ObjectId> = absent.iter().filter(|id| exists(id)).cloned().collect();
        if !absent.is_empty() {
            self.remove_stopped(&absent).await;
        }
    }

    async fn set_count(&self, built: &BuiltObject) -> Result<(), CallError> {
        let objects = self.stores.objects;
        let Some(count) = &built.count else {
            return Ok(());
        };
        let Some(live) = self.stores.live.get(&built.id) else {
            return Ok(());
        };
        let is_right = count
            .path
            .of(&live)
            .is_some_and(|found| *found == count.replicas);
        if is_right
            || (count.replicas > 0 && (self.is_autoscaled(built, &live) || self.must_stop()))
        {
            return Ok(());
        }
        // Later drift is corrected by applying, except a count that was set through `scale`: its
        // manager would conflict.
        let is_applied = self.record.objects.contains_key(&built.id);
        if is_applied
            && (scaled_by(&live, &count.path).is_none()
                || self.host.contests.set_back(&built.id).is_err())
        {
            return Ok(());
        }
        objects.scale(&built.id, &built.version, count).await
    }

    fn is_autoscaled(&self, built: &BuiltObject, live: &Value) -> bool {
        let autoscalers = self.stores.autoscalers;
        built.count.as_ref().is_some_and(|count| {
            let is_stopped = count.path.of(live).is_some_and(|found| *found == 0)
                && scaled_by(live, &count.path).is_none();
            (built.autoscaled && !is_stopped)
                || autoscalers
                    .manager_of(&built.id, live, &count.path)
                    .is_some()
        })
    }

    /// Leaves the replica count of a running object to its autoscaler.
    pub(super) fn leave_count(&self, built: &mut BuiltObject, live: &Value) {
        let Some(count) = built.count.as_ref().filter(|count| count.replicas > 0) else {
            return;
        };
        if !self.is_autoscaled(built, live) {
            return;
        }
        let path = &count.path;
        match path.of(live) {
            // Only Hanse has set the count so far. Under server-side apply, a field that its only
            // manager omits falls back to its default.
            Some(found) if scaled_by(live, path).is_none() => {
                path.set(&mut built.object, found.clone());
            }
            Some(_) | None => path.clear(&mut built.object),
        }
    }
}
