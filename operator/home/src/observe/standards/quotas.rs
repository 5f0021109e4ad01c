//! This cluster's quotas for the namespaces of its owner.

use std::collections::BTreeMap;

use hanse_core::{
    command::Command,
    id::Namespace,
    offers::Overview,
    state::QuotaUse,
    usage::{Amounts, limits_of, written_limits},
};
use hanse_crds::{
    Condition, FederatedQuota, FederatedQuotaStatus,
    condition::{READY, set_condition},
};
use hanse_operator_member::cluster::CallError;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Api;

use super::{Observer, Obstacle, too_old, write_status};

impl Observer<'_> {
    pub(super) async fn keep_quotas(&self, overview: Option<&Overview>) -> Result<(), CallError> {
        let obstacle = match overview {
            Some(overview) => self.publish(overview).await,
            None => Some(too_old()),
        };
        for ((namespace, _), object) in self.quotas.all() {
            let Ok(object) = object else { continue };
            let parsed = namespace.parse::<Namespace>().ok();
            let usage = overview
                .zip(parsed)
                .and_then(|(overview, namespace)| overview.quotas.get(&namespace));
            let status = status(&object, usage, obstacle.clone(), self.cluster.clock.now());
            if object.status.as_ref() != Some(&status) {
                let api: Api<FederatedQuota> =
                    Api::namespaced(self.cluster.client.clone(), &namespace);
                write_status(&api, &object, &status).await?;
            }
        }
        Ok(())
    }

    /// Returns why the ledger lacks this cluster's quotas.
    async fn publish(&self, overview: &Overview) -> Option<Obstacle> {
        let published: BTreeMap<_, _> = overview
            .quotas
            .iter()
            .filter_map(|(namespace, usage)| {
                Some((
                    namespace.clone(),
                    usage.published.get(&self.cluster.member)?.clone(),
                ))
            })
            .collect();
        let mut quotas: BTreeMap<Namespace, Amounts> = BTreeMap::new();
        for ((namespace, _), object) in self.quotas.all() {
            let Ok(namespace) = namespace.parse::<Namespace>() else {
                continue;
            };
            // A bad edit lifts no limit.
            let limits = object.and_then(|object| limits_of(&object.spec.hard)).ok();
            let Some(limits) = limits.or_else(|| published.get(&namespace).cloned()) else {
                continue;
            };
            let lowest = quotas.entry(namespace).or_default();
            for (name, limit) in limits {
                let known = lowest.entry(name).or_insert(limit);
                *known = (*known).min(limit);
            }
        }
        if quotas == published {
            return None;
        }
        Some(self.propose(Command::PublishQuotas { quotas }).await)
    }
}

fn status(
    object: &FederatedQuota,
    usage: Option<&QuotaUse>,
    obstacle: Option<Obstacle>,
    now: Time,
) -> FederatedQuotaStatus {
    let mut status = object.status.clone().unwrap_or_default();
    status.observed_generation = object.metadata.generation;
    status.hard = usage.map_or_default(|usage| written_limits(&usage.hard));
    status.used = usage.map_or_default(|usage| written_limits(&usage.used));
    let invalid = limits_of(&object.spec.hard).err();
    let ready = match invalid.map(|message| ("InvalidSpec", message)).or(obstacle) {
        Some((reason, message)) => Condition::new(READY, false, reason, message, now),
        None => Condition::new(READY, true, "InForce", usage.map_or_default(sources), now),
    };
    set_condition(
        &mut status.conditions,
        ready.observed_at(object.metadata.generation),
    );
    status
}

fn sources(usage: &QuotaUse) -> String {
    let members: Vec<_> = usage.published.keys().map(ToString::to_string).collect();
    let sources = format!("the limits come from {}", members.join(", "));
    if usage.uncounted.is_empty() {
        return sources;
    }
    let names: Vec<_> = usage.uncounted.iter().map(ToString::to_string).collect();
    format!(
        "{sources}; these workloads may run more than is counted: {}",
        names.join(", ")
    )
}
