//! Tracks the PVCs of a source: notices a deleted PVC, lets its deletion finish, and never
//! recreates it unless asked.

use std::collections::BTreeMap;

use hanse_core::{
    cause::{Cause, Wait},
    command::Command,
    data::{DataDecision, Role, TEMPLATE_CLAIM_ANNOTATION, is_mover},
    fields,
    id::WorkloadKey,
    source::{KnownClaims, LiveClaim},
};
use hanse_operator_member::cluster::CallError;
use serde_json::json;

use super::Sources;
use crate::realize::{
    build::Built,
    objects::{claims, inventory::SourceObjects},
    step::{StepResult, StepState},
};

/// The PVCs of a namespace, by name.
pub(super) type Claims = BTreeMap<String, LiveClaim>;

/// Returns the record of the source's PVCs, updated from the `live` PVCs.
pub(super) fn compare(
    built: &Built<'_>,
    known: Option<&SourceObjects>,
    live: &Claims,
) -> KnownClaims {
    let placement = built.verified.placement();
    let before = known.map_or_default(|known| known.claims.clone());
    let copied = built.verified.written().copied_claims();
    before.after(&copied, live, !placement.prepared, placement.orders.adopt)
}

/// Removes the PVCs that must not be created from `built`. In a running source, each `StatefulSet`
/// creates its own PVCs. A held source creates only the PVCs that it has never had.
pub(super) fn make_no_deleted_claim(
    built: &mut Built<'_>,
    observed: &SourceObjects,
    live: &Claims,
) {
    let unwanted = built.objects.extract_if(.., |claim| {
        let name = &claim.id.name;
        fields::annotation(&claim.object, TEMPLATE_CLAIM_ANNOTATION).is_some()
            && live.get(name).is_none_or(|claim| claim.is_deleted)
            && (observed.runs || !observed.claims.may_make(name))
    });
    built.done.extend(unwanted.map(|claim| claim.id));
}

/// Returns the cause of a wait if the source lacks a PVC.
pub(super) fn loss(built: &Built<'_>, observed: &SourceObjects, live: &Claims) -> Option<Wait> {
    lost_claim(built, observed, live).or_else(|| emptied_set(built, observed, live))
}

/// Returns the cause of a wait for a `StatefulSet` without replicas. It keeps the mover of its
/// first ordinal, although its retention policy may have deleted that ordinal's PVCs.
fn emptied_set(built: &Built<'_>, observed: &SourceObjects, live: &Claims) -> Option<Wait> {
    let mut gone = observed
        .claims
        .scaled_away()
        .filter(|name| !live.contains_key(*name));
    let (claim, set) = gone.find_map(|claim| {
        let (stem, _) = claim.rsplit_once('-')?;
        let mut sets = built.verified.written().manifests.iter();
        let set = sets.find(|it| {
            it.kind == "StatefulSet"
                && it.replicas() == Some(0)
                && stem.ends_with(&format!("-{}", it.name))
        })?;
        built
            .verified
            .spec()
            .copied_claims()
            .contains(claim)
            .then_some((claim, &set.name))
    })?;
    let namespace = &observed.namespace;
    Some(Cause::LostData.with(format!(
        "claim '{claim}', which `whenScaled: Delete` has deleted: the copies go on after `kubectl -n {namespace} scale statefulset {set} --replicas=1`"
    )))
}

fn lost_claim(built: &Built<'_>, observed: &SourceObjects, live: &Claims) -> Option<Wait> {
    let (key, role) = (built.verified.key(), built.verified.placement().role);
    let is_awaited = |name: &&String| observed.runs || !observed.claims.may_make(name);
    let name = observed.claims.lost().iter().find(is_awaited)?;
    let fate = match live.get(name) {
        Some(claim) if claim.is_deleted => "is being deleted",
        Some(_) => "was replaced",
        None => "was deleted",
    };
    let (workload, namespace) = (&key.name, &key.namespace);
    let message = format!(
        "the data of claim '{name}', which {fate}: `kubectl hanse federate {workload} -n {namespace} --restore` brings it back from \
         another member"
    );
    // A former primary still hands over the data of a deleted PVC.
    let cause = if observed.runs || matches!(role, Some(Role::Follower { .. })) {
        Cause::LostData
    } else {
        Cause::Other
    };
    Some(cause.with(message))
}

impl Sources<'_> {
    pub(super) async fn live_claims(&self, namespace: &str) -> Result<Claims, CallError> {
        let mut live = Claims::new();
        for metadata in claims::list(self.stores.objects, namespace).await? {
            let mut owners = metadata.owner_references.iter().flatten();
            let claim = LiveClaim {
                is_scaled_away: owners.any(|owner| owner.kind == "Pod"),
                is_deleted: metadata.deletion_timestamp.is_some(),
                uid: metadata.uid.unwrap_or_default(),
            };
            live.insert(metadata.name.unwrap_or_default(), claim);
        }
        Ok(live)
    }

    /// Lets the movers start with an empty PVC that a `StatefulSet` has created after its retention
    /// policy had deleted the former PVC.
    pub(super) async fn adopt_new_claims(&self, key: &WorkloadKey, observed: &SourceObjects) {
        let (ledger, member) = (self.stores.ledger, &self.stores.cluster.member);
        let epoch = ledger
            .slice()
            .filter(|_| observed.claims.needs_adoption())
            .and_then(|slice| {
                let lineage = slice
                    .workload(key)?
                    .lineage
                    .as_ref()
                    .filter(|it| it.source == *member)?;
                Some(lineage.epoch_under(slice.members.get(member)?.lease.epoch()))
            });
        if let Some(epoch) = epoch {
            let decision = DataDecision::Promote {
                epoch,
                member: Some(member.clone()),
                after_ms: None,
            };
            ledger
                .confirm(Command::DecideData {
                    workload: key.clone(),
                    decision,
                })
                .await;
        }
    }

    /// Stops each mover that is the last user of a deleted PVC, or that follows while the hold is
    /// not proven to work. A deleted PVC is still copied while the application uses it, and for a
    /// handover. `hold` is the state of the hold's test, and is returned unchanged.
    pub(super) async fn stop_harmful_movers(
        &self,
        built: &mut Built<'_>,
        observed: &SourceObjects,
        live: &Claims,
        hold: StepState,
    ) -> StepResult {
        let role = built.verified.placement().role;
        let mut deleted: Vec<_> = live.iter().filter(|(_, claim)| claim.is_deleted).collect();
        if let Some(holder) = self
            .holder(built.verified.key(), observed)
            .filter(|_| !deleted.is_empty())
        {
            let mut pods = holder.pods().await?;
            pods.retain(|pod| pod["spec"]["nodeName"].is_string());
            deleted.retain(|(name, claim)| {
                let is_handed_over = role == Some(Role::Source) && !claim.is_scaled_away;
                !is_handed_over && !pods.iter().any(|pod| claims::mounts(pod, name))
            });
        }
        let is_unproven = !hold.is_done() && !role.is_some_and(Role::serves);
        let harmful = built.objects.extract_if(.., |mover| {
            let pod = &mover.object["spec"]["template"];
            is_mover(&mover.object)
                && (is_unproven || deleted.iter().any(|(name, _)| claims::mounts(pod, name)))
        });
        for mover in harmful.collect::<Vec<_>>() {
            let found = self.stores.live.get(&mover.id);
            if found.is_some_and(|found| found["spec"]["replicas"] != 0) {
                let stop = json!({"spec": {"replicas": 0}});
                self.stores
                    .objects
                    .merge(&mover.id, &mover.version, &stop)
                    .await?;
            }
            built.done.insert(mover.id);
        }
        Ok(hold)
    }
}
