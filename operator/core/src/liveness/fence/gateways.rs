//! The operator's message that tells a fence where to ask while no operator renews its pass.

use std::{net::SocketAddr, time::Duration};

use serde::{Deserialize, Serialize};

use super::{Question, signed};
use crate::id::{PrivateKey, PublicKey, Signature};

/// The gateway pods of a fence's own member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gateways {
    /// The key with which they sign an extension.
    pub key: PublicKey,
    /// Their addresses. Only the acting operator knows these.
    pub pods: Vec<SocketAddr>,
    /// `HOST:PORT` of their headless Service, which also has the pods that start later.
    pub name: String,
    /// The fence asks them once the operators' permit has less than this time left.
    pub ask_below: Duration,
}

/// [`Gateways`] with the member's signature over them and over one question.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedGateways {
    /// The JSON of the gateways, so that a later release may add fields.
    body: String,
    signature: Signature,
}

impl SignedGateways {
    /// Signs `gateways` as a part of the answer to `question`.
    #[must_use]
    pub fn sign(key: &PrivateKey, question: &Question, gateways: &Gateways) -> Self {
        let body = serde_json::to_string(gateways).unwrap_or_default();
        let signature = key.sign(&message(question, &body));
        Self { body, signature }
    }

    /// Returns the gateways if `key` has signed them as a part of the answer to `question`.
    #[must_use]
    pub fn verify(&self, key: &PublicKey, question: &Question) -> Option<Gateways> {
        let is_signed = key.verifies(&message(question, &self.body), &self.signature);
        serde_json::from_str(&self.body).ok().filter(|_| is_signed)
    }
}

fn message(question: &Question, body: &str) -> Vec<u8> {
    // JSON without indentation has no line feed.
    let head = format!("hanse-gateways-v1\0{body}\n");
    [head.into_bytes(), signed(question, 0)].concat()
}
