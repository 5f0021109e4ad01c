//! What the leader asks this member to try, and what came of it. One that is open when the stream ends gets no answer.

use std::collections::BTreeSet;

use hanse_core::trial::{Trial, Tried};
use tokio::sync::mpsc;

use super::attach::{StreamEnd, UpStream};
use crate::peer::proto::federation::{self, up};

/// Something to try.
#[derive(Debug)]
pub struct AskedTrial {
    pub(super) ticket: u64,
    /// The part to try.
    pub trial: Trial,
}

/// The ends of a member's trials that its stream holds.
pub(super) struct Trials {
    asked: mpsc::Sender<AskedTrial>,
    tried: mpsc::Receiver<(u64, Tried)>,
    open: BTreeSet<u64>,
}

impl Trials {
    pub(super) fn new(
        asked: mpsc::Sender<AskedTrial>,
        tried: mpsc::Receiver<(u64, Tried)>,
    ) -> Self {
        Self {
            asked,
            tried,
            open: BTreeSet::new(),
        }
    }

    /// Another leader may give the same numbers.
    pub(super) fn begin_stream(&mut self) {
        self.open.clear();
    }

    /// Queues a trial. What cannot be tried is answered at once.
    pub(super) fn take(
        &mut self,
        up: &UpStream,
        asked: &federation::Trial,
    ) -> Result<(), StreamEnd> {
        let ticket = asked.ticket;
        self.open.insert(ticket);
        let refused = match serde_json::from_slice(&asked.trial) {
            Err(error) => format!("its operator cannot parse the dry run: {error}"),
            Ok(trial) => match self.asked.try_send(AskedTrial { ticket, trial }) {
                Ok(()) => return Ok(()),
                Err(_) => "it tries others: ask again in a few seconds".to_owned(),
            },
        };
        self.send(up, (ticket, Tried::refused(refused)))
    }

    /// What came of the next trial. Safe to cancel.
    pub(super) async fn next(&mut self) -> (u64, Tried) {
        match self.tried.recv().await {
            Some(tried) => tried,
            None => std::future::pending().await,
        }
    }

    pub(super) fn send(
        &mut self,
        up: &UpStream,
        (ticket, tried): (u64, Tried),
    ) -> Result<(), StreamEnd> {
        if !self.open.remove(&ticket) {
            return Ok(());
        }
        // The types of hanse-core have string keys and no fallible serialisers.
        let tried = serde_json::to_vec(&tried).unwrap_or_default();
        up.send(up::Message::Tried(federation::Tried { ticket, tried }))
    }
}
