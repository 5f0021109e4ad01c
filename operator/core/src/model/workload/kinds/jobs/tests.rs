use serde_json::json;

use super::*;
use crate::{
    id::{Namespace, PrivateKey},
    workload::{FenceImage, FencedBy, Mode, PlacementRules},
};

fn template(gpus: u32) -> Value {
    json!({"spec": {"containers": [{"name": "a", "resources": {"limits": {"nvidia.com/gpu": gpus}}}]}})
}

fn object(kind: &str, spec: &Value) -> Value {
    let version = match kind {
        "JobSet" => "jobset.x-k8s.io/v1alpha2",
        "RayJob" => "ray.io/v1",
        "TrainJob" => "trainer.kubeflow.org/v1alpha1",
        "LeaderWorkerSet" => "leaderworkerset.x-k8s.io/v1",
        "Deployment" => "apps/v1",
        _ => "batch/v1",
    };
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": "tune"}, "spec": spec})
}

fn job_set(jobs: usize, replicas: i64, pod: &Value) -> Value {
    let job =
        json!({"replicas": replicas, "template": {"spec": {"parallelism": 2, "template": pod}}});
    object("JobSet", &json!({"replicatedJobs": vec![job; jobs]}))
}

fn lab() -> Namespace {
    "lab".parse().unwrap()
}

fn spec(mode: Mode, manifests: &[Value]) -> WorkloadSpec {
    let mut spec =
        WorkloadSpec::new(manifests.to_vec(), PlacementRules::new(mode), &lab()).unwrap();
    spec.choose_edition(None, Level::JOBS);
    spec
}

/// The GPUs of each pod, with the number of such pods.
fn gpus(manifest: Value) -> Vec<(u64, u32)> {
    let spec = spec(Mode::Divided, &[manifest]);
    let pods = spec.pods().added(None, &spec.counts()).into_iter();
    pods.map(|(pod, count)| (pod.resources.get("nvidia.com/gpu") / 1_000, count))
        .collect()
}

#[test]
fn the_pods_of_each_kind_are_counted() {
    assert_eq!(gpus(job_set(2, 3, &template(4))), [(4, 6), (4, 6)]);
    let workers = json!([{"replicas": 2, "numOfHosts": 4, "template": template(8)}, {"minReplicas": 1, "template": template(1)}, {"template": template(2)}]);
    let cluster = json!({"headGroupSpec": {"template": template(0)}, "workerGroupSpecs": workers});
    assert_eq!(
        gpus(object("RayJob", &json!({"rayClusterSpec": cluster}))),
        [(0, 1), (8, 8), (1, 1)]
    );
    let trainer = json!({"numNodes": 3, "resourcesPerNode": {"limits": {"nvidia.com/gpu": 2}}});
    assert_eq!(
        gpus(object("TrainJob", &json!({"trainer": trainer}))),
        [(2, 3)]
    );
    let group = json!({"size": 4, "leaderTemplate": template(1), "workerTemplate": template(8)});
    let mut groups = object(
        "LeaderWorkerSet",
        &json!({"replicas": 2, "leaderWorkerTemplate": group}),
    );
    assert_eq!(gpus(groups.clone()), [(1, 2), (8, 6)]);
    groups["metadata"]["annotations"] = json!({"hanse.dev/scale": ".spec.replicas"});
    assert_eq!(gpus(groups), [(8, 8)]);
}

#[test]
fn bad_counts_are_refused_with_their_field() {
    let refusal = |manifest: Value| {
        spec(Mode::Single, &[manifest])
            .check_as_author()
            .unwrap_err()
            .to_string()
    };
    let mut in_parts = job_set(1, 1, &template(1));
    in_parts["metadata"]["annotations"] = json!({PARTS_ANNOTATION: "2"});
    let cases = [
        (
            job_set(1, -1, &template(1)),
            "a whole number from 0 in `spec.replicatedJobs.0.replicas`",
        ),
        (
            object("Job", &json!({"parallelism": "4"})),
            "a whole number from 0 in `spec.parallelism`",
        ),
        (job_set(2, 25_001, &template(1)), "more than 100000 pods"),
        (job_set(1, i64::MAX, &template(1)), "more than 100000 pods"),
        (job_set(33, 1, &template(1)), "33 pod templates"),
        (in_parts, PARTS_ANNOTATION),
    ];
    for (manifest, words) in cases {
        let refusal = refusal(manifest);
        assert!(refusal.contains(words), "{refusal}");
    }
}

#[test]
fn a_guest_is_checked_in_every_template_and_patch() {
    let mut pod = template(1);
    pod["spec"]["nodeName"] = json!("control-1");
    let patches = json!([{"spec": {"tolerations": [{"operator": "Exists"}]}}]);
    let cases = [
        (job_set(1, 1, &pod), "nodeName"),
        (
            object("TrainJob", &json!({"podTemplateOverrides": patches})),
            "tolerations",
        ),
    ];
    for (manifest, field) in cases {
        let refusal = spec(Mode::Single, &[manifest])
            .check_as_guest()
            .unwrap_err();
        assert!(refusal.to_string().contains(field), "{refusal}");
    }
    let single = spec(Mode::Single, &[job_set(1, 1, &template(1))]);
    assert_eq!(single.check_as_guest(), Ok(()));
    assert!(!single.broken_pod_security().is_empty());
}

#[test]
fn every_template_gets_a_fence() {
    let mut object = job_set(2, 1, &template(1));
    let single = spec(Mode::Single, &[object.clone()]);
    let image = FenceImage {
        image: "hanse".into(),
        ask: "hanse:7444".into(),
    };
    let member = PrivateKey::from_seed(&[1; 32]).public();
    single.manifests[0].add_fence(
        &mut object,
        &image,
        &member,
        &"acme/lab/tune".parse().unwrap(),
    );
    for job in object["spec"]["replicatedJobs"].as_array().unwrap() {
        assert_eq!(
            job["template"]["spec"]["template"]["spec"]["initContainers"][0]["name"],
            "hanse-fence"
        );
    }
}

#[test]
fn without_the_edition_the_ledger_knows_no_custom_job() {
    let mut single = spec(Mode::Single, &[job_set(1, 1, &template(1))]);
    single.failover.fencing = FencedBy::Sidecar;
    assert_eq!(
        (single.check(&lab()), single.level()),
        (Ok(()), Level::JOBS)
    );
    single.choose_edition(None, Level::EDITIONS);
    assert!(matches!(
        single.check(&lab()),
        Err(SpecError::NoStop { .. })
    ));

    let mut beside = spec(
        Mode::Divided,
        &[
            object("Deployment", &json!({})),
            job_set(1, 1, &template(1)),
        ],
    );
    assert_eq!((beside.tasks().len(), beside.is_job()), (1, false));
    beside.choose_edition(None, Level::EDITIONS);
    assert_eq!(beside.tasks(), []);
}

#[test]
fn a_stored_job_gets_the_edition_with_its_next_edit() {
    let mut stored = spec(Mode::Single, &[object("Job", &json!({}))]);
    stored.choose_edition(None, Level::EDITIONS);
    let mut written = stored.clone();
    written.choose_edition(Some(&stored), Level::JOBS);
    assert!(!written.is_job());
    written.priority = 1;
    written.choose_edition(Some(&stored), Level::JOBS);
    assert!(written.is_job());
}

#[test]
fn a_job_set_that_would_lose_its_claims_is_never_stopped() {
    let check = |mode, suspend, policy: Value| {
        let mut manifest = job_set(1, 1, &template(1));
        manifest["spec"]["volumeClaimPolicies"] = json!([policy]);
        let mut spec = spec(Mode::Divided, &[manifest]);
        (spec.placement.mode, spec.suspend) = (mode, suspend);
        spec.check_as_author().map_err(|error| error.to_string())
    };
    let retain = json!({"retentionPolicy": {"whenDeleted": "Retain"}});
    for (mode, suspend) in [(Mode::Single, false), (Mode::Divided, true)] {
        let why = check(mode, suspend, json!({})).unwrap_err();
        assert!(why.contains("whenDeleted: Retain"), "{why}");
        assert_eq!(check(mode, suspend, retain.clone()), Ok(()));
    }
    assert_eq!(check(Mode::Divided, false, json!({})), Ok(()));
}
