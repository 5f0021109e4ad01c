//! The same with etcd, as Kubernetes runs it: its own write-ahead log with fsync, on the same disk,
//! and mutual TLS for clients and for its voters. Unlike Hanse, etcd does not sign its writes.

use std::{path::Path, process::Stdio, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, bail};
use http::{Uri, uri::PathAndQuery};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::{
    net::TcpStream,
    process::{Child, Command},
    time::{Instant, sleep},
};
use tokio_rustls::TlsConnector;
use tonic::{
    Request,
    client::Grpc,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::{
    certificates,
    commit::{Took, all},
    loopback::free_address,
};

/// As long as a command of [`publish`](super::federation::Member::publish).
const PAYLOAD: usize = 1_200;

/// Until a cluster answers.
const START_WITHIN: Duration = Duration::from_secs(30);

/// `etcdserverpb.PutRequest`, as far as it is used.
#[derive(Clone, PartialEq, prost::Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// `etcdserverpb.PutResponse`, of which nothing is used.
#[derive(Clone, PartialEq, prost::Message)]
struct Done {}

pub(super) async fn measure(
    testbed: &Path,
    voters: usize,
    clients: usize,
    commits: usize,
    directory: &Path,
) -> Result<Took> {
    let directory = tempfile::Builder::new()
        .prefix("etcd-")
        .tempdir_in(directory)?;
    let address = || free_address().replace(":7443", "");
    let hosts: Vec<_> = (0..voters).map(|_| address()).collect();
    let client = certificates::create(&hosts, directory.path())?;
    let client = TlsConnector::from(Arc::new(client));
    let cluster: Vec<_> = (0..voters)
        .map(|at| format!("n{at}=https://{}:2380", hosts[at]))
        .collect();
    let mut running = Vec::new();
    for (at, host) in hosts.iter().enumerate() {
        running.push(start(
            testbed,
            at,
            host,
            &cluster.join(","),
            directory.path(),
        )?);
    }
    let channel = |at: usize| channel(&client, &hosts[at % voters]);
    let channels: Vec<_> = (0..clients).map(channel).collect();
    answers(&channels[0]).await?;
    let took = all(clients, commits, |client, number| {
        put(channels[client].clone(), format!("client-{client}"), number)
    });
    let took = took.await?;
    for mut etcd in running {
        etcd.kill().await?;
    }
    Ok(took)
}

fn start(testbed: &Path, at: usize, host: &str, cluster: &str, directory: &Path) -> Result<Child> {
    let (clients, peers) = (
        format!("https://{host}:2379"),
        format!("https://{host}:2380"),
    );
    let data = directory.join(at.to_string());
    Command::new(testbed)
        .arg("etcd")
        .arg(format!("--name=n{at}"))
        .arg(format!("--data-dir={}", data.display()))
        .args([
            format!("--listen-client-urls={clients}"),
            format!("--advertise-client-urls={clients}"),
        ])
        .args([
            format!("--listen-peer-urls={peers}"),
            format!("--initial-advertise-peer-urls={peers}"),
        ])
        .arg(format!("--initial-cluster={cluster}"))
        .args(certificates::flags(directory))
        .arg("--log-level=error")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("failed to start etcd")
}

fn channel(client: &TlsConnector, host: &str) -> Channel {
    let (client, host) = (client.clone(), host.to_owned());
    let connect = move |_: Uri| {
        let (client, host) = (client.clone(), host.clone());
        async move {
            let tcp = TcpStream::connect((&*host, 2379)).await?;
            tcp.set_nodelay(true)?;
            let name = ServerName::try_from(host)?;
            anyhow::Ok(TokioIo::new(client.connect(name, tcp).await?))
        }
    };
    Endpoint::from_static("http://etcd").connect_with_connector_lazy(service_fn(connect))
}

async fn answers(channel: &Channel) -> Result<()> {
    let begun = Instant::now();
    while let Err(error) = put(channel.clone(), "ready".to_owned(), 0).await {
        if begun.elapsed() > START_WITHIN {
            bail!("etcd does not answer: {error}");
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

async fn put(channel: Channel, key: String, number: usize) -> Result<()> {
    let mut value = vec![b'x'; PAYLOAD];
    value.extend(number.to_string().into_bytes());
    let request = Request::new(Put {
        key: key.into_bytes(),
        value,
    });
    let mut client = Grpc::new(channel);
    client.ready().await?;
    let path = PathAndQuery::from_static("/etcdserverpb.KV/Put");
    let codec = ProstCodec::<Put, Done>::default();
    client.unary(request, path, codec).await?;
    Ok(())
}
