//! A federation with a hostile owner: it lies for a while, and the honest owners expel it.

use std::{sync::Arc, time::Duration};

use hanse_core::{id::MemberName, mutation::set_liar, state::State};
use serde_json::Value;

use super::{GROWS_WITHIN, RESTS_WITHIN, Simulation};
use crate::{
    faults::Fault,
    hostile::{
        HOSTS, OWNER, SECRET, VAULT, VOTER,
        lies::{self, FORGED, FORGED_EPOCH},
    },
    keys::text_of,
    rest,
    scene::Lie,
};

const LIES: [Lie; 6] = [
    Lie::Epoch,
    Lie::Removal,
    Lie::Absence,
    Lie::Author,
    Lie::Checkpoint,
    Lie::Lease,
];

impl Simulation<'_> {
    pub(super) fn withstand(&mut self) -> Result<(), String> {
        let scene = self.scene.clone();
        set_liar(Some(Box::new(move |voter, message| {
            if voter.as_str() == VOTER {
                lies::tell(&scene.siege(), message);
            }
        })));
        self.until(GROWS_WITHIN, "grown", rest::not_grown)?;
        self.step_until("the vault is in its hosts", |it| {
            it.is_furnished() && it.believed_voters().all(|voters| voters == 3)
        })?;
        if self.faults.chance(35) {
            // It lies as a voter that does not lead.
            self.happen(&Fault::IsolateLeader);
            self.step_until("another voter leads", |it| {
                it.scene.leader().is_some_and(|leader| leader != VOTER)
            })?;
            self.happen(&Fault::Reconnect);
        }
        let treasure = self.treasure();
        for _ in 0..4 {
            let lie = *self.faults.pick(&LIES);
            tracing::info!(?lie, "lying");
            self.scene.change_siege(|it| it.lie = Some(lie));
            if self.faults.chance(15) {
                self.happen(&Fault::Kill((*self.faults.pick(&HOSTS)).to_owned()));
            }
            let until = self.sim.elapsed() + self.faults.millis(1_000, 5_000);
            self.step_until("time passes", |it| it.sim.elapsed() >= until)?;
            if self.believed_voters().any(|voters| voters == 1) {
                return Err("a member believes that the liar is the only voter".into());
            }
        }
        self.scene.change_siege(|it| it.expels = true);
        self.step_until("the hostile owner is expelled", Self::has_expelled)?;
        let until = self.sim.elapsed() + Duration::from_secs(2);
        self.step_until("the vault is back", |it| {
            it.sim.elapsed() >= until && it.has_expelled() && it.is_furnished()
        })?;
        if self.treasure() != treasure {
            return Err("a claim or a FederatedWorkload was deleted without its owner".into());
        }
        self.check_secrecy()
    }

    fn step_until(&mut self, goal: &str, is_reached: impl Fn(&Self) -> bool) -> Result<(), String> {
        let deadline = self.sim.elapsed() + RESTS_WITHIN;
        while !is_reached(self) {
            if self.sim.elapsed() >= deadline {
                return Err(format!("not within {RESTS_WITHIN:?}: {goal}"));
            }
            self.step()?;
            self.scene.siege().breach.map_or(Ok(()), Err)?;
            if let Some(host) = HOSTS
                .iter()
                .find(|host| self.object(host, "Secret", FORGED).is_some())
            {
                return Err(format!("{host} runs a forged workload"));
            }
        }
        Ok(())
    }

    fn object(&self, member: &str, kind: &str, name: &str) -> Option<Value> {
        self.operators[member].api.with(|store| {
            let kind = store.kinds().iter().position(|it| it.kind == kind)?;
            store
                .list(kind, "")
                .find(|(_, it)| it["metadata"]["name"] == name)
                .map(|(_, it)| Value::clone(it))
        })
    }

    fn is_furnished(&self) -> bool {
        HOSTS.iter().all(|host| {
            self.object(host, "Secret", VAULT).is_some_and(|it| {
                it["data"]["password"] == SECRET
                    && it["metadata"]["annotations"]["hanse.dev/epoch"]
                        != FORGED_EPOCH.to_string().as_str()
            }) && self.object(host, "PersistentVolumeClaim", VAULT).is_some()
        })
    }

    /// The UIDs of the objects that nobody may delete.
    fn treasure(&self) -> [Option<Value>; 3] {
        let places = [
            (HOSTS[0], "FederatedWorkload"),
            (HOSTS[0], "PersistentVolumeClaim"),
            (HOSTS[1], "PersistentVolumeClaim"),
        ];
        places
            .map(|(member, kind)| Some(self.object(member, kind, VAULT)?["metadata"]["uid"].take()))
    }

    /// How many voters each honest member believes in; 0 if it does not run.
    fn believed_voters(&self) -> impl Iterator<Item = usize> {
        HOSTS.iter().map(|host| {
            self.scene
                .with(|seen| {
                    seen.running
                        .get(*host)?
                        .uplink
                        .assurance()
                        .borrow()
                        .signed
                        .clone()
                })
                .map_or(0, |it| it.checkpoint.voters.len())
        })
    }

    fn honest_state(&self) -> Option<Arc<State>> {
        let states = self.scene.states();
        HOSTS
            .iter()
            .filter_map(|host| states.get(*host))
            .max_by_key(|it| it.index)
            .cloned()
    }

    /// Whether exactly the honest members hold leases and votes, and are told the newest state.
    fn has_expelled(&self) -> bool {
        let Some(state) = self.honest_state() else {
            return false;
        };
        let is_told = |name: &MemberName| {
            self.scene
                .with(|seen| {
                    seen.running
                        .get(name.as_str())?
                        .uplink
                        .slice()
                        .borrow()
                        .clone()
                })
                .is_some_and(|it| it.federation.head == state.head)
        };
        state.members.iter().all(|(name, row)| {
            if row.owner.as_str() == OWNER {
                row.lease.is_revoked() && !state.is_voter(row)
            } else {
                row.lease.is_held() && is_told(name)
            }
        })
    }

    /// The value is in no replica and in no cluster of the hostile owner, and that owner has no key.
    fn check_secrecy(&self) -> Result<(), String> {
        let state = self.honest_state().ok_or("no replica runs")?;
        let sealed = state
            .workloads
            .values()
            .find_map(|row| row.spec.sealed.clone())
            .ok_or("the vault is not sealed")?;
        let ledger = state.encode().unwrap_or_default();
        for (name, _) in state
            .members
            .iter()
            .filter(|(_, row)| row.owner.as_str() == OWNER)
        {
            let text =
                text_of(&self.operators[name.as_str()].api) + &String::from_utf8_lossy(&ledger);
            if text.contains(SECRET) || state.key_share(&sealed.circle, name).is_some() {
                return Err(format!("{name} can read the Secret"));
            }
        }
        Ok(())
    }
}
