//! The voter's side of members' streams: receives heartbeats and commands, sends acknowledgements,
//! outcomes and slices.
//!
//! ```text
//!  Attach ──► is this node the leader? ──yes──► session: concurrent jobs on one stream, such as
//!                        │                          inbound   heartbeat → lessor, acknowledge; reports → standing
//!                        no                         commands  one after the other → ledger → outcome
//!                        ▼                          slices    on every change: what is new for this member
//!                  relay to the leader
//! ```
//!
//! Guarantees: a heartbeat is acknowledged only while this node leads and a quorum answers it. A
//! session ends when the term ends or when its member is revoked. A relay changes nothing and
//! decides nothing: commands are signed by the member. Only voters may relay.

use std::{sync::Arc, time::Duration};

use futures::{
    StreamExt, TryStreamExt,
    future::{BoxFuture, FutureExt as _},
    stream::BoxStream,
};
use hanse_core::{
    active::Role,
    command::SignedCommand,
    election::Renewals,
    id::{NodeId, OwnerName, PublicKey},
    mutation::as_told_by,
    slice::Slice,
    state::Outcome,
    timings::Timings,
};
use hanse_operator_member::{
    peer::{
        MAX_MESSAGE_BYTES, Peer, Peers, peer_key,
        proto::federation::{
            self, Down, Hello, JoinRequest, JoinResponse, RelayedAcknowledgements,
            RelayedHeartbeats, Up, down, federation_client::FederationClient,
            federation_server::Federation, up,
        },
        redirect::ask_instead,
    },
    uplink::{Leadership, LocalVoter, voters_of},
};
use tokio::{
    sync::{mpsc, watch},
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use tracing::{info, warn};

use super::{
    admission::{admitted, follows, may_relay, precheck},
    batch::{self, Batches},
    leader_state::LeaderState,
    relay,
    session::{self, Attaching, BUFFER, DownStream, unavailable},
};
use crate::replicate::ledger::Ledger;

/// How long a member may take to send Hello after it opened a stream.
const HELLO_WITHIN: Duration = Duration::from_secs(5);

/// The streams of the members that are attached to this voter.
pub(super) struct Sessions {
    /// The state shared with the leader's loop.
    pub(super) leader: Arc<LeaderState>,

    /// Connections to the leader.
    pub(super) peers: Arc<Peers>,
    /// The slice of this voter's own member. It lists the current voters even if this replica no
    /// longer receives entries.
    pub(super) slice: watch::Receiver<Option<Arc<Slice>>>,
    /// The heartbeats that this voter relays.
    pub(super) batches: Batches,
}

impl Sessions {
    fn key(&self) -> PublicKey {
        self.ledger().own_key().public()
    }

    fn ledger(&self) -> &Ledger {
        &self.leader.ledger
    }

    /// Serves one member's stream, direct or relayed.
    async fn attach(
        self: Arc<Self>,
        caller: PublicKey,
        mut up: ReceiverStream<Up>,
    ) -> Result<DownStream, Status> {
        let first = timeout(HELLO_WITHIN, up.next()).await;
        let Ok(Some(Up {
            message: Some(up::Message::Hello(hello)),
        })) = first
        else {
            return Err(Status::invalid_argument("the first message must be Hello"));
        };
        let (member, relayed) = self.identify(caller, &hello)?;
        let leadership = *self.ledger().leadership().borrow();
        if leadership.is_self {
            let leader = self.leader.clone();
            return Ok(session::start(
                leader,
                Attaching {
                    key: member,
                    role: role_of(&hello),
                    known: serde_json::from_slice(&hello.known).unwrap_or_default(),
                    relayed: (relayed && hello.relayed_as > 0)
                        .then_some((caller, hello.relayed_as)),
                },
                leadership.term,
                up,
            ));
        }
        if relayed {
            return Err(Status::unavailable(
                "this voter does not lead, and a relayed stream is not relayed again",
            ));
        }
        let relayed = self.relay(member, hello, up).await;
        relayed.map_err(|status| self.elsewhere(status))
    }

    /// The member whose stream this is: the caller, or, if the caller is a relaying voter, the
    /// member named in Hello. Also whether the stream is relayed.
    fn identify(&self, caller: PublicKey, hello: &Hello) -> Result<(PublicKey, bool), Status> {
        if hello.federation != self.ledger().federation().0 {
            return Err(Status::permission_denied(
                "this voter belongs to another federation",
            ));
        }
        let relayed = !hello.relayed_for.is_empty();
        let member = if relayed {
            self.ledger().read(|state| may_relay(state, &caller))?;
            PublicKey(
                hello
                    .relayed_for
                    .as_slice()
                    .try_into()
                    .map_err(|_| bad_key())?,
            )
        } else {
            caller
        };
        // A replica that lags behind may not have the newest member yet, so only the leader checks;
        // a relay leaves the check to it.
        if self.ledger().leadership().borrow().is_self {
            self.ledger().read(|state| {
                admitted(state, &member)?;
                follows(state, hello.succession)
            })?;
        }
        Ok((member, relayed))
    }

    async fn relay(
        &self,
        member: PublicKey,
        hello: Hello,
        up: ReceiverStream<Up>,
    ) -> Result<DownStream, Status> {
        let leadership = self.ledger().leadership();
        let followed = *leadership.borrow();
        let leader = self.peer(followed.leader).ok_or_else(|| {
            Status::unavailable("no leader is known; an election may be going on")
        })?;
        let batch = batch::of_term(&self.batches, &leadership, followed.term, || {
            self.client(&leader)
        });
        let (stream, acknowledged) = batch.add_stream();
        let hello = Hello {
            relayed_for: member.0.to_vec(),
            relayed_as: stream.number,
            ..hello
        };
        let first = futures::stream::iter([Up {
            message: Some(up::Message::Hello(hello)),
        }]);
        let mut client = FederationClient::new(self.peers.relay_channel(&leader))
            .max_decoding_message_size(MAX_MESSAGE_BYTES);
        let stop = CancellationToken::new();
        let ends = stop.clone().drop_guard();
        let attaching = client.attach(relay::forward(first.chain(up), stream.clone(), stop));
        let answer = tokio::select! {
            biased;
            answer = timeout(self.answer_within(), attaching) => answer,
            () = relay::another_leads(followed, leadership.clone()) => {
                return Err(Status::unavailable("another voter leads now"));
            }
        };
        let response = answer.map_err(|_| Status::unavailable("the leader does not answer"))??;
        let down = response.into_inner().inspect(move |_| stream.is_known());
        let acknowledged = acknowledged.map(|it| {
            Ok(Down {
                message: Some(down::Message::Acknowledgement(it)),
            })
        });
        let name = self.leader.name.clone();
        let down =
            futures::stream::select(down, acknowledged).map_ok(move |it| as_told_by(&name, it));
        let down = relay::until_another_leads(followed, down, leadership);
        // Keep reading the member's stream for as long as this response stream exists.
        Ok(down.inspect(move |_| _ = &ends).boxed())
    }

    /// Adds the current voters to `status`, so that the caller can ask them instead. Otherwise a
    /// member that knows only former voters would ask those forever, because their replicas no
    /// longer receive the changes.
    fn elsewhere(&self, status: Status) -> Status {
        let slice = self.slice.borrow().clone();
        let voters = slice.map(|slice| voters_of(&slice, Some(&self.key())));
        ask_instead(status, voters.unwrap_or_default())
    }

    /// Forwards a newcomer's request to join to the leader.
    async fn relay_join(&self, request: JoinRequest) -> Result<Response<JoinResponse>, Status> {
        let leader = self
            .leader()
            .ok_or_else(|| Status::unavailable("no leader is known; try again"))?;
        let answer = timeout(self.answer_within(), self.client(&leader).join(request)).await;
        answer.map_err(|_| Status::unavailable("the leader does not answer; try again"))?
    }

    /// How long the leader may take to answer a relay.
    fn answer_within(&self) -> Duration {
        self.ledger().read(|state| state.timings.answer_within())
    }

    /// The leader's address and key, if the leader is another node.
    fn leader(&self) -> Option<Peer> {
        let leader = self.ledger().leadership().borrow().leader;
        self.peer(leader)
    }

    /// The address and key of a voter, unless it is this voter.
    fn peer(&self, node: Option<NodeId>) -> Option<Peer> {
        self.ledger().read(|state| {
            let (_, member) = state.member_at(node?)?;
            let address = member.seat.as_ref()?.address.clone();
            (member.key != self.key() && !address.is_empty()).then_some(Peer {
                address,
                key: member.key,
            })
        })
    }

    fn client(&self, peer: &Peer) -> FederationClient<tonic::transport::Channel> {
        FederationClient::new(self.peers.channel(peer)).max_decoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Decides about a newcomer's admission, on the leader.
    async fn admit(&self, signed: SignedCommand) -> Result<Outcome, Status> {
        let ledger = self.ledger();
        let check = || ledger.read(|state| precheck(state, &ledger.federation(), &signed));
        if check().is_err() {
            // A leader that has just begun may not have applied the invitation yet, and a deposed
            // leader may never get it.
            let confirmed = ledger.confirm_leadership().await;
            confirmed.map_err(|error| unavailable(&error))?;
        }
        if let Err(rejection) = check() {
            warn!(key = signed.issuer.short(), reason = %rejection, "rejected a newcomer");
            return Ok(Outcome::Rejected { rejection });
        }
        let key = signed.issuer.short();
        let outcome = self
            .ledger()
            .propose(signed)
            .await
            .map_err(|error| unavailable(&error))?;
        match &outcome {
            Outcome::Accepted { .. } => info!(key, "admitted a newcomer"),
            Outcome::Rejected { rejection } => {
                warn!(key, reason = %rejection, "rejected a newcomer");
            }
        }
        Ok(outcome)
    }

    fn voters(&self) -> Vec<federation::Peer> {
        self.ledger().read(|state| {
            let seats = state
                .voters
                .iter()
                .filter_map(|node| state.member_at(*node));
            let peer = |member: &hanse_core::state::Member| {
                let address = member.seat.as_ref()?.address.clone();
                (!address.is_empty()).then(|| federation::Peer {
                    address,
                    key: member.key.0.to_vec(),
                })
            };
            seats.filter_map(|(_, member)| peer(member)).collect()
        })
    }
}

fn role_of(hello: &Hello) -> Role {
    if hello.standby {
        Role::Standby
    } else {
        Role::Active
    }
}

fn bad_key() -> Status {
    Status::invalid_argument("a key must be 32 bytes")
}

/// The gRPC service in front of the sessions.
#[derive(Clone)]
pub(super) struct FederationService(pub Arc<Sessions>);

#[tonic::async_trait]
impl Federation for FederationService {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let request = request.into_inner();
        let signed: SignedCommand = serde_json::from_slice(&request.command).map_err(|error| {
            Status::invalid_argument(format!("the command is not readable: {error}"))
        })?;
        if self.0.ledger().leadership().borrow().is_self {
            let outcome = serde_json::to_vec(&self.0.admit(signed).await?).unwrap_or_default();
            let succession = self.0.ledger().read(|state| state.succession);
            let succession = succession.and_then(|it| serde_json::to_vec(&it).ok());
            return Ok(Response::new(JoinResponse {
                outcome,
                voters: self.0.voters(),
                succession: succession.unwrap_or_default(),
            }));
        }
        let relayed = self.0.relay_join(request).await;
        relayed.map_err(|status| self.0.elsewhere(status))
    }

    type BeatStream = BoxStream<'static, Result<RelayedAcknowledgements, Status>>;

    async fn beat(
        &self,
        request: Request<Streaming<RelayedHeartbeats>>,
    ) -> Result<Response<Self::BeatStream>, Status> {
        let relay = peer_key(&request)?;
        self.0.ledger().read(|state| may_relay(state, &relay))?;
        let leader = self.0.leader.clone();
        let batches = request.into_inner();
        let answers = batches.map_ok(move |batch| leader.renew_all(relay, batch));
        Ok(Response::new(answers.boxed()))
    }

    type AttachStream = DownStream;

    async fn attach(
        &self,
        request: Request<Streaming<Up>>,
    ) -> Result<Response<DownStream>, Status> {
        let caller = peer_key(&request)?;
        let up = received(request.into_inner());
        Ok(Response::new(self.0.clone().attach(caller, up).await?))
    }
}

/// Connects a voter's own member to the voter, inside the process.
pub(super) struct OwnVoter(pub Arc<Sessions>);

impl LocalVoter for OwnVoter {
    fn petition(&self, owner: OwnerName) {
        self.0.ledger().petition(owner);
    }

    fn another_leads(&self) -> BoxFuture<'static, ()> {
        let leadership = self.0.ledger().leadership();
        let followed = *leadership.borrow();
        relay::another_leads(followed, leadership).boxed()
    }

    fn contact(&self) -> Option<Leadership> {
        // The leader would refuse the stream of a replica that has no vote yet.
        let key = self.0.key();
        self.0.ledger().read(|state| may_relay(state, &key)).ok()?;
        self.0.ledger().contact()
    }

    fn renewed(&self, round_trip: Duration, timings: Timings) {
        let ledger = self.0.ledger();
        ledger.renewals(|renewals, now| renewals.renewed(now.saturating_sub(round_trip), timings));
    }

    fn renewed_elsewhere(&self, timings: Timings) {
        let ledger = self.0.ledger();
        ledger.renewals(|renewals, _| renewals.renewed_elsewhere(timings));
    }

    fn election_timeout(&self) -> Option<Duration> {
        let ledger = self.0.ledger();
        let leads = ledger.leadership().borrow().is_self;
        (!leads).then(|| ledger.election_timeout())
    }

    fn attach(&self, up: ReceiverStream<Up>) -> DownStream {
        self.0.ledger().renewals(Renewals::asked);
        let sessions = self.0.clone();
        let caller = sessions.key();
        let opened = async move { sessions.attach(caller, up).await };
        let flattened = futures::stream::once(opened).flat_map(|opened| match opened {
            Ok(down) => down,
            Err(status) => futures::stream::once(futures::future::ready(Err(status))).boxed(),
        });
        flattened.boxed()
    }
}

/// A member's messages as they arrive. A broken stream ends without an error: the member opens
/// another.
fn received(mut stream: Streaming<Up>) -> ReceiverStream<Up> {
    let (sender, receiver) = mpsc::channel(BUFFER);
    tokio::spawn(async move {
        loop {
            // A refused caller may keep its side open, and the stream stays in memory as long as
            // this task runs.
            let message = tokio::select! {
                () = sender.closed() => return,
                message = stream.message() => message,
            };
            let Ok(Some(up)) = message else { return };
            if sender.send(up).await.is_err() {
                return;
            }
        }
    });
    ReceiverStream::new(receiver)
}
