//! Copies bytes in both directions.

use std::{future::pending, io, time::Duration};

use socket2::SockRef;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::peer::read_ahead::ReadAhead;

/// Relays until both directions have ended, and returns whether they did. After an error, when
/// `withdrawn` ends, or when this process ends, the pod gets a reset: a clean end would pass off a
/// truncated stream as complete.
pub(super) async fn relay(
    mut pod: TcpStream,
    other: impl AsyncRead + AsyncWrite,
    withdrawn: impl Future<Output = ()>,
) -> bool {
    reset_on_close(&pod, true);
    let (from_pod, to_pod) = pod.split();
    let (from_other, to_other) = tokio::io::split(other);
    let both = async { tokio::try_join!(copy(from_pod, to_other), copy(from_other, to_pod)) };
    let is_complete = tokio::select! {
        result = both => result.is_ok(),
        () = withdrawn => false,
    };
    reset_on_close(&pod, !is_complete);
    is_complete
}

/// The same between two pods of this cluster.
pub(super) async fn relay_locally(pod: TcpStream, mut other: TcpStream) {
    reset_on_close(&other, true);
    let is_complete = relay(pod, &mut other, pending()).await;
    reset_on_close(&other, !is_complete);
}

/// Closes with a TCP reset.
#[expect(
    clippy::needless_pass_by_value,
    reason = "dropping the socket sends the reset"
)]
pub(super) fn reset(socket: TcpStream) {
    reset_on_close(&socket, true);
}

fn reset_on_close(socket: &TcpStream, is_reset: bool) {
    let _ = SockRef::from(socket).set_linger(is_reset.then_some(Duration::ZERO));
}

/// Passes the end of the stream on, so that half-closed connections work.
async fn copy(from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> io::Result<()> {
    let mut from = ReadAhead::new(from);
    loop {
        let bytes = from.fill_buf().await?;
        if bytes.is_empty() {
            return to.shutdown().await;
        }
        to.write_all(bytes).await?;
        to.flush().await?;
        let amount = bytes.len();
        from.consume(amount);
    }
}
