//! Connections from the pods and the load balancers of this cluster. Each port of each Service has
//! a listener of its own.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use hanse_core::{
    gateway::{Entry, Table, client_hash},
    id::MemberName,
};
use parking_lot::Mutex;
use tokio::{
    io::{Interest, Ready},
    net::{TcpListener, TcpStream},
    sync::{Semaphore, watch},
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::{debug, warn};

use super::{
    metrics::{Direction, Outcome},
    relay::{relay, relay_locally, reset},
    router::{Router, Slot, accept, listen, turn},
};
use crate::peer::tunnel::{Request, Tunnel, tune};

/// A pod may call before the kubelet has reported its address. So many unknown callers may wait so
/// long for a newer table.
const MAX_UNKNOWN_CALLERS: usize = 1_024;
const CALLER_KNOWN_WITHIN: Duration = Duration::from_secs(3);

/// The most addresses outside the cluster's pods that are remembered. Behind kube-proxy, these are
/// the addresses of nodes.
const MAX_OUTSIDERS: usize = 16_384;

/// The time after which the next host is tried as well: three round trips between continents.
const NEXT_HOST_AFTER: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval at which a held connection calls the host again.
const CALL_AGAIN: Duration = Duration::from_millis(250);

/// The least time between two warnings of one listener.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// The listeners of all tables.
pub(super) struct Listeners {
    router: Arc<Router>,
    address: IpAddr,
    /// By the name of the table's `ConfigMap`.
    tables: BTreeMap<String, watch::Sender<Arc<Table>>>,
    ports: BTreeMap<u16, Listener>,
    unknown_callers: Arc<UnknownCallers>,
}

/// The callers that are in no list of pods.
struct UnknownCallers {
    waiting: Semaphore,
    /// The addresses that have stayed unknown for [`CALLER_KNOWN_WITHIN`], and so belong to no pod.
    outsiders: Mutex<BTreeSet<IpAddr>>,
}

struct Listener {
    table: String,
    target: watch::Sender<Arc<ListenerTarget>>,
    task: JoinHandle<()>,
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The port of a Service that a listener stands for.
struct ListenerTarget {
    router: Arc<Router>,
    slot: Slot,
    request: Request,
    unknown_callers: Arc<UnknownCallers>,
    warned: Mutex<Option<Instant>>,
}

/// The other end of a connection.
enum Reached {
    Pod(TcpStream),
    Host(MemberName, Box<Tunnel>),
}

impl Listeners {
    pub(super) fn new(router: Arc<Router>, address: IpAddr) -> Self {
        Self {
            router,
            address,
            tables: BTreeMap::new(),
            ports: BTreeMap::new(),
            unknown_callers: Arc::new(UnknownCallers {
                waiting: Semaphore::new(MAX_UNKNOWN_CALLERS),
                outsiders: Mutex::default(),
            }),
        }
    }

    /// Replaces or removes the table `name`.
    pub(super) fn apply(&mut self, name: &str, table: Option<Table>) {
        let table = table.map(Arc::new);
        let slot = self.publish(name, table.clone());
        let used: BTreeSet<_> = table.iter().flat_map(|it| it.listen_ports()).collect();
        self.ports
            .retain(|port, listener| listener.table != name || used.contains(port));
        let Some((table, slot)) = table.zip(slot) else {
            return;
        };
        for (service, forwards) in &table.forwards {
            for (port, forward) in forwards {
                let request = Request {
                    tenant: table.view.tenant.clone(),
                    service: service.clone(),
                    port: Some(port.clone()),
                    client: None,
                };
                self.listen(name, forward.listen, &slot, request);
            }
        }
    }

    /// Hands `table` to its tenant's open connections, or closes them.
    fn publish(&mut self, name: &str, table: Option<Arc<Table>>) -> Option<Slot> {
        let mut tenants = self.router.tenants.lock();
        if let Some(sender) = self.tables.remove(name) {
            let tenant = sender.borrow().view.tenant.clone();
            let is_current = tenants
                .get(&tenant)
                .is_some_and(|slot| slot.table.same_channel(&sender.subscribe()));
            match &table {
                Some(table) if is_current && table.view.tenant == tenant => {
                    sender.send_replace(table.clone());
                    self.tables.insert(name.to_owned(), sender);
                    return tenants.get(&tenant).cloned();
                }
                _ if is_current => drop(tenants.remove(&tenant)),
                _ => {}
            }
        }
        let (sender, receiver) = watch::channel(table?);
        let slot = Slot::new(receiver);
        tenants.insert(slot.current().view.tenant.clone(), slot.clone());
        self.tables.insert(name.to_owned(), sender);
        Some(slot)
    }

    fn listen(&mut self, table: &str, port: u16, slot: &Slot, request: Request) {
        let target = Arc::new(ListenerTarget {
            router: self.router.clone(),
            slot: slot.clone(),
            request,
            unknown_callers: self.unknown_callers.clone(),
            warned: Mutex::default(),
        });
        if let Some(listener) = self.ports.get_mut(&port) {
            table.clone_into(&mut listener.table);
            listener.target.send_replace(target);
            return;
        }
        let (target, targets) = watch::channel(target);
        let address = SocketAddr::new(self.address, port);
        // Bound here, so that the port is open before the gateway counts as ready.
        let socket = listen(address).ok();
        let listener = Listener {
            table: table.to_owned(),
            target,
            task: tokio::spawn(serve(socket, address, targets)),
        };
        self.ports.insert(port, listener);
    }
}

async fn serve(
    mut socket: Option<TcpListener>,
    address: SocketAddr,
    targets: watch::Receiver<Arc<ListenerTarget>>,
) {
    let listener = loop {
        match socket.take().map_or_else(|| listen(address), Ok) {
            Ok(listener) => break listener,
            Err(error) => targets
                .borrow()
                .warn(&format!("cannot listen on {address}: {error}")),
        }
        sleep(NEXT_HOST_AFTER).await;
    };
    loop {
        let (pod, from) = accept(&listener).await;
        let target = targets.borrow().clone();
        tokio::spawn(async move { target.forward(pod, from.ip().to_canonical()).await });
    }
}

impl ListenerTarget {
    async fn forward(&self, pod: TcpStream, caller: IpAddr) {
        let count = |outcome| self.router.metrics.count(Direction::Outbound, outcome);
        let (mut slot, service) = (self.slot.clone(), &self.request.service);
        if !self.admits(caller).await {
            count(Outcome::Denied);
            self.warn(&format!(
                "refused {caller}, which is a guest, or which the Service and its NetworkPolicies do not admit"
            ));
            return reset(pod);
        }
        let Some(_permit) = self.router.admit(&slot).filter(|_| tune(&pod).is_ok()) else {
            count(Outcome::Overloaded);
            return reset(pod);
        };
        let has_affinity = slot
            .current()
            .view
            .services
            .get(service)
            .map(|shared| shared.balance.has_affinity);
        let client = (has_affinity == Some(true)).then(|| client_hash(caller));
        let mut reached = Box::pin(self.reach(client)).await;
        let is_single = slot
            .current()
            .view
            .services
            .get(service)
            .is_some_and(|shared| shared.is_single);
        if reached.is_none()
            && is_single
            && let Ok(_held) = self.slot.held.try_acquire()
        {
            reached = Box::pin(timeout(self.router.held_for, self.hold(&pod, client)))
                .await
                .ok()
                .flatten();
        }
        match reached {
            Some(Reached::Pod(local)) => {
                count(Outcome::Forwarded);
                relay_locally(pod, local).await;
            }
            Some(Reached::Host(host, tunnel)) => {
                count(Outcome::Forwarded);
                let withdrawn = slot.withdrawn(|table| table.view.keeps_outbound(service, &host));
                relay(pod, tunnel, withdrawn).await;
            }
            None => {
                count(Outcome::Unreachable);
                self.warn("no other member took the connection");
                reset(pod);
            }
        }
    }

    /// One attempt. kube-proxy may still send connections here when a local pod has become ready.
    async fn reach(&self, client: Option<usize>) -> Option<Reached> {
        let (mut slot, service) = (self.slot.clone(), &self.request.service);
        let backends = slot
            .backends(service, self.request.port.as_deref().unwrap_or_default())
            .await;
        if let Some(local) = self.router.connect(backends, client).await {
            return Some(Reached::Pod(local));
        }
        let hosts = |table: &Table| {
            table
                .view
                .services
                .get(service)
                .filter(|it| it.is_single)
                .map(|it| (it.is_here, it.hosts.clone()))
        };
        let called = hosts(&slot.current());
        tokio::select! {
            call = timeout(CONNECT_TIMEOUT, self.call_any(client)) => call.ok()?.map(|(host, tunnel)| Reached::Host(host, tunnel)),
            // The former host of a `Single` would answer late, or never.
            () = slot.withdrawn(|table| hosts(table) == called) => None,
        }
    }

    /// Tries until a pod takes the connection. The request of a `caller` that has given up must not
    /// arrive late.
    async fn hold(&self, caller: &TcpStream, client: Option<usize>) -> Option<Reached> {
        let has_left = || {
            !matches!(
                caller.ready(Interest::READABLE).now_or_never(),
                None | Some(Ok(Ready::READABLE))
            )
        };
        let mut tables = self.slot.table.clone();
        while !has_left() {
            tables.mark_unchanged();
            if let Some(reached) = self.reach(client).await {
                return (!has_left()).then_some(reached);
            }
            if let Ok(changed) = timeout(CALL_AGAIN, tables.changed()).await {
                changed.ok()?;
            }
        }
        None
    }

    fn entry(&self, caller: IpAddr) -> Entry {
        let table = self.slot.current();
        if table.callers.contains(&caller) {
            return Entry::Granted;
        }
        let ports = table.forwards.get(&self.request.service);
        let forward = ports.and_then(|ports| ports.get(self.request.port.as_ref()?));
        match forward.zip(self.router.callers.borrow().as_ref()) {
            Some((forward, callers)) => forward.admitted.entry(caller, callers),
            None => Entry::Denied,
        }
    }

    /// A caller that is not admitted may be a new pod, so it waits for newer lists.
    async fn admits(&self, caller: IpAddr) -> bool {
        let (mut tables, mut callers) = (self.slot.table.clone(), self.router.callers.subscribe());
        let outsiders = &self.unknown_callers.outsiders;
        match self.entry(caller) {
            Entry::Granted => return true,
            Entry::UnlessGuest if outsiders.lock().contains(&caller) => return true,
            _ => {}
        }
        let Ok(_waiting) = self.unknown_callers.waiting.try_acquire() else {
            return false;
        };
        let granted = async {
            while self.entry(caller) != Entry::Granted {
                tokio::select! {
                    changed = tables.changed() => changed?,
                    changed = callers.changed() => changed?,
                }
            }
            Ok::<_, watch::error::RecvError>(())
        };
        if let Ok(result) = timeout(CALLER_KNOWN_WITHIN, granted).await {
            return result.is_ok();
        }
        let is_outsider = self.entry(caller) == Entry::UnlessGuest;
        let mut outsiders = outsiders.lock();
        if outsiders.len() >= MAX_OUTSIDERS {
            outsiders.pop_first();
        }
        outsiders.extend(is_outsider.then_some(caller));
        is_outsider
    }

    /// Calls the hosts in turn. A slow host keeps its chance while the next host is called.
    async fn call_any(&self, client: Option<usize>) -> Option<(MemberName, Box<Tunnel>)> {
        let _call = self.slot.calls.acquire().await.ok()?;
        let identity = self.router.identity.borrow().clone()?;
        let table = self.slot.current();
        let request = Request {
            client,
            ..self.request.clone()
        };
        let targets = table
            .view
            .targets(&request.service, client.unwrap_or_else(turn));
        let (mut targets, mut calls) = (targets.into_iter(), FuturesUnordered::new());
        loop {
            if let Some((host, gateway)) = targets.next() {
                let call = identity.call(gateway, &request);
                calls.push(async move { (host, call.await) });
            }
            match timeout(NEXT_HOST_AFTER, calls.next()).await {
                Ok(Some((host, Ok(tunnel)))) => return Some((host.clone(), Box::new(tunnel))),
                Ok(Some((host, Err(error)))) => {
                    debug!(%host, %error, "connection to a gateway failed");
                }
                Ok(None) => return None,
                Err(_) => {}
            }
        }
    }

    fn warn(&self, message: &str) {
        let mut warned = self.warned.lock();
        if warned.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            *warned = Some(Instant::now());
            warn!(tenant = %self.request.tenant, service = self.request.service, "{message}");
        }
    }
}
