//! Follows owner references upwards, from pods and claims to the custom objects that have made
//! them.

use std::collections::{BTreeSet, VecDeque};

use serde_json::Value;

use crate::{
    model::fields::{items, text},
    workload::GroupKind,
};

/// The group and the kind of the objects by which a custom object also runs pods, beside
/// [`super::OWNED_KINDS`].
pub const INDIRECT_KINDS: [(&str, &str); 3] = [
    ("apps", "ReplicaSet"),
    ("batch", "CronJob"),
    ("batch", "Job"),
];

/// The lists of custom kinds in one search: enough for four operators with four levels of objects
/// each, as Knative has them.
const MAX_LISTS: usize = 16;

/// The custom objects that have made pods or claims.
#[derive(Debug, Default)]
pub struct Owners {
    uids: BTreeSet<String>,
    /// The kinds with an owner whose own owners are not known yet.
    unlisted: VecDeque<GroupKind>,
    lists: usize,
}

impl Owners {
    /// Notes the custom owners of a listed object, and returns the references that are new. A
    /// custom object counts only if it is an owner.
    pub fn note<'a>(&mut self, object: &'a Value) -> Vec<&'a Value> {
        if GroupKind::of(object).is_custom() && !self.uids.contains(text(object, "/metadata/uid")) {
            return Vec::new();
        }
        let mut new = Vec::new();
        for owner in items(object, "/metadata/ownerReferences") {
            let kind = GroupKind::of(owner);
            if kind.is_custom() && self.uids.insert(text(owner, "/uid").to_owned()) {
                new.push(owner);
                if self.unlisted.len() < MAX_LISTS && !self.unlisted.contains(&kind) {
                    self.unlisted.push_back(kind);
                }
            }
        }
        new
    }

    /// The next kind whose objects are to be listed and noted.
    pub fn next_kind(&mut self) -> Option<GroupKind> {
        self.lists += 1;
        self.unlisted
            .pop_front()
            .filter(|_| self.lists <= MAX_LISTS)
    }

    /// The UIDs of the owners.
    #[must_use]
    pub fn into_uids(self) -> BTreeSet<String> {
        self.uids
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn owned(api_version: &str, kind: &str, uid: &str, (owner_kind, owner): (&str, &str)) -> Value {
        let owners = json!([{"apiVersion": "example.com/v1", "kind": owner_kind, "uid": owner}]);
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"uid": uid, "ownerReferences": owners}})
    }

    #[test]
    fn the_owner_of_an_owner_of_a_job_makes_pods_and_its_idle_neighbour_does_not() {
        let custom = [
            owned("example.com/v1", "Run", "run", ("Pipeline", "busy")),
            owned("example.com/v1", "Run", "other", ("Pipeline", "idle")),
        ];
        let (mut owners, mut listed) = (Owners::default(), Vec::new());
        owners.note(&owned("batch/v1", "Job", "job", ("Run", "run")));
        while let Some(kind) = owners.next_kind() {
            for object in custom.iter().filter(|object| GroupKind::of(object) == kind) {
                owners.note(object);
            }
            listed.push(kind.kind);
        }
        assert_eq!(listed, ["Run", "Pipeline"]);
        assert_eq!(Vec::from_iter(owners.into_uids()), ["busy", "run"]);
    }

    #[test]
    fn an_endless_chain_of_owners_ends_at_the_bound() {
        let (mut owners, mut lists) = (Owners::default(), 0_usize);
        owners.note(&owned("v1", "Pod", "pod", ("Link", "0")));
        while owners.next_kind().is_some() {
            let (own, next) = (lists.to_string(), (lists + 1).to_string());
            owners.note(&owned("example.com/v1", "Link", &own, ("Link", &next)));
            lists += 1;
        }
        assert_eq!(lists, MAX_LISTS);
    }
}
