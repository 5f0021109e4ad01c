//! The pods of a workload's share, and their requests.

use std::collections::{BTreeMap, BTreeSet};

use super::{Manifest, Mode, Runs, ScaleTarget, Share, SpecError, WorkloadSpec};
use crate::{
    capacity::{ImageNumber, PodDemand, Resources, image_number, thousandths},
    json::Json,
    price::{Price, Prices},
};

/// The annotation of a manifest that says how much each of its pods sends out of the cluster in an hour.
pub const EGRESS_ANNOTATION: &str = "hanse.dev/egress";

/// Numbers of pods, by their requests.
pub type Demands = Vec<(PodDemand, u32)>;

/// The requests of a workload's pods.
///
/// The number of a `DaemonSet`'s pods is unknown, and a `CronJob`'s pods come and go. Both count once they run.
#[derive(Debug, Clone, Default)]
pub struct Pods {
    /// The pod of each scalable object, and the pods per replica: one, except for a part of a Job.
    scaled: BTreeMap<ScaleTarget, (PodDemand, u32)>,
    /// The pod of each task, and its number of pods.
    tasks: BTreeMap<ScaleTarget, (PodDemand, u32)>,
    /// The further pods that every host runs.
    fixed: Demands,
}

impl WorkloadSpec {
    /// The requests of its pods.
    #[must_use]
    pub fn pods(&self) -> Pods {
        let mut pods = Pods::default();
        let tasks = self.tasks();
        for manifest in &self.manifests {
            let Some((spec, count)) = manifest.pods() else {
                continue;
            };
            let demand = PodDemand {
                egress: manifest.egress().ok().flatten().unwrap_or(0),
                ..PodDemand::of(&spec.into())
            };
            let id = manifest.id();
            let whole = manifest.part_of().filter(|_| tasks.contains(&id));
            if let Some(whole) = whole {
                // The first part has the most pods.
                let part = pods.scaled.entry(ScaleTarget::Object(whole));
                part.or_insert((demand, count));
            } else if manifest.is_scalable() {
                pods.scaled.insert(ScaleTarget::Object(id), (demand, 1));
            } else if tasks.contains(&id) {
                pods.tasks.insert(ScaleTarget::Task(id), (demand, count));
            } else {
                pods.fixed.push((demand, count));
            }
        }
        pods
    }

    /// The images that its pods use.
    #[must_use]
    pub fn images(&self) -> BTreeSet<ImageNumber> {
        let pods = self.manifests.iter().filter_map(Manifest::pods);
        let lists = pods.flat_map(|(spec, _)| [&spec["initContainers"], &spec["containers"]]);
        let containers = lists.filter_map(Json::as_array).flatten();
        let images = containers.filter_map(|container| container["image"].as_str());
        images.map(image_number).collect()
    }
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

    /// The priced resources of a replica: one pod of each manifest. Without known pods, one pod without requests.
    #[must_use]
    pub fn one_of_each(&self) -> Resources {
        let pods = self.scaled.values().chain(self.tasks.values());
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
            self.tasks.get(target).filter(|_| starts).cloned()
        });
        let starts = before.is_none_or(|before| before.total() == 0) && share.total() > 0;
        let fixed = self.fixed.iter().filter(|_| starts).cloned();
        fixed.chain(replicas).chain(tasks).collect()
    }

    /// The pods of each of the smallest parts of `counts` that a host can have. Where they are divided, that is one replica of any of its
    /// objects, with the tasks, for one host has to run them; or else it is everything.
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

    /// The specification of its pods, and how many it runs where nothing says how many replicas it has.
    fn pods(&self) -> Option<(&Json, u32)> {
        let group_kind = self.group_kind();
        let count = match group_kind.runs() {
            Runs::Pod => 1,
            Runs::Job => {
                let parallelism = self.object().pointer("/spec/parallelism");
                let parallelism = parallelism.and_then(Json::as_u64).unwrap_or(1);
                u32::try_from(parallelism).unwrap_or(u32::MAX)
            }
            _ if self.is_scalable() => 0,
            _ => return None,
        };
        // A custom kind that scales may describe its pods like a Deployment.
        let pointer = group_kind.pod_pointer().unwrap_or("/spec/template/spec");
        Some((self.object().pointer(pointer)?, count))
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
