//! The follower's side of a transfer: it requests a copy and serves its repository to the primary.

use std::{
    path::Path,
    time::{Duration, SystemTime},
};

use anyhow::{Context, Result, anyhow, ensure};
use bytes::Bytes;
use rustic_core::{FileType, Id};

use crate::{
    backend::Files,
    handshake,
    link::Link,
    local::{Local, id_of},
    net,
    problem::{self, Cause},
    protocol::{Call, Reply, Request},
    state::Received,
    store::Store,
};

/// The wait for the offer, which follows the handshake at once.
const OFFER_PATIENCE: Duration = Duration::from_secs(10);
/// The wait for a living primary's next call: it may read two terabytes at 100 MB/s and find no change.
const CALL_PATIENCE: Duration = Duration::from_hours(6);

pub(crate) fn transfer(store: &Store, source: &str, secret_file: &Path) -> Result<Received> {
    let secret = handshake::read_secret(secret_file)?;
    let stream = net::dial(source)
        .with_context(|| source.to_owned())
        .context(Cause::Unreachable)?;
    handshake::as_follower(&stream, &secret)?;
    let link = Link::new(stream).context(Cause::Interrupted)?;
    let dataset = match link.receive(OFFER_PATIENCE).context(Cause::Interrupted)?.0 {
        Call::Offer { dataset } => dataset,
        Call::Failed { reason } => return Err(anyhow!(reason).context(Cause::PrimaryFailed)),
        Call::List { .. } | Call::Read { .. } | Call::Write { .. } | Call::Complete { .. } => {
            return Err(out_of_turn());
        }
    };
    let state = store.state();
    ensure!(
        state.dataset.is_none_or(|own| own == dataset),
        Cause::OtherDataset
    );
    let repository = store.repository()?;
    let parent = state
        .pending
        .or(state.good)
        .filter(|_| !state.repaired)
        .map(|copy| copy.snapshot);
    let as_of = SystemTime::now();
    link.send(
        &Request {
            key: repository.key(),
            parent,
        },
        &[],
    )
    .context(Cause::Interrupted)?;
    Ok(Received {
        dataset,
        snapshot: serve(&link, &store.files)?,
        as_of,
    })
}

/// Answers calls until the primary names the complete snapshot.
fn serve(link: &Link, files: &Local) -> Result<Id> {
    loop {
        let (call, body) = link.receive(CALL_PATIENCE).context(Cause::Interrupted)?;
        let answer = match call {
            Call::List { kind } => Ok(serde_json::to_vec(
                &files.list(kind).map_err(problem::of_store)?,
            )?),
            Call::Read { kind, id, range } => {
                let content = files.read(kind, &id, range);
                if kind == FileType::Index
                    && content
                        .as_ref()
                        .is_ok_and(|content| range.is_none() && id_of(content) != id)
                {
                    return Err(anyhow!("the index file {id} does not match its id")
                        .context(Cause::Damaged));
                }
                content
            }
            Call::Write { kind, id } => {
                write(files, kind, id, body)?;
                Ok(Vec::new())
            }
            Call::Complete { snapshot } => return Ok(snapshot),
            Call::Failed { reason } => return Err(anyhow!(reason).context(Cause::PrimaryFailed)),
            Call::Offer { .. } => return Err(out_of_turn()),
        };
        let (reply, body): (Reply, _) = match answer {
            Ok(body) => (Ok(()), Bytes::from(body)),
            Err(error) => (Err(problem::message(&error)), Bytes::new()),
        };
        link.send(&reply, &[body]).context(Cause::Interrupted)?;
    }
}

fn write(files: &Local, kind: FileType, id: Id, content: Vec<u8>) -> Result<()> {
    if matches!(kind, FileType::Config | FileType::Key) {
        return Err(
            anyhow!("the primary tried to write a key or the config").context(Cause::Invalid)
        );
    }
    if id_of(&content) != id {
        return Err(anyhow!("the file {id} arrived with other content").context(Cause::Interrupted));
    }
    files
        .write(kind, &id, &[content.into()])
        .map_err(problem::of_store)
}

fn out_of_turn() -> anyhow::Error {
    anyhow!("the primary sent a message out of turn").context(Cause::Invalid)
}
