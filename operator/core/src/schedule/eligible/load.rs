//! The order in which the members that may host a workload are considered.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    id::{MemberName, OwnerName},
    state::State,
};

/// Members by how many placements they have, then by name, so that the order is total and the same
/// everywhere.
type ByLoad = BTreeSet<(usize, MemberName)>;

/// All members by load, and each owner's members by load.
///
/// A plan's placements count at once, so that a batch of new workloads does not all go to the same
/// member.
#[derive(Debug, Default)]
pub(crate) struct LoadOrder {
    load: BTreeMap<MemberName, (OwnerName, usize)>,
    all: ByLoad,
    owned: BTreeMap<OwnerName, ByLoad>,
    /// The members that the current plan has placed something on or taken something from.
    planned: BTreeSet<MemberName>,
}

impl LoadOrder {
    /// Recounts the placements of `member`.
    pub(crate) fn sync(&mut self, state: &State, member: &MemberName) {
        let Some(row) = state.members.get(member) else {
            return;
        };
        let (_, load) = self.load.entry(member.clone()).or_insert_with(|| {
            let first = (0, member.clone());
            self.all.insert(first.clone());
            self.owned
                .entry(row.owner.clone())
                .or_default()
                .insert(first);
            (row.owner.clone(), 0)
        });
        let load = *load;
        self.change(member, load, state.placements.count_at(member));
    }

    fn change(&mut self, member: &MemberName, from: usize, to: usize) {
        let Some((owner, load)) = self.load.get_mut(member).filter(|_| from != to) else {
            return;
        };
        *load = to;
        for order in [Some(&mut self.all), self.owned.get_mut(owner)]
            .into_iter()
            .flatten()
        {
            order.remove(&(from, member.clone()));
            order.insert((to, member.clone()));
        }
    }

    /// A plan places something on `member`, or takes it away.
    pub(crate) fn plan(&mut self, member: &MemberName, places: bool) {
        let load = self.load(member);
        let planned = if places {
            load + 1
        } else {
            load.saturating_sub(1)
        };
        self.change(member, load, planned);
        self.planned.insert(member.clone());
    }

    /// Resets the loads to the ledger's counts, whether or not the ledger accepts the plan.
    pub(crate) fn end_plan(&mut self, state: &State) {
        for member in std::mem::take(&mut self.planned) {
            self.sync(state, &member);
        }
    }

    pub(crate) fn load(&self, member: &MemberName) -> usize {
        self.load.get(member).map_or(0, |(_, load)| *load)
    }

    /// The first `count` of `members` that `wanted` accepts, in order. With an owner, all of
    /// `members` are of that owner.
    pub(crate) fn first(
        &self,
        count: usize,
        owner: Option<&OwnerName>,
        members: &BTreeSet<MemberName>,
        wanted: impl Fn(&MemberName) -> bool,
    ) -> Vec<MemberName> {
        let order = owner.map_or(Some(&self.all), |owner| self.owned.get(owner));
        let mut first = Vec::new();
        // If `members` are few or heavily loaded, sorting them is cheaper.
        for (_, name) in order.into_iter().flatten().take(members.len()) {
            if first.len() >= count {
                return first;
            }
            if members.contains(name) && wanted(name) {
                first.push(name.clone());
            }
        }
        let mut all: Vec<_> = members
            .iter()
            .filter(|name| wanted(name))
            .cloned()
            .collect();
        all.sort_by_cached_key(|name| (self.load(name), name.clone()));
        all.truncate(count);
        all
    }
}
