//! The rules of a specification that can be checked without a cluster.

use std::collections::BTreeSet;

use super::{
    GroupKind, MAX_MANIFESTS, MAX_SPEC_BYTES, MAX_SPREAD, MAX_STANDBYS, Manifest, Mode,
    PARTS_ANNOTATION, PlacementRules, SCALE_ANNOTATION, SERVER_SET, ScalePath, WorkloadSpec,
    check_overrides, items::check_items, size::check_names,
};
use crate::{
    id::Namespace,
    json::Json,
    jurisdiction::MAX_DOMICILE,
    selector::{MAX_RULES, contradiction},
};

/// Why a manifest or a specification is refused before it reaches the ledger.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    #[error("a manifest must have `{field}`, a non-empty string")]
    MissingField { field: &'static str },
    #[error("a manifest must have at most {most} characters in `{field}`")]
    TooLong { field: &'static str, most: usize },
    #[error("the workload must have at most {most} replicas in all{when}, not {total}")]
    TooManyReplicas {
        total: u32,
        most: u32,
        when: &'static str,
    },
    #[error(
        "manifest {object} must not set `metadata.{field}`: the API server of each host sets it"
    )]
    ForbiddenMetadata { object: String, field: &'static str },
    #[error(
        "manifest {object} must be in namespace '{expected}' (that of its workload) or name none, not '{actual}'"
    )]
    ForeignNamespace {
        object: String,
        expected: String,
        actual: String,
    },
    #[error("manifest {object} must appear once, not twice")]
    Twice { object: String },
    #[error(
        "manifest {object} must not be of group 'hanse.dev': a workload cannot place workloads"
    )]
    OwnGroup { object: String },
    #[error("manifest {object} must not be a list: put its items into `manifests`")]
    List { object: String },
    #[error(
        "manifest {object} must not set `spec.clusterIP` to '{address}', an address of one cluster: leave it out, or \
         write 'None' for a headless Service"
    )]
    ClusterAddress { object: String, address: String },
    #[error("manifest {object} must not set `{field}` in the cluster of another owner: {why}")]
    NotAsGuest {
        object: String,
        field: &'static str,
        why: &'static str,
    },
    #[error("manifest {object} must not set `{field}`, which {why}: leave it out")]
    OfOneCluster {
        object: String,
        field: &'static str,
        why: &'static str,
    },
    #[error("manifest {object} must have a whole number from 0 in `{}`, not {value}", path.field())]
    Replicas {
        object: String,
        path: ScalePath,
        value: String,
    },
    #[error("manifest {object} must have {expected} in annotation '{annotation}', not '{actual}'")]
    Annotation {
        object: String,
        annotation: &'static str,
        expected: &'static str,
        actual: String,
    },
    #[error(
        "{asked} must be able to stop {object}, and nothing is known of how a {kind} is stopped: say it in its \
         annotation 'hanse.dev/stop' ('Scale' to zero, 'Suspend', 'Delete' or 'None')"
    )]
    NoStop {
        asked: &'static str,
        object: String,
        kind: String,
    },
    #[error(
        "`failover.fencing: Sidecar` is for mode 'Single': nothing else is stopped when a lease ends"
    )]
    FencedWithoutNeed,
    #[error(
        "`failover.standby` is {0}, and at most {MAX_STANDBYS} members may have a workload ready"
    )]
    TooManyStandbys(u32),
    #[error(
        "`failover.standby` is not for mode 'Duplicated': every member that may host it runs it"
    )]
    StandbyEverywhere,
    #[error("`failover.fencing: Sidecar` cannot protect {object}, which {why}")]
    Unfenced { object: String, why: &'static str },
    #[error("`data` {0}")]
    Data(String),
    #[error("`manifests` must have 1 to {MAX_MANIFESTS} items, not {0}")]
    ManifestCount(usize),
    #[error("`placement.replicas` must be 0, 1 or absent with mode 'Single', not {0}")]
    SingleReplicas(u32),
    #[error(
        "mode 'Single' runs one replica of each object: `spec.{field}` of {object} must be 0 or 1, not {count}"
    )]
    SingleCount {
        object: String,
        field: &'static str,
        count: u32,
    },
    #[error(
        "the replicas of {object} are decided by {autoscaler}: set its limits, or `placement.replicas` to 0"
    )]
    Autoscaled { object: String, autoscaler: String },
    #[error(
        "manifest {object} must not have annotation '{SCALE_ANNOTATION}': it is for custom kinds, and a {kind} is none"
    )]
    NotCustom { object: String, kind: String },
    #[error(
        "manifest {object} cannot run in parts, because {why}: leave out annotation '{PARTS_ANNOTATION}'"
    )]
    Parts { object: String, why: &'static str },
    #[error(
        "`placement.replicas` must be 0 or absent: {object} runs in parts, and nothing else is divided"
    )]
    PartsAndReplicas { object: String },
    #[error("`placement.scales` names {object}, which is no manifest with replicas")]
    ScalesNothing { object: String },
    #[error(
        "`placement.replicas` is about one object, and several have replicas ({objects}): name it in \
         `placement.scales`, or write each number in its manifest"
    )]
    WhichScales { objects: String },
    #[error(
        "`placement.require.matchExpressions` must have values for 'In' and 'NotIn' and none otherwise: see key '{key}'"
    )]
    LabelExpression { key: String },
    #[error("`placement.require.cel` {message}")]
    Expression { message: String },
    #[error(
        "`{field}` must be used with mode 'Divided' and without `placement.spread`, which has its own rules for it"
    )]
    NotDivided { field: &'static str },
    #[error("`{field}` must be {expected}")]
    OutOfRange {
        field: &'static str,
        expected: &'static str,
    },
    #[error("`{field}` must have at most {most} items, not {actual}")]
    TooMany {
        field: &'static str,
        most: usize,
        actual: usize,
    },
    #[error("`{field}[{number}]` {message}")]
    Item {
        field: &'static str,
        number: usize,
        message: String,
    },
    #[error(
        "no member can have what `placement.require` asks of label '{key}': its rules in `matchLabels` and `matchExpressions` \
         exclude each other"
    )]
    Contradiction { key: String },
    #[error(
        "no member can be both in `placement.domicile` ({domicile}) and in {asked}, as `placement.require` asks: leave one of them out"
    )]
    OutsideDomicile { domicile: String, asked: String },
    /// The clusters of its owner could not show it.
    #[error(
        "`placement.domicile` must have at most {MAX_DOMICILE} jurisdictions, not {0}, with the groups of this cluster's settings written out"
    )]
    LongDomicile(usize),
    #[error("the specification must be at most {MAX_SPEC_BYTES} bytes of JSON, not {0}")]
    TooLarge(usize),
}

impl WorkloadSpec {
    /// The checks of [`WorkloadSpec::new`], for a specification that arrived as bytes: every replica repeats them.
    pub fn check(&self, namespace: &Namespace) -> Result<(), SpecError> {
        if !(1..=MAX_MANIFESTS).contains(&self.manifests.len()) {
            return Err(SpecError::ManifestCount(self.manifests.len()));
        }
        check_manifests(&self.manifests, namespace)?;
        self.check_counts()?;
        self.check_timetable()?;
        self.check_data()?;
        self.check_stops(!self.has_edition())?;
        self.check_bundle()?;
        self.check_routes()?;
        self.placement.owners.check()?;
        self.check_fencing()?;
        self.check_requirements()?;
        self.check_choice()?;
        self.placement.check_affinity()?;
        check_overrides(&self.manifests, &self.overrides)?;
        self.check_health_rules()?;
        self.check_size()
    }

    /// What the author's operator checks besides, and the ledger does not: builds that do not know these rules apply a workload alike.
    pub fn check_as_author(&self) -> Result<(), SpecError> {
        self.check_expression()?;
        self.check_routes()?;
        self.placement.check_domicile()?;
        self.check_schedules()?;
        self.check_parts()?;
        self.check_stops(false)?;
        self.manifests.iter().try_for_each(|manifest| {
            manifest.own_on_immutable()?;
            manifest.egress()?;
            manifest.own_divide()?;
            manifest.own_external()?;
            manifest.own_endpoints()?;
            manifest.own_step()?;
            manifest.own_run_on()?;
            check_exported(manifest)
        })
    }

    /// Rules that no member can meet are a mistake, not a wish to run nowhere.
    fn check_requirements(&self) -> Result<(), SpecError> {
        let rules = &self.placement;
        let PlacementRules { spread, mode, .. } = rules;
        check_items("placement.spread", spread, MAX_SPREAD, |rule| {
            rule.objection(*mode).map(str::to_owned)
        })?;
        let (field, expressions) = (
            "placement.require.matchExpressions",
            &rules.match_expressions,
        );
        check_items(field, expressions, MAX_RULES, |_| None)?;
        let (field, tolerations) = ("placement.tolerations", &rules.tolerations);
        check_items(field, tolerations, MAX_RULES, |_| None)?;
        let mut expressions = rules.match_expressions.iter();
        if let Some(expression) = expressions.find(|it| !it.is_complete()) {
            let key = expression.key.clone();
            return Err(SpecError::LabelExpression { key });
        }
        match contradiction(&rules.match_labels, &rules.match_expressions) {
            Some(key) => Err(SpecError::Contradiction {
                key: key.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// An object that cannot be stopped cannot be promised to run only once. `as_level_2` exempts the kinds that level 2 took for built in.
    fn check_stops(&self, as_level_2: bool) -> Result<(), SpecError> {
        let standby = self.failover.standby;
        if standby > MAX_STANDBYS {
            return Err(SpecError::TooManyStandbys(standby));
        }
        if standby > 0 && self.placement.mode == Mode::Duplicated {
            return Err(SpecError::StandbyEverywhere);
        }
        let asked = match self.placement.mode {
            Mode::Single => "mode 'Single'",
            Mode::Divided | Mode::Duplicated if standby > 0 => "`failover.standby`",
            Mode::Divided | Mode::Duplicated => "`failover.onDisconnect: Stop`",
        };
        for manifest in &self.manifests {
            let must_stop = self.stops_with_lease() || standby > 0;
            let is_exempt =
                as_level_2 && manifest.group_kind().was_built_in() || self.is_driven(manifest);
            if manifest.stop()?.is_none() && must_stop && !is_exempt {
                return Err(SpecError::NoStop {
                    asked,
                    object: manifest.to_string(),
                    kind: manifest.kind.clone(),
                });
            }
        }
        Ok(())
    }

    fn check_counts(&self) -> Result<(), SpecError> {
        let mut scalable = Vec::new();
        for manifest in &self.manifests {
            if manifest.asked_replicas()?.is_some() {
                scalable.push(manifest);
            }
        }
        let rules = &self.placement;
        if rules.mode == Mode::Single
            && let Some(replicas) = rules.replicas.filter(|replicas| *replicas > 1)
        {
            return Err(SpecError::SingleReplicas(replicas));
        }
        let most = self.most_by_time().or(rules.replicas);
        match &rules.scales {
            Some(scales) if !scalable.iter().any(|manifest| scales.is(manifest)) => {
                return Err(SpecError::ScalesNothing {
                    object: format!("{} '{}'", scales.kind, scales.name),
                });
            }
            None if scalable.len() > 1 && most.is_some_and(|count| count > 0) => {
                return Err(SpecError::WhichScales {
                    objects: listed(&scalable),
                });
            }
            Some(_) | None => {}
        }
        for manifest in scalable {
            self.check_autoscaled(manifest)?;
            let count = self.count_of(manifest, rules.replicas);
            if rules.mode == Mode::Single && count > 1 {
                return Err(SpecError::SingleCount {
                    object: manifest.to_string(),
                    field: "replicas",
                    count,
                });
            }
        }
        Ok(())
    }
}

fn listed(manifests: &[&Manifest]) -> String {
    let names = manifests.iter().map(ToString::to_string);
    names.collect::<Vec<_>>().join(", ")
}

/// Fields that only a cluster sets, in an object that was exported from one: every other cluster would refuse it, or could not run it.
fn check_exported(manifest: &Manifest) -> Result<(), SpecError> {
    let GroupKind { group, kind } = manifest.group_kind();
    let of = |pointer: &str| manifest.object().pointer(pointer);
    let (field, why) = match (group.as_str(), kind.as_str()) {
        ("", "Pod") if of("/spec/nodeName").is_some() => {
            ("spec.nodeName", "is a node of one cluster")
        }
        ("batch", "Job") if of("/spec/manualSelector") != Some(&Json::Bool(true)) => {
            let made = "/spec/selector/matchLabels/batch.kubernetes.io~1controller-uid";
            if of(made).is_none() {
                return Ok(());
            }
            let why =
                "an API server made for one Job, with the labels `controller-uid` and `job-name`";
            ("spec.selector", why)
        }
        _ => return Ok(()),
    };
    let object = manifest.to_string();
    Err(SpecError::OfOneCluster { object, field, why })
}

/// The address that one cluster gave a Service, if the manifest carries one.
fn own_address(service: &Json) -> Option<String> {
    let address = service.pointer("/spec/clusterIP")?.as_str()?;
    (!address.is_empty() && address != "None").then(|| address.to_owned())
}

pub(super) fn check_manifests(
    manifests: &[Manifest],
    namespace: &Namespace,
) -> Result<(), SpecError> {
    let mut seen = BTreeSet::new();
    for manifest in manifests {
        check_manifest(manifest, namespace)?;
        if !seen.insert(manifest.id()) {
            return Err(SpecError::Twice {
                object: manifest.to_string(),
            });
        }
    }
    Ok(())
}

pub(super) fn check_manifest(manifest: &Manifest, namespace: &Namespace) -> Result<(), SpecError> {
    check_object(manifest)?;
    match manifest.namespace() {
        Some(actual) if actual != namespace.as_str() => Err(SpecError::ForeignNamespace {
            object: manifest.to_string(),
            expected: namespace.to_string(),
            actual: actual.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// The rules for the names, the kind and the wave of an object.
pub(super) fn check_head(manifest: &Manifest) -> Result<(), SpecError> {
    check_names(manifest)?;
    let object = manifest.to_string();
    if manifest.group_kind().group == "hanse.dev" {
        return Err(SpecError::OwnGroup { object });
    }
    let items = manifest.object()["items"].as_array();
    if items.is_some() && manifest.kind.ends_with("List") {
        return Err(SpecError::List { object });
    }
    manifest.own_wave().map(drop)
}

/// The rules for each object by itself.
pub(super) fn check_object(manifest: &Manifest) -> Result<(), SpecError> {
    check_head(manifest)?;
    let object = manifest.to_string();
    manifest.own_scale()?;
    let is_set = |pointer: &str| {
        let value = manifest.object().pointer(pointer);
        value.is_some_and(|value| !value.is_null())
    };
    if let Some(field) = SERVER_SET
        .iter()
        .find(|field| is_set(&format!("/metadata/{field}")))
    {
        return Err(SpecError::ForbiddenMetadata { object, field });
    }
    if manifest.id().to_string().starts_with("Service/")
        && let Some(address) = own_address(manifest.object())
    {
        return Err(SpecError::ClusterAddress { object, address });
    }
    Ok(())
}
