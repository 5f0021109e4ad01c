//! The sockets of the name server. They have one thread with a runtime of its own, so that no flood
//! delays a heartbeat.

use std::{collections::VecDeque, io, net::SocketAddr, sync::Arc, thread, time::Duration};

use anyhow::Context as _;
use futures::{StreamExt as _, stream::FuturesUnordered};
use hickory_proto::op::{Message, ResponseCode};
use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use rand::RngExt as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UdpSocket},
    runtime,
    sync::{oneshot, watch},
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::{
    catalog::Catalog,
    limit::{RateLimit, Verdict},
    outbox::{BURST, Outbox},
    recent::{LIFETIME, PlainQuery, Recent},
    reply::{MAX_PAYLOAD, Responder},
};

/// The most open TCP connections, and the time for each query on a connection.
const MAX_CONNECTIONS: usize = 256;
const QUERY_WITHIN: Duration = Duration::from_secs(5);

/// The pause after a failed `accept`, which may fail again at once.
const ACCEPT_AGAIN: Duration = Duration::from_millis(50);

/// The niceness of the thread.
const NICENESS: i32 = 5;

/// Answers from the newest catalog.
pub struct NameServer {
    catalog: watch::Receiver<Arc<Catalog>>,

    rate_limit: u32,
    queries: IntCounterVec,
}

impl NameServer {
    pub fn new(
        catalog: watch::Receiver<Arc<Catalog>>,
        rate_limit: u32,
        registry: &Registry,
    ) -> prometheus::Result<Self> {
        let queries = IntCounterVec::new(
            Opts::new("hanse_dns_queries_total", "DNS queries by result."),
            &["result"],
        )?;
        for result in [
            "noerror", "nxdomain", "servfail", "refused", "invalid", "dropped",
        ] {
            queries.with_label_values(&[result]);
        }
        registry.register(Box::new(queries.clone()))?;
        Ok(Self {
            catalog,
            rate_limit,
            queries,
        })
    }

    /// Serves until `stop`.
    pub async fn run(self, address: SocketAddr, stop: CancellationToken) -> anyhow::Result<()> {
        let (ended, result) = oneshot::channel();
        thread::Builder::new().name("dns".into()).spawn(move || {
            // On Linux this concerns the calling thread only.
            let _ = rustix::process::nice(NICENESS);
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            ended.send(runtime.and_then(|it| it.block_on(self.serve(address, stop))))
        })?;
        result
            .await
            .context("the name server panicked")?
            .with_context(|| format!("failed to listen on {address} for DNS"))
    }

    async fn serve(&self, address: SocketAddr, stop: CancellationToken) -> io::Result<()> {
        let address = hanse_mover::listen::available(address);
        let (udp, tcp) = (
            UdpSocket::bind(address).await?,
            TcpListener::bind(address).await?,
        );
        info!(%address, "answering DNS queries");
        tokio::select! {
            () = self.serve_udp(udp) => {}
            () = self.serve_tcp(tcp) => {}
            () = stop.cancelled() => {}
        }
        Ok(())
    }

    async fn serve_udp(&self, socket: UdpSocket) {
        let (mut limit, started) = (RateLimit::new(self.rate_limit), Instant::now());
        let (mut recent, mut catalog) = (Recent::new(), self.catalog.clone());
        let (mut packet, mut outbox) = ([0; MAX_PAYLOAD as usize], Outbox::default());
        loop {
            let mut received = socket.recv_from(&mut packet).await;
            if catalog.has_changed().unwrap_or(true) {
                catalog.mark_unchanged();
                recent.clear();
            }
            for number in 1..=BURST {
                let Ok((length, client)) = received else {
                    break;
                };
                let verdict = limit.admit(client.ip(), started.elapsed().as_secs());
                if let Some(reply) = self.answer_udp(&packet[..length], &verdict, &mut recent) {
                    outbox.push(reply, client);
                }
                if number < BURST {
                    received = socket.try_recv_from(&mut packet);
                }
            }
            outbox.send(&socket).await;
        }
    }

    /// The encoded reply, from the recent replies if they have it.
    fn answer_udp(
        &self,
        packet: &[u8],
        verdict: &Verdict,
        recent: &mut Recent<IntCounter>,
    ) -> Option<Vec<u8>> {
        if *verdict == Verdict::Drop {
            self.counter("dropped").inc();
            return None;
        }
        let Some(query) = PlainQuery::of(packet).filter(|_| *verdict == Verdict::Answer) else {
            return Some(self.datagram(packet, verdict)?.0);
        };
        let (position, now) = (recent.position(&query, random()), Instant::now());
        if let Some((bytes, counter)) = recent.get(position, &query, now) {
            counter.inc();
            return Some(bytes.to_vec());
        }
        // The end of the lease changes the answers, and not the catalog.
        let lease_ends = self.catalog.borrow().lease_ends.filter(|end| *end > now);
        let until = lease_ends.into_iter().fold(now + LIFETIME, Instant::min);
        let (bytes, counter) = self.datagram(packet, verdict)?;
        recent.put(position, query, &bytes, counter, until);
        Some(bytes)
    }

    /// The encoded reply over UDP, and the counter of its result.
    fn datagram(&self, packet: &[u8], verdict: &Verdict) -> Option<(Vec<u8>, IntCounter)> {
        let (reply, size) = self.reply(packet)?;
        let whole = reply.to_vec().ok();
        let whole = whole.filter(|bytes| bytes.len() <= size && *verdict == Verdict::Answer);
        let bytes = whole.or_else(|| reply.truncate().to_vec().ok())?;
        Some((bytes, self.counter(result_of(&reply))))
    }

    /// At the limit, the oldest connection makes room, so that idle or busy connections cannot lock
    /// other clients out.
    async fn serve_tcp(&self, listener: TcpListener) {
        let (mut open, mut closers) = (FuturesUnordered::new(), VecDeque::new());
        loop {
            tokio::select! {
                accepted = listener.accept(), if open.len() <= MAX_CONNECTIONS => match accepted {
                    Ok((stream, _)) => {
                        closers.retain(|closer: &oneshot::Sender<()>| !closer.is_closed());
                        if closers.len() >= MAX_CONNECTIONS {
                            closers.pop_front();
                        }
                        let (closer, closed) = oneshot::channel();
                        closers.push_back(closer);
                        open.push(self.converse(stream, closed));
                    }
                    Err(_) => sleep(ACCEPT_AGAIN).await,
                },
                Some(()) = open.next() => {}
            }
        }
    }

    async fn converse(&self, mut stream: TcpStream, closed: oneshot::Receiver<()>) {
        let answering = async {
            while timeout(QUERY_WITHIN, self.exchange(&mut stream)).await == Ok(Some(())) {}
        };
        tokio::select! {
            () = answering => {}
            _ = closed => {}
        }
    }

    async fn exchange(&self, stream: &mut TcpStream) -> Option<()> {
        let length = stream
            .read_u16()
            .await
            .ok()
            .filter(|it| *it <= MAX_PAYLOAD)?;
        let mut packet = vec![0; length.into()];
        stream.read_exact(&mut packet).await.ok()?;
        let bytes = self.reply(&packet)?.0.to_vec().ok()?;
        let prefix = u16::try_from(bytes.len()).ok()?.to_be_bytes();
        stream.write_all(&[&prefix[..], &bytes].concat()).await.ok()
    }

    fn reply(&self, packet: &[u8]) -> Option<(Message, usize)> {
        let catalog = self.catalog.borrow().clone();
        let holds_lease = catalog.lease_ends > Some(Instant::now());
        let reply = Responder {
            catalog: &catalog,
            holds_lease,
            random: random(),
        }
        .reply(packet);
        let result = reply.as_ref().map(|(reply, _)| result_of(reply));
        self.counter(result.unwrap_or("invalid")).inc();
        reply
    }

    fn counter(&self, result: &str) -> IntCounter {
        self.queries.with_label_values(&[result])
    }
}

fn random() -> usize {
    rand::rng().random_range(0..usize::MAX)
}

/// The label of a reply in the metric of the queries.
fn result_of(reply: &Message) -> &'static str {
    match reply.response_code {
        ResponseCode::NoError => "noerror",
        ResponseCode::NXDomain => "nxdomain",
        ResponseCode::ServFail => "servfail",
        ResponseCode::Refused => "refused",
        _ => "invalid",
    }
}
