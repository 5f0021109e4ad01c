//! The voters that this voter shuns: it rejects their messages and sends them none, so that the
//! other voters elect a leader without them.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    governance::{Action, Motion},
    id::{NodeId, OwnerName},
    state::State,
};
use parking_lot::Mutex;
use tokio::time::Instant;

pub use hanse_operator_member::uplink::PETITION_EVERY;

/// How long a petition counts, and how long a leader is shunned for a forbidden entry.
const REMEMBERED: Duration = Duration::from_secs(20);

/// The recent petitions to expel an owner, and the recent offences of leaders.
#[derive(Debug, Default)]
pub(super) struct Shunned {
    /// The time of each petition, by the owner to expel and then by the petitioner. Both must have
    /// members, which bounds the map.
    petitions: Mutex<BTreeMap<OwnerName, BTreeMap<OwnerName, Instant>>>,
    offenders: Mutex<BTreeMap<NodeId, Instant>>,
}

impl Shunned {
    /// Notes that `petitioner` votes to expel `owner`.
    pub(super) fn petition(&self, state: &State, petitioner: &OwnerName, owner: OwnerName) {
        if state.is_voting(petitioner) && state.has_members(&owner) {
            self.petitions
                .lock()
                .entry(owner)
                .or_default()
                .insert(petitioner.clone(), Instant::now());
        }
    }

    /// Notes that a leader sent an entry that no honest leader sends.
    pub(super) fn offend(&self, leader: NodeId) {
        self.offenders.lock().insert(leader, Instant::now());
    }

    /// Whether `node` has offended, or most voting owners want its owner expelled.
    pub(super) fn has(&self, state: &State, node: NodeId) -> bool {
        let is_recent = |at: &Instant| at.elapsed() < REMEMBERED;
        if self.offenders.lock().get(&node).is_some_and(is_recent) {
            return true;
        }
        let Some((_, member)) = state.member_at(node) else {
            return false;
        };
        let petitions = self.petitions.lock();
        let Some(petitioners) = petitions.get(&member.owner) else {
            return false;
        };
        let mut supporters = state.supporters(&Motion {
            action: Action::Expel,
            owner: member.owner.clone(),
        });
        supporters.extend(
            petitioners
                .iter()
                .filter(|(_, at)| is_recent(at))
                .map(|(owner, _)| owner.clone()),
        );
        // Never shun an owner with a majority of the votes, because no quorum would be left.
        state.passes(&member.owner, &supporters) && !state.has_most_votes(&member.owner)
    }
}
