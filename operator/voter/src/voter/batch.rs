//! Batches the heartbeats of the members whose streams this voter relays. Heartbeats that arrive at
//! about the same time go to the leader in one message, because each message costs the leader much
//! more than its content.
//!
//! ```text
//!  member ── heartbeat ──► stream ──► batch ── all that came within 20 ms ──► leader
//!         ◄─ acknowledgement ── stream ◄── batch ◄── all that it acknowledges ──┘
//! ```
//!
//! A batch is for one term. Heartbeats stay in their members' streams until the batch's `Beat` call
//! is open, and if the leader does not support that call.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use hanse_operator_member::{
    peer::proto::federation::{
        Acknowledgement, Heartbeat, RelayedAcknowledgements, RelayedHeartbeat, RelayedHeartbeats,
        federation_client::FederationClient,
    },
    uplink::Leadership,
};
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, mpsc, watch},
    time::sleep,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, transport::Channel};

/// How long heartbeats are collected for one message: a small part of a member's shortest heartbeat
/// interval, which is 50 ms.
const COLLECT: Duration = Duration::from_millis(20);

/// The delay before a failed call is retried.
const RETRY: Duration = Duration::from_secs(1);

/// The maximum number of queued heartbeats. Further heartbeats stay in their streams.
const MOST_WAITING: usize = 16 * 1024;

/// The number of acknowledgements that are buffered for a stream. Any further acknowledgement is
/// dropped, as if the network had lost it.
const BUFFER: usize = 4;

/// The batch of the newest term.
pub(super) type Batches = Mutex<Option<(u64, Arc<Batch>)>>;

/// The queue of heartbeats for one leader, and the streams that await their acknowledgements.
#[derive(Default)]
pub(super) struct Batch {
    is_open: AtomicBool,
    waiting: Mutex<Vec<RelayedHeartbeat>>,
    filled: Notify,
    last: AtomicU64,
    streams: Mutex<BTreeMap<u64, mpsc::Sender<Acknowledgement>>>,
}

/// A stream's registration in a batch. Dropping it removes the stream from the batch.
pub(super) struct BatchedStream {
    batch: Arc<Batch>,
    /// Whether the leader has sent a first message on the stream, and so knows the stream's number.
    answered: AtomicBool,
    pub(super) number: u64,
}

/// Returns the batch of `term`. The first call for a term starts a task that sends the batch to the
/// leader through `client`.
pub(super) fn of_term(
    batches: &Batches,
    leadership: &watch::Receiver<Leadership>,
    term: u64,
    client: impl FnOnce() -> FederationClient<Channel>,
) -> Arc<Batch> {
    let mut newest = batches.lock();
    match &*newest {
        Some((of, batch)) if *of == term => batch.clone(),
        found => {
            let batch = Arc::<Batch>::default();
            tokio::spawn(batch.clone().run(client(), leadership.clone(), term));
            if found.as_ref().is_none_or(|(of, _)| *of < term) {
                *newest = Some((term, batch.clone()));
            }
            batch
        }
    }
}

impl Batch {
    /// Adds a stream to the batch. Also returns the receiver for the leader's acknowledgements of
    /// that stream's heartbeats.
    pub(super) fn add_stream(
        self: &Arc<Self>,
    ) -> (Arc<BatchedStream>, ReceiverStream<Acknowledgement>) {
        let number = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        let (to, acknowledged) = mpsc::channel(BUFFER);
        self.streams.lock().insert(number, to);
        let stream = BatchedStream {
            batch: self.clone(),
            answered: AtomicBool::new(false),
            number,
        };
        (Arc::new(stream), ReceiverStream::new(acknowledged))
    }

    /// Keeps a call to the leader open, with retries, until the term ends.
    async fn run(
        self: Arc<Self>,
        client: FederationClient<Channel>,
        mut leadership: watch::Receiver<Leadership>,
        term: u64,
    ) {
        let calls = async {
            loop {
                let end = self.call(client.clone()).await;
                self.is_open.store(false, Ordering::Relaxed);
                if end.code() == Code::Unimplemented {
                    return;
                }
                sleep(RETRY).await;
            }
        };
        tokio::select! {
            _ = leadership.wait_for(|now| now.term != term) => {}
            () = calls => {}
        }
    }

    /// Runs one `Beat` call, and returns the status with which it ended.
    async fn call(&self, mut client: FederationClient<Channel>) -> Status {
        let (to, messages) = mpsc::channel(1);
        let mut answers = match client.beat(ReceiverStream::new(messages)).await {
            Ok(response) => response.into_inner(),
            Err(status) => return status,
        };
        self.is_open.store(true, Ordering::Relaxed);
        let send = async {
            loop {
                self.filled.notified().await;
                sleep(COLLECT).await;
                let heartbeats = std::mem::take(&mut *self.waiting.lock());
                if to.send(RelayedHeartbeats { heartbeats }).await.is_err() {
                    return Status::unavailable("the leader has closed the call");
                }
            }
        };
        let receive = async {
            loop {
                match answers.message().await {
                    Ok(Some(answer)) => self.deliver(answer),
                    Ok(None) => return Status::unavailable("the leader has ended the call"),
                    Err(status) => return status,
                }
            }
        };
        tokio::select! {
            end = send => end,
            end = receive => end,
        }
    }

    fn deliver(&self, RelayedAcknowledgements { acknowledgements }: RelayedAcknowledgements) {
        let streams = self.streams.lock();
        for answer in acknowledgements {
            let stream = streams.get(&answer.stream);
            if let (Some(stream), Some(acknowledgement)) = (stream, answer.acknowledgement) {
                // If the member does not read, the acknowledgement is dropped, and the member sees
                // its lease expire.
                let _ = stream.try_send(acknowledgement);
            }
        }
    }
}

impl BatchedStream {
    /// Records that the leader knows the stream's number.
    pub(super) fn is_known(&self) {
        self.answered.store(true, Ordering::Relaxed);
    }

    /// Queues a heartbeat in the batch. Returns `false` if the caller must send the heartbeat in
    /// the member's stream instead.
    pub(super) fn take(&self, heartbeat: Heartbeat) -> bool {
        let batch = &self.batch;
        if !self.answered.load(Ordering::Relaxed) || !batch.is_open.load(Ordering::Relaxed) {
            return false;
        }
        let mut waiting = batch.waiting.lock();
        if waiting.len() >= MOST_WAITING {
            return false;
        }
        waiting.push(RelayedHeartbeat {
            stream: self.number,
            heartbeat: Some(heartbeat),
        });
        batch.filled.notify_one();
        true
    }
}

impl Drop for BatchedStream {
    fn drop(&mut self) {
        self.batch.streams.lock().remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, TryStreamExt, stream::BoxStream};
    use tokio::{net::TcpListener, time::timeout};
    use tonic::{Request, Response, Streaming, transport::Server};

    use super::*;
    use hanse_operator_member::peer::proto::federation::{
        Down, JoinRequest, JoinResponse, RelayedAcknowledgement, Up,
        federation_server::{Federation, FederationServer},
    };

    /// A mock leader that acknowledges every heartbeat, and reports the size of the batch as the
    /// length of the lease.
    struct Leader {
        knows: bool,
    }

    #[tonic::async_trait]
    impl Federation for Leader {
        type AttachStream = BoxStream<'static, Result<Down, Status>>;
        type BeatStream = BoxStream<'static, Result<RelayedAcknowledgements, Status>>;

        async fn join(&self, _: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
            Err(Status::unimplemented("join"))
        }

        async fn attach(
            &self,
            _: Request<Streaming<Up>>,
        ) -> Result<Response<Self::AttachStream>, Status> {
            Err(Status::unimplemented("attach"))
        }

        async fn beat(
            &self,
            request: Request<Streaming<RelayedHeartbeats>>,
        ) -> Result<Response<Self::BeatStream>, Status> {
            if !self.knows {
                return Err(Status::unimplemented("beat"));
            }
            let answers = request
                .into_inner()
                .map_ok(|RelayedHeartbeats { heartbeats }| {
                    let together = heartbeats.len() as u64;
                    let answer = |it: RelayedHeartbeat| RelayedAcknowledgement {
                        stream: it.stream,
                        acknowledgement: Some(Acknowledgement {
                            number: it.heartbeat.unwrap_or_default().number,
                            lease_ms: together,
                            ..Acknowledgement::default()
                        }),
                    };
                    RelayedAcknowledgements {
                        acknowledgements: heartbeats.into_iter().map(answer).collect(),
                    }
                });
            Ok(Response::new(answers.boxed()))
        }
    }

    async fn batch(knows: bool) -> (Arc<Batch>, watch::Sender<Leadership>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let connections = futures::stream::unfold(listener, async |listener| {
            let accepted = listener.accept().await.map(|(stream, _)| stream);
            Some((accepted, listener))
        });
        let service = FederationServer::new(Leader { knows });
        tokio::spawn(
            Server::builder()
                .add_service(service)
                .serve_with_incoming(connections),
        );
        let channel = Channel::from_shared(address).unwrap().connect_lazy();
        let (leads, leadership) = watch::channel(Leadership::default());
        let client = || FederationClient::new(channel);
        (
            of_term(
                &Batches::default(),
                &leadership,
                leadership.borrow().term,
                client,
            ),
            leads,
        )
    }

    fn beat(number: u64) -> Heartbeat {
        Heartbeat {
            number,
            unanswered_seconds: 0,
            challenge: 0,
        }
    }

    async fn opened(batch: &Batch) {
        let open = async {
            while !batch.is_open.load(Ordering::Relaxed) {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(Duration::from_secs(20), open).await.unwrap();
    }

    #[tokio::test]
    async fn heartbeats_of_a_moment_are_one_message_and_each_answer_finds_its_stream() {
        let (batch, _leads) = batch(true).await;
        opened(&batch).await;
        let (one, mut of_one) = batch.add_stream();
        let (other, mut of_other) = batch.add_stream();
        assert!(
            !one.take(beat(1)),
            "the leader does not know the stream yet"
        );
        one.is_known();
        other.is_known();
        assert!(one.take(beat(7)) && other.take(beat(8)));
        let answers = (of_one.next().await.unwrap(), of_other.next().await.unwrap());
        let answers = [answers.0, answers.1].map(|it| (it.number, it.lease_ms));
        assert_eq!(answers, [(7, 2), (8, 2)]);
        drop(one);
        assert!(of_one.next().await.is_none());
    }

    #[tokio::test]
    async fn with_a_leader_that_does_not_know_the_call_heartbeats_stay_in_their_streams() {
        let (batch, _leads) = batch(false).await;
        let (stream, _acknowledged) = batch.add_stream();
        stream.is_known();
        // The call ends for good, and with it the task that holds the batch.
        let ended = async {
            while Arc::strong_count(&batch) > 2 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(Duration::from_secs(20), ended).await.unwrap();
        assert!(!stream.take(beat(1)));
    }
}
