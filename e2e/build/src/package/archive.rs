//! Reproducible tar archives: the same files give the same bytes.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    path::{Path, PathBuf},
};

use flate2::{Compression, write::GzEncoder};
use sha2::{Digest, Sha256};
use tar::{Builder, EntryType, Header};

/// The modification time of every entry: 2020-01-01. GNU tar warns of 0.
const MODIFIED: u64 = 1_577_836_800;

/// Files and their parent directories, owned by root unless stated otherwise.
#[derive(Default)]
pub struct Archive {
    entries: BTreeMap<PathBuf, Entry>,
}

enum Entry {
    File { mode: u32, content: Vec<u8> },
    Directory { owner: u64 },
}

impl Archive {
    pub fn add_file(&mut self, path: &str, content: Vec<u8>) {
        self.add(
            path,
            Entry::File {
                mode: 0o644,
                content,
            },
        );
    }

    pub fn add_program(&mut self, path: &str, content: Vec<u8>) {
        self.add(
            path,
            Entry::File {
                mode: 0o755,
                content,
            },
        );
    }

    pub fn add_directory(&mut self, path: &str, owner: u64) {
        self.add(path, Entry::Directory { owner });
    }

    fn add(&mut self, path: &str, entry: Entry) {
        let relative = Path::new(path.trim_start_matches('/'));
        for parent in relative
            .ancestors()
            .skip(1)
            .filter(|it| !it.as_os_str().is_empty())
        {
            self.entries
                .entry(parent.to_owned())
                .or_insert(Entry::Directory { owner: 0 });
        }
        self.entries.insert(relative.to_owned(), entry);
    }

    pub(super) fn to_tar(&self) -> io::Result<Vec<u8>> {
        let mut tar = Builder::new(Vec::new());
        for (path, entry) in &self.entries {
            let (kind, mode, owner, content) = match entry {
                Entry::File { mode, content } => (EntryType::Regular, *mode, 0, &content[..]),
                Entry::Directory { owner } => (EntryType::Directory, 0o755, *owner, &[][..]),
            };
            let mut header = Header::new_gnu();
            header.set_entry_type(kind);
            header.set_mode(mode);
            header.set_uid(owner);
            header.set_gid(owner);
            header.set_mtime(MODIFIED);
            header.set_size(content.len() as u64);
            tar.append_data(&mut header, path, content)?;
        }
        tar.into_inner()
    }
}

pub(super) fn gzip(content: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(content)?;
    encoder.finish()
}

pub(super) fn sha256(content: &[u8]) -> String {
    hex::encode(Sha256::digest(content))
}
