//! A leader's handling of the members' messages, and the members' handling of its answers.

use std::{collections::BTreeMap, sync::Arc};

use hanse_core::{
    capacity::{Capacities, Capacity},
    command::Command,
    id::{MemberName, WorkloadKey},
    inquiry::{Question, reply},
    schedule::{Observations, SoftState},
    slice::{Known, PlacementReport, Slice, SliceUpdate, Slices, Standing, TableDifference},
};
use serde::Deserialize;
use serde_json::Value;

use crate::{Ledger, key};

/// A message from a member to the leader.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Said {
    Command(Command),
    Capacity(Value),
    Reports(TableDifference<WorkloadKey, PlacementReport>),
    Question(Question),
    /// It attaches again, and has this.
    Known(Known),
}

/// The leader, and the slice that each member has of it.
pub struct Leader {
    ledger: Ledger,
    standing: Standing,
    capacities: Capacities,
    slices: Slices,
    told: BTreeMap<MemberName, (Slice, u64)>,
}

impl Default for Leader {
    fn default() -> Self {
        let mut leader = Self {
            ledger: Ledger::default(),
            standing: Standing::default(),
            capacities: Capacities::default(),
            slices: Slices::new("one".parse().expect("a name"), 1),
            told: BTreeMap::new(),
        };
        leader.tell();
        leader
    }
}

impl Leader {
    /// Hears the member of this number, decides, and tells all members.
    pub fn hear(&mut self, number: u8, said: Said) {
        let key = key(number).public();
        let Some((name, _)) = self.ledger.state.member_of(&key) else {
            return;
        };
        let name = name.clone();
        match said {
            Said::Command(command) => drop(self.ledger.ask(number, &command)),
            Said::Capacity(measured) => match Capacity::read(measured.to_string().as_bytes()) {
                Ok(capacity) => drop(self.capacities.insert(name, Arc::new(capacity))),
                Err(_) => drop(self.capacities.remove(&name)),
            },
            Said::Reports(difference) => {
                let reports = &mut self.standing.reports;
                for workload in &difference.gone {
                    reports.remove(workload, &name);
                }
                for (workload, report) in difference.set {
                    reports.insert(workload, name.clone(), report.into());
                }
            }
            Said::Question(question) => self.answer(&name, &question),
            Said::Known(known) => self.attach(&name, &known),
        }
        self.decide();
        self.tell();
    }

    fn answer(&self, asker: &MemberName, question: &Question) {
        let observations = Observations::default();
        let soft = SoftState {
            reports: Some(&self.standing.reports),
            ..SoftState::of_all_heard(&observations, &self.capacities)
        };
        let shortages = &self.standing.shortages;
        drop(reply(&self.ledger.state, soft, shortages, asker, question));
    }

    /// A member that has nothing of what it says it has notices that, and asks for all of it.
    fn attach(&self, name: &MemberName, known: &Known) {
        let Some(slice) = self.slices.of(name) else {
            return;
        };
        let sent = |known| read(&self.slices.whole(slice.clone(), known).concat());
        drop(Slice::update(None, sent(known)));
        let whole = Slice::update(None, sent(&Known::default()));
        assert_eq!(whole.as_ref(), Some(&slice));
    }

    fn decide(&mut self) {
        let observations = Observations::default();
        let soft = SoftState {
            reports: Some(&self.standing.reports),
            ..SoftState::of_all_heard(&observations, &self.capacities)
        };
        self.ledger.plan_with(soft);
    }

    /// Every member has the slice that the leader believes it has.
    fn tell(&mut self) {
        let state = Arc::new(self.ledger.state.clone());
        self.slices.advance(state, Arc::new(self.standing.clone()));
        let number = self.slices.number();
        for name in self.ledger.state.members.keys() {
            let Some(now) = self.slices.of(name) else {
                self.told.remove(name);
                continue;
            };
            if let Some((has, since)) = self.told.get(name) {
                let sent = self.slices.difference((has, *since), &now).concat();
                if !sent.is_empty() {
                    let updated = Slice::update(Some(has), read(&sent));
                    assert_eq!(updated.as_ref(), Some(&now));
                }
            }
            self.told.insert(name.clone(), (now, number));
        }
    }
}

fn read(sent: &[u8]) -> SliceUpdate {
    SliceUpdate::read(sent, usize::MAX).expect("what a leader writes can be read")
}
