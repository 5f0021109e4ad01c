//! Connects the jobs of a host, and runs them.

use std::sync::OnceLock;

use futures::{FutureExt as _, future::BoxFuture};
use hanse_core::id::WorkloadKey;
use hanse_operator_member::{
    authors::Authors,
    cluster::{
        Cluster,
        terms::Terms,
        work_queue::{Next, WorkQueue},
    },
    identity::KeptMembership,
    seal::Circles,
    uplink::Uplink,
};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    apply::{Host, RevertBackoffs},
    bundles::Bundles,
    data::Copies,
    follow::Triggers,
    gates::Gates,
    guests::{Guests, namespace::Namespaces},
    inputs::Inputs,
    inspect::answer_inspections,
    ledger::Ledger,
    metrics::RealizeMetrics,
    objects::{
        Objects, autoscalers::Autoscalers, inventories::Inventories, live::ObjectCache,
        pod_lists::PodLists, waits::Waits,
    },
    prerequisites::Prerequisites,
    rehearse::Rehearsals,
    remove::{Remover, stop::Stopper, strays::ask_about_strays},
    restarts::Restarts,
    round::Rounds,
    source::Sources,
    state::Workloads,
    status::Reporter,
    stores::Stores,
    tenure::Tenures,
    trial::Trials,
};

/// The number of concurrent rounds: enough to hide the latency of an API server, and few enough to
/// leave it capacity for its other clients.
const ROUNDS: usize = 16;

/// Realizes this member's placements until `stop` is cancelled.
pub fn run<'a>(
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    terms: &'a Terms,
    membership: &'a KeptMembership,
    metrics: RealizeMetrics,
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let cluster = &super::fence_address::with_cluster_ips(cluster).await;
        let work_queue = &WorkQueue::new();
        let objects = &Objects::new(cluster.client.clone());
        let stores = Stores {
            limits: super::objects::limits::KnownLimits::default(),
            chart: super::objects::chart::KnownChart::default(),
            cluster,
            client: &cluster.client,
            uplink,
            ledger: Ledger { uplink },
            terms,
            authors: &Authors::new(membership.clone(), uplink.clone()),
            work_queue,
            objects,
            live: &ObjectCache::new(cluster.client.clone(), work_queue.clone(), stop.clone()),
            waits: &Waits::new(cluster.client.clone(), work_queue.clone(), stop.clone()),
            autoscalers: &Autoscalers::default(),
            pods: &PodLists::default(),
            inventories: &Inventories::new(cluster, objects),
            workloads: &Workloads::default(),
        };
        run_jobs(&stores, metrics, stop).await;
    })
}

/// Gives each job the jobs that it calls, and runs them.
async fn run_jobs(stores: &Stores<'_>, metrics: RealizeMetrics, stop: &CancellationToken) {
    let (circles, reports) = (Circles::new(stores.uplink.clone()), Mutex::default());
    let reporter = &Reporter { stores, reports };
    let bundles = &Bundles { stores, reporter };
    let guests = &Guests { stores, reporter };
    let sources = &Sources { stores };
    let tenures = &Tenures { stores };
    let namespaces = &Namespaces::default();
    let rounds = Rounds {
        stores,
        inputs: &Inputs { stores, circles },
        guests,
        host: &Host {
            stores,
            namespaces,
            bundles,
            contests: RevertBackoffs::default(),
            metrics,
        },
        copies: &Copies {
            stores,
            tasks: WorkQueue::new(),
            sources,
            tenures,
        },
        sources,
        tenures,
        stopper: &Stopper {
            stores,
            sources,
            stops: Mutex::default(),
            unattached_at: Mutex::new(Instant::now()),
        },
        gates: &Gates {
            stores,
            reporter,
            checks: WorkQueue::new(),
            http: OnceLock::new(),
        },
        prerequisites: &Prerequisites {
            nodes: Mutex::default(),
            stores,
            classes: Mutex::default(),
        },
        restarts: &Restarts { stores },
        remover: &Remover {
            stores,
            namespaces,
            reporter,
            bundles,
            guests,
            tenures,
            sources,
        },
        bundles,
        reporter,
    };
    // The objects of the readable inventories stop with the lease, also while another inventory
    // cannot be read.
    tokio::join!(
        stop.run_until_cancelled(rounds.stopper.keep_stopped()),
        stores.follow_promises(stop).boxed(),
        run_rounds(&rounds, stop).boxed()
    );
}

/// Waits for the first inputs, then runs the rounds and the loops that queue workloads for them.
async fn run_rounds(rounds: &Rounds<'_>, stop: &CancellationToken) {
    let (stores, reporter, guests) = (rounds.stores, rounds.reporter, rounds.guests);
    let (cluster, work_queue, live) = (stores.cluster, stores.work_queue, stores.live);
    let triggers = &Triggers { stores, reporter };
    let rehearsals = &Rehearsals::new(stores, rounds.inputs);
    let trials = Trials {
        stores,
        inputs: rounds.inputs,
        guests,
        host: rounds.host,
    };
    let reading = stores.inventories.read_all(live);
    if stop.run_until_cancelled(reading).await.is_none() {
        return;
    }
    // Until the slice and the terms are known, nothing is applied, and only guests under notice are
    // removed.
    tokio::select! {
        biased;
        () = stop.cancelled() => return,
        () = triggers.first_inputs() => {}
        () = serve_notices(guests, triggers, stop).boxed() => return,
    }
    let round = |key: WorkloadKey| {
        cluster.backlog.is(work_queue.waiting_first());
        async move { guests.with_notice(&key, Box::pin(rounds.run(&key))).await }
    };
    tokio::join!(
        work_queue.work(ROUNDS, stop, round),
        stop.run_until_cancelled(triggers.follow_slice(work_queue)),
        stop.run_until_cancelled(triggers.follow_terms(work_queue)),
        stop.run_until_cancelled(triggers.follow_guests(work_queue)),
        stop.run_until_cancelled(triggers.follow_lease(work_queue)),
        stop.run_until_cancelled(triggers.follow_surroundings(work_queue)),
        stop.run_until_cancelled(trials.answer_trials()),
        stop.run_until_cancelled(answer_inspections(stores, rehearsals).boxed()),
        stop.run_until_cancelled(rehearsals.run(stop).boxed()),
        stop.run_until_cancelled(stores.autoscalers.follow(&cluster.client, live, stop)),
        stop.run_until_cancelled(ask_about_strays(stores.ledger, stores.inventories)),
        stop.run_until_cancelled(rounds.sources.copy_records().boxed()),
        rounds.gates.check_gates(stop).boxed(),
        stop.run_until_cancelled(rounds.copies.poll_copies().boxed()),
        rounds.copies.run_tasks(stop).boxed(),
    );
}

/// Evicts guests whose notice period has expired, in a process that has no slice, because its
/// member is cut off or revoked.
async fn serve_notices(guests: &Guests<'_>, triggers: &Triggers<'_>, stop: &CancellationToken) {
    let work_queue = WorkQueue::new();
    let round = |key| async move { guests.with_notice(&key, async { Next::Done }).await };
    tokio::join!(
        work_queue.work(ROUNDS, stop, round),
        triggers.follow_guests(&work_queue)
    );
}
