//! Opens a stream to a voter, and names the cause of a stream's end.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, future::BoxFuture, stream::BoxStream};
use hanse_core::{
    active::Role,
    checkpoint::{CheckpointError, SignedCheckpoint},
    id::{OwnerName, PrivateKey, PublicKey},
    slice::{Known, Slice},
    state::Succession,
    timings::Timings,
};
use sha2::{Digest as _, Sha256};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::{
    feed::{FeedError, voters_of},
    metrics::UplinkMetrics,
};
use crate::{
    cluster::Answers,
    environment::Boot,
    identity::Membership,
    peer::{
        MAX_MESSAGE_BYTES, Peer, Peers,
        proto::federation::{
            Down, Hello, Up, Welcome, down, federation_client::FederationClient, up,
        },
        redirect::named_by,
        revocation::is_revoked,
        succession::offered_by,
    },
    uplink::Leadership,
};

/// Messages buffered for a voter. A full buffer shows that the voter does not read its stream.
const BUFFER: usize = 64;

/// The messages from the voter to the member.
pub(super) type DownStream = BoxStream<'static, Result<Down, Status>>;

/// The voter of this process, if this member votes. A stream to it needs no network.
pub trait LocalVoter: Send + Sync {
    /// Like the remote procedure call `Attach`, without a socket.
    fn attach(&self, up: ReceiverStream<Up>) -> BoxStream<'static, Result<Down, Status>>;

    /// Waits until this voter knows that another one leads than now, or, if it knows none yet, who
    /// does.
    fn another_leads(&self) -> BoxFuture<'static, ()>;

    /// For how long its leader may be silent before this voter stands for election; `None` while it
    /// leads itself.
    fn election_timeout(&self) -> Option<Duration>;

    /// Tells this voter that its own owner votes to expel `owner`.
    fn petition(&self, _owner: OwnerName) {}

    /// The leadership, if this voter leads with a quorum, or hears its leader and may relay to it.
    fn contact(&self) -> Option<Leadership> {
        None
    }

    /// Tells this voter that the leader has just acknowledged a heartbeat that went through this
    /// voter.
    fn renewed(&self, _round_trip: Duration, _timings: Timings) {}

    /// Tells this voter that the leader has just acknowledged a heartbeat that went through another
    /// voter.
    fn renewed_elsewhere(&self, _timings: Timings) {}
}

/// The voter at the other end of a stream.
#[derive(Clone)]
pub(super) enum StreamVoter {
    Own(Arc<dyn LocalVoter>),
    Other(Peer),
}

/// The inputs of the uplink.
pub struct UplinkSettings {
    /// The federation this member belongs to, the ledger that it follows, and voters to try until
    /// the first slice names the current ones.
    pub membership: watch::Receiver<Membership>,
    /// This member's key.
    pub key: PrivateKey,
    /// Connections to other members.
    pub peers: Arc<Peers>,
    /// This member's own voter; `None` until it runs. It is preferred: it knows first who leads
    /// next.
    pub local: watch::Receiver<Option<Arc<dyn LocalVoter>>>,
    /// When the lease of an earlier process on this machine ends.
    pub lease_ends: Option<Instant>,
    /// The clock by which a suspend of the machine is noticed.
    pub boot: Boot,
    /// The last checkpoint of most voters that an earlier process of this member has stored.
    pub checkpoint: Option<SignedCheckpoint>,
    /// Whether this process may be this member's voter. If not, another operator of this member may
    /// be, and is dialled too.
    pub votes: bool,
    /// Whether this operator acts on its cluster.
    pub role: watch::Receiver<Role>,
    /// When this cluster's API server last answered; `None` without one.
    pub answers: Option<Answers>,
    /// The metrics of the uplink.
    pub metrics: UplinkMetrics,
}

/// Why a stream ended, or was not opened.
#[derive(Debug, thiserror::Error)]
pub(super) enum StreamEnd {
    #[error("the voter ended the stream: {0}")]
    Closed(String),
    #[error("no answer within {0:?}")]
    Silent(Duration),
    #[error("the voter sent a message that this version cannot read: {0}")]
    Unreadable(String),
    #[error(transparent)]
    Slice(#[from] FeedError),
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error("the leader does not prove {0}")]
    Unproven(&'static str),
    #[error("no voter to attach to is known")]
    NoVoter,
    #[error("this operator is now {0:?}")]
    Role(Role),
    /// A voter that does not lead ends a stream so, and says nothing more.
    #[error("another member leads now")]
    AnotherLeads,
    #[error("this member's own voter can take the stream now")]
    OwnVoter,
    #[error("the voter refused and names {} to ask instead: {why}", voters.len())]
    Elsewhere { why: String, voters: Vec<Peer> },
    #[error("{why}")]
    Succeeded { why: String, offered: Succession },
    #[error("a voter refused the stream: {0}")]
    Refused(String),
    #[error("a voter refused the stream: {0}")]
    Revoked(String),
}

impl StreamEnd {
    /// Whether the next stream is opened at once, because nothing has failed.
    pub(super) fn is_intended(&self) -> bool {
        matches!(self, Self::Role(_) | Self::AnotherLeads | Self::OwnVoter)
    }

    /// The end of a stream that a voter closed with `status`.
    pub(super) fn of(status: &Status) -> Self {
        let why = format!("{}: {}", status.code(), status.message());
        if let Some(offered) = offered_by(status) {
            return Self::Succeeded { why, offered };
        }
        if is_revoked(status) {
            return Self::Revoked(status.message().to_owned());
        }
        match named_by(status) {
            voters if voters.is_empty() && status.code() == Code::PermissionDenied => {
                Self::Refused(status.message().to_owned())
            }
            voters if voters.is_empty() => Self::Closed(why),
            voters => Self::Elsewhere { why, voters },
        }
    }
}

/// The sending half of an open stream.
pub(super) struct UpStream(mpsc::Sender<Up>);

impl UpStream {
    /// Whether half of the buffer is used, so that messages which can be asked for again should be
    /// dropped.
    pub(super) fn is_crowded(&self) -> bool {
        self.0.capacity() < BUFFER / 2
    }

    /// Sends without waiting. A full buffer ends the stream: the voter does not read it, so the
    /// member attaches again.
    pub(super) fn send(&self, message: up::Message) -> Result<(), StreamEnd> {
        let sent = self.0.try_send(Up {
            message: Some(message),
        });
        sent.map_err(|_| StreamEnd::Closed("it does not read its messages".into()))
    }
}

/// An open stream on which the voter sent Welcome.
pub(super) struct Attached {
    pub(super) up: UpStream,
    pub(super) down: DownStream,
    pub(super) welcome: Welcome,
}

/// Opens a stream to one voter.
pub(super) fn attach(
    settings: &UplinkSettings,
    target: &StreamVoter,
    newest: Option<&Slice>,
    timings: Timings,
    role: Role,
) -> impl Future<Output = Result<Attached, StreamEnd>> + use<> {
    let hello = {
        let membership = settings.membership.borrow();
        Hello {
            federation: membership.federation.0.to_vec(),
            relayed_for: Vec::new(),
            relayed_as: 0,
            standby: role == Role::Standby,
            succession: membership.succession.map_or(0, |it| it.index),
            known: known(newest, membership.succession),
        }
    };
    let peers = settings.peers.clone();
    greet(peers, target.clone(), hello, timings.answer_within())
}

/// Sends Hello and waits for Welcome.
async fn greet(
    peers: Arc<Peers>,
    target: StreamVoter,
    hello: Hello,
    within: Duration,
) -> Result<Attached, StreamEnd> {
    let (up, up_rx) = mpsc::channel(BUFFER);
    let up = UpStream(up);
    up.send(up::Message::Hello(hello))?;
    let opening = connect(&peers, &target, ReceiverStream::new(up_rx));
    let mut down = timeout(within, opening)
        .await
        .map_err(|_| StreamEnd::Silent(within))??;
    let first = timeout(within, down.next())
        .await
        .map_err(|_| StreamEnd::Silent(within))?;
    match first {
        Some(Ok(Down {
            message: Some(down::Message::Welcome(welcome)),
        })) => Ok(Attached { up, down, welcome }),
        Some(Ok(_)) => Err(StreamEnd::Unreadable(
            "the first message is not Welcome".into(),
        )),
        Some(Err(status)) => Err(StreamEnd::of(&status)),
        None => Err(StreamEnd::Closed("it gave no reason".into())),
    }
}

/// The parts of the slice that the leader need not send again. After a recovery of the ledger, a
/// generation may stand for another specification, so no part counts as known.
fn known(newest: Option<&Slice>, succession: Option<Succession>) -> Vec<u8> {
    let newest = newest.filter(|slice| slice.federation.succession == succession);
    let known = newest.map_or_default(Known::of);
    // The types of hanse-core have string keys and no fallible serialisers.
    serde_json::to_vec(&known).unwrap_or_default()
}

async fn connect(
    peers: &Peers,
    target: &StreamVoter,
    up: ReceiverStream<Up>,
) -> Result<DownStream, StreamEnd> {
    let voter = match target {
        StreamVoter::Own(own) => return Ok(own.attach(up)),
        StreamVoter::Other(voter) => voter,
    };
    let response = FederationClient::new(peers.channel(voter))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .attach(up)
        .await
        .map_err(|status| StreamEnd::of(&status))?;
    Ok(response.into_inner().boxed())
}

/// The other voters: from the newest slice or, before the first slice, from the settings; then
/// those that a refusal named.
pub(super) fn voters(
    settings: &UplinkSettings,
    newest: Option<&Slice>,
    named: &[Peer],
) -> Vec<Peer> {
    let own = settings.peers.credentials().ring();
    let mut voters = match newest {
        Some(slice) => voters_of(slice, None),
        None => {
            let known = settings.membership.borrow();
            known.voters.iter().cloned().collect()
        }
    };
    // A known voter may have another address by now.
    let known: BTreeSet<Peer> = voters.iter().cloned().collect();
    let more: BTreeSet<Peer> = settings
        .membership
        .borrow()
        .certified_voters()
        .chain(named.iter().cloned())
        .collect();
    voters.extend(more.difference(&known).cloned());
    voters.retain(|voter| !(settings.votes && own.has(&voter.key)));
    in_turn(&mut voters, &own.newest().public());
    voters
}

/// Sorts `voters` by when the member with the key `own` tries them. The order is as good as random
/// and always the same: voters have about as many members each, and the others share those of one
/// that fails.
fn in_turn(voters: &mut [Peer], own: &PublicKey) {
    voters.sort_by_cached_key(|voter| {
        let place = Sha256::digest([own.0, voter.key.0].concat());
        // If this member's other operator fails, this one is attached elsewhere already.
        (voter.key == *own, place)
    });
}

/// The timings that a voter sent, if they keep their own rules: without that a faulty voter could
/// stop the heartbeats.
pub(super) fn usable(lease_ms: u64, heartbeat_ms: u64) -> Result<Timings, StreamEnd> {
    let timings = Timings {
        lease_ms,
        heartbeat_ms,
    };
    match timings.check() {
        Ok(()) => Ok(timings),
        Err(error) => Err(StreamEnd::Unreadable(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_share_the_voters_and_those_of_one_that_fails() {
        let key = |number: u16| {
            let [high, low] = number.to_be_bytes();
            PublicKey([[high; 16], [low; 16]].concat().try_into().unwrap())
        };
        let voter = |number| Peer {
            address: format!("{number}:7443"),
            key: key(number),
        };
        let mut attached = std::collections::BTreeMap::new();
        for member in 1_000..2_000 {
            let mut voters = [1, 2, 3].map(voter);
            in_turn(&mut voters, &key(member));
            let [first, second, _] = voters.map(|voter| voter.address);
            *attached.entry((first, second)).or_insert(0) += 1;
        }
        // Six orders, and a thousand members.
        assert_eq!(attached.len(), 6);
        assert!(
            attached.values().all(|count| (120..=220).contains(count)),
            "{attached:?}"
        );
    }

    #[test]
    fn the_other_operator_of_a_member_is_tried_last() {
        let voter = |number| Peer {
            address: String::new(),
            key: PublicKey([number; 32]),
        };
        let mut voters = [1, 2, 3].map(voter);
        in_turn(&mut voters, &PublicKey([2; 32]));
        assert_eq!(voters[2].key, PublicKey([2; 32]));
    }
}
