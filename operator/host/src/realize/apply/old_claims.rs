//! Notices when a workload starts on PVCs from an earlier placement in this cluster.

use hanse_core::workload::ScaleTarget;
use tracing::warn;

use super::Round;
use crate::realize::{
    build::BuiltObject,
    objects::{
        claims::{CLAIM, list},
        inventory::Inventory,
    },
    state::record::Record,
};

impl Round<'_> {
    /// Whether the workload is placed here again before its objects from an earlier placement were
    /// removed.
    pub(super) fn has_returned(&self) -> bool {
        let key = self.key();
        let applied = self.stores.inventories.read(key, |known| known.epoch);
        applied.is_some_and(|epoch| {
            let last = self.stores.workloads.record(key);
            Record::is_return(last.as_ref(), epoch, self.verified.placement())
        })
    }

    /// Records in the inventory an existing PVC of an object that starts here. `before` is the
    /// inventory before this round.
    pub(super) async fn note_old_claims(&mut self, objects: &[BuiltObject], before: &Inventory) {
        let generation = self.verified.placement().generation;
        self.inventory
            .old_claims
            .retain(|_, noted| *noted == generation);
        let has_returned = self.has_returned();
        let mut starting = Vec::new();
        for built in objects.iter().filter(|built| {
            built.id.is("", CLAIM) || built.object["spec"]["volumeClaimTemplates"].is_array()
        }) {
            let target = ScaleTarget::Object(built.id.manifest());
            let is_elsewhere = self.verified.placement().prepared
                || (self.verified.share().of(&target) == 0
                    && self.verified.spec().counts().of(&target) > 0);
            if is_elsewhere {
                self.inventory.elsewhere.insert(built.id.clone());
            } else if (self.inventory.elsewhere.remove(&built.id)
                || has_returned
                || !before.objects.contains_key(&built.id))
                && self
                    .inventory
                    .objects
                    .get(&built.id)
                    .is_some_and(|entry| entry.made)
            {
                starting.push(built);
            }
        }
        if starting.is_empty() || self.verified.spec().data.is_some() {
            return;
        }
        let Ok(claims) = list(self.stores.objects, &self.verified.consent().namespace).await else {
            // The next round retries the list.
            self.inventory
                .elsewhere
                .extend(starting.iter().map(|built| built.id.clone()));
            return;
        };
        // A PVC that was just created has no volume yet, and none of the annotations that binding
        // adds.
        let bound = claims.into_iter().filter(|claim| {
            claim
                .annotations
                .iter()
                .any(|all| all.contains_key("pv.kubernetes.io/bind-completed"))
        });
        if let Some(claim) = bound
            .filter_map(|claim| claim.name)
            .find(|name| starting.iter().any(|built| uses(built, name)))
        {
            warn!(workload = %self.key(), claim, "reusing a volume from an earlier placement in this cluster");
            self.inventory.old_claims.insert(claim, generation);
        }
    }
}

/// Whether the PVC `claim` is `built` itself, or was created from a template of `built`.
fn uses(built: &BuiltObject, claim: &str) -> bool {
    let Some(templates) = built.object["spec"]["volumeClaimTemplates"].as_array() else {
        return built.id.name == claim;
    };
    let stem = claim.rsplit_once('-').map_or("", |(stem, _)| stem);
    templates
        .iter()
        .filter_map(|template| template["metadata"]["name"].as_str())
        .any(|template| stem == format!("{template}-{}", built.id.name))
}
