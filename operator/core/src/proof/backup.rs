//! The ledger as one verifiable file, which a running operator writes.
//!
//! The file is a header line of JSON, and the state in the encoding of snapshots. A majority of the
//! voters has signed it, if they answered in time.

use std::{
    collections::BTreeSet,
    io::{self, BufRead, Read as _},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    checkpoint::{Assignments, Checkpoint, CheckpointError, SignedCheckpoint},
    id::{FederationId, MemberName},
    level::Level,
    state::{DecodeStateError, State},
};

/// The version of the file that this build writes and reads.
const VERSION: u64 = 1;

/// The first line of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Head {
    /// The version of this format.
    pub hanse_backup: u64,
    /// The federation it is of.
    pub federation: FederationId,
    /// The last entry of the ledger that is in it.
    pub entry: u64,
    /// The term in which it was made.
    pub term: u64,
    /// How many bytes follow this line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// Their SHA-256, in hexadecimal.
    pub sha256: String,
    /// The voters' checkpoint at that entry; `None` if no majority answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed: Option<SignedCheckpoint>,
}

/// The header field that every version has.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Version {
    hanse_backup: u64,
}

/// Why a file is not a backup that can be used.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("this is no backup of a ledger")]
    NotABackup,
    #[error(
        "the backup has format {0}, this program reads {VERSION}; use the version that made it"
    )]
    UnknownVersion(u64),
    #[error("the backup is damaged or not complete: its content does not match its first line")]
    Damaged,
    #[error("the backup is not readable")]
    Decode(#[from] DecodeStateError),
}

/// Why a backup has no valid signatures of a majority.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsignedError {
    #[error("no majority of the voters answered when this backup was made, so it is unsigned")]
    Unsigned,
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    #[error(
        "the voters signed another ledger than this file has: it was changed after they signed"
    )]
    Changed,
}

impl Head {
    /// The header and the body of a complete file from [`Backup::write`].
    pub fn read(file: &[u8]) -> Result<(Self, &[u8]), BackupError> {
        let end = file.iter().position(|byte| *byte == b'\n');
        let (line, content) = file.split_at(end.ok_or(BackupError::NotABackup)?);
        let content = &content[1..];
        let version = serde_json::from_slice(line).map_err(|_| BackupError::NotABackup)?;
        let Version { hanse_backup } = version;
        if hanse_backup != VERSION {
            return Err(BackupError::UnknownVersion(hanse_backup));
        }
        let head: Self = serde_json::from_slice(line).map_err(|_| BackupError::NotABackup)?;
        if head.sha256 != digest(content) {
            return Err(BackupError::Damaged);
        }
        Ok((head, content))
    }
}

/// The ledger as it was after one entry.
#[derive(Debug)]
pub struct Backup {
    /// The header.
    pub head: Head,
    /// The ledger's state.
    pub state: State,
}

impl Backup {
    /// The file of `state`, made in `term`.
    pub fn write(
        state: &State,
        federation: FederationId,
        term: u64,
        signed: Option<SignedCheckpoint>,
    ) -> Result<Vec<u8>, serde_json::Error> {
        let content = state.encode()?;
        let head = Head {
            hanse_backup: VERSION,
            federation,
            entry: state.index,
            term,
            size: Some(content.len() as u64),
            sha256: digest(&content),
            signed,
        };
        let mut file = serde_json::to_vec(&head)?;
        file.push(b'\n');
        file.extend(content);
        Ok(file)
    }

    /// Reads one backup from `input`, and does not wait for the end of the stream: the output of
    /// `kubectl exec` does not always end.
    pub fn receive(mut input: impl BufRead) -> io::Result<Vec<u8>> {
        let mut file = Vec::new();
        input.read_until(b'\n', &mut file)?;
        let head = serde_json::from_slice(&file).ok();
        let size = head.and_then(|head: Head| head.size);
        input
            .take(size.unwrap_or(u64::MAX))
            .read_to_end(&mut file)?;
        Ok(file)
    }

    /// Reads a file that [`write`](Self::write) has made. `known` is the newest level that this
    /// build knows.
    pub fn read(file: &[u8], known: Level) -> Result<Self, BackupError> {
        let (head, content) = Head::read(file)?;
        let state = State::decode(content, known)?;
        Ok(Self { head, state })
    }

    /// The members that signed this file's history, members and assignments. The keys come from the
    /// file, so this proves integrity and not identity.
    pub fn signers(&self) -> Result<BTreeSet<MemberName>, UnsignedError> {
        let signed = self.head.signed.as_ref().ok_or(UnsignedError::Unsigned)?;
        signed.check(None)?;
        let state = Arc::new(self.state.clone());
        let tree = Assignments::default().of(&state);
        let head = (self.head.federation, self.head.entry);
        let is_of = head == (signed.checkpoint.federation, signed.checkpoint.index);
        if !is_of || Checkpoint::of(&state, &tree).as_ref() != Some(&signed.checkpoint) {
            return Err(UnsignedError::Changed);
        }
        let signers = signed.signers();
        let names = signers.iter().filter_map(|key| state.member_of(key));
        Ok(names.map(|(name, _)| name.clone()).collect())
    }
}

fn digest(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FEDERATION: FederationId = FederationId([7; 16]);

    fn file() -> Vec<u8> {
        let state = State {
            index: 12,
            ..State::default()
        };
        Backup::write(&state, FEDERATION, 3, None).unwrap()
    }

    fn problem(file: &[u8]) -> String {
        Backup::read(file, Level::NEWEST).unwrap_err().to_string()
    }

    #[test]
    fn what_was_written_is_read() {
        let Backup { head, state } = Backup::read(&file(), Level::NEWEST).unwrap();
        assert_eq!(
            (head.federation, head.entry, head.term),
            (FEDERATION, 12, 3)
        );
        assert_eq!(state.index, 12);
    }

    #[test]
    fn what_comes_after_a_backup_is_not_waited_for() {
        let (file, more) = (file(), b"more".as_slice());
        let mut input = file.as_slice().chain(more);
        assert_eq!(Backup::receive(&mut input).unwrap(), file);
        assert_eq!(Backup::receive(&mut input).unwrap(), more);
    }

    #[test]
    fn a_file_that_is_not_whole_is_refused_with_what_is_wrong() {
        let whole = file();
        let mut changed = whole.clone();
        *changed.last_mut().unwrap() ^= 1;
        let cut = &whole[..whole.len() - 1];
        let damaged = BackupError::Damaged.to_string();
        assert_eq!(
            (problem(&changed), problem(cut)),
            (damaged.clone(), damaged)
        );
        for nothing in [&b""[..], b"\n", b"{}\n", b"apiVersion: v1\n", &whole[..20]] {
            assert_eq!(problem(nothing), BackupError::NotABackup.to_string());
        }
        let text = String::from_utf8_lossy(&whole).replacen(":1,", ":2,", 1);
        assert_eq!(
            problem(text.as_bytes()),
            BackupError::UnknownVersion(2).to_string()
        );
    }
}
