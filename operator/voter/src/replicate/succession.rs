//! Succession: recovers the ledger from one replica, after a majority of the voters is permanently
//! lost (docs/adr/0026).
//!
//! ```text
//!  replica of the old seat ──► state after all that its log has ──► State::succeeded ──► replica of a new seat, its only voter
//!  (closed, stays as it is)                                                               snapshot, empty log, higher term
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use hanse_core::{
    id::{FederationId, NodeId},
    level::Level,
    state::{State, Succession},
};
use hanse_operator_member::environment::Directory;

use super::{
    engine::{LeaderId, LogId, Membership, SnapshotMeta, StoredMembership, Vote, VoterNode},
    ledger::{LedgerError, stopped},
    log_store::LogStore,
    machine::Machine,
    state_store::{OpenStateError, StateStore},
};

/// The replica from which the ledger is recovered.
pub struct Heir {
    /// The replica's directory. The replica must not be open.
    pub directory: Arc<dyn Directory>,
    /// The replica's federation.
    pub federation: FederationId,
    /// The replica's old seat.
    pub node: NodeId,
    /// The newest level that this build knows.
    pub level: Level,
    /// The address and the key of the replica's voter.
    pub voter: VoterNode,
    /// The first index of the ledger that the replica's member followed last, or 0. The recovered
    /// ledger must not reuse an index of that ledger, even if the replica was restored from a
    /// backup of an earlier ledger.
    pub since: u64,
}

/// Creates the first replica of the recovered ledger, in the directory that `new` returns for the
/// new seat. That directory must be empty.
///
/// All entries of the old log are applied, whether or not this replica knows them to be committed.
/// A committed entry must not be lost, and an uncommitted entry was still requested by an
/// authorized issuer.
pub fn succeed(
    heir: &Heir,
    new: impl FnOnce(NodeId) -> anyhow::Result<Arc<dyn Directory>>,
) -> anyhow::Result<Succession> {
    let key = heir.voter.public_key();
    let key = key.ok_or_else(|| stopped("the voter that goes on has no key"))?;
    let old = heir.directory.as_ref();
    let snapshots = StateStore::open(old, false).map_err(LedgerError::OpenState)?;
    let log =
        LogStore::open(old, heir.federation, heir.node, false).map_err(LedgerError::OpenLog)?;
    let mut machine = Machine::open(snapshots, heir.level).map_err(LedgerError::OpenState)?;
    let last = machine.replay(&log).map_err(unreadable)?;
    let voted = log.vote().map_err(unreadable)?;
    let term = voted.map_or(0, |vote| vote.leader_id.term).max(last) + 1;
    let state = machine.state().latest();
    let state = state.succeeded(&key, &heir.voter.address, term, heir.since);
    let (state, succession) = state
        .and_then(|state| state.succession.map(|succession| (state, succession)))
        .ok_or_else(|| stopped("this member was revoked, or never admitted"))?;

    let beginning = InitialReplica {
        federation: heir.federation,
        node: NodeId(succession.index),
        voter: heir.voter.clone(),
        term,
        state: &state,
    };
    beginning.write(new(beginning.node)?.as_ref())?;
    Ok(succession)
}

/// The initial content of a replica that gets no snapshot from another replica.
pub(super) struct InitialReplica<'a> {
    pub federation: FederationId,
    /// The new replica's seat.
    pub node: NodeId,
    /// The address and the key of the replica's only voter.
    pub voter: VoterNode,
    /// The term in which the voter has voted for itself.
    pub term: u64,
    pub state: &'a State,
}

impl InitialReplica<'_> {
    /// Makes the replica: a snapshot of the state, and an empty log after it.
    pub(super) fn write(&self, directory: &dyn Directory) -> Result<(), LedgerError> {
        let node = self.node.0;
        let leader = LeaderId {
            term: self.term,
            node_id: node,
        };
        let last = LogId::new(leader, self.state.index);
        let voters = BTreeMap::from([(node, self.voter.clone())]);
        let membership = Membership::new(vec![BTreeSet::from([node])], voters).map_err(stopped)?;
        let meta = SnapshotMeta {
            last_log_id: Some(last),
            last_membership: StoredMembership::new(Some(last), membership),
        };
        let encoded = self
            .state
            .encode()
            .map_err(|error| unreadable(error.into()))?;
        let snapshots = StateStore::open(directory, true).map_err(LedgerError::OpenState)?;
        snapshots.save(&meta, &encoded).map_err(unreadable)?;
        let log = LogStore::open(directory, self.federation, self.node, true);
        let vote = Vote {
            leader_id: leader,
            committed: false,
        };
        log.map_err(LedgerError::OpenLog)?
            .begin_after(&last, &vote)
            .map_err(unreadable)
    }
}

fn unreadable(error: io::Error) -> LedgerError {
    LedgerError::OpenState(OpenStateError::Read(error))
}
