//! The tenant's consent: the owners that may host a workload, and the members that may open its
//! Secrets.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    id::{Namespace, OwnerName},
    selector::Expression,
    workload::{SpecError, WorkloadSpec},
};

/// The most names in `placement.owners`; the CRD states the same bound.
pub const MAX_OWNERS: usize = 64;

/// `placement.owners`: names of owners, or `*`. `None` allows any owner.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HostOwners(pub Option<BTreeSet<String>>);

impl HostOwners {
    /// Whether `host` may run a workload of `tenant`.
    #[must_use]
    pub fn allow(&self, tenant: &OwnerName, host: &OwnerName) -> bool {
        self.trust(tenant, host) || self.0.as_ref().is_none_or(|names| names.contains("*"))
    }

    /// Whether `host` is the tenant or is named, so that it needs no endorsement to read Secrets.
    pub(crate) fn trust(&self, tenant: &OwnerName, host: &OwnerName) -> bool {
        tenant == host
            || self
                .0
                .as_ref()
                .is_some_and(|names| names.contains(host.as_str()))
    }

    /// The owners that both these and `main` allow. An owner that one list names and the other list
    /// allows by `*` stays named.
    pub(in crate::model::workload) fn within(&self, main: &Self) -> Self {
        match (self.only(), main.only()) {
            (_, None) => self.clone(),
            (None, Some(_)) => main.clone(),
            (Some(own), Some(allowed)) => Self(Some(own & allowed)),
        }
    }

    /// The names, unless any owner is allowed.
    pub(crate) fn only(&self) -> Option<&BTreeSet<String>> {
        self.0.as_ref().filter(|names| !names.contains("*"))
    }

    pub(in crate::model::workload) fn check(&self) -> Result<(), SpecError> {
        let is_valid = |name: &String| name == "*" || name.parse::<OwnerName>().is_ok();
        if self
            .0
            .as_ref()
            .is_none_or(|names| names.len() <= MAX_OWNERS && names.iter().all(is_valid))
        {
            return Ok(());
        }
        Err(SpecError::OutOfRange {
            field: "placement.owners",
            expected: "at most 64 names of owners, or '*'",
        })
    }
}

/// The rules of a workload that decide which members may open its Secrets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Audience {
    pub(crate) namespace: Namespace,
    pub(crate) owners: HostOwners,
    pub(crate) domicile: BTreeSet<String>,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) expressions: Vec<Expression>,
}

impl WorkloadSpec {
    /// The audience of this workload in `namespace`.
    #[must_use]
    pub fn audience(&self, namespace: &Namespace) -> Audience {
        let rules = &self.placement;
        Audience {
            namespace: namespace.clone(),
            owners: rules.owners.clone(),
            domicile: rules.domicile.clone(),
            labels: rules.match_labels.clone(),
            expressions: rules.match_expressions.clone(),
        }
    }
}
