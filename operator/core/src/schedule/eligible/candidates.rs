//! The members that may host workloads of the same needs, and the reason for the exclusion of each
//! other member.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    condition::{CelSubjects, Condition},
    diagnosis::{Exclusion, Exclusions, Findings},
    filter::{self, FilterInput},
    load::LoadOrder,
    needs::Needs,
    survival::Survival,
};
use crate::{
    capacity::ImageNumber,
    id::{MemberName, WorkloadKey},
    price::Price,
    state::{Member, State},
};

/// The filters' result for each member, for a workload that the member neither hosts nor still
/// removes.
#[derive(Debug)]
pub(crate) struct Candidates {
    needs: Needs,
    condition: Option<Condition>,
    /// A workload with these needs, for the filters' messages.
    example: WorkloadKey,
    /// The candidates of the workloads' owner, and the candidates of other owners.
    own: BTreeSet<MemberName>,
    guests: BTreeSet<MemberName>,
    /// The others, by the reason of the first filter against them.
    excluded: BTreeMap<&'static str, BTreeSet<MemberName>>,
    pub(crate) findings: Arc<Findings>,
    /// The lowest price of a replica among the candidates, if a rule uses prices.
    cheapest: Option<Price>,
    /// The failures that the quorum survives.
    quorum: Arc<Survival>,
    /// How many workloads have these needs.
    pub(crate) workloads: usize,
    /// The workloads whose plan may change when any member becomes a candidate or ceases to be one.
    pub(crate) dependents: BTreeSet<WorkloadKey>,
}

impl Candidates {
    pub(crate) fn new(
        needs: Needs,
        example: WorkloadKey,
        state: &State,
        subjects: &CelSubjects,
        quorum: &Arc<Survival>,
    ) -> Self {
        let mut candidates = Self {
            condition: Condition::of(&needs),
            needs,
            example,
            own: BTreeSet::new(),
            guests: BTreeSet::new(),
            excluded: BTreeMap::new(),
            findings: Arc::default(),
            cheapest: None,
            quorum: quorum.clone(),
            workloads: 0,
            dependents: BTreeSet::new(),
        };
        for (name, member) in state.members.iter() {
            let objection = candidates.objection(name, member, subjects);
            candidates.enter(name, member, objection.map(|it| it.reason));
        }
        candidates.conclude(state, subjects, quorum);
        candidates
    }

    pub(crate) fn needs(&self) -> &Needs {
        &self.needs
    }

    pub(crate) fn condition(&self) -> Option<&Condition> {
        self.condition.as_ref()
    }

    pub(crate) fn len(&self) -> usize {
        self.own.len() + self.guests.len()
    }

    pub(crate) fn has(&self, name: &MemberName) -> bool {
        self.own.contains(name) || self.guests.contains(name)
    }

    /// The candidates, the owner's first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &MemberName> {
        self.own.iter().chain(&self.guests)
    }

    /// The members that are none, by reason.
    pub(crate) fn excluded(&self) -> impl Iterator<Item = (&'static str, &BTreeSet<MemberName>)> {
        self.excluded.iter().map(|(reason, names)| (*reason, names))
    }

    /// The filter's message about an excluded member.
    pub(crate) fn message(&self, name: &MemberName, member: &Member) -> String {
        let exclusion = self.objection(name, member, &CelSubjects::default());
        exclusion.map_or_else(String::new, |exclusion| exclusion.message)
    }

    /// The first `count` candidates that `wanted` accepts: the owner's own members before guests',
    /// each by load.
    pub(crate) fn first(
        &self,
        count: usize,
        order: &LoadOrder,
        wanted: impl Fn(&MemberName) -> bool,
    ) -> Vec<MemberName> {
        let owner = Some(&self.needs.owner);
        let mut first = order.first(count, owner, &self.own, &wanted);
        let missing = count - first.len();
        first.extend(order.first(missing, None, &self.guests, &wanted));
        first
    }

    /// The rank of a member that has `images` by each preference; lower is better.
    pub(crate) fn preference(
        &self,
        name: &MemberName,
        member: &Member,
        images: Option<&BTreeSet<ImageNumber>>,
    ) -> Vec<u64> {
        let cheapest = self.cheapest;
        self.needs.preference(name, member, images, cheapest)
    }

    /// Filters a changed member again. If it returns true, [`Candidates::conclude`] must follow.
    pub(crate) fn update(
        &mut self,
        name: &MemberName,
        before: Option<&Member>,
        old_subjects: &CelSubjects,
        member: &Member,
        subjects: &CelSubjects,
    ) -> bool {
        let objection = self.objection(name, member, subjects);
        let is_same = match &objection {
            None => {
                let same = |before: &Member| {
                    before.attributes == member.attributes
                        && before.trust.attested == member.trust.attested
                        && before.gateway == member.gateway
                        && (member.gateway.is_none() || before.grants == member.grants)
                };
                self.has(name) && before.is_some_and(same)
            }
            Some(exclusion) => {
                // The old message is not stored. It matters only if the reason is unchanged.
                let same = |before| self.objection(name, before, old_subjects) == objection;
                let names = self.excluded.get(exclusion.reason);
                names.is_some_and(|names| names.contains(name)) && before.is_some_and(same)
            }
        };
        if is_same {
            return false;
        }
        self.own.remove(name);
        self.guests.remove(name);
        self.excluded.retain(|_, names| {
            names.remove(name);
            !names.is_empty()
        });
        self.enter(name, member, objection.map(|it| it.reason));
        true
    }

    /// Adds a member to the candidates, or to the members excluded for this reason.
    fn enter(&mut self, name: &MemberName, member: &Member, excluded: Option<&'static str>) {
        let names = match excluded {
            Some(reason) => self.excluded.entry(reason).or_default(),
            None if member.owner == self.needs.owner => &mut self.own,
            None => &mut self.guests,
        };
        names.insert(name.clone());
    }

    /// Recomputes the shared findings and the lowest price.
    pub(crate) fn conclude(
        &mut self,
        state: &State,
        subjects: &CelSubjects,
        quorum: &Arc<Survival>,
    ) {
        self.quorum = quorum.clone();
        let members = self
            .iter()
            .filter_map(|name| state.members.get_key_value(name));
        let members: Vec<_> = members.collect();
        let mut excluded = Exclusions::default();
        for (reason, names) in self.excluded() {
            excluded.add(reason, names.iter(), |name| {
                let member = state.members.get(name);
                let exclusion = member.and_then(|it| self.objection(name, it, subjects));
                exclusion.map_or_else(String::new, |exclusion| exclusion.message)
            });
        }
        let prices = members
            .iter()
            .filter_map(|(_, member)| self.needs.price_in(member));
        self.cheapest = prices.min();
        self.findings = Arc::new(self.findings_for(excluded, &members));
    }

    /// The findings for workloads that may run on `hosts`.
    pub(crate) fn findings_for(
        &self,
        excluded: Exclusions,
        hosts: &[(&MemberName, &Member)],
    ) -> Findings {
        let Survival { survives, gap } = Survival::of_hosts(hosts, &self.quorum);
        Findings {
            excluded,
            survives,
            gap,
        }
    }

    /// The first objection to a member, which is one of `subjects`.
    fn objection(
        &self,
        name: &MemberName,
        member: &Member,
        subjects: &CelSubjects,
    ) -> Option<Exclusion> {
        filter::first_objection(&FilterInput {
            key: &self.example,
            needs: &self.needs,
            condition: self.condition(),
            subjects,
            name,
            member,
            placed: None,
            owes: false,
        })
    }
}
