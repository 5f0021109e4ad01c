//! The admission webhook that gives the pods of a source their fences, and its database its role.
//! Each operator of a member serves it.
//!
//! An operator makes a certificate at its start, and adds that certificate to the `caBundle` of the
//! chart's `MutatingWebhookConfiguration`. So no private key is stored or shared.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "only the executable starts the webhook, so it never runs in the simulator"
)]

use std::{
    collections::BTreeMap,
    convert::Infallible,
    net::{IpAddr, Ipv6Addr},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use axum::body::{Body, to_bytes};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use futures::future::select_all;
use hanse_core::id::OwnerName;
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use k8s_openapi::{
    ByteString, api::admissionregistration::v1::MutatingWebhookConfiguration, jiff::Timestamp,
};
use kube::{Api, Client, api::Patch};
use rustls::{ServerConfig, pki_types::PrivatePkcs8KeyDer};
use serde_json::{Value, json};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tracing::warn;

use crate::{
    cluster::{Failures, bounded, merging},
    peer::tls::crypto_provider,
    realize::with_additions,
};

/// Firewalls of managed clusters let the API server reach the port of the kubelet, also in pods.
/// Earlier charts call the other port.
const PORTS: [u16; 2] = [10_250, 7449];

/// The API server waits 5 s for an answer.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The pods that are admitted at once. Further connections wait.
const MAX_CONNECTIONS: usize = 64;

/// Any pod can connect, so one address gets a quarter of the seats. A pod with two addresses leaves
/// half of them.
const SEATS_OF_ONE_ADDRESS: usize = MAX_CONNECTIONS / 4;

/// The connections that are served or wait for a seat: half of the usual limit of 1,024 open files.
const MAX_OPEN: usize = 512;

/// One address gets a quarter of these too. Its further connections are closed.
const OPEN_OF_ONE_ADDRESS: usize = MAX_OPEN / 4;

/// The API server's limit for a request, with room for the review around the pod.
const MAX_REVIEW_BYTES: usize = 4 << 20;

/// An upgrade or a restore may replace the configuration.
const PUBLISH_EVERY: Duration = Duration::from_secs(5);

/// The certificates of a member's two operators, and of their predecessors in a rolling update.
const MAX_CERTIFICATES: usize = 4;

const PEM_END: &str = "-----END CERTIFICATE-----\n";

/// The seats of each address that has connections. Each connection holds a reference to them.
#[derive(Default)]
struct Shares(BTreeMap<IpAddr, Arc<Semaphore>>);

impl Shares {
    /// The seats for a new connection; `None` if its address has too many connections.
    fn admit(&mut self, address: IpAddr) -> Option<Arc<Semaphore>> {
        self.0.retain(|_, share| Arc::strong_count(share) > 1);
        let share = self
            .0
            .entry(address)
            .or_insert_with(|| Arc::new(Semaphore::new(SEATS_OF_ONE_ADDRESS)));
        (Arc::strong_count(share) <= OPEN_OF_ONE_ADDRESS).then(|| share.clone())
    }
}

/// The webhook of one operator.
#[non_exhaustive]
pub struct AdmissionWebhook {
    client: Client,
    owner: OwnerName,
    namespace: String,
    /// The name of the `MutatingWebhookConfiguration`.
    configuration: String,
}

impl AdmissionWebhook {
    /// The webhook of an operator of `owner` in `namespace`.
    #[must_use]
    pub fn new(client: Client, owner: OwnerName, namespace: String, configuration: String) -> Self {
        Self {
            client,
            owner,
            namespace,
            configuration,
        }
    }

    /// Serves until it is dropped. A failure is logged, and the status of each source says that its
    /// pods get no fence.
    pub async fn serve(self) {
        let (webhook, mut failures) = (Arc::new(self), Failures::default());
        loop {
            if let Some(error) = failures.first(&webhook.try_to_serve().await) {
                warn!(
                    error = format!("{error:#}"),
                    "cannot serve the admission webhook, retrying"
                );
            }
            sleep(PUBLISH_EVERY).await;
        }
    }

    async fn try_to_serve(self: &Arc<Self>) -> Result<Infallible> {
        let configuration = bounded(self.configurations().get(&self.configuration)).await?;
        let service = configuration
            .webhooks
            .iter()
            .flatten()
            .find_map(|it| it.client_config.service.as_ref());
        let service = service.context("the MutatingWebhookConfiguration names no Service")?;
        let own = rcgen::generate_simple_self_signed([format!(
            "{}.{}.svc",
            service.name, service.namespace
        )])?;
        let key = PrivatePkcs8KeyDer::from(own.signing_key.serialize_der());
        let tls = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![own.cert.der().clone()], key.into())?;
        let listeners = listen().await?;
        let certificate = own.cert.pem();
        tokio::select! {
            failed = self.accept(&listeners, Arc::new(tls).into()) => failed,
            never = self.keep_published(&certificate) => match never {},
        }
    }

    fn configurations(&self) -> Api<MutatingWebhookConfiguration> {
        Api::all(self.client.clone())
    }

    async fn keep_published(&self, certificate: &str) -> Infallible {
        let mut failures = Failures::default();
        loop {
            if let Some(error) = failures.first(&self.publish(certificate).await) {
                warn!(
                    error = format!("{error:#}"),
                    "cannot publish the webhook's certificate, retrying"
                );
            }
            sleep(PUBLISH_EVERY).await;
        }
    }

    async fn publish(&self, certificate: &str) -> Result<()> {
        let found = bounded(self.configurations().get(&self.configuration)).await?;
        let webhooks = found.webhooks.unwrap_or_default();
        ensure!(!webhooks.is_empty(), "it has no webhook");
        let mut outdated = Vec::new();
        for webhook in webhooks {
            let bundle = webhook.client_config.ca_bundle.unwrap_or_default();
            if let Some(bundle) = with_certificate(&String::from_utf8_lossy(&bundle.0), certificate)
            {
                outdated.push(json!({"name": webhook.name, "clientConfig": {"caBundle": ByteString(bundle.into_bytes())}}));
            }
        }
        if outdated.is_empty() {
            return Ok(());
        }
        // The version keeps the other operator's change.
        let patch = json!({"metadata": {"resourceVersion": found.metadata.resource_version}, "webhooks": outdated});
        bounded(self.configurations().patch(
            &self.configuration,
            &merging(),
            &Patch::Strategic(patch),
        ))
        .await?;
        Ok(())
    }

    async fn accept(
        self: &Arc<Self>,
        listeners: &[TcpListener],
        tls: TlsAcceptor,
    ) -> Result<Infallible> {
        let seats = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let (open, mut shares) = (Arc::new(Semaphore::new(MAX_OPEN)), Shares::default());
        loop {
            let place = open.clone().acquire_owned().await?;
            let accepted = listeners.iter().map(|listener| Box::pin(listener.accept()));
            let (stream, peer) = select_all(accepted).await.0?;
            let Some(share) = shares.admit(peer.ip()) else {
                continue;
            };
            let (webhook, tls, seats) = (self.clone(), tls.clone(), seats.clone());
            tokio::spawn(async move {
                let seated = async {
                    let _seat = (share.acquire().await?, seats.acquire().await?);
                    webhook.converse(stream, tls).await
                };
                // The API server logs a call that fails.
                _ = timeout(CONNECTION_TIMEOUT, seated).await;
                drop(place);
            });
        }
    }

    async fn converse(&self, stream: TcpStream, tls: TlsAcceptor) -> Result<()> {
        let stream = TokioIo::new(tls.accept(stream).await?);
        let service = service_fn(|request| self.answer(request));
        Ok(http1::Builder::new()
            .keep_alive(false)
            .serve_connection(stream, service)
            .await?)
    }

    /// It admits every object. The hold's policy denies an object of a source that lacks its
    /// additions.
    async fn answer(&self, request: Request<Incoming>) -> Result<Response<Body>> {
        let body = to_bytes(Body::new(request.into_body()), MAX_REVIEW_BYTES).await?;
        let review: Value = serde_json::from_slice(&body)?;
        let request = &review["request"];
        let own = (&self.owner, self.namespace.as_str());
        let mut response = json!({"uid": request["uid"], "allowed": true});
        let now = Timestamp::now().as_second();
        if let Some(object) = with_additions(&self.client, own, request, now).await? {
            let patch = ["/metadata", "/spec"]
                .map(|path| json!({"op": "replace", "path": path, "value": object.pointer(path)}));
            response["patchType"] = json!("JSONPatch");
            response["patch"] = json!(STANDARD.encode(json!(patch).to_string()));
        }
        let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response});
        Ok(Response::builder()
            .header("content-type", "application/json")
            .body(review.to_string().into())?)
    }
}

/// Listens on each free port. An operator in the network of its node finds the port of the kubelet
/// taken.
async fn listen() -> Result<Vec<TcpListener>> {
    let mut listeners = Vec::new();
    for port in PORTS {
        let address = hanse_mover::listen::available((Ipv6Addr::UNSPECIFIED, port).into());
        match TcpListener::bind(address).await {
            Ok(listener) => listeners.push(listener),
            Err(error) => warn!(%address, %error, "the admission webhook cannot listen"),
        }
    }
    ensure!(
        !listeners.is_empty(),
        "failed to listen on the ports {PORTS:?}"
    );
    Ok(listeners)
}

/// `bundle` with `certificate` first, and without its oldest certificates; `None` if it has that
/// certificate.
fn with_certificate(bundle: &str, certificate: &str) -> Option<String> {
    let others = bundle.split_inclusive(PEM_END).take(MAX_CERTIFICATES - 1);
    (!bundle.contains(certificate)).then(|| [certificate].into_iter().chain(others).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_with_too_many_connections_keeps_no_other_address_out() {
        let (pod, api_server) = (IpAddr::from([127, 0, 0, 2]), IpAddr::from([127, 0, 0, 3]));
        let mut shares = Shares::default();
        let held: Vec<_> = (0..MAX_OPEN).filter_map(|_| shares.admit(pod)).collect();
        assert_eq!(held.len(), OPEN_OF_ONE_ADDRESS);
        held[0].forget_permits(SEATS_OF_ONE_ADDRESS);
        let mut seats = |address| shares.admit(address).map(|share| share.available_permits());
        assert_eq!(
            [seats(pod), seats(api_server)],
            [None, Some(SEATS_OF_ONE_ADDRESS)]
        );
        drop(held);
        assert_eq!(seats(pod), Some(SEATS_OF_ONE_ADDRESS));
    }

    #[test]
    fn a_bundle_has_the_newest_certificates_once() {
        let pems = |names: &str| {
            names
                .chars()
                .flat_map(|name| [name.to_string(), PEM_END.to_owned()])
                .collect::<String>()
        };
        assert_eq!(with_certificate("", &pems("a")), Some(pems("a")));
        assert_eq!(with_certificate(&pems("ba"), &pems("a")), None);
        assert_eq!(
            with_certificate(&pems("dcba"), &pems("e")),
            Some(pems("edcb"))
        );
    }
}
