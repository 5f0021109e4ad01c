//! The planner's findings: the excluded members with their reasons, and the failures that a
//! workload survives.

use std::{collections::BTreeMap, sync::Arc};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::survival::Gap;
use crate::{
    cause::{Cause, older},
    domain::FailureDomain,
    id::{Generation, MemberName, WorkloadKey},
};

/// The members named for one reason; the others are counted.
const NAMED: usize = 3;

/// Why a workload cannot run on a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exclusion {
    /// The filter that ruled the member out, in CamelCase, for example `NotGranted`.
    pub reason: &'static str,
    /// A sentence that a person can act on.
    pub message: String,
}

impl Exclusion {
    pub(crate) fn new(reason: &'static str, message: &str) -> Self {
        Self {
            reason,
            message: message.to_owned(),
        }
    }
}

/// The members that were ruled out for the same reason.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Excluded {
    /// Their number.
    pub members: usize,
    /// The first three by name, each with a sentence that a person can act on.
    pub named: BTreeMap<MemberName, String>,
}

/// The members that were ruled out, by the reason of the first filter that did, in CamelCase.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Exclusions(pub BTreeMap<String, Excluded>);

impl Exclusions {
    /// Adds `names`, which come in order.
    pub(crate) fn add<'a>(
        &mut self,
        reason: &'static str,
        names: impl IntoIterator<Item = &'a MemberName>,
        message: impl Fn(&MemberName) -> String,
    ) {
        let excluded = self.0.entry(reason.to_owned()).or_default();
        for name in names {
            excluded.members += 1;
            if excluded.named.len() < NAMED {
                excluded.named.insert(name.clone(), message(name));
            }
        }
    }

    /// How many members were ruled out.
    #[must_use]
    pub fn members(&self) -> usize {
        self.0.values().map(|excluded| excluded.members).sum()
    }

    /// The named members, each with reason and message.
    #[must_use]
    pub fn named(&self) -> BTreeMap<&MemberName, (&str, &str)> {
        let reasons = self.0.iter();
        let named = reasons.flat_map(|(reason, excluded)| {
            let named = excluded.named.iter();
            named.map(move |(name, message)| (name, (reason.as_str(), message.as_str())))
        });
        named.collect()
    }
}

/// The findings that workloads with the same needs share.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// The members ruled out.
    pub excluded: Exclusions,
    /// The largest kind of failure domain of which a workload survives the loss of any one; `None`
    /// if not even that of a cluster.
    pub survives: Option<FailureDomain>,
    /// The obstacle to surviving the loss of a larger domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<Gap>,
}

/// The planner's findings about one workload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Diagnosis {
    /// The number under which the findings are that it shares with all workloads of the same needs.
    #[serde(default)]
    pub findings: u64,
    /// Its own findings, where they are others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own: Option<Findings>,
    /// Why it is not (wholly) placed; `None` when it is.
    pub unplaced: Option<String>,
    /// The cause that `unplaced` names. A leader below level 5 sends none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// The message about a Service without an endpoint in one of the hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_endpoint: Option<String>,
    /// How many replicas its timetable asks for, instead of `placement.replicas`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted: Option<u32>,
    /// Whether it is a job that has succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub complete: bool,
    /// The generation of the workload that this is about; 0 before the first plan.
    #[serde(default)]
    pub generation: Generation,
}

impl Diagnosis {
    fn has_cause(&self, cause: Cause) -> bool {
        self.cause
            .or_else(|| self.unplaced.as_deref().map(older::cause_in))
            == Some(cause)
    }

    /// Whether it is a job that waits for room.
    #[must_use]
    pub fn is_queued(&self) -> bool {
        self.has_cause(Cause::Queued)
    }

    /// Whether a `Single` only waits for its former host to stop or to hand its data over.
    #[must_use]
    pub fn is_between_hosts(&self) -> bool {
        self.has_cause(Cause::BetweenHosts)
    }
}

/// The diagnosis of a workload and the findings that apply to it, from a planner's tables.
pub(crate) fn found<'a>(
    diagnoses: &'a OrdMap<WorkloadKey, Diagnosis>,
    findings: &'a OrdMap<u64, Arc<Findings>>,
    key: &WorkloadKey,
) -> Option<(&'a Diagnosis, &'a Findings)> {
    let diagnosis = diagnoses.get(key)?;
    let shared = findings.get(&diagnosis.findings)?;
    Some((diagnosis, diagnosis.own.as_ref().unwrap_or(shared)))
}
