//! This member's requests to the leader: sent as they come, answered in any order. A request is not
//! sent again on the next stream.

use std::{collections::BTreeMap, time::Duration};

use serde::{Serialize, de::DeserializeOwned};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

use super::attach::{StreamEnd, UpStream};
use crate::peer::proto::federation::{self, up};

/// Why a question has no answer.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    #[error("others are being answered: ask again in a few seconds")]
    Busy,
    #[error("the stream to the federation ended meanwhile: ask again")]
    Interrupted,
    #[error(
        "no leader answered within {0:?}: ask again when there is a quorum, or when the leader's operator is not older than this one"
    )]
    Silent(Duration),
}

/// A request that waits to be sent.
pub(super) struct Asked<Q, A> {
    question: Q,
    answer: oneshot::Sender<A>,
}

/// The handle's end of one kind of request.
pub(super) struct Requests<Q, A> {
    queue: mpsc::Sender<Asked<Q, A>>,
    /// How long a caller waits for an answer.
    pub(super) within: Duration,
}

/// The stream's end: the requests that wait to be sent or answered.
pub(super) struct OpenRequests<Q, A> {
    wrap: fn(federation::Question) -> up::Message,
    asked: mpsc::Receiver<Asked<Q, A>>,
    open: BTreeMap<u64, oneshot::Sender<A>>,
    last: u64,
}

impl<Q, A> Requests<Q, A> {
    pub(super) fn new(
        capacity: usize,
        within: Duration,
        wrap: fn(federation::Question) -> up::Message,
    ) -> (Self, OpenRequests<Q, A>) {
        let (queue, asked) = mpsc::channel(capacity);
        let open = OpenRequests {
            wrap,
            asked,
            open: BTreeMap::new(),
            last: 0,
        };
        (Self { queue, within }, open)
    }

    /// Waits for the answer, but not for room in the queue.
    pub(super) async fn try_ask(&self, question: Q) -> Result<A, AskError> {
        let (answer, answered) = oneshot::channel();
        self.queue
            .try_send(Asked { question, answer })
            .map_err(|_| AskError::Busy)?;
        match timeout(self.within, answered).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(_)) => Err(AskError::Interrupted),
            Err(_) => Err(AskError::Silent(self.within)),
        }
    }

    /// Waits for room in the queue, and for the answer.
    pub(super) async fn ask(&self, question: Q) -> Option<A> {
        timeout(self.within, self.exchange(question)).await.ok()?
    }

    /// [`ask`](Self::ask) without the time limit, for a caller that counts an earlier wait against
    /// the limit too.
    pub(super) async fn exchange(&self, question: Q) -> Option<A> {
        let (answer, answered) = oneshot::channel();
        self.queue.send(Asked { question, answer }).await.ok()?;
        answered.await.ok()
    }
}

impl<Q: Serialize, A: DeserializeOwned> OpenRequests<Q, A> {
    /// The callers of an earlier stream learn that there is no answer.
    pub(super) fn begin_stream(&mut self) {
        self.open.clear();
    }

    /// The next request to send whose caller still waits. Safe to cancel.
    pub(super) async fn next(&mut self) -> Asked<Q, A> {
        while let Some(asked) = self.asked.recv().await {
            if !asked.answer.is_closed() {
                return asked;
            }
        }
        std::future::pending().await
    }

    pub(super) fn send(&mut self, up: &UpStream, asked: Asked<Q, A>) -> Result<(), StreamEnd> {
        // A caller that has stopped waiting needs no answer, so the open requests stay bounded.
        self.open.retain(|_, answer| !answer.is_closed());
        self.last += 1;
        self.open.insert(self.last, asked.answer);
        up.send((self.wrap)(federation::Question {
            ticket: self.last,
            // The types of hanse-core have string keys and no fallible serialisers.
            question: serde_json::to_vec(&asked.question).unwrap_or_default(),
        }))
    }

    pub(super) fn take_answer(&mut self, answer: &federation::Answer) -> Result<(), StreamEnd> {
        let Some(asked) = self.open.remove(&answer.ticket) else {
            return Ok(());
        };
        let answer = serde_json::from_slice(&answer.answer)
            .map_err(|error| StreamEnd::Unreadable(error.to_string()))?;
        // The caller may have stopped waiting.
        let _ = asked.send(answer);
        Ok(())
    }
}
