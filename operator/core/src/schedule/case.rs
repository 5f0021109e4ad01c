//! One workload before the planner: what it has where, and who may have more.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    affinity::{Affinity, NOT_TOGETHER},
    candidates::{Candidates, Subjects},
    diagnosis::{Exclusion, Exclusions, Findings},
    endpoints::Endpoints,
    filter::{self, Part, Question},
    hearsay::Heard,
    observations::{self, About, Observations},
    rooms::{self, Rooms},
    score::Order,
};
use crate::{
    capacity::Room,
    id::{MemberName, WorkloadKey},
    per_host::Rows,
    state::{Member, Placement, State, Workload},
    workload::{Demands, ManifestId, Mode, Pods, ScaleTarget, Share},
};

/// Everything the steps of one workload look at.
pub(super) struct Case<'a> {
    pub(super) state: &'a State,
    pub(super) key: &'a WorkloadKey,
    pub(super) workload: &'a Workload,
    /// What it asks for.
    pub(super) counts: Share,
    /// The objects whose replicas stay together in one member.
    together: BTreeSet<ManifestId>,
    /// The Services of which each host needs an endpoint.
    pub(super) endpoints: Endpoints,
    /// What is placed now.
    pub(super) placed: Rows<Arc<Placement>>,
    pub(super) candidates: &'a Candidates,
    /// The members that may run it, best first for ties. Of those that have nothing of it, no more than it can use.
    pub(super) eligible: Vec<MemberName>,
    /// Those that have or owe something of it, or are beside the wrong workloads, and may not run it; each with the first reason against it.
    pub(super) excluded: BTreeMap<MemberName, Exclusion>,
    /// Those that refused it, with their words.
    pub(super) refusing: BTreeMap<MemberName, String>,
    /// What was seen of hosts over time.
    pub(super) observations: Option<&'a About>,
    /// The members that may take over what runs elsewhere.
    pub(super) settled: &'a BTreeSet<MemberName>,
    /// Those that run it although they may not run another with the same needs.
    staying: BTreeSet<MemberName>,
    /// Who is away, and what hosts report.
    pub(super) heard: &'a Heard,
    /// How much more each member can run.
    pub(super) rooms: &'a Rooms,
    /// What its pods ask for.
    pub(super) pods: Pods,
    /// What a host that is new to it has to hold at least: one of these.
    least: Vec<Demands>,
    /// The members that might run it and have no room, where that matters.
    full: BTreeSet<MemberName>,
}

impl<'a> Case<'a> {
    pub(super) fn new(
        state: &'a State,
        (key, workload): (&'a WorkloadKey, &'a Workload),
        candidates: &'a Candidates,
        observations: &'a Observations,
        heard: &'a Heard,
        (order, rooms): (&Order, &'a Rooms),
    ) -> Self {
        // Nobody is full where nobody says so.
        let pods = if rooms.is_empty() {
            Pods::default()
        } else {
            workload.spec.pods()
        };
        let counts = workload.spec.counts_with(observations.wanted(key));
        let ahead = workload.ahead(&counts);
        let hosts = candidates
            .iter()
            .chain(state.placements.of(key).map(|(host, _)| host));
        let endpoints = Endpoints::of(state, key, &workload.spec, &counts, hosts);
        let least = match endpoints.smallest_share() {
            Some(share) => vec![pods.added(None, &share)],
            None => pods.least(workload.spec.placement.mode, &ahead),
        };
        let mut case = Self {
            state,
            key,
            workload,
            counts,
            together: workload.spec.kept_together(),
            endpoints,
            placed: state.placements.rows(key),
            candidates,
            eligible: Vec::new(),
            excluded: BTreeMap::new(),
            refusing: BTreeMap::new(),
            observations: observations.get(key),
            settled: observations.settled(),
            staying: BTreeSet::new(),
            heard,
            rooms,
            pods,
            least,
            full: BTreeSet::new(),
        };
        case.ask(observations);
        case.let_tasks_wait(&ahead);
        case.choose(order);
        case
    }

    /// Asks the filters about each member that has, owes or refused something of it: those that only share its needs with
    /// others are among the candidates.
    fn ask(&mut self, observations: &Observations) {
        let mut refusing = BTreeMap::new();
        let relieved = self.is_relieved(observations);
        for name in self.concerned(observations) {
            let Some(member) = self.member(&name) else {
                continue;
            };
            let question = Question {
                key: self.key,
                needs: self.candidates.needs(),
                condition: self.candidates.condition(),
                subjects: &Subjects::default(),
                name: &name,
                member,
                placed: self.placed.get(&name).map(|_| Part {
                    refused: observations.leaves(self.key, &name),
                    relieved,
                    waits: observations.waits_for((self.key, self.workload), &name),
                }),
                owes: self.state.owes_another(self.key, &name),
            };
            if let Some(exclusion) = filter::first_objection(&question) {
                self.excluded.insert(name, exclusion);
                continue;
            }
            if let Some(words) = observations.against((self.key, self.workload), &name) {
                refusing.insert(name.clone(), words.to_owned());
            }
            if !self.candidates.has(&name) {
                self.staying.insert(name);
            }
        }
        if let Some(affinity) = Affinity::of(self.state, self.key) {
            for name in self.candidates.iter().chain(self.placed.keys()) {
                if let Some(exclusion) = affinity.objection(name) {
                    self.excluded.entry(name.clone()).or_insert(exclusion);
                }
            }
        }
        // If all refuse it, those that have it keep it.
        if refusing.len() == self.hosts() {
            let is_placed = |name: &MemberName| self.placed.contains_key(name);
            let somewhere = self
                .placed
                .keys()
                .any(|name| !self.excluded.contains_key(name));
            refusing.retain(|name, _| somewhere && !is_placed(name));
        }
        self.refusing = refusing;
    }

    /// Where no member has room for its tasks, its replicas do not wait for one.
    fn let_tasks_wait(&mut self, ahead: &Share) {
        let scales = |(target, _): (&ScaleTarget, u32)| matches!(target, ScaleTarget::Object(_));
        let has_tasks = ahead.iter().any(|(target, _)| target.is_task());
        let mut members = self.candidates.iter().filter(|name| !self.rules_out(name));
        if has_tasks && ahead.iter().any(scales) && !members.any(|name| self.has_room(name)) {
            let replicas = ahead.iter().filter(|(target, _)| !target.is_task());
            let replicas = replicas.map(|(target, count)| (target.clone(), count));
            let mode = self.workload.spec.placement.mode;
            self.least = self.pods.least(mode, &replicas.collect());
        }
    }

    fn concerned(&self, observations: &Observations) -> BTreeSet<MemberName> {
        let owing = self.state.removals.of(self.key).map(|(name, _)| name);
        let concerned = self.placed.keys().chain(owing);
        let copies = self
            .prepared()
            .filter(|_| self.workload.spec.data.is_some());
        let concerned = concerned
            .chain(observations.leaving(self.key))
            .chain(copies);
        concerned
            .chain(self.workload.avoided.keys())
            .cloned()
            .collect()
    }

    /// The members that may run it: those that have some of it, and the first of the others.
    fn choose(&mut self, order: &Order) {
        let most = self
            .counts
            .iter()
            .map(|(_, count)| count)
            .max()
            .unwrap_or(0);
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        let mode = self.workload.spec.placement.mode;
        let enough = match mode {
            // Each host that is new to it takes at least one; those that are away take none.
            Mode::Divided => most
                .max(1)
                .saturating_add(self.heard.silent.len() + self.heard.drained.len())
                .saturating_add(self.heard.unheard.len()),
            Mode::Duplicated => usize::MAX,
            Mode::Single => 1,
        };
        let is_new = |name: &MemberName| !self.placed.contains_key(name) && !self.rules_out(name);
        let has_room = |name: &MemberName| is_new(name) && self.has_room(name);
        // The best may all be in the same domain, and those that should have most may be none of the best.
        let spreads = !self.workload.spec.placement.spread.is_empty();
        let all = self.has_bounds() || self.by_capacity() || self.by_preference();
        let enough = if spreads || all { usize::MAX } else { enough };
        // What may not run twice stays where it is begun, also if nothing can start there: that is better than nowhere, and worse than where
        // it runs now.
        let stays = !self.workload.may_surge() && mode != Mode::Duplicated;
        let avoids = |name: &MemberName| stays && self.heard.is_unanswered(name);
        let is_heard = |name: &MemberName| !avoids(name) && has_room(name);
        let may_wait = self.placed.keys().any(|name| self.holds_lease(name))
            || !self.first(1, order, is_heard).is_empty();
        let may_begin = |name: &MemberName| has_room(name) && !(may_wait && avoids(name));
        let mut eligible = self.first(enough, order, may_begin);
        // Where one of them may take less than its part, others are needed.
        if eligible.len() == enough && eligible.iter().any(|name| self.is_narrow(name)) {
            eligible = self.first(usize::MAX, order, may_begin);
        }
        let ready = self
            .prepared()
            .filter(|name| is_heard(name) && self.may_host(name) && !eligible.contains(name));
        let ready: Vec<_> = ready.cloned().collect();
        eligible.extend(ready);
        let held = self.placed.keys().filter(|name| self.may_host(name));
        eligible.extend(held.cloned());
        self.sort(&mut eligible, order);
        self.eligible = eligible;
    }

    /// How many replicas may still move for evenness, if that is limited.
    pub(super) fn moves_left(&self) -> Option<u32> {
        self.observations?.moves_left
    }

    /// Whether one member runs all replicas of `target`.
    pub(super) fn is_together(&self, target: &ScaleTarget) -> bool {
        matches!(target, ScaleTarget::Object(id) if self.together.contains(id))
    }

    pub(super) fn member(&self, name: &MemberName) -> Option<&Member> {
        self.state.members.get(name)
    }

    pub(super) fn holds_lease(&self, name: &MemberName) -> bool {
        self.member(name).is_some_and(|it| it.lease.is_held())
    }

    pub(super) fn rules_out(&self, name: &MemberName) -> bool {
        self.excluded.contains_key(name) || self.refusing.contains_key(name)
    }

    /// How much more a member can run of it; `None` if the member is never full.
    pub(super) fn room(&self, name: &MemberName) -> Option<Cow<'_, Room>> {
        let room = self.rooms.of(name)?;
        Some(rooms::within(room, name, self.key, self.state))
    }

    /// Whether a member that is new to it can run the least of it.
    pub(super) fn has_room(&self, name: &MemberName) -> bool {
        let room = self.room(name);
        room.is_none_or(|room| rooms::holds_any(&room, &self.least))
    }

    /// Whether a member cannot run all of it.
    pub(super) fn is_narrow(&self, name: &MemberName) -> bool {
        let room = self.room(name);
        room.is_some_and(|room| !rooms::holds(&room, &self.pods.added(None, &self.counts)))
    }

    /// Notes the members that have no room, to say so.
    pub(super) fn note_full(&mut self) {
        let names = self.candidates.iter();
        let full = names.filter(|name| {
            !self.placed.contains_key(*name) && !self.rules_out(name) && !self.has_room(name)
        });
        self.full = full.cloned().collect();
    }

    /// Whether any member was noted to have no room, or keeps what is not ready there only for want of room elsewhere.
    pub(super) fn is_crowded(&self) -> bool {
        !self.full.is_empty() || self.observations.is_some_and(About::has_limits)
    }

    pub(super) fn may_host(&self, name: &MemberName) -> bool {
        !self.rules_out(name) && (self.candidates.has(name) || self.staying.contains(name))
    }

    /// Whether a member is lost and keeps what it has: the workload waits for it.
    pub(super) fn awaits(&self, name: &MemberName) -> bool {
        let member = self.member(name);
        member.is_some_and(|member| !member.lease.is_held()) && self.may_host(name)
    }

    /// How many members may run it, of those that have and have not refused it.
    pub(super) fn hosts(&self) -> usize {
        let lost = self
            .excluded
            .keys()
            .filter(|name| self.candidates.has(name));
        self.candidates.len() + self.staying.len() - lost.count()
    }

    /// How many members may not.
    pub(super) fn ruled_out(&self) -> usize {
        self.state.members.len() + self.refusing.len() - self.hosts()
    }

    /// Whether its hosts are others than those of a workload with the same needs that runs nowhere.
    fn is_special(&self) -> bool {
        let as_candidate = |name: &MemberName| !self.candidates.has(name);
        !(self.refusing.is_empty()
            && self.full.is_empty()
            && self.staying.is_empty()
            && self.excluded.keys().all(as_candidate))
    }

    /// Whether its plan may be another when any member becomes a candidate or ceases to be one.
    pub(super) fn is_watchful(&self) -> bool {
        let surges = self
            .placed
            .iter()
            .any(|(name, row)| row.surge.is_some() || self.heard.is_away(name));
        surges
            || self.is_special()
            || !self.workload.avoided.is_empty()
            || self.endpoints.depends_on_gateways()
            || self.workload.rebalances()
            || self.workload.spec.placement.has_affinity()
            || self.workload.spec.bundle.is_some()
            || self.workload.spec.failover.standby > 0
            || self.workload.spec.placement.mode == Mode::Duplicated
    }

    /// What the planner found, if it is not what holds for all workloads with the same needs.
    pub(super) fn findings(&self) -> Option<Findings> {
        if !self.is_special() {
            return None;
        }
        let mut names: BTreeMap<&'static str, BTreeSet<&MemberName>> = BTreeMap::new();
        for (reason, members) in self.candidates.excluded() {
            let others = members.iter();
            let others = others
                .filter(|name| !self.excluded.contains_key(*name) && !self.staying.contains(*name));
            names.entry(reason).or_default().extend(others);
        }
        for (name, exclusion) in &self.excluded {
            names.entry(exclusion.reason).or_default().insert(name);
        }
        names
            .entry(observations::REFUSED)
            .or_default()
            .extend(self.refusing.keys());
        names.entry(rooms::NO_ROOM).or_default().extend(&self.full);
        let mut excluded = Exclusions::default();
        for (reason, names) in names.into_iter().filter(|(_, names)| !names.is_empty()) {
            excluded.add(reason, names, |name| self.objection(name));
        }
        let members = self.candidates.iter().chain(&self.staying);
        // What it runs beside may go there, too.
        let follows = |name: &MemberName| {
            let exclusion = self.excluded.get(name);
            exclusion.is_some_and(|exclusion| exclusion.reason == NOT_TOGETHER)
        };
        let members = members.filter(|name| {
            let may_host = !self.rules_out(name) || follows(name);
            may_host && !self.full.contains(*name) && !self.awaits(name)
        });
        let members: Vec<_> = members
            .filter_map(|name| self.state.members.get_key_value(name))
            .collect();
        Some(self.candidates.found(excluded, &members))
    }

    fn objection(&self, name: &MemberName) -> String {
        if let Some(words) = self.refusing.get(name) {
            return observations::exclusion(words);
        }
        if self.full.contains(name) {
            let room = self.room(name);
            return room.map_or_else(String::new, |room| rooms::objection(&room, &self.least));
        }
        match (self.excluded.get(name), self.member(name)) {
            (Some(exclusion), _) => exclusion.message.clone(),
            (None, Some(member)) => self.candidates.message(name, member),
            (None, None) => String::new(),
        }
    }
}
