//! The state of a host: what its rounds share, and what it reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use hanse_core::{
    command::Command,
    health::{Rules, bounded},
    id::{Generation, WorkloadKey},
    slice::{AssignedPlacement, PlacementPhase, PlacementReport, Reports, Slice},
    state::Removal,
    traffic::SignedEndpoints,
    workload::ManifestId,
};
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use super::{
    autoscalers::Autoscalers,
    contest::Contests,
    copies::Copies,
    exposure::Exposures,
    inventory::{self, Inventory},
    live::Live,
    marked,
    metrics::RealizeMetrics,
    namespace::Namespaces,
    object_id::ObjectId,
    objects::Objects,
    pod_lists::PodLists,
    record::Record,
    verify::Verified,
    waits::Waits,
};
use crate::{
    authors::Authors,
    cluster::{CallError, Cluster, agenda::Agenda},
    observe::Terms,
    replicate::witness::OwnMember as _,
    seal::Circles,
    uplink::Uplink,
};

/// The state that all rounds share.
pub(super) struct Host {
    pub(super) cluster: Cluster,
    pub(super) uplink: Uplink,
    pub(super) terms: Terms,
    pub(super) authors: Authors,
    pub(super) circles: Circles,
    /// The removals under way that most voters have confirmed.
    pub(super) certified_removals: Mutex<BTreeMap<WorkloadKey, Removal>>,
    pub(super) objects: Objects,
    pub(super) exposures: Exposures,
    pub(super) copies: Copies,
    pub(super) live: Live,
    pub(super) waits: Waits,
    pub(super) agenda: Agenda<WorkloadKey>,
    pub(super) autoscalers: Autoscalers,
    pub(super) pods: PodLists,
    pub(super) namespaces: Namespaces,
    /// The inventories of what this process or an earlier one applied here.
    pub(super) inventories: Mutex<BTreeMap<WorkloadKey, Inventory>>,
    /// What carries Hanse's marks and is in no inventory, once that was asked.
    pub(super) unlisted: tokio::sync::OnceCell<Mutex<BTreeMap<WorkloadKey, Inventory>>>,
    /// What this process applied last, so that an unchanged workload needs no call.
    pub(super) applied: Mutex<BTreeMap<WorkloadKey, Record>>,
    /// By what rules of their authors the objects of workloads are judged, and of which generation these are.
    pub(super) rules: Mutex<BTreeMap<WorkloadKey, (Generation, Arc<Rules>)>>,
    /// Since when objects of a workload whose pods could be asked are not ready.
    pub(super) unready_since: Mutex<BTreeMap<WorkloadKey, Instant>>,
    pub(super) contests: Contests,
    pub(super) reports: Mutex<Reports>,
    pub(super) metrics: RealizeMetrics,
}

impl Host {
    /// Compiles the rules of a verified placement, unless they are those that were compiled last.
    pub(super) fn learn_rules(&self, verified: &Verified<'_>) {
        let generation = verified.placement().generation;
        let mut known = self.rules.lock();
        let last = known.get(verified.key());
        if last.is_none_or(|(of, _)| *of != generation) {
            let rules = Arc::new(Rules::of(&verified.spec().health_rules()));
            known.insert(verified.key().clone(), (generation, rules));
        }
    }

    /// The rules that were compiled last for a workload.
    pub(super) fn rules(&self, key: &WorkloadKey) -> Arc<Rules> {
        let known = self.rules.lock();
        let rules = known.get(key).map(|(_, rules)| rules.clone());
        rules.unwrap_or_default()
    }

    /// Forgets what this process applied of a workload.
    pub(super) fn forget(&self, key: &WorkloadKey) {
        self.applied.lock().remove(key);
        self.rules.lock().remove(key);
        self.exposures.forget(key);
        self.copies.learn(key, None);
        self.copies.unschedulable_since.lock().remove(key);
        self.unready_since.lock().remove(key);
    }

    pub(super) fn slice(&self) -> Option<Arc<Slice>> {
        self.uplink.slice().borrow().clone()
    }

    /// Whether what stops with this member's lease may run. A process that has just started has the lease of the one before it, if that ran on
    /// this machine; otherwise none, whatever the ledger says, until its first heartbeat is acknowledged.
    pub(super) fn holds_lease(&self) -> bool {
        let ends = self.uplink.standing().borrow().lease_ends;
        ends.is_some_and(|ends| ends > Instant::now())
    }

    /// Brings the inventory of a workload to the current format, if an older release wrote it.
    pub(super) async fn migrate(
        &self,
        key: &WorkloadKey,
        placement: Option<&AssignedPlacement>,
    ) -> Result<(), CallError> {
        let mut inventory = match self.inventories.lock().get_mut(key) {
            Some(outdated) if outdated.needs_migration => {
                // Before any call that may fail: a `Single` has to stop with the lease in any case.
                if let Some(Ok(Command::PutWorkload { spec, .. })) =
                    placement.map(|it| it.proof.read())
                {
                    outdated.learn_stops(&spec);
                }
                outdated.clone()
            }
            Some(_) | None => return Ok(()),
        };
        inventory::migrate(&self.cluster, &self.objects, key, &mut inventory).await?;
        self.inventories.lock().insert(key.clone(), inventory);
        Ok(())
    }

    /// What is here of a workload that is to be removed; `None` if nothing is.
    pub(super) async fn inventory_to_remove(
        &self,
        key: &WorkloadKey,
    ) -> Result<Option<Inventory>, CallError> {
        if let Some(known) = self.inventories.lock().get(key) {
            return Ok(Some(known.clone()));
        }
        // Another operator of this member may have applied it.
        if let Some(found) = inventory::find(&self.cluster, key).await? {
            self.inventories.lock().insert(key.clone(), found.clone());
            return Ok(Some(found));
        }
        let find = async || {
            let is_unknown = |key: &WorkloadKey| !self.inventories.lock().contains_key(key);
            marked::find(&self.objects, is_unknown)
                .await
                .map(Mutex::new)
        };
        let unlisted = self.unlisted.get_or_try_init(find).await?;
        // These may be objects that a confirmed removal has retained. Among the inventories they would look like a stray.
        Ok(unlisted.lock().get(key).cloned())
    }

    /// Forgets the objects of a workload whose removal is complete.
    pub(super) fn forget_inventory(&self, key: &WorkloadKey) {
        self.inventories.lock().remove(key);
        if let Some(unlisted) = self.unlisted.get() {
            unlisted.lock().remove(key);
        }
    }

    /// The objects among `ids` that other workloads of the same tenant want here.
    pub(super) fn heirs(
        &self,
        key: &WorkloadKey,
        ids: &BTreeSet<ObjectId>,
    ) -> BTreeMap<ManifestId, WorkloadKey> {
        if ids.is_empty() {
            return BTreeMap::new();
        }
        let wanted: BTreeSet<_> = ids.iter().map(ObjectId::manifest).collect();
        let slice = self.slice();
        let placements = slice.iter().flat_map(|slice| &slice.placements);
        let others = placements.filter(|(other, _)| {
            *other != key && other.owner == key.owner && other.namespace == key.namespace
        });
        let mut heirs = BTreeMap::new();
        for (other, placement) in others {
            // Searching the text is far cheaper than parsing it.
            if ids.iter().any(|id| placement.proof.body.contains(&id.name))
                && let Ok(Command::PutWorkload { spec, .. }) = placement.proof.read()
            {
                let manifests = spec.manifests.iter().filter(|it| wanted.contains(&it.id()));
                heirs.extend(manifests.map(|manifest| (manifest.id(), other.clone())));
            }
        }
        heirs
    }

    /// Adds the signed addresses. A host without them is not ready, so that a drain waits for its load balancer.
    fn add_endpoints(&self, key: &WorkloadKey, report: &mut PlacementReport) {
        let Some((by_name, slice)) = self
            .exposures
            .endpoints(key, &self.live, report.ready)
            .zip(self.slice())
        else {
            return;
        };
        if report.phase == PlacementPhase::Ready
            && let Some((host, _)) = by_name.iter().find(|(_, it)| it.addresses.is_empty())
        {
            report.phase = PlacementPhase::Applied;
            report.message =
                format!("the target of '{host}' has no address from its load balancer yet");
        }
        let ring = self.uplink.ring();
        let signer = ring.known(|it| {
            slice
                .members
                .get(&self.cluster.member)
                .is_some_and(|row| row.key == *it)
        });
        report.endpoints =
            Some(SignedEndpoints::sign(&slice.federation.id, key, by_name, signer).into());
    }

    /// Reports a placement. A failure is logged once, not with each attempt.
    pub(super) fn report(&self, key: &WorkloadKey, mut report: PlacementReport) {
        if let Some(cause) = self.cluster.unreachable.borrow().get(key)
            && report.phase == PlacementPhase::Ready
            && report.ready > 0
        {
            (report.phase, report.ready) = (PlacementPhase::Applied, 0);
            report.message = bounded(cause);
        }
        if let Some(cause) = self.copies.why_unwritable(key, report.epoch)
            && matches!(
                report.phase,
                PlacementPhase::Ready | PlacementPhase::Applied
            )
        {
            (report.phase, report.ready) = (PlacementPhase::Applied, 0);
            report.message = bounded(format!("{cause}; {}", report.message).trim_end_matches("; "));
        }
        self.add_endpoints(key, &mut report);
        report.copy = self.copies.report(key, report.epoch);
        let mut reports = self.reports.lock();
        let before = reports.placements.get(key);
        if before.is_some_and(|before| **before == report) {
            return;
        }
        let news = before.is_none_or(|before| before.message != report.message);
        if news
            && matches!(
                report.phase,
                PlacementPhase::Failed | PlacementPhase::Refused
            )
        {
            warn!(workload = %key, message = report.message, "placement failed");
        }
        reports.placements.insert(key.clone(), report.into());
        self.uplink.report(reports.clone());
    }

    /// Drops the reports of those of `workloads` that are neither placed here nor pending removal here.
    pub(super) fn forget_reports<'a>(
        &self,
        slice: &Slice,
        workloads: impl Iterator<Item = &'a WorkloadKey>,
    ) {
        let is_here = |key: &WorkloadKey| {
            slice.placements.contains_key(key) || slice.removals.contains_key(key)
        };
        let mut reports = self.reports.lock();
        let before = reports.placements.len();
        for key in workloads.filter(|key| !is_here(key)) {
            reports.placements.remove(key);
            self.copies.learn(key, None);
            self.exposures.forget(key);
        }
        if reports.placements.len() != before {
            self.live
                .forget_gone(|key| slice.placements.contains_key(key));
            self.uplink.report(reports.clone());
        }
    }
}
