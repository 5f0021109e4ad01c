//! The leader's calls to this member, dry runs and inspections, and their answers. A call that is
//! open when the stream ends gets no answer.

use std::collections::BTreeSet;

use hanse_core::trial::Trial;
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::{Mutex, mpsc};

use super::attach::{StreamEnd, UpStream};
use crate::peer::proto::federation::{self, up};

/// A call of the leader.
#[derive(Debug)]
pub struct AskedTrial<Q = Trial> {
    ticket: u64,
    /// The request.
    pub trial: Q,
}

/// The handle's end of one kind of call. The leader sets the time limit.
pub(super) struct Calls<Q, A> {
    queue: Mutex<mpsc::Receiver<AskedTrial<Q>>>,
    answers: mpsc::Sender<(u64, A)>,
}

/// The stream's end: the calls that are not answered yet.
pub(super) struct OpenCalls<Q, A> {
    /// Makes the answer to a call that cannot be queued.
    refuse: fn(String) -> A,
    asked: mpsc::Sender<AskedTrial<Q>>,
    tried: mpsc::Receiver<(u64, A)>,
    open: BTreeSet<u64>,
}

impl<Q, A> Calls<Q, A> {
    pub(super) fn new(capacity: usize, refuse: fn(String) -> A) -> (Self, OpenCalls<Q, A>) {
        let (asked, receiver) = mpsc::channel(capacity);
        let (answers, tried) = mpsc::channel(capacity);
        let queue = Mutex::new(receiver);
        let open = OpenCalls {
            refuse,
            asked,
            tried,
            open: BTreeSet::new(),
        };
        (Self { queue, answers }, open)
    }

    /// The next call. Each call goes to one receiver.
    pub(super) async fn next(&self) -> AskedTrial<Q> {
        match self.queue.lock().await.recv().await {
            Some(asked) => asked,
            None => std::future::pending().await,
        }
    }

    pub(super) async fn answer(&self, asked: &AskedTrial<Q>, answer: A) {
        // Sending fails only when the operator stops.
        let _ = self.answers.send((asked.ticket, answer)).await;
    }
}

impl<Q: DeserializeOwned, A: Serialize> OpenCalls<Q, A> {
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
