use serde_json::json;

use super::*;
use crate::workload::{PlacementRules, Values};

fn web(image: &str, replicas: u32) -> Value {
    let container =
        json!({"name": "web", "image": image, "envFrom": [{"secretRef": {"name": "login"}}]});
    let spec = json!({"replicas": replicas, "template": {"spec": {"containers": [container]}}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec})
}

fn login(password: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"}, "stringData": {"password": password}})
}

fn object(api_version: &str, kind: &str, spec: Value) -> Value {
    let mut object = json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "x"}});
    object["spec"] = spec;
    object
}

fn written(manifests: &[Value]) -> WorkloadSpec {
    let rules = PlacementRules::new(Mode::Divided);
    let mut spec = WorkloadSpec::unchecked(manifests.to_vec(), rules).unwrap();
    spec.rollout = Some(Box::default());
    spec
}

fn edit(stored: &WorkloadSpec, stable: u32, manifests: &[Value]) -> WorkloadSpec {
    let mut spec = written(manifests);
    spec.succeed(Some(stored), stable).unwrap();
    spec
}

fn numbers(spec: &WorkloadSpec) -> Vec<u32> {
    let earlier = spec.earlier_revisions();
    [spec.revision()].into_iter().chain(earlier).collect()
}

#[test]
fn the_history_has_only_revisions_that_were_stable() {
    let first = written(&[web("a", 2)]);
    assert_eq!(edit(&first, 1, &[web("a", 2)]), first);
    let second = edit(&first, 1, &[web("b", 2)]);
    assert_eq!(edit(&second, 1, &[web("b", 2)]), second);
    assert_eq!(second.digest(), written(&[web("b", 2)]).digest());
    assert_eq!(numbers(&edit(&second, 1, &[web("c", 2)])), [3, 1]);
    assert_eq!(numbers(&edit(&second, 2, &[web("c", 2)])), [3, 2, 1]);
    let reverted = edit(&second, 1, &[web("a", 2)]);
    assert_eq!(numbers(&reverted), [1]);
    assert_eq!(numbers(&edit(&reverted, 1, &[web("c", 2)])), [3, 1]);
    let mut spec = second;
    for image in ["c", "d", "e", "f", "g"] {
        spec = edit(&spec, spec.revision(), &[web(image, 2)]);
    }
    assert_eq!(numbers(&spec), [7, 6, 5, 4, 3]);
}

#[test]
fn counts_and_claims_apply_at_once_and_an_old_job_never_returns() {
    let claim = |size: &str| object("v1", "PersistentVolumeClaim", json!({"size": size}));
    let job = |step: u32| object("batch/v1", "Job", json!({"step": step}));
    let first = written(&[web("a", 2), claim("1Gi"), job(1)]);
    let scaled = edit(&first, 1, &[web("a", 5), claim("2Gi"), job(1)]);
    assert_eq!(numbers(&scaled), [1]);
    let second = edit(&scaled, 1, &[web("b", 7), claim("3Gi"), job(2)]);
    let stable = second.at_revision(1).unwrap();
    assert_eq!(
        stable.manifests,
        written(&[web("a", 7), claim("3Gi")]).manifests
    );
}

#[test]
fn a_changed_secret_restarts_its_pods_and_returns_with_its_revision() {
    let id = "Deployment.apps/web".parse().unwrap();
    let first = written(&[web("a", 1), login("mark-1")]);
    let mut second = edit(&first, 1, &[web("a", 1), login("mark-2")]);
    assert_eq!(second.settings_revision(&id), Some(2));
    let third = edit(&second, 2, &[web("b", 1), login("mark-2")]);
    assert_eq!(third.settings_revision(&id), Some(2));

    let values = second.take_values(&Values::default()).unwrap();
    assert!(!second.canonical().contains("mark-"));
    let mut stable = second.at_revision(1).unwrap();
    stable.put_values(&values).unwrap();
    assert_eq!(stable.manifests, first.manifests);
    assert_eq!(stable.settings_revision(&id), None);
}

#[test]
fn a_secret_that_only_an_earlier_revision_has_is_sealed() {
    let mut first = written(&[web("a", 1), login("mark-1")]);
    let change =
        json!({"manifests": {"kind": "Secret"}, "merge": {"stringData": {"password": "mark-2"}}});
    first
        .overrides
        .push(serde_json::from_value(change).unwrap());
    let mut second = edit(&first, 1, &[web("b", 1)]);
    assert!(second.has_clear_values());
    assert_eq!(second.take_values(&Values::default()).unwrap().0.len(), 2);
    assert!(!second.canonical().contains("mark-"));
}

#[test]
fn an_immediate_reference_starts_no_rollout() {
    let mut rotated = written(&[web("a", 1), login("new")]);
    let rules = rotated.rollout.as_mut().unwrap();
    rules.immediate.insert("Secret/login".parse().unwrap());
    let first = written(&[web("a", 1), login("old")]);
    rotated.succeed(Some(&first), 1).unwrap();
    assert_eq!(rotated.revisions, None);
}

#[test]
fn old_revisions_make_room_and_the_stable_revision_must_fit() {
    let large =
        |letter: &str, kib: usize| object("v1", "ConfigMap", json!(letter.repeat(kib << 10)));
    let second = edit(&written(&[large("a", 200)]), 1, &[large("b", 200)]);
    assert_eq!(numbers(&edit(&second, 2, &[large("c", 200)])), [3, 2]);
    let error = written(&[large("c", 800)]).succeed(Some(&second), 2);
    assert!(
        error
            .unwrap_err()
            .to_string()
            .contains("leave `rollout` out")
    );
}

#[test]
fn a_new_major_version_of_postgresql_is_refused() {
    let database = |image: &str| {
        let cluster = object(
            "postgresql.cnpg.io/v1",
            "Cluster",
            json!({"imageName": image}),
        );
        let mut spec = written(&[cluster]);
        spec.data = serde_json::from_value(json!({"driver": "CloudNativePG"})).unwrap();
        spec
    };
    let stable = database("registry.example:5000/postgresql:15.4");
    let upgrade = |image| database(image).succeed(Some(&stable), 1);
    assert_eq!(upgrade("postgresql:15.9-bookworm@sha256:1234"), Ok(()));
    let refusal = upgrade("postgresql:16").unwrap_err().to_string();
    assert!(refusal.contains("from version 15 to 16"), "{refusal}");
}

#[test]
fn a_renamed_object_gets_its_part_and_a_new_job_runs_in_one_host() {
    let stable = written(&[web("a", 6)]);
    let mut renamed = web("b", 6);
    renamed["metadata"]["name"] = json!("shop");
    let mut after = object("batch/v1", "Job", json!({}));
    after["metadata"] = json!({"name": "after", "annotations": {"hanse.dev/wave": "90"}});
    let newest = written(&[renamed, object("batch/v1", "Job", json!({})), after]);
    let share = |runs_tasks| {
        let mut share = serde_json::from_value(json!({"Deployment.apps/web": 2})).unwrap();
        newest.complete_share(&mut share, || third(0), Some((&stable, runs_tasks)));
        json!(share)
    };
    let expected = |task: u32| json!({"Deployment.apps/web": 2, "Deployment.apps/shop": 2, "Job.batch/x:task": task, "Job.batch/after:task": 0});
    assert_eq!([share(true), share(false)], [expected(1), expected(0)]);
}

/// The portion of one of three equal hosts.
fn third(position: u64) -> Portion {
    Portion {
        start: 2 * position,
        end: 2 * position + 2,
        all: 6,
    }
}

#[test]
fn a_new_object_has_no_more_replicas_than_it_asks_for() {
    let new = |kind, replicas: u32| object("apps/v1", kind, json!({"replicas": replicas}));
    let newest = written(&[new("Deployment", 4), new("StatefulSet", 3)]);
    let shares = [0, 1, 2].map(|position| {
        let mut share = Share::default();
        newest.complete_share(&mut share, || third(position), None);
        share.iter().map(|(_, count)| count).collect::<Vec<_>>()
    });
    assert_eq!(shares, [[2, 3], [1, 0], [1, 0]]);
}

#[test]
fn an_autoscaler_comes_and_goes_together_with_the_count() {
    let limits = json!({"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "minReplicas": 15, "maxReplicas": 30});
    let autoscaler = object("autoscaling/v2", "HorizontalPodAutoscaler", limits);
    let mut uncounted = web("b", 0);
    uncounted["spec"]
        .as_object_mut()
        .unwrap()
        .remove("replicas");
    let stable_replicas = |spec: &WorkloadSpec| spec.at_revision(1).unwrap().counts().total();
    let autoscaled = edit(&written(&[web("a", 20)]), 1, &[uncounted, autoscaler]);
    assert_eq!(stable_replicas(&autoscaled), 15);
    assert_eq!(stable_replicas(&edit(&autoscaled, 1, &[web("b", 20)])), 20);
}

#[test]
fn a_lasting_pod_returns_and_a_pod_that_ends_is_a_task() {
    let pod = |image: &str, policy: &str| {
        let spec = json!({"containers": [{"image": image}], "restartPolicy": policy});
        written(&[object("v1", "Pod", spec)])
    };
    for (policy, kept, tasks) in [("Always", 1, 0), ("Never", 0, 1)] {
        let mut second = pod("b", policy);
        second.succeed(Some(&pod("a", policy)), 1).unwrap();
        assert_eq!(second.at_revision(1).unwrap().manifests.len(), kept);
        assert_eq!(second.tasks_since(1).len(), tasks);
    }
}

#[test]
fn a_config_map_that_gets_sealed_leaves_no_clear_copy() {
    let clear = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}, "data": {"token": "mark"}});
    let mut sealed = clear.clone();
    sealed["metadata"]["annotations"] = json!({"hanse.dev/seal": "true"});
    let mut second = edit(&written(&[web("a", 1), clear]), 1, &[web("b", 1), sealed]);
    second.take_values(&Values::default()).unwrap();
    assert!(!second.canonical().contains("mark"));
}

#[test]
fn a_changed_reference_differs_from_a_changed_image() {
    let reference = |value: &str| {
        let mut flags = Manifest::reference_to("ConfigMap", "flags");
        flags["data"] = json!({"value": value});
        flags
    };
    let first = written(&[web("a", 1), reference("old")]);
    let second = |image| edit(&first, 1, &[web(image, 1), reference("new")]);
    assert!(second("a").differs_only_in_references(1));
    assert!(!second("b").differs_only_in_references(1));
}
