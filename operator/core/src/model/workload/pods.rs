//! The pods of a workload's share, and their requests.

pub(super) mod fencing;
pub(super) mod first_process;
pub(super) mod grace;
mod order;
pub(super) mod pod_security;
pub(super) mod quota;
pub(super) mod requests;
pub(super) mod unstoppable;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{
    Manifest, ManifestId, Mode, Runs, ScaleTarget, Share, SpecError, WorkloadSpec,
    kinds::templates::{Template, Templates},
};
use crate::{
    capacity::{ImageNumber, PodDemand, Resources, image_number, thousandths},
    json::Json,
    price::{Price, Prices},
};

/// The annotation of a manifest that says how much each of its pods sends out of the cluster in an
/// hour.
pub const EGRESS_ANNOTATION: &str = "hanse.dev/egress";

/// Numbers of pods, by their requests.
pub type Demands = Vec<(PodDemand, u32)>;

/// The requests of a workload's pods.
///
/// The number of a `DaemonSet`'s pods is unknown, and a `CronJob`'s pods come and go. Both count
/// once they run.
#[derive(Debug, Clone, Default)]
pub struct Pods {
    /// The pod of each scalable object, and the pods per replica: one, except for a part of a Job
    /// and a group of a `LeaderWorkerSet`.
    scaled: BTreeMap<ScaleTarget, (PodDemand, u32)>,
    /// The pods of each task.
    tasks: BTreeMap<ScaleTarget, Demands>,
    /// The further pods that every host runs.
    fixed: Demands,
}

impl WorkloadSpec {
    /// The requests of its pods.
    #[must_use]
    pub fn pods(&self) -> Pods {
        self.pods_without(|_| false)
    }

    /// The same without the objects that every host would run, and that have ended.
    pub(crate) fn pods_without(&self, has_ended: impl Fn(&ManifestId) -> bool) -> Pods {
        let mut pods = Pods::default();
        let tasks = self.tasks();
        for manifest in &self.manifests {
            let mut demands = manifest.demands();
            let Some((demand, count)) = demands.last().cloned() else {
                continue;
            };
            let id = manifest.id();
            let whole = manifest.part_of().filter(|_| tasks.contains(&id));
            if let Some(whole) = whole {
                // The first part has the most pods.
                let part = pods.scaled.entry(ScaleTarget::Object(whole));
                part.or_insert((demand, count));
            } else if manifest.is_scalable() {
                // The leader of a group counts as one more worker.
                let each = demands
                    .iter()
                    .map(|(_, count)| *count)
                    .fold(0, u32::saturating_add);
                pods.scaled
                    .insert(ScaleTarget::Object(id), (demand, each.max(1)));
            } else if tasks.contains(&id) {
                pods.tasks.insert(ScaleTarget::Task(id), demands);
            } else if !has_ended(&id) {
                if manifest.group_kind().runs() == Runs::Groups {
                    let groups = whole_number(&manifest.object()["spec"]["replicas"]);
                    for (_, count) in &mut demands {
                        *count = count.saturating_mul(groups);
                    }
                }
                pods.fixed.extend(demands);
            }
        }
        pods
    }

    /// The images that its pods use.
    #[must_use]
    pub fn images(&self) -> BTreeSet<ImageNumber> {
        let pods = self.manifests.iter().flat_map(Manifest::pods);
        let lists = pods.flat_map(|(spec, _)| [&spec["initContainers"], &spec["containers"]]);
        let containers = lists.filter_map(Json::as_array).flatten();
        let images = containers.filter_map(|container| container["image"].as_str());
        images.map(image_number).collect()
    }
}

/// A count whose default is 1.
pub(super) fn whole_number(count: &Json) -> u32 {
    u32::try_from(count.as_u64().unwrap_or(1)).unwrap_or(u32::MAX)
}

impl Pods {
    /// The requests of one replica of `target`; `None` if it is no pod.
    #[must_use]
    pub fn replica(&self, target: &ScaleTarget) -> Option<&PodDemand> {
        self.scaled.get(target).map(|(pod, _)| pod)
    }

    /// How many such pods a replica of `target` is.
    #[must_use]
    pub fn each(&self, target: &ScaleTarget) -> u32 {
        self.scaled
            .get(target)
            .map_or(1, |(_, count)| *count)
            .max(1)
    }

    /// The priced resources of a replica: one pod of each manifest. Without known pods, one pod
    /// without requests.
    #[must_use]
    pub fn one_of_each(&self) -> Resources {
        let pods = self.scaled.values().chain(self.tasks.values().flatten());
        let pods = pods.chain(&self.fixed).map(|(pod, _)| pod.priced());
        let sum = pods.reduce(|sum, pod| sum.plus(&pod));
        sum.unwrap_or_else(|| PodDemand::default().priced())
    }

    /// The hourly price of a share; `None` without prices.
    #[must_use]
    pub fn price(&self, share: &Share, prices: &Prices) -> Option<Price> {
        if prices.is_empty() {
            return None;
        }
        let pods = self.added(None, share);
        pods.iter().try_fold(Price::default(), |sum, (pod, count)| {
            let each = prices.of(&pod.priced())?;
            Some(sum.plus(each.times(*count)))
        })
    }

    /// The pods that every host runs, whatever its share.
    #[must_use]
    pub fn fixed(&self) -> &Demands {
        &self.fixed
    }

    /// The pods that a host with `share` has more than with `before`.
    #[must_use]
    pub fn added(&self, before: Option<&Share>, share: &Share) -> Demands {
        let had = |target: &ScaleTarget| before.map_or(0, |before| before.of(target));
        let replicas = share.iter().filter_map(|(target, count)| {
            let more = count.checked_sub(had(target)).filter(|more| *more > 0)?;
            let pods = more.saturating_mul(self.each(target));
            Some((self.replica(target)?.clone(), pods))
        });
        let tasks = share.iter().filter_map(|(target, count)| {
            let starts = count > had(target);
            self.tasks.get(target).filter(|_| starts)
        });
        let tasks = tasks.flatten().cloned();
        let starts = before.is_none_or(|before| before.total() == 0) && share.total() > 0;
        let fixed = self.fixed.iter().filter(|_| starts).cloned();
        fixed.chain(replicas).chain(tasks).collect()
    }

    /// The pods of each of the smallest parts of `counts` that a host can have. Where they are
    /// divided, that is one replica of any of its objects, with the tasks, for one host has to run
    /// them; or else it is everything.
    #[must_use]
    pub fn least(&self, mode: Mode, counts: &Share) -> Vec<Demands> {
        if mode != Mode::Divided {
            return vec![self.added(None, counts)];
        }
        let (replicas, tasks): (Vec<_>, Vec<_>) =
            counts.iter().partition(|(target, _)| target.has_replicas());
        let replicas = replicas.into_iter().filter(|(_, count)| *count > 0);
        let demands = |replica: Option<&ScaleTarget>| {
            let part = replica.map(|target| (target, 1)).into_iter();
            let part = part.chain(tasks.iter().copied());
            let part = part.map(|(target, count)| (target.clone(), count));
            self.added(None, &part.collect())
        };
        let parts: Vec<_> = replicas.map(|(target, _)| demands(Some(target))).collect();
        if parts.is_empty() {
            vec![demands(None)]
        } else {
            parts
        }
    }
}

impl Manifest {
    /// Each pod's outgoing traffic per hour, in thousandths of a byte, if its author states it.
    pub(super) fn egress(&self) -> Result<Option<u64>, SpecError> {
        let Some(text) = self.annotation(EGRESS_ANNOTATION) else {
            return Ok(None);
        };
        thousandths(text)
            .map(Some)
            .ok_or_else(|| SpecError::Annotation {
                object: self.to_string(),
                annotation: EGRESS_ANNOTATION,
                expected: "a quantity in bytes, such as '2Gi'",
                actual: text.to_owned(),
            })
    }

    /// The requests of the pods of each of its templates.
    fn demands(&self) -> Demands {
        let demand = |spec: &Value| PodDemand {
            egress: self.egress().ok().flatten().unwrap_or(0),
            ..PodDemand::of(spec)
        };
        let pods = self.planned_pods().into_iter();
        pods.map(|(spec, count)| (demand(&spec), count)).collect()
    }

    /// The same as [`Self::pods`], and the pods of a `TrainJob`, whose template is in the host.
    pub(super) fn planned_pods(&self) -> Vec<(Value, u32)> {
        let pods = self.pods().into_iter();
        let mut specs: Vec<_> = pods
            .map(|(spec, count)| (Value::from(spec), count))
            .collect();
        if self.group_kind().is("trainer.kubeflow.org", "TrainJob") {
            let trainer = &self.object()["spec"]["trainer"];
            let container = json!({"resources": Value::from(&trainer["resourcesPerNode"])});
            specs.push((
                json!({"containers": [container]}),
                whole_number(&trainer["numNodes"]),
            ));
        }
        specs
    }

    /// The specifications of its pods, each with the number of its pods; in one replica, if the
    /// object has replicas.
    fn pods(&self) -> Vec<(&Json, u32)> {
        let (kind, object) = (self.group_kind(), self.object());
        let count = match kind.runs() {
            Runs::CustomJob | Runs::Groups => {
                let mut templates = Templates::of(&kind, object).found;
                templates.retain(|template| template.pods > 0);
                let spec =
                    |template: &Template| Some((object.pointer(&template.pointer)?, template.pods));
                return templates.iter().filter_map(spec).collect();
            }
            Runs::Job => whole_number(&object["spec"]["parallelism"]),
            Runs::Pod => 1,
            _ if self.is_scalable() => 1,
            _ => return Vec::new(),
        };
        // A custom kind that scales may describe its pods like a Deployment.
        let pointer = kind.pod_pointer().unwrap_or("/spec/template/spec");
        Vec::from_iter(object.pointer(pointer).map(|spec| (spec, count)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::PlacementRules;

    fn pods() -> (Pods, Share) {
        let pod = |cpu: &str| json!({"containers": [{"resources": {"requests": {"cpu": cpu}}}]});
        let manifest = |api: &str, kind: &str, spec: Value| json!({"apiVersion": api, "kind": kind, "metadata": {"name": "x"}, "spec": spec});
        let manifests = vec![
            manifest(
                "apps/v1",
                "Deployment",
                json!({"replicas": 4, "template": {"spec": pod("1")}}),
            ),
            manifest(
                "batch/v1",
                "Job",
                json!({"parallelism": 2, "template": {"spec": pod("2")}}),
            ),
            manifest(
                "apps/v1",
                "DaemonSet",
                json!({"template": {"spec": pod("3")}}),
            ),
            manifest("v1", "Pod", pod("4")),
        ];
        let rules = PlacementRules::new(Mode::Divided);
        let spec = WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap()).unwrap();
        (spec.pods(), spec.counts())
    }

    fn words(demands: &Demands) -> String {
        let words: Vec<_> = demands
            .iter()
            .map(|(pod, count)| format!("{count} × {}", pod.resources))
            .collect();
        words.join("; ")
    }

    #[test]
    fn what_a_pod_sends_out_of_the_cluster_is_priced_and_takes_no_room() {
        let web = |egress: &str| {
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment",
                "metadata": {"name": "web", "annotations": {EGRESS_ANNOTATION: egress}},
                "spec": {"template": {"spec": {"containers": [{}]}}},
            })
        };
        let spec = |egress: &str| {
            let rules = PlacementRules::new(Mode::Divided);
            WorkloadSpec::new(vec![web(egress)], rules, &"shop".parse().unwrap()).unwrap()
        };
        let prices = Prices([("egress".to_owned(), Price(20_000))].into());
        let replica = spec("512Mi").pods().one_of_each();
        assert_eq!(prices.of(&replica), Some(Price(10_000)));
        assert_eq!(
            words(
                &spec("512Mi")
                    .pods()
                    .least(Mode::Single, &spec("1").counts())[0]
            ),
            "1 × "
        );
        let refused = spec("much").check_as_author().unwrap_err().to_string();
        assert_eq!(
            refused,
            "manifest Deployment 'web' must have a quantity in bytes, such as '2Gi' in annotation 'hanse.dev/egress', not 'much'"
        );
    }

    #[test]
    fn a_share_runs_its_replicas_and_what_every_host_runs() {
        let (pods, all) = pods();
        assert_eq!(
            words(&pods.added(None, &all)),
            "4 × cpu 1; 1 × cpu 4; 2 × cpu 2"
        );
        assert_eq!(
            pods.least(Mode::Divided, &all)
                .iter()
                .map(words)
                .collect::<Vec<_>>(),
            ["1 × cpu 1; 1 × cpu 4; 2 × cpu 2"]
        );
        assert_eq!(pods.least(Mode::Single, &all), [pods.added(None, &all)]);
        let target = ScaleTarget::Object("Deployment.apps/x".parse().unwrap());
        let three = Share::from_iter([(target.clone(), 3)]);
        assert_eq!(
            words(&pods.added(Some(&three), &all)),
            "1 × cpu 1; 1 × cpu 4; 2 × cpu 2"
        );
        assert_eq!(words(&pods.added(Some(&all), &three)), "");
        let none = Share::from_iter([(target, 0)]);
        assert_eq!(words(&pods.added(None, &none)), "");
        let starts = words(&pods.added(Some(&none), &three));
        assert_eq!(
            starts, "3 × cpu 1",
            "another member runs what cannot be divided"
        );
    }
}
