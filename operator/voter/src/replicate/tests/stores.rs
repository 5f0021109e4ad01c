use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use hanse_core::{
    command::SignedCommand,
    id::{NodeId, PrivateKey},
    level::Level,
    state::FOUNDER_NODE,
};
use hanse_operator_member::environment::{Directory, FileDirectory};
use openraft::{
    RaftLogReader as _, StorageError,
    entry::RaftEntry as _,
    storage::{RaftLogStorage as _, RaftLogStorageExt as _},
    testing::log::{StoreBuilder, Suite},
};
use redb::{Builder, Database, DatabaseError, StorageBackend};
use tempfile::TempDir;

use super::testbed::{FEDERATION, describe};
use crate::replicate::{
    engine::{Entry, LeaderId, LogId, SnapshotMeta, TypeConfig, Vote, Write},
    log_store::{LogStore, OpenLogError},
    machine::Machine,
    state_store::StateStore,
    storage::Store,
};

struct OnDisk;

impl StoreBuilder<TypeConfig, LogStore, Machine, TempDir> for OnDisk {
    async fn build(&self) -> Result<(TempDir, LogStore, Machine), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().unwrap();
        let disk = FileDirectory(directory.path().to_owned());
        let log = LogStore::open(&disk, FEDERATION, FOUNDER_NODE, true).unwrap();
        let machine = Machine::open(StateStore::open(&disk, true).unwrap(), Level::NEWEST).unwrap();
        Ok((directory, log, machine))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stores_pass_the_test_suite_of_the_engine() {
    Suite::test_all(OnDisk).await.unwrap();
}

#[test]
fn a_log_cannot_be_opened_for_another_node() {
    let directory = tempfile::tempdir().unwrap();
    let disk = FileDirectory(directory.path().to_owned());
    drop(LogStore::open(&disk, FEDERATION, NodeId(7), true).unwrap());
    let refused = LogStore::open(&disk, FEDERATION, NodeId(8), true).unwrap_err();
    let OpenLogError::BelongsToAnother { federation, node } = refused else {
        panic!("{refused}");
    };
    assert_eq!((federation, node), (FEDERATION, NodeId(7)));
}

#[tokio::test]
async fn the_committed_position_reaches_the_disk_with_the_next_write() {
    let directory = tempfile::tempdir().unwrap();
    let disk: Arc<FileDirectory> = Arc::new(FileDirectory(directory.path().to_owned()));
    let leader = LeaderId {
        term: 3,
        node_id: 1,
    };
    let committed = Some(LogId::new(leader, 9));
    let mut log = LogStore::open(disk.as_ref(), FEDERATION, FOUNDER_NODE, true).unwrap();
    log.save_committed(committed).await.unwrap();
    log.save_vote(&Vote::new(4, 1)).await.unwrap();
    drop(log);
    let mut log = LogStore::open(disk.as_ref(), FEDERATION, FOUNDER_NODE, false).unwrap();
    assert_eq!(log.read_committed().await.unwrap(), committed);
}

#[tokio::test]
async fn what_was_appended_is_there_after_a_process_ends_without_closing_its_log() {
    let directory = tempfile::tempdir().unwrap();
    let disk = FileDirectory(directory.path().to_owned());
    let leader = LeaderId {
        term: 1,
        node_id: 1,
    };
    let blank = |index| Entry::new_blank(LogId::new(leader, index));
    for round in 0..3 {
        let mut log = LogStore::open(&disk, FEDERATION, FOUNDER_NODE, round == 0).unwrap();
        let before: Vec<_> = (0..round * 2).map(blank).collect();
        assert_eq!(log.try_get_log_entries(0..9).await.unwrap(), before);
        let first = round * 2;
        log.blocking_append([blank(first)]).await.unwrap();
        // The committed position is written with the next entries.
        let committed = Some(LogId::new(leader, first));
        log.save_committed(committed).await.unwrap();
        log.blocking_append([blank(first + 1)]).await.unwrap();
        let last = log.get_log_state().await.unwrap().last_log_id;
        assert_eq!(last, Some(LogId::new(leader, first + 1)));
    }
    let mut log = LogStore::open(&disk, FEDERATION, FOUNDER_NODE, false).unwrap();
    let committed = log.read_committed().await.unwrap();
    assert_eq!(committed, Some(LogId::new(leader, 4)));
}

/// A directory in which one write to `log.tail` fails, as on a disk that is briefly full.
#[derive(Debug)]
struct Unsteady {
    directory: FileDirectory,
    fails: Arc<AtomicBool>,
}

impl Directory for Unsteady {
    fn open(&self, name: &str, builder: &Builder) -> Result<Database, DatabaseError> {
        self.directory.open(name, builder)
    }

    fn file(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(UnsteadyFile {
            file: self.directory.file(name)?,
            fails: self.fails.clone(),
        }))
    }

    fn names(&self) -> io::Result<Vec<String>> {
        self.directory.names()
    }

    fn remove(&self) -> io::Result<()> {
        self.directory.remove()
    }
}

#[derive(Debug)]
struct UnsteadyFile {
    file: Box<dyn StorageBackend>,
    fails: Arc<AtomicBool>,
}

impl StorageBackend for UnsteadyFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if self.fails.swap(false, Relaxed) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.file.write(offset, data)
    }
}

#[tokio::test]
async fn nothing_follows_entries_that_could_not_be_written() {
    let directory = tempfile::tempdir().unwrap();
    let disk = Unsteady {
        directory: FileDirectory(directory.path().to_owned()),
        fails: Arc::default(),
    };
    let leader = LeaderId {
        term: 1,
        node_id: 1,
    };
    let blank = |index| Entry::new_blank(LogId::new(leader, index));
    let mut log = LogStore::open(&disk, FEDERATION, FOUNDER_NODE, true).unwrap();
    log.blocking_append([blank(0)]).await.unwrap();
    disk.fails.store(true, Relaxed);
    log.blocking_append([blank(1)]).await.unwrap_err();
    log.blocking_append([blank(2)]).await.unwrap_err();
    log.save_vote(&Vote::new(2, 1)).await.unwrap_err();
    log.close();
    let mut log = LogStore::open(&disk, FEDERATION, FOUNDER_NODE, false).unwrap();
    assert_eq!(log.try_get_log_entries(0..9).await.unwrap(), [blank(0)]);
}

#[test]
fn a_replica_that_lost_its_log_or_its_snapshots_is_not_opened_as_an_empty_one() {
    let directory = tempfile::tempdir().unwrap();
    let disk = FileDirectory(directory.path().to_owned());
    let open = |is_new| {
        let log = LogStore::open(&disk, FEDERATION, NodeId(7), is_new).map_err(|it| it.to_string());
        let state = StateStore::open(&disk, is_new).map_err(|it| it.to_string());
        (log.map(drop), state.map(drop))
    };
    let lost = (
        Err("this replica had a log, and it is gone".to_owned()),
        Err("this replica had snapshots, and they are gone".to_owned()),
    );
    assert_eq!(open(false), lost);
    assert_eq!(open(true), (Ok(()), Ok(())));
    assert_eq!(open(false), (Ok(()), Ok(())));
    for file in ["log.redb", "state.redb"] {
        std::fs::remove_file(directory.path().join(file)).unwrap();
    }
    assert_eq!(open(false), lost);
    assert_eq!(open(true), (Ok(()), Ok(())));
    std::fs::remove_file(directory.path().join("log.tail")).unwrap();
    assert_eq!(open(false), (lost.0.clone(), Ok(())));
    std::fs::remove_file(directory.path().join("log.redb")).unwrap();
    // A log from a process that exited before it wrote the log's owner.
    drop(Store::open(&disk, "log.redb").unwrap());
    assert_eq!(open(false).0, lost.0);
    // Files from a process that exited, or ran out of space, while it created them.
    for file in ["log.redb", "state.redb"] {
        std::fs::write(directory.path().join(file), vec![0; 8192]).unwrap();
    }
    assert_eq!(open(false), lost);
    assert_eq!(open(true), (Ok(()), Ok(())));
}

#[tokio::test]
async fn the_files_shrink_when_what_was_in_them_is_gone() {
    let directory = tempfile::tempdir().unwrap();
    let disk = FileDirectory(directory.path().to_owned());
    let size = |file: &str| directory.path().join(file).metadata().unwrap().len();
    let leader = LeaderId {
        term: 1,
        node_id: 1,
    };
    let id = |index| LogId::new(leader, index);
    let large = |index| {
        let command = SignedCommand {
            body: "x".repeat(1 << 20),
            ..SignedCommand::sign(
                &FEDERATION,
                &PrivateKey::from_seed(&[1; 32]),
                1,
                &describe("a"),
            )
        };
        Entry::new_normal(
            id(index),
            Write {
                time_ms: 0,
                command,
            },
        )
    };
    let mut log = LogStore::open(&disk, FEDERATION, FOUNDER_NODE, true).unwrap();
    for index in 0..40 {
        log.blocking_append([large(index)]).await.unwrap();
    }
    let snapshots = StateStore::open(&disk, true).unwrap();
    let save = |index, bytes| {
        let meta = SnapshotMeta {
            last_log_id: Some(id(index)),
            ..SnapshotMeta::default()
        };
        snapshots.save(&meta, &vec![b'x'; bytes]).unwrap();
    };
    save(39, 40 << 20);
    assert!(size("log.redb") > 30 << 20 && size("state.redb") > 30 << 20);

    log.purge(id(39)).await.unwrap();
    for index in 40..50 {
        log.blocking_append([Entry::new_blank(id(index))])
            .await
            .unwrap();
        log.save_vote(&Vote::new(index, 1)).await.unwrap();
        save(index, 1 << 10);
    }
    let sizes = ["log.redb", "log.tail", "state.redb"].map(size);
    assert!(sizes.iter().all(|size| *size < 8 << 20), "{sizes:?}");
}

#[test]
fn a_log_that_cannot_be_read_is_not_opened_as_an_empty_one() {
    let directory = tempfile::tempdir().unwrap();
    let disk = FileDirectory(directory.path().to_owned());
    let open = |is_new| LogStore::open(&disk, FEDERATION, FOUNDER_NODE, is_new).map(drop);
    open(true).unwrap();
    let file = directory.path().join("log.redb");
    let whole = std::fs::read(&file).unwrap();
    for damaged in [
        vec![0; whole.len()],
        whole[..whole.len() / 2].to_vec(),
        Vec::new(),
    ] {
        std::fs::write(&file, damaged).unwrap();
        for _ in 0..2 {
            open(false).unwrap_err();
        }
    }
    std::fs::write(&file, whole).unwrap();
    open(false).unwrap();
}
