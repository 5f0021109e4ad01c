//! A workload's requirements of its hosts. Workloads with the same needs have the same candidates,
//! and are filtered once.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    capacity::{ImageNumber, Resources},
    id::{Digest, MemberName, Namespace, OwnerName, WorkloadKey},
    level::Level,
    price::Price,
    selector::{Expression, Toleration},
    state::{Member, Workload},
    workload::{Broken, GroupKind, HostOwners, ImagePreference, Preference, VersionedKind},
};

/// All facts about a workload that the filters read, except its placements and removals.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Needs {
    pub(crate) owner: OwnerName,
    pub(crate) namespace: Namespace,
    /// The kinds among the manifests.
    pub(crate) kinds: BTreeSet<GroupKind>,
    /// The kinds that the workload does not define itself, with their versions.
    pub(crate) needed: BTreeSet<VersionedKind>,
    /// The rules of `placement` that select members.
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) expressions: Vec<Expression>,
    pub(crate) tolerations: Vec<Toleration>,
    pub(crate) domicile: BTreeSet<String>,
    pub(crate) owners: HostOwners,
    /// The circle whose key opens its Secrets.
    pub(crate) circle: Option<Digest>,
    pub(crate) cel: Option<String>,
    pub(crate) max_price: Option<Price>,
    pub(crate) prefer: Vec<Preference>,
    /// The resources of one replica, if a rule uses prices.
    pub(crate) priced: Option<Resources>,
    /// The images that its pods use, where that matters.
    pub(crate) images: BTreeSet<ImageNumber>,
    /// The rules for pods that its own break, in the namespace of a guest.
    pub(crate) broken_pod_security: Vec<Broken>,
    /// The same in a member whose admission gives each pod its user.
    pub(crate) broken_with_assigned_users: Vec<Broken>,
    /// The level that a host's operator must know.
    pub(crate) level: Level,
}

impl Needs {
    pub(crate) fn of(key: &WorkloadKey, workload: &Workload) -> Self {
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
            broken_with_assigned_users: workload.spec.broken_with_assigned_users(),
            level: workload.spec.level().max(Level::of_name(&key.name)),
        }
    }
}

/// The penalty of a member that fails a preference entirely.
const WHOLE: u64 = 1_000_000;

/// How much `part` is of `all`, in parts of [`WHOLE`]; none is the whole of none.
fn fraction(part: u64, all: u64) -> u64 {
    let scaled = u128::from(part) * u128::from(WHOLE) / u128::from(all.max(1));
    let scaled = u64::try_from(scaled).unwrap_or(WHOLE).min(WHOLE);
    if part == all { WHOLE } else { scaled }
}

impl Needs {
    pub(crate) fn has_preferences(&self) -> bool {
        !self.prefer.is_empty()
    }

    /// The hourly price of one replica in a member, if a rule uses prices and the member has them.
    pub(crate) fn price_in(&self, member: &Member) -> Option<Price> {
        member.attributes.prices.of(self.priced.as_ref()?)
    }

    /// The rank of a member that has `images` by each preference; lower is better. Weighted
    /// preferences give one combined rank. `cheapest` is the lowest price of a replica among the
    /// candidates.
    pub(crate) fn preference(
        &self,
        name: &MemberName,
        member: &Member,
        images: Option<&BTreeSet<ImageNumber>>,
        cheapest: Option<Price>,
    ) -> Vec<u64> {
        let lacks = |rule: &Preference| match (&rule.members, rule.images) {
            (Some(wanted), _) => u64::from(!wanted.accepts(|key| member.label(name, key))),
            (None, Some(ImagePreference::Present)) => self.missing(images),
            (None, None) => self.price_in(member).map_or(u64::MAX, |price| price.0),
        };
        let weighed = |rule: &Preference| {
            let lacks = lacks(rule);
            let part = match (&rule.members, rule.images) {
                (Some(_), _) => lacks * WHOLE,
                (None, Some(ImagePreference::Present)) => {
                    fraction(lacks, self.images.len().max(1) as u64)
                }
                (None, None) => WHOLE - fraction(cheapest.map_or(0, |it| it.0), lacks),
            };
            part * u64::from(rule.weight.unwrap_or(0))
        };
        let rules = || self.prefer.iter();
        match self.weight() {
            Some(all) => vec![rules().map(weighed).sum::<u64>() / all],
            None => rules().map(lacks).collect(),
        }
    }

    /// The sum of the weights, if the preferences have any.
    fn weight(&self) -> Option<u64> {
        let weights = self.prefer.iter().map(|rule| rule.weight);
        let sum = weights.sum::<Option<u32>>()?;
        (sum > 0).then(|| sum.into())
    }

    /// How well a member of which the preferences say this meets them, from 0 to 100; `None` if
    /// they have no weights.
    pub(crate) fn score(&self, preference: &[u64]) -> Option<u64> {
        let lacks = preference.first().filter(|_| self.weight().is_some())?;
        Some((WHOLE - lacks) * 100 / WHOLE)
    }

    /// How many of its images are not among these.
    fn missing(&self, images: Option<&BTreeSet<ImageNumber>>) -> u64 {
        let has = |image: &ImageNumber| images.is_some_and(|images| images.contains(image));
        self.images.iter().filter(|image| !has(image)).count() as u64
    }
}
