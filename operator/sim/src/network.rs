//! The simulated network, for operators.
//!
//! ```text
//!  operator ── dial, listen ──► network card ──► sockets of turmoil, which work in its own runtimes only
//!      ▲                                              ▲
//!      └───────── a pipe for each connection ─────────┘
//! ```
//!
//! When a process is killed, its connections say nothing to the other side, as when a machine is
//! gone. Whatever a library drops then, in an order that depends on what else this process of the
//! simulator has run, sends no message.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt as _};
use hanse_operator::peer::{BoxedStream, Listener, Network};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf},
    sync::{mpsc, oneshot},
};
use turmoil::net::{TcpListener, TcpStream};

use crate::disk::{ProcessId, SimulatedDisk};

/// The port of every member for its peers.
pub const PEER_PORT: u16 = 7443;

/// The most that is read of a connection at once: more than what is written at once, a record of
/// TLS.
const BUFFER: usize = 32 * 1024;

/// The connections that a machine keeps until its process accepts them.
const BACKLOG: usize = 128;

type Job = BoxFuture<'static, ()>;

/// The connection of a machine to the network, which outlasts its processes. Clones share that
/// connection.
#[derive(Clone, Default)]
pub struct NetworkCard(Arc<Mutex<Option<mpsc::UnboundedSender<Job>>>>);

impl NetworkCard {
    /// The future that turmoil runs for the machine from power on to power off.
    pub fn software(&self) -> impl Future<Output = turmoil::Result> + use<> {
        let (jobs, mut wanted) = mpsc::unbounded_channel::<Job>();
        *self.0.lock() = Some(jobs);
        async move {
            while let Some(job) = wanted.recv().await {
                tokio::spawn(job);
            }
            Ok(())
        }
    }

    /// Does `work` where sockets are, until nobody waits for it any more.
    async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = io::Result<T>> + Send + 'static,
    ) -> io::Result<T> {
        let (mut answer, answered) = oneshot::channel();
        let job = async move {
            let done = tokio::select! {
                biased;
                done = work => done,
                () = answer.closed() => return,
            };
            // The caller may have stopped waiting just now.
            let _ = answer.send(done);
        };
        let jobs = self.0.lock().clone();
        let sent = jobs.map(|jobs| jobs.send(job.boxed()));
        if !matches!(sent, Some(Ok(()))) {
            return Err(io::ErrorKind::NetworkDown.into());
        }
        answered.await.map_err(|_| io::ErrorKind::NetworkDown)?
    }
}

/// Opens the connections of one process.
#[derive(Clone)]
pub struct SimulatedNetwork {
    card: NetworkCard,
    /// The disk of its machine, which knows whether the process lives.
    disk: SimulatedDisk,
    process: ProcessId,
}

impl SimulatedNetwork {
    /// The network for the process that now runs on the machine with this card and this disk.
    #[must_use]
    pub fn of_process(card: NetworkCard, disk: SimulatedDisk) -> Self {
        let process = disk.process();
        Self {
            card,
            disk,
            process,
        }
    }

    /// The end of `stream` for the process. To be called where sockets are.
    fn connection(&self, stream: TcpStream) -> BoxedStream {
        let (to_network, sent) = mpsc::unbounded_channel();
        let (to_process, received) = mpsc::unbounded_channel();
        let socket = Socket {
            stream: Some(stream),
            network: self.clone(),
        };
        tokio::spawn(async move {
            // A connection that breaks ends at both sides, and neither learns why.
            let _ = carry(socket, sent, to_process).await;
        });
        Box::new(Pipe {
            received,
            rest: Bytes::new(),
            to_network: Some(to_network),
        })
    }

    /// Accepts connections until the process has dropped its listener.
    async fn accept(self, listener: TcpListener, accepted: mpsc::Sender<(BoxedStream, String)>) {
        loop {
            let next = tokio::select! {
                biased;
                () = accepted.closed() => return,
                next = listener.accept() => next,
            };
            let Ok((stream, from)) = next else {
                return;
            };
            let next = (self.connection(stream), from.to_string());
            if accepted.send(next).await.is_err() {
                return;
            }
        }
    }
}

impl Network for SimulatedNetwork {
    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        let (network, address) = (self.clone(), address.to_owned());
        let listening = self.card.run(async move {
            let listener = TcpListener::bind(address).await?;
            let address = listener.local_addr()?.to_string();
            let (accepted, waiting) = mpsc::channel(BACKLOG);
            tokio::spawn(network.accept(listener, accepted));
            let listener: Box<dyn Listener> = Box::new(Accepting { waiting, address });
            Ok(listener)
        });
        listening.boxed()
    }

    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<BoxedStream>> {
        let (network, address) = (self.clone(), address.to_owned());
        let dialled = self.card.run(async move {
            let stream = TcpStream::connect(address).await?;
            Ok(network.connection(stream))
        });
        dialled.boxed()
    }
}

/// Carries what a process sends and receives until both sides have ended, or the process has
/// dropped its end.
async fn carry(
    socket: Socket,
    mut sent: mpsc::UnboundedReceiver<Bytes>,
    to_process: mpsc::UnboundedSender<Bytes>,
) -> io::Result<()> {
    let (mut read, mut write) = tokio::io::split(socket);
    let sending = async {
        while let Some(bytes) = sent.recv().await {
            write.write_all(&bytes).await?;
        }
        write.shutdown().await
    };
    let receiving = async {
        let mut buffer = vec![0; BUFFER];
        loop {
            let length = read.read(&mut buffer).await?;
            let bytes = Bytes::copy_from_slice(&buffer[..length]);
            if to_process.send(bytes).is_err() || length == 0 {
                return Ok(());
            }
        }
    };
    tokio::select! {
        biased;
        done = async { tokio::try_join!(sending, receiving) } => done.map(drop),
        () = to_process.closed() => Ok(()),
    }
}

/// A process's end of a connection. The bytes of one write arrive together, however many they are,
/// because the lengths of TLS messages vary from run to run.
struct Pipe {
    received: mpsc::UnboundedReceiver<Bytes>,
    /// The bytes that were received and not read yet.
    rest: Bytes,
    /// There until this side has ended.
    to_network: Option<mpsc::UnboundedSender<Bytes>>,
}

impl AsyncRead for Pipe {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.rest.is_empty() {
            // Nothing more comes after the end, nor once the connection is broken.
            self.rest = ready!(self.received.poll_recv(context)).unwrap_or_default();
        }
        let length = self.rest.len().min(buffer.remaining());
        buffer.put_slice(&self.rest.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let sent = { self.to_network.as_ref() }.map(|it| it.send(Bytes::copy_from_slice(bytes)));
        Poll::Ready(match sent {
            Some(Ok(())) => Ok(bytes.len()),
            _ => Err(io::ErrorKind::BrokenPipe.into()),
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.to_network = None;
        Poll::Ready(Ok(()))
    }
}

struct Accepting {
    waiting: mpsc::Receiver<(BoxedStream, String)>,
    address: String,
}

impl Listener for Accepting {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxedStream, String)>> {
        let next = self.waiting.recv();
        next.map(|next| next.ok_or_else(|| io::ErrorKind::NetworkDown.into()))
            .boxed()
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.address.clone())
    }
}

/// A socket that closes only while its process lives.
struct Socket {
    /// There until it is dropped.
    stream: Option<TcpStream>,
    network: SimulatedNetwork,
}

impl Socket {
    fn stream(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        let stream = self.stream.as_mut().map(Pin::new);
        stream.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let SimulatedNetwork { disk, process, .. } = &self.network;
        if disk.process() != *process {
            std::mem::forget(self.stream.take());
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(context)
    }
}
