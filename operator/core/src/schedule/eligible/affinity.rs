//! Workloads that must run beside other workloads, or must avoid them (`placement.together`,
//! `placement.apart`).
//!
//! The workload with the rule gives way, and the named workload is placed as if it were alone. If
//! workloads name each other in a cycle, later names give way, whichever workload has the rule. So
//! the workload with the first name stays, and the other workloads settle after it.

use std::collections::{BTreeMap, BTreeSet};

use super::diagnosis::Exclusion;
use crate::{
    id::{MemberName, ObjectName, WorkloadKey},
    state::{State, Workload},
    workload::{Mode, PlacementRules},
};

/// The exclusion reason for `placement.together`.
pub(crate) const NOT_TOGETHER: &str = "NotTogether";

/// The exclusion reason for `placement.apart`.
const NOT_APART: &str = "NotApart";

/// The most workloads visited in the search for a cycle. The workloads of a larger cycle may all
/// wait for each other.
const MAX_CIRCLE: usize = 64;

/// The limits that the placements of other workloads set for one workload.
pub(crate) struct Affinity<'a> {
    state: &'a State,
    key: &'a WorkloadKey,
    /// The main workload of its bundle, if it is a companion.
    main: Option<WorkloadKey>,
    /// It runs where these do.
    beside: Vec<&'a ObjectName>,
    /// It begins nowhere where one of these runs, and leaves where one does for which it gives way.
    apart: Vec<(&'a ObjectName, bool)>,
}

impl<'a> Affinity<'a> {
    /// `None` if the workload depends on no other.
    pub(crate) fn of(state: &'a State, key: &'a WorkloadKey) -> Option<Self> {
        let spec = &state.workloads.get(key)?.spec;
        let (rules, main) = (&spec.placement, spec.main_workload(key));
        if !rules.has_affinity() && main.is_none() {
            return None;
        }
        let (own, neighbours) = (&key.name, Neighbours { state, key });
        let circle = neighbours.circle();
        let gives_way = |name: &ObjectName| !circle.contains(name) || name < own;
        let mut affinity = Self {
            state,
            key,
            main,
            beside: rules
                .together
                .iter()
                .filter(|name| gives_way(name))
                .collect(),
            apart: { rules.apart.iter() }
                .map(|name| (name, gives_way(name)))
                .collect(),
        };
        // Of two in a circle, the later gives way also if only the earlier names it.
        for name in circle.iter().copied().filter(|name| *name < own) {
            let rules = neighbours.rules_of(name);
            if rules.is_some_and(|rules| rules.together.contains(own)) {
                affinity.beside.push(name);
            }
            if rules.is_some_and(|rules| rules.apart.contains(own)) {
                affinity.apart.push((name, true));
            }
        }
        Some(affinity)
    }

    /// The exclusion of a member because of other workloads.
    pub(crate) fn objection(&self, member: &MemberName) -> Option<Exclusion> {
        let placements = &self.state.placements;
        let is_placed = placements.get(self.key, member).is_some();
        let runs = |name| placements.get(&neighbour(self.key, name), member).is_some();
        if let Some(main) = &self.main
            && placements.get(main, member).is_none()
            && (self.state.prepared.get(main, member).is_none()
                || self.state.workloads.get(self.key)?.spec.placement.mode != Mode::Duplicated)
            && (!is_placed || placements.has(main))
        {
            let message = format!(
                "its main workload '{}/{}' does not run there",
                main.namespace, main.name
            );
            return Some(Exclusion::new(NOT_TOGETHER, &message));
        }
        let mut apart = self.apart.iter();
        if let Some((name, _)) = apart.find(|(name, leaves)| (*leaves || !is_placed) && runs(name))
        {
            let message = format!("workload '{name}' runs there, and the two keep apart");
            return Some(Exclusion::new(NOT_APART, &message));
        }
        // While the other one runs nowhere, this one stays where it is.
        let is_somewhere = |name| placements.has(&neighbour(self.key, name));
        let mut beside = self.beside.iter();
        let name = beside.find(|name| !runs(name) && (!is_placed || is_somewhere(name)))?;
        let message = format!("workload '{name}' does not run there, and the two run together");
        Some(Exclusion::new(NOT_TOGETHER, &message))
    }
}

/// The workload of this name that belongs to the same owner and namespace.
fn neighbour(key: &WorkloadKey, name: &ObjectName) -> WorkloadKey {
    WorkloadKey {
        name: name.clone(),
        ..key.clone()
    }
}

/// The workload itself and the workloads that it names, directly or transitively.
pub(crate) fn leading(state: &State, key: &WorkloadKey) -> BTreeSet<WorkloadKey> {
    let names = Neighbours { state, key }.reached_by(&key.name);
    let names = names.into_iter().map(|name| neighbour(key, name));
    let main = state
        .workloads
        .get(key)
        .and_then(|it| it.spec.main_workload(key));
    names.chain(main).chain([key.clone()]).collect()
}

/// The affinities among the workloads of one namespace.
struct Neighbours<'a> {
    state: &'a State,
    key: &'a WorkloadKey,
}

impl<'a> Neighbours<'a> {
    fn rules_of(&self, name: &ObjectName) -> Option<&'a PlacementRules> {
        let workload = self.state.workloads.get(&neighbour(self.key, name));
        workload.map(|workload| &workload.spec.placement)
    }

    /// All that `name` names, directly or through others.
    fn reached_by(&self, name: &'a ObjectName) -> BTreeSet<&'a ObjectName> {
        let (mut reached, mut open) = (BTreeSet::new(), vec![name]);
        while let Some(next) = open.pop().filter(|_| reached.len() < MAX_CIRCLE) {
            let named = self
                .rules_of(next)
                .into_iter()
                .flat_map(PlacementRules::named);
            open.extend(named.filter(|name| reached.insert(*name)));
        }
        reached
    }

    /// The workloads that reach each other, this one included; empty if it is in no circle.
    fn circle(&self) -> BTreeSet<&'a ObjectName> {
        let own = &self.key.name;
        let mut circle = self.reached_by(own);
        if !circle.contains(own) {
            return BTreeSet::new();
        }
        circle.retain(|name| *name == own || self.reached_by(name).contains(own));
        circle
    }
}

/// Which workloads depend on where others run.
#[derive(Debug, Default)]
pub(crate) struct Dependents {
    /// The workloads that each workload names.
    names: BTreeMap<WorkloadKey, BTreeSet<WorkloadKey>>,
    /// The inverse of `names`.
    named: BTreeMap<WorkloadKey, BTreeSet<WorkloadKey>>,
}

impl Dependents {
    /// Indexes the current version of a workload; `None` if it is gone.
    pub(crate) fn sync(&mut self, key: &WorkloadKey, workload: Option<&Workload>) {
        for name in self.names.remove(key).unwrap_or_default() {
            if let Some(followers) = self.named.get_mut(&name) {
                followers.remove(key);
                if followers.is_empty() {
                    self.named.remove(&name);
                }
            }
        }
        let named = workload
            .into_iter()
            .flat_map(|it| it.spec.placement.named());
        let main = workload.and_then(|it| it.spec.main_workload(key));
        let names: BTreeSet<_> = named.map(|name| neighbour(key, name)).chain(main).collect();
        for name in &names {
            let followers = self.named.entry(name.clone()).or_default();
            followers.insert(key.clone());
        }
        if !names.is_empty() {
            self.names.insert(key.clone(), names);
        }
    }

    /// All that depend on this workload, directly or through others.
    pub(crate) fn of(&self, key: &WorkloadKey) -> BTreeSet<WorkloadKey> {
        let (mut found, mut open) = (BTreeSet::new(), vec![key]);
        while let Some(key) = open.pop() {
            let followers = self.named.get(key).into_iter().flatten();
            open.extend(followers.filter(|key| found.insert((*key).clone())));
        }
        found
    }
}
