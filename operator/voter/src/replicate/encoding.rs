//! The format of the log on disk: one byte for the version, then a message of `raft.proto`.
//! hanse-core defines the format of the state. The consensus engine's types are never written to
//! disk, so that an upgraded engine can read existing files.

use hanse_operator_member::peer::proto::raft as proto;

use super::{
    engine::{Entry, LogId, SnapshotMeta, Vote},
    wire::{self, WireError},
};

/// The version this code writes. It reads this version and any older ones.
const VERSION: u8 = 1;

/// Why bytes on disk cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("the record is empty")]
    Empty,
    #[error("the record has version {0}, this operator reads up to {VERSION}; upgrade it")]
    NewerVersion(u8),
    #[error("the record is damaged")]
    Damaged(#[source] prost::DecodeError),
    #[error("the record is inconsistent")]
    Inconsistent(#[source] WireError),
}

impl From<DecodeError> for std::io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(std::io::ErrorKind::InvalidData, error)
    }
}

fn versioned(message: &impl prost::Message) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(1 + message.encoded_len());
    bytes.push(VERSION);
    message.encode_raw(&mut bytes);
    bytes
}

fn body(bytes: &[u8]) -> Result<&[u8], DecodeError> {
    match bytes.split_first() {
        None => Err(DecodeError::Empty),
        Some((&VERSION, body)) => Ok(body),
        Some((&version, _)) => Err(DecodeError::NewerVersion(version)),
    }
}

fn message<M: prost::Message + Default>(bytes: &[u8]) -> Result<M, DecodeError> {
    M::decode(body(bytes)?).map_err(DecodeError::Damaged)
}

pub(super) fn encode_entry(entry: &Entry) -> Vec<u8> {
    versioned(&wire::write_entry(entry))
}

pub(super) fn decode_entry(bytes: &[u8]) -> Result<Entry, DecodeError> {
    wire::read_entry(message(bytes)?).map_err(DecodeError::Inconsistent)
}

/// Encodes a batch of already encoded entries that are written together, with the committed
/// position.
pub(super) fn encode_batch<'a>(
    committed: Option<&LogId>,
    entries: impl Iterator<Item = &'a [u8]>,
) -> Vec<u8> {
    versioned(&proto::Batch {
        committed: committed.map(wire::write_log_id),
        entries: entries.map(<[u8]>::to_vec).collect(),
    })
}

pub(super) fn decode_batch(bytes: &[u8]) -> Result<(Option<LogId>, Vec<Vec<u8>>), DecodeError> {
    let proto::Batch { committed, entries } = message(bytes)?;
    let committed = committed.map(wire::read_log_id).transpose();
    Ok((committed.map_err(DecodeError::Inconsistent)?, entries))
}

pub(super) fn encode_vote(vote: &Vote) -> Vec<u8> {
    versioned(&wire::write_vote(vote))
}

pub(super) fn decode_vote(bytes: &[u8]) -> Result<Vote, DecodeError> {
    wire::read_vote(Some(message(bytes)?)).map_err(DecodeError::Inconsistent)
}

pub(super) fn encode_log_id(id: &LogId) -> Vec<u8> {
    versioned(&wire::write_log_id(id))
}

pub(super) fn decode_log_id(bytes: &[u8]) -> Result<LogId, DecodeError> {
    wire::read_log_id(message(bytes)?).map_err(DecodeError::Inconsistent)
}

pub(super) fn encode_snapshot_meta(meta: &SnapshotMeta) -> Vec<u8> {
    versioned(&wire::write_snapshot_header(None, None, meta))
}

pub(super) fn decode_snapshot_meta(bytes: &[u8]) -> Result<SnapshotMeta, DecodeError> {
    let header: proto::SnapshotHeader = message(bytes)?;
    wire::read_snapshot_meta(header).map_err(DecodeError::Inconsistent)
}

#[cfg(test)]
mod tests;
