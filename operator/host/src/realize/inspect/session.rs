//! Serves one shell or tunnel: it answers the user's `kubectl` as an API server with one pod, and
//! proxies that pod's stream.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use axum::body::Body;
use futures::{StreamExt as _, stream::FuturesUnordered};
use hanse_core::inspection::{Denial, Meeting, PodCredentials, PodRequest, SESSION_SERVER_NAME};
use hanse_operator_member::{
    cluster::{CallError, Cluster, bounded, publish_event},
    peer::{meeting::Side, tls::crypto_provider},
};
use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    header::{CONNECTION, CONTENT_TYPE, HeaderName, UPGRADE},
    server::conn::http1,
    service::service_fn,
    upgrade::{OnUpgrade, Upgraded},
};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType};
use parking_lot::Mutex;
use rustls::{
    RootCertStore, ServerConfig, pki_types::PrivatePkcs8KeyDer, server::WebPkiClientVerifier,
};
use serde_json::{Value, json};
use tokio::{
    io::{self, AsyncWriteExt as _, BufReader, DuplexStream},
    time::{Instant, sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tokio_util::{io::InspectReader, task::AbortOnDropHandle};

use crate::realize::{objects::id::ObjectId, stores::Stores};

/// `kubectl` uses one connection for its API requests and one for the stream, and tries a second
/// protocol after a refusal.
const MAX_CONNECTIONS: usize = 8;

/// The time for the handshake and the requests of one connection, before its stream begins.
const STREAM_WITHIN: Duration = Duration::from_secs(30);

/// After the end of the pod's output, `kubectl` has this long to read the rest. A close would
/// discard the data that is still buffered.
const READ_WITHIN: Duration = Duration::from_mins(2);

/// A stream without traffic ends after this time, which is the kubelet's default for its own
/// streams.
const IDLE_FOR: Duration = Duration::from_hours(4);

/// `kubectl` pings this often, so no stream is ever silent.
const PING_EVERY: Duration = Duration::from_secs(5);

/// The bytes per ping interval up to which a stream counts as idle. The pings of both sides and
/// their answers stay below this, even as frames of SPDY inside a `WebSocket`. One typed command
/// exceeds it.
const PING_BYTES: usize = 256;

const BUFFER_BYTES: usize = 64 << 10;

const NO_RIGHT: &str = "this host allows no shell and no tunnel: ask its administrator for the chart value `rbac.exec: true`";

/// The access of one user to one pod.
pub(super) struct Session {
    meeting: Meeting,
    pod: Value,
    acceptor: TlsAcceptor,
    /// The description of the requesting member, for the Event.
    asker: String,
}

impl Session {
    /// Creates a session and its credentials. Both sides use one certificate, whose key only the
    /// encrypted response carries.
    pub(super) fn new(
        meeting: Meeting,
        pod: Value,
        asker: String,
    ) -> Result<(Self, PodCredentials), Denial> {
        let failed = |error: &dyn std::fmt::Display| {
            Denial::Refused(format!("cannot make a certificate: {error}"))
        };
        let own = rcgen::generate_simple_self_signed([SESSION_SERVER_NAME.to_owned()])
            .map_err(|error| failed(&error))?;
        let provider = Arc::new(crypto_provider());
        let mut roots = RootCertStore::empty();
        roots
            .add(own.cert.der().clone())
            .map_err(|error| failed(&error))?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build();
        let verifier = verifier.map_err(|error| failed(&error))?;
        let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .and_then(|builder| {
                builder
                    .with_client_cert_verifier(verifier)
                    .with_single_cert(vec![own.cert.der().clone()], key.into())
            })
            .map_err(|error| failed(&error))?;
        let credentials =
            PodCredentials::new(&pod, own.cert.pem(), own.signing_key.serialize_pem());
        let acceptor = Arc::new(config).into();
        Ok((
            Self {
                meeting,
                pod,
                acceptor,
                asker,
            },
            credentials,
        ))
    }

    /// Serves the connections of `kubectl`. Ends with the stream, or once `kubectl` has no
    /// connection and opens none.
    pub(super) async fn serve(&self, stores: &Stores<'_>) {
        let mut connections = FuturesUnordered::new();
        let mut next = Box::pin(stores.uplink.meet(&self.meeting, Side::Host));
        let (mut is_listening, mut accepted) = (true, 0);
        while is_listening || !connections.is_empty() {
            tokio::select! {
                met = &mut next, if is_listening => {
                    accepted += 1;
                    is_listening = met.is_ok() && accepted < MAX_CONNECTIONS;
                    connections.extend(met.map(|stream| Box::pin(self.serve_connection(stores, stream))));
                    next = Box::pin(stores.uplink.meet(&self.meeting, Side::Host));
                }
                Some(had_stream) = connections.next() => if had_stream { return },
            }
        }
    }

    /// Serves one connection. Returns whether it has carried the stream.
    async fn serve_connection(&self, stores: &Stores<'_>, stream: DuplexStream) -> bool {
        let upgrades = Mutex::new(None);
        let opening = async {
            let tls = self.acceptor.accept(stream).await.ok()?;
            let service = service_fn(|request| self.answer(stores, request, &upgrades));
            http1::Builder::new()
                .serve_connection(TokioIo::new(tls), service)
                .with_upgrades()
                .await
                .ok()?;
            let (user, pod) = upgrades.lock().take()?;
            user.await.ok().zip(pod.await.ok())
        };
        let Ok(Some((user, pod))) = timeout(STREAM_WITHIN, opening).await else {
            return false;
        };
        // The stream runs in a task of its own, so that a large transfer delays no round.
        _ = AbortOnDropHandle::new(tokio::spawn(splice(user, pod))).await;
        true
    }

    async fn answer(
        &self,
        stores: &Stores<'_>,
        request: Request<Incoming>,
        upgrades: &Mutex<Option<(OnUpgrade, OnUpgrade)>>,
    ) -> Result<Response<Body>, Infallible> {
        Ok(match PodRequest::of(request.uri().path(), &self.pod) {
            PodRequest::Document(document) => json_response(StatusCode::OK, &document),
            PodRequest::Stream(subresource) => {
                match self.open_stream(stores, request, subresource).await {
                    Ok((response, both)) => {
                        *upgrades.lock() = both;
                        response
                    }
                    Err(error) => refusal(StatusCode::BAD_GATEWAY, &error.to_string()),
                }
            }
            _ => refusal(StatusCode::NOT_FOUND, "a session reaches only its pod"),
        })
    }

    /// Opens the pod's stream. Forwards only the headers of the upgrade, so that the user can
    /// impersonate nobody.
    async fn open_stream(
        &self,
        stores: &Stores<'_>,
        mut request: Request<Incoming>,
        subresource: &str,
    ) -> Result<(Response<Body>, Option<(OnUpgrade, OnUpgrade)>), CallError> {
        let metadata = &self.pod["metadata"];
        let [namespace, name] =
            ["namespace", "name"].map(|field| metadata[field].as_str().unwrap_or_default());
        let current = stores
            .objects
            .get(&ObjectId::named(namespace, ("", "Pod"), name), "v1")
            .await?;
        if current.and_then(|pod| pod.metadata.uid).as_deref() != metadata["uid"].as_str() {
            return Ok((refusal(StatusCode::GONE, "the pod has ended"), None));
        }
        let mut forwarded = Request::new(kube::client::Body::empty());
        *forwarded.method_mut() = request.method().clone();
        *forwarded.uri_mut() = request
            .uri()
            .path_and_query()
            .cloned()
            .map_or_default(Into::into);
        let headers = request
            .headers()
            .iter()
            .filter(|(name, _)| is_of_upgrade(name));
        forwarded
            .headers_mut()
            .extend(headers.map(|(name, value)| (name.clone(), value.clone())));
        let mut answer = bounded(stores.client.send(forwarded)).await?;
        match answer.status() {
            StatusCode::SWITCHING_PROTOCOLS => {}
            StatusCode::FORBIDDEN => return Ok((refusal(StatusCode::FORBIDDEN, NO_RIGHT), None)),
            _ => return Ok((answer.map(Body::new), None)),
        }
        self.record(stores.cluster, subresource).await;
        let both = (
            hyper::upgrade::on(&mut request),
            hyper::upgrade::on(&mut answer),
        );
        let mut response = Response::new(Body::empty());
        (*response.status_mut(), *response.headers_mut()) =
            (answer.status(), answer.headers().clone());
        Ok((response, Some(both)))
    }

    /// Records an Event about the session on the pod. The Event omits the command, which may
    /// contain a password.
    async fn record(&self, cluster: &Cluster, subresource: &str) {
        let event = Event {
            type_: EventType::Normal,
            reason: "SessionOpened".into(),
            note: Some(format!("{} has opened `{subresource}`", self.asker)),
            action: "Connect".into(),
            secondary: None,
        };
        let metadata = &self.pod["metadata"];
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "namespace": metadata["namespace"], "name": metadata["name"], "uid": metadata["uid"]});
        let pod: ObjectReference = serde_json::from_value(pod).unwrap_or_default();
        _ = publish_event(
            cluster,
            &Cluster::new_recorder(&cluster.client, &cluster.member),
            event,
            pod,
        )
        .await;
    }
}

fn is_of_upgrade(header: &HeaderName) -> bool {
    [CONNECTION, UPGRADE].contains(header)
        || header.as_str().starts_with("sec-websocket-")
        || header == "x-stream-protocol-version"
}

fn json_response(status: StatusCode, document: &Value) -> Response<Body> {
    axum::response::IntoResponse::into_response((
        status,
        [(CONTENT_TYPE, "application/json")],
        document.to_string(),
    ))
}

fn refusal(status: StatusCode, message: &str) -> Response<Body> {
    json_response(
        status,
        &json!({"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": status.as_u16(), "message": message}),
    )
}

/// Copies bytes in both directions until the user has closed the connection or left it idle. Input
/// that the pod no longer takes is dropped, so that its last output arrives.
async fn splice(user: Upgraded, pod: Upgraded) {
    let (from_user, mut to_user) = io::split(TokioIo::new(user));
    let (from_pod, mut to_pod) = io::split(TokioIo::new(pod));
    let carried_bytes = AtomicUsize::new(0);
    let count = |read: &[u8]| {
        carried_bytes.fetch_add(read.len(), Ordering::Relaxed);
    };
    let (mut from_user, from_pod) = (
        InspectReader::new(from_user, count),
        InspectReader::new(from_pod, count),
    );
    let input = async {
        if io::copy(&mut from_user, &mut to_pod).await.is_err() {
            _ = io::copy(&mut from_user, &mut io::sink()).await;
        }
    };
    let output = async {
        _ = io::copy_buf(
            &mut BufReader::with_capacity(BUFFER_BYTES, from_pod),
            &mut to_user,
        )
        .await;
        _ = to_user.flush().await;
        sleep(READ_WITHIN).await;
    };
    tokio::select! {
        () = input => {}
        () = output => {}
        () = await_idleness(&carried_bytes) => {}
    }
}

/// Ends once a stream has carried no more than pings for [`IDLE_FOR`].
async fn await_idleness(carried_bytes: &AtomicUsize) {
    let mut used = Instant::now();
    while used.elapsed() < IDLE_FOR {
        sleep(PING_EVERY).await;
        if carried_bytes.swap(0, Ordering::Relaxed) > PING_BYTES {
            used = Instant::now();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn traffic_prolongs_a_stream_and_pings_do_not() {
        for (bytes, expected) in [
            (PING_BYTES, IDLE_FOR),
            (PING_BYTES + 1, IDLE_FOR + PING_EVERY),
        ] {
            let began = Instant::now();
            await_idleness(&AtomicUsize::new(bytes)).await;
            assert_eq!(began.elapsed(), expected);
        }
    }
}
