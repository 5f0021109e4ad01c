//! Gateways on loopback: gateway `n` listens on 127.0.1.n and has the seed `n`.

use std::{io::ErrorKind, net::IpAddr};

use hanse_core::{gateway::Table, id::PrivateKey};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::*;

struct Node {
    number: u8,
    listeners: Listeners,
    /// For other gateways.
    address: SocketAddr,
    /// For pods.
    entry: SocketAddr,
    router: Arc<Router>,
}

impl Node {
    fn start(number: u8, seeds: &[u8]) -> Self {
        let ip = IpAddr::from([127, 0, 1, number]);
        let router = Arc::new(Router::new(&Registry::new(), Duration::from_secs(1)).unwrap());
        router
            .identity
            .send_replace(Some(Identity::new(seeds).unwrap().into()));
        let [peers, free] = [0; 2].map(|port| router::listen((ip, port).into()).unwrap());
        let (address, entry) = (peers.local_addr().unwrap(), free.local_addr().unwrap());
        tokio::spawn(inbound::serve(router.clone(), peers));
        Self {
            number,
            listeners: Listeners::new(router.clone(), ip),
            router,
            address,
            entry,
        }
    }

    /// Service `db` of a `Single`, in `hosts` or behind `backend`.
    fn table(&self, peers: &[&Self], hosts: &[&Self], backend: Option<SocketAddr>) -> Table {
        let name = |node: &&Self| format!("m{}", node.number);
        let peer = |node: &&Self| {
            let key = PrivateKey::from_seed(&[node.number; 32]).public();
            (
                name(node),
                json!({"gateway": {"key": key, "address": node.address}}),
            )
        };
        let service = json!({
            "workload": "acme/shop/db", "shape": {"selector": {}, "ports": [{"port": 5432}]},
            "isSingle": true, "isHere": backend.is_some(), "hosts": hosts.iter().map(name).collect::<Vec<_>>(),
        });
        let peers: serde_json::Map<_, _> = peers.iter().map(peer).collect();
        serde_json::from_value(json!({
            "view": {"tenant": "acme/shop", "peers": peers, "services": {"db": service}},
            "callers": ["127.0.0.1"],
            "forwards": {"db": {"": {"listen": self.entry.port(), "backends": Vec::from_iter(backend)}}},
        }))
        .unwrap()
    }

    fn apply(&mut self, table: Table) {
        self.listeners.apply("shop", Some(table));
    }
}

/// Greets each connection with `name`, and echoes all its bytes once the client has ended its side.
async fn backend(name: u8) -> SocketAddr {
    let listener = TcpListener::bind((IpAddr::from([127, 0, 2, name]), 0))
        .await
        .unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut socket, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut bytes = Vec::new();
                socket.write_u8(name).await?;
                socket.read_to_end(&mut bytes).await?;
                socket.write_all(&bytes).await
            });
        }
    });
    address
}

async fn greeting(node: &Node) -> Result<(u8, TcpStream), ErrorKind> {
    let mut socket = TcpStream::connect(node.entry)
        .await
        .map_err(|it| it.kind())?;
    Ok((socket.read_u8().await.map_err(|it| it.kind())?, socket))
}

/// A caller, and a host that admits it.
async fn pair() -> (Node, Node) {
    let (mut caller, mut host) = (Node::start(1, &[1; 32]), Node::start(2, &[2; 32]));
    caller.apply(caller.table(&[&host], &[&host], None));
    host.apply(host.table(&[&caller], &[], Some(backend(2).await)));
    (caller, host)
}

#[tokio::test]
async fn a_server_speaks_first_and_megabytes_pass_a_half_closed_connection() {
    let (caller, _host) = pair().await;
    let (name, mut socket) = greeting(&caller).await.unwrap();
    let sent: Vec<u8> = (0..=250).cycle().take(8 << 20).collect();
    socket.write_all(&sent).await.unwrap();
    socket.shutdown().await.unwrap();
    let mut received = Vec::new();
    socket.read_to_end(&mut received).await.unwrap();
    assert_eq!(name, 2);
    assert!(received == sent);
}

#[tokio::test]
async fn strangers_impostors_and_other_tenants_are_refused() {
    let (mut caller, host) = pair().await;
    let refused =
        async |node: &Node| greeting(node).await.err() == Some(ErrorKind::ConnectionReset);

    let mut stranger = Node::start(3, &[3; 32]);
    stranger.apply(stranger.table(&[&host], &[&host], None));
    assert!(refused(&stranger).await);

    let mut impostor = Node::start(2, &[66; 32]);
    impostor.apply(impostor.table(&[&caller], &[], Some(backend(66).await)));
    caller.apply(caller.table(&[&impostor], &[&impostor], None));
    assert!(refused(&caller).await);

    let mut table = caller.table(&[&host], &[&host], None);
    table.view.tenant = "acme/bank".parse().unwrap();
    caller.apply(table);
    assert!(refused(&caller).await);

    let mut table = caller.table(&[&host], &[&host], None);
    table.callers.clear();
    caller.apply(table);
    assert!(refused(&caller).await);

    caller.apply(caller.table(&[&host], &[&host], None));
    assert!(!refused(&caller).await);
}

#[tokio::test]
async fn a_host_without_a_pod_is_skipped_and_a_rotated_key_is_recognized() {
    let mut caller = Node::start(1, &[[1; 32], [11; 32]].concat());
    let (mut empty, mut host) = (
        Node::start(3, &[3; 32]),
        Node::start(2, &[[2; 32], [22; 32]].concat()),
    );
    empty.apply(empty.table(&[&caller], &[], None));
    host.apply(host.table(&[&caller], &[], Some(backend(2).await)));
    caller.apply(caller.table(&[&empty, &host], &[&empty, &host], None));
    for _ in 0..16 {
        assert_eq!(greeting(&caller).await.unwrap().0, 2);
    }
}

#[tokio::test]
async fn connections_to_the_former_host_of_a_single_are_reset() {
    let (mut caller, old) = pair().await;
    let mut new = Node::start(3, &[3; 32]);
    new.apply(new.table(&[&caller], &[], Some(backend(3).await)));
    let (_, mut socket) = greeting(&caller).await.unwrap();
    caller.apply(caller.table(&[&old, &new], &[&new], None));
    assert_eq!(
        socket.read_u8().await.unwrap_err().kind(),
        ErrorKind::ConnectionReset
    );

    let (name, mut socket) = greeting(&caller).await.unwrap();
    assert_eq!(name, 3);
    new.listeners.apply("shop", None);
    assert_eq!(
        socket.read_u8().await.unwrap_err().kind(),
        ErrorKind::ConnectionReset
    );
}

#[tokio::test]
async fn a_new_connection_waits_while_a_single_moves() {
    let (mut caller, mut new) = (Node::start(1, &[1; 32]), Node::start(3, &[3; 32]));
    caller.apply(caller.table(&[&new], &[], None));
    let mut socket = TcpStream::connect(caller.entry).await.unwrap();
    while caller.router.metrics.open.get() == 0 {
        tokio::task::yield_now().await;
    }
    new.apply(new.table(&[&caller], &[], Some(backend(3).await)));
    caller.apply(caller.table(&[&new], &[&new], None));
    assert_eq!(socket.read_u8().await.unwrap(), 3);
}

#[tokio::test]
async fn two_hosts_share_the_connections() {
    let (mut caller, first) = pair().await;
    let mut second = Node::start(3, &[3; 32]);
    second.apply(second.table(&[&caller], &[], Some(backend(3).await)));
    caller.apply(caller.table(&[&first, &second], &[&first, &second], None));
    let mut names = std::collections::BTreeSet::new();
    for _ in 0..40 {
        names.insert(greeting(&caller).await.unwrap().0);
    }
    assert_eq!(names, [2, 3].into());
}

#[tokio::test]
async fn a_client_with_session_affinity_reaches_one_pod_of_four_in_two_hosts() {
    let mut caller = Node::start(1, &[1; 32]);
    let mut hosts = [2, 3].map(|number| Node::start(number, &[number; 32]));
    for host in &mut hosts {
        let mut table = host.table(&[&caller], &[], Some(backend(host.number).await));
        let forward = table.forwards.get_mut("db").unwrap().get_mut("").unwrap();
        forward.backends.push(backend(10 + host.number).await);
        host.apply(table);
    }
    for (has_affinity, pods) in [(false, 4), (true, 1)] {
        let mut table = caller.table(&hosts.each_ref(), &hosts.each_ref(), None);
        let service = table.view.services.get_mut("db").unwrap();
        service.balance.has_affinity = has_affinity;
        caller.apply(table);
        let mut names = std::collections::BTreeSet::new();
        for _ in 0..64 {
            names.insert(greeting(&caller).await.unwrap().0);
        }
        assert_eq!(names.len(), pods);
    }
}

#[tokio::test]
async fn a_pod_of_another_namespace_is_forwarded_and_a_guest_is_not() {
    let (mut caller, host) = pair().await;
    let mut table = json!(caller.table(&[&host], &[&host], None));
    table["callers"] = json!([]);
    table["forwards"]["db"][""]["admitted"] = json!({"isOpen": true, "isExposed": true});
    caller.apply(serde_json::from_value(table).unwrap());
    for (list, expected) in [("own", Ok(2)), ("guests", Err(ErrorKind::ConnectionReset))] {
        let callers = serde_json::from_value(json!({list: ["127.0.0.1"], "hasGuests": true}));
        caller.router.callers.send_replace(Some(callers.unwrap()));
        assert_eq!(
            greeting(&caller).await.map(|(name, _)| name),
            expected,
            "{list}"
        );
    }
}
