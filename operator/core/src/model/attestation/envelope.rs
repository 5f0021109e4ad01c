//! The file of an attestation: a DSSE 1.0 envelope around an in-toto Statement v1, signed with
//! Ed25519.

use std::collections::BTreeMap;

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig, general_purpose::STANDARD},
};
use cronexpr::jiff::Timestamp;
use ed25519_dalek::{
    SigningKey, VerifyingKey,
    pkcs8::{DecodePrivateKey as _, DecodePublicKey as _},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{Rules, check_claim};
use crate::{
    description::is_label_value,
    id::{Digest, FederationId, MemberName, PrivateKey, PublicKey, Signature},
};

/// The largest envelope. Sixteen claims of the greatest length take half of it.
pub const MAX_ENVELOPE_BYTES: usize = 8 * 1024;

/// A yearly audit, and a month to repeat it.
const MAX_VALID_DAYS: u64 = 400;

const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";
const STATEMENT_TYPE: &str = "https://in-toto.io/Statement/v1";
const PREDICATE_TYPE: &str = "https://hanse.dev/attestation/v1";

/// The claims of one issuer about one member. A newer attestation without a claim revokes that
/// claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Attested {
    /// The value of each claim.
    pub claims: BTreeMap<String, String>,
    /// The time of issue, in milliseconds since 1970.
    pub issued_ms: u64,
    /// The time of expiry, likewise.
    pub not_after_ms: u64,
    /// The SHA-256 of the document on which the claims rest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub document: Option<Digest>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    payload: String,
    payload_type: String,
    signatures: Vec<EnvelopeSignature>,
}

#[derive(Deserialize)]
struct EnvelopeSignature {
    sig: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Statement {
    #[serde(rename = "_type")]
    kind: String,
    subject: Vec<Value>,
    predicate_type: String,
    predicate: Predicate,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Predicate {
    #[serde(default)]
    claims: BTreeMap<String, String>,
    issued_at: String,
    not_after: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    document_sha256: Option<Digest>,
}

impl Attested {
    /// Checked claims that hold from `issued_ms` until `not_after_ms`.
    pub fn new(
        claims: BTreeMap<String, String>,
        issued_ms: u64,
        not_after_ms: u64,
        document: Option<Digest>,
    ) -> Result<Self, String> {
        for (claim, value) in &claims {
            check_claim(claim)?;
            if !is_label_value(value) {
                return Err(format!(
                    "claim '{claim}' must have a value of 1 to 63 letters and digits, with '-', '_' and '.' in between"
                ));
            }
        }
        if !(1..=MAX_VALID_DAYS * 86_400_000).contains(&not_after_ms.saturating_sub(issued_ms)) {
            return Err(format!(
                "an attestation must expire within {MAX_VALID_DAYS} days after it is issued"
            ));
        }
        Ok(Self {
            claims,
            issued_ms,
            not_after_ms,
            document,
        })
    }

    /// The envelope, as JSON.
    #[must_use]
    pub fn sign(&self, federation: &FederationId, member: &MemberName, key: &PrivateKey) -> String {
        let predicate = Predicate {
            claims: self.claims.clone(),
            issued_at: rfc_3339(self.issued_ms),
            not_after: rfc_3339(self.not_after_ms),
            document_sha256: self.document,
        };
        let name = format!("{federation}/{member}");
        let subject =
            json!({"name": name, "digest": {"sha256": hex::encode(Sha256::digest(&name))}});
        let statement = json!({"_type": STATEMENT_TYPE, "subject": [subject], "predicateType": PREDICATE_TYPE, "predicate": predicate});
        let payload = statement.to_string().into_bytes();
        let signature = key.sign(&signed_bytes(&payload));
        let signature = json!({"keyid": key.public(), "sig": STANDARD.encode(signature.0)});
        json!({"payload": STANDARD.encode(payload), "payloadType": PAYLOAD_TYPE, "signatures": [signature]})
            .to_string()
    }

    /// Verifies an envelope. Returns the key of its issuer, its member, and its claims.
    pub(crate) fn open(
        text: &str,
        federation: &FederationId,
        rules: &Rules,
    ) -> Result<(PublicKey, MemberName, Self), String> {
        let (key, payload) = verified_payload(text, rules)?;
        let statement: Statement = serde_json::from_slice(&payload)
            .map_err(|_| "the payload is no in-toto statement with `issuedAt` and `notAfter`")?;
        if statement.kind != STATEMENT_TYPE || statement.predicate_type != PREDICATE_TYPE {
            return Err(format!(
                "the statement must have the types '{STATEMENT_TYPE}' and '{PREDICATE_TYPE}'"
            ));
        }
        let member = member_of(&statement.subject, federation)?;
        let Predicate {
            claims,
            issued_at,
            not_after,
            document_sha256,
        } = statement.predicate;
        let (issued_ms, not_after_ms) = (milliseconds(&issued_at)?, milliseconds(&not_after)?);
        let attested = Self::new(claims, issued_ms, not_after_ms, document_sha256)?;
        if let Some((name, issuer)) = rules.issuer_of(&key)
            && let Some(claim) = attested
                .claims
                .keys()
                .find(|claim| !issuer.claims.contains(*claim))
        {
            return Err(format!(
                "issuer '{name}' may not claim '{claim}': add the claim to the FederationRules, or sign without it"
            ));
        }
        Ok((key, member, attested))
    }
}

/// The payload, with the key of the trusted issuer that has signed it.
fn verified_payload(text: &str, rules: &Rules) -> Result<(PublicKey, Vec<u8>), String> {
    if text.len() > MAX_ENVELOPE_BYTES {
        return Err(format!(
            "an envelope must have at most {MAX_ENVELOPE_BYTES} bytes"
        ));
    }
    let malformed = "the file is no DSSE envelope of an in-toto statement: make it with `kubectl hanse attest sign`";
    let envelope: Envelope = serde_json::from_str(text).map_err(|_| malformed)?;
    let payload = decode(&envelope.payload).filter(|_| envelope.payload_type == PAYLOAD_TYPE);
    let payload = payload.ok_or(malformed)?;
    let message = signed_bytes(&payload);
    // Every replica pays for each verification, and cosigners are few.
    for signature in envelope.signatures.iter().take(4) {
        let bytes = decode(&signature.sig).and_then(|bytes| bytes.try_into().ok());
        let Some(signature) = bytes.map(Signature) else {
            continue;
        };
        let mut keys = rules.issuers.values().map(|issuer| issuer.key);
        if let Some(key) = keys.find(|key| key.verifies(&message, &signature)) {
            return Ok((key, payload));
        }
    }
    Err("no issuer of the rules in force has signed this content: check the file, or add the issuer's key to the FederationRules".to_owned())
}

fn member_of(subjects: &[Value], federation: &FederationId) -> Result<MemberName, String> {
    let wrong =
        || format!("the only subject must be '{federation}/MEMBER', with the SHA-256 of that text");
    let [subject] = subjects else {
        return Err(wrong());
    };
    let name = subject["name"].as_str().unwrap_or_default();
    if subject["digest"]["sha256"] != hex::encode(Sha256::digest(name)) {
        return Err(wrong());
    }
    let member = name.strip_prefix(&format!("{federation}/"));
    let member = member.and_then(|member| member.parse().ok());
    member.ok_or_else(wrong)
}

/// The pre-authentication encoding of DSSE.
fn signed_bytes(payload: &[u8]) -> Vec<u8> {
    let (kind, bytes) = (PAYLOAD_TYPE.len(), payload.len());
    let head = format!("DSSEv1 {kind} {PAYLOAD_TYPE} {bytes} ");
    [head.as_bytes(), payload].concat()
}

/// DSSE allows both alphabets.
fn decode(text: &str) -> Option<Vec<u8>> {
    let config =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    [alphabet::STANDARD, alphabet::URL_SAFE]
        .iter()
        .find_map(|alphabet| GeneralPurpose::new(alphabet, config).decode(text).ok())
}

fn rfc_3339(time_ms: u64) -> String {
    let time = Timestamp::from_millisecond(i64::try_from(time_ms).unwrap_or(i64::MAX));
    time.unwrap_or(Timestamp::MAX).to_string()
}

fn milliseconds(text: &str) -> Result<u64, String> {
    let time = text.parse::<Timestamp>().ok();
    time.and_then(|time| u64::try_from(time.as_millisecond()).ok())
        .ok_or_else(|| "`issuedAt` and `notAfter` must be times of RFC 3339".to_owned())
}

/// The bytes of a PEM file, in which YAML may have folded the lines.
fn der_of(pem: &str) -> Vec<u8> {
    let body = pem.split("-----").nth(2).unwrap_or_default();
    decode(&body.split_whitespace().collect::<String>()).unwrap_or_default()
}

pub(super) fn public_key_of(pem: &str) -> Result<PublicKey, String> {
    let key = VerifyingKey::from_public_key_der(&der_of(pem));
    key.map(|key| PublicKey(key.to_bytes())).map_err(|_| {
        "`publicKey` must be an Ed25519 key in PEM, as `openssl pkey -pubout` prints it".to_owned()
    })
}

/// Parses the private key of an issuer.
pub fn private_key_of(pem: &str) -> Result<PrivateKey, String> {
    let key = SigningKey::from_pkcs8_der(&der_of(pem));
    key.map(|key| PrivateKey::from_seed(&key.to_bytes()))
        .map_err(|_| "it is no unencrypted Ed25519 key in PEM: make a key with `openssl genpkey -algorithm ed25519`".to_owned())
}
