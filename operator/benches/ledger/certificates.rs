//! One key with a certificate, for all processes of an etcd cluster and its clients.

use std::{fs, path::Path, sync::Arc};

use anyhow::{Error, Result};
use hanse_operator::peer::tls::crypto_provider;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::{ClientConfig, RootCertStore, pki_types::PrivatePkcs8KeyDer, version::TLS13};

/// The names of the files.
const AUTHORITY: &str = "ca.crt";
const CERTIFICATE: &str = "etcd.crt";
const KEY: &str = "etcd.key";

/// Writes the files for etcd on these hosts to `directory`. Returns what clients authenticate with.
pub(super) fn create(hosts: &[String], directory: &Path) -> Result<ClientConfig> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    // It is also where their connections to one another come from.
    let names = [hosts, &["127.0.0.1".to_owned()]].concat();
    let key = KeyPair::generate()?;
    let certificate = CertificateParams::new(names)?.signed_by(&key, &authority)?;
    fs::write(directory.join(AUTHORITY), authority.pem())?;
    fs::write(directory.join(CERTIFICATE), certificate.pem())?;
    fs::write(directory.join(KEY), key.serialize_pem())?;
    let mut roots = RootCertStore::empty();
    roots.add(authority.der().clone())?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_protocol_versions(&[&TLS13])?
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![certificate.der().clone()],
            PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
        )
        .map_err(Error::from)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// The flags that have etcd use the files in `directory`, for clients and for its own kind.
pub(super) fn flags(directory: &Path) -> Vec<String> {
    let flags = |prefix: &str| {
        let file = |flag, name| format!("--{prefix}{flag}={}", directory.join(name).display());
        [
            file("cert-file", CERTIFICATE),
            file("key-file", KEY),
            file("trusted-ca-file", AUTHORITY),
            format!("--{prefix}client-cert-auth"),
        ]
    };
    [flags(""), flags("peer-")].concat()
}
