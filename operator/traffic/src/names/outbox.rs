//! Sends the replies to a burst of UDP queries with one system call.

use std::net::SocketAddr;

use tokio::net::UdpSocket;

/// The queries that are answered before their replies are sent.
pub(super) const BURST: usize = 32;

/// Replies, each with its client.
#[derive(Default)]
pub(super) struct Outbox(Vec<(Vec<u8>, SocketAddr)>);

impl Outbox {
    pub(super) fn push(&mut self, reply: Vec<u8>, client: SocketAddr) {
        self.0.push((reply, client));
    }

    /// A reply that the kernel refuses is dropped, and the other replies are still sent.
    pub(super) async fn send(&mut self, socket: &UdpSocket) {
        let mut next = 0;
        while let Some((reply, client)) = self.0.get(next) {
            match send_many(socket, &self.0[next..]) {
                0 => {
                    // This call waits for room in the socket's buffer.
                    let _ = socket.send_to(reply, client).await;
                    next += 1;
                }
                sent => next += sent,
            }
        }
        self.0.clear();
    }
}

/// Returns the number of replies before the first reply that was not sent.
#[cfg(target_os = "linux")]
fn send_many(socket: &UdpSocket, replies: &[(Vec<u8>, SocketAddr)]) -> usize {
    use std::io::IoSlice;

    use rustix::net::{MMsgHdr, SendAncillaryBuffer, SendFlags, SocketAddrAny, sendmmsg};

    let mut parts = Vec::with_capacity(replies.len());
    for (reply, client) in replies {
        let (address, control) = (SocketAddrAny::from(*client), SendAncillaryBuffer::default());
        parts.push((address, [IoSlice::new(reply)], control));
    }
    let mut messages: Vec<_> = parts
        .iter_mut()
        .map(|(address, bytes, control)| MMsgHdr::new_with_addr(address, bytes, control))
        .collect();
    sendmmsg(socket, &mut messages, SendFlags::empty()).unwrap_or(0)
}

#[cfg(not(target_os = "linux"))]
fn send_many(_socket: &UdpSocket, _replies: &[(Vec<u8>, SocketAddr)]) -> usize {
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_without_a_port_costs_no_other_client_its_reply() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let client = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let (address, mut outbox) = (client.local_addr().unwrap(), Outbox::default());
        outbox.push(vec![1], address);
        outbox.push(vec![2], SocketAddr::new(address.ip(), 0));
        outbox.push(vec![3], address);
        outbox.send(&server).await;
        for expected in [[1], [3]] {
            let mut reply = [0];
            client.recv(&mut reply).await.unwrap();
            assert_eq!(reply, expected);
        }
    }
}
