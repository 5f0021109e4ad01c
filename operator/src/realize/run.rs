//! Connects the jobs of a host, and runs them.

use std::sync::OnceLock;

use futures::FutureExt as _;
use hanse_core::id::WorkloadKey;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{
    apply::{Contests, Host},
    bundles::Bundles,
    data::Copies,
    follow::Triggers,
    gates::Gates,
    guests::{Guests, namespace::Namespaces},
    inputs::Inputs,
    inspect::Inspector,
    ledger::Ledger,
    metrics::RealizeMetrics,
    objects::{
        Objects, autoscalers::Autoscalers, inventories::Inventories, live::Live,
        pod_lists::PodLists, waits::Waits,
    },
    remove::{Remover, stop::Stopper, strays::ask_about_strays},
    restarts::Restarts,
    round::Rounds,
    source::Sources,
    state::Workloads,
    status::Reporter,
    tenure::Tenures,
    trial::Trials,
};
use crate::{
    authors::Authors,
    cluster::{
        Cluster,
        agenda::{Agenda, Next},
    },
    identity::KeptMembership,
    observe::Terms,
    seal::Circles,
    uplink::Uplink,
};

/// The workloads that get a round at once: enough to hide the latency of an API server, and few enough to leave it capacity for its other
/// clients.
const ROUNDS: usize = 16;

/// Realizes until `stop`.
#[allow(
    clippy::too_many_lines,
    reason = "it only lists the parts that each job uses"
)]
pub async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    terms: &Terms,
    membership: &KeptMembership,
    metrics: RealizeMetrics,
    stop: &CancellationToken,
) {
    let ledger = Ledger { uplink };
    let agenda = &Agenda::new();
    let authors = &Authors::new(membership.clone(), uplink.clone());
    let objects = &Objects::new(cluster.client.clone());
    let live = &Live::new(cluster.client.clone(), agenda.clone(), stop.clone());
    let waits = &Waits::new(cluster.client.clone(), agenda.clone(), stop.clone());
    let autoscalers = &Autoscalers::default();
    let pods = &PodLists::default();
    let inventories = &Inventories::new(cluster, objects);
    let namespaces = &Namespaces::default();
    let workloads = &Workloads::default();

    let inputs = &Inputs {
        cluster,
        ledger,
        terms,
        authors,
        circles: Circles::new(uplink.clone()),
        inventories,
    };
    let reporter = &Reporter {
        cluster,
        ledger,
        live,
        autoscalers,
        pods,
        inventories,
        workloads,
        reports: Mutex::default(),
    };
    let bundles = &Bundles {
        ledger,
        agenda,
        inventories,
        reporter,
    };
    let guests = &Guests {
        cluster,
        ledger,
        terms,
        objects,
        inventories,
        workloads,
        reporter,
    };
    let sources = &Sources {
        cluster,
        ledger,
        objects,
        live,
        workloads,
    };
    let tenures = &Tenures {
        cluster,
        ledger,
        objects,
        inventories,
    };
    let stopper = &Stopper {
        ledger,
        objects,
        live,
        sources,
        inventories,
        stops: Mutex::default(),
    };
    let remover = &Remover {
        cluster,
        ledger,
        authors,
        objects,
        live,
        waits,
        inventories,
        namespaces,
        workloads,
        reporter,
        bundles,
        guests,
        tenures,
        sources,
    };
    let copies = &Copies {
        cluster,
        ledger,
        agenda,
        chores: Agenda::new(),
        objects,
        inventories,
        sources,
        tenures,
        workloads,
    };
    let host = &Host {
        cluster,
        ledger,
        objects,
        live,
        waits,
        autoscalers,
        pods,
        inventories,
        namespaces,
        workloads,
        bundles,
        contests: Contests::default(),
        metrics,
    };
    let gates = &Gates {
        cluster,
        ledger,
        terms,
        live,
        inventories,
        workloads,
        reporter,
        rounds: agenda,
        checks: Agenda::new(),
        http: OnceLock::new(),
    };
    let restarts = &Restarts {
        cluster,
        objects,
        live,
        inventories,
        workloads,
    };
    let rounds = &Rounds {
        ledger,
        live,
        inventories,
        workloads,
        inputs,
        guests,
        host,
        copies,
        sources,
        tenures,
        stopper,
        gates,
        restarts,
        remover,
        bundles,
        reporter,
    };
    let triggers = &Triggers {
        cluster,
        ledger,
        terms,
        authors,
        inventories,
        workloads,
        reporter,
    };
    let trials = &Trials {
        ledger,
        inputs,
        guests,
        host,
    };
    let inspector = &Inspector {
        cluster,
        ledger,
        terms,
        authors,
        live,
        inventories,
    };

    let realizing = async {
        if stop
            .run_until_cancelled(inventories.read_all(live))
            .await
            .is_none()
        {
            return;
        }
        // Until the slice and the terms are known, nothing is applied, and only guests under notice are removed.
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = triggers.first_inputs() => {}
            () = serve_notices(guests, triggers, stop).boxed() => return,
        }
        let round = |key: WorkloadKey| {
            cluster.backlog.is(agenda.waiting_first());
            async move { guests.with_notice(&key, Box::pin(rounds.run(&key))).await }
        };
        tokio::join!(
            agenda.work(ROUNDS, stop, round),
            stop.run_until_cancelled(triggers.follow_slice(agenda)),
            stop.run_until_cancelled(triggers.follow_terms(agenda)),
            stop.run_until_cancelled(triggers.follow_guests(agenda)),
            stop.run_until_cancelled(triggers.follow_lease(agenda)),
            stop.run_until_cancelled(triggers.follow_surroundings(agenda)),
            stop.run_until_cancelled(trials.answer_trials()),
            stop.run_until_cancelled(inspector.answer_inspections().boxed()),
            stop.run_until_cancelled(autoscalers.follow(&cluster.client, live, stop)),
            stop.run_until_cancelled(ask_about_strays(ledger, inventories)),
            gates.check_gates(stop).boxed(),
            stop.run_until_cancelled(copies.poll_copies().boxed()),
            copies.do_chores(stop).boxed(),
        );
    };
    // The objects of the readable inventories stop with the lease, also while another inventory cannot be read.
    tokio::join!(
        stop.run_until_cancelled(stopper.keep_stopped()),
        realizing.boxed()
    );
}

/// Ends guests in a process that has no slice, because its member is cut off or revoked.
async fn serve_notices(guests: &Guests<'_>, triggers: &Triggers<'_>, stop: &CancellationToken) {
    let agenda = Agenda::new();
    let round = |key| async move { guests.with_notice(&key, async { Next::Done }).await };
    tokio::join!(
        agenda.work(ROUNDS, stop, round),
        triggers.follow_guests(&agenda)
    );
}
