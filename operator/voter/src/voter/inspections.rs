//! The leader's part in an inspection: it passes the request to its host, and the encrypted reply
//! back.

use std::time::Duration;

use hanse_core::inspection::{Denial, MAX_REPLY_BYTES, Reply, SignedRequest};
use hanse_operator_member::peer::proto::federation::down;

use super::session::Session;

/// The timeout for a host's reply: a little longer than the host's own limit for reading.
const ANSWERED_WITHIN: Duration = Duration::from_secs(12);

impl Session {
    pub(super) async fn inspect(&self, bytes: Vec<u8>) -> Reply {
        let signed: SignedRequest = serde_json::from_slice(&bytes).map_err(|error| {
            Denial::Refused(format!("the leader cannot parse the request: {error}"))
        })?;
        let state = self.leader.ledger.state();
        let (Some(federation), Some(asker)) = (&state.federation, state.members.get(&self.name))
        else {
            return Err(Denial::Refused("the asker is no member".into()));
        };
        let request = signed.verify(federation)?;
        // The host also checks the owner. This check only spares the host the traffic.
        if request.workload.owner != asker.owner {
            return Err(Denial::Refused(
                "the workload belongs to another owner".into(),
            ));
        }
        drop(state);
        let reply = self
            .leader
            .hosts
            .call(
                &request.host,
                down::Message::Inspect,
                bytes,
                ANSWERED_WITHIN,
            )
            .await;
        // The asker ends its stream on an answer that it cannot parse, so a host's bytes are never
        // passed on unchecked.
        reply
            .filter(|it| it.len() <= MAX_REPLY_BYTES + 1024)
            .and_then(|it| serde_json::from_slice(&it).ok())
            .unwrap_or_else(|| Err(Denial::Unavailable("it did not answer the leader".into())))
    }
}
