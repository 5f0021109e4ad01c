//! Compares the output that a page of the manual shows with the output of its commands.

use anyhow::{Result, ensure};

/// Fails unless `printed` has each line of `shown`, except for the lines `...`. Numbers, and so
/// times and ages, may differ.
pub(super) fn ensure_printed(shown: &str, printed: &str) -> Result<()> {
    for line in shown.lines().filter(|line| *line != "...") {
        ensure!(
            printed.lines().any(|it| words(it) == words(line)),
            "the page shows `{line}`, but the commands printed:\n{printed}"
        );
    }
    Ok(())
}

fn words(line: &str) -> Vec<&str> {
    let words = line.split_whitespace();
    words.filter(|it| !it.contains(char::is_numeric)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_may_differ_in_its_numbers_and_not_in_its_words() {
        let shown = "...\nbergen  copied 5s ago";
        assert!(ensure_printed(shown, "SAFE\nbergen copied 1m2s ago").is_ok());
        assert!(ensure_printed(shown, "SAFE\nriga copied 5s ago").is_err());
    }
}
