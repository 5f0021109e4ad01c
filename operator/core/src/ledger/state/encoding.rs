//! The state as bytes, in snapshots and backups: one byte for the version of the format, then JSON.

use serde::{Deserialize, de::IgnoredAny};

use super::{State, format1};
use crate::level::{AboveLevel, Level};

/// The version this code writes, and the only one there is.
const VERSION: u8 = 1;

/// Why bytes are no state that can be used.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, thiserror::Error)]
pub enum DecodeStateError {
    #[error("the state is empty")]
    Empty,
    #[error("the state has version {0}, this program reads up to {VERSION}; upgrade it")]
    NewerVersion(u8),
    #[error("the state is not readable")]
    Unreadable(#[from] serde_json::Error),
    #[error(transparent)]
    AboveLevel(#[from] AboveLevel),
}

impl State {
    /// This as bytes. Its types have string keys and no fallible serialisers, so there is an error
    /// only if one of them changes.
    pub fn encode(&self) -> Result<Vec<u8>, serde_json::Error> {
        let mut bytes = vec![VERSION];
        serde_json::to_writer(&mut bytes, self)?;
        Ok(bytes)
    }

    /// The state that [`encode`](Self::encode) wrote. `known` is the newest level that this build
    /// knows.
    pub fn decode(bytes: &[u8], known: Level) -> Result<Self, DecodeStateError> {
        #[derive(Deserialize)]
        struct Head {
            #[serde(default)]
            level: Level,
            /// Only format 1 has none.
            timings: Option<IgnoredAny>,
        }
        let body = match bytes.split_first() {
            None => return Err(DecodeStateError::Empty),
            Some((&VERSION, body)) => body,
            Some((&version, _)) => return Err(DecodeStateError::NewerVersion(version)),
        };
        // First its level: the rest may be written as only newer builds can read it.
        let Head { level, timings } = serde_json::from_slice(body)?;
        AboveLevel::check(level, known)?;
        if timings.is_none() {
            return Ok(format1::snapshot(body)?);
        }
        Ok(serde_json::from_slice(body)?)
    }
}
