use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use crate::{
    id::PublicKey,
    level::Level,
    workload::{FenceImage, FencedBy, Mode, PlacementRules, Source, WorkloadSpec},
};

fn live(api_version: &str, kind: &str, name: &str, spec: &Value) -> Value {
    let metadata = json!({
        "name": name, "namespace": "shop", "uid": "1-2", "labels": {"hanse.dev/workload": "abc"},
        "annotations": {"meta.helm.sh/release-name": "wiki"},
    });
    json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec})
}

fn deployment(replicas: u32) -> Value {
    let pod = json!({
        "containers": [{"envFrom": [{"secretRef": {"name": "outside"}}]}], "serviceAccountName": "default",
        "volumes": [{"name": "pages", "persistentVolumeClaim": {"claimName": "pages"}}],
    });
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"app": "wiki"}}, "template": {"spec": pod}});
    live("apps/v1", "Deployment", "wiki", &spec)
}

#[test]
fn a_release_has_neither_the_objects_of_other_releases_nor_hooks_nor_the_objects_of_workloads() {
    let source: Source =
        serde_json::from_value(json!({"member": "bergen", "helmRelease": "wiki"})).unwrap();
    assert!(source.selects(&deployment(1)));
    for (annotation, value) in [
        ("meta.helm.sh/release-name", "blog"),
        ("helm.sh/hook", "test"),
        ("hanse.dev/workload", "a/b/c"),
    ] {
        let mut other = deployment(1);
        other["metadata"]["annotations"][annotation] = json!(value);
        assert!(!source.selects(&other), "{annotation}");
    }
}

#[test]
fn named_objects_come_along_and_the_fields_of_one_cluster_stay_behind() {
    let mut selection = Selection::default();
    selection.add(deployment(1));
    let missing: Vec<_> = selection.missing().into_iter().map(|id| id.name).collect();
    assert_eq!(missing, ["pages", "outside"]);
    let claim = json!({"storageClassName": "local", "volumeName": "pv-1", "accessModes": ["ReadWriteOnce"]});
    selection.add(live("v1", "PersistentVolumeClaim", "pages", &claim));
    selection.add(live("v1", "Secret", "outside", &Value::Null));
    let capture = selection.capture(true).unwrap();
    let expected = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "pages"}, "spec": {"accessModes": ["ReadWriteOnce"]},
    });
    assert_eq!((capture.manifests.len(), capture.secrets.len()), (2, 1));
    assert_eq!(capture.manifests[0], expected);
}

#[test]
fn several_writers_of_a_claim_are_refused() {
    let mut selection = Selection::default();
    selection.add(deployment(2));
    assert!(selection.capture(true).unwrap_err().contains("one writer"));
}

#[test]
fn a_hold_covers_the_application_and_each_pod_on_its_claims_except_the_mover() {
    let spec =
        WorkloadSpec::unchecked(vec![deployment(1)], PlacementRules::new(Mode::Single)).unwrap();
    let hold = Hold::of(&spec);
    let on_claim = json!({"volumes": [{"persistentVolumeClaim": {"claimName": "pages"}}]});
    let covered = [
        json!({"metadata": {"labels": {"app": "wiki", "version": "2"}}}),
        json!({"metadata": {"labels": {"job-name": "migrate"}}, "spec": on_claim}),
        json!({"metadata": {"labels": {"hanse.dev/data": "abc"}}, "spec": on_claim}),
        json!({"metadata": {"labels": {"app": "blog"}}}),
    ]
    .map(|pod| hold.covers(&pod));
    assert_eq!(covered, [true, true, false, false]);
}

#[test]
fn a_secret_with_another_uid_is_recreated_and_a_new_secret_is_not() {
    let mut selection = Selection::default();
    selection.add(live("v1", "Secret", "login", &Value::Null));
    let capture = selection.capture(true).unwrap();
    let recreated = |name: &str, uid: &str| {
        capture.recreated_secret(&[(name.to_owned(), uid.to_owned())].into())
    };
    assert_eq!(
        [
            recreated("login", "3-4"),
            recreated("login", "1-2"),
            recreated("mail", "3-4")
        ],
        [Some("login"), None, None]
    );
}

#[test]
fn a_secret_that_returns_to_the_values_that_a_restore_has_overwritten_counts_as_recreated() {
    let secret = |password: &str| {
        let mut secret = live("v1", "Secret", "login", &Value::Null);
        secret["data"] = json!({"password": password});
        secret
    };
    let after_the_restore = |password: &str| {
        let mut live = secret(password);
        json_patch::merge(&mut live, &discard_values(&secret("installed")));
        let mut selection = Selection::default();
        selection.add(live);
        selection.capture(true).unwrap()
    };
    let restored = after_the_restore("restored");
    let rolled_back = after_the_restore("installed");
    let rotated = after_the_restore("rotated");
    let annotations = &restored.secrets[0]["metadata"]["annotations"];
    assert_eq!(annotations["hanse.dev/discarded-values"], Value::Null);
    assert_eq!(
        rolled_back.recreated_secret(&restored.secret_uids),
        Some("login")
    );
    assert_eq!(rotated.recreated_secret(&restored.secret_uids), None);
    // The owner has accepted the values of the rollback.
    let accepted = &rolled_back.secret_uids;
    assert_eq!(rolled_back.recreated_secret(accepted), None);
    assert_eq!(rotated.recreated_secret(accepted), None);
}

#[test]
fn the_secret_of_a_new_source_recognises_the_values_that_the_former_source_has_discarded() {
    let secret = |uid: &str, password: &str| json!({"metadata": {"uid": uid}, "data": {"password": password}});
    let is_discarded = |password: &str| {
        let mut live = secret("new", password);
        json_patch::merge(&mut live, &discard_values(&secret("former", "installed")));
        has_discarded_values(&live)
    };
    assert_eq!(["installed", "restored"].map(is_discarded), [true, false]);
}

#[test]
fn a_whole_capture_has_the_replicas_the_grown_claims_and_the_prerequisites() {
    let size = |storage: &str| json!({"resources": {"requests": {"storage": storage}}, "storageClassName": "fast"});
    let set = json!({"replicas": 2, "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": size("1Gi")}]});
    let mut selection = Selection::default();
    selection.add(live("apps/v1", "StatefulSet", "redis", &set));
    selection.require(&live(
        "rbac.authorization.k8s.io/v1",
        "ClusterRole",
        "peers",
        &Value::Null,
    ));
    for (id, storage) in selection.missing().into_iter().zip(["1Gi", "5Gi"]) {
        selection.add_named(live(
            "v1",
            "PersistentVolumeClaim",
            &id.name,
            &size(storage),
        ));
    }
    let manifests = selection.capture_whole().manifests;
    assert_eq!(
        (manifests.len(), &manifests[0]["spec"]["replicas"]),
        (1, &json!(2))
    );
    assert_eq!(
        manifests[0]["metadata"]["annotations"]["hanse.dev/claim-sizes"],
        r#"{"data-redis-1":"5Gi"}"#
    );
    let spec = WorkloadSpec::unchecked(manifests, PlacementRules::new(Mode::Single)).unwrap();
    let needed: Vec<_> = spec
        .prerequisites()
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(needed, ["ClusterRole 'peers'", "StorageClass 'fast'"]);
}

#[test]
fn the_own_name_of_a_class_wins_over_an_alias() {
    let mut classes = Classes::default();
    classes.add(
        "StorageClass",
        &json!({"metadata": {"name": "gp3", "annotations": {ALIASES_ANNOTATION: "fast, slow"}}}),
    );
    classes.add("StorageClass", &json!({"metadata": {"name": "slow"}}));
    let mut spec = json!([{"storageClassName": "fast"}, {"storageClassName": "slow"}, {"ingressClassName": "fast"}]);
    classes.rename(&mut spec);
    assert_eq!(
        spec,
        json!([{"storageClassName": "gp3"}, {"storageClassName": "slow"}, {"ingressClassName": "fast"}])
    );
}

#[test]
fn a_pod_gets_one_fence_and_one_guard_however_often_the_webhook_is_called() {
    let claim = live(
        "v1",
        "PersistentVolumeClaim",
        "pages",
        &json!({"resources": {"requests": {"storage": "1Gi"}}}),
    );
    let mut spec = WorkloadSpec::unchecked(
        vec![claim, deployment(2)],
        PlacementRules::new(Mode::Single),
    )
    .unwrap();
    spec.data =
        serde_json::from_value(json!({"driver": "Volumes", "consistency": "Paused"})).unwrap();
    spec.failover.fencing = FencedBy::Sidecar;
    spec.choose_edition(None, Level::NEWEST);
    let admission_with = |image: &str| {
        let fence = FenceImage {
            image: image.into(),
            ask: "hanse:7444".into(),
        };
        Admission::new(
            &"acme/shop/wiki".parse().unwrap(),
            &spec,
            &fence,
            PublicKey([1; 32]),
        )
    };
    let admission = admission_with("hanse:1");
    let mut pod = deployment(2)["spec"]["template"].take();
    assert!(!admission.is_in(&pod) && !admission.applies_to(&pod, &Hold::of(&spec), false));
    assert!(admission.applies_to(&pod, &Hold::of(&spec), true));
    admission.add_to(&mut pod);
    let once = pod.clone();
    admission.add_to(&mut pod);
    assert_eq!(pod, once);
    let added: Vec<_> = pod["spec"]["initContainers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["name"])
        .collect();
    assert_eq!(added, ["hanse-fence", "hanse-data"]);
    assert!(
        admission_with("hanse:2").is_in(&pod),
        "an upgrade of Hanse would restart the pod"
    );
}

#[test]
fn only_the_pooler_of_the_copied_database_comes_along() {
    let mut selection = Selection::default();
    for (kind, name, cluster) in [
        ("Cluster", "orders", ""),
        ("Pooler", "own", "orders"),
        ("Pooler", "foreign", "stock"),
    ] {
        selection.add(live(
            "postgresql.cnpg.io/v1",
            kind,
            name,
            &json!({"cluster": {"name": cluster}}),
        ));
    }
    selection.take_database(&[]);
    let left = selection.leave_owners_behind(&["1-2".to_owned()].into());
    let names: Vec<_> = left
        .iter()
        .map(|object| &object["metadata"]["name"])
        .collect();
    assert_eq!(names, ["foreign"]);
}

#[test]
fn a_stateful_set_is_woken_only_while_its_next_pod_is_due() {
    for (policy, created, ready, expected) in [
        ("OrderedReady", 0, 0, true),
        ("OrderedReady", 1, 1, true),
        ("OrderedReady", 1, 0, false),
        ("Parallel", 1, 0, true),
        ("Parallel", 2, 0, false),
    ] {
        let spec = json!({"replicas": 2, "podManagementPolicy": policy});
        let mut set = live("apps/v1", "StatefulSet", "redis", &spec);
        set["status"] = json!({"replicas": created, "readyReplicas": ready});
        assert_eq!(is_wake_due(&set, 0), expected, "{set}");
    }
}

#[test]
fn a_refused_replica_set_is_woken_at_most_every_five_seconds() {
    let mut set = live("apps/v1", "ReplicaSet", "wiki", &json!({"replicas": 1}));
    assert!(!is_wake_due(&set, 0));
    set["status"] = json!({"conditions": [{"type": "ReplicaFailure", "status": "True"}]});
    set["metadata"]["annotations"][RELEASED_ANNOTATION] = json!("10000");
    let due = [0, 10_000, 14_999, 15_000].map(|now_ms| is_wake_due(&set, now_ms));
    assert_eq!(due, [true, false, false, true]);
}

#[test]
fn waking_a_controller_changes_no_manifest() {
    let set = live("apps/v1", "StatefulSet", "redis", &json!({"replicas": 1}));
    let mut woken = set.clone();
    woken["metadata"]["annotations"][RELEASED_ANNOTATION] = json!("10000");
    assert_eq!(portable::manifest_of(&woken), portable::manifest_of(&set));
}

fn spec_of(capture: &Capture) -> WorkloadSpec {
    let source = json!({"member": "bergen", "helmRelease": "wiki"});
    let spec = json!({"manifests": capture.manifests, "placement": {"mode": "Single"}, "source": source, "data": {"driver": "Volumes"}});
    let mut spec: WorkloadSpec = serde_json::from_value(spec).unwrap();
    spec.choose_edition(None, Level::NEWEST);
    spec
}

#[test]
fn the_claims_that_a_stateful_set_keeps_after_scaling_down_are_still_copied() {
    let copied = |when_scaled: &str| {
        let set = json!({
            "replicas": 1, "template": {"spec": {"containers": []}}, "persistentVolumeClaimRetentionPolicy": {"whenScaled": when_scaled},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}],
        });
        let mut selection = Selection::default();
        selection.add(live("apps/v1", "StatefulSet", "db", &set));
        selection.copy_idle_claims(
            ["data-db-0", "data-db-2", "data-other-1"]
                .map(String::from)
                .into(),
        );
        let spec = spec_of(&selection.capture_whole());
        (spec.copied_claims(), spec.level() == Level::KEPT_COPIES)
    };
    assert_eq!(
        copied("Retain"),
        (vec!["data-db-0".to_owned(), "data-db-2".to_owned()], true)
    );
    assert_eq!(copied("Delete"), (vec!["data-db-0".to_owned()], false));
}

#[test]
fn a_custom_object_with_a_pod_template_stays_behind_and_the_hold_covers_its_pods_and_the_hooks() {
    let template = json!({"metadata": {"labels": {"app": "worker"}}, "spec": {"containers": [{"image": "worker"}]}});
    let mut selection = Selection::default();
    selection.add(deployment(1));
    selection.add(live(
        "keda.sh/v1alpha1",
        "ScaledJob",
        "mail",
        &json!({"jobTargetRef": {"template": template}}),
    ));
    assert_eq!(selection.leave_owners_behind(&BTreeSet::new()).len(), 1);
    let hold = Hold::of_release(&spec_of(&selection.capture_whole()));
    assert!(hold.covers(&template));
    let task = |metadata: Value| hold.covers_task(&json!({"metadata": metadata}));
    assert!(task(
        json!({"ownerReferences": [{"kind": "ScaledJob", "name": "mail"}]})
    ));
    let hook = json!({"argocd.argoproj.io/hook": "PreSync"});
    assert!(task(json!({"annotations": hook})));
    assert!(task(
        json!({"annotations": hook, "labels": {"app.kubernetes.io/instance": "wiki"}})
    ));
    assert!(!task(
        json!({"annotations": hook, "labels": {"app.kubernetes.io/instance": "blog"}})
    ));
    assert!(!task(json!({"name": "backup"})));
}

#[test]
fn an_excluded_object_is_not_selected() {
    let source = |excluded: &str| -> Source {
        serde_json::from_value(json!({"member": "a", "exclude": [excluded]})).unwrap()
    };
    let selects = ["deployment/wiki", "Deployment/wiki", "Service/wiki"]
        .map(|it| source(it).selects(&deployment(1)));
    assert_eq!(selects, [false, false, true]);
}

#[test]
fn the_logins_that_the_chart_shares_stay_in_their_cluster() {
    let shared = crate::data::RegistryLogins::default().secret(&"acme/shop/wiki".parse().unwrap());
    let spec = json!({"imagePullSecrets": [{"name": "registry"}, shared["metadata"]]});
    let mut selection = Selection::default();
    selection.add(live("postgresql.cnpg.io/v1", "Cluster", "db", &spec));
    assert_eq!(
        Vec::from_iter(selection.missing()),
        ["Secret/registry".parse().unwrap()]
    );
}

#[test]
fn a_pod_takes_the_pull_secrets_of_the_default_account_along() {
    let mut selection = Selection::default();
    selection.add(deployment(1));
    let misses =
        |selection: &Selection, id: &str| selection.wanted().contains(&id.parse().unwrap());
    assert!(misses(&selection, "ServiceAccount/default"));
    let mut account = live("v1", "ServiceAccount", "default", &Value::Null);
    account["imagePullSecrets"] = json!([{"name": "registry"}, {"name": "default-dockercfg-x"}]);
    selection.add_named(account);
    assert!(misses(&selection, "Secret/registry"));
    let [manifest] = &selection.capture_whole().manifests[..] else {
        panic!("the account is captured");
    };
    assert_eq!(
        manifest["spec"]["template"]["spec"]["imagePullSecrets"],
        json!([{"name": "registry"}])
    );
}
