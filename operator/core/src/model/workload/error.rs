//! The errors of a specification.

use super::{
    MAX_MANIFESTS, MAX_SPEC_BYTES, MAX_STANDBYS, PARTS_ANNOTATION, SCALE_ANNOTATION, ScalePath,
};
use crate::jurisdiction::MAX_DOMICILE;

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
    #[error("`source` {0}")]
    Source(&'static str),
    #[error("`rollout` {0}")]
    Rollout(String),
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
    #[error("{object} {problem}")]
    Job { object: String, problem: String },
    /// The clusters of its owner could not show it.
    #[error(
        "`placement.domicile` must have at most {MAX_DOMICILE} jurisdictions, not {0}, with the groups of this cluster's settings written out"
    )]
    LongDomicile(usize),
    #[error("the specification must be at most {MAX_SPEC_BYTES} bytes of JSON, not {0}")]
    TooLarge(usize),
}

impl SpecError {
    pub(super) fn rollout(phrase: &str) -> Self {
        Self::Rollout(phrase.to_owned())
    }
}
