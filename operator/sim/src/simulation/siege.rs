//! A federation with a hostile owner: it lies for a while, and the honest owners expel it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{
    id::{MemberName, WorkloadKey},
    mutation::set_liar,
    slice::AssignedPlacement,
    state::State,
};
use serde_json::Value;

use super::{GROWS_WITHIN, RESTS_WITHIN, Simulation};
use crate::{
    faults::Fault,
    hostile::{
        HOSTS, OWNER, SECRET, VAULT, VOTER,
        lies::{self, FORGED, FORGED_EPOCH},
        targets::{self, EDITOR},
    },
    keys::text_of,
    rest,
    scene::Lie,
};

const LIES: [Lie; 8] = [
    Lie::Epoch,
    Lie::Removal,
    Lie::Absence,
    Lie::Author,
    Lie::Checkpoint,
    Lie::Lease,
    Lie::Rollback,
    Lie::RetiredKey,
];

/// How long a certificate of a key may outlast the key, on the slowest clock.
const KEY_EXPIRES: Duration = Duration::from_secs(6);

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
        self.edit_and_rotate()?;
        if self.faults.chance(35) {
            // It lies as a voter that does not lead.
            self.happen(&Fault::IsolateLeader);
            self.step_until("another voter leads", |it| {
                it.scene.leader().is_some_and(|leader| leader != VOTER)
            })?;
            self.happen(&Fault::Reconnect);
        }
        let (treasure, later_claims) = (self.treasure(), self.later_claims());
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
        let kept = self.later_claims();
        if !later_claims.iter().all(|uid| kept.contains(uid)) {
            return Err("a claim was deleted by an older version".into());
        }
        self.check_secrecy()
    }

    /// Notes the first versions of the targets, has the editor sign their second versions, and
    /// retires the editor's key.
    fn edit_and_rotate(&mut self) -> Result<(), String> {
        self.step_until("the targets are placed", |run| {
            run.placed_targets().len() == targets::NAMES.len()
        })?;
        let first = self.placed_targets();
        self.scene
            .change_siege(|siege| siege.first_versions = first);
        self.step_until("the targets have their later claims", |run| {
            run.later_claims().len() == 3
        })?;
        let stolen = self
            .scene
            .siege()
            .stolen_key
            .ok_or("the editor does not run")?;
        let row = self.scene.with(|seen| {
            let slice = seen.running.get(EDITOR)?.uplink.slice().borrow().clone()?;
            slice
                .members
                .get(&EDITOR.parse::<MemberName>().ok()?)
                .cloned()
        });
        self.scene.change_siege(|siege| siege.retired_row = row);
        self.rotate_key(EDITOR, stolen.public())?;
        let until = self.sim.elapsed() + KEY_EXPIRES;
        self.step_until("time passes", |run| run.sim.elapsed() >= until)
    }

    fn placed_targets(&self) -> BTreeMap<WorkloadKey, Arc<AssignedPlacement>> {
        let slices = [HOSTS[0], EDITOR].map(|host| {
            self.scene
                .with(|seen| seen.running.get(host)?.uplink.slice().borrow().clone())
        });
        let placements = slices
            .into_iter()
            .flatten()
            .flat_map(|slice| slice.placements.clone());
        placements
            .filter(|(key, _)| targets::NAMES.contains(&key.name.as_str()))
            .collect()
    }

    /// The UIDs of the claims of the second versions: the site runs in both clusters of its owner,
    /// the `Single` in one.
    fn later_claims(&self) -> Vec<Value> {
        let mut uids = Vec::new();
        for host in [HOSTS[0], EDITOR] {
            for name in targets::NAMES {
                let claim = self.object(host, "PersistentVolumeClaim", &targets::later_claim(name));
                uids.extend(claim.map(|mut claim| claim["metadata"]["uid"].take()));
            }
        }
        uids
    }

    pub(super) fn step_until(
        &mut self,
        goal: &str,
        is_reached: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let deadline = self.sim.elapsed() + RESTS_WITHIN;
        while !is_reached(self) {
            if self.sim.elapsed() >= deadline {
                return Err(format!("not within {RESTS_WITHIN:?}: {goal}"));
            }
            self.step()?;
            self.scene.siege().breach.map_or(Ok(()), Err)?;
            if self.scene.siege().lie.is_none() {
                continue;
            }
            self.honest_state()
                .map_or(Ok(()), |state| targets::check_hosts(&state))?;
            self.check_version()?;
            if let Some(host) = HOSTS
                .iter()
                .find(|host| self.object(host, "Secret", FORGED).is_some())
            {
                return Err(format!("{host} runs a forged workload"));
            }
        }
        Ok(())
    }

    /// The pods of the `Single` mount the claim of its second version.
    fn check_version(&self) -> Result<(), String> {
        let name = targets::NAMES[0];
        for host in [HOSTS[0], EDITOR] {
            let Some(deployment) = self.object(host, "Deployment", name) else {
                continue;
            };
            let volumes = deployment["spec"]["template"]["spec"]["volumes"].to_string();
            if !volumes.contains(&targets::later_claim(name)) {
                return Err(format!("{host} runs an older version of {name}"));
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

    /// The value is in no replica and in no cluster of the hostile owner, and that owner has no
    /// key.
    fn check_secrecy(&self) -> Result<(), String> {
        let state = self.honest_state().ok_or("no replica runs")?;
        let sealed = state
            .workloads
            .iter()
            .filter(|(key, _)| key.name.as_str() == VAULT)
            .find_map(|(_, row)| row.spec.sealed.clone())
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
