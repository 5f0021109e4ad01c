//! The receiver of events outside of the cluster, at `--notify-url`.
//!
//! Each event is signed with this member's key as Standard Webhooks describe it
//! (<https://www.standardwebhooks.com>, the asymmetric signature `v1a`), and its id is the same in
//! every try: a receiver can identify the sender, and can recognise a duplicate. Everything else
//! that the key signs begins with `hanse/`, so no event passes for a command.

use std::{sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hanse_core::{id::PrivateKey, keyring::Keyring};
use reqwest::{header::CONTENT_TYPE, redirect::Policy};
use serde::Serialize;
use tokio::time::sleep;
use tracing::warn;

use crate::{
    environment::{Clock, http_builder},
    peer::Credentials,
};

/// Tries per event.
const TRIES: u32 = 3;

/// The longest one try may take.
const TRY_WITHIN: Duration = Duration::from_secs(5);

/// Where events are sent, and with which key they are signed.
pub struct Webhook {
    http: reqwest::Client,
    /// It may contain a secret and is never logged.
    url: String,
    key: PrivateKey,
    rotated: Option<Arc<Credentials>>,
    clock: Clock,
}

impl Webhook {
    /// `None` if this process cannot send anything over HTTP, which is logged.
    #[must_use]
    pub fn new(url: String, key: PrivateKey, clock: Clock) -> Option<Self> {
        // After a redirect an event would arrive without its body, and the next server would be
        // told the URL.
        let http = http_builder().redirect(Policy::none());
        let http = http.referer(false).timeout(TRY_WITHIN).build();
        let http = http.inspect_err(|error| warn!(%error, "cannot notify over HTTP"));
        Some(Self {
            http: http.ok()?,
            url,
            key,
            rotated: None,
            clock,
        })
    }

    /// Signs with the member's newest two keys, so that a receiver has time to learn of a rotation.
    pub(crate) fn following(self, credentials: Arc<Credentials>) -> Self {
        Self {
            rotated: Some(credentials),
            ..self
        }
    }

    fn signatures(&self, id: &str, time: u64, body: &[u8]) -> String {
        let ring = self
            .rotated
            .as_ref()
            .map_or_else(|| Keyring::new(self.key.clone()), |it| it.ring());
        ring.keys()
            .iter()
            .take(2)
            .map(|key| signature(key, id, time, body))
            .collect::<Vec<_>>()
            .join(" ")
    }

    /// Sends an event, at most three times.
    pub(super) async fn send(&self, id: &str, event: &impl Serialize) {
        let body = serde_json::to_vec(event).unwrap_or_default();
        for attempt in 1..=TRIES {
            let time = self.clock.now_ms() / 1_000;
            let request = self
                .http
                .post(&self.url)
                .header(CONTENT_TYPE, "application/json")
                .header("webhook-id", id)
                .header("webhook-timestamp", time)
                .header("webhook-signature", self.signatures(id, time, &body))
                .body(body.clone());
            let error = match request.send().await {
                Ok(answer) if answer.status().is_success() => return,
                Ok(answer) => answer.status().to_string(),
                // Without the URL, which may contain a token.
                Err(error) => error.without_url().to_string(),
            };
            warn!(
                attempt,
                error, "the receiver at --notify-url did not accept an event"
            );
            sleep(Duration::from_secs(1) * attempt).await;
        }
    }
}

/// The value of the header `webhook-signature`.
fn signature(key: &PrivateKey, id: &str, time: u64, body: &[u8]) -> String {
    let signed = [format!("{id}.{time}.").as_bytes(), body].concat();
    format!("v1a,{}", STANDARD.encode(key.sign(&signed).0))
}

#[cfg(test)]
mod tests {
    use hanse_core::id::Signature;

    use super::*;

    #[test]
    fn a_receiver_can_verify_an_event_with_the_key_of_the_member() {
        let key = PrivateKey::from_seed(&[7; 32]);
        let value = signature(&key, "a1-20", 1_797_606_602, br#"{"event":"failover"}"#);
        let encoded = value.strip_prefix("v1a,").unwrap();
        let signature = Signature(STANDARD.decode(encoded).unwrap().try_into().unwrap());
        let message = br#"a1-20.1797606602.{"event":"failover"}"#;
        assert!(key.public().verifies(message, &signature));
    }
}
