//! Keeps an upgrade of the operator from restarting pods with a fence or a guard of their volumes:
//! they get the new containers with their next rollout.

use hanse_core::{
    data::{with_running_database_fence, with_running_guard},
    limits::with_running_resources,
    workload::{has_same_pods, with_running_fences},
};
use hanse_crds::names;
use hanse_operator_member::cluster::{CallError, applying};

use super::Round;
use crate::realize::{build::BuiltObject, objects::Write};

impl Round<'_> {
    /// Puts the fences and the guard of the running pods into `built`, if nothing else in their
    /// template changes.
    pub(super) async fn keep_running_fences(
        &self,
        built: &mut BuiltObject,
    ) -> Result<(), CallError> {
        let cluster = self.stores.cluster;
        let is_fenced = self.verified.fence().is_some() && built.stop.is_some();
        let has_pods = built.id.group_kind().pod_pointer().is_some();
        let may_have_guard = has_pods && self.verified.spec().data.is_some();
        let is_database = self.verified.fence().is_some() && built.id.group_kind().is_database();
        if !is_fenced && !may_have_guard && !is_database {
            return Ok(());
        }
        let objects = self.stores.objects;
        // Reads from the API server: just after an upgrade, the watch cache is still empty.
        let found = objects.get(&built.id, &built.version).await?;
        let live = serde_json::to_value(found).unwrap_or_default();
        if let Some(kept) =
            with_running_database_fence(&built.object, &live, cluster.clock.now().0.as_second())
        {
            built.object = kept;
        }
        let guarded = with_running_guard(&built.object, &live);
        let wanted = guarded.as_ref().unwrap_or(&built.object);
        let fenced = with_running_fences(wanted, &live, names::FIELD_MANAGER).or(guarded);
        let wanted = fenced.as_ref().unwrap_or(&built.object);
        let Some(kept) = with_running_resources(wanted, &live).or(fenced) else {
            return Ok(());
        };
        // Only the API server knows the template with its defaults and mutations.
        match self
            .send(
                &built.id,
                &built.version,
                &kept,
                Write::Apply(&applying().dry_run()),
            )
            .await
        {
            Ok(tried) if has_same_pods(&tried, &live) => built.object = kept,
            Ok(_) | Err(CallError::Immutable { .. } | CallError::Refused { .. }) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
