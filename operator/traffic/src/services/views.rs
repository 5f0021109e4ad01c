//! The leader's rows about gateways and Services, once most voters have certified them. The leader
//! is trusted only to say which members are silent.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::FutureExt as _;
use hanse_core::{
    gateway::{Export, Peer, Peers, Tenant, View},
    grant::Grant,
    id::{MemberName, WorkloadKey},
    per_host::changed_keys,
    slice::Slice,
    statement::Statement,
};
use hanse_operator_member::{
    cluster::{Cluster, terms::Terms, work_queue::WorkQueue},
    uplink::{Certificates, Confirmations, Uplink},
};
use imbl::OrdMap;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The time between two looks at the former hosts.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How long a former host stays admitted, so that its pods can finish their requests: a usual TTL
/// and grace period.
const DEPARTURE: Duration = Duration::from_mins(1);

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
    /// Former hosts, and until when they stay admitted.
    departed: BTreeMap<(Tenant, MemberName), (Peer, Instant)>,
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

    /// Whether `tenant` may be in a `namespace` that the host has made.
    pub(super) fn may_use_hosts(&self, tenant: &Tenant, namespace: &str) -> bool {
        let grants = self.terms.grants.borrow().clone().unwrap_or_default();
        tenant.owner == self.cluster.owner || tenant.is_given(namespace, &grants)
    }

    fn namespace_of(&self, tenant: &Tenant, grants: &[Grant]) -> Option<String> {
        tenant.gateway_namespace(&self.cluster.owner, grants)
    }

    pub(super) fn has(&self, namespace: &str) -> bool {
        self.rows.lock().tenants.contains_key(namespace)
    }

    /// `stored` is the tenant in the table that the namespace has.
    pub(super) fn get(&self, namespace: &str, stored: Option<&Tenant>) -> Known {
        if self.uplink.standing().borrow().revoked {
            return Known::Unused;
        }
        let rows = self.rows.lock();
        // A member whose lease is lost, or whose gateway restarts, gets no rows, and its pods still
        // need their Services.
        let Some(slice) = rows
            .told
            .as_ref()
            .filter(|it| takes_part(it, &self.cluster.member))
        else {
            return Known::Pending;
        };
        let Some(tenant) = rows.tenants.get(namespace) else {
            // So do pods that are being removed.
            let is_leaving =
                stored.is_some_and(|tenant| tenant.rows(&slice.removals).next().is_some());
            return if is_leaving {
                Known::Pending
            } else {
                Known::Unused
            };
        };
        let exports: Option<Vec<_>> = tenant
            .rows(&slice.exports)
            .map(|(key, _)| Some((key, rows.exports.get(key)?.as_ref())))
            .collect();
        let Some((peers, exports)) = rows.peers.get(tenant).zip(exports) else {
            return Known::Pending;
        };
        let departed = rows.departed.iter().filter(|((of, _), _)| of == tenant);
        let mut all: Peers = departed
            .map(|((_, member), (peer, _))| (member.clone(), peer.clone()))
            .collect();
        all.extend(peers.clone());
        Known::Certified(View::new(&self.cluster.member, tenant.clone(), all, exports).into())
    }

    /// Marks each namespace whose view changes. Ends only with the uplink.
    pub(super) async fn follow(&self, work_queue: &WorkQueue<String>) {
        let (mut slices, mut grants) = (self.uplink.slice(), self.terms.grants.clone());
        let (mut standing, mut was_revoked) = (self.uplink.standing(), false);
        let (mut due, mut certificates) = (Due::default(), Certificates::new(self.uplink));
        loop {
            let granted = grants.borrow_and_update().clone();
            let slice = slices.borrow_and_update().clone();
            if let Some((slice, granted)) = slice.zip(granted) {
                self.take(&slice, &granted, &mut due, work_queue);
                let mut changed = self.believe(&slice, &mut due, &mut certificates);
                changed.extend(self.expire_departed(&slice));
                work_queue.mark_all(
                    changed
                        .iter()
                        .filter_map(|it| self.namespace_of(it, &granted)),
                );
            }
            let has_departed = !self.rows.lock().departed.is_empty();
            tokio::select! {
                true = standing.wait_for(move |it| it.revoked != was_revoked).map(|it| it.is_ok()) => {
                    was_revoked = self.uplink.standing().borrow().revoked;
                    due.namespaces = true;
                    work_queue.mark(ALL.to_owned());
                }
                changed = slices.changed() => if changed.is_err() { return },
                Ok(()) = grants.changed() => due.namespaces = true,
                Some((row, answer)) = certificates.answer() => drop(due.rows.insert(row, answer)),
                () = sleep(LOOK_EVERY), if has_departed => {}
            }
        }
    }

    /// Notes the rows of `slice` that differ from the last slice.
    fn take(
        &self,
        slice: &Arc<Slice>,
        grants: &[Grant],
        due: &mut Due,
        work_queue: &WorkQueue<String>,
    ) {
        let mut rows = self.rows.lock();
        let before = rows.told.replace(slice.clone());
        let (exports, peers) = before
            .as_ref()
            .map_or_default(|it| (it.exports.clone(), it.peers.clone()));
        for key in changed_keys(&exports, &slice.exports) {
            due.rows.entry(Row::Export(key.clone())).or_default();
        }
        for tenant in changed_keys(&peers, &slice.peers) {
            due.namespaces |= peers.contains_key(tenant) != slice.peers.contains_key(tenant);
            due.rows.entry(Row::Peers(tenant.clone())).or_default();
        }
        let own = |slice: &Slice| takes_part(slice, &self.cluster.member);
        due.namespaces |= before.as_deref().map(own) != Some(own(slice));
        // Whether a stand-in is needed depends on the placements here.
        let moved = before.iter().flat_map(|it| slice.changed_here(it));
        work_queue.mark_all(moved.filter_map(|key| self.namespace_of(&Tenant::of(key), grants)));
        if std::mem::take(&mut due.namespaces) {
            let mut tenants: Vec<_> = slice.peers.keys().collect();
            // If a grant puts a guest into a namespace that this owner's workloads use too, the
            // owner keeps it.
            tenants.sort_by_key(|it| it.owner == self.cluster.owner);
            rows.tenants = tenants
                .into_iter()
                .filter_map(|it| Some((self.namespace_of(it, grants)?, it.clone())))
                .collect();
            work_queue.mark_all(rows.tenants.keys().cloned().chain([ALL.to_owned()]));
        }
    }

    /// Takes over the certified parts of the due rows, and asks for the other certificates. Returns
    /// the tenants of the rows.
    fn believe(
        &self,
        slice: &Slice,
        due: &mut Due,
        certificates: &mut Certificates<'_, Row>,
    ) -> BTreeSet<Tenant> {
        let (mut rows, mut tenants) = (self.rows.lock(), BTreeSet::new());
        for (row, answer) in std::mem::take(&mut due.rows) {
            let (tenant, missing) = match &row {
                Row::Export(key) => (Tenant::of(key), rows.believe_export(slice, key, &answer)),
                Row::Peers(tenant) => (tenant.clone(), rows.believe_peers(slice, tenant, &answer)),
            };
            tenants.insert(tenant);
            certificates.ask(row, missing);
        }
        // A Service that moves to a new peer would have no target until that peer is certified.
        tenants.retain(|tenant| !certificates.is_new(&Row::Peers(tenant.clone())));
        tenants
    }

    /// Drops the former hosts whose time is up, or that have lost their lease or their gateway.
    /// Returns their tenants.
    fn expire_departed(&self, slice: &Slice) -> BTreeSet<Tenant> {
        let mut tenants = BTreeSet::new();
        self.rows
            .lock()
            .departed
            .retain(|(tenant, member), (_, until)| {
                let stays = *until > Instant::now() && takes_part(slice, member);
                tenants.extend((!stays).then(|| tenant.clone()));
                stays
            });
        tenants
    }
}

/// Each method returns the statements that still need a certificate.
impl Rows {
    fn believe_export(
        &mut self,
        slice: &Slice,
        key: &WorkloadKey,
        answer: &Confirmations,
    ) -> Vec<Statement> {
        let Some(export) = slice.exports.get(key) else {
            self.exports.remove(key);
            return Vec::new();
        };
        let (workload, digest) = (key.clone(), export.digest());
        let known = self.exports.get(key).map(|known| known.digest());
        let statement = Statement::Export { workload, digest };
        if known != Some(digest) && !answer.certified.contains(&statement) {
            return vec![statement];
        }
        self.exports.insert(key.clone(), export.clone());
        Vec::new()
    }

    /// A new or changed peer counts only with a certificate. The first view of a tenant waits for
    /// an answer about every peer.
    fn believe_peers(
        &mut self,
        slice: &Slice,
        tenant: &Tenant,
        answer: &Confirmations,
    ) -> Vec<Statement> {
        let known = self.peers.remove(tenant);
        let Some(told) = slice.peers.get(tenant) else {
            return Vec::new();
        };
        let (mut believed, mut missing) = (Peers::new(), Vec::new());
        for (member, peer) in told.iter() {
            let last = known.as_ref().and_then(|known| known.get(member));
            let statement = Statement::Gateway {
                tenant: tenant.clone(),
                member: member.clone(),
                gateway: peer.gateway.clone(),
            };
            let is_known = last.is_some_and(|last| last.gateway == peer.gateway);
            if is_known || answer.certified.contains(&statement) {
                believed.insert(member.clone(), peer.clone());
            } else {
                believed.extend(last.map(|last| (member.clone(), last.clone())));
                missing.push(statement);
            }
        }
        for (member, peer) in known.iter().flatten() {
            if !told.contains_key(member) {
                let stay = (peer.clone(), Instant::now() + DEPARTURE);
                self.departed.insert((tenant.clone(), member.clone()), stay);
            }
        }
        if known.is_some() || missing.iter().all(|it| answer.refused.contains(it)) {
            self.peers.insert(tenant.clone(), believed);
        } else {
            // Nothing of this answer is kept, so the next request is about every peer again.
            missing.extend_from_slice(&answer.certified);
        }
        missing
    }
}

/// Whether `member` can be in the leader's rows.
fn takes_part(slice: &Slice, member: &MemberName) -> bool {
    let row = slice.members.get(member);
    row.is_some_and(|it| it.lease.is_held() && it.gateway.is_some())
}

/// On a work queue of namespaces: all namespaces that have objects of the gateway. No namespace has
/// this name.
pub(super) const ALL: &str = "*";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Row {
    Export(WorkloadKey),
    Peers(Tenant),
}

/// The work left by changes of the slice.
#[derive(Default)]
struct Due {
    /// Each row with the answer that has just arrived, if any.
    rows: BTreeMap<Row, Confirmations>,
    /// Whether tenants have to be mapped to namespaces again.
    namespaces: bool,
}
