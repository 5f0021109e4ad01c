//! Keeps an upgrade of the operator from restarting fenced pods: they get the new fence with their next rollout.

use hanse_core::workload::{has_same_pods, with_running_fences};
use hanse_crds::names;

use super::{apply::Round, build::BuiltObject, objects::Write};
use crate::cluster::{CallError, applying};

impl Round<'_> {
    /// Puts the fences of the running pods into `built`, if nothing else in their template changes.
    pub(super) async fn keep_running_fences(
        &self,
        built: &mut BuiltObject,
    ) -> Result<(), CallError> {
        if self.verified.fence().is_none() || built.stop.is_none() {
            return Ok(());
        }
        let objects = &self.host.objects;
        // Not from the watch: just after an upgrade that has listed nothing yet.
        let found = objects.get(&built.id, &built.version).await?;
        let live = serde_json::to_value(found).unwrap_or_default();
        let Some(kept) = with_running_fences(&built.object, &live, names::FIELD_MANAGER) else {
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
