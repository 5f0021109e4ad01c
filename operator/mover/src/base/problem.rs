//! The causes of a failed copy, each with its remedy.

use std::{fmt, io, panic};

use anyhow::{Result, anyhow};
use rustic_core::RusticError;
use serde::{Deserialize, Serialize};

/// The maximum length of a problem's message, which ends up in a condition of a Kubernetes object.
const MAX_MESSAGE_CHARS: usize = 300;

/// The cause of a failed copy. An error carries it as context: `error.downcast_ref::<Cause>()`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Unreachable,
    NoSecret,
    WrongSecret,
    OtherDataset,
    Interrupted,
    PrimaryFailed,
    Invalid,
    Damaged,
    StoreFull,
    StoreFailed,
    VolumeFull,
    VolumeFailed,
}

impl fmt::Display for Cause {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Unreachable => "the primary is unreachable; check its mover and the gateways",
            Self::NoSecret => "the secret is missing or empty; check the Secret of the mover",
            Self::WrongSecret => "the primary has another secret; give both clusters the same secret",
            Self::OtherDataset => "the primary's data does not continue this follower's, so the follower keeps its files",
            Self::Interrupted => "the transfer was interrupted and is retried; check the network if this lasts",
            Self::PrimaryFailed => "the primary could not make the copy; remove the cause there",
            Self::Invalid => "the copy is invalid and was refused; check that both clusters have the same claims",
            Self::Damaged => "the copy is damaged and is fetched again; check the store's disk if this lasts",
            Self::StoreFull => "the store's volume is full; enlarge its claim",
            Self::StoreFailed => "the store cannot be used; check its claim",
            Self::VolumeFull => "a volume is full; enlarge its claim",
            Self::VolumeFailed => "a volume cannot be written; check its claim and permissions",
        })
    }
}

/// The primary could not make a point-in-time copy. The last copy of a handover needs neither a
/// pause nor a snapshot, so the follower can still take over.
#[derive(Debug)]
pub(crate) enum NoMoment {
    Pause,
    /// The dry run of a pause has failed.
    Refused,
    Snapshot,
    /// The message about a failed pause or snapshot that a follower has received from the primary.
    Reported(String),
}

impl fmt::Display for NoMoment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Pause => "the pause failed",
            Self::Refused => "the application is not paused",
            Self::Snapshot => "the snapshot failed",
            Self::Reported(message) => message,
        })
    }
}

/// A failure in the form that one mover sends to another.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Failure {
    reason: String,
    /// Whether the error is a [`NoMoment`]. Older movers omit this field, and name that cause only
    /// at the start of `reason`.
    lacks_moment: Option<bool>,
}

impl Failure {
    pub(crate) fn of(error: &anyhow::Error) -> Self {
        Self {
            reason: message(error),
            lacks_moment: Some(error.is::<NoMoment>()),
        }
    }

    pub(crate) fn into_error(self) -> anyhow::Error {
        let phrases = ["the pause failed", "the snapshot failed"];
        let by_message = || phrases.iter().any(|it| self.reason.starts_with(it));
        if self.lacks_moment.unwrap_or_else(by_message) {
            anyhow!(NoMoment::Reported(self.reason))
        } else {
            anyhow!(self.reason)
        }
    }
}

pub(crate) fn cause(error: &anyhow::Error) -> Option<Cause> {
    error.downcast_ref().copied()
}

/// Adds a [`Cause`] to an error that has none: `full` if disk space ran out, and `otherwise` in all
/// other cases.
pub(crate) fn classify(error: anyhow::Error, full: Cause, otherwise: Cause) -> anyhow::Error {
    if cause(&error).is_some() {
        return error;
    }
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    let is_full = matches!(
        kind,
        Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    );
    error.context(if is_full { full } else { otherwise })
}

pub(crate) fn of_store(error: anyhow::Error) -> anyhow::Error {
    classify(error, Cause::StoreFull, Cause::StoreFailed)
}

/// Converts a rustic error to an error with a one-line message.
#[allow(
    clippy::needless_pass_by_value,
    clippy::boxed_local,
    reason = "the signature that `map_err` needs"
)]
pub(crate) fn of_rustic(error: Box<RusticError>) -> anyhow::Error {
    anyhow!(error.display_log())
}

pub(crate) fn damaged(error: Box<RusticError>) -> anyhow::Error {
    of_rustic(error).context(Cause::Damaged)
}

/// Turns a panic into an error: rustic panics on some malformed repositories.
pub(crate) fn contain<T>(step: impl FnOnce() -> Result<T>) -> Result<T> {
    panic::catch_unwind(panic::AssertUnwindSafe(step))
        .unwrap_or_else(|_| Err(anyhow!("the repository is malformed").context(Cause::Damaged)))
}

/// Formats the cause, the remedy and the details of `error` as one line of bounded length.
pub(crate) fn message(error: &anyhow::Error) -> String {
    format!("{error:#}")
        .chars()
        .map(|character| {
            if character.is_control() {
                ' '
            } else {
                character
            }
        })
        .take(MAX_MESSAGE_CHARS)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_pause_is_known_by_its_field_or_by_the_message_of_an_older_mover() {
        let lacks_moment = |sent| {
            let failure: Failure = serde_json::from_str(sent).unwrap();
            failure
                .into_error()
                .context(Cause::PrimaryFailed)
                .is::<NoMoment>()
        };
        assert!(lacks_moment(r#"{"reason": "the pause failed: too long"}"#));
        assert!(lacks_moment(
            r#"{"reason": "other words", "lacks_moment": true}"#
        ));
        assert!(!lacks_moment(r#"{"reason": "the disk is full"}"#));
    }
}
