//! The state that all connections of a gateway share: its key, the tenants' tables and the limits.

use std::{collections::BTreeMap, io, net::SocketAddr, sync::Arc, time::Duration};

use hanse_core::gateway::{Callers, Table, Tenant, sort_for_client};
use parking_lot::Mutex;
use prometheus::{IntGauge, Registry};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::{sleep, timeout},
};

use super::{metrics::Metrics, promises::Promises};
use crate::peer::tunnel::{Identity, tune};

/// The most connections of a gateway pod, and of one tenant in it. A stalled connection takes up to
/// 50 KiB.
const MAX_CONNECTIONS: u32 = 8_192;
const MAX_TENANT_CONNECTIONS: usize = 2_048;

/// The most handshakes that one tenant begins at once: half of the number that a gateway accepts.
/// Further connections wait.
const MAX_TENANT_CALLS: usize = 256;

/// The time for a pod to accept a connection, and the most pods that are tried.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(1);
const BACKEND_ATTEMPTS: usize = 3;

/// The wait for the pod of a `Single`, whose workload may be ready before this gateway has the new
/// table. A calling gateway waits 5 s.
const POD_WITHIN: Duration = Duration::from_secs(3);

/// The pause after a failed `accept`, which may fail again at once.
const ACCEPT_AGAIN: Duration = Duration::from_millis(50);

pub(super) struct Router {
    /// `None` until the operator has written the key.
    pub(super) identity: watch::Sender<Option<Arc<Identity>>>,
    pub(super) tenants: Mutex<BTreeMap<Tenant, Slot>>,
    /// The pods of this cluster; `None` while only tenants may call.
    pub(super) callers: watch::Sender<Option<Callers>>,
    pub(super) metrics: Metrics,
    pub(super) promises: Promises,
    /// The longest wait of a new connection to a `Single` without a pod.
    pub(super) held_for: Duration,
    connections: Arc<Semaphore>,
}

/// One tenant. Its table's channel closes when the tenant leaves this member.
#[derive(Clone)]
pub(super) struct Slot {
    pub(super) table: watch::Receiver<Arc<Table>>,
    /// Its calls to other gateways that are not answered yet.
    pub(super) calls: Arc<Semaphore>,
    /// Its connections that wait for a `Single`. They leave half of its connections to its other
    /// Services.
    pub(super) held: Arc<Semaphore>,
    connections: Arc<Semaphore>,
}

/// The place of one connection within the limits.
pub(super) struct Permit {
    _of_tenant: OwnedSemaphorePermit,
    _of_gateway: OwnedSemaphorePermit,
    open: IntGauge,
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.open.dec();
    }
}

impl Slot {
    pub(super) fn new(table: watch::Receiver<Arc<Table>>) -> Self {
        Self {
            table,
            calls: Semaphore::new(MAX_TENANT_CALLS).into(),
            held: Semaphore::new(MAX_TENANT_CONNECTIONS / 2).into(),
            connections: Semaphore::new(MAX_TENANT_CONNECTIONS).into(),
        }
    }

    pub(super) fn current(&self) -> Arc<Table> {
        self.table.borrow().clone()
    }

    /// The local pods behind a port, after a wait of at most [`POD_WITHIN`].
    pub(super) async fn backends(&mut self, service: &str, port: &str) -> Vec<SocketAddr> {
        _ = timeout(
            POD_WITHIN,
            self.withdrawn(|table| table.awaits_pod(service)),
        )
        .await;
        self.current().backends(service, port).to_vec()
    }

    /// Ends when the tenant has left, or its table no longer satisfies `is_kept`.
    pub(super) async fn withdrawn(&mut self, is_kept: impl Fn(&Table) -> bool) {
        let _ = self.table.wait_for(|table| !is_kept(table)).await;
    }
}

impl Router {
    pub(super) fn new(registry: &Registry, held_for: Duration) -> prometheus::Result<Self> {
        Ok(Self {
            identity: watch::Sender::new(None),
            tenants: Mutex::default(),
            callers: watch::Sender::new(None),
            metrics: Metrics::register(registry)?,
            promises: Promises::new(),
            held_for,
            connections: Semaphore::new(MAX_CONNECTIONS as usize).into(),
        })
    }

    /// `None` beyond a limit.
    pub(super) fn admit(&self, slot: &Slot) -> Option<Permit> {
        let permit = Permit {
            _of_tenant: slot.connections.clone().try_acquire_owned().ok()?,
            _of_gateway: self.connections.clone().try_acquire_owned().ok()?,
            open: self.metrics.open.clone(),
        };
        permit.open.inc();
        Some(permit)
    }

    /// Admits no more connections, and ends when all are closed.
    pub(super) async fn await_idle(&self) {
        let _all = self.connections.acquire_many(MAX_CONNECTIONS).await;
    }

    /// A connection to one of `backends`. A `client` with session affinity gets the same pod each
    /// time, on all ports.
    pub(super) async fn connect(
        &self,
        mut backends: Vec<SocketAddr>,
        client: Option<usize>,
    ) -> Option<TcpStream> {
        let first = turn().checked_rem(backends.len())?;
        if let Some(client) = client {
            let mut pods: Vec<_> = backends.iter().map(SocketAddr::ip).collect();
            sort_for_client(&mut pods, client);
            backends.sort_by_key(|backend| pods.iter().position(|pod| *pod == backend.ip()));
        } else {
            backends.rotate_left(first);
        }
        for backend in backends.into_iter().take(BACKEND_ATTEMPTS) {
            if let Ok(Ok(socket)) = timeout(BACKEND_TIMEOUT, TcpStream::connect(backend)).await
                && tune(&socket).is_ok()
            {
                return Some(socket);
            }
        }
        None
    }
}

/// A random start for trying hosts or pods in turn. A counter that all Services share could lock
/// onto one of them.
pub(super) fn turn() -> usize {
    rand::random::<u32>() as usize
}

/// Listens with a backlog for a pool of connections that opens at once.
pub(super) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(2_048)
}

/// The next connection.
pub(super) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            Err(_) => sleep(ACCEPT_AGAIN).await,
        }
    }
}
