//! How this member authenticates: its private key, and the certificate that carries the public key.

use std::{fmt, sync::Arc};

use ed25519_dalek::{SigningKey, pkcs8::EncodePrivateKey};
use hanse_core::{
    id::{PrivateKey, PublicKey, Signature},
    keyring::{Keyring, Link, lineage},
};
use parking_lot::RwLock;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

/// Why a key cannot be used for TLS. Neither happens with a key that Hanse generated.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    #[error("failed to encode the member's key as PKCS#8")]
    EncodeKey(#[source] ed25519_dalek::pkcs8::Error),
    #[error("failed to make the member's certificate")]
    Certify(#[source] rcgen::Error),
}

/// The member's private key and the self-signed certificate made of it.
///
/// TLS requires the certificate as a container for the key. Its names and dates have no effect, and
/// it is generated anew at every start. Peers check only the key.
pub struct Credentials {
    /// The member's first key. After a rotation it only answers the fences in its own cluster.
    pub key: PrivateKey,
    newest: RwLock<Arc<Certified>>,
}

/// The keys of a member, with the certificate of the newest.
struct Certified {
    ring: Keyring,
    certificate: CertificateDer<'static>,
    pkcs8: PrivatePkcs8KeyDer<'static>,
}

impl Certified {
    fn of(ring: Keyring) -> Result<Arc<Self>, CredentialsError> {
        let document = SigningKey::from_bytes(&ring.newest().seed())
            .to_pkcs8_der()
            .map_err(CredentialsError::EncodeKey)?;
        let pkcs8 = PrivatePkcs8KeyDer::from(document.as_bytes().to_vec());
        let pair = KeyPair::from_pkcs8_der_and_sign_algo(&pkcs8, &rcgen::PKCS_ED25519)
            .map_err(CredentialsError::Certify)?;
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name = DistinguishedName::new();
        parameters
            .distinguished_name
            .push(DnType::CommonName, ring.newest().public().to_string());
        let certificate = parameters
            .self_signed(&pair)
            .map_err(CredentialsError::Certify)?
            .der()
            .clone();
        Ok(Arc::new(Self {
            ring,
            certificate,
            pkcs8,
        }))
    }
}

impl Credentials {
    /// The credentials of the member that `key` identifies.
    pub fn of(key: PrivateKey) -> Result<Self, CredentialsError> {
        let newest = Certified::of(Keyring::new(key.clone()))?.into();
        Ok(Self { key, newest })
    }

    /// Adds the member's next key, unless it has it. Connections that are opened from now on prove
    /// it.
    pub fn rotate_to(&self, key: PrivateKey) -> Result<(), CredentialsError> {
        let mut newest = self.newest.write();
        if !newest.ring.has(&key.public()) {
            *newest = Certified::of(newest.ring.with(key))?;
        }
        Ok(())
    }

    /// All keys of this member.
    #[must_use]
    pub fn ring(&self) -> Keyring {
        self.newest.read().ring.clone()
    }

    /// The newest key by which others identify this member.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.ring().newest().public()
    }

    /// The certificate to present, in DER.
    #[must_use]
    pub fn certificate(&self) -> CertificateDer<'static> {
        self.newest.read().certificate.clone()
    }

    /// The key of [`certificate`](Self::certificate), for TLS.
    #[must_use]
    pub fn tls_key(&self) -> PrivateKeyDer<'static> {
        self.chain().1
    }

    /// The certificate chain and its key. The proofs of rotations stand in the place of
    /// intermediate certificates.
    pub(super) fn chain(&self) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let newest = self.newest.read().clone();
        let links = newest
            .ring
            .links()
            .iter()
            .map(|it| [&it.key.0[..], &it.signature.0].concat().into());
        (
            [newest.certificate.clone()]
                .into_iter()
                .chain(links)
                .collect(),
            PrivateKeyDer::Pkcs8(newest.pkcs8.clone_key()),
        )
    }
}

/// `presented` and the former keys that the rest of a peer's [chain](Credentials::chain) proves,
/// the newest first.
pub(super) fn keys_of(presented: PublicKey, rest: &[CertificateDer<'_>]) -> Vec<PublicKey> {
    let links = rest.iter().map_while(|bytes| {
        let (key, signature) = bytes.split_first_chunk()?;
        Some(Link {
            key: PublicKey(*key),
            signature: Signature(signature.try_into().ok()?),
        })
    });
    lineage(presented, &links.collect::<Vec<_>>())
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("key", &self.key)
            .finish_non_exhaustive()
    }
}
