//! Answers a member's lookups: certificates, and the keys for Secrets.

use futures::{StreamExt as _, TryStreamExt as _};
use hanse_core::inquiry::{Found, Lookup};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::session::Session;
use crate::{
    peer::proto::federation::{Answer, Question, down},
    uplink::LOOKUPS_AT_ONCE,
};

impl Session {
    /// Answers until the stream ends.
    pub(super) async fn look_up(&self, lookups: mpsc::Receiver<Question>) -> Status {
        let answering = ReceiverStream::new(lookups)
            .map(Ok)
            .try_for_each_concurrent(LOOKUPS_AT_ONCE, async |Question { ticket, question }| {
                let found = self.find(&question).await.unwrap_or(Found::Nothing);
                let answer = serde_json::to_vec(&found).unwrap_or_default();
                self.send(down::Message::Found(Answer { ticket, answer }))
                    .await
            });
        answering
            .await
            .err()
            .unwrap_or_else(|| Status::cancelled("the member ended the stream"))
    }

    async fn find(&self, lookup: &[u8]) -> Option<Found> {
        let state = self.leader.ledger.state();
        let owner = &state.members.get(&self.name)?.owner;
        match serde_json::from_slice(lookup).ok()? {
            Lookup::Certify(statement, nonce)
                if statement.is_open_to(&self.name, &state) && statement.holds(&state) =>
            {
                Some(
                    self.leader
                        .ledger
                        .certify(statement, nonce)
                        .await
                        .map_or(Found::NoQuorum, Found::Certificate),
                )
            }
            Lookup::Readers(circle) if circle.owner == *owner => {
                state.readers(&circle).map(Found::Readers)
            }
            Lookup::KeyShare(circle) => state
                .key_share(&circle, &self.name)
                .cloned()
                .map(Found::KeyShare),
            Lookup::Certify(..) | Lookup::Readers(_) => None,
        }
    }
}
