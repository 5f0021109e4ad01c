//! Keeps the clients of a database out until that database has taken its new role.

use super::Copies;
use crate::realize::{
    build::Built,
    objects::live::ObjectCache,
    state::copy::{CopyTarget, edit_delay},
};

impl Copies<'_> {
    /// Keeps the barrier of the former role in `built`, or makes the round remove it.
    /// `target.has_barrier` records whether the barrier was kept.
    pub(crate) fn keep_barrier(
        &self,
        built: &mut Built<'_>,
        live: &ObjectCache,
        target: &mut CopyTarget,
    ) {
        let workloads = self.stores.workloads;
        if target.probe.writable.is_none() {
            return;
        }
        let key = built.verified.key();
        let has_taken_role =
            workloads.with_copy(key, target.epoch, |watched| Some(watched.has_taken_role));
        for wanted in &mut built.objects {
            let found = live.get(&wanted.id).unwrap_or_default();
            let Some(kept) = target.role.with_former_barrier(&wanted.object, &found) else {
                continue;
            };
            if has_taken_role == Some(true) {
                workloads.with(key, |state| {
                    state.record.as_mut()?.objects.remove(&wanted.id)
                });
            } else {
                (wanted.object, target.has_barrier) = (kept, true);
            }
        }
        // The database of a release gets each role at once.
        let is_due = workloads.with_copy(key, target.epoch, |watched| {
            Some(watched.is_edit_due(target.role))
        });
        if !edit_delay(target.role).is_zero()
            && is_due != Some(true)
            && built.verified.spec().source.is_none()
        {
            let databases = built
                .objects
                .extract_if(.., |object| object.id.group_kind().is_database());
            built.done.extend(databases.map(|object| object.id));
            target.delays_edit = true;
        }
        // The pods of a release call `NAME-rw`, which has no barrier. A pod that fails at its start
        // would wait for the kubelet's backoff.
        if target.awaits_promotion() && built.verified.spec().is_whole() {
            let clients = built.objects.extract_if(.., |object| object.stop.is_some());
            built.done.extend(clients.map(|object| object.id));
        }
    }
}
