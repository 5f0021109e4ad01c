//! Frames over an authenticated connection. A frame is the lengths of its header and body as
//! big-endian `u32`, a JSON header and a body of bytes. A frame without a header is a keepalive.

use std::{
    io::{self, BufWriter, Read, Write},
    net::{Shutdown, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, Sender, SyncSender},
    },
    thread,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};

use crate::wire::{
    cipher::{Decrypting, Encrypting},
    handshake::Session,
};

/// The size limit of a header. The largest real header is a failure's reason of a few hundred
/// characters.
const MAX_HEADER_BYTES: usize = 16 << 10;
/// The size limit of a body. A pack has 8 MiB plus one blob. The largest blob is a directory, at
/// about 60 compressed bytes for each of a million entries.
pub(crate) const MAX_BODY_BYTES: usize = 64 << 20;
/// The silence after which a peer counts as dead.
const SILENCE: Duration = Duration::from_secs(10);
/// The interval between keepalives. Five intervals fit into `SILENCE`.
const KEEPALIVE: Duration = Duration::from_secs(2);

type Frame = (Vec<u8>, Vec<u8>);
type Reader = Box<dyn Read + Send>;
type Writer = Box<dyn Write + Send>;

/// A connection with a thread that reads frames and a thread that sends keepalives. Dropping the
/// link ends both threads.
pub(crate) struct Link {
    stream: TcpStream,
    writer: Arc<Mutex<BufWriter<Writer>>>,
    frames: Mutex<Receiver<Result<Frame>>>,
    broken: Arc<AtomicBool>,
    _stops_keepalives: Sender<()>,
}

impl Link {
    /// Without a session the frames are not encrypted.
    pub(crate) fn new(stream: TcpStream, session: Option<Session>) -> Result<Self> {
        stream.set_read_timeout(Some(SILENCE))?;
        stream.set_write_timeout(Some(SILENCE))?;
        let (incoming, outgoing) = (stream.try_clone()?, stream.try_clone()?);
        let (mut reader, writer): (Reader, Writer) = match session {
            Some(Session {
                sending, receiving, ..
            }) => (
                Box::new(Decrypting::new(incoming, receiving)),
                Box::new(Encrypting::new(outgoing, sending)),
            ),
            None => (Box::new(incoming), Box::new(outgoing)),
        };
        let (deliver, frames) = mpsc::sync_channel(0);
        let (stops_keepalives, stop) = mpsc::channel();
        let link = Self {
            writer: Arc::new(Mutex::new(BufWriter::new(writer))),
            frames: Mutex::new(frames),
            broken: Arc::default(),
            _stops_keepalives: stops_keepalives,
            stream,
        };
        let (socket, writer, broken) = (
            link.stream.try_clone()?,
            link.writer.clone(),
            link.broken.clone(),
        );
        thread::Builder::new()
            .spawn(move || read_frames(&mut reader, &socket, &deliver, &broken))?;
        thread::Builder::new().spawn(move || {
            while stop.recv_timeout(KEEPALIVE) == Err(RecvTimeoutError::Timeout)
                && write_frame(&mut *writer.lock(), &[], &[]).is_ok()
            {}
        })?;
        Ok(link)
    }

    pub(crate) fn send(&self, header: &impl Serialize, body: &[Bytes]) -> Result<()> {
        let sent = write_frame(&mut *self.writer.lock(), &serde_json::to_vec(header)?, body);
        if sent.as_ref().is_err_and(anyhow::Error::is::<io::Error>) {
            // The peer would misread any frame after a partial frame.
            _ = self.stream.shutdown(Shutdown::Both);
        }
        sent
    }

    /// Receives the next frame. `patience` is the timeout for a peer that sends only keepalives.
    pub(crate) fn receive<T: DeserializeOwned>(&self, patience: Duration) -> Result<(T, Vec<u8>)> {
        let (header, body) = self
            .frames
            .lock()
            .recv_timeout(patience)
            .context("the peer does not answer")??;
        Ok((serde_json::from_slice(&header)?, body))
    }

    /// Whether the peer is gone.
    pub(crate) fn is_broken(&self) -> bool {
        self.broken.load(Ordering::SeqCst)
    }

    /// Waits for the peer to close: closing first could reset the connection before the peer has
    /// read the last frame.
    pub(crate) fn linger(&self) {
        _ = self.frames.lock().recv_timeout(SILENCE);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        _ = self.stream.shutdown(Shutdown::Both);
    }
}

fn write_frame(writer: &mut impl Write, header: &[u8], body: &[Bytes]) -> Result<()> {
    let size: usize = body.iter().map(Bytes::len).sum();
    ensure!(
        size <= MAX_BODY_BYTES,
        "a file of {size} bytes does not fit into a frame; split the largest directory"
    );
    writer.write_all(&u32::try_from(header.len())?.to_be_bytes())?;
    writer.write_all(&u32::try_from(size)?.to_be_bytes())?;
    writer.write_all(header)?;
    body.iter().try_for_each(|part| writer.write_all(part))?;
    Ok(writer.flush()?)
}

fn read_frames(
    reader: &mut impl Read,
    stream: &TcpStream,
    deliver: &SyncSender<Result<Frame>>,
    broken: &AtomicBool,
) {
    loop {
        match read_frame(reader) {
            Ok((header, _)) if header.is_empty() => {}
            Ok(frame) => {
                if deliver.send(Ok(frame)).is_err() {
                    return;
                }
            }
            Err(error) => {
                broken.store(true, Ordering::SeqCst);
                _ = stream.shutdown(Shutdown::Both);
                _ = deliver.send(Err(error.context("the connection ended or fell silent")));
                return;
            }
        }
    }
}

fn read_frame(stream: &mut impl Read) -> Result<Frame> {
    let mut buffer = |limit: usize| -> Result<Vec<u8>> {
        let mut length = [0; size_of::<u32>()];
        stream.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_be_bytes(length))?;
        ensure!(length <= limit, "a frame of {length} bytes is too large");
        Ok(vec![0; length])
    };
    let (mut header, mut body) = (buffer(MAX_HEADER_BYTES)?, buffer(MAX_BODY_BYTES)?);
    stream.read_exact(&mut header)?;
    stream.read_exact(&mut body)?;
    Ok((header, body))
}
