//! Keeps the catalog up to date with the slice and the probes. The cost of a round depends only on
//! the rows that have changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use hanse_core::{
    id::{FederationId, WorkloadKey},
    per_host::changed_keys,
    slice::Slice,
    statement::Statement,
    traffic::{Claim, Entry, Presence, Routed},
};
use hanse_operator_member::{
    settings::Settings,
    uplink::{Certificates, Uplink},
};
use imbl::OrdMap;
use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval},
};

use super::{catalog::Catalog, probes::Probes, verify::Check, zones::name_servers};

/// The time between two looks at the hosts that run on without a leader.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Ends only with the uplink.
pub fn follow<'a>(
    settings: &'a Settings,
    uplink: &'a Uplink,
    federation: FederationId,
    published: &'a watch::Sender<Arc<Catalog>>,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let probes = Probes::new(settings);
        let mut follower = Follower {
            settings,
            uplink,
            federation,
            probes: &probes,
            catalog: Catalog::unloaded(settings.dns.zones.clone()),
            told: OrdMap::new(),
            believed: BTreeMap::new(),
            doubted: BTreeMap::new(),
            certificates: Certificates::new(uplink),
            running_on: BTreeSet::new(),
        };
        tokio::select! {
            () = follower.run(published) => {}
            () = probes.run() => {}
        }
    })
}

struct Follower<'a> {
    settings: &'a Settings,
    uplink: &'a Uplink,
    federation: FederationId,
    probes: &'a Probes<'a>,
    catalog: Catalog,
    /// The rows of the last slice.
    told: OrdMap<WorkloadKey, Arc<Routed>>,
    believed: BTreeMap<WorkloadKey, Routed>,
    /// The claims of the told rows that are not believed.
    doubted: BTreeMap<WorkloadKey, Claim>,
    /// The workloads whose hosts are known to run on, while this member's lease is nearly over.
    running_on: BTreeSet<WorkloadKey>,
    certificates: Certificates<'a, WorkloadKey>,
}

impl Follower<'_> {
    async fn run(&mut self, published: &watch::Sender<Arc<Catalog>>) {
        let (mut slices, mut standing) = (self.uplink.slice(), self.uplink.standing());
        slices.mark_changed();
        let mut looks = interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                changed = slices.changed() => {
                    let Ok(()) = changed else { return };
                    let newest = slices.borrow_and_update().clone();
                    if let Some(slice) = newest.filter(|_| self.uplink.is_strict()) {
                        self.take(&slice);
                    }
                }
                Some((key, answer)) = self.certificates.answer() => self.refresh(&key, &answer.certified),
                workloads = self.probes.changed() => for key in &workloads {
                    self.refresh(key, &[]);
                },
                Ok(()) = standing.changed() => {}
                _ = looks.tick() => if !self.follow_hosts() { continue },
            }
            self.catalog.lease_ends = standing.borrow_and_update().lease_ends;
            published.send_replace(self.catalog.clone().into());
        }
    }

    /// Updates `running_on`, and returns whether it has changed.
    fn follow_hosts(&mut self) -> bool {
        let slice = self.uplink.slice().borrow().clone();
        let mut running_on = BTreeSet::new();
        if let Some(slice) = slice.filter(|_| self.uplink.lease_left() < 2 * LOOK_EVERY) {
            for (key, row) in self
                .believed
                .iter()
                .filter(|(_, row)| row.claim.stops_with_lease)
            {
                let own_terms = slice
                    .placements
                    .get(key)
                    .and_then(|placement| placement.terms());
                let runs_here =
                    own_terms.is_some_and(|(_, terms)| !self.uplink.permit_left(terms).is_zero());
                let mut placed = row.hosts.iter().filter(|(_, host)| {
                    matches!(host.presence, Presence::Heard | Presence::Silent)
                });
                let permits = self.uplink.permits();
                let is_heard = permits.promised.hears(key, false);
                if runs_here || is_heard || placed.any(|(name, _)| permits.runs_on(name)) {
                    running_on.insert(key.clone());
                }
            }
        }
        let changed = &running_on ^ &self.running_on;
        self.running_on = running_on;
        for key in &changed {
            self.refresh(key, &[]);
        }
        !changed.is_empty()
    }

    fn take(&mut self, slice: &Slice) {
        let before = std::mem::replace(&mut self.told, slice.names.clone());
        for key in changed_keys(&before, &slice.names) {
            self.refresh(key, &[]);
        }
        self.catalog.name_servers = name_servers(slice, &self.settings.name, &self.settings.dns);
        self.catalog.serial = u32::try_from(slice.federation.index % (1 << 32)).unwrap_or_default();
    }

    fn refresh(&mut self, key: &WorkloadKey, certified: &[Statement]) {
        let mut check = Check {
            federation: &self.federation,
            workload: key,
            certified,
            missing: Vec::new(),
        };
        let row = self
            .told
            .get(key)
            .and_then(|told| check.believe(told, self.believed.get(key)));
        self.certificates.ask(key.clone(), check.missing);
        let told = self.told.get(key).filter(|_| row.is_none());
        self.doubt(key, told.map(|told| told.claim.clone()));
        self.list(key.clone(), row);
    }

    /// Replaces the uncertified names of one workload.
    fn doubt(&mut self, key: &WorkloadKey, claim: Option<Claim>) {
        let names = &mut self.catalog.uncertified;
        if let Some(old) = self.doubted.remove(key) {
            for route in &old.routes {
                names.remove(old.born, key, &route.host);
            }
        }
        let Some(claim) = claim else { return };
        for route in claim
            .routes
            .iter()
            .filter(|route| self.settings.dns.zones.serve(&key.owner, &route.host))
        {
            names.insert(
                claim.born,
                key,
                Entry {
                    route: route.clone(),
                    needs_lease: false,
                    endpoints: Vec::new(),
                },
            );
        }
        self.doubted.insert(key.clone(), claim);
    }

    /// Replaces the entries of one workload.
    fn list(&mut self, key: WorkloadKey, row: Option<Routed>) {
        if let Some(old) = self.believed.remove(&key) {
            let new = row.as_ref().map(|row| &row.claim);
            self.catalog.unlist(&key, &old.claim, new);
        }
        self.probes.aim(&key, row.as_ref());
        let failed = row.as_ref().map(|row| self.probes.failed(&key, row));
        self.uplink
            .report_names(&key, |report| report.failed = failed.unwrap_or_default());
        self.catalog.challenges.remove(&key);
        let Some(row) = row else { return };
        let challenges = row.challenges();
        if !challenges.is_empty() {
            self.catalog.challenges.insert(key.clone(), challenges);
        }
        for route in row
            .claim
            .routes
            .iter()
            .filter(|it| self.settings.dns.zones.serve(&key.owner, &it.host))
        {
            let chosen = row.choose(route, |address| {
                self.probes.passes(&key, &row, route, *address)
            });
            let entry = Entry {
                route: route.clone(),
                needs_lease: row.claim.stops_with_lease && !self.running_on.contains(&key),
                endpoints: chosen.into_iter().map(|(_, it)| it).collect(),
            };
            self.catalog.list(row.claim.born, &key, entry);
        }
        self.believed.insert(key, row);
    }
}
