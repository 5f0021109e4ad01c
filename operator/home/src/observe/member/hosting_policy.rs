//! The grants of this cluster: its owner's permissions for other owners to run workloads here.
//!
//! The grants of all `HostingPolicy` objects, in the order of their names, are published twice: at
//! once to the host's own enforcement ([`Terms`](hanse_operator_member::cluster::terms::Terms)),
//! and through the ledger to the planner. The first never waits for the second. Nothing is
//! published until the watch has read the first list.

use std::{collections::BTreeSet, sync::Arc};

use hanse_core::{
    command::Command,
    data::Role,
    gateway::Tenant,
    grant::{
        Egress, Grant, GrantedNamespaces, Grantee, GuestLimits, HostRules, Hosting, PodSecurity,
        Visibility, warnings,
    },
    id::ParseIdError,
    slice::Slice,
    state::Outcome,
    workload::GroupKind,
};
use hanse_crds::{Grant as WrittenGrant, PodSecurity as WrittenLevel, policy::WholePolicy};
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
    workloads::guest_namespaces::GuestNamespaces,
};

/// Observes until `stop`.
pub(in crate::observe) async fn run(
    uplink: &Uplink,
    policies: &Watched<WholePolicy>,
    guests: &GuestNamespaces,
    terms: &TermsSender,
    stop: &CancellationToken,
) {
    let observe = async {
        tokio::join!(
            collect(uplink, policies, guests, terms),
            publish(uplink, terms.grants().subscribe(), terms.publication())
        )
    };
    stop.run_until_cancelled(observe).await;
}

async fn collect(
    uplink: &Uplink,
    policies: &Watched<WholePolicy>,
    guests: &GuestNamespaces,
    terms: &TermsSender,
) {
    policies.completed().await;
    let (mut version, mut namespaces) = (policies.version(), guests.version());
    let (mut slices, mut moved) = (uplink.slice(), BTreeSet::new());
    loop {
        version.borrow_and_update();
        namespaces.borrow_and_update();
        let mut hosting = hosting(policies);
        let kept = kept_names(&hosting);
        let has_grants = !hosting.grants.is_empty();
        if has_grants {
            guests.completed().await;
        }
        let named = guests.under_own_names();
        // A guest whose new namespace is deleted must not return to the outdated claims in its old
        // namespace.
        moved.retain(|it| kept.contains(it));
        moved.extend(kept.intersection(&named).cloned());
        let mut changing: Vec<_> = kept
            .difference(&moved)
            .filter(|it| guests.is_of(&it.renamed(), &it.owner))
            .collect();
        changing.extend(named.difference(&kept));
        let slice = slices.borrow_and_update().clone();
        for tenant in changing.iter().filter(|it| may_run(it, slice.as_deref())) {
            for (grant, _) in &mut hosting.grants {
                grant.hold_name(&tenant.owner, &tenant.namespace, named.contains(*tenant));
            }
        }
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
        let changed = tokio::select! {
            biased;
            changed = version.changed() => changed,
            changed = namespaces.changed(), if has_grants => changed,
            changed = slices.changed(), if !changing.is_empty() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

fn kept_names(hosting: &Hosting) -> BTreeSet<Tenant> {
    let kept = hosting.grants.iter().flat_map(|(it, _)| it.kept_names());
    kept.map(|(owner, namespace)| Tenant {
        owner: owner.clone(),
        namespace,
    })
    .collect()
}

/// Whether a workload of the tenant may run here, or has writes that no other member has. Its
/// claims cannot move to another namespace, so it keeps the namespace that it has.
fn may_run(tenant: &Tenant, slice: Option<&Slice>) -> bool {
    slice.is_none_or(|slice| {
        let mut placements = tenant.rows(&slice.placements);
        placements.any(|(_, placement)| {
            !placement.prepared || !matches!(placement.role, None | Some(Role::Follower { .. }))
        })
    })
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

/// All grants of this cluster, in the order in which they are evaluated: by the names of the
/// policies, and within a policy as written. A policy that cannot be read grants nothing.
pub(crate) fn named_grants(policies: &Watched<WholePolicy>) -> Vec<NamedGrant> {
    let mut all = Vec::new();
    for ((_, name), policy) in policies.all() {
        let Ok(policy) = policy else { continue };
        let Ok(grants) = grants_of(&policy) else {
            continue;
        };
        let names = policy.policy.spec.grant_names();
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

fn hosting(policies: &Watched<WholePolicy>) -> Hosting {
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
    // Before the first slice the level is not known, and grants without quotas would erase the
    // quotas that the ledger has.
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
pub(crate) fn grants_of(policy: &WholePolicy) -> Result<Vec<Grant>, ParseIdError> {
    let mut grants = Vec::new();
    for (written, kept) in policy
        .policy
        .spec
        .grants
        .iter()
        .zip(&policy.kept_namespaces)
    {
        let mut grant = grant_of(written)?;
        for namespace in kept {
            grant.keep_name(&namespace.parse()?);
        }
        grants.push(grant);
    }
    Ok(grants)
}

/// The warnings about the grants of a policy.
pub(crate) fn warnings_of(policy: &WholePolicy) -> Vec<String> {
    let grants = grants_with_rules(policy).unwrap_or_default();
    let named = grants.iter().zip(policy.policy.spec.grant_names());
    named
        .flat_map(|((grant, rules), name)| {
            let found = warnings(grant, rules).into_iter();
            found.map(move |warning| format!("grant '{name}' {warning}"))
        })
        .collect()
}

fn grants_with_rules(policy: &WholePolicy) -> Result<Vec<(Grant, HostRules)>, ParseIdError> {
    let rules = policy.policy.spec.grants.iter().map(rules_of);
    Ok(grants_of(policy)?.into_iter().zip(rules).collect())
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
    use hanse_crds::{GrantedKind, HostingPolicy, HostingPolicySpec};

    use super::*;

    fn policy(owner: &str, namespaces: &[&str], namespace: Option<&str>) -> WholePolicy {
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
        let grants = vec![grant];
        let policy = HostingPolicy::new("guests", HostingPolicySpec { grants });
        serde_json::json!(policy).try_into().unwrap()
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
        limited.policy.spec.grants[0].max_node_ports = Some(0);
        limited.policy.spec.grants[0].notice_period = Some("2m".into());
        assert_eq!(grants_of(&limited), grants_of(&open));
        let rules = rules_of(&limited.policy.spec.grants[0]);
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
