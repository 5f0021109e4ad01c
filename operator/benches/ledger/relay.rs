//! Takes the place of a voter that relays the streams of its members to the leader. For the leader
//! it is the same: the streams and the heartbeats come over one connection, in the name of a real
//! voter. The members' own connections to that voter are left out, because thousands of them need
//! more processor time than the leader that is measured.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use hanse_operator::peer::{
    MAX_MESSAGE_BYTES, Peer, Peers, TcpNetwork,
    proto::federation::{
        Heartbeat, RelayedHeartbeat, RelayedHeartbeats, federation_client::FederationClient,
    },
};
use parking_lot::Mutex;
use tokio::{
    sync::mpsc,
    task::AbortHandle,
    time::{interval, sleep},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::{federation::Member, light::RETRY};

/// A voter sends the heartbeats that came within this time together.
const COLLECT: Duration = Duration::from_millis(20);

/// How many of these are between two heartbeats of a member, by default half a second.
const TURNS: u64 = 25;

/// The stream numbers up to this value belong to the real voter, which counts from 1. The leader
/// keeps one stream for each voter and number.
const RESERVED_STREAMS: u64 = 1_000;

pub(super) struct Relay {
    pub(super) client: FederationClient<Channel>,
    last: AtomicU64,
    streams: Arc<Mutex<BTreeSet<u64>>>,
    /// The connection is open as long as there is somebody who could use it.
    _peers: Peers,
    heartbeats: AbortHandle,
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.heartbeats.abort();
    }
}

impl Relay {
    /// Relays in the name of `voter`.
    pub(super) fn start(voter: &Member, leader: &Peer) -> Self {
        let credentials = voter.operator.credentials.clone();
        let peers = Peers::new(credentials, Arc::new(TcpNetwork::default()));
        let client = FederationClient::new(peers.channel(leader))
            .max_decoding_message_size(MAX_MESSAGE_BYTES);
        let streams = Arc::<Mutex<BTreeSet<u64>>>::default();
        let beats = (client.clone(), streams.clone());
        let heartbeats = tokio::spawn(async move {
            // A voter opens another call too.
            loop {
                let _ = beat(beats.0.clone(), beats.1.clone()).await;
                sleep(RETRY).await;
            }
        });
        Self {
            client,
            last: AtomicU64::new(RESERVED_STREAMS),
            streams,
            _peers: peers,
            heartbeats: heartbeats.abort_handle(),
        }
    }

    /// The number of a new stream.
    pub(super) fn number(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Sends heartbeats of this stream until what is returned is dropped.
    pub(super) fn beats(&self, stream: u64) -> Beats {
        self.streams.lock().insert(stream);
        Beats(stream, self.streams.clone())
    }
}

pub(super) struct Beats(u64, Arc<Mutex<BTreeSet<u64>>>);

impl Drop for Beats {
    fn drop(&mut self) {
        self.1.lock().remove(&self.0);
    }
}

/// Each stream has its turn, so that they are spread as those of many members are.
async fn beat(
    mut client: FederationClient<Channel>,
    streams: Arc<Mutex<BTreeSet<u64>>>,
) -> Result<()> {
    let (to, batches) = mpsc::channel(1);
    let mut answers = client
        .beat(ReceiverStream::new(batches))
        .await?
        .into_inner();
    let send = async {
        let mut ticks = interval(COLLECT);
        for tick in 0_u64.. {
            ticks.tick().await;
            let beat = Some(Heartbeat {
                number: tick / TURNS,
                unanswered_seconds: 0,
                challenge: 0,
            });
            let streams = streams.lock().clone().into_iter();
            let due = streams.filter(|stream| stream % TURNS == tick % TURNS);
            let heartbeats = due.map(|stream| RelayedHeartbeat {
                stream,
                heartbeat: beat,
            });
            let heartbeats = heartbeats.collect();
            to.send(RelayedHeartbeats { heartbeats }).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        end = send => end,
        end = async { while answers.message().await?.is_some() {} Ok(()) } => end,
    }
}
