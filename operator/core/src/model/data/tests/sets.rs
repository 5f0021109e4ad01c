//! A mover for each set of volumes.

use super::*;
use crate::{id::Epoch, level::Level, workload::Manifest};

fn claim(name: &str, mode: &str) -> Value {
    let spec = json!({"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}});
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec})
}

fn deployment(name: &str, replicas: u32, claims: &[&str]) -> Value {
    let volumes: Vec<_> = claims
        .iter()
        .map(|claim| json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}}))
        .collect();
    let pod = json!({
        "securityContext": {"runAsUser": 33, "fsGroup": 33}, "imagePullSecrets": [{"name": "registry"}], "containers": [{}], "volumes": volumes,
    });
    let spec = json!({"replicas": replicas, "template": {"metadata": {"labels": {"app": name}}, "spec": pod}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec})
}

/// A `StatefulSet` of so many pods, and `others`.
fn release(replicas: u32, others: &[Value]) -> WorkloadSpec {
    let mut pods = set(&claim("data", "ReadWriteOnce")["spec"]);
    pods["spec"]["replicas"] = json!(replicas);
    let mut spec = spec("Volumes", pods);
    spec.manifests.extend(
        others
            .iter()
            .map(|other| Manifest::try_from(other.clone()).unwrap()),
    );
    spec.choose_edition(None, Level::NEWEST);
    spec
}

fn web(mode: &str) -> [Value; 3] {
    [
        claim("pages", mode),
        claim("uploads", "ReadWriteOnce"),
        deployment("web", 2, &["pages", "uploads"]),
    ]
}

fn movers(spec: &WorkloadSpec, role: Role) -> Vec<Value> {
    render(spec, role).into_iter().filter(is_mover).collect()
}

/// The application's claims that each mover mounts.
fn mounted(spec: &WorkloadSpec) -> Vec<String> {
    let claims = |mover: &Value| {
        claim_names(&mover["spec"]["template"])
            .skip(1)
            .collect::<Vec<_>>()
            .join(" ")
    };
    movers(spec, Role::Primary).iter().map(claims).collect()
}

#[test]
fn a_mover_mounts_only_the_claims_that_one_node_must_have() {
    let spec = release(2, &web("ReadWriteOnce"));
    assert_eq!(spec.check(&"shop".parse().unwrap()), Ok(()));
    assert_eq!(
        mounted(&spec),
        ["data-files-0", "data-files-1", "pages uploads"]
    );
    let shared = release(1, &web("ReadWriteMany"));
    assert_eq!(mounted(&shared), ["data-files-0", "uploads", "pages"]);
    assert_eq!(shared.unpaused_claims(), ["pages"]);
}

#[test]
fn a_stored_workload_keeps_its_only_mover() {
    let mut stored = release(
        1,
        &[
            claim("pages", "ReadWriteOnce"),
            deployment("web", 1, &["pages"]),
        ],
    );
    assert_eq!(mounted(&stored).len(), 2);
    stored.choose_edition(None, Level::SOURCES);
    let mut edited = stored.clone();
    edited.failover.standby = 2;
    edited.choose_edition(Some(&stored), Level::NEWEST);
    assert_eq!(mounted(&edited), ["data-files-0 pages"]);
}

#[test]
fn a_mover_is_the_same_pod_in_each_role_and_runs_like_its_application() {
    let spec = release(2, &web("ReadWriteOnce"));
    let followers = movers(&spec, FOLLOWER);
    assert_eq!(followers, movers(&spec, Role::Primary));
    let pod = &followers[2]["spec"]["template"]["spec"];
    assert_eq!(
        pod["securityContext"],
        json!({"runAsUser": 33, "fsGroup": 33, "fsGroupChangePolicy": "OnRootMismatch"})
    );
    assert_eq!(pod["imagePullSecrets"], json!([{"name": "registry"}]));
    assert_eq!(
        followers[0]["spec"]["template"]["spec"]["containers"][0]["securityContext"]["runAsUser"],
        1000
    );
}

#[test]
fn the_only_mover_of_a_fenced_workload_gets_its_role_without_a_restart() {
    let spec = files();
    assert!(!spec.is_whole());
    assert_eq!(movers(&spec, FOLLOWER), movers(&spec, Role::Primary));
    for (role, order) in [(FOLLOWER, "follower"), (Role::Primary, "primary")] {
        let objects = render(&spec, role);
        let secret = objects.iter().find(|object| object["kind"] == "Secret");
        assert_eq!(secret.unwrap()["stringData"]["role"], order);
    }
}

#[test]
fn the_promotion_of_a_resynced_copy_replaces_no_mover_that_reads_its_role() {
    let resync = Orders {
        discard: Some(Epoch(7)),
        ..Orders::default()
    };
    let spec = release(1, &web("ReadWriteMany"));
    let mut resynced = render_under(&spec, FOLLOWER, &resync);
    resynced.retain(is_mover);
    let primaries = movers(&spec, Role::Primary);
    assert_eq!(resynced[..2], primaries[..2]);
    // The mover of a shared claim has its role in its arguments.
    let annotations = &resynced[2]["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations["hanse.dev/resync"], "7");
}

#[test]
fn a_mover_follows_a_pod_that_has_got_another_node() {
    let mover = movers(&release(2, &[]), Role::Primary).remove(1);
    let on = |node: &str, template: &Value| {
        let mut pod = template.clone();
        pod["spec"]["nodeName"] = json!(node);
        pod
    };
    let user_of = |claim: &str| deployment("user", 1, &[claim])["spec"]["template"].take();
    let own = on("north", &mover["spec"]["template"]);
    let together = [
        own.clone(),
        on("north", &user_of("data-files-1")),
        on("south", &user_of("data-files-0")),
    ];
    assert_eq!(with_mover_beside(&mover, &mover, &together), mover);
    let moved = with_mover_beside(
        &mover,
        &mover,
        &[own, on("south", &user_of("data-files-1"))],
    );
    let annotations = &moved["spec"]["template"]["metadata"]["annotations"];
    let terms = &moved["spec"]["template"]["spec"]["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    assert_eq!(annotations["hanse.dev/beside-pod-on"], "south");
    assert_eq!(
        terms[0]["labelSelector"]["matchLabels"],
        user_of("data-files-1")["metadata"]["labels"]
    );
}

#[test]
fn a_copy_is_as_old_as_its_oldest_set_and_absent_without_any_set() {
    let aged = |seconds: Option<u64>| Sample {
        age: seconds.map(Duration::from_secs),
        ..Sample::default()
    };
    assert_eq!(aged(Some(3)).with_set(aged(Some(9))), aged(Some(9)));
    assert_eq!(aged(Some(3)).with_set(aged(None)), aged(None));
}

#[test]
fn a_copy_that_one_set_has_withdrawn_is_reported_and_no_longer_listed() {
    let sample = |is_withdrawn: bool| {
        let copy =
            json!({"asOf": 7, "files": 2, "reason": "Schedule", "isWithdrawn": is_withdrawn});
        Sample {
            older: vec![serde_json::from_value(copy).unwrap()],
            ..Sample::default()
        }
    };
    let report = CopyReport {
        older: sample(false).with_set(sample(true)).older,
        ..CopyReport::default()
    };
    assert_eq!(
        json!(report.older),
        json!([{"asOf": 7, "files": 4, "reason": "Schedule", "isWithdrawn": true}])
    );
    assert_eq!(report.listed_copies().next(), None);
}

#[test]
fn a_mover_and_its_pods_get_one_selinux_level_unless_they_name_a_level() {
    let key = "acme/shop/web".parse().unwrap();
    let level_of = |mut object: Value| {
        share_selinux_level(&mut object, &key);
        object["spec"]["template"]["spec"]["securityContext"]["seLinuxOptions"]["level"].take()
    };
    let mut pods = deployment("web", 1, &["pages"]);
    assert_eq!(level_of(pods.clone()), Value::Null);
    pods["spec"]["template"]["metadata"]["labels"][DATA_NODE_LABEL] = json!("id");
    let level = level_of(pods.clone());
    assert!(level.as_str().unwrap().starts_with("s0:c"));
    for mover in movers(&release(2, &web("ReadWriteOnce")), Role::Primary) {
        assert_eq!(level_of(mover), level);
    }
    pods["spec"]["template"]["spec"]["securityContext"] =
        json!({"seLinuxOptions": {"level": "s0:c1,c2"}});
    assert_eq!(level_of(pods), "s0:c1,c2");
}

#[test]
fn a_follower_pulls_each_image_beside_the_mover_of_its_pod() {
    let key = "acme/shop/web".parse().unwrap();
    let mut others = [
        claim("pages", "ReadWriteOnce"),
        deployment("web", 2, &["pages"]),
        deployment("api", 1, &[]),
    ];
    for object in &mut others[1..] {
        let image = object["metadata"]["name"].clone();
        object["spec"]["template"]["spec"]["containers"] =
            json!([{"image": image, "args": ["serve"]}, {"image": image}]);
    }
    let mut spec = release(1, &others);
    spec.manifests.remove(0);
    let jobs = spec.image_pulls(&key);
    let pod_of = |image: &str| {
        let mut pods = jobs.iter().map(|job| &job["spec"]["template"]["spec"]);
        pods.find(|pod| pod["containers"][0]["image"] == image)
            .unwrap()
    };
    let (web, api) = (pod_of("web"), pod_of("api"));
    let term = &web["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    assert_eq!(
        term["labelSelector"],
        movers(&spec, Role::Primary)[0]["spec"]["selector"]
    );
    assert_eq!(
        (jobs.len(), &api["affinity"], &web["volumes"]),
        (2, &Value::Null, &Value::Null)
    );
    assert_eq!(
        (&web["containers"][1], &web["containers"][0]["args"]),
        (&Value::Null, &Value::Null)
    );
    assert_eq!(api["imagePullSecrets"], json!([{"name": "registry"}]));
}

#[test]
fn the_mover_of_a_pod_with_a_gpu_tolerates_its_nodes_and_prefers_their_zone() {
    let mut trainer = set(&json!({"resources": {"requests": {"storage": "1Gi"}}}));
    trainer["spec"]["template"]["spec"]["containers"][0] =
        json!({"resources": {"limits": {"nvidia.com/gpu": 1}}});
    let mut zones = DeviceZones::default();
    for (zone, gpus) in [("a", "0"), ("b", "4")] {
        let labels = json!({"topology.kubernetes.io/zone": zone});
        zones.add(&json!({"metadata": {"labels": labels}, "status": {"allocatable": {"nvidia.com/gpu": gpus}}}));
    }
    let steered = |spec| {
        let mut mover = movers(&spec, FOLLOWER).remove(0);
        zones.steer(&mut mover);
        mover["spec"]["template"]["spec"].take()
    };
    let pod = steered(spec("Volumes", trainer));
    assert_eq!(
        pod["tolerations"],
        json!([{"key": "nvidia.com/gpu", "operator": "Exists", "effect": "NoSchedule"}])
    );
    let wish =
        &pod["affinity"]["nodeAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"][0];
    assert_eq!(
        wish["preference"]["matchExpressions"][0]["values"],
        json!(["b"])
    );
    assert_eq!(steered(files())["affinity"]["nodeAffinity"], Value::Null);
}
