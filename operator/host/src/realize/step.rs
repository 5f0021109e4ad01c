//! The result of a step that may have to wait for the cluster.

use hanse_operator_member::cluster::CallError;

/// Whether a step has finished. A step that waits is run again in a later round.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StepState {
    Done,
    /// The text names the cause of the wait, for the workload's status.
    WaitingFor(String),
}

/// The state of a step, or the error of its call to the API server.
pub(crate) type StepResult = Result<StepState, CallError>;

impl StepState {
    pub(crate) fn is_done(&self) -> bool {
        *self == Self::Done
    }

    /// The cause of the wait; `None` if the step is done.
    pub(crate) fn into_cause(self) -> Option<String> {
        match self {
            Self::Done => None,
            Self::WaitingFor(cause) => Some(cause),
        }
    }
}
