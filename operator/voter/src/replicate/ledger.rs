//! The handle to the ledger that other modules use. Clones are cheap and share one engine.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    certificate::Voters,
    checkpoint::{Ancestry, SignedCheckpoint, Tree},
    election::{ACKNOWLEDGES_FOR, Renewals},
    id::{Digest, FederationId, NodeId, PrivateKey, PublicKey},
    level::Level,
    state::State,
    statement::Mandate,
};
use hanse_operator_member::{
    environment::{Clock, Directory},
    identity::OwnMember,
    peer::proto::raft::raft_server::RaftServer,
};
use openraft::{
    async_runtime::WatchReceiver as _,
    errors::{InitializeError, RaftError},
};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

pub use super::ledger_error::LedgerError;
use super::{
    acknowledged::Acknowledged,
    checkpoints::{Checkpoints, Proven},
    elections::{self, Elections},
    engine::{self, VoterNode},
    fingerprints::Fingerprints,
    leadership,
    log_store::LogStore,
    machine::{Machine, Raft, SharedState},
    mark::Mark,
    network::{Dialer, Network},
    notary::Notary,
    service::{CallerKey, KnownVoters, RaftService},
    slow_leader::SlowLeaderCheck,
    state_store::StateStore,
    unfit::Unfit,
};

// The paths of earlier releases.
#[doc(hidden)]
pub use super::leadership::Leadership;

/// How long a leader that shuts down waits for another to take over. A handover is an election
/// without its timeout: a few round trips.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of a ledger.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The directory of the ledger's databases.
    pub directory: Arc<dyn Directory>,
    /// The federation that the ledger belongs to.
    pub federation: FederationId,
    /// This voter's node id: the log index of its `Volunteer` command, or
    /// [`hanse_core::state::FOUNDER_NODE`].
    pub node: NodeId,
    /// The key that signs checkpoints.
    pub key: PrivateKey,
    /// Whether the ledger has just assigned this node id, or the founding has not finished. Only
    /// then may the replica's files be missing.
    pub is_new: bool,
    /// The newest level that this build knows.
    pub level: Level,
    /// The position that this replica had reached, if a record outside its files exists.
    pub was: Option<Mark>,
    /// The voters that this member knows of, independent of this replica's state.
    pub known_voters: KnownVoters,
}

/// One voter's replica of the ledger.
#[derive(Clone)]
pub struct Ledger {
    shared: Arc<Shared>,
}

struct Shared {
    settings: Settings,
    raft: Raft,
    state: SharedState,
    network: Network,
    fingerprints: Fingerprints,
    checkpoints: Checkpoints,
    unfit: watch::Sender<Option<Unfit>>,
    log: LogStore,
    snapshots: StateStore,
    /// Cancelled when one of the ledger's own tasks has panicked.
    panicked: CancellationToken,
    reconfiguring: Mutex<()>,
    mandate: Mutex<Option<(Voters, Arc<Mandate>)>>,
    elections: Elections,
    slow_leader: SlowLeaderCheck,
    clock: Clock,
    applied: watch::Receiver<u64>,
    leadership: watch::Receiver<Leadership>,
}

impl Shared {
    fn is_witness(&self, node: NodeId) -> bool {
        let state = self.state.latest();
        let member = state.member_at(node);
        member.is_some_and(|(_, member)| member.is_witness())
    }
}

impl Ledger {
    /// Opens the ledger in `settings.directory`, and creates an empty replica for a new node. An
    /// empty replica does nothing until it is [`found`](Self::found)ed or a leader sends it
    /// entries.
    pub async fn open(
        settings: Settings,
        dialer: Arc<dyn Dialer>,
        clock: Clock,
    ) -> Result<Self, LedgerError> {
        let member = Arc::new(settings.key.clone());
        Self::open_for(member, settings, dialer, clock).await
    }

    /// Like [`open`](Self::open), for a member that can rotate its key and already trusts a set of
    /// voters.
    pub async fn open_for(
        member: Arc<dyn OwnMember>,
        settings: Settings,
        dialer: Arc<dyn Dialer>,
        clock: Clock,
    ) -> Result<Self, LedgerError> {
        let Settings {
            federation,
            node,
            is_new,
            ..
        } = settings;
        let directory = settings.directory.as_ref();
        // Create the log last, so that the snapshot file exists whenever the log does, unless that
        // file was lost.
        let snapshots = StateStore::open(directory, is_new).map_err(LedgerError::OpenState)?;
        let log = LogStore::open(directory, federation, node, is_new);
        let log = log.map_err(LedgerError::OpenLog)?;
        let machine =
            Machine::open(snapshots.clone(), settings.level).map_err(LedgerError::OpenState)?;
        let (state, applied) = (machine.state(), machine.applied());
        if let Some(found) = state.latest().federation
            && found != federation
        {
            let expected = federation;
            return Err(LedgerError::AnotherFederation { found, expected });
        }
        let last = log.last().map_err(stopped)?.map_or(0, |it| it.index());
        check_age(&settings, &log, last.max(*applied.borrow()))?;
        let network = Network {
            federation,
            from: node,
            state: state.clone(),
            dialer,
            acknowledged: Acknowledged::default(),
            notary: Arc::new(Notary::new(
                federation,
                node,
                member.clone(),
                Some(log.clone()),
            )),
        };
        let config = Arc::new(engine::config().map_err(LedgerError::Configure)?);
        let raft = Raft::new(node.0, config, network.clone(), log.clone(), machine)
            .await
            .map_err(stopped)?;
        let ledger = Self {
            shared: Arc::new(Shared {
                leadership: leadership::watch(&raft),
                checkpoints: Checkpoints::new(member),
                reconfiguring: Mutex::default(),
                mandate: Mutex::default(),
                settings,
                raft,
                state,
                network,
                fingerprints: Fingerprints::default(),
                unfit: watch::Sender::new(None),
                log,
                snapshots,
                elections: Elections::default(),
                slow_leader: SlowLeaderCheck::default(),
                panicked: CancellationToken::new(),
                clock,
                applied,
            }),
        };
        ledger.take_part_in_elections().await?;
        Ok(ledger)
    }

    /// Starts the ledger with this node as its only voter.
    pub async fn found(&self, address: &str, key: PublicKey) -> Result<(), LedgerError> {
        let voters = BTreeMap::from([(self.node().0, VoterNode::new(address, key))]);
        match self.raft().initialize(voters).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                Err(LedgerError::AlreadyFounded)
            }
            Err(error) => Err(stopped(error)),
        }
    }

    /// Whether the replica is empty: the ledger was not founded here, and no leader has sent
    /// entries.
    pub async fn is_pristine(&self) -> Result<bool, LedgerError> {
        Ok(!self.raft().is_initialized().await.map_err(stopped)?)
    }

    /// This voter's node id.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.shared.settings.node
    }

    /// The federation that this ledger belongs to.
    #[must_use]
    pub fn federation(&self) -> FederationId {
        self.shared.settings.federation
    }

    /// Returns an immutable version of the state after the last entry that this replica applied.
    #[must_use]
    pub fn state(&self) -> Arc<State> {
        self.shared.state.latest()
    }

    /// Reads the state as applied here.
    pub fn read<T>(&self, look: impl FnOnce(&State) -> T) -> T {
        look(&self.state())
    }

    /// Flushes the log, and returns this replica's durable position. Entries that are not applied
    /// yet do not count, because another leader may replace them.
    pub async fn mark(&self) -> Result<Mark, LedgerError> {
        let entry = *self.shared.applied.borrow();
        self.shared.log.flush().await.map_err(stopped)?;
        mark(&self.shared.settings, &self.shared.log, entry)
    }

    /// The bytes of all commands that were applied here since it was opened.
    pub(super) fn bytes_applied(&self) -> u64 {
        self.shared.state.bytes_applied()
    }

    /// The index of the last entry applied here.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.shared.applied.clone()
    }

    /// Watches the current leader. The channel closes when the ledger has stopped.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.clone()
    }

    /// When this voter last received a message from another voter as leader.
    #[must_use]
    pub fn leader_heard(&self) -> Option<Instant> {
        self.shared.elections.last_heard()
    }

    /// Returns how long the leader may be silent before this voter starts an election.
    #[must_use]
    pub fn election_timeout(&self) -> Duration {
        self.shared.elections.patience()
    }

    /// The leadership, if this voter leads and hears a quorum, or follows a leader that is not
    /// overdue.
    pub(crate) fn contact(&self) -> Option<Leadership> {
        let leadership = *self.shared.leadership.borrow();
        let is_recent = |heard: Instant| heard.elapsed() < self.election_timeout();
        let is_heard = if leadership.is_self {
            self.hears_quorum(ACKNOWLEDGES_FOR)
        } else {
            leadership.leader.is_some() && self.leader_heard().is_some_and(is_recent)
        };
        is_heard.then_some(leadership)
    }

    /// Changes this voter's record of the leader's lease renewals. `change` also gets the current
    /// time on that record's clock.
    pub(crate) fn renewals(&self, change: impl FnOnce(&mut Renewals, Duration)) {
        self.shared.slow_leader.renewals(change);
    }

    /// The voters of the current configuration; during a joint change, the voters of both
    /// configurations.
    #[must_use]
    pub fn voters(&self) -> BTreeSet<NodeId> {
        let metrics = self.raft().server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.voter_ids().map(NodeId).collect()
    }

    /// Returns the voters that have not answered this leader within `long`, or have never answered
    /// it.
    #[must_use]
    pub fn silent_voters(&self, long: Duration) -> BTreeSet<NodeId> {
        leadership::silent_voters(&self.raft().metrics().borrow_watched(), long)
    }

    /// Whether this node leads and a quorum has answered it within the last `within`. A leader must
    /// check this before it acknowledges a heartbeat, which renews the member's lease.
    #[must_use]
    pub fn hears_quorum(&self, within: Duration) -> bool {
        leadership::hears_quorum(&self.raft().metrics().borrow_watched(), within)
    }

    /// Returns the gRPC service that other voters call. `caller` returns the key that the transport
    /// has authenticated.
    #[must_use]
    pub fn service(&self, caller: CallerKey) -> RaftServer<RaftService> {
        let service = RaftService {
            federation: self.federation(),
            node: self.node(),
            level: self.shared.settings.level,
            raft: self.raft().clone(),
            state: self.shared.state.clone(),
            clock: self.shared.clock.clone(),
            known: self.shared.settings.known_voters.clone(),
            notary: self.shared.network.notary.clone(),
            elections: self.shared.elections.clone(),
            slow_leader: self.shared.slow_leader.clone(),
            fingerprints: self.shared.fingerprints.clone(),
            checkpoints: self.shared.checkpoints.clone(),
            unfit: self.shared.unfit.clone(),
            caller,
        };
        service.into_server()
    }

    /// Waits until the engine stops, and returns the reason, usually a failed write. The engine
    /// does not restart: [`close`](Self::close) the ledger and open it again.
    pub async fn ended(&self) -> LedgerError {
        let (mut metrics, mut leadership) = (self.raft().metrics(), self.leadership());
        loop {
            let running = metrics.borrow_watched().running_state.clone();
            if let Err(ended) = running {
                return stopped(ended);
            }
            tokio::select! {
                biased;
                changed = metrics.changed() => if changed.is_err() { return stopped("it is gone") },
                () = self.shared.panicked.cancelled() => return stopped("one of its tasks panicked"),
                _ = leadership.wait_for(|_| false) => return stopped("its leader is no longer published"),
            }
        }
    }

    /// Runs a task that the ledger cannot work without: after its panic the ledger has
    /// [`ended`](Self::ended).
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let panicked = self.shared.panicked.clone().drop_guard();
        tokio::spawn(async move {
            task.await;
            panicked.disarm();
        });
    }

    /// Waits until this replica is found to be an older copy, which must not vote. From then on the
    /// replica answers no voter.
    pub async fn rewound(&self) -> Unfit {
        let mut unfit = self.shared.unfit.subscribe();
        match unfit.wait_for(Option::is_some).await.map(|it| *it) {
            Ok(Some(why)) => why,
            // This handle holds the sender.
            Ok(None) | Err(_) => std::future::pending().await,
        }
    }

    /// Stops this voter. A leader hands over first, so that the others need not wait for the
    /// election timeout.
    pub async fn shutdown(&self) -> Result<(), LedgerError> {
        let any = || leadership::successor(&self.raft().metrics().borrow_watched());
        if let Some(successor) = self.cluster_that_can_lead(None).or_else(any) {
            self.transfer_leadership(successor).await?;
        }
        self.close().await
    }

    /// A voter that is no witness, answers this leader, and has its whole log. The voter `shunned`
    /// is the last choice.
    #[doc(hidden)]
    #[must_use]
    pub fn cluster_that_can_lead(&self, shunned: Option<NodeId>) -> Option<NodeId> {
        let voters = leadership::caught_up(&self.raft().metrics().borrow_watched());
        let clusters = voters
            .into_iter()
            .filter(|voter| !self.shared.is_witness(*voter));
        clusters.max_by_key(|voter| Some(*voter) != shunned)
    }

    #[doc(hidden)]
    pub async fn transfer_leadership(&self, successor: NodeId) -> Result<(), LedgerError> {
        let mut leadership = self.leadership();
        let vote = self.raft().server_metrics().borrow_watched().vote;
        self.shared.slow_leader.transfer(vote, successor.0);
        self.raft()
            .trigger()
            .transfer_leader(successor.0)
            .await
            .map_err(stopped)?;
        let handed_over = leadership.wait_for(|leadership| !leadership.is_self);
        if timeout(HANDOVER_TIMEOUT, handed_over).await.is_err() {
            tracing::warn!(%successor, "leadership transfer timed out; the other voters will elect a leader");
        }
        Ok(())
    }

    /// Stops this voter without a handover, and closes its files.
    pub async fn close(&self) -> Result<(), LedgerError> {
        let halted = self.raft().shutdown().await.map_err(stopped);
        let flushed = self.shared.log.flush().await.map_err(stopped);
        self.shared.log.close();
        self.shared.snapshots.close();
        halted.and(flushed)
    }

    /// Returns the fingerprint of this replica's state after the entry at `index`, or `None` if
    /// that state is no longer in memory.
    pub(super) fn fingerprint(&self, index: u64) -> Option<Digest> {
        self.shared.fingerprints.at(&self.shared.state, index)
    }

    /// Returns this replica's checkpoint after the entry at `index`, signed only by this voter, or
    /// `None` if the state after that entry is no longer in memory.
    pub(super) fn checkpoint(&self, index: u64) -> Option<(SignedCheckpoint, Tree)> {
        self.shared.checkpoints.at(&self.shared.state, index)
    }

    /// Publishes a checkpoint with the other voters' signatures, if they are a majority.
    pub(super) fn publish(&self, signed: SignedCheckpoint, tree: Tree, ancestry: Ancestry) {
        self.shared.checkpoints.publish(signed, tree, ancestry);
    }

    /// Watches the newest checkpoint that this voter knows to be signed by a majority.
    #[must_use]
    pub fn proven(&self) -> watch::Receiver<Option<Arc<Proven>>> {
        self.shared.checkpoints.newest()
    }

    /// Held while the voters or the level change: the level decides whether a change of the voters
    /// needs a handover.
    pub(crate) fn reconfiguring(&self) -> &Mutex<()> {
        &self.shared.reconfiguring
    }

    /// The last mandate that was complete, with the voters of that time.
    pub(super) fn last_mandate(&self) -> &Mutex<Option<(Voters, Arc<Mandate>)>> {
        &self.shared.mandate
    }

    pub(super) fn stores(&self) -> (&LogStore, &StateStore) {
        (&self.shared.log, &self.shared.snapshots)
    }

    /// Returns the factory for connections to the other voters.
    pub(super) fn network(&self) -> Network {
        self.shared.network.clone()
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.shared.raft
    }

    /// This voter's wall clock, in milliseconds since 1970.
    #[doc(hidden)]
    #[must_use]
    pub fn now_ms(&self) -> u64 {
        self.shared.clock.now_ms()
    }

    /// Starts the tasks for elections and heartbeats. A joining node starts no election before it
    /// is a voter in a committed configuration. A sole voter starts an election at once, because it
    /// can disturb no other voter.
    async fn take_part_in_elections(&self) -> Result<(), LedgerError> {
        let node = self.node().0;
        let voters: BTreeSet<u64> = self
            .raft()
            .with_raft_state(|state| state.membership_state.effective().voter_ids().collect())
            .await
            .map_err(stopped)?;
        if voters == BTreeSet::from([node]) {
            self.raft().trigger().elect(true).await.map_err(stopped)?;
        }
        let shared = Arc::downgrade(&self.shared);
        let engine = move || shared.upgrade().map(|shared| shared.raft.clone());
        self.spawn(elections::beat(engine.clone()));
        let slow_leader = self.shared.slow_leader.clone();
        self.spawn(slow_leader.keep(self.network(), engine.clone()));
        let (elections, notary) = (self.shared.elections.clone(), self.network().notary);
        let defends = move || notary.challenges.challenger().is_some();
        let shared = Arc::downgrade(&self.shared);
        let stands_last = move || {
            shared
                .upgrade()
                .is_some_and(|shared| shared.is_witness(NodeId(node)))
        };
        self.spawn(elections.keep(voters.contains(&node), stands_last, defends, engine));
        Ok(())
    }
}

/// Fails if a replica whose log ends at `entry` is behind the position in `settings.was`.
fn check_age(settings: &Settings, log: &LogStore, entry: u64) -> Result<(), LedgerError> {
    let is = mark(settings, log, entry)?;
    match settings.was.filter(|was| is.is_older_than(was)) {
        Some(was) => Err(LedgerError::Older { is, was }),
        None => Ok(()),
    }
}

/// Returns the position of a replica that has all entries up to `entry`.
fn mark(settings: &Settings, log: &LogStore, entry: u64) -> Result<Mark, LedgerError> {
    let vote = log.vote().map_err(stopped)?;
    Ok(Mark {
        federation: settings.federation,
        node: settings.node,
        term: vote.map_or(0, |vote| vote.leader_id.term),
        entry,
    })
}

pub(super) fn stopped(error: impl std::fmt::Display) -> LedgerError {
    LedgerError::Stopped(error.to_string())
}
