//! Connects the parts of one operator.
//!
//! ```text
//!  settings ─► identity ─► enter ─► uplink ◄───────────── observe (watches of the local API server)
//!                                    │ ▲  └─► slice ─────► realize (local objects) ─► reports ─┐
//!                                    ▼ └──────────────────────────────────────────────────────┘
//!                          seat: ledger, sessions, leader's loop      slice ─► report (status, events, webhook)
//! ```
//!
//! Everything that differs between a machine and a simulation is in [`Environment`].

mod in_cluster;
mod witness;

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use anyhow::Context;
use futures::future::{BoxFuture, FutureExt as _};
use hanse_core::{active::Role, id::NodeId};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use prometheus::Registry;
use tokio::{sync::watch, task::JoinSet, time::timeout};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::{
    cluster::{self, Answers, Elector},
    enter::{self, KeyStore, SharedIdentity, enter, recover},
    environment::Clock,
    identity::{self, KeptMembership},
    names::{self, Catalog, NameServer},
    ops::{
        admin::{self, Admin},
        metrics::{self, Census},
        passes::Passes,
        readiness::{self, Readiness},
    },
    peer::{Credentials, Peers},
    realize::{RealizeMetrics, acme_routes},
    replicate::{ledger::Ledger, volume::Replicas},
    settings::{Entry, Settings},
    uplink::{self, LocalVoter, Uplink, UplinkMetrics, UplinkSettings},
    voter::{SeatKeeper, VoterMetrics},
};

// The paths of earlier releases.
#[doc(hidden)]
pub use crate::environment::Environment;

/// How long tasks may take to end. A leader transfers its leadership first, which takes at most two
/// seconds.
const STOP_WITHIN: Duration = Duration::from_secs(5);

/// A running operator.
pub struct Operator {
    /// The member's connection to the federation.
    pub uplink: Uplink,
    /// This member's replica of the ledger; `None` until it is open.
    pub ledger: watch::Receiver<Option<Ledger>>,
    /// This member's key and certificate.
    pub credentials: Arc<Credentials>,
    /// Its answers to fences.
    #[doc(hidden)]
    pub passes: Passes,
    tasks: JoinSet<anyhow::Result<()>>,
    stop: CancellationToken,
}

/// The metrics, module by module.
#[derive(Clone)]
struct AllMetrics {
    uplink: UplinkMetrics,
    voter: VoterMetrics,
    realize: RealizeMetrics,
}

impl AllMetrics {
    fn register(registry: &Registry) -> anyhow::Result<Self> {
        let register = || {
            Ok::<_, prometheus::Error>(Self {
                uplink: UplinkMetrics::register(registry)?,
                voter: VoterMetrics::register(registry)?,
                realize: RealizeMetrics::register(registry)?,
            })
        };
        register().context("failed to register the metrics")
    }
}

impl Operator {
    /// Starts every task. Probes are answered from the start. Returns when the operator is a member
    /// and its tasks run.
    ///
    /// Boxed, so that what it runs is compiled with this crate, and not again with each program
    /// that starts an operator.
    #[must_use = "it starts when it is polled"]
    pub fn start(
        settings: Settings,
        environment: Environment,
    ) -> BoxFuture<'static, anyhow::Result<Self>> {
        Self::begin(settings, environment).boxed()
    }

    async fn begin(settings: Settings, environment: Environment) -> anyhow::Result<Self> {
        let stop = CancellationToken::new();
        let mut tasks = JoinSet::new();
        let registry = Registry::new();
        let metrics = AllMetrics::register(&registry)?;
        let (readiness, ready) = watch::channel(Readiness::waiting_for("its membership"));
        let (passes, passes_rx) = watch::channel(None);
        let admin = Admin::new(&registry, ready, passes_rx);
        tasks.spawn(probes(&settings, &environment, admin, stop.clone()).await?);
        let entered = Entered::new(settings, environment, &readiness).await?;
        entered.run((&registry, metrics), readiness, &passes, tasks, stop)
    }

    /// Runs until `shutdown`, or until a task fails, which is an error.
    pub async fn until(mut self, shutdown: impl Future<Output = ()>) -> anyhow::Result<()> {
        tokio::pin!(shutdown);
        let result = loop {
            tokio::select! {
                () = &mut shutdown => break Ok(()),
                Some(ended) = self.tasks.join_next() => match ended.context("a task panicked")? {
                    Ok(()) => {}
                    Err(error) => break Err(error),
                },
            }
        };
        self.stop().await;
        result
    }

    /// Transfers the leadership if this member leads, then ends every task.
    pub async fn stop(mut self) {
        self.stop.cancel();
        let ended = timeout(STOP_WITHIN, async {
            while self.tasks.join_next().await.is_some() {}
        })
        .await;
        if ended.is_err() {
            warn!("some tasks timed out at shutdown and were dropped");
        }
    }
}

/// An operator that has a key and a membership.
struct Entered {
    settings: Settings,
    environment: Environment,
    credentials: Arc<Credentials>,
    peers: Arc<Peers>,
    keys: Arc<KeyStore>,
    membership: KeptMembership,
    /// The identity that this operator shares with the other operators of its member.
    shared: Option<SharedIdentity>,
}

impl Entered {
    /// Waits until this member is admitted, if it is new.
    async fn new(
        settings: Settings,
        environment: Environment,
        readiness: &watch::Sender<Readiness>,
    ) -> anyhow::Result<Self> {
        let shared = shared_identity(&settings, &environment);
        let (credentials, peers) =
            prove(&settings, &environment, shared.as_ref(), readiness).await?;
        let keys = Arc::new(KeyStore::open(
            &settings,
            &environment,
            credentials.clone(),
        )?);
        let membership = enter(&settings, &environment, &credentials, &peers, readiness).await?;
        peers.follow(membership.timings);
        let membership = KeptMembership::new(&settings.data_dir, membership);
        Ok(Self {
            settings,
            environment,
            credentials,
            peers,
            keys,
            membership,
            shared,
        })
    }

    /// Starts the other tasks.
    fn run(
        self,
        (registry, metrics): (&Registry, AllMetrics),
        readiness: watch::Sender<Readiness>,
        passes: &watch::Sender<Option<Passes>>,
        mut tasks: JoinSet<anyhow::Result<()>>,
        stop: CancellationToken,
    ) -> anyhow::Result<Operator> {
        let (local, local_rx) = watch::channel(None);
        let (kept, answers) = cluster::answers();
        let answers = self.environment.kubernetes.is_some().then_some(answers);
        let (elector, role) = elector(&self.settings, &self.environment);
        let uplink = self.uplink_settings(local_rx, role.clone(), answers.clone(), metrics.uplink);
        let uplink = attach(uplink, &stop, &mut tasks);
        let has_booted =
            identity::KeptLease::is_of_another_boot(&self.settings.data_dir, &self.environment);
        uplink
            .permits()
            .has_booted
            .store(has_booted, Ordering::Relaxed);
        let maps = own_config_maps(&self.settings, &self.environment);
        let for_fences = Passes::new(&self.credentials.key, &uplink)
            .reading(maps)
            .naming_gateway(&self.settings);
        passes.send_replace(Some(for_fences.clone()));
        take_census(
            registry,
            &self.settings,
            &uplink,
            role,
            &self.environment.clock,
        )?;
        let member = self.attachment(&uplink, &stop);
        tasks.spawn(keep_notes(member.clone()));
        tasks.spawn(keep_promising(member.clone()));
        serve_names(&member, registry, &mut tasks)?;
        if let Some(client) = self.environment.kubernetes.clone() {
            let running = in_cluster::run(member.clone(), client, metrics.realize, elector, kept);
            tasks.spawn(running);
        }
        let (problem, seat) = watch::channel(None);
        let known = readiness::Signals { answers, seat };
        tasks.spawn(publish_readiness(member.clone(), known, readiness));
        let (ledger_tx, ledger) = watch::channel(None);
        let (older_tx, older) = watch::channel(None);
        tasks.spawn(go_on_if_asked(member.clone(), ledger.clone(), older));
        if matches!(self.settings.entry, Entry::Witness(_)) {
            tasks.spawn(witness::run(member.clone(), ledger.clone()));
        }
        tasks.spawn(remember(member, self.shared));
        let keeper = SeatKeeper {
            settings: self.settings,
            environment: self.environment,
            credentials: self.credentials.clone(),
            membership: self.membership,
            peers: self.peers,
            uplink: uplink.clone(),
            metrics: metrics.voter,
            local,
            ledger: ledger_tx,
            problem,
            older: older_tx,
            given: None,
        };
        tasks.spawn(keeper.keep(stop.clone()));
        Ok(Operator {
            uplink,
            ledger,
            credentials: self.credentials,
            passes: for_fences,
            tasks,
            stop,
        })
    }

    fn uplink_settings(
        &self,
        local: watch::Receiver<Option<Arc<dyn LocalVoter>>>,
        role: watch::Receiver<Role>,
        answers: Option<Answers>,
        metrics: UplinkMetrics,
    ) -> UplinkSettings {
        UplinkSettings {
            membership: self.membership.follow(),
            key: self.credentials.key.clone(),
            peers: self.peers.clone(),
            local,
            boot: self.environment.boot.clone(),
            lease_ends: identity::KeptLease::last_end(&self.settings.data_dir, &self.environment),
            checkpoint: uplink::kept_checkpoint(&self.settings.data_dir, &self.environment),
            votes: self.settings.peer_address.is_some(),
            role,
            answers,
            metrics,
        }
    }

    fn attachment(&self, uplink: &Uplink, stop: &CancellationToken) -> Attachment {
        Attachment {
            settings: self.settings.clone(),
            environment: self.environment.clone(),
            credentials: self.credentials.clone(),
            peers: self.peers.clone(),
            membership: self.membership.clone(),
            keys: self.keys.clone(),
            catalog: watch::Sender::new(Catalog::unloaded(self.settings.dns.zones.clone()).into()),
            uplink: uplink.clone(),
            stop: stop.clone(),
        }
    }
}

/// Decides which operator of this member acts, and whether this one does: always, if it is the only
/// one.
fn elector(
    settings: &Settings,
    environment: &Environment,
) -> (Option<Elector>, watch::Receiver<Role>) {
    let shared = environment.kubernetes.clone().zip(settings.shared.clone());
    let elector = shared.map(|(client, shared)| {
        let clock = environment.clock.clone();
        Elector::new(client, &settings.namespace, shared, clock)
    });
    let always = || watch::channel(Role::Active).1;
    let role = elector.as_ref().map_or_else(always, Elector::role);
    (elector, role)
}

/// The identity that the operators of this member share; `None` if the member has only one
/// operator.
fn shared_identity(settings: &Settings, environment: &Environment) -> Option<SharedIdentity> {
    let client = environment.kubernetes.clone()?;
    let name = settings.shared.clone()?.name;
    Some(SharedIdentity::new(client, &settings.namespace, name))
}

/// This member's key, and its connections to other members with that key.
async fn prove(
    settings: &Settings,
    environment: &Environment,
    shared: Option<&SharedIdentity>,
    readiness: &watch::Sender<Readiness>,
) -> anyhow::Result<(Arc<Credentials>, Arc<Peers>)> {
    let directory = &settings.data_dir;
    std::fs::create_dir_all(directory)
        .with_context(|| format!("failed to make the data directory {}", directory.display()))?;
    if let Some(shared) = shared {
        let may_enter = !matches!(settings.entry, Entry::Resume);
        shared.take(directory, may_enter, readiness).await?;
    }
    let key = identity::open_key(directory, || environment.entropy.bytes())?;
    if let Some(shared) = shared {
        shared.give_key(directory).await?;
    }
    let credentials = Arc::new(Credentials::of(key)?);
    info!(name = %settings.name, owner = %settings.owner, key = credentials.public().short(), "starting");
    let peers = Arc::new(Peers::new(credentials.clone(), environment.network.clone()));
    Ok((credentials, peers))
}

/// Starts the connection to the federation.
fn attach(
    settings: UplinkSettings,
    stop: &CancellationToken,
    tasks: &mut JoinSet<anyhow::Result<()>>,
) -> Uplink {
    let (uplink, task) = uplink::start(settings, stop.clone());
    tasks.spawn(async move { task.await.context("the uplink panicked") });
    uplink
}

/// The inputs that the tasks of an attached member share.
#[derive(Clone)]
struct Attachment {
    settings: Settings,
    environment: Environment,
    credentials: Arc<Credentials>,
    peers: Arc<Peers>,
    keys: Arc<KeyStore>,
    membership: KeptMembership,
    uplink: Uplink,
    catalog: watch::Sender<Arc<Catalog>>,
    stop: CancellationToken,
}

/// Listens for probes and scrapes. The returned future answers them.
async fn probes(
    settings: &Settings,
    environment: &Environment,
    admin: Admin,
    stop: CancellationToken,
) -> anyhow::Result<impl Future<Output = anyhow::Result<()>> + Send + use<>> {
    let address = &settings.admin_listen;
    let listening = environment.network.listen(address).await;
    let listener = listening
        .with_context(|| format!("failed to listen on {address} for probes and metrics"))?;
    let client = environment.kubernetes.clone();
    let acme = client.map(|client| acme_routes(client, &settings.namespace, &environment.clock));
    Ok(async move {
        admin::serve_with(listener, admin, acme.unwrap_or_default(), stop).await;
        Ok(())
    })
}

async fn publish_readiness(
    member: Attachment,
    known: readiness::Signals,
    readiness: watch::Sender<Readiness>,
) -> anyhow::Result<()> {
    readiness::keep(member.uplink, known, readiness, member.stop).await;
    Ok(())
}

/// Starts the name server of a member with zones. A standby operator answers too.
fn serve_names(
    member: &Attachment,
    registry: &Registry,
    tasks: &mut JoinSet<anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let Attachment {
        settings,
        uplink,
        membership,
        catalog,
        stop,
        ..
    } = member.clone();
    if let Some(address) = settings.dns.listen {
        let server = NameServer::new(catalog.subscribe(), settings.dns.rate_limit, registry)?;
        tasks.spawn(server.run(address, stop.clone()));
    }
    if !settings.dns.zones.0.is_empty() {
        tasks.spawn(until(
            stop,
            async move {
                names::follow(&settings, &uplink, membership.now().federation, &catalog).await;
            }
            .boxed(),
        ));
    }
    Ok(())
}

async fn keep_notes(member: Attachment) -> anyhow::Result<()> {
    let directory = member.settings.data_dir;
    let storing = uplink::remember(member.uplink.clone(), directory, member.environment);
    let seats = uplink::keep_seats_certified(member.uplink.clone(), member.membership);
    let keys = member.keys.follow(&member.uplink);
    until(
        member.stop,
        Box::pin(futures::future::join3(storing, seats, keys)).map(drop),
    )
    .await
}

fn own_config_maps(settings: &Settings, environment: &Environment) -> Option<Api<ConfigMap>> {
    Some(Api::namespaced(
        environment.kubernetes.clone()?,
        &settings.namespace,
    ))
}

async fn keep_promising(member: Attachment) -> anyhow::Result<()> {
    let maps = own_config_maps(&member.settings, &member.environment);
    until(
        member.stop,
        uplink::keep_promising(&member.uplink, maps, &member.environment.entropy).boxed(),
    )
    .await
}

/// Runs `task`, which never fails, until `stop`.
async fn until(stop: CancellationToken, task: impl Future<Output = ()>) -> anyhow::Result<()> {
    stop.run_until_cancelled(task).await;
    Ok(())
}

/// Carries out what this cluster's owner decides while no quorum answers.
fn go_on_if_asked(
    member: Attachment,
    ledger: watch::Receiver<Option<Ledger>>,
    older: watch::Receiver<Option<NodeId>>,
) -> impl Future<Output = anyhow::Result<()>> + Send + use<> {
    let own = member.credentials.public();
    let replicas = Replicas::new(member.environment.disk, &member.settings.data_dir);
    let (client, kept) = (member.environment.kubernetes, member.membership);
    let recovering = recover(client, kept, own, ledger, older, replicas, member.uplink);
    until(member.stop, recovering)
}

async fn remember(member: Attachment, shared: Option<SharedIdentity>) -> anyhow::Result<()> {
    let (settings, uplink) = (&member.settings, &member.uplink);
    let (membership, own) = (&member.membership, member.credentials.public());
    let remembering = enter::remember(settings, membership, &own, shared.as_ref(), uplink);
    let ended = member.stop.run_until_cancelled(remembering).await;
    ended.unwrap_or(Ok(()))
}

/// Registers the census: at each scrape it exports this member's slice and reports.
fn take_census(
    registry: &Registry,
    settings: &Settings,
    uplink: &Uplink,
    role: watch::Receiver<Role>,
    clock: &Clock,
) -> anyhow::Result<()> {
    let slices = uplink.slice();
    let copies =
        metrics::CopyMetrics::new(Box::new(move || slices.borrow().clone()), clock.clone())?;
    registry.register(Box::new(copies))?;
    registry.register(Box::new(metrics::RolloutMetrics::new(uplink.slice())?))?;
    let (name, uplink) = (settings.name.clone(), uplink.clone());
    let census = move || {
        let attached = uplink.standing().borrow().attached;
        let slice = uplink.slice().borrow().clone();
        let contradicted = uplink.assurance().borrow().is_contradicted();
        slice.map_or_else(Census::default, |slice| Census {
            contradicted,
            ..Census::of(&name, *role.borrow(), attached, &slice, &uplink.reports())
        })
    };
    metrics::register(registry, census).context("failed to register the metrics")
}
