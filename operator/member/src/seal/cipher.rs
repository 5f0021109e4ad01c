//! Keys and files of age (<https://age-encryption.org/v1>). The keys are post-quantum, because
//! other owners keep the ciphertext for ever.

use std::io::{Read as _, Write as _};

use age::pq::{Identity, Recipient};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bech32::{Bech32, Hrp};
use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use hanse_core::{
    id::{Digest, PrivateKey, WorkloadKey},
    workload::MAX_SPEC_BYTES,
};
use sha2::{Digest as _, Sha256};

/// The largest plaintext that is decompressed.
pub(super) const MAX_PLAIN_BYTES: usize = 4 * MAX_SPEC_BYTES;

/// A private key of age, as its seed. It has no `Debug`.
#[derive(Clone)]
pub struct AgeKey(pub(super) [u8; 32]);

impl AgeKey {
    /// The key to which the keys of circles are encrypted for a member.
    pub fn for_shares(member: &PrivateKey) -> Self {
        Self(derive("hanse/shares/v1", &member.seed()))
    }

    /// The key to which `kubectl hanse` encrypts questions. It is another key, so that no question
    /// can have a share decrypted.
    pub fn for_questions(member: &PrivateKey) -> Self {
        Self(derive("hanse/questions/v1", &member.seed()))
    }

    /// The key to which a source encrypts Helm's records for a member.
    pub fn for_records(member: &PrivateKey) -> Self {
        Self(derive("hanse/records/v1", &member.seed()))
    }

    /// The id of the circle with this key.
    pub(super) fn id(&self) -> Digest {
        Digest(derive("hanse/circle/v1", &self.0))
    }

    /// The password with which the followers of `workload` authenticate. Exactly the members of
    /// this circle can derive it.
    pub fn data_password(&self, workload: &WorkloadKey) -> String {
        hex::encode(derive(&format!("hanse/data/v1/{workload}\n"), &self.0))
    }

    /// age takes a seed only in its text form. Every seed is a valid key.
    fn identity(&self) -> Option<Identity> {
        bech32::encode_upper::<Bech32>(Hrp::parse_unchecked("AGE-SECRET-KEY-PQ-"), &self.0)
            .ok()?
            .parse()
            .ok()
    }

    /// The public key.
    pub fn recipient(&self) -> String {
        self.identity()
            .map_or_default(|it| it.to_public().to_string())
    }

    /// `None` if `file` is damaged or for another key.
    pub fn decrypt(&self, file: &[u8]) -> Option<Vec<u8>> {
        age::decrypt(&self.identity()?, file).ok()
    }

    /// Reverses [`seal_to`].
    pub fn open(&self, ciphertext: &str) -> Option<Vec<u8>> {
        let packed = self.decrypt(&BASE64_STANDARD.decode(ciphertext).ok()?)?;
        let mut plain = Vec::new();
        GzDecoder::new(&packed[..])
            .take(MAX_PLAIN_BYTES as u64)
            .read_to_end(&mut plain)
            .ok()?;
        Some(plain)
    }
}

fn derive(purpose: &str, seed: &[u8; 32]) -> [u8; 32] {
    Sha256::new_with_prefix(purpose)
        .chain_update(seed)
        .finalize()
        .into()
}

/// Compresses, encrypts, and encodes in Base64. Compression undoes the Base64 of the values, so a
/// Secret hardly grows. `None` if `recipient` is no key.
pub fn seal_to(recipient: &str, plain: &[u8]) -> Option<String> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::default());
    packer.write_all(plain).ok()?;
    let file = age::encrypt(
        &recipient.parse::<Recipient>().ok()?,
        &packer.finish().ok()?,
    )
    .ok()?;
    Some(BASE64_STANDARD.encode(file))
}
