//! Copies between temporary directories over loopback.

mod changes;
mod copies;
mod faults;
mod files;
mod hostile;
mod identity;
mod moments;
mod older;
mod release;
mod siblings;
mod snapshots;
mod status;
mod unchanged;
mod wire;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Result;
use rustic_core::{FileType, Id};
use tempfile::TempDir;

use crate::{
    Cause, Follower, Paths, Primary,
    base::problem,
    store::{Store, backend::Files},
};

/// The time limit of a pause. It is shorter than the real limit, because a test waits for it.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// One cluster with the volume `data`.
struct Site {
    root: TempDir,
    paths: Paths,
}

impl Site {
    fn new() -> Self {
        let root = TempDir::new().unwrap();
        let place = |name| root.path().join(name);
        let paths = Paths {
            volumes: place("volumes"),
            store: place("store"),
            secret_file: place("secret"),
        };
        fs::create_dir_all(paths.volumes.join("data")).unwrap();
        fs::write(&paths.secret_file, "shared").unwrap();
        Self { root, paths }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.paths.volumes.join("data").join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// Starts a primary and returns its address.
    fn serve(&self) -> String {
        Primary::start_with(
            self.paths.clone(),
            ([127, 0, 0, 1], 0).into(),
            None,
            None,
            MAX_PAUSE,
        )
        .unwrap()
        .address()
        .to_string()
    }

    /// Starts a primary that must fail, and returns its error message.
    fn refusal(&self) -> String {
        let started = Primary::start(self.paths.clone(), ([127, 0, 0, 1], 0).into());
        problem::message(&started.err().unwrap())
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Replaces the volume `data` by an empty volume.
    fn replace_volume(&self) {
        fs::remove_dir_all(self.path("")).unwrap();
        fs::create_dir(self.path("")).unwrap();
    }

    /// Puts a key into the mover's Secret.
    fn order(&self, key: &str, value: &str) {
        fs::write(self.root.path().join(key), value).unwrap();
    }

    /// Makes the last copy of a handover.
    fn copy_last(&self, source: &str) -> Result<()> {
        let mut follower = self.follow(source);
        let copy = follower.fetch(true)?;
        follower.restore(copy)
    }

    fn follow(&self, source: &str) -> Follower {
        Follower::open(self.paths.clone(), source).unwrap()
    }

    fn store(&self) -> Store {
        Store::open(&self.paths.store).unwrap()
    }

    fn files(&self, kind: FileType) -> BTreeMap<Id, u32> {
        self.store().files.list(kind).unwrap().into_iter().collect()
    }

    /// Every entry of the volumes with its attributes and a digest of its content.
    fn listing(&self) -> BTreeMap<PathBuf, String> {
        let (mut listing, mut queue) = (BTreeMap::new(), vec![self.paths.volumes.clone()]);
        while let Some(directory) = queue.pop() {
            for entry in fs::read_dir(directory).unwrap() {
                let path = entry.unwrap().path();
                listing.insert(
                    path.strip_prefix(&self.paths.volumes).unwrap().to_owned(),
                    describe(&path),
                );
                if path.symlink_metadata().unwrap().is_dir() {
                    queue.push(path);
                }
            }
        }
        listing
    }
}

fn describe(path: &Path) -> String {
    let found = path.symlink_metadata().unwrap();
    let content = found.is_file().then(|| {
        (
            found.nlink(),
            crate::store::local::id_of(&fs::read(path).unwrap()),
        )
    });
    let attributes = (found.uid(), found.gid(), found.mtime(), found.mtime_nsec());
    format!(
        "{:o} {attributes:?} {content:?} {:?}",
        found.mode(),
        fs::read_link(path).ok()
    )
}

/// A primary with the file `file`, its address, and a second site with a good copy.
fn pair() -> (Site, String, Site) {
    let (primary, replica) = (Site::new(), Site::new());
    primary.write("file", "first");
    let source = primary.serve();
    replica.follow(&source).copy_once().unwrap();
    (primary, source, replica)
}

fn cause<T>(outcome: Result<T>) -> Option<Cause> {
    outcome.err().as_ref().and_then(problem::cause)
}

/// Bytes that do not compress.
fn noise(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut bytes).unwrap();
    bytes
}
