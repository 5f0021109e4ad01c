//! Recreates a `CronJob` when this member takes it over.
//!
//! Kubernetes catches up on the last run that a suspended `CronJob` missed, but the former host has
//! already done that run. A new `CronJob` has missed no run.

use hanse_operator_member::cluster::CallError;

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{id::ObjectId, inventory::Inventory, marks::workload_of},
};

impl Round<'_> {
    /// Records in the inventory each `CronJob` that is suspended here while another member runs it.
    pub(super) fn note_schedules(&mut self, objects: &[BuiltObject]) {
        let (is_standby, has_returned) = (self.verified.placement().prepared, self.has_returned());
        for built in objects.iter().filter(|built| is_cron_job(&built.id)) {
            let live = self.stores.live.get(&built.id);
            let is_suspended = live.is_some_and(|live| live["spec"]["suspend"] == true);
            if is_standby || (has_returned && is_suspended) {
                self.inventory.elsewhere.insert(built.id.clone());
            }
        }
    }

    /// Deletes a recorded `CronJob` that is to run here now. Returns whether it still exists, and
    /// so must not be applied yet.
    pub(super) async fn clear_schedule(&mut self, built: &BuiltObject) -> Result<bool, CallError> {
        let BuiltObject { id, version, .. } = built;
        if self.verified.placement().prepared || !has_stale_schedule(&self.inventory, id) {
            return Ok(false);
        }
        let found = self.stores.objects.get(id, version).await?;
        if found.is_some_and(|found| workload_of(&found.metadata).as_ref() == Some(self.key())) {
            self.recreate(id, version).await?;
            return Ok(true);
        }
        // The inventory forgets the CronJob before it is created again. Otherwise a later process
        // would delete the new object with its Jobs.
        self.inventory.elsewhere.remove(id);
        if let Err((_, error)) = self.write_inventory().await {
            self.inventory.elsewhere.insert(id.clone());
            return Err(error);
        }
        Ok(false)
    }
}

fn is_cron_job(id: &ObjectId) -> bool {
    id.is("batch", "CronJob")
}

/// Whether `id` is a recorded `CronJob` that Hanse made. An adopted object is never deleted.
fn has_stale_schedule(inventory: &Inventory, id: &ObjectId) -> bool {
    is_cron_job(id)
        && inventory.elsewhere.contains(id)
        && inventory.objects.get(id).is_some_and(|entry| entry.made)
}

#[cfg(test)]
mod tests {
    use hanse_core::workload::ScalePath;

    use super::*;
    use crate::realize::objects::inventory::Entry;

    #[test]
    fn only_a_cron_job_that_hanse_made_and_another_member_ran_is_made_anew() {
        let is_stale = |group: &str, kind: &str, made: bool, ran_elsewhere: bool| {
            let id = ObjectId {
                group: group.to_owned(),
                kind: kind.to_owned(),
                namespace: "shop".to_owned(),
                name: "invoices".to_owned(),
            };
            let entry = Entry {
                version: "v1".to_owned(),
                wave: 50,
                made,
                stop: None,
                scale: ScalePath::default(),
            };
            let inventory = Inventory {
                objects: [(id.clone(), entry)].into(),
                elsewhere: ran_elsewhere.then(|| id.clone()).into_iter().collect(),
                ..Inventory::default()
            };
            has_stale_schedule(&inventory, &id)
        };
        assert!(is_stale("batch", "CronJob", true, true));
        assert!(!is_stale("batch", "CronJob", true, false));
        assert!(!is_stale("batch", "CronJob", false, true));
        assert!(!is_stale("apps", "StatefulSet", true, true));
    }
}
