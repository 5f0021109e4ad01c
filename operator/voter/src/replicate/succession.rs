//! Makes one replica the whole ledger, when a majority of its voters is gone for good (docs/adr/0026).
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

/// A replica that is to go on alone.
pub struct Heir {
    /// Where it is. It must not be open.
    pub directory: Arc<dyn Directory>,
    /// The federation it is of.
    pub federation: FederationId,
    /// Its seat until now.
    pub node: NodeId,
    /// The newest level that this build knows.
    pub level: Level,
    /// Its voter.
    pub voter: VoterNode,
    /// The first index of the ledger that its member followed last, or 0. What goes on must not give a number that this one gave, also if the
    /// replica is made from a backup of an earlier one.
    pub since: u64,
}

/// Makes the replica with which the ledger goes on, in the directory that `new` returns for its seat, which must be empty.
///
/// Everything in the old log counts, whether this replica knows that it was committed or not: what a majority had agreed on must
/// not be lost, and what none had agreed on was asked by somebody with the right to.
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

    let beginning = Beginning {
        federation: heir.federation,
        node: NodeId(succession.index),
        voter: heir.voter.clone(),
        term,
        state: &state,
    };
    beginning.write(new(beginning.node)?.as_ref())?;
    Ok(succession)
}

/// What a replica begins with that no other replica sends anything.
pub(super) struct Beginning<'a> {
    pub federation: FederationId,
    /// Its seat.
    pub node: NodeId,
    /// Its only voter.
    pub voter: VoterNode,
    /// The term it has voted for itself in.
    pub term: u64,
    pub state: &'a State,
}

impl Beginning<'_> {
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
