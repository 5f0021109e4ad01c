//! Keeps the `FederatedWorkload`s of this owner and the ledger's workloads equal.
//!
//! One round per workload: read the object and the slice, decide, execute, and decide again until
//! nothing is left to do. Rounds of one workload never overlap, so the next round finds in
//! [`Memories`] the writes of the last round even before the watch shows them.
//!
//! This file follows an edit from top to bottom. [`run`] watches, and marks the workloads that need
//! a round. [`Observer::step`] gathers the facts, [`decide`] makes a plan from them, and
//! [`Observer::act`] carries the plan out.
//!
//! | part | module | job |
//! |---|---|---|
//! | watch | [`definitions`] | knows which custom kinds scale |
//! | | [`guest_namespaces`] | knows the namespaces of guests |
//! | | [`shareable`] | has the Secrets and `ConfigMap`s that workloads may refer to |
//! | | [`capture`] | writes the objects of a source into its workload |
//! | | [`readers`] | shares keys, and notes the members that can open each workload's Secrets |
//! | facts | [`spec`] | converts a specification between the object's types and the ledger's |
//! | | [`memory`] | keeps state between rounds |
//! | | [`gitops`] | has the state of objects that several clusters apply from one repository |
//! | decision | [`edit`] | decides about one workload; pure |
//! | execution | [`proven`] | has the voters certify the row that a decision rests on |
//! | | [`round`] | writes the object, or proposes to the ledger |
//! | | [`takeover`] | makes the calls that `GitOps` objects need |
//! | | [`renew`], [`pace`] | put an unedited workload again, and limit how often |
//! | | [`sealing`] | reads references and seals values |
//! | | [`bundle`] | gives a companion the limits of its main workload |
//! | | [`editable`] | prepares a copy for `kubectl apply` |

use std::{collections::BTreeSet, fmt::Debug, sync::Arc};

use hanse_core::{
    id::{MemberName, WorkloadKey},
    slice::Slice,
};
use hanse_crds::FederatedWorkload;
use hanse_operator_member::{
    authors::Authors,
    cluster::{
        CallError, Cluster,
        local::WatchedWorkloads,
        optional,
        watched::ObjectKey,
        work_queue::{Next, WorkQueue},
    },
    identity::KeptMembership,
    uplink::{Uplink, UplinkGone},
};
use k8s_openapi::{
    api::core::v1::Namespace,
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{Api, CustomResourceExt};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use self::{
    definitions::Definitions,
    edit::{
        Decision, Eviction, Facts, Memory, Plan, Sealed, Synced, View, Written, decide, newest,
    },
    gitops::{Divergence, GitOpsFacts},
    guest_namespaces::GuestNamespaces,
    memory::Memories,
    readers::CircleReaders,
    round::{Round, RoundError, RoundFlow, removal::is_orphaned},
    sealing::Sealing,
    spec::copied_spec,
};
use super::{
    AllProblems,
    problems::{Accepted, Notes, Problem, Problems},
};

mod bundle;
mod capture;
pub(super) mod definitions;
mod edit;
mod editable;
pub(super) mod gitops;
pub(super) mod guest_namespaces;
mod memory;
mod pace;
mod proven;
pub(super) mod readers;
mod renew;
mod round;
pub(super) mod sealing;
mod shareable;
pub(super) mod spec;
mod takeover;

/// Workloads processed at once. Each waits most of the time for the API server or the ledger.
const ROUNDS_AT_ONCE: usize = 64;
/// Steps of one round: guard, put, follow and a conflict in between make four. A round with more is
/// in a loop; it ends and is retried later.
const STEPS_PER_ROUND: usize = 8;

/// The end of a round that is retried later.
const RETRY: RoundFlow = RoundFlow::Finished(Next::Retry);

/// Observes until `stop`.
pub(super) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    (objects, guests): (&WatchedWorkloads, &GuestNamespaces),
    definitions: &Definitions,
    sealing: &Sealing<'_>,
    (problems, membership): (&AllProblems, &KeptMembership),
    stop: &CancellationToken,
) {
    let work_queue = WorkQueue::new();
    let listed = async { tokio::join!(objects.completed(), definitions.known()) };
    if stop.run_until_cancelled(listed).await.is_none() {
        return;
    }
    objects.tell(&work_queue);
    let observer = Observer {
        cluster,
        uplink,
        objects,
        definitions,
        problems: &problems.workloads,
        accepted: &problems.accepted,
        divergences: &problems.divergences,
        memories: Memories::default(),
        sealing,
        readers: &problems.readers,
        authors: Authors::new(membership.clone(), uplink.clone()),
        doubted: Mutex::default(),
        guests,
    };
    let working = async {
        if stop
            .run_until_cancelled(observer.guests.completed())
            .await
            .is_some()
        {
            work_queue
                .work(ROUNDS_AT_ONCE, stop, |key| observer.round(key))
                .await;
        }
    };
    tokio::join!(
        stop.run_until_cancelled(observer.guests.mark_released(objects, &work_queue)),
        working,
        observer.mark_changes(&work_queue, stop),
        stop.run_until_cancelled(observer.mark_definitions(&work_queue)),
        stop.run_until_cancelled(observer.mark_shareable(&work_queue)),
        stop.run_until_cancelled(observer.mark_readers(&work_queue)),
        stop.run_until_cancelled(Box::pin(observer.capture_sources(&work_queue))),
    );
}

/// The object of a workload in the local API server.
#[must_use]
pub fn object_key(workload: &WorkloadKey) -> ObjectKey {
    (workload.namespace.to_string(), workload.name.to_string())
}

struct Observer<'a> {
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    objects: &'a WatchedWorkloads,
    definitions: &'a Definitions,
    problems: &'a Problems<WorkloadKey>,
    accepted: &'a Accepted<WorkloadKey>,
    divergences: &'a Notes<WorkloadKey, Divergence>,
    sealing: &'a Sealing<'a>,
    readers: &'a Notes<WorkloadKey, CircleReaders>,
    memories: Memories,
    authors: Authors,
    guests: &'a GuestNamespaces,
    /// The leaders that have told of workloads which nobody had signed.
    doubted: Mutex<BTreeSet<MemberName>>,
}

impl Observer<'_> {
    /// Marks the workloads whose rows differ from the slice before, and the workloads that wait for
    /// a newer slice.
    async fn mark_changes(&self, work_queue: &WorkQueue<ObjectKey>, stop: &CancellationToken) {
        let mut slices = self.uplink.slice();
        let mut seen: Option<Arc<Slice>> = slices.borrow_and_update().clone();
        let all = seen.iter().flat_map(|slice| slice.workloads.keys());
        work_queue.mark_all(all.map(object_key));
        while let Some(Ok(())) = stop.run_until_cancelled(slices.changed()).await {
            let newest = slices.borrow_and_update().clone();
            match (&seen, &newest) {
                (Some(seen), Some(newest)) => {
                    work_queue.mark_all(newest.changed_workloads(seen).map(object_key));
                    self.mark_takeovers(seen, newest, work_queue);
                    self.mark_revocations(seen, newest, work_queue);
                    self.mark_companions(seen, newest, work_queue);
                    let key =
                        |slice: &Slice| slice.members.get(&self.cluster.member).map(|row| row.key);
                    if newest.federation.level != seen.federation.level || key(newest) != key(seen)
                    {
                        // The requests and fields that the earlier level ruled out may be proposed
                        // now.
                        self.memories.forget_refused();
                        work_queue.mark_all(self.objects.keys());
                    }
                }
                (None, Some(newest)) => {
                    work_queue.mark_all(newest.workloads.keys().map(object_key));
                }
                (_, None) => {}
            }
            work_queue.mark_all(self.memories.take_waiting());
            seen = newest;
        }
    }

    /// Marks all workloads when custom kinds scale otherwise than before.
    async fn mark_definitions(&self, work_queue: &WorkQueue<ObjectKey>) {
        let mut changes = self.definitions.changes();
        while changes.changed().await.is_ok() {
            if self.definitions.look() {
                work_queue.mark_all(self.objects.keys());
            }
        }
    }

    /// Takes steps until nothing is left to do about one workload.
    async fn round(&self, at: ObjectKey) -> Next {
        let Some(key) = self.workload_key(&at) else {
            return Next::Done;
        };
        for _ in 0..STEPS_PER_ROUND {
            match self.step(&at, &key).await {
                Ok(RoundFlow::Again) => {}
                Ok(RoundFlow::Finished(next)) => return next,
                Err(RoundError::Propose(UplinkGone)) => return Next::Done,
                Err(RoundError::Write(error)) => {
                    tracing::debug!(workload = %key, %error, "cannot write the workload, retrying");
                    return Next::Retry;
                }
            }
        }
        Next::Retry
    }

    /// The workload of an object. The ledger takes every name that an API server does.
    fn workload_key(&self, (namespace, name): &ObjectKey) -> Option<WorkloadKey> {
        Some(WorkloadKey {
            owner: self.cluster.owner.clone(),
            namespace: namespace.parse().ok()?,
            name: name.parse().ok()?,
        })
    }

    /// Reads the slice and the object, gathers the facts, and acts on them.
    async fn step(&self, at: &ObjectKey, key: &WorkloadKey) -> Result<RoundFlow, RoundError> {
        let Some(slice) = self.uplink.slice().borrow().clone() else {
            self.memories.wait(at);
            // The first slice may have arrived since, and the waiting objects may have been marked
            // before this object was added.
            let arrived = self.uplink.slice().borrow().is_some();
            return Ok(if arrived {
                RoundFlow::Again
            } else {
                RoundFlow::Finished(Next::Done)
            });
        };
        let object = match self.objects.get(at) {
            Some(Err(error)) => {
                let problem = Problem {
                    generation: None,
                    reason: "Unreadable",
                    message: format!("the object cannot be read: {error}"),
                };
                self.problems.set(key, Some(problem));
                return Ok(RoundFlow::Finished(Next::Done));
            }
            Some(Ok(object)) => Some(object),
            None => None,
        };
        let memory = self.memories.recall(at, object.as_deref());
        let owned = slice.workload(key);
        let object_here = object.as_deref();
        let mut written = object_here.map(|object| self.written((key, object), &memory, &slice));
        if let (Some(written), Some(owned)) = (&mut written, owned)
            && written.deleting
            && written.guarded
        {
            // A primary outside the source runs on as a workload, from which the source can be
            // restored.
            let outlives = !owned.removed
                && owned.runs_outside_source()
                && !object_here.is_some_and(is_orphaned);
            let ends_here = owned.home == self.cluster.member && !outlives;
            written.evicted = eviction(self.cluster, key, ends_here).await?;
        }
        let round = Round {
            cluster: self.cluster,
            uplink: self.uplink,
            objects: self.objects,
            problems: self.problems,
            accepted: self.accepted,
            memories: &self.memories,
            sealing: self.sealing,
            at,
            key,
            federation: slice.federation.id,
            index: slice.federation.index,
            owned,
            object: object.as_deref(),
        };
        let facts = self.facts(&round, &slice, written.as_ref(), &memory);
        Box::pin(self.act(&round, &slice, facts)).await
    }

    /// An object as it was read, with the specification that it asks for.
    fn written(
        &self,
        (key, object): (&WorkloadKey, &FederatedWorkload),
        memory: &Memory,
        slice: &Slice,
    ) -> Written {
        let owned = slice.workload(key);
        let level = slice.federation.level;
        let before = owned
            .filter(|owned| !owned.removed)
            .map(|owned| &*owned.spec);
        let definitions = self.definitions;
        let mut spec = definitions.spec_of(&object.spec, &key.namespace, before, level);
        // A member of an earlier release would refuse the workload, and so lose its copy.
        let data = spec.as_mut().ok().and_then(|spec| spec.data.as_mut());
        if let Some(data) =
            data.filter(|data| data.has_automatic_interval() && !knows_automatic_intervals(slice))
        {
            data.fix_interval();
        }
        let mut written = Written::read(object, &slice.federation.id, spec);
        if owned.is_some_and(|owned| owned.home != self.cluster.member) {
            // The fields that this cluster's definitions add to an unedited copy are no edit.
            let synced = newest(written.synced, memory.synced).map(|synced| synced.digest);
            let plain = copied_spec(&object.spec, &key.namespace).ok();
            if let Some(mut plain) = plain.filter(|plain| synced == Some(plain.digest())) {
                plain.choose_edition(before, level);
                written.spec = Ok(plain);
            }
        }
        written
    }

    /// The facts that need no call to the voters.
    fn facts<'r>(
        &self,
        round: &Round<'r>,
        slice: &'r Slice,
        written: Option<&'r Written>,
        memory: &'r Memory,
    ) -> Facts<'r> {
        let key = round.key;
        let spec = written.and_then(|written| written.spec.as_ref().ok());
        let applied = round.object.filter(|object| gitops::is_enabled(object));
        let is_stored_otherwise = spec.is_some_and(|spec| {
            spec.has_secrets() || spec.rollout.is_some() || spec.main_workload(key).is_some()
        });
        Facts {
            object: written,
            memory,
            view: View::of(slice, key),
            gitops: applied.map(|object| GitOpsFacts {
                is_home: round
                    .owned
                    .is_some_and(|owned| owned.home == self.cluster.member),
                is_recorded: gitops::is_recorded(object),
                is_handed_over: editable::is_handed_over(object),
            }),
            version: None,
            guest_namespace: self.guest_namespace(key),
            misspelt_name: spec.and_then(|spec| slice.misspelt_name(key, spec)),
            sealed: if is_stored_otherwise {
                Sealed::NotCompared
            } else {
                Sealed::AsWritten
            },
        }
    }

    /// The namespace of a workload, if it belongs to a guest.
    fn guest_namespace<'k>(&self, key: &'k WorkloadKey) -> Option<&'k str> {
        let namespace = key.namespace.as_str();
        self.guests.contains(namespace).then_some(namespace)
    }

    /// Decides, and carries the plan out. A plan that asks for a fact gets it, and asks for no fact
    /// twice.
    async fn act<'r>(
        &self,
        round: &Round<'r>,
        slice: &Slice,
        mut facts: Facts<'r>,
    ) -> Result<RoundFlow, RoundError> {
        let synced = facts.synced();
        let mut is_certified = false;
        loop {
            match decide(&facts) {
                Plan::FindVersion => {
                    let Some(version) = Box::pin(self.find_version(round, slice, &facts)).await
                    else {
                        return Ok(RETRY);
                    };
                    facts.version = Some(version);
                    // The namespace may have got or lost its label during the calls.
                    facts.guest_namespace = self.guest_namespace(round.key);
                }
                Plan::CompareSealed { base } => {
                    // The comparison opens the stored values, so the row is certified first.
                    is_certified = self
                        .certify(round, slice, &Decision::Overrule { base }, synced)
                        .await;
                    if !is_certified {
                        return Ok(RETRY);
                    }
                    facts.sealed = Box::pin(self.compare_sealed(round, &facts)).await;
                }
                Plan::Execute(decision) => {
                    if decision == Decision::Settled {
                        self.note_unedited(round, synced);
                    }
                    if !is_certified && !self.certify(round, slice, &decision, synced).await {
                        return Ok(RETRY);
                    }
                    return self.execute(round, slice, decision, synced).await;
                }
                Plan::AwaitNamespace => return Ok(RETRY),
                Plan::RefuseName(number) => {
                    let message = format!(
                        "`traffic[{number}].host` is in no member's zones and would replace a working name: correct it, or add its zone to the chart value `dns.zones`"
                    );
                    self.divergences.set(round.key, None);
                    round.complain("InvalidSpec", message);
                    return Ok(RETRY);
                }
                Plan::GitOps(action) => {
                    return Box::pin(self.execute_gitops(round, slice, action, synced)).await;
                }
            }
        }
    }

    /// Compares the object's specification, as the ledger would store it, with the ledger's.
    async fn compare_sealed(&self, round: &Round<'_>, facts: &Facts<'_>) -> Sealed {
        let Some((owned, spec)) = round.owned.zip(facts.spec()) else {
            return Sealed::Different;
        };
        let sealed = self
            .sealing
            .for_question(round.key, spec.clone(), Some(&owned.spec))
            .await;
        if sealed.is_ok_and(|sealed| sealed == *owned.spec) {
            Sealed::Equal
        } else {
            Sealed::Different
        }
    }

    /// Remembers the mark of an object that equals the ledger. An older mark that comes back with
    /// an older specification then counts as an edit, such as a rollback from a saved file.
    fn note_unedited(&self, round: &Round<'_>, synced: Option<Synced>) {
        if let Some(object) = round.object {
            self.memories.note_synced(round.at, object, synced);
        }
    }

    /// Whether `decision` is proven. An object with such a decision is not left to diverge, so any
    /// report of a divergence ends first.
    async fn certify(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        decision: &Decision,
        synced: Option<Synced>,
    ) -> bool {
        self.divergences.set(round.key, None);
        self.is_proven(round, slice, decision, synced).await
    }

    /// Executes a proven decision, or renews a settled workload if a renewal is due. `synced` is
    /// the newest mark of the object.
    async fn execute(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        decision: Decision,
        synced: Option<Synced>,
    ) -> Result<RoundFlow, RoundError> {
        if decision == Decision::Settled
            && synced.is_some()
            && let Some(step) = Box::pin(self.renew(round, slice, synced)).await?
        {
            let generation = round.object.and_then(|object| object.metadata.generation);
            self.accepted.set(round.key, generation);
            return Ok(step);
        }
        Box::pin(round.execute(decision)).await
    }
}

/// The deletion that also deletes the object of a workload, if nobody deleted the workload. In the
/// home of a workload, deleting its namespace deletes the workload.
async fn eviction(
    cluster: &Cluster,
    key: &WorkloadKey,
    ends_with_namespace: bool,
) -> Result<Option<Eviction>, CallError> {
    let definitions: Api<CustomResourceDefinition> = Api::all(cluster.client.clone());
    if is_deleted(&definitions, FederatedWorkload::crd_name()).await? {
        return Ok(Some(Eviction::Definition));
    }
    let namespaces: Api<Namespace> = Api::all(cluster.client.clone());
    let goes_with_it =
        !ends_with_namespace && is_deleted(&namespaces, key.namespace.as_str()).await?;
    Ok(goes_with_it.then_some(Eviction::Namespace))
}

/// Whether a namespace or a definition is being deleted. It exists as long as an object with a
/// finalizer belongs to it.
async fn is_deleted<K>(api: &Api<K>, name: &str) -> Result<bool, CallError>
where
    K: Clone + Debug + DeserializeOwned,
{
    let found = optional(api.get_metadata(name)).await?;
    Ok(found.is_some_and(|found| found.metadata.deletion_timestamp.is_some()))
}

/// Whether the federation and each member that could follow know `data.interval: Auto`.
fn knows_automatic_intervals(slice: &Slice) -> bool {
    let hosts = slice
        .members
        .values()
        .filter(|row| !row.lease.is_revoked() && !row.is_witness);
    let mut levels = hosts.map(|row| row.level).chain([slice.federation.level]);
    levels.all(|level| level >= hanse_core::level::Level::AUTOMATIC_INTERVALS)
}
