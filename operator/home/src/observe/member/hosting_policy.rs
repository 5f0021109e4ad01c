//! The grants of this cluster: its owner's permissions for other owners to run workloads here.
//!
//! The grants of all `HostingPolicy` objects, in the order of their names, are published twice: at once to the host's
//! own enforcement ([`Terms`](hanse_operator_member::cluster::terms::Terms)), and through the ledger to the planner. The first never waits for the
//! second. Nothing is published until the watch has read the first list.

use std::sync::Arc;

use hanse_core::{
    command::Command,
    grant::{
        Egress, Grant, GrantedNamespaces, Grantee, GuestLimits, HostRules, Hosting, PodSecurity,
        Visibility, warnings,
    },
    id::ParseIdError,
    state::Outcome,
    workload::GroupKind,
};
use hanse_crds::{Grant as WrittenGrant, HostingPolicy, PodSecurity as WrittenLevel};
use hanse_operator_member::{
    cluster::{
        terms::{Publication, TermsSender},
        watched::Watched,
    },
    uplink::Uplink,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::observe::{
    PROPOSE_AGAIN,
    level::{changes, level},
};

/// Observes until `stop`.
pub(in crate::observe) async fn run(
    uplink: &Uplink,
    policies: &Watched<HostingPolicy>,
    terms: &TermsSender,
    stop: &CancellationToken,
) {
    let observe = async {
        tokio::join!(
            collect(policies, terms),
            publish(uplink, terms.grants().subscribe(), terms.publication())
        )
    };
    stop.run_until_cancelled(observe).await;
}

async fn collect(policies: &Watched<HostingPolicy>, terms: &TermsSender) {
    policies.completed().await;
    let mut version = policies.version();
    loop {
        version.borrow_and_update();
        let hosting = hosting(policies);
        let all: Vec<_> = hosting
            .grants
            .iter()
            .map(|(grant, _)| grant.clone())
            .collect();
        if terms.hosting().borrow().as_deref() != Some(&hosting) {
            terms.hosting().send_replace(Some(Arc::new(hosting)));
        }
        terms.grants().send_if_modified(|known| {
            let changed = known.as_deref() != Some(&all);
            if changed {
                tracing::info!(grants = all.len(), "the grants of this cluster changed");
                *known = Some(Arc::new(all));
            }
            changed
        });
        if version.changed().await.is_err() {
            return;
        }
    }
}

/// One grant of one policy.
#[derive(Clone, PartialEq)]
pub(crate) struct NamedGrant {
    /// The name of the `HostingPolicy`.
    pub(crate) policy: String,
    /// The name of the grant in it.
    pub(crate) name: String,
    pub(crate) grant: Grant,
}

/// All grants of this cluster, in the order in which they are evaluated: by the names of the policies, and within a
/// policy as written. A policy that cannot be read grants nothing.
pub(crate) fn named_grants(policies: &Watched<HostingPolicy>) -> Vec<NamedGrant> {
    let mut all = Vec::new();
    for ((_, name), policy) in policies.all() {
        let Ok(policy) = policy else { continue };
        let Ok(grants) = grants_of(&policy) else {
            continue;
        };
        let names = policy.spec.grant_names();
        all.extend(
            grants
                .into_iter()
                .zip(names)
                .map(|(grant, grant_name)| NamedGrant {
                    policy: name.clone(),
                    name: grant_name,
                    grant,
                }),
        );
    }
    all
}

fn hosting(policies: &Watched<HostingPolicy>) -> Hosting {
    let mut hosting = Hosting::default();
    for ((_, name), policy) in policies.all() {
        match policy
            .and_then(|policy| grants_with_rules(&policy).map_err(|error| error.to_string()))
        {
            Ok(grants) => hosting.grants.extend(grants),
            Err(error) => {
                hosting.is_partial = true;
                tracing::warn!(
                    policy = name,
                    error,
                    "the policy cannot be read and grants nothing"
                );
            }
        }
    }
    hosting
}

async fn publish(
    uplink: &Uplink,
    mut grants: watch::Receiver<Option<Arc<Vec<Grant>>>>,
    publication: &watch::Sender<Publication>,
) {
    let mut slices = uplink.slice();
    // Before the first slice the level is not known, and grants without quotas would erase the quotas that the ledger has.
    if slices.wait_for(Option::is_some).await.is_err() {
        return;
    }
    loop {
        let told = level(slices.borrow_and_update().as_deref());
        let newest = grants.borrow_and_update().clone();
        let mut settled = true;
        if let Some(newest) = newest {
            publication.send_if_modified(|publication| {
                let answered = publication.grants() == Some(&newest);
                if !answered {
                    *publication = Publication::Pending;
                }
                !answered
            });
            let command = Command::PublishGrants {
                grants: newest.iter().map(|grant| grant.told_at(told)).collect(),
            };
            match uplink.propose(command).await {
                Ok(Outcome::Accepted { .. }) => {
                    publication.send_replace(Publication::Published(newest));
                }
                Ok(Outcome::Rejected { rejection }) => {
                    tracing::warn!(%rejection, "the ledger rejected the grants");
                    publication.send_replace(Publication::Rejected(newest, rejection.to_string()));
                    settled = false;
                }
                Err(_) => return,
            }
        }
        tokio::select! {
            changed = grants.changed() => if changed.is_err() { return },
            () = changes(&mut slices, told) => {}
            () = sleep(PROPOSE_AGAIN), if !settled => {}
        }
    }
}

/// The grants of one policy.
pub(crate) fn grants_of(policy: &HostingPolicy) -> Result<Vec<Grant>, ParseIdError> {
    policy.spec.grants.iter().map(grant_of).collect()
}

/// The warnings about the grants of a policy.
pub(crate) fn warnings_of(policy: &HostingPolicy) -> Vec<String> {
    let grants = grants_with_rules(policy).unwrap_or_default();
    let named = grants.iter().zip(policy.spec.grant_names());
    named
        .flat_map(|((grant, rules), name)| {
            let found = warnings(grant, rules).into_iter();
            found.map(move |warning| format!("grant '{name}' {warning}"))
        })
        .collect()
}

fn grants_with_rules(policy: &HostingPolicy) -> Result<Vec<(Grant, HostRules)>, ParseIdError> {
    let written = policy.spec.grants.iter();
    written
        .map(|grant| Ok((grant_of(grant)?, rules_of(grant))))
        .collect()
}

fn rules_of(written: &WrittenGrant) -> HostRules {
    let count = |most: i32| u32::try_from(most).unwrap_or(0);
    let seconds = |text| u32::try_from(humantime::parse_duration(text).ok()?.as_secs()).ok();
    HostRules {
        max_namespaces: written.max_namespaces.map(count),
        max_load_balancers: written.max_load_balancers.map(count),
        max_node_ports: written.max_node_ports.map(count),
        priority_classes: written.priority_classes.clone(),
        hostnames: written.hostnames.clone(),
        annotations: written.annotations.clone(),
        visibility: match written.visibility {
            Some(hanse_crds::Visibility::None) => Visibility::None,
            Some(hanse_crds::Visibility::Pods) => Visibility::Pods,
            Some(hanse_crds::Visibility::Exec) => Visibility::Exec,
            Some(hanse_crds::Visibility::Logs) | None => Visibility::Logs,
        },
        metrics: written.metrics,
        notice_seconds: written.notice_period.as_deref().and_then(seconds),
    }
}

fn grant_of(written: &WrittenGrant) -> Result<Grant, ParseIdError> {
    let WrittenGrant {
        name: _,
        owner,
        namespaces,
        namespace,
        pod_security,
        quota,
        egress,
        gateway,
        queue,
        ..
    } = written;
    let named = || {
        namespaces
            .iter()
            .map(|name| name.parse())
            .collect::<Result<_, ParseIdError>>()
    };
    let kinds = written.all_kinds().map(|(group, kind)| GroupKind {
        group: group.to_owned(),
        kind: kind.to_owned(),
    });
    Ok(Grant {
        grantee: match owner.as_str() {
            "*" => Grantee::Any,
            owner => Grantee::Owner(owner.parse()?),
        },
        namespaces: if namespaces.contains("*") {
            GrantedNamespaces::Any
        } else {
            GrantedNamespaces::Named(named()?)
        },
        kinds: kinds.collect(),
        host_namespace: namespace.as_deref().map(str::parse).transpose()?,
        pod_security: match pod_security {
            WrittenLevel::Restricted => PodSecurity::Restricted,
            WrittenLevel::Baseline => PodSecurity::Baseline,
            WrittenLevel::Privileged => PodSecurity::Privileged,
        },
        limits: GuestLimits {
            quota: quota.clone(),
            gateway: *gateway,
            queue: queue.clone(),
            egress: match egress {
                hanse_crds::Egress::Public => Egress::Public,
                hanse_crds::Egress::Any => Egress::Any,
            },
        },
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use hanse_crds::{GrantedKind, HostingPolicySpec};

    use super::*;

    fn policy(owner: &str, namespaces: &[&str], namespace: Option<&str>) -> HostingPolicy {
        let grant = WrittenGrant {
            name: "guests".into(),
            owner: owner.into(),
            namespaces: namespaces.iter().map(ToString::to_string).collect(),
            kinds: vec![GrantedKind {
                group: "apps".into(),
                kind: "Deployment".into(),
            }],
            namespace: namespace.map(str::to_owned),
            pod_security: WrittenLevel::Baseline,
            quota: [("pods".to_owned(), "50".to_owned())].into(),
            egress: hanse_crds::Egress::Any,
            ..WrittenGrant::default()
        };
        HostingPolicy::new(
            "guests",
            HostingPolicySpec {
                grants: vec![grant],
            },
        )
    }

    fn granted(grantee: Grantee, namespaces: GrantedNamespaces, host: Option<&str>) -> Grant {
        Grant {
            grantee,
            namespaces,
            kinds: BTreeSet::from([GroupKind {
                group: "apps".into(),
                kind: "Deployment".into(),
            }]),
            host_namespace: host.map(|name| name.parse().unwrap()),
            pod_security: PodSecurity::Baseline,
            limits: GuestLimits {
                quota: [("pods".to_owned(), "50".to_owned())].into(),
                egress: Egress::Any,
                gateway: false,
                queue: None,
            },
        }
    }

    #[test]
    fn the_rules_of_the_host_do_not_change_the_published_grant() {
        let open = policy("acme", &["shop"], Some("guests"));
        let mut limited = open.clone();
        limited.spec.grants[0].max_node_ports = Some(0);
        limited.spec.grants[0].notice_period = Some("2m".into());
        assert_eq!(grants_of(&limited), grants_of(&open));
        let rules = rules_of(&limited.spec.grants[0]);
        assert_eq!(
            (rules.max_node_ports, rules.notice_seconds),
            (Some(0), Some(120))
        );
    }

    #[test]
    fn a_policy_becomes_grants_without_changes() {
        let shop = GrantedNamespaces::Named(BTreeSet::from(["shop".parse().unwrap()]));
        assert_eq!(
            [
                grants_of(&policy("acme", &["shop"], Some("guests"))),
                grants_of(&policy("*", &["*", "shop"], None))
            ],
            [
                Ok(vec![granted(
                    Grantee::Owner("acme".parse().unwrap()),
                    shop,
                    Some("guests")
                )]),
                Ok(vec![granted(Grantee::Any, GrantedNamespaces::Any, None)])
            ]
        );
    }

    #[test]
    fn a_policy_with_an_invalid_name_grants_nothing() {
        assert!(grants_of(&policy("Acme", &["shop"], None)).is_err());
    }
}
