//! The result of one check.

use serde::Serialize;

use crate::{
    failure::Failure,
    prose::{clean, wrap},
    table::{Highlight, Paint},
};

/// The width of the text beside the verdict.
const WIDTH: usize = 110;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum Verdict {
    Passed,
    Warning,
    Failed,
}

/// Only a line that passed has no remedy.
#[derive(Debug, Serialize)]
pub(super) struct Line {
    pub(super) check: &'static str,
    pub(super) result: Verdict,
    pub(super) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    remedy: Option<String>,
}

impl Line {
    pub(super) fn passed(check: &'static str, message: &str) -> Self {
        Self {
            check,
            result: Verdict::Passed,
            message: clean(message),
            remedy: None,
        }
    }

    pub(super) fn warning(check: &'static str, message: &str, remedy: &str) -> Self {
        Self {
            result: Verdict::Warning,
            remedy: Some(clean(remedy)),
            ..Self::passed(check, message)
        }
    }

    pub(super) fn failed(check: &'static str, message: &str, remedy: &str) -> Self {
        Self {
            result: Verdict::Failed,
            ..Self::warning(check, message, remedy)
        }
    }

    /// A check whose facts could not be read.
    pub(super) fn skipped(check: &'static str, failure: &Failure) -> Self {
        let remedy = failure
            .hint()
            .unwrap_or_else(|| "run the command again".to_owned());
        Self::warning(check, &format!("not checked: {}", failure.chain()), &remedy)
    }

    pub(super) fn render(&self, paint: Paint) -> String {
        let verdict = match self.result {
            Verdict::Passed => paint.text(Highlight::Good, "ok  "),
            Verdict::Warning => paint.text(Highlight::Warning, "WARN"),
            Verdict::Failed => paint.text(Highlight::Bad, "FAIL"),
        };
        let remedy = self
            .remedy
            .as_ref()
            .map(|text| wrap("      remedy: ", text, WIDTH));
        format!(
            "{verdict}  {}: {}\n{}",
            self.check,
            self.message,
            remedy.unwrap_or_default()
        )
    }
}
