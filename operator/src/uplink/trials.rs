//! The leader's calls to this member, dry runs and inspections, and their answers. A call that is open when the stream ends gets none.

use std::collections::BTreeSet;

use hanse_core::trial::Trial;
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::mpsc;

use super::attach::{StreamEnd, UpStream};
use crate::peer::proto::federation::{self, up};

/// A call of the leader.
#[derive(Debug)]
pub struct AskedTrial<Q = Trial> {
    pub(super) ticket: u64,
    /// The request.
    pub trial: Q,
}

/// The ends of a member's trials that its stream holds.
pub(super) struct Trials<Q, A> {
    /// Makes the answer to a call that cannot be queued.
    refuse: fn(String) -> A,
    asked: mpsc::Sender<AskedTrial<Q>>,
    tried: mpsc::Receiver<(u64, A)>,
    open: BTreeSet<u64>,
}

impl<Q: DeserializeOwned, A: Serialize> Trials<Q, A> {
    pub(super) fn new(
        asked: mpsc::Sender<AskedTrial<Q>>,
        tried: mpsc::Receiver<(u64, A)>,
        refuse: fn(String) -> A,
    ) -> Self {
        Self {
            refuse,
            asked,
            tried,
            open: BTreeSet::new(),
        }
    }

    /// Another leader may give the same numbers.
    pub(super) fn begin_stream(&mut self) {
        self.open.clear();
    }

    /// Queues a call, or refuses it at once.
    pub(super) fn take(
        &mut self,
        up: &UpStream,
        asked: &federation::Trial,
    ) -> Result<(), StreamEnd> {
        let ticket = asked.ticket;
        self.open.insert(ticket);
        let refused = match serde_json::from_slice(&asked.trial) {
            Err(error) => format!("its operator cannot parse the request: {error}"),
            Ok(trial) => match self.asked.try_send(AskedTrial { ticket, trial }) {
                Ok(()) => return Ok(()),
                Err(_) => "it is busy: ask again in a few seconds".to_owned(),
            },
        };
        self.send(up, (ticket, (self.refuse)(refused)))
    }

    /// The next answer. Safe to cancel.
    pub(super) async fn next(&mut self) -> (u64, A) {
        match self.tried.recv().await {
            Some(tried) => tried,
            None => std::future::pending().await,
        }
    }

    pub(super) fn send(
        &mut self,
        up: &UpStream,
        (ticket, tried): (u64, A),
    ) -> Result<(), StreamEnd> {
        // Other members cause these calls, and must not be able to end this stream.
        if !self.open.remove(&ticket) || up.is_crowded() {
            return Ok(());
        }
        // The types of hanse-core have string keys and no fallible serialisers.
        let tried = serde_json::to_vec(&tried).unwrap_or_default();
        up.send(up::Message::Tried(federation::Tried { ticket, tried }))
    }
}
