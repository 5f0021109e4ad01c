//! The simulation's own observations: the running operators, the clients' requests, and the pods in
//! the clusters.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    command::Command,
    id::{PrivateKey, WorkloadKey},
    level::Level,
    slice::{AssignedPlacement, MemberView},
    state::State,
};
use hanse_operator::{invitation::Invitation, replicate::ledger::Ledger, uplink::Uplink};
use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};

pub use crate::world::{LOOK_EVERY, elapsed, set_elapsed};
use crate::{
    cluster::Cluster, databases::Databases, fences::Fences, history::History, volumes::Volumes,
};

/// The handles of one running operator.
pub struct Running {
    /// Its uplink.
    pub uplink: Uplink,
    /// The newest level that its build knows.
    pub level: Level,
    /// Its replica of the ledger.
    pub ledger: watch::Receiver<Option<Ledger>>,
}

/// The state that the hosts of one simulation share with the loop that runs them. Only one thread
/// uses it.
#[derive(Clone, Default)]
pub struct Scene(Arc<Mutex<Seen>>);

/// The content of a [`Scene`].
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct Seen {
    /// The operators that run now, by member.
    pub running: BTreeMap<String, Running>,
    /// The invitations that were sent to newcomers, by member.
    pub invitations: BTreeMap<String, Invitation>,
    /// The processes that ended by themselves since the last look, each with its error.
    pub ended: Vec<(String, String)>,
    /// The clusters, by member.
    pub clusters: BTreeMap<String, Cluster>,
    /// The clients' commands and their answers.
    pub history: History,
    /// Whether clients ask for nothing more.
    pub calm: bool,
    /// The member that the one that invited it is to revoke.
    pub unwanted: Option<String>,
    /// The member that is to rotate its key.
    pub rotates: Option<String>,
    /// The members whose clusters are gone, and with them most voters.
    pub gone: BTreeSet<String>,
    /// The member whose ledger is to go on without them.
    pub heir: Option<String>,
    /// The state of a simulation with a hostile owner.
    pub siege: Option<Siege>,
    /// The lies of a simulation with a rollout.
    pub rollout: Option<RolloutLies>,
    /// The volumes of a simulation with data.
    pub volumes: Option<Volumes>,
    /// The databases of a simulation with data, whose owners then have no volumes.
    pub databases: Option<Databases>,
    /// Whether it is a simulation of patience, pins and promises.
    pub is_patient: bool,
    /// Whether the primary of that simulation has a fence.
    pub is_fenced: bool,
    /// The fences of a simulation with data.
    pub fences: Option<Fences>,
    /// Whether it is a simulation of a gray failure.
    pub is_gray: bool,
    /// In a simulation of a wrong clock, the commands that each member has yet to propose.
    pub orders: Option<BTreeMap<String, Vec<Command>>>,
    /// The member whose operators are, or were, too slow to stop a `Single` in time. Only a fence
    /// in its pods would stop it.
    pub starved: Option<String>,
}

/// The state of a simulation with a hostile owner.
#[derive(Debug, Clone, Default)]
pub struct Siege {
    /// The lie that its voter tells now; `None` before it begins.
    pub lie: Option<Lie>,
    /// The key of its voter.
    pub key: Option<PrivateKey>,
    /// A key that an honest member has retired before the first lie.
    pub stolen_key: Option<PrivateKey>,
    /// The row of that member from before its rotation.
    pub retired_row: Option<Arc<MemberView>>,
    /// The placements of workloads that have a newer version before the first lie.
    pub first_versions: BTreeMap<WorkloadKey, Arc<AssignedPlacement>>,
    /// Whether the honest owners vote to expel it.
    pub expels: bool,
    /// The first broken promise that a process has seen.
    pub breach: Option<String>,
}

/// The ways in which the hostile voter changes its messages to members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lie {
    /// Every placement is to be deleted with its claims.
    Removal,
    /// Every workload is gone from the ledger.
    Absence,
    /// Placements have an epoch that the ledger never reaches.
    Epoch,
    /// A workload of an honest owner is placed, signed by the liar.
    Author,
    /// The liar is the only voter.
    Checkpoint,
    /// A relayed lease lasts longer.
    Lease,
    /// Placements have their first version, which a cluster of their owner did sign.
    Rollback,
    /// A retired key is still current, and has signed a workload.
    RetiredKey,
}

/// The lies of a simulation with a rollout.
#[derive(Debug, Clone, Copy, Default)]
pub struct RolloutLies {
    /// The lie that the leader tells now.
    pub current: Option<RolloutLie>,
    /// The placements that it has falsified in slices.
    pub told: usize,
}

/// The ways in which a leader changes the revision of a placement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RolloutLie {
    /// Every host has to run the newest revision.
    Promotion,
    /// No placement names a revision.
    Omission,
    /// Every host has to run the stable revision.
    Reversal,
}

impl Scene {
    /// The state of the siege; the default without a hostile owner.
    #[must_use]
    pub fn siege(&self) -> Siege {
        self.with(|seen| seen.siege.clone().unwrap_or_default())
    }

    /// Changes the state of the siege.
    pub fn change_siege(&self, change: impl FnOnce(&mut Siege)) {
        self.with(|seen| seen.siege.as_mut().map(change));
    }

    /// Looks at what is there, or changes it.
    pub fn with<T>(&self, look: impl FnOnce(&mut Seen) -> T) -> T {
        look(&mut self.0.lock())
    }

    /// Waits for so long, or until clients are to ask for nothing more. Returns whether they may go
    /// on.
    pub async fn pause(&self, pause: Duration) -> bool {
        let ends = elapsed() + pause;
        while elapsed() < ends && !self.with(|seen| seen.calm) {
            sleep(LOOK_EVERY).await;
        }
        !self.with(|seen| seen.calm)
    }

    /// The leader of the newest term that any running replica knows of and that runs itself.
    #[must_use]
    pub fn leader(&self) -> Option<String> {
        self.with(|seen| {
            let leaders = seen.running.iter().filter_map(|(name, running)| {
                let ledger = running.ledger.borrow().clone()?;
                let leadership = *ledger.leadership().borrow();
                leadership.is_self.then(|| (leadership.term, name.clone()))
            });
            leaders.max().map(|(_, name)| name)
        })
    }

    /// The state of each running replica.
    #[must_use]
    pub fn states(&self) -> BTreeMap<String, Arc<State>> {
        self.with(|seen| {
            let replicas = seen.running.iter().filter_map(|(name, running)| {
                let ledger = running.ledger.borrow();
                Some((name.clone(), ledger.as_ref()?.state()))
            });
            replicas.collect()
        })
    }

    /// The state of the running replica that has applied the most entries.
    pub(crate) fn newest_state(&self) -> Option<Arc<State>> {
        self.states().into_values().max_by_key(|state| state.index)
    }
}
