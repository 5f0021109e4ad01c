//! A Job that several members run at once. It is split into several Jobs, its parts, and one member
//! runs each part.
//!
//! The author's operator writes the parts out ([`write_parts`]) before the workload reaches the
//! ledger. So each part starts, ends and fails over by itself, and a finished part does not run
//! again after a loss. `completions` of an existing Job is immutable, so a Job divided like
//! replicas could not take over another member's work.
//!
//! A share counts the parts of a Job under the ID of the whole Job, which no object has, and names
//! each part that its member runs.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::workload::{
    GroupKind, Manifest, ManifestId, Mode, PARTS_ANNOTATION, Runs, SpecError, WorkloadSpec,
};

/// The annotation of a part: the name of the Job that it is of.
const PART_OF_ANNOTATION: &str = "hanse.dev/part-of";

/// The most parts of a Job.
pub const MAX_PARTS: u32 = 32;

/// The variable that tells the containers of an indexed part which index of the whole its first one
/// is.
const FIRST_INDEX: &str = "HANSE_FIRST_INDEX";

/// The variable of Kubernetes with the index of a pod. Where a container has it already, Kubernetes
/// leaves it alone.
const INDEX: &str = "JOB_COMPLETION_INDEX";

/// Replaces each Job that is to run in parts by these. Parts that are written out stay as they are.
///
/// # Errors
///
/// If something has parts that cannot have them, or another number of them.
pub fn write_parts(manifests: &mut Vec<Value>) -> Result<(), SpecError> {
    for object in std::mem::take(manifests) {
        match annotation(&object, PARTS_ANNOTATION) {
            Some(written) => manifests.extend(parts_of(&object, written)?),
            None => manifests.push(object),
        }
    }
    Ok(())
}

/// Whether an object is to run in parts.
#[must_use]
pub fn has_parts(object: &Value) -> bool {
    annotation(object, PARTS_ANNOTATION).is_some()
}

fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object.pointer("/metadata/annotations")?.get(name)?.as_str()
}

fn parts_of(object: &Value, written: &str) -> Result<Vec<Value>, SpecError> {
    let manifest = Manifest::try_from(object.clone())?;
    let of = |field: &str| object.pointer(&format!("/spec/{field}"));
    let refused = |why| SpecError::Parts {
        object: manifest.to_string(),
        why,
    };
    if !manifest.group_kind().is_job() {
        return Err(refused("it is no Job"));
    }
    if of("manualSelector").is_some_and(|it| *it == true) {
        return Err(refused(
            "its `spec.selector` would select the pods of all of them",
        ));
    }
    if of("successPolicy").is_some_and(|it| !it.is_null()) {
        return Err(refused("its `spec.successPolicy` is about all of it"));
    }
    let number = |field| {
        of(field)
            .and_then(Value::as_u64)
            .and_then(|it| u32::try_from(it).ok())
    };
    let (completions, parallelism) = (number("completions"), number("parallelism").unwrap_or(1));
    let most = parallelism
        .min(completions.unwrap_or(MAX_PARTS))
        .min(MAX_PARTS);
    let Some(parts) = written.parse().ok().filter(|it| (2..=most).contains(it)) else {
        return Err(SpecError::Annotation {
            object: manifest.to_string(),
            annotation: PARTS_ANNOTATION,
            expected: "a number from 2 to 32, and no more than its `spec.parallelism` and `spec.completions`",
            actual: written.to_owned(),
        });
    };
    let parts = (0..parts).map(|number| JobPart {
        number,
        parallelism: slice(parallelism, parts, number).1,
        completions: completions.map(|all| slice(all, parts, number)),
        is_single: completions == Some(parts),
    });
    Ok(parts
        .map(|part| part.written(object, &manifest.name))
        .collect())
}

/// Where the part of this number begins in `all`, and how much it has: the first ones have one more
/// if it cannot be even.
fn slice(all: u32, parts: u32, number: u32) -> (u32, u32) {
    let (each, rest) = (all / parts, all % parts);
    (
        number * each + number.min(rest),
        each + u32::from(number < rest),
    )
}

/// One part of a Job.
struct JobPart {
    number: u32,
    parallelism: u32,
    /// The first, and how many.
    completions: Option<(u32, u32)>,
    /// Whether each part is one completion.
    is_single: bool,
}

impl JobPart {
    fn written(&self, job: &Value, name: &str) -> Value {
        let mut part = job.clone();
        part["metadata"]["name"] = json!(format!("{name}-{}", self.number));
        if let Value::Object(annotations) = &mut part["metadata"]["annotations"] {
            annotations.remove(PARTS_ANNOTATION);
            annotations.insert(PART_OF_ANNOTATION.to_owned(), json!(name));
        }
        part["spec"]["parallelism"] = json!(self.parallelism);
        if let Some((first, completions)) = self.completions {
            part["spec"]["completions"] = json!(completions);
            if job
                .pointer("/spec/completionMode")
                .is_some_and(|it| it == "Indexed")
            {
                self.tell_index(&mut part["spec"]["template"]["spec"], first);
            }
        }
        part
    }

    /// Kubernetes counts the pods of each part from 0.
    fn tell_index(&self, pod: &mut Value, first: u32) {
        let mut told = vec![FIRST_INDEX];
        if self.is_single {
            told.push(INDEX);
        }
        for list in ["initContainers", "containers"] {
            let containers = pod.get_mut(list).and_then(Value::as_array_mut);
            let containers = containers
                .into_iter()
                .flatten()
                .filter_map(Value::as_object_mut);
            containers.for_each(|container| tell(container, &told, first));
        }
    }
}

/// Sets variables that the author has not set.
fn tell(container: &mut Map<String, Value>, names: &[&str], value: u32) {
    let variables = container.entry("env").or_insert_with(|| json!([]));
    let Some(variables) = variables.as_array_mut() else {
        return;
    };
    for name in names {
        if variables.iter().all(|it| it["name"] != *name) {
            variables.push(json!({"name": name, "value": value.to_string()}));
        }
    }
}

impl WorkloadSpec {
    /// How many parts each Job has that is written in parts, by the id of the whole. In the other
    /// modes parts are ordinary Jobs.
    #[must_use]
    pub fn parts(&self) -> BTreeMap<ManifestId, u32> {
        let mut parts = BTreeMap::new();
        if self.placement.mode == Mode::Divided {
            for whole in self.manifests.iter().filter_map(Manifest::part_of) {
                *parts.entry(whole).or_default() += 1;
            }
        }
        parts
    }

    /// A number of replicas would be ignored where only parts are divided.
    pub(in crate::model::workload) fn check_parts(&self) -> Result<(), SpecError> {
        let replicas = self.placement.replicas.filter(|replicas| *replicas > 0);
        let mut scalable = self.manifests.iter().filter(|it| it.is_scalable());
        match (self.parts().keys().next(), replicas, scalable.next()) {
            (Some(whole), Some(_), None) => Err(SpecError::PartsAndReplicas {
                object: whole.to_string(),
            }),
            _ => Ok(()),
        }
    }
}

impl Manifest {
    /// The id of the Job that this one is a part of.
    #[must_use]
    pub fn part_of(&self) -> Option<ManifestId> {
        let group_kind = self.group_kind();
        let name = self.annotation(PART_OF_ANNOTATION)?;
        group_kind.is_job().then(|| ManifestId {
            group_kind,
            name: name.to_owned(),
        })
    }
}

impl ManifestId {
    /// Whether this names a part of that Job.
    #[must_use]
    pub fn is_part_of(&self, whole: &Self) -> bool {
        let number = self.name.strip_prefix(&whole.name);
        let number = number.and_then(|rest| rest.strip_prefix('-')?.parse::<u32>().ok());
        self.group_kind == whole.group_kind && number.is_some_and(|it| it < MAX_PARTS)
    }
}

impl GroupKind {
    pub(crate) fn is_job(&self) -> bool {
        self.runs() == Runs::Job
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::PlacementRules;

    fn render(spec: Value) -> Value {
        let annotations = json!({PARTS_ANNOTATION: "3", "team": "film"});
        let mut job = json!({
            "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "render", "annotations": annotations},
            "spec": {"template": {"spec": {"containers": [{"name": "a", "env": [{"name": "A", "value": "b"}]}]}}},
        });
        if let (Value::Object(spec), Some(fields)) = (spec, job["spec"].as_object_mut()) {
            fields.extend(spec);
        }
        job
    }

    fn written(spec: Value) -> Result<Vec<Value>, String> {
        let mut manifests = vec![render(spec)];
        write_parts(&mut manifests).map_err(|error| error.to_string())?;
        let once = manifests.clone();
        write_parts(&mut manifests).unwrap();
        assert_eq!(manifests, once, "parts have no parts");
        Ok(manifests)
    }

    #[test]
    fn the_parts_of_a_job_have_all_of_its_completions_and_its_parallelism() {
        let parts = written(json!({"parallelism": 4, "completions": 10})).unwrap();
        let numbers = |part: &Value| {
            let spec = &part["spec"];
            (
                part["metadata"]["name"].clone(),
                spec["parallelism"].clone(),
                spec["completions"].clone(),
            )
        };
        let numbers: Vec<_> = parts.iter().map(numbers).collect();
        let expected = [("render-0", 2, 4), ("render-1", 1, 3), ("render-2", 1, 3)];
        assert_eq!(
            numbers,
            expected.map(|(name, pods, all)| (json!(name), json!(pods), json!(all)))
        );
        assert_eq!(
            parts[0]["metadata"]["annotations"],
            json!({PART_OF_ANNOTATION: "render", "team": "film"})
        );
        assert_eq!(
            parts[0]["spec"]["template"],
            render(json!({}))["spec"]["template"]
        );
    }

    #[test]
    fn a_queue_without_completions_has_its_workers_in_all_parts() {
        let parts = written(json!({"parallelism": 3})).unwrap();
        assert_eq!(parts[2]["spec"]["parallelism"], 1);
        assert_eq!(parts[2]["spec"]["completions"], Value::Null);
    }

    #[test]
    fn the_pods_of_an_indexed_job_know_their_place_in_the_whole() {
        let variables = |parallelism, completions| {
            let spec = json!({"parallelism": parallelism, "completions": completions, "completionMode": "Indexed"});
            let last = written(spec).unwrap().pop().unwrap();
            last.pointer("/spec/template/spec/containers/0/env")
                .unwrap()
                .clone()
        };
        let variable = |name: &str, value: &str| json!({"name": name, "value": value});
        assert_eq!(
            variables(3, 10),
            json!([variable("A", "b"), variable(FIRST_INDEX, "7")])
        );
        // One index in each part: what Kubernetes would set to 0 is that of the whole.
        let all = json!([
            variable("A", "b"),
            variable(FIRST_INDEX, "2"),
            variable(INDEX, "2")
        ]);
        assert_eq!(variables(3, 3), all);
    }

    #[test]
    fn what_cannot_run_in_parts_is_refused_with_the_reason() {
        let number = "manifest Job 'render' must have a number from 2 to 32, and no more than its `spec.parallelism` and \
                      `spec.completions` in annotation 'hanse.dev/parts', not '3'";
        assert_eq!(written(json!({})).unwrap_err(), number);
        assert_eq!(
            written(json!({"parallelism": 9, "completions": 2})).unwrap_err(),
            number
        );
        assert_eq!(
            written(json!({"parallelism": 9, "successPolicy": {"rules": []}})).unwrap_err(),
            "manifest Job 'render' cannot run in parts, because its `spec.successPolicy` is about all of it: leave out annotation \
             'hanse.dev/parts'"
        );
        let mut web = render(json!({}));
        web["kind"] = json!("CronJob");
        let refused = write_parts(&mut vec![web]).unwrap_err().to_string();
        assert!(refused.contains("because it is no Job"), "{refused}");
    }

    #[test]
    fn parts_are_counted_and_each_is_run_by_one_member() {
        let spec = |mode, replicas| {
            let rules = PlacementRules {
                replicas,
                ..PlacementRules::new(mode)
            };
            let parts = written(json!({"parallelism": 3})).unwrap();
            WorkloadSpec::new(parts, rules, &"film".parse().unwrap()).unwrap()
        };
        let counts = |mode, replicas| serde_json::to_value(spec(mode, replicas).counts()).unwrap();
        let expected = |parts: u32| {
            json!({
                "Job.batch/render": parts,
                "Job.batch/render-0:task": 1, "Job.batch/render-1:task": 1, "Job.batch/render-2:task": 1,
            })
        };
        assert_eq!(counts(Mode::Divided, None), expected(3));
        assert_eq!(counts(Mode::Divided, Some(0)), expected(0));
        assert_eq!(counts(Mode::Single, None), json!({"*": 1}));
        assert_eq!(
            spec(Mode::Divided, Some(2))
                .check_as_author()
                .unwrap_err()
                .to_string(),
            "`placement.replicas` must be 0 or absent: Job.batch/render runs in parts, and nothing else is divided"
        );
    }
}
