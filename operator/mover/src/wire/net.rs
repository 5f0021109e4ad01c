//! Bounded dialing, accepting and reading of TCP connections.

use std::{
    io::{self, Read},
    net::{TcpListener, TcpStream, ToSocketAddrs},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// The timeout for a TCP connect, with room for two lost SYN packets.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay after a failed `accept`, so that a lack of file descriptors does not cause a busy
/// loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A non-blocking semaphore with `limit` slots.
pub(crate) struct Slots {
    taken: Arc<AtomicUsize>,
    limit: usize,
}

/// A taken slot, which is free again when dropped.
pub(crate) struct Slot(Arc<AtomicUsize>);

impl Slots {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            taken: Arc::default(),
            limit,
        }
    }

    pub(crate) fn take(&self) -> Option<Slot> {
        let next = |taken| (taken < self.limit).then_some(taken + 1);
        self.taken
            .try_update(Ordering::SeqCst, Ordering::SeqCst, next)
            .ok()?;
        Some(Slot(self.taken.clone()))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

pub(crate) fn dial(address: &str) -> io::Result<TcpStream> {
    let mut outcome = Err(io::Error::other("the name has no address"));
    for address in address.to_socket_addrs()? {
        outcome = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT);
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

/// Handles each connection in a thread, and closes connections beyond `limit`.
pub(crate) fn serve(
    listener: &TcpListener,
    limit: usize,
    handle: impl Fn(TcpStream) + Send + Sync + 'static,
) -> ! {
    let (slots, handle) = (Slots::new(limit), Arc::new(handle));
    loop {
        let accepted = listener.accept().and_then(|(stream, _)| {
            let Some(slot) = slots.take() else {
                return Ok(());
            };
            let handle = handle.clone();
            let work = move || {
                handle(stream);
                drop(slot);
            };
            thread::Builder::new().spawn(work).map(drop)
        });
        if let Err(error) = accepted {
            tracing::warn!(%error, "cannot accept a connection");
            thread::sleep(ACCEPT_PAUSE);
        }
    }
}

/// A reader whose reads all end by one deadline, however slowly the peer sends.
pub(crate) struct DeadlineReader<'a>(pub &'a TcpStream, pub Instant);

impl Read for DeadlineReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.1.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        self.0.set_read_timeout(Some(left))?;
        self.0.read(buffer)
    }
}
