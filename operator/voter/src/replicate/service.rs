//! The calls that this voter accepts from other voters.
//!
//! A message is accepted only if it is addressed to this node of this federation, and if the
//! caller's key is the key of the node named as the sender. The engine checks neither: it follows
//! any message with a high enough term.

use std::{fmt, sync::Arc, time::Duration};

use futures::{StreamExt as _, TryStreamExt as _, stream::BoxStream};
use hanse_core::{
    election::Renewals,
    id::{FederationId, NodeId, PublicKey},
    level::Level,
    state::{Lease, State},
};
use hanse_operator_member::{
    environment::{Clock, blocking},
    peer::proto::raft::{
        self as proto,
        raft_server::{Raft as RaftApi, RaftServer},
        snapshot_part::Part,
    },
};
use openraft::{RaftState, async_runtime::WatchReceiver as _, raft::AppendError};
use tokio::sync::watch;
use tonic::{Extensions, Request, Response, Status, Streaming};

use super::{
    acknowledged::Receipt,
    checkpoints::Checkpoints,
    elections::Elections,
    engine::{LogId, Snapshot, TypeConfig, Vote},
    fingerprints::{ANSWERS_WITHIN, Fingerprints, VERSION},
    machine::{Raft, SharedState},
    network::MAX_MESSAGE_BYTES,
    notary::Notary,
    slow_leader::{SlowLeaderCheck, Stance},
    unfit::Unfit,
    wire::{self, WireError},
};

mod attest;
mod guard;

/// The largest snapshot accepted: a state of 100,000 workloads of 5 KiB each.
const MAX_SNAPSHOT_BYTES: usize = 512 * 1024 * 1024;

/// A snapshot must arrive within this time; the sender's limit is the same.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the key that the transport has authenticated, from a request's extensions.
pub type CallerKey = fn(&Extensions) -> Result<PublicKey, Status>;

/// Tells whether a key belongs to a voter, according to the latest list that this member got from
/// its invitation or from a leader. This check covers the voters that this replica does not know
/// yet: all voters while the replica is new, and later the voters that joined while it was offline.
#[derive(Clone)]
pub struct KnownVoters(pub Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>);

impl fmt::Debug for KnownVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KnownVoters").finish_non_exhaustive()
    }
}

/// The service of this voter.
#[derive(Clone)]
pub struct RaftService {
    pub(super) federation: FederationId,
    pub(super) node: NodeId,
    pub(super) raft: Raft,
    pub(super) state: SharedState,
    /// The newest level that this build knows.
    pub(super) level: Level,
    pub(super) clock: Clock,
    pub(super) known: KnownVoters,
    pub(super) notary: Arc<Notary>,
    pub(super) elections: Elections,
    pub(super) slow_leader: SlowLeaderCheck,
    pub(super) fingerprints: Fingerprints,
    pub(super) checkpoints: Checkpoints,
    /// Set once this replica is found to be an older copy.
    pub(super) unfit: watch::Sender<Option<Unfit>>,
    pub(super) caller: CallerKey,
}

impl RaftService {
    /// The gRPC service, with limited message sizes.
    #[must_use]
    pub fn into_server(self) -> RaftServer<Self> {
        RaftServer::new(self)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Whether the caller may send to `target` a message in the name of node `speaker`.
    fn admit(
        &self,
        extensions: &Extensions,
        target: Option<&proto::Target>,
        speaker: Option<u64>,
    ) -> Result<(), Status> {
        let key = (self.caller)(extensions)?;
        self.is_for_us(target)?;
        if let Some(why) = *self.unfit.borrow() {
            return Err(Status::failed_precondition(why.to_string()));
        }
        let speaker =
            speaker.ok_or_else(|| Status::invalid_argument("the message lacks its vote"))?;
        if self.may_speak(&key, NodeId(speaker)) {
            return Ok(());
        }
        Err(Status::permission_denied(format!(
            "the key {} is not that of voter {speaker}",
            key.short()
        )))
    }

    fn is_for_us(&self, target: Option<&proto::Target>) -> Result<(), Status> {
        let target =
            target.ok_or_else(|| Status::invalid_argument("the message lacks its target"))?;
        if target.federation != self.federation.0 {
            return Err(Status::failed_precondition(
                "this voter belongs to another federation",
            ));
        }
        if target.node != self.node.0 {
            return Err(Status::failed_precondition(format!(
                "this is node {}, not node {}",
                self.node, target.node
            )));
        }
        Ok(())
    }

    fn may_speak(&self, key: &PublicKey, speaker: NodeId) -> bool {
        let state = self.state.latest();
        let revoked = state
            .member_of(key)
            .is_some_and(|(_, member)| matches!(member.lease, Lease::Revoked { .. }));
        let seated = state.member_at(speaker).map(|(_, member)| member.key);
        // A seat is the index of the entry that assigned it, so a past index without a member is a
        // seat that was given up. A leader on such a seat would have no owner to shun.
        let is_given_up =
            seated.is_none() && speaker.0 <= state.index && state.level >= Level::TRUST;
        if revoked || is_given_up || self.notary.ignores(&state, speaker) {
            return false;
        }
        let metrics = self.raft.server_metrics();
        let configured = metrics
            .borrow_watched()
            .membership_config
            .get_node(&speaker.0)
            .cloned();
        // Every member can get a seat, but not every seat votes. From `Level::TRUST` on, the checks
        // in `guard` use the handovers to decide whether the seat votes.
        let is_node =
            configured.is_some() || state.voters.contains(&speaker) || state.level >= Level::TRUST;
        match seated.or_else(|| configured?.public_key()) {
            Some(expected) => expected == *key && (is_node || (self.known.0)(key)),
            None => (self.known.0)(key),
        }
    }

    /// Checks a leader's append request, and passes it to the engine. `extensions` belong to the
    /// gRPC call.
    async fn take(
        &self,
        extensions: &Extensions,
        mut message: proto::AppendRequest,
    ) -> Result<proto::AppendResponse, Status> {
        let speaker = node_of(message.vote.as_ref());
        self.admit(extensions, message.target.as_ref(), speaker)?;
        let acknowledged = wire::read_log_id_option(message.acknowledged)?;
        let tag = message.receipt;
        let mandate = std::mem::take(&mut message.mandate);
        let mut rpc = wire::read_append(message)?;
        let (vote, term) = (rpc.vote, rpc.vote.leader_id.term);
        if self
            .slow_leader
            .renewals(|renewals, now| renewals.has_withdrawn(term, now))
        {
            return Err(Status::unavailable("this voter supports another candidate"));
        }
        if self.check_leader(&rpc.vote, &mandate).await? {
            self.check_entries(&mut rpc, &mandate).await?;
            if let Some(entry) = acknowledged {
                self.remembers(&rpc.vote, Receipt { term, entry, tag })
                    .await?;
            }
        }
        let last = rpc.entries.last().map(|it| it.log_id).or(rpc.prev_log_id);
        let response = self.raft.append_entries(rpc).await.map_err(stopped)?;
        if !matches!(response, Err(AppendError::HigherVote(_))) {
            self.elections.heard(term);
            self.slow_leader.follow(vote);
        }
        let mut answer = wire::write_append_response(&response);
        if let (Ok(_), Some(last)) = (response, last) {
            answer.receipt = self.notary.receipts.issue(term, last);
        }
        Ok(answer)
    }

    /// Returns this voter's own vote if the candidate that asks for `vote` may be elected although
    /// this voter still hears its leader. The engine then ignores the lease of that leader.
    async fn waived_lease(&self, vote: &Vote) -> Result<Option<Vote>, Status> {
        let own = self.own_vote().await?;
        match self.slow_leader.stance(&own, vote.leader_id.node_id) {
            Stance::Opposed => Err(Status::unavailable("this voter supports another candidate")),
            stance => Ok((stance == Stance::Open).then_some(own)),
        }
    }

    /// Fails unless this replica still has the entry that it acknowledged to the leader with
    /// `vote`. A replica that lacks the entry must answer neither leaders nor candidates.
    async fn remembers(&self, vote: &Vote, receipt: Receipt) -> Result<(), Status> {
        let acknowledged = Some(receipt.entry);
        let known = self.raft.data_metrics().borrow_watched().last_log;
        if acknowledged <= known {
            return Ok(());
        }
        // The metrics may lag behind the engine, so ask the engine itself.
        let now = |state: &RaftState<TypeConfig>| {
            (
                state.vote_ref().leader_id.term,
                state.log_ids.last().copied(),
            )
        };
        let (term, last) = self.raft.with_raft_state(now).await.map_err(stopped)?;
        // A later leader may have replaced entries.
        if acknowledged <= last || term > vote.leader_id.term {
            return Ok(());
        }
        if self.state.latest().level >= Level::TRUST
            && !self.notary.receipts.is_of_earlier_process(receipt)
        {
            return Err(self.offence(vote, "this voter never acknowledged that entry"));
        }
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index());
        let why = Unfit::Rewound {
            last: index(last),
            acknowledged: index(acknowledged),
        };
        self.unfit.send_replace(Some(why));
        Err(Status::failed_precondition(why.to_string()))
    }

    /// Reads the rest of a snapshot after its header.
    async fn receive(mut parts: Streaming<proto::SnapshotPart>) -> Result<Vec<u8>, Status> {
        let mut bytes = Vec::new();
        while let Some(part) = parts.message().await? {
            match part.part {
                Some(Part::Data(data)) => bytes.extend_from_slice(&data),
                Some(Part::Header(_)) | None => {
                    return Err(Status::invalid_argument("a part of a snapshot is not data"));
                }
            }
            if bytes.len() > MAX_SNAPSHOT_BYTES {
                return Err(Status::resource_exhausted(format!(
                    "a snapshot may have at most {MAX_SNAPSHOT_BYTES} bytes"
                )));
            }
        }
        Ok(bytes)
    }

    /// The engine asserts that a snapshot is no newer than its sender's vote, and contradicts no
    /// committed entry.
    async fn check_position(&self, vote: &Vote, last: Option<LogId>) -> Result<(), Status> {
        let committed = self
            .raft
            .with_raft_state(|state| state.local_committed().copied())
            .await
            .map_err(stopped)?;
        let is_ahead = last.is_some_and(|last| *last.committed_leader_id() > vote.leader_id);
        let contradicts = last
            .zip(committed)
            .is_some_and(|(last, committed)| last > committed && last.index() <= committed.index());
        if is_ahead || contradicts || !vote.committed {
            return Err(Status::invalid_argument(
                "the snapshot does not fit its sender's vote or the committed entries",
            ));
        }
        Ok(())
    }

    /// The engine stops permanently on an unreadable snapshot, so the snapshot is checked before
    /// the engine gets it.
    fn check(&self, snapshot: &Snapshot) -> Result<(), Status> {
        let state = blocking(|| State::decode(&snapshot.snapshot, self.level))
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let covered = snapshot.meta.last_log_id.map_or(0, |id| id.index());
        let ours = state
            .federation
            .is_none_or(|federation| federation == self.federation);
        if state.index == covered && ours {
            Ok(())
        } else {
            Err(Status::invalid_argument(
                "the snapshot's state does not match its header",
            ))
        }
    }
}

impl From<WireError> for Status {
    fn from(error: WireError) -> Self {
        Self::invalid_argument(error.to_string())
    }
}

fn stopped(error: impl fmt::Display) -> Status {
    Status::unavailable(format!("this voter's ledger has stopped: {error}"))
}

fn node_of(vote: Option<&proto::VoteId>) -> Option<u64> {
    vote.map(|vote| vote.node)
}

#[tonic::async_trait]
impl RaftApi for RaftService {
    async fn append(
        &self,
        request: Request<proto::AppendRequest>,
    ) -> Result<Response<proto::AppendResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        let answer = self.take(&extensions, message).await?;
        Ok(Response::new(answer))
    }

    type ReplicateStream = BoxStream<'static, Result<proto::AppendResponse, Status>>;

    async fn replicate(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::ReplicateStream>, Status> {
        let (_, extensions, messages) = request.into_parts();
        let caller = Arc::new((self.clone(), extensions));
        let answers = messages.and_then(move |message| {
            let caller = caller.clone();
            async move { caller.0.take(&caller.1, message).await }
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        let speaker = node_of(message.vote.as_ref());
        self.admit(&extensions, message.target.as_ref(), speaker)?;
        let mut rpc = wire::read_vote_request(&message)?;
        let mandate = self.check_candidate(&rpc.vote, &message.mandate).await?;
        rpc.leadership_transfer_from = self.waived_lease(&rpc.vote).await?;
        let mut response = wire::write_vote_response(&self.raft.vote(rpc).await.map_err(stopped)?);
        // While the request waited for the engine, this voter may have adopted the candidate's term
        // as a challenged leader. The engine then grants the vote, so the answer is withheld.
        self.admit(&extensions, message.target.as_ref(), speaker)?;
        if response.granted {
            self.elections.begin();
            if let Some(mandate) = mandate {
                response.attestation =
                    wire::json(&self.notary.sign(&mandate.message(&self.federation)));
            }
        }
        Ok(Response::new(response))
    }

    async fn attest(
        &self,
        request: Request<proto::AttestRequest>,
    ) -> Result<Response<proto::AttestResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        self.admit(&extensions, message.target.as_ref(), Some(message.from))?;
        let attestation = wire::json(&self.sign_fact(&message).await?);
        Ok(Response::new(proto::AttestResponse { attestation }))
    }

    async fn petition(
        &self,
        request: Request<proto::PetitionRequest>,
    ) -> Result<Response<proto::PetitionResponse>, Status> {
        let (key, state) = ((self.caller)(request.extensions())?, self.state.latest());
        let member = state
            .member_of(&key)
            .filter(|(_, row)| !row.lease.is_revoked());
        let (_, member) =
            member.ok_or_else(|| Status::permission_denied("only members may petition"))?;
        let owner = request
            .get_ref()
            .owner
            .parse()
            .map_err(|_| Status::invalid_argument("no name of an owner"))?;
        self.notary.shunned.petition(&state, &member.owner, owner);
        Ok(Response::new(proto::PetitionResponse {}))
    }

    async fn pre_vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        let speaker = node_of(message.vote.as_ref());
        self.admit(&extensions, message.target.as_ref(), speaker)?;
        let rpc = wire::read_vote_request(&message)?;
        self.check_candidate(&rpc.vote, &message.mandate).await?;
        let is_open = self.waived_lease(&rpc.vote).await?.is_some();
        let asked = rpc.vote;
        let log = rpc.last_log_id;
        let mut response = self.raft.pre_vote(rpc).await.map_err(stopped)?;
        let own = response.vote.leader_id;
        if is_open && asked.leader_id.term > own.term && log >= response.last_log_id {
            response.vote_granted = true;
            if asked.leader_id.node_id != own.node_id {
                self.slow_leader.renewals(Renewals::withdraw);
            }
        }
        Ok(Response::new(wire::write_vote_response(&response)))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<proto::SnapshotPart>>,
    ) -> Result<Response<proto::SnapshotResponse>, Status> {
        let (_, extensions, mut parts) = request.into_parts();
        let late = |_| Status::deadline_exceeded("the snapshot took too long to arrive");
        let first = tokio::time::timeout(RECEIVE_TIMEOUT, parts.message())
            .await
            .map_err(late)??;
        let Some(Part::Header(header)) = first.and_then(|part| part.part) else {
            return Err(Status::invalid_argument(
                "a snapshot starts with its header",
            ));
        };
        let speaker = node_of(header.vote.as_ref());
        self.admit(&extensions, header.target.as_ref(), speaker)?;
        let vote = wire::read_vote(header.vote)?;
        let meta = wire::read_snapshot_meta(header.clone())?;
        self.check_position(&vote, meta.last_log_id).await?;
        self.check_leader(&vote, &header.mandate).await?;
        let bytes = tokio::time::timeout(RECEIVE_TIMEOUT, Self::receive(parts))
            .await
            .map_err(late)??;
        let snapshot = Snapshot {
            meta,
            snapshot: bytes.into(),
        };
        self.check_certificate(&snapshot, &header.certificate)?;
        self.check(&snapshot)?;
        let response = self
            .raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(stopped)?;
        Ok(Response::new(wire::write_snapshot_response(&response)))
    }

    async fn fingerprint(
        &self,
        request: Request<proto::FingerprintRequest>,
    ) -> Result<Response<proto::FingerprintResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        self.admit(&extensions, message.target.as_ref(), Some(message.from))?;
        let applied = self.raft.wait(Some(ANSWERS_WITHIN));
        let applied =
            applied.applied_index_at_least(Some(message.index), "the entry to compare at");
        applied
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        let too_long_ago = || {
            Status::out_of_range(
                "that entry is too long ago: this voter keeps the last states only",
            )
        };
        let signature = self.checkpoints.signature(&self.state, message.index);
        let fingerprint = if message.version == VERSION {
            let fingerprint = self.fingerprints.at(&self.state, message.index);
            fingerprint.ok_or_else(too_long_ago)?.0.to_vec()
        } else {
            Vec::new()
        };
        Ok(Response::new(proto::FingerprintResponse {
            fingerprint,
            signature: signature.ok_or_else(too_long_ago)?.0.to_vec(),
            level: self.level.0,
        }))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::TransferLeaderResponse>, Status> {
        let (_, extensions, message) = request.into_parts();
        let speaker = node_of(message.from.as_ref());
        self.admit(&extensions, message.target.as_ref(), speaker)?;
        let rpc = wire::read_transfer(&message)?;
        if *rpc.from_leader() == self.own_vote().await? {
            self.slow_leader
                .transfer(*rpc.from_leader(), *rpc.to_node_id());
        }
        let answer = self
            .raft
            .handle_transfer_leader(rpc)
            .await
            .map_err(stopped)?;
        answer.map_err(|error| Status::failed_precondition(error.to_string()))?;
        Ok(Response::new(proto::TransferLeaderResponse {}))
    }
}
