//! The gateway process: forwards TCP connections between the pods of one tenant in different
//! members.
//!
//! ```text
//!  pod ─► Service ─► outbound ══ mutual TLS ══► inbound ─► ready pod
//!                       ▲                          ▲
//!                     tables: ConfigMaps that the operator writes
//! ```
//!
//! It runs in pods of its own, holds no key of the member, and goes on with its last tables while
//! the operator or the API server is down. It also gathers and makes the promises on which fenced
//! applications run without operators.

mod fences;
mod inbound;
mod metrics;
mod outbound;
mod promises;
mod recorder;
mod relay;
mod router;
#[cfg(test)]
mod tests;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context as _;
use hanse_core::workload::GATEWAY_LABEL;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client};
use prometheus::Registry;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::{
    net::TcpListener,
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use self::{outbound::Listeners, router::Router};
use crate::{
    cluster::{
        watched::{Text, Watched},
        watching,
        work_queue::WorkQueue,
    },
    ops::{
        admin::{self, Admin},
        readiness::Readiness,
    },
    peer::tunnel::Identity,
    services::{SEEDS_KEY, read_callers, read_fence_orders, read_table},
    settings::gateway::GatewayArguments,
};

/// A new connection to a `Single` without a pod waits this long, which outlasts a planned move.
const HELD_FOR: Duration = Duration::from_mins(1);

/// How long it accepts connections after SIGTERM, until kube-proxy and load balancers have dropped
/// this pod.
const DEREGISTRATION: Duration = Duration::from_secs(10);

/// Serves until `shutdown`, and then lets open connections finish.
pub async fn run(
    arguments: GatewayArguments,
    client: Client,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    raise_file_limit();
    let bind = async |port| {
        let address = SocketAddr::new(arguments.listen, port);
        router::listen(address).with_context(|| format!("failed to listen on {address}"))
    };
    let (peers, probes) = (
        bind(arguments.port).await?,
        bind(arguments.admin_port).await?,
    );
    let registry = Registry::new();
    let router = Arc::new(Router::new(&registry, HELD_FOR)?);
    let (readiness, ready) = watch::channel(Readiness::waiting_for("its key and its tables"));
    let admin = Admin::new(&registry, ready, watch::channel(None).1);
    let stop = CancellationToken::new();
    let for_fences = fences::routes(router.clone());
    tokio::spawn(admin::serve_with(
        Box::new(probes),
        admin,
        for_fences,
        stop.clone(),
    ));
    let drained = async {
        shutdown.await;
        let _ = timeout(arguments.drain, async {
            sleep(DEREGISTRATION).await;
            router.await_idle().await;
        })
        .await;
    };
    tokio::select! {
        () = drained => {}
        () = serve(&arguments, client, &router, peers, &readiness) => {}
    }
    stop.cancel();
    Ok(())
}

async fn serve(
    arguments: &GatewayArguments,
    client: Client,
    router: &Arc<Router>,
    peers: TcpListener,
    readiness: &watch::Sender<Readiness>,
) {
    let GatewayArguments {
        name, namespace, ..
    } = arguments;
    let (secrets, tables) = (Watched::default(), Watched::default());
    let never = CancellationToken::new();
    tokio::spawn(inbound::serve(router.clone(), peers));
    tokio::join!(
        router
            .promises
            .recorder
            .run(Api::namespaced(client.clone(), namespace)),
        secrets.keep(
            Api::namespaced(client.clone(), namespace),
            watching().fields(&format!("metadata.name={name}")),
            &never
        ),
        tables.keep(
            Api::namespaced(client, namespace),
            watching().labels(&format!("{GATEWAY_LABEL}={name}")),
            &never
        ),
        follow_key(&secrets, router),
        follow_tables(
            &tables,
            Listeners::new(router.clone(), arguments.listen),
            router,
            readiness
        ),
    );
}

async fn follow_key(secrets: &Watched<Secret>, router: &Router) {
    let mut version = secrets.version();
    version.mark_changed();
    while version.changed().await.is_ok() {
        let secret = secrets.all().pop().and_then(|(_, secret)| secret.ok());
        let Some(seeds) = secret
            .as_ref()
            .and_then(|it| it.data.as_ref()?.get(SEEDS_KEY))
        else {
            continue;
        };
        match Identity::new(&seeds.0) {
            Ok(identity) => {
                info!(key = identity.public().short(), "loaded the gateway's key");
                router.identity.send_replace(Some(identity.into()));
            }
            Err(error) => warn!(%error, "cannot use the key in the gateway's Secret"),
        }
    }
}

async fn follow_tables(
    tables: &Watched<ConfigMap, Text>,
    mut listeners: Listeners,
    router: &Router,
    readiness: &watch::Sender<Readiness>,
) {
    tables.completed().await;
    let _ = router.identity.subscribe().wait_for(Option::is_some).await;
    let work_queue = WorkQueue::new();
    tables.tell(&work_queue);
    let mut changed = tables.keys();
    loop {
        for key in &changed {
            let table = tables.get(key).and_then(Result::ok);
            if key.1.contains('.') {
                listeners.apply(&key.1, table.as_deref().and_then(read_table));
                let orders = table.as_deref().map_or_default(read_fence_orders);
                router.promises.apply(&key.1, orders);
            } else {
                router
                    .callers
                    .send_replace(table.as_deref().and_then(read_callers));
            }
        }
        readiness.send_replace(Readiness::default());
        changed = work_queue.gather(Duration::ZERO).await;
    }
}

/// Each connection takes two descriptors, and container runtimes may start with a soft limit of
/// 1,024.
fn raise_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        warn!(%error, "cannot raise the limit of open files");
    }
}
