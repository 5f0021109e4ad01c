//! A specification as a user writes it, and as the ledger has it.

use hanse_core::{
    domain::FailureDomain,
    id::Namespace,
    price::Price,
    selector::Toleration,
    workload::{
        Adopt, Conflicts, Division, Failover, FencedBy, HostOwners, Manifest, Mode, OnDisconnect,
        OnImmutable, Override, PlacementRules, Rebalance, Scales, SpecError, SurgeWhen,
        VolumePolicy, Volumes, WorkloadSpec, check_overrides,
    },
};
use hanse_crds::{
    FailbackRules, FailoverRules, FederatedWorkloadSpec, MemberSelector, Placement, PlacementMode,
    Reference, ReferenceKind, Requirements, ScaledObject, UpdateRules,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

use super::{
    expressions::{expression, written_expression},
    member::{effect_of, written_effect},
    same,
};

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

/// The same without the checks of its author, which may be stricter now than when a copy was written.
pub(super) fn copied_spec(
    spec: &FederatedWorkloadSpec,
    namespace: &Namespace,
) -> Result<WorkloadSpec, SpecError> {
    let rules = rules_of(&spec.placement)?;
    let references = spec
        .references
        .iter()
        .map(|it| Manifest::reference_to(it.kind.as_str(), &it.name));
    let manifests = spec.manifests.iter().cloned().chain(references).collect();
    let mut checked = WorkloadSpec::unchecked(manifests, rules)?;
    if spec.data.is_some() {
        checked.data = same::read("data", &spec.data)?.pop();
        checked.failover = failover(&spec.failover);
        checked.preemptible = spec.preemptible;
    }
    checked.check(namespace)?;
    let overrides: Vec<Override> = same::read("overrides", &spec.overrides)?;
    check_overrides(&checked.manifests, &overrides)?;
    Ok(WorkloadSpec {
        priority: spec.priority,
        preemptible: spec.preemptible,
        health: same::read("health", &spec.health)?,
        traffic: same::read("traffic", &spec.traffic)?,
        bundle: same::read("bundle", &spec.bundle)?.pop(),
        overrides,
        suspend: spec.suspend,
        failover: failover(&spec.failover),
        volumes: Volumes {
            on_move: volume_policy(spec.volumes.on_move),
            on_delete: volume_policy(spec.volumes.on_delete),
        },
        adopt: match spec.adopt {
            hanse_crds::Adopt::Never => Adopt::Never,
            hanse_crds::Adopt::IfUnchanged => Adopt::IfUnchanged,
            hanse_crds::Adopt::Always => Adopt::Always,
        },
        conflicts: match spec.conflicts {
            hanse_crds::Conflicts::Refuse => Conflicts::Refuse,
            hanse_crds::Conflicts::Force => Conflicts::Force,
        },
        on_immutable: match spec.update.on_immutable {
            hanse_crds::OnImmutable::Fail => OnImmutable::Fail,
            hanse_crds::OnImmutable::Recreate => OnImmutable::Recreate,
        },
        ..checked
    })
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
        mode: mode_of(*mode),
        // The schema excludes values below 0.
        replicas: replicas.and_then(|replicas| u32::try_from(replicas).ok()),
        replicas_at: same::read("placement.replicasAt", replicas_at)?,
        scales: scales.as_ref().map(|ScaledObject { kind, name }| Scales {
            kind: kind.clone(),
            name: name.clone(),
        }),
        match_labels: match_labels.clone(),
        match_expressions: match_expressions.iter().map(expression).collect(),
        cel: cel.clone(),
        max_price: max_price.and_then(|price| u64::try_from(price).ok().map(Price)),
        prefer: same::read("placement.prefer", prefer)?,
        weights: same::read("placement.weights", weights)?,
        divide: division_of(*divide),
        together: same::read("placement.together", together)?
            .into_iter()
            .collect(),
        apart: same::read("placement.apart", apart)?.into_iter().collect(),
        rebalance: rebalance_of(*rebalance),
        rebalance_until: rebalance_until.as_ref().map(|Time(time)| time.as_second()),
        moves_per_hour: moves_per_hour.and_then(|moves| u32::try_from(moves).ok()),
        tolerations: tolerations.iter().map(toleration).collect(),
        survive: survive.map(domain_of),
        spread: same::read("placement.spread", spread)?,
        domicile: domicile.clone(),
        owners: HostOwners(owners.clone()),
    })
}

/// A specification of the ledger, in the object's types.
pub(crate) fn object_of(spec: &WorkloadSpec) -> FederatedWorkloadSpec {
    let manifests = spec
        .manifests
        .iter()
        .filter(|it| it.reference_source().is_none());
    let references = spec
        .manifests
        .iter()
        .filter(|it| it.reference_source().is_some())
        .map(|it| Reference {
            kind: if it.kind == "Secret" {
                ReferenceKind::Secret
            } else {
                ReferenceKind::ConfigMap
            },
            name: it.name.clone(),
        });
    FederatedWorkloadSpec {
        references: references.collect(),
        manifests: manifests.map(|it| it.object().into()).collect(),
        placement: written_placement(&spec.placement),
        overrides: same::write(&spec.overrides),
        suspend: spec.suspend,
        failover: written_failover(spec.failover),
        volumes: hanse_crds::Volumes {
            on_move: written_volume_policy(spec.volumes.on_move),
            on_delete: written_volume_policy(spec.volumes.on_delete),
        },
        adopt: match spec.adopt {
            Adopt::Never => hanse_crds::Adopt::Never,
            Adopt::IfUnchanged => hanse_crds::Adopt::IfUnchanged,
            Adopt::Always => hanse_crds::Adopt::Always,
        },
        conflicts: match spec.conflicts {
            Conflicts::Refuse => hanse_crds::Conflicts::Refuse,
            Conflicts::Force => hanse_crds::Conflicts::Force,
        },
        update: UpdateRules {
            on_immutable: match spec.on_immutable {
                OnImmutable::Fail => hanse_crds::OnImmutable::Fail,
                OnImmutable::Recreate => hanse_crds::OnImmutable::Recreate,
            },
        },
        priority: spec.priority,
        preemptible: spec.preemptible,
        health: same::write(&spec.health),
        traffic: same::write(&spec.traffic),
        bundle: same::write(spec.bundle.as_slice()).pop(),
        data: same::write(spec.data.as_slice()).pop(),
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
        mode: written_mode(*mode),
        replicas: replicas.map(|replicas| i32::try_from(replicas).unwrap_or(i32::MAX)),
        replicas_at: same::write(replicas_at),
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
        prefer: same::write(prefer),
        weights: same::write(weights),
        divide: written_division(*divide),
        together: together.iter().map(ToString::to_string).collect(),
        apart: apart.iter().map(ToString::to_string).collect(),
        rebalance: written_rebalance(*rebalance),
        rebalance_until: rebalance_until
            .and_then(|second| Timestamp::from_second(second).ok())
            .map(Time),
        moves_per_hour: moves_per_hour.map(|moves| i32::try_from(moves).unwrap_or(i32::MAX)),
        tolerations: tolerations.iter().map(written_toleration).collect(),
        survive: survive.map(written_domain),
        spread: same::write(spread),
        owners: owners.0.clone(),
        domicile: domicile.clone(),
    }
}

fn division_of(division: hanse_crds::Division) -> Division {
    match division {
        hanse_crds::Division::Evenly => Division::Evenly,
        hanse_crds::Division::ByCapacity => Division::ByCapacity,
        hanse_crds::Division::ByPreference => Division::ByPreference,
    }
}

fn written_division(division: Division) -> hanse_crds::Division {
    match division {
        Division::Evenly => hanse_crds::Division::Evenly,
        Division::ByCapacity => hanse_crds::Division::ByCapacity,
        Division::ByPreference => hanse_crds::Division::ByPreference,
    }
}

fn rebalance_of(rebalance: hanse_crds::Rebalance) -> Rebalance {
    match rebalance {
        hanse_crds::Rebalance::Never => Rebalance::Never,
        hanse_crds::Rebalance::WhenUneven => Rebalance::WhenUneven,
    }
}

fn written_rebalance(rebalance: Rebalance) -> hanse_crds::Rebalance {
    match rebalance {
        Rebalance::Never => hanse_crds::Rebalance::Never,
        Rebalance::WhenUneven => hanse_crds::Rebalance::WhenUneven,
    }
}

fn mode_of(mode: PlacementMode) -> Mode {
    match mode {
        PlacementMode::Divided => Mode::Divided,
        PlacementMode::Duplicated => Mode::Duplicated,
        PlacementMode::Single => Mode::Single,
    }
}

fn written_mode(mode: Mode) -> PlacementMode {
    match mode {
        Mode::Divided => PlacementMode::Divided,
        Mode::Duplicated => PlacementMode::Duplicated,
        Mode::Single => PlacementMode::Single,
    }
}

pub(super) fn domain_of(kind: hanse_crds::FailureDomain) -> FailureDomain {
    match kind {
        hanse_crds::FailureDomain::Cluster => FailureDomain::Cluster,
        hanse_crds::FailureDomain::Region => FailureDomain::Region,
        hanse_crds::FailureDomain::Provider => FailureDomain::Provider,
        hanse_crds::FailureDomain::Owner => FailureDomain::Owner,
    }
}

fn written_domain(kind: FailureDomain) -> hanse_crds::FailureDomain {
    match kind {
        FailureDomain::Cluster => hanse_crds::FailureDomain::Cluster,
        FailureDomain::Region => hanse_crds::FailureDomain::Region,
        FailureDomain::Provider => hanse_crds::FailureDomain::Provider,
        FailureDomain::Owner => hanse_crds::FailureDomain::Owner,
    }
}

fn toleration(written: &hanse_crds::Toleration) -> Toleration {
    Toleration {
        key: written.key.clone(),
        value: written.value.clone(),
        effect: written.effect.map(effect_of),
    }
}

fn written_toleration(toleration: &Toleration) -> hanse_crds::Toleration {
    hanse_crds::Toleration {
        key: toleration.key.clone(),
        value: toleration.value.clone(),
        effect: toleration.effect.map(written_effect),
    }
}

/// The schema excludes whatever does not parse.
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
        on_disconnect: match rules.on_disconnect {
            hanse_crds::OnDisconnect::KeepRunning => OnDisconnect::KeepRunning,
            hanse_crds::OnDisconnect::Stop => OnDisconnect::Stop,
        },
        unplaceable_after_seconds: seconds(&rules.unplaceable_after)
            .unwrap_or(usual.unplaceable_after_seconds),
        unhealthy_after_seconds: unless_never(&rules.unhealthy_after),
        failback_after_seconds: unless_never(&rules.failback.after),
        surge: match rules.surge {
            hanse_crds::SurgeWhen::MemberSilent => SurgeWhen::MemberSilent,
            hanse_crds::SurgeWhen::Never => SurgeWhen::Never,
        },
        fencing: match rules.fencing {
            hanse_crds::FencedBy::Operator => FencedBy::Operator,
            hanse_crds::FencedBy::Sidecar => FencedBy::Sidecar,
        },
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
        on_disconnect: match failover.on_disconnect {
            OnDisconnect::KeepRunning => hanse_crds::OnDisconnect::KeepRunning,
            OnDisconnect::Stop => hanse_crds::OnDisconnect::Stop,
        },
        unplaceable_after: (!is_usual).then(|| format!("{seconds}s")),
        unhealthy_after: failover.unhealthy_after_seconds.map(or_never),
        failback: FailbackRules {
            after: failover.failback_after_seconds.map(or_never),
        },
        surge: match failover.surge {
            SurgeWhen::MemberSilent => hanse_crds::SurgeWhen::MemberSilent,
            SurgeWhen::Never => hanse_crds::SurgeWhen::Never,
        },
        fencing: match failover.fencing {
            FencedBy::Operator => hanse_crds::FencedBy::Operator,
            FencedBy::Sidecar => hanse_crds::FencedBy::Sidecar,
        },
        hard_stop: failover.hard_stop,
        standby: i32::try_from(failover.standby).unwrap_or(i32::MAX),
    }
}

fn volume_policy(policy: hanse_crds::VolumePolicy) -> VolumePolicy {
    match policy {
        hanse_crds::VolumePolicy::Retain => VolumePolicy::Retain,
        hanse_crds::VolumePolicy::Delete => VolumePolicy::Delete,
    }
}

fn written_volume_policy(policy: VolumePolicy) -> hanse_crds::VolumePolicy {
    match policy {
        VolumePolicy::Retain => hanse_crds::VolumePolicy::Retain,
        VolumePolicy::Delete => hanse_crds::VolumePolicy::Delete,
    }
}

#[cfg(test)]
mod tests;
