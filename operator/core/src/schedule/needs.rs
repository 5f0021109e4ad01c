//! What a workload needs of its hosts. Workloads with the same needs have the same candidates, and are filtered once.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    capacity::{ImageNumber, Resources},
    id::{Digest, Namespace, OwnerName, WorkloadKey},
    level::Level,
    price::Price,
    selector::{Expression, Toleration},
    state::Workload,
    workload::{Broken, GroupKind, HostOwners, Preference, VersionedKind},
};

/// Everything about a workload that the filters look at, besides what hosts have or owe of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Needs {
    pub(super) owner: OwnerName,
    pub(super) namespace: Namespace,
    /// The kinds among the manifests.
    pub(super) kinds: BTreeSet<GroupKind>,
    /// Those that the workload does not define itself.
    pub(super) needed: BTreeSet<VersionedKind>,
    /// The placement's rules, without mode and counts: what a member must be.
    pub(super) labels: BTreeMap<String, String>,
    pub(super) expressions: Vec<Expression>,
    pub(super) tolerations: Vec<Toleration>,
    pub(super) domicile: BTreeSet<String>,
    pub(super) owners: HostOwners,
    /// The circle whose key opens its Secrets.
    pub(super) circle: Option<Digest>,
    pub(super) cel: Option<String>,
    pub(super) max_price: Option<Price>,
    pub(super) prefer: Vec<Preference>,
    /// What one replica is priced by, where that matters.
    pub(super) priced: Option<Resources>,
    /// The images that its pods use, where that matters.
    pub(super) images: BTreeSet<ImageNumber>,
    /// The rules for pods that its own break, in the namespace of a guest.
    pub(super) broken_pod_security: Vec<Broken>,
    /// What its operator must know.
    pub(super) level: Level,
}

impl Needs {
    pub(super) fn of(key: &WorkloadKey, workload: &Workload) -> Self {
        let rules = &workload.spec.placement;
        let by_price = |preference: &Preference| preference.price.is_some();
        let is_priced = rules.max_price.is_some() || rules.prefer.iter().any(by_price);
        Self {
            owner: key.owner.clone(),
            namespace: key.namespace.clone(),
            kinds: workload.spec.kinds(),
            needed: workload.spec.kinds_needed(),
            labels: rules.match_labels.clone(),
            expressions: rules.match_expressions.clone(),
            tolerations: rules.tolerations.clone(),
            domicile: rules.domicile.clone(),
            owners: rules.owners.clone(),
            circle: workload.spec.sealed.as_ref().map(|it| it.circle),
            cel: rules.cel.clone(),
            max_price: rules.max_price,
            prefer: rules.prefer.clone(),
            priced: is_priced.then(|| workload.spec.pods().one_of_each()),
            images: if rules.prefer.iter().any(|it| it.images.is_some()) {
                workload.spec.images()
            } else {
                BTreeSet::new()
            },
            broken_pod_security: workload.spec.broken_pod_security(),
            level: workload.spec.level().max(Level::of_name(&key.name)),
        }
    }
}
