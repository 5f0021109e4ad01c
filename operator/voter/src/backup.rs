//! `hanse-operator backup` and `hanse-operator restore`: save the ledger of a running operator to a
//! file, and restore that file onto an operator's volume.
//!
//! ```text
//!  running operator ── socket of this machine ──► backup ──► standard output
//!  standard input ──► restore ──► volume; then `kubectl hanse recover` goes on with it
//! ```
//!
//! The databases of a running operator are locked, so the operator writes the backup itself. It
//! listens on an abstract Unix socket, because a volume need not support socket files, and no file
//! is left behind. Only processes of the same user get an answer, because a backup contains all
//! data that users wrote, including Secrets.

use std::{
    io,
    os::{linux::net::SocketAddrExt as _, unix::net as std_unix},
    path::Path,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use hanse_core::{backup::Backup, state::Lease};
use hanse_operator_member::{
    environment::{Build, FileSystem},
    identity::Membership,
};
use sha2::{Digest as _, Sha256};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    sync::watch,
    time::{sleep, timeout},
};
use tracing::{info, warn};

use crate::replicate::{
    backup::{self, RESTORED},
    ledger::Ledger,
    volume::Replicas,
};

/// The timeout for reading a backup: enough to write a gigabyte to a slow disk.
const READ_WITHIN: Duration = Duration::from_mins(5);

/// The pause after a failed accept.
const ACCEPT_RETRY: Duration = Duration::from_secs(1);

/// The socket of the operator whose data directory is `data_dir`.
fn address(data_dir: &Path) -> io::Result<std_unix::SocketAddr> {
    let path = data_dir.canonicalize()?;
    let digest = hex::encode(Sha256::digest(path.as_os_str().as_encoded_bytes()));
    std_unix::SocketAddr::from_abstract_name(format!("hanse-operator/{digest}"))
}

/// Whether the process at the other end runs as the same user as this process.
fn is_of_this_user(stream: &UnixStream) -> bool {
    let user = rustix::process::geteuid().as_raw();
    stream.peer_cred().is_ok_and(|other| other.uid() == user)
}

/// Serves a backup of `ledger` to each caller, one caller at a time. Returns only if the socket
/// cannot be opened.
pub async fn serve(data_dir: &Path, ledger: watch::Receiver<Option<Ledger>>) {
    let listening = address(data_dir).and_then(|address| {
        let listener = std_unix::UnixListener::bind_addr(&address)?;
        listener.set_nonblocking(true)?;
        UnixListener::from_std(listener)
    });
    let listener = match listening {
        Ok(listener) => listener,
        Err(error) => return warn!(%error, "online backups are unavailable"),
    };
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) if is_of_this_user(&stream) => stream,
            Ok(_) => continue,
            Err(_) => {
                sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        let open = ledger.borrow().clone();
        match timeout(READ_WITHIN, answer(stream, open)).await {
            Ok(Ok(Some(bytes))) => info!(bytes, "served a ledger backup"),
            Ok(Ok(None)) => {}
            Ok(Err(error)) => warn!(%error, "ledger backup was not read completely"),
            Err(_) => warn!("timed out sending a ledger backup"),
        }
    }
}

/// Writes a backup to `stream`, and returns its size in bytes. Writes nothing and returns `None` if
/// the ledger is not open.
async fn answer(mut stream: UnixStream, ledger: Option<Ledger>) -> io::Result<Option<usize>> {
    let Some(ledger) = ledger else {
        return Ok(None);
    };
    let file = backup::make(&ledger).await?;
    stream.write_all(&file).await?;
    stream.shutdown().await?;
    Ok(Some(file.len()))
}

/// Fetches a backup from the operator that runs with `data_dir`, and checks that the backup is
/// complete and readable.
pub async fn save(data_dir: &Path) -> anyhow::Result<Vec<u8>> {
    let connect = || {
        let stream = std_unix::UnixStream::connect_addr(&address(data_dir)?)?;
        stream.set_nonblocking(true)?;
        UnixStream::from_std(stream)
    };
    let mut stream =
        connect().with_context(|| format!("no operator runs with {}", data_dir.display()))?;
    ensure!(
        is_of_this_user(&stream),
        "the operator runs as another user; use its own"
    );
    let mut file = Vec::new();
    let reading = timeout(READ_WITHIN, stream.read_to_end(&mut file)).await;
    reading.context("the operator did not answer in time")??;
    ensure!(
        !file.is_empty(),
        "this operator has no replica of the ledger; ask that of a voter (kubectl hanse status names them)"
    );
    Backup::read(&file, Build::default().level)?;
    Ok(file)
}

/// Writes the backup from `input` to the volume at `data_dir`, so that the volume's member can
/// recover the ledger from it. Returns the message for the user.
pub fn restore(data_dir: &Path, input: impl io::BufRead) -> anyhow::Result<String> {
    let bytes = Backup::receive(input).context("failed to read the backup from standard input")?;
    let backup = Backup::read(&bytes, Build::default().level)?;
    let Some(membership) = Membership::read(data_dir)? else {
        bail!(
            "{} holds no member; a backup is restored where a member of its federation has its key",
            data_dir.display()
        );
    };
    let (name, entry) = (&membership.name, backup.head.entry);
    ensure!(
        backup.head.federation == membership.federation,
        "the backup is of federation {}, and {name} is in {}",
        backup.head.federation,
        membership.federation
    );
    let row = backup.state.members.get(name);
    ensure!(
        row.is_some_and(|row| !matches!(row.lease, Lease::Revoked { .. })),
        "{name} was no member when the backup was made; restore it in a cluster that was"
    );
    let replicas = Replicas::new(std::sync::Arc::new(FileSystem), data_dir);
    let left = membership.succession.map_or(0, |it| it.index);
    ensure!(
        replicas.newest(left)?.is_none(),
        "{name} has a replica of the ledger, which is newer than any backup: go on with that (kubectl hanse recover {name}), or, if it \
         cannot be opened, delete the directory {} first",
        data_dir.join("ledger").display()
    );
    replicas.forget_restored()?;
    backup::restore(&backup, replicas.of(RESTORED).as_ref())
        .context("failed to write the ledger")?;
    Ok(format!(
        "the ledger up to entry {entry} is on the volume of {name}\nTo go on with it: kubectl hanse recover {name}"
    ))
}
