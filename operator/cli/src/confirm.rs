//! Asks for confirmation before an action that cannot be undone.

use std::io::{self, BufRead, IsTerminal};

use crate::{failure::Failure, output::Streams};

/// Asks `question`. An error unless the answer is yes, or is given before with `--yes`.
pub(crate) fn confirm(question: &str, yes: bool, streams: &mut Streams<'_>) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    streams.explain(question)?;
    let stdin = io::stdin();
    if !stdin.is_terminal() {
        streams.explain(
            "\nStandard input is not a terminal, so no confirmation can be read; pass --yes.\n",
        )?;
        return Err(Failure::Declined);
    }
    let mut answer = String::new();
    let read = stdin.lock().read_line(&mut answer);
    read.map_err(|source| Failure::Confirm { source })?;
    if ["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()) {
        Ok(())
    } else {
        Err(Failure::Declined)
    }
}
