//! Accepts connections of peers. TLS proves the caller's key, which is passed to every call over
//! the connection.
//!
//! ```text
//!   accept ─▶ handshake (own task, at most 10 s, at most 512 at once) ─▶ a place (`connections`) ─▶ HTTP/2
//!                   │ warn, closed                                          │ warn, closed             │ closed when the
//!                   ▼                                                       ▼                          ▼ key is removed
//! ```
//!
//! When a limit is reached, the newest connection is closed at once: the client retries, and
//! accepting never blocks. Every task belongs to the future that [`serve`] returns: dropping it
//! closes every connection. Calls end with their connection. The caller sets the deadline of a
//! call: when it gives up, it resets its stream, and the call is dropped here.

use std::{convert::Infallible, fmt, future::Future, io, pin::pin, sync::Arc, time::Duration};

use futures::TryFutureExt as _;
use hanse_core::id::PublicKey;
use hyper::{
    Request, Response, body::Incoming, rt::Executor, server::conn::http2, service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::{
    sync::Semaphore,
    task::{JoinError, JoinSet},
    time::{self, Instant},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;
use tonic::{Status, body::Body, service::Routes};
use tower::ServiceExt;
use tracing::{debug, error, warn};

use super::{
    address::{CONNECTION_WINDOW, PeerKey},
    connections::{ConnectionClass, Connections, MemberKeys, NoPlace, Place, STRANGER_LIMIT},
    credentials::{Credentials, keys_of},
    handshakes::{Handshakes, MAX_HANDSHAKES},
    network::{BoxedStream, Listener},
    refusals::Refusals,
    tls::{self, NotAPeerCertificate},
};

/// How long a handshake may take: three round trips on the worst link, with room for a loaded
/// machine.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Calls at once over one connection: a voter relays the streams of all members attached to it over
/// its one connection to the leader.
const MAX_CALLS: u32 = 8192;

/// Calls at once over one connection of a stranger. A newcomer makes one.
const MAX_STRANGER_CALLS: usize = 2;

/// The largest message of a stranger: a request to join, with the most labels that a member may
/// have.
pub const MAX_STRANGER_MESSAGE_BYTES: usize = 64 * 1024;

/// How much waits to be sent on one stream. When all members are told something at once, this many
/// bytes are in memory for each.
const MAX_WAITING_TO_SEND: usize = 32 * 1024;

/// A ping is sent on a connection that has been idle for this long. Slower than the client's
/// keepalive ([`super::client`]): here it only frees the resources of a vanished caller; leases
/// detect a lost member.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause after a failed accept. Accepting fails when file descriptors run out, and would fail
/// again at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How long open calls may take to end after a shutdown began. Then every open stream is closed.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

/// At most this many log lines about closed connections per [`LOG_WINDOW`]: any caller can cause
/// them.
const LOG_LINES_PER_WINDOW: u32 = 10;
const LOG_WINDOW: Duration = Duration::from_mins(1);

/// The calls that are served, by who makes them. A message is in memory until it is whole, so how
/// large it may be depends on the caller.
#[derive(Clone)]
pub struct Services {
    /// For members, and for voters that the ledger here does not know yet.
    pub members: Routes,
    /// For all others. To accept messages up to [`MAX_STRANGER_MESSAGE_BYTES`]: a stream that a
    /// member begins before the ledger here knows it ends with a larger one, and begins again.
    pub strangers: Routes,
    /// Whether a key that belongs to no member is known as a voter's.
    pub is_voter: Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>,
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Services").finish_non_exhaustive()
    }
}

/// Serves `services` on `listener`, authenticated by `credentials`, until `shutdown` completes and
/// the calls open at that moment have ended or a second has passed.
///
/// Each request carries the caller's key ([`super::peer_key`]). Fails only when TLS cannot be
/// configured.
pub async fn serve(
    mut listener: Box<dyn Listener>,
    credentials: &Credentials,
    members: MemberKeys,
    services: Services,
    refusals: Refusals,
    shutdown: impl Future<Output = ()>,
) -> Result<(), rustls::Error> {
    let mut key = credentials.public();
    let server = Arc::new(Server {
        acceptor: Mutex::new(acceptor(credentials)?),
        members,
        services: Services {
            members: services.members.prepare(),
            strangers: services.strangers.prepare(),
            ..services
        },
        refusals,
        connections: Connections::default(),
        handshakes: Handshakes::default(),
        stopping: CancellationToken::new(),
    });
    let mut closed_log = ClosedLog::starting_at(Instant::now());
    let mut open = JoinSet::new();
    let mut shutdown = pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            Some(ended) = open.join_next() => closed_log.note_end(ended),
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    if key != credentials.public() {
                        key = credentials.public();
                        *server.acceptor.lock() = acceptor(credentials)?;
                    }
                    open.spawn(Arc::clone(&server).receive(stream, from));
                }
                Err(error) => {
                    warn!(%error, "failed to accept a connection");
                    time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    server.stopping.cancel();
    let drained = async { while open.join_next().await.is_some() {} };
    // Dropping the set aborts the connections that are still open.
    let _ = time::timeout(SHUTDOWN_GRACE, drained).await;
    Ok(())
}

fn acceptor(credentials: &Credentials) -> Result<TlsAcceptor, rustls::Error> {
    Ok(Arc::new(tls::server_config(credentials)?).into())
}

/// Why this operator closed a connection.
#[derive(Debug, thiserror::Error)]
enum ConnectionError {
    #[error("{MAX_HANDSHAKES} other handshakes are under way")]
    Crowd,
    #[error("the handshake took longer than {HANDSHAKE_TIMEOUT:?}")]
    Slow,
    #[error("the TLS handshake failed: {0}")]
    Handshake(io::Error),
    #[error(transparent)]
    NotAPeer(NotAPeerCertificate),
    #[error("key {}: {why}", .key.short())]
    NoPlace { key: PublicKey, why: NoPlace },
    #[error("key {}: it no longer belongs to a member", .0.short())]
    Removed(PublicKey),
    #[error("key {}: a stranger may stay connected for at most {STRANGER_LIMIT:?}", .0.short())]
    Overstayed(PublicKey),
}

/// A connection that ended: its remote address, and the reason if this operator closed it.
type Ended = (String, Result<(), ConnectionError>);

/// The state that all connections share.
struct Server {
    acceptor: Mutex<TlsAcceptor>,
    members: MemberKeys,
    services: Services,
    refusals: Refusals,
    connections: Connections,
    handshakes: Handshakes,
    stopping: CancellationToken,
}

impl Server {
    /// Handles one connection until it ends.
    async fn receive(self: Arc<Self>, stream: BoxedStream, from: String) -> Ended {
        let end = async {
            let shaken = self.handshakes.run(self.handshake(stream)).await;
            let (key, stream) = shaken.ok_or(ConnectionError::Crowd)??;
            self.serve_connection_of(key, stream).await
        };
        let end = end.await;
        (from, end)
    }

    async fn handshake(
        &self,
        stream: BoxedStream,
    ) -> Result<(PublicKey, TlsStream<BoxedStream>), ConnectionError> {
        let accepting = self.acceptor.lock().accept(stream);
        let stream = time::timeout(HANDSHAKE_TIMEOUT, accepting)
            .await
            .map_err(|_| ConnectionError::Slow)?
            .map_err(ConnectionError::Handshake)?;
        let key = match stream.get_ref().1.peer_certificates() {
            Some([certificate, rest @ ..]) => {
                let newest = tls::key_of(certificate).map_err(ConnectionError::NotAPeer)?;
                // This replica may not know of the caller's last rotation yet.
                let keys = keys_of(newest, rest);
                let of_member = keys.iter().find(|key| self.members.has(key));
                *of_member
                    .or_else(|| keys.iter().find(|key| (self.services.is_voter)(key)))
                    .unwrap_or(&newest)
            }
            Some([]) | None => return Err(ConnectionError::NotAPeer(NotAPeerCertificate)),
        };
        Ok((key, stream))
    }

    /// Serves calls over `stream` until it ends or `key` may no longer stay connected.
    async fn serve_connection_of(
        &self,
        key: PublicKey,
        stream: TlsStream<BoxedStream>,
    ) -> Result<(), ConnectionError> {
        let mut followed = self.members.follow(key);
        let standing = *followed.standing.borrow_and_update();
        let no_place = |why| ConnectionError::NoPlace { key, why };
        let mut place = self.connections.take(key, standing).map_err(no_place)?;
        debug!(key = %key.short(), ?standing, "connected");

        let calls = CancellationToken::new();
        let _end_calls = calls.clone().drop_guard();
        let now = followed.standing.clone();
        let few = Arc::new(Semaphore::new(MAX_STRANGER_CALLS));
        let service = service_fn(|mut request: Request<Incoming>| {
            request.extensions_mut().insert(PeerKey(key));
            let (method, refusals) = (request.uri().clone(), self.refusals.clone());
            let services = &self.services;
            let is_known = *now.borrow() == ConnectionClass::Member || (services.is_voter)(&key);
            let (routes, calls) = if is_known {
                (&services.members, None)
            } else {
                (&services.strangers, Some(few.clone()))
            };
            let answer = answer(routes.clone(), calls, request);
            answer.inspect_ok(move |answer| refusals.note(key, method.path(), answer.headers()))
        });
        let connection =
            http(Calls(calls), standing).serve_connection(TokioIo::new(stream), service);
        let mut connection = pin!(connection);
        let mut overstay = pin!(time::sleep(STRANGER_LIMIT));
        let mut stopping = false;
        loop {
            tokio::select! {
                served = &mut connection => {
                    if let Err(error) = served {
                        debug!(key = %key.short(), %error, "connection lost");
                    }
                    return Ok(());
                }
                Ok(()) = followed.standing.changed() => {
                    let now = *followed.standing.borrow_and_update();
                    apply_membership(&mut place, now, key)?;
                }
                () = &mut overstay, if place.standing() == ConnectionClass::Stranger => {
                    return Err(ConnectionError::Overstayed(key));
                }
                () = self.stopping.cancelled(), if !stopping => {
                    stopping = true;
                    connection.as_mut().graceful_shutdown();
                }
            }
        }
    }
}

/// Answers a call. That of a stranger is one of `calls` at once.
async fn answer(
    routes: Routes,
    calls: Option<Arc<Semaphore>>,
    request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    let call = calls.map(Semaphore::try_acquire_owned).transpose();
    if call.is_err() {
        let refused = Status::resource_exhausted(format!(
            "a caller that is no member has at most {MAX_STRANGER_CALLS} calls at once"
        ));
        return Ok(refused.into_http());
    }
    routes.oneshot(request).await
}

/// Applies a change of the members to one connection. The time limit of a stranger that stays one
/// is unchanged.
fn apply_membership(
    place: &mut Place,
    now: ConnectionClass,
    key: PublicKey,
) -> Result<(), ConnectionError> {
    match (place.standing(), now) {
        (ConnectionClass::Member, ConnectionClass::Stranger) => Err(ConnectionError::Removed(key)),
        (ConnectionClass::Stranger, ConnectionClass::Member) => place
            .promote()
            .map_err(|why| ConnectionError::NoPlace { key, why }),
        (ConnectionClass::Member, ConnectionClass::Member)
        | (ConnectionClass::Stranger, ConnectionClass::Stranger) => Ok(()),
    }
}

fn http(calls: Calls, standing: ConnectionClass) -> http2::Builder<Calls> {
    let mut http = http2::Builder::new(calls);
    http.timer(TokioTimer::new())
        .max_concurrent_streams(MAX_CALLS)
        .max_send_buf_size(MAX_WAITING_TO_SEND)
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT);
    if standing == ConnectionClass::Member {
        http.initial_connection_window_size(CONNECTION_WINDOW);
        // A voter that stood still finds the calls that their callers gave up meanwhile. By default
        // 21 end the connection.
        http.max_pending_accept_reset_streams(MAX_CALLS as usize);
    }
    http
}

/// Runs the calls of one connection, each until it is done or the connection is closed.
#[derive(Debug, Clone)]
struct Calls(CancellationToken);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Calls {
    fn execute(&self, call: F) {
        let gone = self.0.clone();
        tokio::spawn(async move { gone.run_until_cancelled_owned(call).await });
    }
}

/// Logs closed connections, at a limited rate, because any caller can cause a line.
#[derive(Debug)]
struct ClosedLog {
    window: Instant,
    lines: u32,
}

impl ClosedLog {
    fn starting_at(window: Instant) -> Self {
        Self { window, lines: 0 }
    }

    fn note_end(&mut self, ended: Result<Ended, JoinError>) {
        match ended {
            Ok((_, Ok(()))) => {}
            Ok((from, Err(reason))) => self.note(&from, &reason),
            Err(error) => error!(%error, "a connection's task failed: this is a bug"),
        }
    }

    fn note(&mut self, from: &str, reason: &ConnectionError) {
        let now = Instant::now();
        if now - self.window >= LOG_WINDOW {
            if let Some(unlogged @ 1..) = self.lines.checked_sub(LOG_LINES_PER_WINDOW) {
                warn!(unlogged, "closed further connections without logging each");
            }
            *self = Self::starting_at(now);
        }
        self.lines = self.lines.saturating_add(1);
        if self.lines <= LOG_LINES_PER_WINDOW {
            warn!(%from, why = %reason, "closed a connection");
        }
    }
}
