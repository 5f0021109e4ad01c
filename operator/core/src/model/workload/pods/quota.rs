//! The requests that a quota counts from level 5 on, and the pods that it refuses because it cannot
//! count them. The results are rules of the ledger.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde_json::{Value, json};

use super::whole_number;
use crate::{
    capacity::{PodDemand, Resources},
    json::Json,
    selector::Labelled,
    workload::{Manifest, Override, Runs, WorkloadSpec, overrides::overridden},
};

/// The limits of a quota by resource, in thousandths.
type Limits = BTreeMap<String, u64>;

/// A `ResourceQuota` refuses a container that does not name these resources. A host gives a guest's
/// containers defaults for them.
const REQUIRED: [&str; 2] = ["cpu", "memory"];

/// Stands for each label of a member, so that a request with `$(member:KEY)` is higher than the
/// manifest's request.
const ANY_LABEL: &str = "999999";

/// The cause for which pods may use more of a limited resource than is counted.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Uncounted {
    /// A manifest, or `overrides`.
    subject: String,
    resource: String,
    flaw: Flaw,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Flaw {
    NoRequest,
    OnEachNode,
    ConcurrentRuns,
    UnknownKind,
    /// With the excess over the manifests, in thousandths.
    Raised(u64),
}

impl fmt::Display for Uncounted {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            subject,
            resource,
            flaw,
        } = self;
        match flaw {
            Flaw::NoRequest => write!(
                out,
                "a container of {subject} requests no {resource}; set its `resources.requests.{resource}`"
            ),
            Flaw::OnEachNode => write!(
                out,
                "{subject} uses {resource} on each node; move it to a namespace without that limit"
            ),
            Flaw::ConcurrentRuns => write!(
                out,
                "any number of runs of {subject} may use {resource} at once; set its `concurrencyPolicy: Forbid`"
            ),
            Flaw::UnknownKind => write!(
                out,
                "{subject} requests {resource} for an unknown number of pods; move it to a namespace without that limit"
            ),
            Flaw::Raised(_) => write!(
                out,
                "{subject} raise the requests for {resource}; put the highest requests into `manifests`, and lower them by overrides"
            ),
        }
    }
}

impl WorkloadSpec {
    /// The requests of the pods that the planner does not place: one run of each `CronJob`, and the
    /// instances of `CloudNativePG`.
    pub(crate) fn unplanned_requests(&self) -> Resources {
        let pods = self
            .manifests
            .iter()
            .filter(|_| !self.suspend)
            .filter_map(Manifest::unplanned_pods);
        pods.fold(Resources::default(), |sum, (pod, count)| {
            sum.plus(&PodDemand::of(&pod).resources.repeated(count))
        })
    }

    /// Each cause for which the pods may exceed the limits in `hard` unnoticed. Each override
    /// counts alone, and after the earlier overrides.
    pub(crate) fn uncounted(&self, hard: &Limits) -> BTreeSet<Uncounted> {
        let mut found = self.uncounted_as_written(hard);
        let (counted, mut earlier) = (self.all_requests(), self.manifests.clone());
        for change in &self.overrides {
            let everywhere = [Override {
                members: Labelled::default(),
                ..change.clone()
            }];
            let apply = |manifests: &[Manifest]| {
                overridden(manifests, &everywhere, |_| Some(ANY_LABEL)).ok()
            };
            let (alone, in_order) = (apply(&self.manifests), apply(&earlier));
            earlier = in_order.clone().unwrap_or(earlier);
            for manifests in alone.into_iter().chain(in_order) {
                let changed = Self {
                    manifests,
                    ..self.clone()
                };
                found.extend(changed.uncounted_as_written(hard));
                found.extend(raised(&counted, &changed.all_requests(), hard));
            }
        }
        found
    }

    fn all_requests(&self) -> Resources {
        let planned = self.most_of(&self.pods(), &self.highest_counts(), |pod| {
            pod.resources.clone()
        });
        planned.plus(&self.unplanned_requests())
    }

    fn uncounted_as_written(&self, hard: &Limits) -> BTreeSet<Uncounted> {
        let mut found = BTreeSet::new();
        for manifest in &self.manifests {
            let pods = manifest.counted_pods();
            for resource in hard.keys() {
                found.extend(manifest.flaw(&pods, resource).map(|flaw| Uncounted {
                    subject: manifest.to_string(),
                    resource: resource.clone(),
                    flaw,
                }));
            }
        }
        found
    }
}

fn raised(counted: &Resources, asked: &Resources, hard: &Limits) -> Vec<Uncounted> {
    let higher = hard
        .keys()
        .filter(|name| asked.get(name) > counted.get(name));
    let uncounted = higher.map(|name| Uncounted {
        subject: "`overrides`".to_owned(),
        resource: name.clone(),
        flaw: Flaw::Raised(asked.get(name) - counted.get(name)),
    });
    uncounted.collect()
}

impl Manifest {
    /// The specification and the number of such pods.
    fn unplanned_pods(&self) -> Option<(Value, u32)> {
        let (kind, spec) = (self.group_kind(), &self.object()["spec"]);
        let (pod, count) = if kind.runs() == Runs::ScheduledJobs {
            let job = &spec["jobTemplate"]["spec"];
            (Value::from(&job["template"]["spec"]), &job["parallelism"])
        } else if self.is_scalable() {
            return None;
        } else if kind.is("postgresql.cnpg.io", "Cluster") {
            (
                json!({"containers": [{"resources": Value::from(&spec["resources"])}]}),
                &spec["instances"],
            )
        } else if kind.is("postgresql.cnpg.io", "Pooler") {
            (Value::from(&spec["template"]["spec"]), &spec["instances"])
        } else {
            return None;
        };
        Some((pod, whole_number(count)))
    }

    /// The specifications of all pods that Hanse knows of.
    fn counted_pods(&self) -> Vec<Value> {
        let mut pods: Vec<_> = self
            .planned_pods()
            .into_iter()
            .map(|(pod, _)| pod)
            .collect();
        pods.extend(self.unplanned_pods().map(|(pod, _)| pod));
        if pods.is_empty() {
            pods.extend(self.pod_specs().map(Value::from));
        }
        pods
    }

    fn flaw(&self, pods: &[Value], resource: &str) -> Option<Flaw> {
        let kind = self.group_kind();
        if pods.is_empty() {
            return (kind.is_custom() && mentions(self.object(), resource))
                .then_some(Flaw::UnknownKind);
        }
        if REQUIRED.contains(&resource) && !pods.iter().all(|pod| names(pod, resource)) {
            return Some(Flaw::NoRequest);
        }
        let may_overlap = !matches!(
            self.object()["spec"]["concurrencyPolicy"].as_str(),
            Some("Forbid" | "Replace")
        );
        let flaw = match kind.runs() {
            Runs::Daemons => Flaw::OnEachNode,
            Runs::ScheduledJobs if may_overlap => Flaw::ConcurrentRuns,
            _ => return None,
        };
        pods.iter()
            .any(|pod| PodDemand::of(pod).resources.get(resource) > 0)
            .then_some(flaw)
    }
}

/// Whether the pod as a whole, or else each of its containers, has a request or a limit for
/// `resource`.
fn names(pod: &Value, resource: &str) -> bool {
    let has_amount =
        |holder: &Value, list: &str| Resources::of(&holder["resources"][list]).has(resource);
    let lists = ["containers", "initContainers"].into_iter();
    let mut containers = lists
        .filter_map(|list| pod[list].as_array())
        .flatten()
        .peekable();
    has_amount(pod, "requests")
        || containers.peek().is_some()
            && containers.all(|container| {
                has_amount(container, "requests") || has_amount(container, "limits")
            })
}

/// Whether any part of `object` has `resources` with `resource`. A manifest's depth bounds the
/// recursion.
fn mentions(object: &Json, resource: &str) -> bool {
    let amounts = &object["resources"];
    !(amounts["requests"][resource].is_null() && amounts["limits"][resource].is_null())
        || object.parts().any(|part| mentions(part, resource))
}
