//! A copy of the state with a planner of its own, to which a simulation applies its changes.

use std::collections::BTreeSet;

use super::{Change, SimulateError, outcome::Outcome};
use crate::{
    command::PlacementChange,
    domain::FailureDomain,
    id::{Epoch, Generation, MemberName, PublicKey},
    level::Level,
    schedule::{Planner, SoftState},
    state::{Lease, Member, MemberTrust, State},
};

/// The plans after one another that a change may take. A move takes two: one takes away, one
/// places.
const MAX_PLANS: usize = 8;

/// A copy of the state with its own planner. After `state` is replaced, the next plan costs only
/// the difference.
#[derive(Debug)]
pub(super) struct World {
    pub(super) state: State,
    planner: Planner,
}

impl World {
    pub(super) fn of(state: State) -> Self {
        Self {
            state,
            planner: Planner::default(),
        }
    }

    /// Confirms, plans and applies until nothing is left to plan.
    pub(super) fn settle(&mut self, soft: SoftState<'_>) {
        for _ in 0..MAX_PLANS {
            self.state.suppose_removed();
            let rows = self.plan(soft);
            if rows.is_empty() {
                break;
            }
            let index = self.state.next_index();
            self.state.apply_plan(index, &rows);
        }
    }

    pub(super) fn plan(&mut self, soft: SoftState<'_>) -> Vec<PlacementChange> {
        self.planner.plan(&self.state, soft)
    }

    /// `home` is where a workload is put.
    pub(super) fn happen(
        &mut self,
        home: &MemberName,
        change: &Change,
    ) -> Result<(), SimulateError> {
        match change {
            Change::Lose { domain, name } => self.lose(*domain, name),
            Change::Add { name, .. } if self.state.members.contains_key(name) => {
                Err(SimulateError::MemberExists(name.clone()))
            }
            Change::Add {
                name,
                owner,
                attributes,
                grants,
            } => {
                let index = self.state.next_index();
                let member = Member {
                    owner: owner.clone(),
                    key: PublicKey([0; 32]),
                    sponsor: None,
                    voucher: None,
                    attributes: attributes.clone(),
                    version: String::new(),
                    memory: 0,
                    level: Level::NEWEST,
                    grants: grants.clone().into(),
                    kinds: None,
                    versions: None,
                    forbidden_kinds: None,
                    gateway: None,
                    hard_stopped: None,
                    zones: crate::zone::Zones::default(),
                    trust: MemberTrust {
                        supposed: true,
                        ..MemberTrust::default()
                    },
                    seat: None,
                    lease: Lease::Held {
                        epoch: Epoch(index),
                    },
                    generation: Generation(index),
                };
                self.state.members.insert(name.clone(), member);
                Ok(())
            }
            Change::Put { key, spec } => {
                let put = self.state.suppose_put(home.clone(), key, spec);
                put.map_err(|reason| SimulateError::Refused {
                    key: key.clone(),
                    reason,
                })
            }
        }
    }

    fn lose(&mut self, domain: FailureDomain, name: &str) -> Result<(), SimulateError> {
        let members = self.state.members.iter();
        let lost = members.filter(|(member, row)| {
            row.lease.is_held() && row.label(member, domain.label()) == Some(name)
        });
        let lost: BTreeSet<_> = lost.map(|(member, _)| member.clone()).collect();
        if lost.is_empty() {
            let name = name.to_owned();
            return Err(SimulateError::NobodyLost { domain, name });
        }
        self.state.suppose_lost(&lost);
        self.state.suppose_sealed(&lost);
        Ok(())
    }

    /// How it is by now.
    pub(super) fn outcome(&self) -> Outcome {
        Outcome {
            state: self.state.clone(),
            diagnoses: self.planner.diagnoses().clone(),
            findings: self.planner.findings().clone(),
        }
    }
}
