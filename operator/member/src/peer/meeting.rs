//! The streams of shells and tunnels. Both sides dial a voter, which joins their streams, so a host
//! that only dials out can be reached.
//!
//! The streams have a connection of their own, and so delay no heartbeat. Their bytes are TLS
//! between the user's `kubectl` and the host.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, stream, stream::BoxStream};
use hanse_core::id::{Digest, PublicKey};
use parking_lot::Mutex;
use tokio::{
    io::{self, AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf},
    sync::{Semaphore, oneshot},
    time::timeout,
};
use tonic::{Request, Response, Status, Streaming};

use super::{
    Peer, Peers, peer_key,
    proto::federation::{
        Chunk,
        meetings_client::MeetingsClient,
        meetings_server::{Meetings, MeetingsServer},
    },
};

/// How long one side waits for the other side.
const MET_WITHIN: Duration = Duration::from_secs(20);

/// The largest message, and the buffer of each direction.
const CHUNK_BYTES: usize = 64 << 10;

/// The streams that a voter takes at once, of one member and of all members. Each stream buffers up
/// to 1 MiB.
const OF_ONE_MEMBER: usize = 32;
const OF_ALL_MEMBERS: usize = 128;

/// The end of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The operator of the user's cluster.
    Asker,
    /// The operator of the pod's cluster.
    Host,
}

struct Waiting {
    id: Digest,
    side: Side,
    stream: oneshot::Sender<DuplexStream>,
}

/// The sides that wait in this process.
#[derive(Default)]
pub struct Lobby(Mutex<Vec<Waiting>>);

impl Lobby {
    /// A stream to the other side; `None` if that side does not come in time.
    pub(crate) async fn meet(&self, id: Digest, side: Side) -> Option<DuplexStream> {
        let (stream, arrival) = oneshot::channel();
        {
            let mut waiting = self.0.lock();
            waiting.retain(|other| !other.stream.is_closed());
            if let Some(index) = waiting
                .iter()
                .position(|other| other.id == id && other.side != side)
            {
                let (own, others) = io::duplex(CHUNK_BYTES);
                return waiting.remove(index).stream.send(others).ok().map(|()| own);
            }
            waiting.push(Waiting { id, side, stream });
        }
        timeout(MET_WITHIN, arrival).await.ok()?.ok()
    }

    pub fn service(self: &Arc<Self>) -> MeetingsServer<MeetingService> {
        let service = MeetingService {
            lobby: self.clone(),
            of_all: Semaphore::new(OF_ALL_MEMBERS).into(),
            of_each: Mutex::default(),
        };
        MeetingsServer::new(service).max_decoding_message_size(2 * CHUNK_BYTES)
    }
}

pub struct MeetingService {
    lobby: Arc<Lobby>,
    of_all: Arc<Semaphore>,
    of_each: Mutex<BTreeMap<PublicKey, Arc<Semaphore>>>,
}

#[tonic::async_trait]
impl Meetings for MeetingService {
    type MeetStream = BoxStream<'static, Result<Chunk, Status>>;

    async fn meet(
        &self,
        request: Request<Streaming<Chunk>>,
    ) -> Result<Response<Self::MeetStream>, Status> {
        let caller = peer_key(&request)?;
        let of_caller = {
            let mut of_each = self.of_each.lock();
            of_each.retain(|_, slots| Arc::strong_count(slots) > 1);
            of_each
                .entry(caller)
                .or_insert_with(|| Semaphore::new(OF_ONE_MEMBER).into())
                .clone()
        };
        let slots = of_caller
            .try_acquire_owned()
            .ok()
            .zip(self.of_all.clone().try_acquire_owned().ok());
        let slots = slots.ok_or_else(|| {
            Status::resource_exhausted("the voter has too many shells and tunnels")
        })?;
        let mut incoming = request.into_inner();
        let first = timeout(MET_WITHIN, incoming.message())
            .await
            .unwrap_or(Ok(None))?
            .unwrap_or_default();
        let id = first
            .meeting
            .try_into()
            .map_err(|_| Status::invalid_argument("the first message names no meeting"))?;
        let side = if first.is_host {
            Side::Host
        } else {
            Side::Asker
        };
        let other = self.lobby.meet(Digest(id), side).await;
        let (from_other, to_other) = io::split(
            other.ok_or_else(|| Status::deadline_exceeded("the other side has not come"))?,
        );
        tokio::spawn(write_chunks(incoming, to_other));
        let outgoing = read_chunks(from_other).map(move |chunk| {
            let _held = &slots;
            Ok(chunk)
        });
        Ok(Response::new(outgoing.boxed()))
    }
}

/// A stream to the other side, through `voter`.
pub(crate) async fn meet_at(
    peers: &Peers,
    voter: &Peer,
    id: Digest,
    side: Side,
) -> Result<DuplexStream, Status> {
    let (own, piped) = io::duplex(CHUNK_BYTES);
    let (from_own, to_own) = io::split(piped);
    let first = Chunk {
        meeting: id.0.to_vec(),
        is_host: side == Side::Host,
        data: Vec::new(),
    };
    let mut client =
        MeetingsClient::new(peers.bulk_channel(voter)).max_decoding_message_size(2 * CHUNK_BYTES);
    let answer = timeout(
        2 * MET_WITHIN,
        client.meet(stream::iter([first]).chain(read_chunks(from_own))),
    )
    .await;
    let incoming =
        answer.map_err(|_| Status::deadline_exceeded("the voter has not answered"))??;
    tokio::spawn(write_chunks(incoming.into_inner(), to_own));
    Ok(own)
}

fn read_chunks(reader: ReadHalf<DuplexStream>) -> impl Stream<Item = Chunk> + Send + 'static {
    stream::unfold(reader, |mut reader| async move {
        let mut data = Vec::with_capacity(CHUNK_BYTES);
        let length = reader.read_buf(&mut data).await.ok()?;
        (length > 0).then(|| {
            (
                Chunk {
                    data,
                    ..Chunk::default()
                },
                reader,
            )
        })
    })
}

/// A stream that breaks looks like its end. The TLS inside tells the two apart.
async fn write_chunks(mut incoming: Streaming<Chunk>, mut writer: WriteHalf<DuplexStream>) {
    while let Ok(Some(chunk)) = incoming.message().await {
        if writer.write_all(&chunk.data).await.is_err() {
            return;
        }
    }
    _ = writer.shutdown().await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_two_sides_of_one_meeting_are_joined() {
        let lobby = Lobby::default();
        let meet = |id, side| lobby.meet(Digest([id; 32]), side);
        let (first, second, stranger, host) = tokio::join!(
            meet(1, Side::Asker),
            meet(1, Side::Asker),
            meet(2, Side::Host),
            meet(1, Side::Host)
        );
        assert!(second.is_none() && stranger.is_none());
        let (mut asker, mut host) = first.zip(host).unwrap();
        asker.write_u8(7).await.unwrap();
        assert_eq!(host.read_u8().await.unwrap(), 7);
    }
}
