//! Relays a member's stream from a voter that is not the leader to the leader.
//!
//! ```text
//!  member ── up ──► forward ──► leader ── down ──► until_another_leads ──► member
//! ```
//!
//! When the leader is gone, the member's stream stays open, because this voter will learn the next
//! leader, and the member has no better voter to ask. Once another voter leads, the stream ends
//! without a status, and the member at once attaches to this voter again. If no leader is elected
//! in time, the member notices that its heartbeats are not acknowledged, and tries another voter.

use std::sync::Arc;

use futures::{Stream, StreamExt, future, stream};
use hanse_operator_member::{
    peer::proto::federation::{Down, Up, up},
    uplink::Leadership,
};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::{
    batch::BatchedStream,
    session::{BUFFER, DownStream},
};

/// Returns the member's messages as the request stream of a call to the leader. Heartbeats go into
/// the batch instead where possible. The member's stream is still read after that call has ended,
/// until `stop`.
pub(super) fn forward(
    mut up: impl Stream<Item = Up> + Send + Unpin + 'static,
    stream: Arc<BatchedStream>,
    stop: CancellationToken,
) -> ReceiverStream<Up> {
    let (to, forwarded) = mpsc::channel(BUFFER);
    tokio::spawn(async move {
        while let Some(Some(message)) = stop.run_until_cancelled(up.next()).await {
            if let Some(up::Message::Heartbeat(beat)) = &message.message
                && stream.take(*beat)
            {
                continue;
            }
            // If a message is lost here, the member sends it again on its next stream.
            let _ = to.send(message).await;
        }
    });
    ReceiverStream::new(forwarded)
}

/// Waits until this voter knows another leader or term than `before`, or is closed.
pub(super) async fn another_leads(before: Leadership, mut leadership: watch::Receiver<Leadership>) {
    let is_another = |now: &Leadership| now.leader.is_some() && *now != before;
    let _ = leadership.wait_for(is_another).await;
}

/// The messages of the leader of `before`, until its term is over and the next leader is known.
pub(super) fn until_another_leads(
    before: Leadership,
    down: impl Stream<Item = Result<Down, Status>> + Send + 'static,
    leadership: watch::Receiver<Leadership>,
) -> DownStream {
    let told = down.chain(stream::pending()).then(async |message| {
        if message.as_ref().is_err_and(is_gone) {
            future::pending::<()>().await;
        }
        message
    });
    let changed = Box::pin(another_leads(before, leadership));
    told.take_until(changed).boxed()
}

/// Whether a call ended because the leader, or the way to it, is gone, or because it does not lead
/// any more.
fn is_gone(status: &Status) -> bool {
    matches!(status.code(), Code::Unavailable | Code::Unknown)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hanse_core::id::NodeId;
    use tokio::time::timeout;

    use super::*;

    fn led_by(leader: Option<u64>) -> Leadership {
        Leadership {
            leader: leader.map(NodeId),
            ..Leadership::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_stream_of_a_member_outlives_the_leader_and_ends_when_another_one_leads() {
        let (leads, leadership) = watch::channel(led_by(Some(1)));
        let gone = Err(Status::unavailable("connection reset"));
        let told = stream::iter([Ok(Down::default()), gone]);
        let mut down = until_another_leads(led_by(Some(1)), told, leadership);
        assert!(down.next().await.unwrap().is_ok());
        let waits = timeout(Duration::from_mins(1), down.next()).await;
        assert!(waits.is_err());
        leads.send_replace(led_by(None));
        let waits = timeout(Duration::from_mins(1), down.next()).await;
        assert!(waits.is_err());
        leads.send_replace(led_by(Some(2)));
        assert!(down.next().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_of_the_leader_is_told_at_once() {
        let (_leads, leadership) = watch::channel(led_by(Some(1)));
        let refusal = Err(Status::permission_denied("revoked"));
        let told = stream::iter([refusal]);
        let mut down = until_another_leads(led_by(Some(1)), told, leadership);
        let told = down.next().await.unwrap().unwrap_err();
        assert_eq!(told.message(), "revoked");
    }
}
