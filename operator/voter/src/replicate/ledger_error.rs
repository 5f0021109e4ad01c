//! Why a ledger cannot be used.

use hanse_core::id::FederationId;

use super::{log_store::OpenLogError, mark::Mark, state_store::OpenStateError};

/// Why a ledger cannot be opened or founded.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    #[error(transparent)]
    OpenLog(OpenLogError),
    #[error(transparent)]
    OpenState(OpenStateError),
    #[error("the consensus engine refuses its settings")]
    Configure(#[source] openraft::ConfigError),
    #[error(
        "the data directory holds the ledger of federation {found}, not of {expected}; choose another directory"
    )]
    AnotherFederation {
        found: FederationId,
        expected: FederationId,
    },
    #[error("the ledger exists already; only an empty data directory can found a federation")]
    AlreadyFounded,
    #[error("{0}")]
    GivenUp(String),
    #[error(
        "this replica of the ledger is an older copy: it has term {} and entry {} of seat {}, and had term {} and entry {} of seat {}",
        is.term, is.entry, is.node, was.term, was.entry, was.node
    )]
    Older { is: Mark, was: Mark },
    #[error("the ledger has stopped: {0}")]
    Stopped(String),
}

impl LedgerError {
    /// Whether this replica's vote or committed entries are lost or wrong. Such a replica must not
    /// vote again, and its member needs a new seat.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::OpenLog(OpenLogError::Lost | OpenLogError::Damaged)
                | Self::OpenState(OpenStateError::Lost)
                | Self::GivenUp(_)
                | Self::Older { .. }
        )
    }
}
