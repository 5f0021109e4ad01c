//! Reads a workload's pods, Events and logs in a host of any owner, without a credential for that
//! host.
//!
//! ```text
//!  plugin ─ Inspection ─► own operator ─ SignedRequest ─► leader ─► host ─ Reply, encrypted for the plugin ─► the same way back
//! ```
//!
//! The plugin makes a key for each command, so no member and no API server on the way can read a
//! [`Response`]. The signatures keep the leader from replacing that key, and from inventing a
//! response. Nothing here reaches the ledger.

mod logs;
mod pods;
mod session;

use serde::{Deserialize, Serialize};

pub use self::{
    logs::{Cursor, LogPage, LogQuery, LogReader, LogStream, MAX_LINE_BYTES},
    pods::{Container, EventRow, Ownership, PodRow},
    session::{Meeting, PodCredentials, PodRequest, SESSION_SERVER_NAME, find_pod, find_pod_of},
};
use crate::{
    id::{FederationId, MemberName, PrivateKey, PublicKey, Signature, WorkloadKey},
    rehearsal::{Plan, Progress},
};

/// The longest request, in bytes of JSON: a key, and a cursor for each of [`MAX_CONTAINERS`].
pub const MAX_REQUEST_BYTES: usize = 64 * 1024;

/// The longest ciphertext of a response, which has to fit into an object of an API server.
pub const MAX_REPLY_BYTES: usize = 900 * 1024;

/// The most containers of one host whose logs one request reads.
pub const MAX_CONTAINERS: usize = 64;

/// The information that a user asks a host for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Query {
    /// The workload's pods.
    Pods,
    /// The Events about its objects and pods.
    Events,
    /// The next page of its logs.
    Logs(LogQuery),
    /// A shell or a tunnel into a pod. The asker's operator chooses the meeting.
    Connect {
        /// The name of the pod, or `TYPE/NAME` of its controller.
        pod: String,
        /// The place at which the connections of both sides are joined.
        #[serde(default)]
        meeting: Option<Meeting>,
    },
    /// The state of a rehearsal. The host ends a rehearsal about which it is no longer asked.
    Rehearse {
        /// A random number.
        id: u64,
        /// Begins the rehearsal, unless it runs.
        plan: Option<Plan>,
    },
    /// The list of Helm's records in the workload's source. Only an operator of the same owner asks
    /// for records.
    Records,
    /// The record of this name.
    Record(String),
}

impl Query {
    /// Whether it only reads pods, Events or logs, so that an `Inspection` may carry it.
    #[must_use]
    pub fn is_inspection(&self) -> bool {
        matches!(self, Self::Pods | Self::Events | Self::Logs(_))
    }

    /// Whether a `Session` may carry it.
    #[must_use]
    pub fn is_session(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::Rehearse { .. })
    }
}

/// A host's answer to a [`Query`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Response {
    /// The first pods by name, and the number of further pods.
    Pods(Vec<PodRow>, usize),
    /// The newest Events, and the number of older Events.
    Events(Vec<EventRow>, usize),
    /// New log lines.
    Logs(LogPage),
    /// The host waits at the meeting.
    Connected(PodCredentials),
    /// The state of the rehearsal.
    Rehearsing(Progress),
    /// The version of each record, by its name.
    Records(std::collections::BTreeMap<String, String>),
    /// The Secret, as JSON.
    Record(String),
}

/// A query for one host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    /// A workload of the signer's owner.
    pub workload: WorkloadKey,
    /// The member that is asked.
    pub host: MemberName,
    /// The public key of age for the response.
    pub recipient: String,
    /// The query.
    pub query: Query,
}

/// A [`Request`] with the signature of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedRequest {
    body: String,
    /// The signer's key.
    pub key: PublicKey,
    signature: Signature,
}

impl SignedRequest {
    /// Signs `request` for one federation.
    #[must_use]
    pub fn sign(federation: &FederationId, request: &Request, key: &PrivateKey) -> Self {
        let body = serde_json::to_string(request).unwrap_or_default();
        Self {
            signature: key.sign(&Self::message(federation, &body)),
            key: key.public(),
            body,
        }
    }

    fn message(federation: &FederationId, body: &str) -> Vec<u8> {
        [&b"hanse/inspect/v1\0"[..], &federation.0, body.as_bytes()].concat()
    }

    /// The request, if [`key`](Self::key) signed it. The caller checks that the key belongs to the
    /// workload's owner.
    pub fn verify(&self, federation: &FederationId) -> Result<Request, Denial> {
        if self.body.len() > MAX_REQUEST_BYTES {
            return Err(Denial::Refused(format!(
                "a request may have at most {MAX_REQUEST_BYTES} bytes"
            )));
        }
        if !self
            .key
            .verifies(&Self::message(federation, &self.body), &self.signature)
        {
            return Err(Denial::Refused("the request's signature is invalid".into()));
        }
        serde_json::from_str(&self.body)
            .map_err(|error| Denial::Refused(format!("cannot parse the request: {error}")))
    }

    fn reply_message(&self, ciphertext: &str) -> Vec<u8> {
        [
            &b"hanse/inspected/v1\0"[..],
            &self.signature.0,
            ciphertext.as_bytes(),
        ]
        .concat()
    }

    /// The reply of the host with `key`.
    #[must_use]
    pub fn answer(&self, ciphertext: String, key: &PrivateKey) -> Sealed {
        Sealed {
            signature: key.sign(&self.reply_message(&ciphertext)),
            ciphertext,
        }
    }

    /// The ciphertext in `reply`, if the host with `key` signed it for this request.
    #[must_use]
    pub fn accept(&self, reply: Sealed, key: &PublicKey) -> Option<String> {
        let is_valid = reply.ciphertext.len() <= MAX_REPLY_BYTES
            && key.verifies(&self.reply_message(&reply.ciphertext), &reply.signature);
        is_valid.then_some(reply.ciphertext)
    }
}

/// A compressed and encrypted [`Response`] in Base64, signed by its host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed {
    ciphertext: String,
    signature: Signature,
}

/// Why a request has no response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum Denial {
    /// A retry would get the same answer.
    #[error("{0}")]
    Refused(String),
    /// The host is lost or silent, or its API server is down.
    #[error("{0}")]
    HostDown(String),
    /// A retry may succeed soon: there is no leader, or a queue is full.
    #[error("{0}")]
    Unavailable(String),
}

/// The answer to a [`SignedRequest`].
pub type Reply = Result<Sealed, Denial>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_can_neither_redirect_a_request_nor_invent_a_response() {
        let [asker, host, leader] = [1, 2, 3].map(|seed| PrivateKey::from_seed(&[seed; 32]));
        let federation = FederationId([7; 16]);
        let request = Request {
            workload: "acme/shop/web".parse().unwrap(),
            host: "riga".parse().unwrap(),
            recipient: "age1asker".into(),
            query: Query::Pods,
        };
        let signed = SignedRequest::sign(&federation, &request, &asker);
        assert_eq!(signed.verify(&federation), Ok(request.clone()));
        assert!(signed.verify(&FederationId([8; 16])).is_err());
        let redirected = SignedRequest {
            body: signed.body.replace("age1asker", "age1leader"),
            ..signed.clone()
        };
        assert!(redirected.verify(&federation).is_err());

        let accept = |reply| signed.accept(reply, &host.public());
        assert_eq!(accept(signed.answer("x".into(), &host)), Some("x".into()));
        assert_eq!(accept(signed.answer("x".into(), &leader)), None);
        let other = Request {
            query: Query::Events,
            ..request
        };
        let other = SignedRequest::sign(&federation, &other, &asker);
        assert_eq!(accept(other.answer("x".into(), &host)), None);
    }
}
