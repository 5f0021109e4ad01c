//! A read buffer that exists only while data flows, so that an idle connection costs no memory.
//! rustls alone reads 4 KiB for each system call.

use std::{
    io,
    pin::{Pin, pin},
    sync::atomic::{AtomicUsize, Ordering},
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

const LARGE: usize = 64 * 1024;
const SMALL: usize = 4 * 1024;

/// The most large buffers in the process: 16 MiB. Stalled connections keep their buffers, and
/// further connections get small buffers.
const MAX_LARGE: usize = 256;

static LARGE_IN_USE: AtomicUsize = AtomicUsize::new(0);

struct Buffer {
    bytes: Vec<u8>,
    consumed: usize,
}

impl Buffer {
    fn new() -> Self {
        let take = |count| (count < MAX_LARGE).then_some(count + 1);
        let is_large = LARGE_IN_USE
            .try_update(Ordering::Relaxed, Ordering::Relaxed, take)
            .is_ok();
        Self {
            bytes: Vec::with_capacity(if is_large { LARGE } else { SMALL }),
            consumed: 0,
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if self.bytes.capacity() >= LARGE {
            LARGE_IN_USE.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Buffers the reads of a stream. Writes pass through.
pub struct ReadAhead<S> {
    stream: S,
    buffer: Option<Buffer>,
}

impl<S> ReadAhead<S> {
    pub fn new(stream: S) -> Self {
        Self {
            stream,
            buffer: None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncBufRead for ReadAhead<S> {
    fn poll_fill_buf(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        let this = self.get_mut();
        let mut buffer = this.buffer.take().unwrap_or_else(Buffer::new);
        if buffer.consumed == buffer.bytes.len() {
            buffer.bytes.clear();
            buffer.consumed = 0;
            ready!(pin!(this.stream.read_buf(&mut buffer.bytes)).poll(cx))?;
        }
        let buffer = this.buffer.insert(buffer);
        Poll::Ready(Ok(&buffer.bytes[buffer.consumed..]))
    }

    fn consume(self: Pin<&mut Self>, amount: usize) {
        if let Some(buffer) = &mut self.get_mut().buffer {
            buffer.consumed += amount;
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadAhead<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let available = ready!(self.as_mut().poll_fill_buf(cx))?;
        let amount = available.len().min(target.remaining());
        target.put_slice(&available[..amount]);
        self.consume(amount);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadAhead<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
