//! The follower's side of a transfer: it requests a copy and serves its repository to the primary.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use rustic_core::{FileType, Id};

use crate::{
    Paths,
    base::{
        gaps::Gaps,
        identity::Position,
        orders,
        pace::Costs,
        problem::{self, Cause},
    },
    follower::overwrite::{self, Offer},
    store::{
        Store,
        backend::Files,
        local::{Local, id_of},
        state::{Delivery, Received, Round},
    },
    wire::{
        handshake,
        link::Link,
        net,
        protocol::{Call, Reply, Request},
    },
};

/// The timeout for the offer, which follows the handshake at once.
const OFFER_PATIENCE: Duration = Duration::from_secs(10);
/// The timeout for the next call of a primary that still sends keepalives. The primary may read two
/// terabytes at 100 MB/s and find no change.
pub(crate) const CALL_PATIENCE: Duration = Duration::from_hours(6);

/// The price of a follower's copies.
#[derive(Default)]
pub(crate) struct Meter {
    /// The bytes that this process has exchanged with primaries.
    pub(crate) transferred: u64,
    pub(crate) costs: Costs,
}

pub(crate) fn transfer(
    store: &Store,
    source: &str,
    paths: &Paths,
    is_last: bool,
    round: Option<&Round>,
    meter: &mut Meter,
) -> Result<Delivery> {
    let secret = handshake::read_secret(&paths.secret_file)?;
    let stream = net::dial(source)
        .with_context(|| source.to_owned())
        .context(Cause::Unreachable)?;
    let session = handshake::as_follower(&stream, &secret)?;
    let link = Link::new(stream, session).context(Cause::Interrupted)?;
    let (dataset, offered) = match link.receive(OFFER_PATIENCE).context(Cause::Interrupted)?.0 {
        Call::Offer { dataset, position } => (dataset, position),
        Call::Failed(sent) => return Err(sent.into_error().context(Cause::PrimaryFailed)),
        Call::List { .. } | Call::Read { .. } | Call::Write { .. } | Call::Complete { .. } => {
            return Err(out_of_turn());
        }
    };
    let state = store.state();
    let discard = orders::unused_discard(paths, state.discarded);
    let offer = Offer {
        has_history: offered.is_some(),
        position: &offered.clone().unwrap_or_else(|| Position::start(dataset)),
    };
    match discard {
        None => overwrite::check(&paths.volumes, offer)?,
        Some(epoch) if orders::saves(paths, epoch) => {
            overwrite::check_rejoin(&paths.volumes, offer, orders::replaced(paths))?;
        }
        Some(_) => {}
    }
    // A primary without markers may have missed writes through `mmap`, so the first copy after its
    // upgrade reads every file.
    let held = state.arriving.map(|copy| copy.identity).or(state.identity);
    let is_upgraded = offered.is_some() && held.is_some_and(|held| held.position.number() == 0);
    let parent = state.incomplete.or(state.pending).or(state.good);
    let parent = parent.filter(|_| !state.repaired && !is_upgraded && discard.is_none());
    let request = Request {
        key: store.repository()?.key(),
        parent: parent.map(|copy| copy.snapshot),
        is_last,
        keeps_gaps: true,
        round: round.map(|round| round.id),
    };
    let as_of = round.map_or_else(SystemTime::now, |round| round.as_of);
    link.send(&request, &[]).context(Cause::Interrupted)?;
    let (snapshot, position, gaps) = serve(&link, &store.files, meter)?;
    Ok(Delivery {
        copy: Received {
            dataset,
            snapshot,
            as_of,
        },
        position,
        gaps,
        discard,
    })
}

/// Answers calls until the primary names the complete snapshot, its position and its gaps.
fn serve(link: &Link, files: &Local, meter: &mut Meter) -> Result<(Id, Option<Position>, Gaps)> {
    loop {
        let (call, body) = link.receive(CALL_PATIENCE).context(Cause::Interrupted)?;
        meter.transferred += body.len() as u64;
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
            Call::Complete {
                snapshot,
                position,
                spent,
            } => {
                meter.costs.note(Instant::now(), spent);
                let gaps = match position {
                    Some(_) => serde_json::from_slice(&body).context(Cause::Invalid)?,
                    None => Gaps::default(),
                };
                return Ok((snapshot, position, gaps));
            }
            Call::Failed(sent) => return Err(sent.into_error().context(Cause::PrimaryFailed)),
            Call::Offer { .. } => return Err(out_of_turn()),
        };
        let (reply, body): (Reply, _) = match answer {
            Ok(body) => (Ok(()), Bytes::from(body)),
            Err(error) => (Err(problem::message(&error)), Bytes::new()),
        };
        meter.transferred += body.len() as u64;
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
