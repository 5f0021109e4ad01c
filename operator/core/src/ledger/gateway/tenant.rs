//! The unit of isolation between gateways, and a host's consent to it.

use std::{fmt, str::FromStr};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use crate::{
    grant::{Grant, guest_namespace, terms},
    id::{MemberName, Namespace, ObjectName, OwnerName, ParseIdError, WorkloadKey, text_form},
    state::State,
};

/// One namespace of one owner, written `acme/shop`. Its pods reach its Services, and no others.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Tenant {
    /// The owner.
    pub owner: OwnerName,
    /// The namespace, as named in the owner's clusters.
    pub namespace: Namespace,
}

impl Tenant {
    /// The tenant of `workload`.
    #[must_use]
    pub fn of(workload: &WorkloadKey) -> Self {
        Self {
            owner: workload.owner.clone(),
            namespace: workload.namespace.clone(),
        }
    }

    /// Whether `workload` belongs to it.
    #[must_use]
    pub fn has(&self, workload: &WorkloadKey) -> bool {
        workload.owner == self.owner && workload.namespace == self.namespace
    }

    /// Its rows in a table of all tenants' workloads.
    pub fn rows<'a, V>(
        &'a self,
        table: &'a OrdMap<WorkloadKey, V>,
    ) -> impl Iterator<Item = (&'a WorkloadKey, &'a V)> {
        table
            .range(self.first_key()..)
            .take_while(|(key, _)| self.has(key))
    }

    /// Its namespace in a member of `host`, if that member's gateway may carry its connections. The
    /// first grant with `gateway` decides.
    #[must_use]
    pub fn gateway_namespace(&self, host: &OwnerName, grants: &[Grant]) -> Option<String> {
        if *host == self.owner {
            return Some(self.namespace.to_string());
        }
        let key = self.first_key();
        let grant = grants
            .iter()
            .find(|it| it.limits.gateway && it.is_about(&key))?;
        Some(terms(grant, &key).namespace)
    }

    /// Its namespace in a host whose grant neither keeps its name nor names another namespace.
    #[doc(hidden)]
    #[must_use]
    pub fn renamed(&self) -> String {
        guest_namespace(&self.first_key())
    }

    /// Whether one of the `grants` gives it the host's own `namespace`.
    #[doc(hidden)]
    #[must_use]
    pub fn is_given(&self, namespace: &str, grants: &[Grant]) -> bool {
        let key = self.first_key();
        let own = grants.iter().filter(|grant| grant.is_about(&key));
        own.filter_map(|grant| grant.host_namespace.as_ref())
            .any(|given| given.as_str() == namespace)
    }

    fn first_key(&self) -> WorkloadKey {
        WorkloadKey {
            owner: self.owner.clone(),
            namespace: self.namespace.clone(),
            name: ObjectName::first(),
        }
    }

    /// Whether `member` is an allowed host or standby of any of its workloads. A pending removal
    /// does not count: any member can get one, and keep it.
    pub(crate) fn is_hosted_by(&self, member: &MemberName, state: &State) -> bool {
        let mut placed = state.placements.at(member).chain(state.prepared.at(member));
        placed.any(|key| self.has(key) && state.is_allowed_host(key, member))
    }
}

impl fmt::Display for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.owner, self.namespace)
    }
}

impl FromStr for Tenant {
    type Err = ParseIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (owner, namespace) = text.split_once('/').unwrap_or((text, ""));
        Ok(Self {
            owner: owner.parse()?,
            namespace: namespace.parse()?,
        })
    }
}

text_form!(Tenant);
