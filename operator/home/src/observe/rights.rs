//! The served kinds that RBAC forbids this operator to apply, published so that the planner rules
//! this member out for them.
//!
//! The operator may not watch roles, so it asks for its own rules: one call per [`REVIEW_EVERY`].
//! The kinds are listed again only when the rules or the CRDs have changed, and once per
//! [`RECHECK_EVERY`].

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    command::Command, level::Level, rights::cluster_wide_verbs, state::Outcome, workload::GroupKind,
};
use hanse_operator_member::{
    cluster::{CallError, Failures, bounded},
    uplink::Uplink,
};
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, ResourceRule, SelfSubjectAccessReview, SelfSubjectRulesReview,
    SubjectRulesReviewStatus,
};
use kube::{
    Api, Client,
    api::{ApiResource, PostParams},
    discovery::{ApiGroup, Discovery, Scope, verbs},
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tracing::warn;

use crate::observe::level::level;

/// The longest that a granted right goes unnoticed.
const REVIEW_EVERY: Duration = Duration::from_secs(5);

/// The same for aggregated APIs, and for authorizers that cannot list their rules.
const RECHECK_EVERY: Duration = Duration::from_mins(5);

/// A review needs a namespace. This namespace has no `RoleBinding`, so only the cluster-wide rules
/// apply in it.
const UNUSED_NAMESPACE: &str = "hanse-rights-review";

/// The kinds in the ledger, and the inputs they were computed from.
struct Published {
    kinds: BTreeSet<GroupKind>,
    rules: SubjectRulesReviewStatus,
    crd_revision: u64,
    at: Instant,
}

/// Publishes until it is dropped. `crds` counts the changes of CRDs.
pub(super) async fn run(client: &Client, uplink: &Uplink, crds: watch::Receiver<u64>) {
    let mut slices = uplink.slice();
    let mut published = None;
    let mut failures = Failures::default();
    while slices
        .wait_for(|slice| level(slice.as_deref()) >= Level::FORBIDDEN_KINDS)
        .await
        .is_ok()
    {
        let crd_revision = *crds.borrow();
        let result = publish(client, uplink, crd_revision, &mut published).await;
        if let Some(error) = failures.first(&result) {
            warn!(%error, "cannot review this operator's RBAC permissions, retrying");
        }
        sleep(REVIEW_EVERY).await;
    }
}

async fn publish(
    client: &Client,
    uplink: &Uplink,
    crd_revision: u64,
    published: &mut Option<Published>,
) -> Result<(), CallError> {
    let rules = own_rules(client).await?;
    if let Some(last) = published
        && last.rules == rules
        && last.crd_revision == crd_revision
        && last.at.elapsed() < RECHECK_EVERY
    {
        return Ok(());
    }
    let kinds = forbidden_kinds(client, &rules).await?;
    if published.as_ref().is_none_or(|last| last.kinds != kinds) {
        let command = Command::PublishForbiddenKinds {
            kinds: kinds.clone(),
        };
        match uplink.propose(command).await {
            Ok(Outcome::Accepted { .. }) => {}
            Ok(Outcome::Rejected { rejection }) => {
                // The same list would be rejected again. This host still refuses such a kind
                // itself.
                warn!(%rejection, "the ledger rejected the kinds that this operator may not apply");
            }
            Err(_) => return Ok(()),
        }
    }
    *published = Some(Published {
        kinds,
        rules,
        crd_revision,
        at: Instant::now(),
    });
    Ok(())
}

async fn own_rules(client: &Client) -> Result<SubjectRulesReviewStatus, CallError> {
    let mut review = SelfSubjectRulesReview::default();
    review.spec.namespace = Some(UNUSED_NAMESPACE.to_owned());
    let answer = bounded(Api::all(client.clone()).create(&PostParams::default(), &review)).await?;
    let mut rules = answer.status.unwrap_or_default();
    // The API server lists the bindings in no fixed order.
    rules
        .resource_rules
        .sort_by_cached_key(|rule| format!("{rule:?}"));
    rules.non_resource_rules.clear();
    Ok(rules)
}

async fn forbidden_kinds(
    client: &Client,
    rules: &SubjectRulesReviewStatus,
) -> Result<BTreeSet<GroupKind>, CallError> {
    let discovery = bounded(Discovery::new(client.clone()).run_aggregated()).await?;
    let resources: Vec<_> = discovery
        .groups()
        .flat_map(ApiGroup::resources_by_stability)
        .collect();
    let mut forbidden = BTreeSet::new();
    for (resource, capabilities) in resources {
        if !capabilities.supports_operation(verbs::PATCH) {
            continue;
        }
        let kind = GroupKind {
            group: resource.group.clone(),
            kind: resource.kind.clone(),
        };
        for verb in cluster_wide_verbs(&kind, capabilities.scope == Scope::Namespaced) {
            if !is_allowed(client, rules, &resource, verb).await? {
                forbidden.insert(kind);
                break;
            }
        }
    }
    Ok(forbidden)
}

/// A kind that this cluster serves, and this operator's rights for it.
pub(super) struct ServedKind {
    pub(super) resource: ApiResource,
    pub(super) is_namespaced: bool,
    pub(super) may_list: bool,
    /// Whether workloads may contain it here.
    pub(super) may_apply: bool,
}

/// All kinds of this cluster.
pub(super) async fn served_kinds(client: &Client) -> Result<Vec<ServedKind>, CallError> {
    let rules = own_rules(client).await?.resource_rules;
    let discovery = bounded(Discovery::new(client.clone()).run_aggregated()).await?;
    let mut kinds = Vec::new();
    for (resource, capabilities) in discovery
        .groups()
        .flat_map(ApiGroup::resources_by_stability)
    {
        let may = |verb| {
            capabilities.supports_operation(verb)
                && rules.iter().any(|rule| allows(rule, &resource, verb))
        };
        kinds.push(ServedKind {
            is_namespaced: capabilities.scope == Scope::Namespaced,
            may_list: may(verbs::LIST),
            may_apply: may(verbs::LIST) && may(verbs::WATCH),
            resource,
        });
    }
    Ok(kinds)
}

async fn is_allowed(
    client: &Client,
    rules: &SubjectRulesReviewStatus,
    resource: &ApiResource,
    verb: &str,
) -> Result<bool, CallError> {
    if rules
        .resource_rules
        .iter()
        .any(|rule| allows(rule, resource, verb))
    {
        return Ok(true);
    }
    if !rules.incomplete {
        return Ok(false);
    }
    // A webhook authorizer, as in managed clusters, answers only single questions.
    may(client, verb, &resource.group, &resource.plural).await
}

/// Whether this operator has a right in the whole cluster.
pub(super) async fn may(
    client: &Client,
    verb: &str,
    group: &str,
    resource: &str,
) -> Result<bool, CallError> {
    let mut review = SelfSubjectAccessReview::default();
    review.spec.resource_attributes = Some(ResourceAttributes {
        group: Some(group.to_owned()),
        resource: Some(resource.to_owned()),
        verb: Some(verb.to_owned()),
        ..ResourceAttributes::default()
    });
    let answer = bounded(Api::all(client.clone()).create(&PostParams::default(), &review)).await?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}

/// A rule for single names counts too: the workload's objects may have these names.
fn allows(rule: &ResourceRule, resource: &ApiResource, verb: &str) -> bool {
    covers(&rule.verbs, verb)
        && covers(
            rule.api_groups.as_deref().unwrap_or_default(),
            &resource.group,
        )
        && covers(
            rule.resources.as_deref().unwrap_or_default(),
            &resource.plural,
        )
}

fn covers(granted: &[String], wanted: &str) -> bool {
    granted.iter().any(|name| name == "*" || name == wanted)
}
