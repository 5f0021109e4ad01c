//! The verified contents of this member's zones.

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    id::{Generation, WorkloadKey},
    traffic::{Challenges, Claim, Directory, Entry, Listing},
    zone::Zones,
};
use imbl::{OrdMap, OrdSet};
use tokio::time::Instant;

/// The zones at one moment.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    pub(super) zones: Zones,
    pub(super) directory: Directory,
    /// The listed names for which this server has had an address. Any other name may only lack the
    /// first report of its hosts.
    pub(super) addressed: OrdSet<String>,
    /// The pending ACME challenges of each workload that has any.
    pub(super) challenges: OrdMap<WorkloadKey, Challenges>,
    /// The NS records of each zone whose names the leader sends.
    pub(super) name_servers: BTreeMap<String, Vec<String>>,
    /// The names that the leader has sent for new workloads, and that are not certified yet.
    pub(super) uncertified: Directory,
    /// The height of the ledger, modulo 2³².
    pub(super) serial: u32,
    /// The end of this member's lease.
    pub(super) lease_ends: Option<Instant>,
}

impl Catalog {
    /// The zones before the first slice.
    #[must_use]
    pub fn unloaded(zones: Zones) -> Self {
        Self {
            zones,
            ..Self::default()
        }
    }

    /// Adds one name of a workload.
    pub(super) fn list(&mut self, born: Generation, workload: &WorkloadKey, entry: Entry) {
        if !entry.endpoints.is_empty() {
            self.addressed.insert(entry.route.host.clone());
        }
        self.directory.insert(born, workload, entry);
    }

    /// Removes the names of the claim `old`, before the names of the claim `new` are listed.
    pub(super) fn unlist(&mut self, workload: &WorkloadKey, old: &Claim, new: Option<&Claim>) {
        for route in &old.routes {
            self.directory.remove(old.born, workload, &route.host);
            let stays = new.is_some_and(|new| new.routes.iter().any(|it| it.host == route.host));
            if !stays {
                self.addressed.remove(&route.host);
            }
        }
    }

    /// The TXT values of `_acme-challenge.NAME`, from the hosts of the workload that has `name`.
    pub(super) fn challenges_for(&self, name: &str) -> Option<&BTreeSet<String>> {
        let workload = self.directory.workload_for_challenges(name)?;
        self.challenges.get(workload)?.get(name)
    }

    /// Whether the answer for `name` may change with the certificate of another name.
    pub(super) fn is_unsure_of(&self, name: &str, zone: &str) -> bool {
        let known = self.directory.find(name, zone);
        match self.uncertified.find(name, zone) {
            Listing::Host(_) | Listing::Alias(_) => true,
            Listing::Empty => known != Listing::Empty,
            Listing::Missing => false,
        }
    }

    /// Whether all names in `zone` are certified.
    pub(super) fn is_complete(&self, zone: &str) -> bool {
        let mut entries = self.uncertified.entries();
        !entries.any(|entry| {
            self.zones
                .enclosing(&entry.route.host)
                .is_some_and(|(name, _)| name == zone)
        })
    }
}
