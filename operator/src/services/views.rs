//! The leader's rows about gateways and Services, once most voters have certified them. The leader is believed only about silence.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use hanse_core::{
    gateway::{Export, Peers, Tenant, View},
    grant::Grant,
    id::WorkloadKey,
    per_host::changed_keys,
    slice::Slice,
    statement::Statement,
};
use imbl::OrdMap;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::{
    cluster::{Cluster, agenda::Agenda},
    observe::Terms,
    uplink::Uplink,
};

/// The pause before statements without a certificate are sent again.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The facts for one namespace of this cluster.
pub(super) enum Known {
    /// No tenant uses the gateway there.
    Unused,
    /// Not all rows are certified yet, as after a restart. The stored view holds meanwhile.
    Pending,
    Certified(Box<View>),
}

pub(super) struct Views<'a> {
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    terms: &'a Terms,
    rows: Mutex<Rows>,
}

#[derive(Default)]
struct Rows {
    /// The last slice. `None` before the first slice and the local grants.
    told: Option<Arc<Slice>>,
    /// The tenant of each namespace, by the local grants.
    tenants: BTreeMap<String, Tenant>,
    exports: OrdMap<WorkloadKey, Arc<Export>>,
    peers: BTreeMap<Tenant, Peers>,
}

impl<'a> Views<'a> {
    pub(super) fn new(cluster: &'a Cluster, uplink: &'a Uplink, terms: &'a Terms) -> Self {
        Self {
            cluster,
            uplink,
            terms,
            rows: Mutex::default(),
        }
    }

    /// Whether this cluster's own grants give `namespace` to `tenant`; `true` until they are read.
    pub(super) fn is_granted(&self, tenant: &Tenant, namespace: &str) -> bool {
        let grants = self.terms.grants.borrow().clone();
        grants.is_none_or(|it| self.namespace_of(tenant, &it).as_deref() == Some(namespace))
    }

    fn namespace_of(&self, tenant: &Tenant, grants: &[Grant]) -> Option<String> {
        tenant.gateway_namespace(&self.cluster.owner, grants)
    }

    pub(super) fn has(&self, namespace: &str) -> bool {
        self.rows.lock().tenants.contains_key(namespace)
    }

    pub(super) fn get(&self, namespace: &str) -> Known {
        let rows = self.rows.lock();
        // A member whose lease is lost, or whose gateway restarts, gets no rows, and its pods still need their Services.
        let takes_part = |slice: &&Arc<Slice>| {
            let own = slice.members.get(&self.cluster.member);
            own.is_some_and(|it| it.lease.is_held() && it.gateway.is_some())
        };
        let Some(slice) = rows.told.as_ref().filter(takes_part) else {
            return Known::Pending;
        };
        let Some(tenant) = rows.tenants.get(namespace) else {
            return Known::Unused;
        };
        let exports: Option<Vec<_>> = tenant
            .rows(&slice.exports)
            .map(|(key, _)| Some((key, rows.exports.get(key)?.as_ref())))
            .collect();
        match rows.peers.get(tenant).zip(exports) {
            Some((peers, exports)) => {
                let view = View::new(&self.cluster.member, tenant.clone(), peers.clone(), exports);
                Known::Certified(Box::new(view))
            }
            None => Known::Pending,
        }
    }

    /// Marks each namespace whose view changes. Ends only with the uplink.
    pub(super) async fn follow(&self, agenda: &Agenda<String>) {
        let (mut slices, mut grants) = (self.uplink.slice(), self.terms.grants.clone());
        let mut due = Due::default();
        loop {
            let granted = grants.borrow_and_update().clone();
            let slice = slices.borrow_and_update().clone();
            if let Some((slice, granted)) = slice.zip(granted) {
                self.take(&slice, &granted, &mut due, agenda);
                let changed = self.certify(&slice, &mut due).await;
                agenda.mark_all(
                    changed
                        .iter()
                        .filter_map(|it| self.namespace_of(it, &granted)),
                );
            }
            tokio::select! {
                changed = slices.changed() => if changed.is_err() { return },
                Ok(()) = grants.changed() => due.namespaces = true,
                () = sleep(ASK_AGAIN), if !(due.exports.is_empty() && due.peers.is_empty()) => {}
            }
        }
    }

    /// Notes the rows of `slice` that differ from the last slice.
    fn take(&self, slice: &Arc<Slice>, grants: &[Grant], due: &mut Due, agenda: &Agenda<String>) {
        let mut rows = self.rows.lock();
        let before = rows.told.replace(slice.clone());
        let (exports, peers) = before
            .as_ref()
            .map(|it| (it.exports.clone(), it.peers.clone()))
            .unwrap_or_default();
        due.exports
            .extend(changed_keys(&exports, &slice.exports).cloned());
        for tenant in changed_keys(&peers, &slice.peers) {
            due.namespaces |= peers.contains_key(tenant) != slice.peers.contains_key(tenant);
            due.peers.insert(tenant.clone());
        }
        let own = |slice: &Slice| {
            let row = slice.members.get(&self.cluster.member);
            row.map(|it| (it.lease.is_held(), it.gateway.is_some()))
        };
        due.namespaces |= before.as_deref().map(own) != Some(own(slice));
        // Whether a stand-in is needed depends on the placements here.
        let moved = before.iter().flat_map(|it| slice.changed_here(it));
        agenda.mark_all(moved.filter_map(|key| self.namespace_of(&Tenant::of(key), grants)));
        if std::mem::take(&mut due.namespaces) {
            let mut tenants: Vec<_> = slice.peers.keys().collect();
            // If a grant puts a guest into a namespace that this owner's workloads use too, the owner keeps it.
            tenants.sort_by_key(|it| it.owner == self.cluster.owner);
            rows.tenants = tenants
                .into_iter()
                .filter_map(|it| Some((self.namespace_of(it, grants)?, it.clone())))
                .collect();
            agenda.mark_all(rows.tenants.keys().cloned().chain([ALL.to_owned()]));
        }
    }

    /// Takes over the due rows that get a certificate. Returns their tenants.
    async fn certify(&self, slice: &Slice, due: &mut Due) -> BTreeSet<Tenant> {
        let exports = due
            .exports
            .iter()
            .map(|key| self.certify_export(slice, key));
        let peers = due
            .peers
            .iter()
            .map(|tenant| self.certify_peers(slice, tenant));
        let (exports, peers): (Vec<_>, Vec<_>) = (exports.collect(), peers.collect());
        let (exports, peers) = tokio::join!(join_all(exports), join_all(peers));
        let mut changed = due.peers.clone();
        changed.extend(due.exports.iter().map(Tenant::of));
        let (mut exports, mut peers) = (exports.into_iter(), peers.into_iter());
        due.exports.retain(|_| exports.next() == Some(false));
        due.peers.retain(|_| peers.next() == Some(false));
        changed
    }

    async fn certify_export(&self, slice: &Slice, key: &WorkloadKey) -> bool {
        let Some(export) = slice.exports.get(key) else {
            self.rows.lock().exports.remove(key);
            return true;
        };
        let statement = Statement::Export {
            workload: key.clone(),
            digest: export.digest(),
        };
        let is_certified = self.uplink.certify(statement).await.is_ok();
        if is_certified {
            self.rows.lock().exports.insert(key.clone(), export.clone());
        }
        is_certified
    }

    /// A peer that left goes at once. A new or changed peer counts only with a certificate.
    async fn certify_peers(&self, slice: &Slice, tenant: &Tenant) -> bool {
        let Some(told) = slice.peers.get(tenant) else {
            self.rows.lock().peers.remove(tenant);
            return true;
        };
        let known = self.rows.lock().peers.get(tenant).cloned();
        let (mut believed, mut is_complete) = (Peers::new(), true);
        for (member, peer) in told.iter() {
            let last = known.as_ref().and_then(|it| it.get(member));
            let statement = Statement::Gateway {
                tenant: tenant.clone(),
                member: member.clone(),
                gateway: peer.gateway.clone(),
            };
            let is_believed = last.is_some_and(|it| it.gateway == peer.gateway)
                || is_complete && self.uplink.certify(statement).await.is_ok();
            is_complete &= is_believed;
            let peer = if is_believed { Some(peer) } else { last };
            believed.extend(peer.map(|it| (member.clone(), it.clone())));
        }
        if is_complete || known.is_some() {
            self.rows.lock().peers.insert(tenant.clone(), believed);
        }
        is_complete
    }
}

/// On an agenda of namespaces: all namespaces that have objects of the gateway. No namespace has this name.
pub(super) const ALL: &str = "*";

/// The work left by changes of the slice.
#[derive(Default)]
struct Due {
    exports: BTreeSet<WorkloadKey>,
    peers: BTreeSet<Tenant>,
    /// Whether tenants have to be mapped to namespaces again.
    namespaces: bool,
}
