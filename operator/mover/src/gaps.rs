//! The files that a copy lacks. A follower names the first, and never fills a gap with a file of an earlier copy.

use std::{collections::BTreeSet, fmt, path::Path};

use serde::{Deserialize, Serialize};

/// The paths in one copy. A follower does not restore a copy with more gaps.
const MAX_PATHS: usize = 1_000;
/// The end of a path that a message has room for.
const SHOWN_CHARS: usize = 120;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Gaps {
    /// The entries that are left out, from the directory of the volumes.
    paths: BTreeSet<String>,
    /// Whether files that `paths` does not name may be left out.
    is_open_ended: bool,
    /// Whether a file was left out because it kept changing or moving. The copy then lacks recent writes.
    pub is_busy: bool,
    /// The first gap in words.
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

    /// Whether a follower may restore the copy. A database does not open without its busy log, or beside an older version of one file.
    /// So the copy may lack only entries that no copy could read.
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

    /// The former path of the file is not known, so any entry may be missing.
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
