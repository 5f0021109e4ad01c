//! The slices of all members. Each row is built once for each change, however many members receive
//! it, and the slices share their tables.

use std::{collections::BTreeSet, mem, sync::Arc};

use imbl::{OrdMap, OrdSet};

use super::{
    AssignedPlacement, FederationView, OwnedWorkload, Slice, Standing,
    gateways::{GatewayRows, Moment},
    members::MemberList,
    names::routed,
    recent::Recent,
    rows, set,
};
use crate::{
    id::{MemberName, OwnerName, WorkloadKey},
    level::Level,
    per_host::changed_keys,
    schedule::Findings,
    state::{Removal, State},
    traffic::{Routed, is_external},
};

/// The slices of all members, as of one state and one standing. A clone costs nothing.
#[derive(Debug, Clone)]
pub struct Slices {
    /// Grows with each state and standing.
    pub(super) number: u64,
    leader: MemberName,
    term: u64,
    state: Arc<State>,
    standing: Arc<Standing>,
    /// `None` while the ledger is empty.
    federation: Option<FederationView>,
    pub(super) members: MemberList,
    pub(super) recent: Recent,
    hosts: OrdMap<MemberName, OfHost>,
    owners: OrdMap<OwnerName, OfOwner>,
    gateways: GatewayRows,
    /// The owner behind each number of findings. Two owners never share needs.
    finders: OrdMap<u64, OwnerName>,
}

/// The rows that only one member receives.
#[derive(Debug, Clone, Default)]
struct OfHost {
    placements: OrdMap<WorkloadKey, Arc<AssignedPlacement>>,
    removals: OrdMap<WorkloadKey, Removal>,
    names: OrdMap<WorkloadKey, Arc<Routed>>,
    old_records: OrdMap<WorkloadKey, ()>,
}

/// The rows that each member of one owner receives.
#[derive(Debug, Clone, Default)]
struct OfOwner {
    members: OrdSet<MemberName>,
    /// The members, of any owner, with a zone for this owner.
    name_servers: OrdSet<MemberName>,
    workloads: OrdMap<WorkloadKey, Arc<OwnedWorkload>>,
    findings: OrdMap<u64, Arc<Findings>>,
}

impl OfOwner {
    /// Whether external-dns has yet to read the addresses of a host name of the workload `key`.
    fn awaits_records(&self, state: &State, key: &WorkloadKey, row: &Routed) -> bool {
        let Some(workload) = self
            .workloads
            .get(key)
            .filter(|_| state.level >= Level::SAFE_DATA)
        else {
            return false;
        };
        row.claim.routes.iter().any(|route| {
            let servers = self
                .name_servers
                .iter()
                .filter_map(|server| state.members.get(server));
            let zones = servers
                .filter(|server| !server.lease.is_revoked())
                .map(|server| &server.zones);
            is_external(zones, &key.owner, &route.host)
                && !row.is_published(route, &workload.name_reports)
        })
    }
}

/// The members for which a change is more than a new ledger height or news of other members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Concerned {
    /// All members.
    Everyone,
    /// These.
    Members(BTreeSet<MemberName>),
}

/// The changes of one step.
#[derive(Default)]
struct News {
    federation: bool,
    /// The members whose own rows changed.
    members: BTreeSet<MemberName>,
    /// The owners whose shared rows changed.
    owners: BTreeSet<OwnerName>,
}

impl Slices {
    /// The slices of an empty ledger, as `leader` shows them in `term`.
    #[must_use]
    pub fn new(leader: MemberName, term: u64) -> Self {
        Self {
            number: 0,
            leader,
            term,
            state: Arc::default(),
            standing: Arc::default(),
            federation: None,
            members: MemberList::default(),
            recent: Recent::default(),
            hosts: OrdMap::new(),
            owners: OrdMap::new(),
            gateways: GatewayRows::default(),
            finders: OrdMap::new(),
        }
    }

    /// The state that they show.
    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Which of the slices of this term they are.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.number
    }

    /// The term in which they are shown.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The slice of `member`. `None` where it is no member, was revoked, or the ledger is empty.
    #[must_use]
    pub fn of(&self, member: &MemberName) -> Option<Slice> {
        let row = self.members.rows().get(member)?;
        if row.lease.is_revoked() {
            return None;
        }
        let host = self.hosts.get(member).cloned().unwrap_or_default();
        let owner = self.owners.get(&row.owner).cloned().unwrap_or_default();
        let gateway = self.gateways.of(member);
        Some(Slice {
            federation: self.federation.clone()?,
            members: self.members.rows().clone(),
            heard: self.members.heard().clone(),
            placements: host.placements,
            removals: host.removals,
            workloads: owner.workloads,
            findings: owner.findings,
            names: host.names,
            old_records: host.old_records,
            peers: gateway.peers,
            exports: gateway.exports,
        })
    }

    /// Advances to a later state and standing. Costs only the changes.
    pub fn advance(&mut self, state: Arc<State>, standing: Arc<Standing>) -> Concerned {
        self.number += 1;
        let state = mem::replace(&mut self.state, state);
        let standing = mem::replace(&mut self.standing, standing);
        let mut news = News::default();
        self.tell_hosts(&state, &mut news);
        let mut workloads = self.tell_owners(&state, &standing, &mut news);
        workloads.extend(self.follow_zones(&state));
        self.tell_name_servers(&state, &workloads, &mut news);
        self.tell_gateways(&state, &standing, &mut news);
        self.tell_findings(&standing, &mut news);
        self.list_members(&state, &standing, &mut news);
        self.tell_federation(&mut news);
        if news.federation {
            return Concerned::Everyone;
        }
        let owners = news.owners.iter();
        let of_owners = owners.filter_map(|owner| Some(&self.owners.get(owner)?.members));
        news.members.extend(of_owners.flatten().cloned());
        Concerned::Members(news.members)
    }

    fn tell_hosts(&mut self, before: &State, news: &mut News) {
        let now = &self.state;
        let mut workloads = now.decided_since(before);
        // The roles and the duties of copies depend on the leases of their members.
        for member in changed_keys(&before.members, &now.members) {
            if before.holds_lease(member) != now.holds_lease(member) {
                let hosted = now.placements.at(member).chain(now.prepared.at(member));
                workloads.extend(hosted.filter(|key| now.has_data(key)));
            }
        }
        for key in workloads {
            let hosts: BTreeSet<_> = before.hosts_of(key).chain(now.hosts_of(key)).collect();
            for host in hosts {
                let table = self.hosts.entry(host.clone()).or_default();
                let is_placed = set(&mut table.placements, key, rows::placement(now, key, host));
                let removal = now.removals.get(key, host).copied();
                if set(&mut table.removals, key, removal) || is_placed {
                    news.members.insert(host.clone());
                }
            }
        }
    }

    /// Returns the workloads that name servers may see differently now.
    fn tell_owners(
        &mut self,
        before: &State,
        heard: &Standing,
        news: &mut News,
    ) -> BTreeSet<WorkloadKey> {
        let (now, hearing) = (&self.state, &self.standing);
        let mut workloads = now.decided_since(before);
        workloads.extend(hearing.reports.changed_since(&heard.reports));
        workloads.extend(hearing.name_reports.changed_since(&heard.name_reports));
        workloads.extend(changed_keys(&heard.diagnoses, &hearing.diagnoses));
        workloads.extend(changed_keys(&heard.shortages, &hearing.shortages));
        // Whether the lease of a host is held is in the row of the workload, and so is how the host
        // is.
        let members = changed_keys(&before.members, &now.members);
        for host in members.chain(hearing.others_than(heard)) {
            let here = now.placements.at(host).chain(now.prepared.at(host));
            workloads.extend(here.chain(now.removals.at(host)));
            workloads.extend(hearing.name_reports.at(host));
        }
        let mut served = BTreeSet::new();
        for key in workloads {
            let table = self.owners.entry(key.owner.clone()).or_default();
            if set(&mut table.workloads, key, rows::workload(now, hearing, key)) {
                news.owners.insert(key.owner.clone());
            }
            if !table.name_servers.is_empty() {
                served.insert(key.clone());
            }
        }
        served
    }

    /// Empties the names of each member whose zones changed. Returns the workloads to fill them
    /// from.
    fn follow_zones(&mut self, before: &State) -> Vec<WorkloadKey> {
        let mut workloads = Vec::new();
        for name in changed_keys(&before.members, &self.state.members) {
            let [old, new] = [before, &self.state]
                .map(|it| it.members.get(name).map_or_default(|row| row.zones.clone()));
            if old == new {
                continue;
            }
            self.hosts.entry(name.clone()).or_default().names.clear();
            for zone in old.0.into_values() {
                let table = self.owners.entry(zone.owner).or_default();
                table.name_servers.remove(name);
                workloads.extend(table.workloads.keys().cloned());
            }
            for zone in new.0.into_values() {
                let table = self.owners.entry(zone.owner).or_default();
                table.name_servers.insert(name.clone());
                workloads.extend(table.workloads.keys().cloned());
            }
        }
        workloads
    }

    fn tell_name_servers(
        &mut self,
        before: &State,
        workloads: &BTreeSet<WorkloadKey>,
        news: &mut News,
    ) {
        let describe = |name: &MemberName| {
            self.state
                .members
                .get(name)
                .map(|row| (&row.owner, &row.attributes))
        };
        let is_silent = |name: &MemberName| self.standing.suspects.silent.contains(name);
        for key in workloads {
            let Some(table) = self.owners.get(&key.owner) else {
                continue;
            };
            let row = table
                .workloads
                .get(key)
                .and_then(|it| routed(it, describe, is_silent))
                .map(Arc::new);
            let is_outdated = row
                .as_ref()
                .is_some_and(|row| table.awaits_records(&self.state, key, row));
            for host in before.hosts_of(key).chain(self.state.hosts_of(key)) {
                let leaves = self.state.removals.get(key, host).is_some()
                    || self.state.prepared.get(key, host).is_some();
                let old_records = &mut self.hosts.entry(host.clone()).or_default().old_records;
                if set(old_records, key, (is_outdated && leaves).then_some(())) {
                    news.members.insert(host.clone());
                }
            }
            for server in &table.name_servers {
                let Some(member) = self.state.members.get(server) else {
                    continue;
                };
                let served = row.clone().filter(|it| {
                    it.claim
                        .routes
                        .iter()
                        .any(|route| member.zones.serve(&key.owner, &route.host))
                });
                if set(
                    &mut self.hosts.entry(server.clone()).or_default().names,
                    key,
                    served,
                ) {
                    news.members.insert(server.clone());
                }
            }
        }
    }

    fn tell_gateways(&mut self, state: &State, standing: &Standing, news: &mut News) {
        let now = Moment {
            state: &self.state,
            standing: &self.standing,
        };
        let told = self.gateways.advance(Moment { state, standing }, now);
        news.members.extend(told);
    }

    fn tell_findings(&mut self, heard: &Standing, news: &mut News) {
        let hearing = &self.standing;
        let mut numbers: BTreeSet<u64> = BTreeSet::new();
        numbers.extend(changed_keys(&heard.findings, &hearing.findings));
        for key in changed_keys(&heard.diagnoses, &hearing.diagnoses) {
            if let Some(diagnosis) = hearing.diagnoses.get(key) {
                self.finders.insert(diagnosis.findings, key.owner.clone());
                numbers.insert(diagnosis.findings);
            }
        }
        for number in &numbers {
            let Some(owner) = self.finders.get(number).cloned() else {
                continue;
            };
            let findings = hearing.findings.get(number).cloned();
            if findings.is_none() {
                self.finders.remove(number);
            }
            let table = self.owners.entry(owner.clone()).or_default();
            if set(&mut table.findings, number, findings) {
                news.owners.insert(owner);
            }
        }
    }

    fn list_members(&mut self, before: &State, heard: &Standing, news: &mut News) {
        let now = &self.state;
        let changed = changed_keys(&before.members, &now.members);
        let mut names: BTreeSet<&MemberName> = changed.collect();
        // Each row says how many placements there are.
        for key in now.placements.changed_since(&before.placements) {
            let hosts = before.placements.of(key).chain(now.placements.of(key));
            names.extend(hosts.map(|(host, _)| host));
        }
        for name in names {
            let row = rows::member(now, name);
            if let Some(row) = &row {
                let table = self.owners.entry(row.owner.clone()).or_default();
                table.members.insert(name.clone());
            }
            if self.members.set(name, row) {
                self.recent.add(name);
                news.members.insert(name.clone());
            }
        }
        for name in self.standing.others_than(heard) {
            if self.members.hear(name, rows::heard(&self.standing, name)) {
                self.recent.hear(name);
                news.members.insert(name.clone());
            }
        }
    }

    fn tell_federation(&mut self, news: &mut News) {
        let now = rows::federation(&self.state, &self.standing, &self.leader, self.term);
        let before = mem::replace(&mut self.federation, now);
        // These fields change all the time, and no member waits for them.
        let at_its_height = before.zip(self.federation.as_ref()).map(|(before, now)| {
            let (index, head, drilled) = (now.index, now.head, now.drilled);
            FederationView {
                index,
                head,
                drilled,
                readers_changed: now.readers_changed,
                motions: now.motions.clone(),
                ..before
            }
        });
        news.federation = at_its_height != self.federation;
    }
}
