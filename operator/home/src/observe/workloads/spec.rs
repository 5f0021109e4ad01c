//! Converts a specification between the types of the CRD and the types of the ledger.

use hanse_core::{
    id::Namespace,
    price::Price,
    selector::Toleration,
    workload::{
        Failover, HostOwners, Manifest, Override, PlacementRules, RolloutRules, Scales, SpecError,
        Volumes, WorkloadSpec, check_overrides,
    },
};
use hanse_crds::{
    FailbackRules, FailoverRules, FederatedWorkloadSpec, MemberSelector, Placement, Reference,
    ReferenceKind, Requirements, ScaledObject, UpdateRules,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use crate::observe::convert::{self, Convert, expression, written_expression};

/// The specification of an object, in the ledger's types.
pub(crate) fn spec_of(
    spec: &FederatedWorkloadSpec,
    namespace: &Namespace,
) -> Result<WorkloadSpec, SpecError> {
    let spec = copied_spec(spec, namespace)?;
    spec.check_health()?;
    spec.check_as_author()?;
    Ok(spec)
}

/// The same without the checks of its author, which may be stricter now than when a copy was
/// written.
pub(super) fn copied_spec(
    spec: &FederatedWorkloadSpec,
    namespace: &Namespace,
) -> Result<WorkloadSpec, SpecError> {
    let rules = rules_of(&spec.placement)?;
    let references = spec
        .references
        .iter()
        .map(|reference| Manifest::reference_to(reference.kind.as_str(), &reference.name));
    let manifests = spec.manifests.iter().cloned().chain(references).collect();
    let mut checked = WorkloadSpec::unchecked(manifests, rules)?;
    checked.data = convert::read("data", &spec.data)?.pop();
    let mut failover = failover(&spec.failover);
    if let Some(data) = &checked.data {
        data.complete(&mut failover);
        checked.failover = failover;
        checked.preemptible = spec.preemptible;
    }
    checked.complete_interval();
    checked.source = convert::read("source", &spec.source)?.pop();
    checked.check_draft(namespace)?;
    let overrides: Vec<Override> = convert::read("overrides", &spec.overrides)?;
    check_overrides(&checked.manifests, &overrides)?;
    let spec = WorkloadSpec {
        rollout: rollout_of(spec)?,
        priority: spec.priority,
        preemptible: spec.preemptible,
        health: convert::read("health", &spec.health)?,
        traffic: convert::read("traffic", &spec.traffic)?,
        bundle: convert::read("bundle", &spec.bundle)?.pop(),
        overrides,
        suspend: spec.suspend,
        failover,
        volumes: Volumes {
            on_move: spec.volumes.on_move.convert(),
            on_delete: spec.volumes.on_delete.convert(),
        },
        adopt: spec.adopt.convert(),
        conflicts: spec.conflicts.convert(),
        on_immutable: spec.update.on_immutable.convert(),
        ..checked
    };
    spec.check_rollout()?;
    Ok(spec)
}

/// The rules of a rollout, with the references that bypass it.
fn rollout_of(spec: &FederatedWorkloadSpec) -> Result<Option<Box<RolloutRules>>, SpecError> {
    let Some(mut rules) = convert::read::<Box<RolloutRules>>("rollout", &spec.rollout)?.pop()
    else {
        return Ok(None);
    };
    for reference in spec
        .references
        .iter()
        .filter(|reference| reference.immediate)
    {
        let manifest = Manifest::reference_to(reference.kind.as_str(), &reference.name);
        rules.immediate.insert(Manifest::try_from(manifest)?.id());
    }
    Ok(Some(rules))
}

/// Where and how many, in the ledger's types.
fn rules_of(placement: &Placement) -> Result<PlacementRules, SpecError> {
    let Placement {
        mode,
        replicas,
        replicas_at,
        scales,
        require:
            Requirements {
                labels:
                    MemberSelector {
                        match_labels,
                        match_expressions,
                    },
                cel,
            },
        max_price,
        prefer,
        weights,
        divide,
        together,
        apart,
        rebalance,
        rebalance_until,
        moves_per_hour,
        tolerations,
        survive,
        spread,
        domicile,
        owners,
    } = placement;
    Ok(PlacementRules {
        mode: mode.convert(),
        // The schema excludes values below 0.
        replicas: replicas.and_then(|replicas| u32::try_from(replicas).ok()),
        replicas_at: convert::read("placement.replicasAt", replicas_at)?,
        scales: scales.as_ref().map(|ScaledObject { kind, name }| Scales {
            kind: kind.clone(),
            name: name.clone(),
        }),
        match_labels: match_labels.clone(),
        match_expressions: match_expressions.iter().map(expression).collect(),
        cel: cel.clone(),
        max_price: max_price.and_then(|price| u64::try_from(price).ok().map(Price)),
        prefer: convert::read("placement.prefer", prefer)?,
        weights: convert::read("placement.weights", weights)?,
        divide: divide.convert(),
        together: convert::read("placement.together", together)?
            .into_iter()
            .collect(),
        apart: convert::read("placement.apart", apart)?
            .into_iter()
            .collect(),
        rebalance: rebalance.convert(),
        rebalance_until: rebalance_until.as_ref().map(|Time(time)| time.as_second()),
        moves_per_hour: moves_per_hour.and_then(|moves| u32::try_from(moves).ok()),
        tolerations: tolerations.iter().map(toleration).collect(),
        survive: survive.map(Convert::convert),
        spread: convert::read("placement.spread", spread)?,
        domicile: domicile.clone(),
        owners: HostOwners(owners.clone()),
    })
}

/// A specification of the ledger, in the object's types.
pub(crate) fn object_of(spec: &WorkloadSpec) -> FederatedWorkloadSpec {
    let manifests = spec
        .manifests
        .iter()
        .filter(|manifest| manifest.reference_source().is_none());
    let references = spec
        .manifests
        .iter()
        .filter(|manifest| manifest.reference_source().is_some())
        .map(|manifest| Reference {
            kind: if manifest.kind == "Secret" {
                ReferenceKind::Secret
            } else {
                ReferenceKind::ConfigMap
            },
            name: manifest.name.clone(),
            immediate: { spec.rollout.as_ref() }
                .is_some_and(|rules| rules.immediate.contains(&manifest.id())),
        });
    FederatedWorkloadSpec {
        references: references.collect(),
        manifests: manifests.map(|manifest| manifest.object().into()).collect(),
        placement: written_placement(&spec.placement),
        overrides: convert::write(&spec.overrides),
        suspend: spec.suspend,
        failover: written_failover(spec.failover),
        volumes: hanse_crds::Volumes {
            on_move: spec.volumes.on_move.convert(),
            on_delete: spec.volumes.on_delete.convert(),
        },
        adopt: spec.adopt.convert(),
        conflicts: spec.conflicts.convert(),
        update: UpdateRules {
            on_immutable: spec.on_immutable.convert(),
        },
        priority: spec.priority,
        preemptible: spec.preemptible,
        health: convert::write(&spec.health),
        traffic: convert::write(&spec.traffic),
        bundle: convert::write(spec.bundle.as_slice()).pop(),
        data: convert::write(spec.data.as_slice()).pop(),
        rollout: convert::write(spec.rollout.as_slice()).pop(),
        source: convert::write(spec.source.as_slice()).pop(),
    }
}

/// Where and how many, in the object's types.
fn written_placement(rules: &PlacementRules) -> Placement {
    let PlacementRules {
        mode,
        replicas,
        replicas_at,
        scales,
        match_labels,
        match_expressions,
        cel,
        max_price,
        prefer,
        weights,
        divide,
        together,
        apart,
        rebalance,
        rebalance_until,
        moves_per_hour,
        tolerations,
        survive,
        spread,
        domicile,
        owners,
    } = rules;
    Placement {
        mode: mode.convert(),
        replicas: replicas.map(|replicas| i32::try_from(replicas).unwrap_or(i32::MAX)),
        replicas_at: convert::write(replicas_at),
        scales: scales.as_ref().map(|Scales { kind, name }| ScaledObject {
            kind: kind.clone(),
            name: name.clone(),
        }),
        require: Requirements {
            labels: MemberSelector {
                match_labels: match_labels.clone(),
                match_expressions: match_expressions.iter().map(written_expression).collect(),
            },
            cel: cel.clone(),
        },
        max_price: max_price.map(|Price(price)| i64::try_from(price).unwrap_or(i64::MAX)),
        prefer: convert::write(prefer),
        weights: convert::write(weights),
        divide: divide.convert(),
        together: together.iter().map(ToString::to_string).collect(),
        apart: apart.iter().map(ToString::to_string).collect(),
        rebalance: rebalance.convert(),
        rebalance_until: rebalance_until
            .and_then(|second| Timestamp::from_second(second).ok())
            .map(Time),
        moves_per_hour: moves_per_hour.map(|moves| i32::try_from(moves).unwrap_or(i32::MAX)),
        tolerations: tolerations.iter().map(written_toleration).collect(),
        survive: survive.map(Convert::convert),
        spread: convert::write(spread),
        owners: owners.0.clone(),
        domicile: domicile.clone(),
    }
}

fn toleration(written: &hanse_crds::Toleration) -> Toleration {
    Toleration {
        key: written.key.clone(),
        value: written.value.clone(),
        effect: written.effect.map(Convert::convert),
    }
}

fn written_toleration(toleration: &Toleration) -> hanse_crds::Toleration {
    hanse_crds::Toleration {
        key: toleration.key.clone(),
        value: toleration.value.clone(),
        effect: toleration.effect.map(Convert::convert),
    }
}

/// The schema excludes durations that do not parse.
fn failover(rules: &FailoverRules) -> Failover {
    let seconds = |text: &Option<String>| {
        let duration = humantime::parse_duration(text.as_deref()?).ok()?;
        u32::try_from(duration.as_secs()).ok()
    };
    let unless_never = |text: &Option<String>| match text.as_deref() {
        Some(hanse_crds::NEVER) => Some(0),
        _ => seconds(text),
    };
    let usual = Failover::default();
    Failover {
        after_seconds: unless_never(&rules.after),
        on_disconnect: rules.on_disconnect.convert(),
        unplaceable_after_seconds: seconds(&rules.unplaceable_after)
            .unwrap_or(usual.unplaceable_after_seconds),
        unhealthy_after_seconds: unless_never(&rules.unhealthy_after),
        failback_after_seconds: unless_never(&rules.failback.after),
        surge: rules.surge.convert(),
        fencing: rules.fencing.convert(),
        hard_stop: rules.hard_stop,
        standby: u32::try_from(rules.standby).unwrap_or_default(),
    }
}

fn written_failover(failover: Failover) -> FailoverRules {
    let or_never = |seconds| match seconds {
        0 => hanse_crds::NEVER.to_owned(),
        seconds => format!("{seconds}s"),
    };
    let seconds = failover.unplaceable_after_seconds;
    let is_usual = seconds == Failover::default().unplaceable_after_seconds;
    FailoverRules {
        after: failover.after_seconds.map(or_never),
        on_disconnect: failover.on_disconnect.convert(),
        unplaceable_after: (!is_usual).then(|| format!("{seconds}s")),
        unhealthy_after: failover.unhealthy_after_seconds.map(or_never),
        failback: FailbackRules {
            after: failover.failback_after_seconds.map(or_never),
        },
        surge: failover.surge.convert(),
        fencing: failover.fencing.convert(),
        hard_stop: failover.hard_stop,
        standby: i32::try_from(failover.standby).unwrap_or(i32::MAX),
    }
}

#[cfg(test)]
mod tests;
