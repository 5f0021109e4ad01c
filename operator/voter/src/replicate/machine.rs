//! Applies committed entries to the state, one by one, and takes snapshots of it.
//!
//! The state is in memory. On a restart it is rebuilt from the newest snapshot and the committed
//! entries after it; only entries covered by a snapshot on disk are purged from the log.

use std::{collections::VecDeque, io, sync::Arc};

use bytes::Bytes;
use futures::{Stream, TryStreamExt as _};
use hanse_core::{
    id::NodeId,
    level::{AboveLevel, Level},
    state::{Entry as Fact, LogId as FactId, Outcome, State},
};
use hanse_operator_member::environment::blocking;
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::{
    engine::{Entry, LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, Write},
    log_store::{LogStore, READ_BYTES},
    state_store::{OpenStateError, StateStore},
};

/// How many of the last versions of the state are kept.
const RECENT: usize = 64;

/// The maximum bytes of commands between the oldest and the newest kept version. The versions share
/// unchanged data, so these bytes bound the memory of the older versions.
const RECENT_BYTES: u64 = 2 * 1024 * 1024;

/// The last versions of the state, the oldest first, shared with all readers. Each version is
/// immutable, so applying an entry and reading never wait for each other.
#[derive(Debug, Clone, Default)]
pub struct SharedState(Arc<RwLock<VecDeque<Version>>>);

#[derive(Debug, Clone, Default)]
pub(super) struct Version {
    pub(super) state: Arc<State>,
    meta: Arc<SnapshotMeta>,
    /// The bytes of all commands that were applied from the opening of the machine up to this
    /// version.
    bytes: u64,
}

impl Version {
    /// This version as a snapshot.
    pub(super) fn snapshot(&self) -> Option<Snapshot> {
        Some(Snapshot {
            meta: SnapshotMeta::clone(&self.meta),
            snapshot: self.state.encode().ok()?.into(),
        })
    }

    /// The index of the entry that set the voters and learners.
    pub(super) fn configured_at(&self) -> u64 {
        self.meta
            .last_membership
            .log_id()
            .map_or(0, |it| it.index())
    }
}

impl SharedState {
    /// The state after the last entry applied here.
    #[must_use]
    pub fn latest(&self) -> Arc<State> {
        self.newest().state
    }

    /// The bytes of all commands that were applied since the machine was opened.
    pub(super) fn bytes_applied(&self) -> u64 {
        self.newest().bytes
    }

    pub(super) fn newest(&self) -> Version {
        self.0.read().back().cloned().unwrap_or_default()
    }

    /// The state after the entry at `index`; `None` if it is not among the last versions.
    pub(super) fn after(&self, index: u64) -> Option<Arc<State>> {
        Some(self.version(index)?.state)
    }

    pub(super) fn version(&self, index: u64) -> Option<Version> {
        let versions = self.0.read();
        let mut versions = versions.iter().rev();
        let found = versions.find(|version| version.state.index == index)?;
        Some(found.clone())
    }

    /// Publishes the state after a command of `command` bytes.
    fn publish(&self, state: &State, meta: SnapshotMeta, command: usize) {
        let bytes = self.bytes_applied() + command as u64;
        let state = Arc::new(state.clone());
        // Dropping the oldest versions may free much memory, so they are dropped after the lock is
        // released.
        let oldest: Vec<_> = {
            let mut versions = self.0.write();
            versions.push_back(Version {
                state,
                meta: meta.into(),
                bytes,
            });
            let surplus = versions.len().saturating_sub(RECENT);
            let large = versions.partition_point(|it| bytes - it.bytes > RECENT_BYTES);
            versions.drain(..surplus.max(large)).collect()
        };
        drop(oldest);
    }
}

/// The engine, driving this state machine.
pub type Raft = openraft::Raft<TypeConfig, Machine>;

/// The state machine as the engine drives it.
#[derive(Debug)]
pub struct Machine {
    state: State,
    shared: SharedState,
    last: Option<LogId>,
    membership: StoredMembership,
    store: StateStore,
    /// The newest level that this build knows.
    known: Level,
    applied: watch::Sender<u64>,
}

impl Machine {
    /// A machine that starts from the newest snapshot in `store`.
    pub fn open(store: StateStore, known: Level) -> Result<Self, OpenStateError> {
        let mut machine = Self {
            state: State::default(),
            shared: SharedState::default(),
            last: None,
            membership: StoredMembership::default(),
            store,
            known,
            applied: watch::Sender::new(0),
        };
        if let Some(Snapshot { meta, snapshot }) =
            machine.store.newest().map_err(OpenStateError::Read)?
        {
            let state = State::decode(&snapshot, known)
                .map_err(|error| OpenStateError::Read(io::Error::other(error)))?;
            machine.replace(&meta, state);
        }
        Ok(machine)
    }

    /// The state, for readers.
    #[must_use]
    pub fn state(&self) -> SharedState {
        self.shared.clone()
    }

    /// The index of the last entry applied, for tasks that wait for later entries.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Applies all entries in `log` that come after the newest snapshot. Returns the term of the
    /// last one.
    pub(super) fn replay(&mut self, log: &LogStore) -> io::Result<u64> {
        let next = self.last.map_or(0, |last| last.index() + 1);
        let mut entries = log.entries(next.., READ_BYTES)?;
        while let Some(last) = entries.last().map(|entry| entry.log_id.index()) {
            for entry in entries {
                self.apply_entry(&entry).map_err(io::Error::other)?;
            }
            entries = log.entries(last + 1.., READ_BYTES)?;
        }
        let last = self.last.map(|last| last.committed_leader_id().term);
        Ok(last.unwrap_or_default())
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.last,
            last_membership: self.membership.clone(),
        }
    }

    fn replace(&mut self, meta: &SnapshotMeta, state: State) {
        self.shared.publish(&state, meta.clone(), 0);
        self.applied.send_replace(state.index);
        self.state = state;
        self.last = meta.last_log_id;
        self.membership = meta.last_membership.clone();
    }

    /// Applies one entry. Fails if the state is at a level that this build does not know, because
    /// only a newer build knows the entry's effect.
    fn apply_entry(&mut self, entry: &Entry) -> Result<Option<Outcome>, AboveLevel> {
        AboveLevel::check(self.state.level, self.known)?;
        let leader = entry.log_id.committed_leader_id();
        let id = FactId {
            index: entry.log_id.index(),
            term: leader.term,
            leader: NodeId(leader.node_id),
        };
        self.last = Some(entry.log_id);
        let mut bytes = 0;
        let outcome = match &entry.payload {
            EntryPayload::Blank => self.state.apply(id, Fact::Blank),
            EntryPayload::Normal(Write { time_ms, command }) => {
                let time_ms = *time_ms;
                bytes = command.body.len();
                self.state.apply(id, Fact::Command { time_ms, command })
            }
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                let configurations: Vec<Vec<NodeId>> = membership
                    .get_joint_config()
                    .iter()
                    .map(|voters| voters.iter().copied().map(NodeId).collect())
                    .collect();
                self.state.apply(id, Fact::Membership(&configurations))
            }
        };
        self.shared.publish(&self.state, self.meta(), bytes);
        Ok(outcome)
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = SnapshotTaker;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let outcome = self.apply_entry(&entry).map_err(io::Error::other)?;
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        if let Some(last) = self.last {
            self.applied.send_replace(last.index());
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        SnapshotTaker {
            meta: self.meta(),
            state: self.state.clone(),
            store: self.store.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Bytes,
    ) -> Result<(), io::Error> {
        let state = blocking(|| State::decode(&snapshot, self.known)).map_err(io::Error::other)?;
        self.store.save(meta, &snapshot)?;
        self.replace(meta, state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        self.store.newest()
    }
}

/// Writes one snapshot, while the machine continues to apply entries.
#[derive(Debug)]
pub struct SnapshotTaker {
    meta: SnapshotMeta,
    state: State,
    store: StateStore,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotTaker {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let state = blocking(|| self.state.encode())?;
        self.store.save(&self.meta, &state)?;
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: state.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_versions_are_kept_unless_much_was_written_in_between() {
        let shared = SharedState::default();
        let mut state = State::default();
        let mut publish = |command| {
            state.index += 1;
            shared.publish(&state, SnapshotMeta::default(), command);
            (1..=state.index).find(|index| shared.after(*index).is_some())
        };
        let small: Vec<_> = (0..70).map(|_| publish(1)).collect();
        assert_eq!((small[63], small[69]), (Some(1), Some(7)));
        let half = usize::try_from(RECENT_BYTES).unwrap() / 2;
        let large: Vec<_> = (0..4).map(|_| publish(half)).collect();
        assert_eq!(large, [8, 70, 71, 72].map(Some));
        assert_eq!(shared.bytes_applied(), 70 + 4 * half as u64);
    }
}
