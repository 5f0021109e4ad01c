//! The rows for members with a gateway: the Services and the other gateways of each tenant that
//! they host.

use std::{collections::BTreeSet, sync::Arc};

use imbl::{OrdMap, OrdSet};

use super::{Standing, set};
use crate::{
    gateway::{Export, Peer, Peers, Tenant},
    id::{MemberName, WorkloadKey},
    per_host::changed_keys,
    state::State,
};

/// The rows of all members. Empty, and free of cost, while no member has a gateway.
#[derive(Debug, Clone, Default)]
pub(super) struct GatewayRows {
    with_gateway: OrdSet<MemberName>,
    exports: OrdMap<WorkloadKey, Arc<Export>>,
    /// The allowed hosts of each tenant, with their workloads.
    hosts: OrdMap<Tenant, OrdMap<MemberName, OrdSet<WorkloadKey>>>,
    peers: OrdMap<Tenant, Arc<Peers>>,
    members: OrdMap<MemberName, MemberRows>,
}

/// The rows of one member.
#[derive(Debug, Clone, Default)]
pub(super) struct MemberRows {
    pub(super) exports: OrdMap<WorkloadKey, Arc<Export>>,
    pub(super) peers: OrdMap<Tenant, Arc<Peers>>,
}

/// The ledger and the leader's soft state at one moment.
#[derive(Clone, Copy)]
pub(super) struct Moment<'a> {
    pub(super) state: &'a State,
    pub(super) standing: &'a Standing,
}

impl GatewayRows {
    pub(super) fn of(&self, member: &MemberName) -> MemberRows {
        self.members.get(member).cloned().unwrap_or_default()
    }

    /// Follows a change. Returns the members whose rows changed.
    pub(super) fn advance(&mut self, before: Moment<'_>, now: Moment<'_>) -> BTreeSet<MemberName> {
        let was_empty = self.with_gateway.is_empty();
        let mut tenants = self.follow_members(before, now);
        if self.with_gateway.is_empty() {
            return std::mem::take(self).members.keys().cloned().collect();
        }
        let mut workloads = now.state.decided_since(before.state);
        if was_empty || before.state.level != now.state.level {
            workloads.extend(now.state.workloads.iter().map(|(key, _)| key));
        }
        let mut told = BTreeSet::new();
        for key in workloads {
            self.follow_hosts(key, before.state, now.state);
            self.follow_export(key, now, &mut told);
            tenants.insert(Tenant::of(key));
        }
        for key in now.standing.reports.changed_since(&before.standing.reports) {
            self.follow_export(key, now, &mut told);
        }
        for tenant in &tenants {
            self.follow_peers(tenant, now, &mut told);
        }
        told
    }

    /// Returns the tenants of the gateways whose members changed.
    fn follow_members(&mut self, before: Moment<'_>, now: Moment<'_>) -> BTreeSet<Tenant> {
        let (state, mut tenants) = (now.state, BTreeSet::new());
        let changed = changed_keys(&before.state.members, &state.members);
        for name in changed.chain(now.standing.others_than(before.standing)) {
            let has_gateway = state
                .members
                .get(name)
                .is_some_and(|it| it.gateway.is_some());
            let had_gateway = if has_gateway {
                self.with_gateway.insert(name.clone())
            } else {
                self.with_gateway.remove(name)
            };
            if has_gateway || had_gateway.is_some() {
                let placed = state.placements.at(name).chain(state.prepared.at(name));
                tenants.extend(placed.map(Tenant::of));
            }
        }
        tenants
    }

    fn follow_hosts(&mut self, key: &WorkloadKey, before: &State, now: &State) {
        let tenant = Tenant::of(key);
        let mut hosts = self.hosts.remove(&tenant).unwrap_or_default();
        for host in before.hosts_of(key) {
            let workloads = hosts.get(host).map(|it| it.without(key));
            set(&mut hosts, host, workloads.filter(|it| !it.is_empty()));
        }
        let placed = now.placements.of(key).map(|(host, _)| host);
        let placed = placed.chain(now.prepared.of(key).map(|(host, _)| host));
        for host in placed.filter(|it| now.is_allowed_host(key, it)) {
            hosts.entry(host.clone()).or_default().insert(key.clone());
        }
        if !hosts.is_empty() {
            self.hosts.insert(tenant, hosts);
        }
    }

    fn follow_export(
        &mut self,
        key: &WorkloadKey,
        now: Moment<'_>,
        told: &mut BTreeSet<MemberName>,
    ) {
        let ready = |host: &MemberName| Some(now.standing.reports.get(key, host)?.ready);
        let export = Export::balanced(now.state, key, ready).map(Arc::new);
        if !set(&mut self.exports, key, export.clone()) {
            return;
        }
        let peers = self.peers.get(&Tenant::of(key));
        for member in peers.iter().flat_map(|it| it.keys()) {
            let rows = self.members.entry(member.clone()).or_default();
            set(&mut rows.exports, key, export.clone());
            told.insert(member.clone());
        }
    }

    fn follow_peers(&mut self, tenant: &Tenant, now: Moment<'_>, told: &mut BTreeSet<MemberName>) {
        let hosts = self.hosts.get(tenant).into_iter().flat_map(OrdMap::keys);
        let peers: Peers = hosts
            .filter_map(|name| Some((name.clone(), peer(tenant, name, now)?)))
            .collect();
        let old = self.peers.get(tenant).cloned().unwrap_or_default();
        if *old == peers {
            return;
        }
        let new = Arc::new(peers);
        for member in old.keys().chain(new.keys()) {
            let is_peer = new.contains_key(member);
            let rows = self.members.entry(member.clone()).or_default();
            set(&mut rows.peers, tenant, is_peer.then(|| new.clone()));
            if is_peer != old.contains_key(member) {
                for (key, export) in tenant.rows(&self.exports) {
                    set(&mut rows.exports, key, is_peer.then(|| export.clone()));
                }
            }
            told.insert(member.clone());
        }
        set(
            &mut self.peers,
            tenant,
            Some(new).filter(|it| !it.is_empty()),
        );
    }
}

/// The gateway of a host that consents, and that holds its lease or may still serve.
fn peer(tenant: &Tenant, host: &MemberName, now: Moment<'_>) -> Option<Peer> {
    let state = now.state;
    let member = state
        .members
        .get(host)
        .filter(|row| !row.lease.is_revoked())?;
    let is_lost = !member.lease.is_held();
    if is_lost
        && !state
            .placements
            .at(host)
            .chain(state.removals.at(host))
            .any(|key| tenant.has(key) && state.stays_reachable(key, host))
    {
        return None;
    }
    let gateway = member.gateway.clone()?;
    tenant.gateway_namespace(&member.owner, &member.grants)?;
    Some(Peer {
        gateway,
        is_silent: is_lost || now.standing.suspects.silent.contains(host),
    })
}
