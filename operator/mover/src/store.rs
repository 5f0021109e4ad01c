//! The store: a restic repository and the state next to it.

pub(crate) mod backend;
pub(crate) mod cache;
pub(crate) mod local;
pub(crate) mod state;
pub(crate) mod tree;
pub(crate) mod upkeep;
pub(crate) mod validation;

use std::path::{Path, PathBuf};

use aes256ctr_poly1305aes::{Aes256CtrPoly1305Aes, aead::Aead};
use anyhow::{Result, anyhow};
use rustic_core::{
    BackupOptions, ConfigOptions, Credentials, FileType, Id, IndexedFullStatus, IndexedIdsStatus,
    KeyOptions, OpenStatus, ParentOptions, ReadSource, Repository,
    repofile::{Chunker, ConfigFile, KeyFile, MasterKey, SnapshotFile},
};

use self::{
    backend::Files,
    local::{Local, id_of},
    state::State,
};
use crate::{
    base::problem::{Cause, damaged, of_rustic, of_store},
    wire::handshake::random,
};

/// The directory of the repository in the store.
pub(crate) const REPOSITORY: &str = "repository";
/// The repository's password for `restic`. It is no secret: the store holds the same data as the
/// volumes next to it.
const PASSWORD: &str = "hanse";
/// The cost of scrypt is negligible, since a public password needs no protection from guessing.
const SCRYPT_COST: u32 = 16;
/// The sizes that restic's key files have.
const SALT_BYTES: usize = 64;
const NONCE_BYTES: usize = 16;
/// The version of restic's format that has compression.
const FORMAT_VERSION: u32 = 2;
/// An irreducible polynomial of degree 53. restic requires it in a config, but chunks of a fixed
/// size do not use it.
const POLYNOMIAL: u64 = 0x003D_A335_8B4D_C173;
/// The largest chunk, which is the mean size of restic's chunks. A fixed size suits files that
/// change in place or grow, and costs no rolling hash.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;
/// The smallest chunk. A changed page of a database sends its whole chunk.
const FINE_CHUNK_BYTES: usize = 64 << 10;
/// The target for the maximum number of chunks in full volumes. The index of a copy then takes
/// about 30 MB.
const MAX_CHUNKS: u64 = 1 << 19;
/// The minimum factor by which the chunk size grows. After a change of the chunk size, each changed
/// file is sent whole once.
const COARSER_BY: usize = 4;
/// The size of a pack. A primary holds about six packs in memory for each follower, 48 MiB.
const PACK_BYTES: u32 = 8 << 20;
/// The fastest regular level of zstd.
const COMPRESSION: i32 = 1;

pub(crate) type Indexed = Repository<IndexedFullStatus>;
/// A repository that is open for writing a snapshot. Its index has only the ids of the chunks.
pub(crate) type WritableRepository = Repository<IndexedIdsStatus>;

pub(crate) struct Store {
    directory: PathBuf,
    pub files: Local,
    state: State,
    /// The size of the chunks in a new repository.
    chunk_bytes: usize,
}

impl Store {
    pub(crate) fn open(directory: &Path) -> Result<Self> {
        let files = Local(directory.join(REPOSITORY));
        files
            .clear_drafts()
            .map_err(|error| of_store(error.into()))?;
        Ok(Self {
            directory: directory.to_owned(),
            files,
            state: state::load(directory)?,
            chunk_bytes: CHUNK_BYTES,
        })
    }

    /// Chooses the smallest chunks that volumes of this size allow. An existing repository only
    /// gets larger chunks.
    pub(crate) fn fit_chunks(&mut self, volume_bytes: u64) -> Result<()> {
        let least = usize::try_from(volume_bytes.div_ceil(MAX_CHUNKS)).unwrap_or(CHUNK_BYTES);
        self.chunk_bytes = least
            .clamp(FINE_CHUNK_BYTES, CHUNK_BYTES)
            .next_power_of_two();
        let mut repository = self.repository()?;
        if repository
            .config()
            .chunk_size
            .is_some_and(|bytes| bytes * COARSER_BY <= self.chunk_bytes)
        {
            let mut options = ConfigOptions::default();
            options.set_chunk_size = Some(
                self.chunk_bytes
                    .to_string()
                    .parse()
                    .map_err(|why: String| anyhow!(why))?,
            );
            repository
                .apply_config(&options)
                .map_err(of_rustic)
                .map_err(of_store)?;
        }
        Ok(())
    }

    pub(crate) fn state(&self) -> State {
        self.state.clone()
    }

    /// Applies `change` to the state, and saves the result to disk before it updates the state in
    /// memory.
    pub(crate) fn update(&mut self, change: impl FnOnce(&mut State)) -> Result<()> {
        let mut state = self.state();
        change(&mut state);
        if state != self.state {
            state::save(&self.directory, &state)?;
            self.state = state;
        }
        Ok(())
    }

    /// Opens the repository, and creates it at the first use.
    pub(crate) fn repository(&self) -> Result<Repository<OpenStatus>> {
        let open = || {
            if self.files.list(FileType::Config)?.is_empty() {
                return create(&self.files, self.chunk_bytes);
            }
            open_existing(self.files.clone())
        };
        open().map_err(of_store)
    }

    /// Infers the cause of a failed write from the store's free space, because rustic's errors do
    /// not name the cause.
    pub(crate) fn cause_of_failure(&self) -> Cause {
        let free =
            rustix::fs::statvfs(&self.directory).map(|found| found.f_bavail * found.f_frsize);
        match free {
            Ok(bytes) if bytes < 2 * u64::from(PACK_BYTES) => Cause::StoreFull,
            Ok(_) | Err(_) => Cause::StoreFailed,
        }
    }

    pub(crate) fn target(&self) -> Result<WritableRepository> {
        self.repository()?.to_indexed_ids().map_err(of_rustic)
    }

    pub(crate) fn indexed(&self) -> Result<Indexed> {
        self.repository()?.to_indexed().map_err(damaged)
    }
}

pub(crate) fn open_existing(files: Local) -> Result<Repository<OpenStatus>> {
    let credentials = Credentials::Password(PASSWORD.to_owned());
    backend::repository(files)?
        .open(&credentials)
        .map_err(of_rustic)
}

/// Makes a snapshot of the `files` below `volumes`. It reads the files that differ from `parent`.
pub(crate) fn archive<S>(
    repository: &WritableRepository,
    files: &S,
    parent: Option<Id>,
    volumes: &Path,
) -> Result<SnapshotFile>
where
    S: ReadSource<Open: Send, Iter: Send> + 'static,
{
    let parents: Vec<_> = parent.iter().map(|id| id.to_hex().to_string()).collect();
    let parent = ParentOptions::default()
        .parents(parents)
        .force(parent.is_none())
        // rustic_core 0.13 compares inode numbers only with this option set. They tell swapped
        // directories apart.
        .ignore_inode(true);
    let options = BackupOptions::default().no_scan(true).parent_opts(parent);
    repository
        .archive(
            &options,
            files,
            SnapshotFile::default(),
            &[volumes.to_owned()],
        )
        .map_err(of_rustic)
}

/// Creates the repository. The config is written last, so that an interrupted creation starts
/// again.
fn create(files: &Local, chunk_bytes: usize) -> Result<Repository<OpenStatus>> {
    for (id, _) in files.list(FileType::Key)? {
        files.remove(FileType::Key, &id)?;
    }
    let key = MasterKey::new();
    let key_file = key_file(&key)?;
    files.write(FileType::Key, &id_of(&key_file), &[key_file.into()])?;
    let config = ConfigFile {
        chunker: Some(Chunker::FixedSize),
        chunk_size: Some(chunk_bytes),
        compression: Some(COMPRESSION),
        datapack_size: Some(PACK_BYTES),
        datapack_growfactor: Some(0),
        treepack_growfactor: Some(0),
        extra_verify: Some(false),
        ..ConfigFile::new(FORMAT_VERSION, Id::random().into(), POLYNOMIAL)
    };
    backend::repository(files.clone())?
        .init_with_config(&Credentials::Masterkey(key), &KeyOptions::default(), config)
        .map_err(of_rustic)
}

/// Builds the key file for `PASSWORD`. A key file that rustic creates would take 128 MiB for scrypt
/// at each use.
fn key_file(key: &MasterKey) -> Result<Vec<u8>> {
    let mut file = KeyFile {
        hostname: None,
        username: None,
        created: None,
        kdf: "scrypt".to_owned(),
        n: SCRYPT_COST,
        r: 1,
        p: 1,
        data: Vec::new(),
        salt: random::<SALT_BYTES>()?.to_vec(),
    };
    let derived: [Vec<u8>; 3] = file.kdf_key(&PASSWORD).map_err(of_rustic)?.to_keys().into();
    let nonce = random::<NONCE_BYTES>()?;
    let sealed = Aes256CtrPoly1305Aes::new(derived.concat().as_slice().into())
        .encrypt(&nonce.into(), serde_json::to_vec(key)?.as_slice())
        .map_err(|_| anyhow!("cannot encrypt the master key"))?;
    file.data = [nonce.as_slice(), &sealed].concat();
    Ok(serde_json::to_vec(&file)?)
}
