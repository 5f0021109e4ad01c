//! The names that one name server answers for.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use imbl::OrdMap;

use super::endpoints::Endpoint;
use crate::{
    id::{Generation, WorkloadKey},
    workload::{Route, RoutePolicy},
    zone::ancestors,
};

/// The most addresses in one answer. So many AAAA records fit into 1,232 bytes.
const MAX_RECORDS: usize = 24;

/// One host name with its chosen hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The route.
    pub route: Route,
    /// Whether only a name server with a lease may answer.
    pub needs_lease: bool,
    /// The endpoints of the chosen hosts.
    pub endpoints: Vec<Endpoint>,
}

impl Entry {
    /// The addresses of one family for one query. `random` picks the host for `Weighted`, and
    /// rotates the addresses.
    #[must_use]
    pub fn addresses(&self, is_ipv6: bool, random: usize) -> Vec<IpAddr> {
        let is_asked = |address: &IpAddr| address.is_ipv6() == is_ipv6;
        let mut endpoints: Vec<_> = self
            .endpoints
            .iter()
            .filter(|it| it.addresses.iter().any(is_asked))
            .collect();
        if self.route.policy == RoutePolicy::Weighted {
            endpoints = Vec::from_iter(draw(&endpoints, random));
        }
        let mut addresses: Vec<_> = endpoints
            .iter()
            .flat_map(|it| &it.addresses)
            .copied()
            .filter(is_asked)
            .collect();
        addresses.sort_unstable();
        addresses.dedup();
        let turn = random.checked_rem(addresses.len()).unwrap_or(0);
        addresses.rotate_left(turn);
        addresses.truncate(MAX_RECORDS);
        addresses
    }
}

fn draw<'a>(endpoints: &[&'a Endpoint], random: usize) -> Option<&'a Endpoint> {
    let weight = |it: &&Endpoint| it.ready.max(1) as usize;
    let mut ticket = random.checked_rem(endpoints.iter().map(weight).sum())?;
    for endpoint in endpoints {
        if ticket < weight(endpoint) {
            return Some(endpoint);
        }
        ticket -= weight(endpoint);
    }
    None
}

/// The result of a lookup.
#[derive(Debug, PartialEq, Eq)]
pub enum Listing<'a> {
    /// A host name, or a match of a wildcard.
    Host(&'a Entry),
    /// A CNAME with this target.
    Alias(&'a str),
    /// A name without records that has names below it: NODATA.
    Empty,
    /// NXDOMAIN.
    Missing,
}

/// The entries by name. A clone costs nothing.
#[derive(Debug, Clone, Default)]
pub struct Directory {
    /// Keys are spelt backwards, so that the names below a name are adjacent. Claims to a name are
    /// ordered by the age of their workloads.
    names: OrdMap<String, Claims>,
}

type Claims = BTreeMap<(Generation, WorkloadKey), Arc<Entry>>;

fn backwards(name: &str) -> String {
    name.chars().rev().collect()
}

impl Directory {
    /// Adds the entry of the workload that was created at `born`.
    pub fn insert(&mut self, born: Generation, workload: &WorkloadKey, entry: Entry) {
        self.names
            .entry(backwards(&entry.route.host))
            .or_default()
            .insert((born, workload.clone()), entry.into());
    }

    /// Removes that entry.
    pub fn remove(&mut self, born: Generation, workload: &WorkloadKey, host: &str) {
        let key = backwards(host);
        let mut claims = self.names.remove(&key).unwrap_or_default();
        claims.remove(&(born, workload.clone()));
        if !claims.is_empty() {
            self.names.insert(key, claims);
        }
    }

    /// The entry that has each name.
    pub fn entries(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.names
            .values()
            .filter_map(|claims| claims.values().next())
    }

    /// The entry that has each name, with its workload.
    pub fn claims(&self) -> impl Iterator<Item = (&WorkloadKey, &Arc<Entry>)> {
        let oldest = self.names.values().filter_map(BTreeMap::first_key_value);
        oldest.map(|((_, workload), entry)| (workload, entry))
    }

    /// Looks up `name`, which is in lower case and inside `zone`. Wildcards match as in RFC 4592.
    #[must_use]
    pub fn find(&self, name: &str, zone: &str) -> Listing<'_> {
        if let Some(entry) = self.get(name) {
            return Listing::Host(entry);
        }
        if let Some(target) = self.alias(name) {
            return Listing::Alias(target);
        }
        let closest = ancestors(name)
            .find(|it| *it == zone || self.exists(it))
            .unwrap_or(zone);
        if closest == name {
            return Listing::Empty;
        }
        self.get(&format!("*.{closest}"))
            .map_or(Listing::Missing, Listing::Host)
    }

    /// The workload whose hosts may answer the ACME challenges for `name`: the workload with that
    /// name, or else with its wildcard.
    #[must_use]
    pub fn workload_for_challenges(&self, name: &str) -> Option<&WorkloadKey> {
        self.workload_with(name)
            .or_else(|| self.workload_with(&format!("*.{name}")))
    }

    /// Whether a certificate for `*.NAME` could cover names of other workloads, although the
    /// workload with `name` has not asked for that wildcard. A DNS-01 challenge does not tell a
    /// name from its wildcard.
    #[must_use]
    pub fn forbids_wildcard_certificate(&self, name: &str) -> bool {
        let workload = self.workload_with(name);
        workload.is_some()
            && workload != self.workload_with(&format!("*.{name}"))
            && self.has_names_below(name)
    }

    fn workload_with(&self, name: &str) -> Option<&WorkloadKey> {
        let (_, workload) = self.names.get(&backwards(name))?.keys().next()?;
        Some(workload)
    }

    fn get(&self, name: &str) -> Option<&Entry> {
        Some(self.names.get(&backwards(name))?.values().next()?)
    }

    fn alias(&self, name: &str) -> Option<&str> {
        let host = name.strip_prefix("_acme-challenge.")?;
        [host, &format!("*.{host}")]
            .into_iter()
            .find_map(|it| self.get(it)?.route.acme_challenge.as_deref())
    }

    fn exists(&self, name: &str) -> bool {
        self.get(name).is_some() || self.alias(name).is_some() || self.has_names_below(name)
    }

    fn has_names_below(&self, name: &str) -> bool {
        let below = backwards(name) + ".";
        self.names
            .get_next(&below)
            .is_some_and(|(key, _)| key.starts_with(&below))
    }
}
