//! A host's meter: the requests of its guests' pods and the sizes of their claims, times their
//! lifetimes.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Amounts, Month, STORAGE, Team, Totals, accrue, add, rate_of};
use crate::capacity::{PodDemand, Resources};

/// The running totals of a host. Its encoding lacks the pods and claims, which the next process
/// lists again. All times are milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Meter {
    /// All pods and claims are counted up to this time.
    counted_ms: u64,
    /// The guests by their namespace in this host.
    guests: BTreeMap<String, Guest>,
    totals: BTreeMap<Month, Totals>,
    /// The pods and the claims, each by its UID.
    #[serde(skip)]
    pods: BTreeMap<String, Item>,
    #[serde(skip)]
    claims: BTreeMap<String, Item>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Guest {
    team: Team,
    since_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Item {
    team: Team,
    rate: Amounts,
    counted_ms: u64,
}

impl Meter {
    /// Counts a namespace for `team` from now on. Returns whether the namespace is new.
    pub fn open(&mut self, namespace: &str, team: &Team, now_ms: u64) -> bool {
        if self.guests.contains_key(namespace) {
            return false;
        }
        let (team, since_ms) = (team.clone(), now_ms);
        let month = self.totals.entry(Month::of(now_ms)).or_default();
        month.entry(team.clone()).or_default();
        let guest = Guest { team, since_ms };
        self.guests.insert(namespace.to_owned(), guest);
        true
    }

    /// Stops counting for the guests that are not `present`, and have no pod or claim left. Returns
    /// whether there was such a guest.
    pub fn close_others(&mut self, present: &BTreeSet<Team>) -> bool {
        let items = self.pods.values().chain(self.claims.values());
        let busy: BTreeSet<_> = items.map(|item| &item.team).chain(present).collect();
        let before = self.guests.len();
        self.guests.retain(|_, guest| busy.contains(&guest.team));
        self.guests.len() < before
    }

    /// The namespaces that are counted.
    pub fn namespaces(&self) -> impl Iterator<Item = &String> {
        self.guests.keys()
    }

    /// Counts a pod with this `spec` once it has a node. A new pod counts from `since_ms`, but for
    /// no time that is counted already.
    pub fn set_pod(&mut self, uid: &str, namespace: &str, spec: &Value, since_ms: u64) {
        if !self.guests.contains_key(namespace) || !spec["nodeName"].is_string() {
            return;
        }
        let rate = rate_of(&PodDemand::of(spec).priced());
        if let Some(known) = self.pods.get_mut(uid) {
            known.rate = rate;
        } else if let Some(item) = self.item(namespace, rate, since_ms) {
            self.pods.insert(uid.to_owned(), item);
        }
    }

    /// Counts a pod up to its end.
    pub fn end_pod(&mut self, uid: &str, now_ms: u64) {
        if let Some(mut pod) = self.pods.remove(uid) {
            pod.count(&mut self.totals, now_ms);
        }
    }

    /// Forgets the pods that a new list lacks. The time of their end is unknown, so they count no
    /// further.
    pub fn keep_pods(&mut self, listed: &BTreeSet<String>) {
        self.pods.retain(|uid, _| listed.contains(uid));
    }

    /// Counts a claim of this size up to the next [`advance`](Self::advance).
    pub fn add_claim(&mut self, uid: &str, namespace: &str, size: &str, since_ms: u64) {
        let rate = rate_of(&Resources::of(&json!({STORAGE: size})));
        if let Some(item) = self.item(namespace, rate, since_ms) {
            self.claims.insert(uid.to_owned(), item);
        }
    }

    /// Forgets all claims, before they are listed again.
    pub fn forget_claims(&mut self) {
        self.claims.clear();
    }

    /// Counts all pods and claims up to now, and drops the months that the ledger no longer takes.
    pub fn advance(&mut self, now_ms: u64) {
        for item in self.pods.values_mut().chain(self.claims.values_mut()) {
            item.count(&mut self.totals, now_ms);
        }
        self.counted_ms = self.counted_ms.max(now_ms);
        let previous = Month::of(now_ms).plus(-1);
        self.totals.retain(|month, _| *month >= previous);
    }

    /// The totals of this month and of the month before.
    #[must_use]
    pub fn totals(&self) -> &BTreeMap<Month, Totals> {
        &self.totals
    }

    fn item(&self, namespace: &str, rate: Amounts, since_ms: u64) -> Option<Item> {
        let guest = self.guests.get(namespace)?;
        Some(Item {
            team: guest.team.clone(),
            rate,
            counted_ms: since_ms.max(guest.since_ms).max(self.counted_ms),
        })
    }
}

impl Item {
    fn count(&mut self, totals: &mut BTreeMap<Month, Totals>, now_ms: u64) {
        accrue(&self.rate, self.counted_ms, now_ms, |month, used| {
            let month = totals.entry(month).or_default();
            add(month.entry(self.team.clone()).or_default(), &used);
        });
        self.counted_ms = self.counted_ms.max(now_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GPU: &str = "nvidia.com/gpu";

    fn seconds(meter: &Meter, month: Month, resource: &str) -> u64 {
        meter.totals()[&month][&"acme/lab".parse().unwrap()][resource] / 1_000_000
    }

    #[test]
    fn a_pod_counts_once_from_its_binding_through_a_restart_and_a_new_month() {
        let december: Month = "2026-12".parse().unwrap();
        let at = |second: u64| december.start_ms() - 100_000 + second * 1_000;
        let mut spec = json!({"containers": [{"resources": {"limits": {GPU: 2}}}]});
        let mut meter = Meter::default();
        meter.open("acme--lab", &"acme/lab".parse().unwrap(), at(0));
        meter.set_pod("long", "acme--lab", &spec, at(5));
        spec["nodeName"] = json!("node");
        meter.set_pod("long", "acme--lab", &spec, at(10));
        meter.set_pod("foreign", "default", &spec, at(10));
        meter.set_pod("short", "acme--lab", &spec, at(20));
        meter.end_pod("short", at(30));
        meter.set_pod("vanishes", "acme--lab", &spec, at(55));
        meter.advance(at(60));

        let mut meter: Meter = serde_json::from_value(json!(meter)).unwrap();
        meter.set_pod("long", "acme--lab", &spec, at(10));
        meter.add_claim("claim", "acme--lab", "3Gi", at(90));
        meter.advance(at(120));
        assert!(!meter.close_others(&BTreeSet::new()));
        meter.end_pod("long", at(130));
        meter.forget_claims();
        meter.advance(at(500));
        assert_eq!(seconds(&meter, december.plus(-1), GPU), 2 * (90 + 10 + 5));
        assert_eq!(seconds(&meter, december, GPU), 2 * 30);
        assert_eq!(seconds(&meter, december, STORAGE), 3 * 20);
        assert!(meter.close_others(&BTreeSet::new()));
    }
}
