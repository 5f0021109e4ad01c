//! The calls of this voter to the others. One [`Line`] calls one node; connections are opened when
//! first used.
//!
//! Every failure of a peer is reported to the engine as *unreachable*. The engine then waits before
//! it retries: without the wait, a peer that rejects the calls would be called in a tight loop.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{
    Stream, StreamExt as _,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use hanse_core::{
    certificate::{Attestation, Certificate},
    election::MAX_TERM_STEP,
    id::{Digest, FederationId, NodeId, PublicKey, Signature},
    level::Level,
    statement::Mandate,
};
use hanse_operator_member::peer::proto::raft::{
    AppendRequest, AppendResponse, FingerprintRequest, FingerprintResponse, SnapshotHeader,
    SnapshotPart, Target, raft_client::RaftClient, snapshot_part::Part,
};
use openraft::{
    EntryPayload, RPCTypes, RaftNetworkFactory, RaftNetworkV2,
    errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use tonic::{Request, Response, Status, transport::Channel};

use self::pipeline::{Pipeline, Sent};
use super::{
    acknowledged::{Acknowledged, Receipt},
    engine::{Snapshot, TypeConfig, Vote, VoterNode},
    fingerprints::{ANSWERS_WITHIN, VERSION},
    machine::SharedState,
    notary::Notary,
    wire::{self, WireError},
};

pub(super) mod attest;
mod pipeline;
mod poll;

/// The stream of results that the engine gets for its append requests.
type Outcomes<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// The size limit of a message between voters. The log store reads at most 4 MiB of entries for one
/// message, or a single larger entry. An entry may hold a command of 1 MiB, or twice that if every
/// character needs an escape.
pub const MAX_MESSAGE_BYTES: usize = 8 * 1024 * 1024;

/// The size of a snapshot's parts.
const PART_BYTES: usize = 1024 * 1024;

/// Connections to other members, opened when first used and then kept.
pub trait Dialer: Send + Sync + 'static {
    /// A connection to `address`, pinned to `key`.
    fn channel(&self, address: &str, key: PublicKey) -> Channel;
}

/// Creates a [`Line`], a client, for each other voter.
#[derive(Clone)]
pub struct Network {
    pub(super) federation: FederationId,
    pub(super) from: NodeId,
    pub(super) state: SharedState,
    pub(super) dialer: Arc<dyn Dialer>,
    pub(super) acknowledged: Acknowledged,
    pub(super) notary: Arc<Notary>,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Line;

    async fn new_client(&mut self, target: u64, node: &VoterNode) -> Line {
        self.line(NodeId(target), node.clone())
    }
}

impl Network {
    fn line(&self, to: NodeId, node: VoterNode) -> Line {
        Line {
            network: self.clone(),
            to,
            node,
            followed_in: AtomicU64::new(0),
            client: None,
        }
    }
}

/// A voter's answer about its replica's state after one entry.
#[derive(Debug, Clone, Copy)]
pub(super) struct Held {
    /// The fingerprint of the state; `None` from a voter of another version.
    pub(super) fingerprint: Option<Digest>,
    /// The voter's signature of its checkpoint; `None` from a voter that does not sign checkpoints
    /// yet.
    pub(super) signature: Option<Signature>,
    /// The newest level that the voter's build knows.
    pub(super) level: Level,
}

/// A client for the calls to one node.
pub struct Line {
    network: Network,
    to: NodeId,
    node: VoterNode,
    /// The last term in which the node has accepted this voter's mandate.
    followed_in: AtomicU64,
    /// The cached gRPC client, with the address and the key that it was created for.
    client: Option<(String, PublicKey, RaftClient<Channel>)>,
}

impl Line {
    fn target(&self) -> Target {
        Target {
            federation: self.network.federation.0.to_vec(),
            node: self.to.0,
        }
    }

    fn client(&mut self) -> Result<RaftClient<Channel>, Unreachable<TypeConfig>> {
        let unknown = |what| {
            let to = self.to;
            Unreachable::from_string(format!("the {what} of node {to} is not known"))
        };
        let state = self.network.state.latest();
        if self.network.notary.ignores(&state, self.to) {
            return Err(Unreachable::from_string("the voter is shunned"));
        }
        let key = self.key().ok_or_else(|| unknown("key"))?;
        let address = self.address().ok_or_else(|| unknown("address"))?;
        if let Some((.., client)) = self
            .client
            .as_ref()
            .filter(|(at, pinned, _)| *at == address && *pinned == key)
        {
            return Ok(client.clone());
        }

        let client = RaftClient::new(self.network.dialer.channel(&address, key))
            .max_decoding_message_size(MAX_MESSAGE_BYTES);
        self.client = Some((address, key, client.clone()));
        Ok(client)
    }

    /// The node's current key. Raft's membership keeps the key with which it began.
    fn key(&self) -> Option<PublicKey> {
        let state = self.network.state.latest();
        state
            .member_at(self.to)
            .map(|(_, row)| row.key)
            .or_else(|| self.node.public_key())
    }

    /// `mandate` with the handovers that lead to its voters, as JSON.
    fn presented(&self, mut mandate: Mandate) -> Vec<u8> {
        mandate.certificate.handovers = self.network.notary.handovers(&self.network.state.latest());
        wire::json(&mandate)
    }

    /// Sanitizes the vote in the node's answer to a request of `term`. The result is not committed,
    /// so it proves no election, and it raises the term by at most `MAX_TERM_STEP`.
    fn tamed(&self, vote: Vote, term: u64) -> Result<Vote, WireError> {
        let state = self.network.state.latest();
        if vote.leader_id.term > term
            && state
                .member_at(self.to)
                .is_some_and(|(_, row)| row.lease.is_revoked())
        {
            return Err(WireError::OutOfRange("term of a revoked voter"));
        }
        Ok(Vote::new(
            vote.leader_id.term.min(term + MAX_TERM_STEP),
            vote.leader_id.node_id,
        ))
    }

    /// Returns the node's address, preferably from the state, because Raft's membership keeps the
    /// address with which the voter joined.
    fn address(&self) -> Option<String> {
        let state = self.network.state.latest();
        let member = state.member_at(self.to);
        let seat = member.and_then(|(_, member)| member.seat.as_ref());
        let told = seat.map(|seat| &seat.address);
        let mut known = told.into_iter().chain([&self.node.address]);
        known.find(|address| !address.is_empty()).cloned()
    }

    /// Asks the node about its state after the entry at `index`.
    pub(super) async fn held(&mut self, index: u64) -> Result<Held, Status> {
        let unreachable = |error: Unreachable<TypeConfig>| Status::unavailable(error.to_string());
        let mut client = self.client().map_err(unreachable)?;
        let mut request = Request::new(FingerprintRequest {
            target: Some(self.target()),
            from: self.network.from.0,
            index,
            version: VERSION.to_owned(),
        });
        request.set_timeout(ANSWERS_WITHIN);
        let call = client.fingerprint(request);
        let answer = tokio::time::timeout(ANSWERS_WITHIN, call).await;
        let answer = answer.map_err(|_| Status::deadline_exceeded("no answer in time"))??;
        let FingerprintResponse {
            fingerprint,
            signature,
            level,
        } = answer.into_inner();
        Ok(Held {
            fingerprint: fingerprint.try_into().ok().map(Digest),
            signature: signature.try_into().ok().map(Signature),
            level: Level(level),
        })
    }

    /// Waits for an answer, at most until the engine's time limit for the call.
    async fn ask<T>(
        &self,
        action: RPCTypes,
        limit: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, RPCError<TypeConfig>> {
        match tokio::time::timeout(limit, call).await {
            Ok(Ok(response)) => Ok(response.into_inner()),
            Ok(Err(status)) => Err(Unreachable::new(&status).into()),
            Err(_) => Err(self.late(action, limit)),
        }
    }

    fn late(&self, action: RPCTypes, timeout: Duration) -> RPCError<TypeConfig> {
        let (id, target) = (self.network.from.0, self.to.0);
        let late = Timeout {
            action,
            id,
            target,
            timeout,
        };
        late.into()
    }

    fn append_request(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> AppendRequest {
        let acknowledged = self
            .network
            .acknowledged
            .by(self.to, rpc.vote.leader_id.term);
        let mut request = wire::write_append(self.target(), rpc, acknowledged.map(|it| it.entry));
        request.receipt = acknowledged.map_or(0, |it| it.tag);
        let term = rpc.vote.leader_id.term;
        if self.followed_in.load(Relaxed) != term
            || rpc
                .entries
                .iter()
                .any(|it| matches!(it.payload, EntryPayload::Membership(_)))
        {
            request.mandate = self.presented(self.network.notary.votes(term));
        }
        request
    }

    /// Parses the answer to `sent`, and records the last entry that the other voter acknowledged.
    fn answered(
        &self,
        sent: &Sent,
        answer: AppendResponse,
    ) -> Result<AppendResult<TypeConfig>, WireError> {
        let (term, tag) = (sent.term, answer.receipt);
        let answer = wire::read_append_response(answer, sent.previous, sent.last)?;
        match &answer {
            Ok(stored) => {
                // A receipt is for the whole message.
                if let Some(entry) = sent.last.filter(|_| *stored == sent.last) {
                    self.network
                        .acknowledged
                        .note(self.to, Receipt { term, entry, tag });
                }
            }
            Err(AppendError::Conflict { .. }) => {}
            Err(AppendError::HigherVote(vote)) => {
                let vote = self.tamed(*vote, sent.term)?;
                // The engine asserts that the vote is really higher.
                let is_higher = vote > Vote::new_committed(sent.term, self.network.from.0);
                return if is_higher && self.is_heeded() {
                    Ok(Err(AppendError::HigherVote(vote)))
                } else {
                    Err(WireError::OutOfRange("higher vote"))
                };
            }
        }
        self.followed_in.store(sent.term, Relaxed);
        self.network.notary.challenges.followed_by(self.to);
        Ok(answer)
    }

    /// Whether this leader accepts a higher term from the node.
    fn is_heeded(&self) -> bool {
        let Network {
            notary,
            state,
            from,
            ..
        } = &self.network;
        notary.challenges.heeds(&state.latest(), *from, self.to)
    }
}

impl From<WireError> for RPCError<TypeConfig> {
    fn from(error: WireError) -> Self {
        Unreachable::new(&error).into()
    }
}

impl RaftNetworkV2<TypeConfig> for Line {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client()?;
        let sent = Sent::now(&rpc, &option);
        let call = client.append(self.append_request(&rpc));
        let response = self.ask(RPCTypes::AppendEntries, sent.limit, call).await?;
        Ok(self.answered(&sent, response)?)
    }

    fn stream_append<S>(
        &mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'_, Result<Outcomes<'_>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        Box::pin(async move {
            let pipeline = Pipeline::open(self, input, option).await?;
            let outcomes = stream::unfold(pipeline, async |pipeline| pipeline?.next().await);
            Ok(outcomes.boxed())
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client()?;
        let (notary, term) = (&self.network.notary, rpc.vote.leader_id.term);
        let mut request = wire::write_vote_request(self.target(), &rpc);
        let mandate = notary.votes(term);
        let message = mandate.message(&self.network.federation);
        request.mandate = self.presented(mandate);
        let answer = self
            .ask(RPCTypes::Vote, option.soft_ttl(), client.vote(request))
            .await?;
        let signed = serde_json::from_slice::<Attestation>(&answer.attestation).ok();
        match signed.filter(|it| {
            self.key()
                .is_some_and(|key| it.signers(&message).contains(&key))
        }) {
            Some(vote) => notary.add_vote(term, vote),
            None if answer.granted && self.network.state.latest().level >= Level::TRUST => {
                return Err(WireError::Missing("signature").into());
            }
            None => {}
        }
        let response = wire::read_vote_response(&answer)?;
        Ok(VoteResponse {
            vote: self.tamed(response.vote, term)?,
            ..response
        })
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client()?;
        let term = rpc.vote.leader_id.term;
        let mut request = wire::write_vote_request(self.target(), &rpc);
        let key = self.network.notary.member.ring().newest().public();
        request.mandate = self.presented(Mandate::new(term, self.network.from, key));
        let answer = self
            .ask(RPCTypes::Vote, option.soft_ttl(), client.pre_vote(request))
            .await?;
        let response = wire::read_vote_response(&answer)?;
        Ok(VoteResponse {
            vote: self.tamed(response.vote, term)?,
            ..response
        })
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let mut client = self.client()?;
        let term = vote.leader_id.term;
        let (snapshot, certificate) = if self.network.state.latest().level >= Level::TRUST {
            // Probe the node first. Otherwise all voters would hash their states for each attempt
            // to reach a dead node.
            let probe = AppendEntriesRequest {
                vote,
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: None,
            };
            if let Err(AppendError::HigherVote(higher)) = self
                .append_entries(probe, RPCOption::new(ANSWERS_WITHIN))
                .await?
            {
                return Ok(SnapshotResponse::new(higher));
            }
            let certified = self.network.certified_snapshot().await;
            certified
                .ok_or_else(|| Unreachable::from_string("too few voters signed the snapshot"))?
        } else {
            (snapshot, Certificate::default())
        };
        let header = SnapshotHeader {
            mandate: self.presented(self.network.notary.votes(term)),
            certificate: wire::json(&certificate),
            ..wire::write_snapshot_header(Some(self.target()), Some(&vote), &snapshot.meta)
        };
        let parts = parts(header, snapshot.snapshot);
        let call = client.install_snapshot(stream::iter(parts));
        // The engine's time limit is for the whole snapshot, and nothing else waits for this call.
        let sent = self.ask(RPCTypes::InstallSnapshot, option.hard_ttl(), call);
        let response = tokio::select! {
            response = sent => response?,
            closed = cancel => return Err(closed.into()),
        };
        let theirs = wire::read_snapshot_response(response)
            .and_then(|it| self.tamed(it.vote, term))
            .map_err(RPCError::from)?;
        if theirs > vote && !self.is_heeded() {
            return Err(RPCError::from(WireError::OutOfRange("higher vote")).into());
        }
        Ok(SnapshotResponse::new(if theirs > vote {
            theirs
        } else {
            vote
        }))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut client = self.client()?;
        let message = wire::write_transfer(self.target(), &request);
        // A rejected call returns an error status; the engine only logs either.
        self.ask(
            RPCTypes::TransferLeader,
            option.soft_ttl(),
            client.transfer_leader(message),
        )
        .await?;
        Ok(Ok(()))
    }
}

/// Splits a snapshot into messages: the header, then the bytes in order.
fn parts(header: SnapshotHeader, mut rest: Bytes) -> Vec<SnapshotPart> {
    let mut parts = vec![Part::Header(header)];
    while !rest.is_empty() {
        let data = rest.split_to(rest.len().min(PART_BYTES));
        parts.push(Part::Data(data.to_vec()));
    }
    parts
        .into_iter()
        .map(|part| SnapshotPart { part: Some(part) })
        .collect()
}
