//! Gaps: the files that a copy lacks. A follower reports the first gap, and never fills a gap with
//! a file from an earlier copy.

use std::{collections::BTreeSet, fmt, path::Path};

use serde::{Deserialize, Serialize};

/// The maximum number of gaps that a copy lists by path. A follower does not restore a copy with
/// more gaps.
const MAX_PATHS: usize = 1_000;
/// The number of trailing characters of a path that a message shows.
const SHOWN_CHARS: usize = 120;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Gaps {
    /// The paths of the missing entries, relative to the directory of the volumes.
    paths: BTreeSet<String>,
    /// Whether files that `paths` does not name may be left out.
    is_open_ended: bool,
    /// Whether a file was left out because it kept changing or moving. The copy then lacks recent
    /// writes.
    pub is_busy: bool,
    /// The path and the cause of the first gap, for messages.
    first: Option<String>,
}

impl Gaps {
    pub(crate) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// Whether the follower must keep an entry that the copy lacks.
    pub(crate) fn keeps(&self, path: &Path) -> bool {
        self.is_open_ended || self.paths.contains(&*path.to_string_lossy())
    }

    /// Whether a follower may restore the copy. A database does not open if its constantly changing
    /// log is missing, or if one of its files is older than the others. So the copy may lack only
    /// unreadable entries of which the volumes have no version.
    pub(crate) fn may_replace(&self, volumes: &Path) -> bool {
        let exists = |path: &String| volumes.join(path).symlink_metadata().is_ok();
        !self.is_busy && !self.is_open_ended && !self.paths.iter().any(exists)
    }

    /// Notes an entry that cannot be read or written.
    pub(crate) fn add(&mut self, path: &Path, cause: impl fmt::Display) {
        let text = path.to_string_lossy();
        let skipped = text.chars().count().saturating_sub(SHOWN_CHARS);
        let shown: String = text.chars().skip(skipped).collect();
        let dots = if skipped > 0 { "..." } else { "" };
        self.first
            .get_or_insert_with(|| format!("{dots}{shown}: {cause}"));
        if self.paths.len() < MAX_PATHS {
            self.paths.insert(text.into_owned());
        } else {
            self.is_open_ended = true;
        }
    }

    pub(crate) fn add_changing(&mut self, path: &Path) {
        self.is_busy = true;
        self.add(path, "it changed during each read");
    }

    /// Records a file that moved during the scan. Its former path is unknown, so any entry may be
    /// missing.
    pub(crate) fn add_moving(&mut self, path: &Path) {
        (self.is_busy, self.is_open_ended) = (true, true);
        self.add(path, "files moved during each scan");
    }
}

impl fmt::Display for Gaps {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.first.as_deref().unwrap_or_default();
        match self.paths.len() {
            0 | 1 => write!(formatter, "the copy lacks {first}"),
            count => write!(formatter, "the copy lacks {count} entries, such as {first}"),
        }
    }
}

impl std::error::Error for Gaps {}
