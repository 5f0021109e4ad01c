//! The connections between gateways: mutual TLS with pinned keys, one for each forwarded TCP
//! connection.
//!
//! ```text
//!  caller ── length (2 bytes), Request as JSON ──► host
//!  caller ◄─ Reply (1 byte) ────────────────────── host      then the bytes of the application
//! ```

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use anyhow::Context as _;
use hanse_core::{
    gateway::{Gateway, Tenant},
    id::{PrivateKey, PublicKey},
    keyring::Keyring,
};
use parking_lot::Mutex;
use rustls::ClientConfig;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::{
    credentials::{Credentials, keys_of},
    read_ahead::ReadAhead,
    tls,
};

const ALPN: &[u8] = b"hanse-gateway/1";

/// Four DNS labels and the JSON around them.
const MAX_REQUEST_BYTES: u16 = 512;

/// The most TLS configurations that are kept, one for each called gateway.
const MAX_CONFIGS: usize = 1_024;

/// Load balancers drop connections that are idle for a minute or more. A dead peer is noticed after
/// 20 s and three probes.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(20))
    .with_interval(Duration::from_secs(5))
    .with_retries(3);

/// A connection to another gateway.
pub type Tunnel = TlsStream<ReadAhead<TcpStream>>;

/// The target of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub tenant: Tenant,
    pub service: String,
    /// The name of the port. `None` only asks whether the caller is admitted.
    pub port: Option<String>,
    /// The hash of the client's address, for a Service with session affinity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client: Option<usize>,
}

/// The host's answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reply {
    Accepted = 0,
    Denied = 1,
    NoBackend = 2,
    Overloaded = 3,
}

/// The seeds of a member's gateway, the older seed first. They are hashes of the member's last two
/// keys: a rotation replaces both keys, and the gateway learns nothing about the member's key.
pub fn gateway_seeds(ring: &Keyring) -> Vec<u8> {
    let derive =
        |key: &PrivateKey| Sha256::digest([&b"hanse/gateway/v1\0"[..], &key.seed()].concat());
    ring.keys().iter().take(2).rev().flat_map(derive).collect()
}

/// The TLS identity of a gateway.
pub struct Identity {
    credentials: Credentials,
    acceptor: TlsAcceptor,
    configs: Mutex<BTreeMap<PublicKey, Arc<ClientConfig>>>,
}

impl Identity {
    /// The identity of [`gateway_seeds`].
    pub fn new(seeds: &[u8]) -> anyhow::Result<Self> {
        let mut keys = seeds.as_chunks().0.iter().map(PrivateKey::from_seed);
        let credentials = Credentials::of(keys.next().context("the key is too short")?)?;
        for key in keys {
            credentials.rotate_to(key)?;
        }
        let mut config = tls::server_config(&credentials)?;
        config.alpn_protocols = vec![ALPN.to_vec()];
        Ok(Self {
            credentials,
            acceptor: Arc::new(config).into(),
            configs: Mutex::default(),
        })
    }

    pub fn public(&self) -> PublicKey {
        self.credentials.public()
    }

    /// The private key of [`public`](Self::public), with which the gateway answers fences.
    #[doc(hidden)]
    pub fn signing_key(&self) -> PrivateKey {
        self.credentials.ring().newest().clone()
    }

    /// Opens a connection that `gateway` has accepted. The caller sets the timeout.
    pub async fn call(&self, gateway: &Gateway, request: &Request) -> io::Result<Tunnel> {
        let socket = TcpStream::connect(gateway.address.as_deref().unwrap_or_default()).await?;
        tune(&socket)?;
        let mut tunnel = TlsConnector::from(self.config_for(gateway.key)?)
            .connect(tls::no_name(), ReadAhead::new(socket))
            .await?;
        let body = serde_json::to_vec(request)?;
        let length = u16::try_from(body.len()).map_err(io::Error::other)?;
        tunnel
            .write_all(&[&length.to_be_bytes()[..], &body].concat())
            .await?;
        tunnel.flush().await?;
        let refusal = match tunnel.read_u8().await? {
            reply if reply == Reply::Accepted as u8 => return Ok(tunnel.into()),
            reply if reply == Reply::NoBackend as u8 => "it has no ready pod for the Service",
            reply if reply == Reply::Overloaded as u8 => "it has reached its limit of connections",
            _ => "it does not admit this member for the namespace",
        };
        Err(io::Error::other(refusal))
    }

    /// Completes the handshake and reads the request. Returns them with the keys that the caller
    /// proved. The caller sets the timeout.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<(Tunnel, Vec<PublicKey>, Request)> {
        tune(&socket)?;
        let mut tunnel = self.acceptor.accept(ReadAhead::new(socket)).await?;
        let chain = tunnel.get_ref().1.peer_certificates().unwrap_or_default();
        let (certificate, links) = chain.split_first().ok_or(io::ErrorKind::InvalidData)?;
        let keys = keys_of(tls::key_of(certificate).map_err(io::Error::other)?, links);
        let length = tunnel.read_u16().await?;
        if length > MAX_REQUEST_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut body = vec![0; length.into()];
        tunnel.read_exact(&mut body).await?;
        Ok((tunnel.into(), keys, serde_json::from_slice(&body)?))
    }

    fn config_for(&self, key: PublicKey) -> io::Result<Arc<ClientConfig>> {
        let mut configs = self.configs.lock();
        if let Some(config) = configs.get(&key) {
            return Ok(config.clone());
        }
        if configs.len() >= MAX_CONFIGS {
            configs.clear();
        }
        let mut config = tls::client_config(&self.credentials, key).map_err(io::Error::other)?;
        config.alpn_protocols = vec![ALPN.to_vec()];
        Ok(configs.entry(key).or_insert_with(|| config.into()).clone())
    }
}

/// Turns off Nagle's algorithm and turns on keepalives.
pub fn tune(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    SockRef::from(socket).set_tcp_keepalive(&KEEPALIVE)
}
