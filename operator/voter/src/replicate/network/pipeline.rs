//! Pipelines a leader's append requests to another voter over one stream.
//!
//! ```text
//!  leader   entries ──────►          committed ──► entries ──────►
//!  voter             ◄────── stored                ◄── heard ◄────── stored
//! ```
//!
//! New entries wait until the voter has stored the previous entries, so that all entries that
//! arrive meanwhile are sent in one batch. Entries do not wait for the answer to a commit notice,
//! as they would with one call for each message.

use std::{collections::VecDeque, time::Duration};

use futures::{Stream, StreamExt as _, stream::Fuse};
use hanse_operator_member::peer::proto::raft::{AppendRequest, AppendResponse};
use openraft::{
    RPCTypes,
    errors::{RPCError, Unreachable},
    network::RPCOption,
    raft::{AppendEntriesRequest, AppendResult},
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::Line;
use crate::replicate::engine::{LogId, TypeConfig};

/// The maximum number of unanswered messages.
const MOST_SENT: usize = 16;

/// The timeout for a message with entries: enough for the largest message over 7 Mbit/s. A dead
/// connection fails sooner by itself. The engine's own timeout is that of a heartbeat, so on a
/// slower link it would resend the same entries forever.
const ENTRIES_WITHIN: Duration = Duration::from_secs(10);

/// The result that the engine gets for one message.
type Outcome = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

/// A message that was sent.
pub(super) struct Sent {
    pub(super) term: u64,
    pub(super) previous: Option<LogId>,
    /// The last entry that the other voter has once it has stored this message.
    pub(super) last: Option<LogId>,
    has_entries: bool,
    /// How long the answer may take.
    pub(super) limit: Duration,
    due: Instant,
}

impl Sent {
    pub(super) fn now(request: &AppendEntriesRequest<TypeConfig>, option: &RPCOption) -> Self {
        let last = request.entries.last().map(|entry| entry.log_id);
        let limit = if last.is_some() {
            ENTRIES_WITHIN
        } else {
            option.hard_ttl()
        };
        Self {
            term: request.vote.leader_id.term,
            previous: request.prev_log_id,
            last: last.or(request.prev_log_id),
            has_entries: last.is_some(),
            limit,
            due: Instant::now() + limit,
        }
    }
}

/// A stream to another voter.
pub(super) struct Pipeline<'s, S: Stream> {
    line: &'s Line,
    option: RPCOption,
    requests: Fuse<S>,
    to: mpsc::Sender<AppendRequest>,
    answers: Streaming<AppendResponse>,
    /// The unanswered messages, the oldest first.
    sent: VecDeque<Sent>,
}

impl<'s, S> Pipeline<'s, S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    /// Opens the stream with the first of `requests`. `None` if there is none.
    pub(super) async fn open(
        line: &'s mut Line,
        requests: S,
        option: RPCOption,
    ) -> Result<Option<Self>, RPCError<TypeConfig>> {
        let mut requests = requests.fuse();
        let Some(first) = requests.next().await else {
            return Ok(None);
        };
        let mut client = line.client()?;
        let line = &*line;
        let (to, messages) = mpsc::channel(MOST_SENT);
        let sent = Sent::now(&first, &option);
        // The new channel has room for this message.
        let _ = to.try_send(line.append_request(&first));
        let call = client.replicate(ReceiverStream::new(messages));
        let answers = line.ask(RPCTypes::AppendEntries, sent.limit, call).await?;
        Ok(Some(Self {
            line,
            option,
            requests,
            to,
            answers,
            sent: [sent].into(),
        }))
    }

    /// Sends requests until the next answer arrives. Returns that answer, and the pipeline unless
    /// the stream has ended.
    pub(super) async fn next(mut self) -> Option<(Outcome, Option<Self>)> {
        loop {
            let Some(first) = self.sent.front() else {
                tokio::select! {
                    biased;
                    // Whatever ended the stream, the next message opens a new stream.
                    _ = self.answers.message() => return None,
                    request = self.requests.next() => self.send(&request?).await,
                }
                continue;
            };
            let waits = self.sent.iter().any(|it| it.has_entries)
                || self.sent.len() == MOST_SENT
                || self.requests.is_done();
            tokio::select! {
                biased;
                answer = timeout_at(first.due, self.answers.message()) => {
                    let answer = answer.map_err(|_| self.line.late(RPCTypes::AppendEntries, first.limit));
                    let outcome = answer.and_then(|it| self.read(it));
                    let goes_on = matches!(&outcome, Ok((Ok(_), true)));
                    return Some((outcome.map(|(result, _)| result), goes_on.then_some(self)));
                }
                request = self.requests.next(), if !waits => if let Some(request) = request {
                    self.send(&request).await;
                },
            }
        }
    }

    async fn send(&mut self, request: &AppendEntriesRequest<TypeConfig>) {
        self.sent.push_back(Sent::now(request, &self.option));
        // If the stream has ended, the next read of an answer reports the reason.
        let _ = self.to.send(self.line.append_request(request)).await;
    }

    /// Parses the answer to the oldest unanswered message. Also returns whether the other voter
    /// stored all of that message's entries.
    fn read(
        &mut self,
        answer: Result<Option<AppendResponse>, Status>,
    ) -> Result<(AppendResult<TypeConfig>, bool), RPCError<TypeConfig>> {
        let answer = answer.map_err(|status| Unreachable::new(&status))?;
        let ended = || Unreachable::from_string("the voter has ended the stream");
        let (answer, sent) = answer.zip(self.sent.pop_front()).ok_or_else(ended)?;
        let answer = self.line.answered(&sent, answer)?;
        let has_all = answer == Ok(sent.last);
        Ok((answer, has_all))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::stream::BoxStream;
    use hanse_core::id::{FederationId, NodeId, PrivateKey, PublicKey};
    use openraft::{EntryPayload, RaftNetworkV2 as _};
    use parking_lot::Mutex;
    use tokio::net::TcpListener;
    use tonic::{
        Request, Response,
        transport::{Channel, Server},
    };

    use super::*;
    use crate::replicate::{
        acknowledged::Acknowledged,
        engine::{Entry, LeaderId, Vote, VoterNode},
        machine::SharedState,
        network::Dialer,
    };
    use hanse_operator_member::peer::proto::raft::{
        FingerprintRequest, FingerprintResponse, SnapshotPart, SnapshotResponse,
        TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
        append_response::Result as Answer,
        raft_server::{Raft, RaftServer},
    };

    /// A mock voter that reports the number of entries in each message, and replies with the test's
    /// answers.
    struct Voter {
        received: mpsc::Sender<usize>,
        answers: Mutex<Option<mpsc::Receiver<Result<AppendResponse, Status>>>>,
    }

    #[tonic::async_trait]
    impl Raft for Voter {
        type ReplicateStream = BoxStream<'static, Result<AppendResponse, Status>>;

        async fn replicate(
            &self,
            request: Request<Streaming<AppendRequest>>,
        ) -> Result<Response<Self::ReplicateStream>, Status> {
            let (mut messages, received) = (request.into_inner(), self.received.clone());
            tokio::spawn(async move {
                while let Ok(Some(message)) = messages.message().await {
                    received.send(message.entries.len()).await.unwrap();
                }
            });
            let answers = self.answers.lock().take();
            let answers = answers.ok_or_else(|| Status::unavailable("it was opened before"))?;
            Ok(Response::new(ReceiverStream::new(answers).boxed()))
        }

        async fn append(
            &self,
            _: Request<AppendRequest>,
        ) -> Result<Response<AppendResponse>, Status> {
            Err(Status::unimplemented("append"))
        }

        async fn vote(&self, _: Request<VoteRequest>) -> Result<Response<VoteResponse>, Status> {
            Err(Status::unimplemented("vote"))
        }

        async fn pre_vote(
            &self,
            _: Request<VoteRequest>,
        ) -> Result<Response<VoteResponse>, Status> {
            Err(Status::unimplemented("pre_vote"))
        }

        async fn install_snapshot(
            &self,
            _: Request<Streaming<SnapshotPart>>,
        ) -> Result<Response<SnapshotResponse>, Status> {
            Err(Status::unimplemented("install_snapshot"))
        }

        async fn transfer_leader(
            &self,
            _: Request<TransferLeaderRequest>,
        ) -> Result<Response<TransferLeaderResponse>, Status> {
            Err(Status::unimplemented("transfer_leader"))
        }

        async fn attest(
            &self,
            _: Request<hanse_operator_member::peer::proto::raft::AttestRequest>,
        ) -> Result<Response<hanse_operator_member::peer::proto::raft::AttestResponse>, Status>
        {
            Err(Status::unimplemented(""))
        }

        async fn petition(
            &self,
            _: Request<hanse_operator_member::peer::proto::raft::PetitionRequest>,
        ) -> Result<Response<hanse_operator_member::peer::proto::raft::PetitionResponse>, Status>
        {
            Err(Status::unimplemented(""))
        }

        async fn fingerprint(
            &self,
            _: Request<FingerprintRequest>,
        ) -> Result<Response<FingerprintResponse>, Status> {
            Err(Status::unimplemented("fingerprint"))
        }
    }

    struct OneChannel(Channel);

    impl Dialer for OneChannel {
        fn channel(&self, _: &str, _: PublicKey) -> Channel {
            self.0.clone()
        }
    }

    async fn line_to(voter: Voter) -> Line {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let connections = futures::stream::unfold(listener, async |listener| {
            let accepted = listener.accept().await.map(|(stream, _)| stream);
            Some((accepted, listener))
        });
        let server = Server::builder().add_service(RaftServer::new(voter));
        tokio::spawn(server.serve_with_incoming(connections));
        let channel = Channel::from_shared(address).unwrap().connect_lazy();
        let (federation, from, key) = (
            FederationId([1; 16]),
            NodeId(1),
            PrivateKey::from_seed(&[2; 32]),
        );
        let network = crate::replicate::network::Network {
            federation,
            from,
            state: SharedState::default(),
            dialer: Arc::new(OneChannel(channel)),
            acknowledged: Acknowledged::default(),
            notary: Arc::new(crate::replicate::notary::Notary::new(
                federation,
                from,
                Arc::new(key.clone()),
                None,
            )),
        };
        network.line(NodeId(2), VoterNode::new("voter:7443", key.public()))
    }

    const LEADER: LeaderId = LeaderId {
        term: 3,
        node_id: 1,
    };

    /// Returns a request with `entries` entries after `previous`. Without entries, the request is a
    /// commit notice.
    fn request(previous: u64, entries: u64) -> AppendEntriesRequest<TypeConfig> {
        let id = |index| LogId::new(LEADER, index);
        let entry = |index| Entry {
            log_id: id(index),
            payload: EntryPayload::Blank,
        };
        AppendEntriesRequest {
            vote: Vote {
                leader_id: LEADER,
                committed: true,
            },
            prev_log_id: Some(id(previous)),
            leader_commit: Some(id(previous)),
            entries: (previous + 1..=previous + entries).map(entry).collect(),
        }
    }

    #[tokio::test]
    async fn entries_wait_for_those_before_them_and_not_for_notices() {
        let (received, mut sees) = mpsc::channel(9);
        let (answer, answers) = mpsc::channel(9);
        let answers = Mutex::new(Some(answers));
        let mut line = line_to(Voter { received, answers }).await;
        let (to, requests) = mpsc::channel(9);
        for (previous, entries) in [(1, 2), (3, 0), (3, 1)] {
            to.send(request(previous, entries)).await.unwrap();
        }
        let stored = || {
            Ok(AppendResponse {
                receipt: 0,
                result: Some(Answer::Success(true)),
            })
        };
        let option = RPCOption::new(Duration::from_secs(9));
        let outcomes = line.stream_append(ReceiverStream::new(requests), option);
        let mut outcomes = outcomes.await.unwrap();
        let index = |outcome: Option<Outcome>| outcome.unwrap().unwrap().unwrap().unwrap().index();

        assert_eq!(sees.recv().await, Some(2));
        assert!(futures::poll!(outcomes.next()).is_pending());
        assert!(sees.try_recv().is_err());
        answer.send(stored()).await.unwrap();
        assert_eq!(index(outcomes.next().await), 3);

        // The commit notice and the next entry are both sent before either is answered.
        let (next, seen) = tokio::join!(outcomes.next(), async {
            let seen = [sees.recv().await, sees.recv().await];
            answer.send(stored()).await.unwrap();
            answer.send(stored()).await.unwrap();
            seen
        });
        assert_eq!((index(next), seen), (3, [Some(0), Some(1)]));
        assert_eq!(index(outcomes.next().await), 4);

        // A stream that ends with no unanswered message is not a failure.
        drop(answer);
        assert!(outcomes.next().await.is_none());
    }
}
