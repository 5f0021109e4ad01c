//! Consent: the workloads that a host's owner lets other owners run.
//!
//! Each [`Grant`] is evaluated twice. The planner reads the summary in the ledger, so that it plans
//! no placement that would be refused. The host's operator reads its own `HostingPolicy` objects,
//! and has the last word.

mod fields;
#[cfg(test)]
mod host_tests;
mod hosting;
mod hostnames;
mod kept_names;
mod stay;
mod usage;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::{
    fields::{NotListed, takes_traffic},
    hosting::{DEFAULT_NOTICE_SECONDS, HostRules, Hosting, Visibility},
    stay::{Notice, Stay},
    usage::{OverLimit, Usage},
    warnings::warnings,
};
use crate::{
    id::{Namespace, OwnerName, WorkloadKey},
    level::Level,
    workload::GroupKind,
};

pub use crate::workload::PodSecurity;

/// The most grants of one member, over all its `HostingPolicy` objects. A longer list is rejected
/// whole: a truncated list would permit something other than the policies say.
pub const MAX_GRANTS: usize = 256;

/// The most resources that a quota for guests limits; the CRD states the same bound.
pub const MAX_QUOTA: usize = 32;

/// The owners that a grant is for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Grantee {
    /// Every owner of the federation, future owners included.
    Any,
    /// One owner.
    Owner(OwnerName),
}

/// Which of the grantee's namespaces a grant is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum GrantedNamespaces {
    /// All of them.
    Any,
    /// The named namespaces.
    Named(BTreeSet<Namespace>),
}

/// One permission: this owner's workloads of these namespaces may run objects of these kinds here.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// The owners that it is for.
    pub grantee: Grantee,
    /// Which of their namespaces.
    pub namespaces: GrantedNamespaces,
    /// Which kinds of objects.
    pub kinds: BTreeSet<GroupKind>,
    /// The host's namespace to use instead of `<owner>--<namespace>`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_namespace: Option<Namespace>,
    /// The pod-security level of the namespace made for the guest.
    pub pod_security: PodSecurity,
    /// The guest's further limits.
    #[serde(default, skip_serializing_if = "GuestLimits::is_unpublished")]
    pub limits: GuestLimits,
}

impl Grant {
    /// The first level at which these may be published.
    #[must_use]
    pub fn level_of(grants: &[Self]) -> Level {
        if grants.iter().any(|grant| grant.limits.queue.is_some()) {
            Level::JOBS
        } else if grants.iter().any(|grant| grant.limits.gateway) {
            Level::TRAFFIC
        } else if grants.iter().all(|grant| grant.limits.is_unpublished()) {
            Level::FIRST
        } else {
            Level::GUEST_QUOTAS
        }
    }

    /// The grant without the fields that a federation at `level` does not know.
    #[must_use]
    pub fn told_at(&self, level: Level) -> Self {
        let mut told = self.clone();
        if level < Level::GUEST_QUOTAS {
            told.limits.quota.clear();
        }
        told.limits.gateway &= level >= Level::TRAFFIC;
        told.limits.queue.take_if(|_| level < Level::JOBS);
        told
    }
}

/// The quota and the network limits of a guest's namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GuestLimits {
    /// Quantities as in a `ResourceQuota`; without any there is no limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub quota: BTreeMap<String, String>,
    /// The destinations that its pods may reach. Other members need not know them.
    #[serde(skip)]
    pub egress: Egress,
    /// Whether this member's gateway carries their connections.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gateway: bool,
    /// The `ClusterQueue` of Kueue that admits its jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
}

impl GuestLimits {
    fn is_unpublished(&self) -> bool {
        self.quota.is_empty() && !self.gateway && self.queue.is_none()
    }
}

/// The destinations that a guest's pods may reach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Egress {
    /// One another, DNS, and public addresses.
    #[default]
    Public,
    /// Everything.
    Any,
}

impl Grant {
    pub(crate) fn is_about(&self, workload: &WorkloadKey) -> bool {
        let owner = match &self.grantee {
            Grantee::Any => true,
            Grantee::Owner(owner) => *owner == workload.owner,
        };
        let namespace = match &self.namespaces {
            GrantedNamespaces::Any => true,
            GrantedNamespaces::Named(names) => names.contains(&workload.namespace),
        };
        owner && namespace
    }
}

/// Why a host does not consent to a workload.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("no HostingPolicy there grants owner '{owner}' namespace '{namespace}'")]
    NoGrant {
        owner: OwnerName,
        namespace: Namespace,
    },
    #[error("no HostingPolicy there grants owner '{owner}' the kind {kind}")]
    KindNotGranted { owner: OwnerName, kind: GroupKind },
}

/// The host's terms for one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consent {
    /// The namespace its objects go to.
    pub namespace: String,
    /// Set where the namespace is the guest's own and Hanse makes it.
    pub pod_security: Option<PodSecurity>,
    /// The guest's further limits.
    pub limits: GuestLimits,
}

/// Whether a member of `host` consents to `workload` with objects of `kinds`, and on which terms.
///
/// An owner's own workloads need no grant on its own members and keep their namespace. For everyone
/// else one single grant must cover all kinds; two that cover half each do not add up. The first
/// covering grant in order decides.
pub fn consent(
    host: &OwnerName,
    grants: &[Grant],
    workload: &WorkloadKey,
    kinds: &BTreeSet<GroupKind>,
) -> Result<Consent, Refusal> {
    if *host == workload.owner {
        return Ok(Consent {
            namespace: workload.namespace.to_string(),
            pod_security: None,
            limits: GuestLimits::default(),
        });
    }
    covering_grant(grants, workload, kinds).map(|(_, grant)| terms(grant, workload))
}

/// The first grant in order that covers a guest's `workload` with objects of `kinds`, with its
/// place in the order.
pub fn covering_grant<'a>(
    grants: &'a [Grant],
    workload: &WorkloadKey,
    kinds: &BTreeSet<GroupKind>,
) -> Result<(usize, &'a Grant), Refusal> {
    let mut missing = None;
    let about = grants.iter().enumerate();
    for (place, grant) in about.filter(|(_, grant)| grant.is_about(workload)) {
        match kinds.difference(&grant.kinds).next() {
            None => return Ok((place, grant)),
            Some(kind) => missing = missing.or(Some(kind)),
        }
    }
    let owner = workload.owner.clone();
    Err(match missing {
        Some(kind) => Refusal::KindNotGranted {
            owner,
            kind: kind.clone(),
        },
        None => Refusal::NoGrant {
            owner,
            namespace: workload.namespace.clone(),
        },
    })
}

pub(crate) fn terms(grant: &Grant, workload: &WorkloadKey) -> Consent {
    match &grant.host_namespace {
        Some(namespace) => Consent {
            namespace: namespace.to_string(),
            pod_security: None,
            limits: GuestLimits::default(),
        },
        None => Consent {
            namespace: if grant.keeps_name(&workload.namespace) {
                workload.namespace.to_string()
            } else {
                guest_namespace(workload)
            },
            pod_security: Some(grant.pod_security),
            limits: grant.limits.clone(),
        },
    }
}

/// The namespaces that these grants may give a guest's workload, whatever its kinds.
#[must_use]
pub fn guest_namespaces(grants: &[Grant], workload: &WorkloadKey) -> BTreeSet<String> {
    let granted = grants.iter().filter(|grant| grant.is_about(workload));
    granted
        .map(|grant| terms(grant, workload).namespace)
        .collect()
}

/// The namespace of a guest: `<owner>--<namespace>`, cut to a DNS label with a digest of the whole
/// where it is longer.
#[must_use]
pub fn guest_namespace(workload: &WorkloadKey) -> String {
    use sha2::{Digest as _, Sha256};
    let whole = format!("{}--{}", workload.owner, workload.namespace);
    if whole.len() <= 63 {
        return whole;
    }
    // 54 characters, a hyphen and 8 hexadecimal digits make the 63 that a DNS label may have.
    let digest = hex::encode(Sha256::digest(&whole));
    format!("{}-{}", whole[..54].trim_end_matches('-'), &digest[..8])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kinds(kinds: &[(&str, &str)]) -> BTreeSet<GroupKind> {
        kinds
            .iter()
            .map(|(group, kind)| GroupKind {
                group: (*group).into(),
                kind: (*kind).into(),
            })
            .collect()
    }

    fn grant(owner: &str, namespaces: &[&str], granted: &[(&str, &str)]) -> Grant {
        Grant {
            grantee: if owner == "*" {
                Grantee::Any
            } else {
                Grantee::Owner(owner.parse().unwrap())
            },
            namespaces: if namespaces == ["*"] {
                GrantedNamespaces::Any
            } else {
                GrantedNamespaces::Named(
                    namespaces
                        .iter()
                        .map(|name| name.parse().unwrap())
                        .collect(),
                )
            },
            kinds: kinds(granted),
            host_namespace: None,
            pod_security: PodSecurity::Restricted,
            limits: GuestLimits::default(),
        }
    }

    fn asked(grants: &[Grant], workload: &str) -> Result<Consent, String> {
        let wanted = kinds(&[("", "ConfigMap"), ("apps", "Deployment")]);
        consent(
            &"host".parse().unwrap(),
            grants,
            &workload.parse().unwrap(),
            &wanted,
        )
        .map_err(|e| e.to_string())
    }

    #[test]
    fn an_owner_needs_no_grant_on_its_own_members_and_keeps_its_namespace() {
        assert_eq!(
            asked(&[], "host/shop/web"),
            Ok(Consent {
                namespace: "shop".into(),
                pod_security: None,
                limits: GuestLimits::default(),
            })
        );
    }

    #[test]
    fn without_a_grant_there_is_no_hosting() {
        let refused = Err("no HostingPolicy there grants owner 'acme' namespace 'shop'".to_owned());
        let all = [("", "ConfigMap"), ("apps", "Deployment")];
        assert_eq!(asked(&[], "acme/shop/web"), refused);
        assert_eq!(
            asked(&[grant("beta", &["*"], &all)], "acme/shop/web"),
            refused
        );
        assert_eq!(
            asked(&[grant("acme", &["bank"], &all)], "acme/shop/web"),
            refused
        );
    }

    #[test]
    fn one_grant_must_cover_every_kind() {
        let halves = [
            grant("acme", &["*"], &[("", "ConfigMap")]),
            grant("*", &["*"], &[("apps", "Deployment")]),
        ];
        assert_eq!(
            asked(&halves, "acme/shop/web"),
            Err("no HostingPolicy there grants owner 'acme' the kind apps/Deployment".to_owned())
        );
    }

    #[test]
    fn a_guest_gets_a_restricted_namespace_of_its_own_unless_the_grant_names_one() {
        let mut granted = grant("*", &["*"], &[("", "ConfigMap"), ("apps", "Deployment")]);
        let own = Consent {
            namespace: "acme--shop".into(),
            pod_security: Some(PodSecurity::Restricted),
            limits: GuestLimits::default(),
        };
        assert_eq!(
            asked(std::slice::from_ref(&granted), "acme/shop/web"),
            Ok(own)
        );
        granted.host_namespace = Some("guests".parse().unwrap());
        assert_eq!(
            asked(&[granted], "acme/shop/web"),
            Ok(Consent {
                namespace: "guests".into(),
                pod_security: None,
                limits: GuestLimits::default(),
            })
        );
    }

    #[test]
    fn a_kept_name_has_the_limits_of_any_guest_and_no_wildcard_keeps_a_name() {
        let all = [("", "ConfigMap"), ("apps", "Deployment")];
        let [mut named, mut open] = ["acme", "*"].map(|owner| grant(owner, &["*"], &all));
        for granted in [&mut named, &mut open] {
            granted.keep_name(&"shop".parse().unwrap());
        }
        let terms = |granted: &Grant, workload| {
            let consent = asked(std::slice::from_ref(granted), workload).unwrap();
            assert_eq!(consent.pod_security, Some(PodSecurity::Restricted));
            consent.namespace
        };
        assert_eq!(terms(&named, "acme/shop/web"), "shop");
        assert_eq!(terms(&named, "acme/bank/web"), "acme--bank");
        assert_eq!(terms(&open, "acme/shop/web"), "acme--shop");
        assert_eq!(named.object_kinds().count(), all.len());
    }

    #[test]
    fn a_long_guest_namespace_stays_a_dns_label_and_distinct() {
        let key = |end: &str| {
            format!("{}/{}{end}/web", "o".repeat(40), "n".repeat(40))
                .parse()
                .unwrap()
        };
        let (left, right) = (guest_namespace(&key("a")), guest_namespace(&key("b")));
        assert!(
            left.len() <= 63 && left.parse::<Namespace>().is_ok(),
            "{left}"
        );
        assert_ne!(left, right);
    }
}
