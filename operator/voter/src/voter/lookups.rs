//! Answers a member's lookups: certificates, and the keys for Secrets.

use hanse_core::inquiry::{Found, Lookup};

use super::session::Session;

impl Session {
    pub(super) async fn look_up(&self, lookup: Vec<u8>) -> Found {
        self.find(&lookup).await.unwrap_or(Found::Nothing)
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
