use super::*;
use crate::{id::PrivateKey, workload::PlacementRules};

fn object(api: &str, kind: &str, spec: &Value) -> Value {
    json!({"apiVersion": api, "kind": kind, "metadata": {"name": "x"}, "spec": spec})
}

fn checked(mode: Mode, object: Value) -> Result<(), String> {
    let rules = PlacementRules::new(mode);
    let mut spec = WorkloadSpec::new(vec![object], rules, &"shop".parse().unwrap()).unwrap();
    spec.failover.fencing = FencedBy::Sidecar;
    spec.check_fencing().map_err(|error| error.to_string())
}

#[test]
fn fences_are_for_pods_of_which_there_is_one_and_that_are_known() {
    let web = |pod: Value| object("apps/v1", "Deployment", &json!({"template": {"spec": pod}}));
    assert_eq!(checked(Mode::Single, web(json!({}))), Ok(()));
    let config = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}});
    assert_eq!(checked(Mode::Single, config), Ok(()));
    assert_eq!(
        checked(Mode::Divided, web(json!({}))).unwrap_err(),
        "`failover.fencing: Sidecar` is for mode 'Single': nothing else is stopped when a lease ends"
    );
    assert_eq!(
        checked(Mode::Single, web(json!({"hostPID": true}))).unwrap_err(),
        "`failover.fencing: Sidecar` cannot protect Deployment 'x', which sets `hostPID`: it would end the processes of the \
         whole node"
    );
    let mut database = object("db.example/v1", "Database", &json!({}));
    database["metadata"]["annotations"] = json!({"hanse.dev/stop": "Delete"});
    assert_eq!(
        checked(Mode::Single, database).unwrap_err(),
        "`failover.fencing: Sidecar` cannot protect Database 'x', which is of a kind whose pods are not known"
    );
}

fn fenced(pod: &Value) -> Value {
    let job = json!({"jobTemplate": {"spec": {"template": {"spec": pod}}}});
    let manifest = Manifest::try_from(object("batch/v1", "CronJob", &job)).unwrap();
    let mut object = Value::from(manifest.object());
    let fence = FenceImage {
        image: "hanse-operator:1".into(),
        ask: "hanse:7444".into(),
    };
    let member = PrivateKey::from_seed(&[1; 32]).public();
    let workload = "acme/shop/web".parse().unwrap();
    manifest.add_fence(&mut object, &fence, &member, &workload);
    object["spec"]["jobTemplate"]["spec"]["template"]["spec"].take()
}

#[test]
fn a_fence_starts_before_the_containers_of_the_user_and_sees_their_processes() {
    let pod = fenced(&json!({
        "terminationGracePeriodSeconds": 5,
        "initContainers": [{"name": "first"}], "containers": [{"name": "app"}],
    }));
    assert_eq!(pod["shareProcessNamespace"], json!(true));
    assert_eq!(pod["initContainers"][1]["name"], json!("first"));
    let fence = &pod["initContainers"][0];
    assert_eq!(fence["restartPolicy"], json!("Always"));
    assert_eq!(
        fence["env"][3],
        json!({"name": "HANSE_FENCE_GRACE", "value": "5s"})
    );
}

#[test]
fn a_fence_has_the_user_of_the_containers_or_may_end_processes_of_any() {
    let rights = |pod: Value| {
        let security = fenced(&pod)["initContainers"][0]["securityContext"].take();
        (
            security["runAsUser"].clone(),
            security["capabilities"]["add"].clone(),
        )
    };
    let of = |user: u64| json!({"securityContext": {"runAsUser": user}});
    let any = (json!(0), json!(["KILL"]));
    assert_eq!(
        rights(json!({"containers": [of(7), of(7)]})),
        (json!(7), Value::Null)
    );
    assert_eq!(rights(json!({"containers": [of(7), of(0)]})), any);
    assert_eq!(rights(json!({"containers": [of(7), {}]})), any);
    assert_eq!(rights(json!({"containers": [{}]})), any);
    let with_first = |first: u64| json!({"initContainers": [of(first)], "containers": [of(7)]});
    assert_eq!(rights(with_first(7)), (json!(7), Value::Null));
    assert_eq!(rights(with_first(0)), any);
    let mut of_pod = of(9);
    of_pod["containers"] = json!([{}, {}]);
    assert_eq!(rights(of_pod), (json!(9), Value::Null));
}

#[test]
fn what_stays_without_its_workload_loses_its_fence_and_nothing_else() {
    let web = |pod: Value| object("apps/v1", "Deployment", &json!({"template": {"spec": pod}}));
    let fence = json!({"name": "hanse-fence", "$patch": "delete"});
    let pod = json!({"initContainers": [fence]});
    let fenced = json!({"initContainers": [{"name": "hanse-fence"}, {"name": "migrate"}]});
    let expected = json!({"spec": {"template": {"spec": pod}}});
    assert_eq!(without_fence(&web(fenced)), Some(expected));
    let other = json!({"initContainers": [{"name": "hanse-fence-setup"}]});
    assert_eq!(without_fence(&web(other)), None);
    assert_eq!(without_fence(&object("v1", "Service", &json!({}))), None);
}

#[test]
fn containers_of_several_users_get_one_unprivileged_fence_for_each_user() {
    let containers = [8, 7, 8].map(|user| json!({"securityContext": {"runAsUser": user}}));
    let pod = fenced(&json!({"containers": containers}));
    let found: Value = fences(&pod)
        .map(|it| {
            json!([
                it["name"],
                it["securityContext"]["runAsUser"],
                it["securityContext"]["capabilities"]
            ])
        })
        .collect();
    assert_eq!(
        found,
        json!([["hanse-fence", 7, {"drop": ["ALL"]}], ["hanse-fence-8", 8, {"drop": ["ALL"]}]])
    );
}

#[test]
fn running_pods_keep_the_fence_of_an_older_operator_unless_it_is_wrong_for_them() {
    let pod = fenced(&json!({"initContainers": [{"name": "migrate"}]}));
    let mut live = object(
        "apps/v1",
        "Deployment",
        &json!({"replicas": 1, "template": {"spec": pod}}),
    );
    live["status"] = json!({"readyReplicas": 1});
    assert_eq!(with_running_fences(&live, &live, "hanse"), None);
    let mut wanted = live.clone();
    let fence = &mut wanted["spec"]["template"]["spec"]["initContainers"][0];
    fence["image"] = json!("hanse-operator:2");
    fence["env"][0]["value"] = json!("other:7444,hanse:7444");
    assert_eq!(
        with_running_fences(&wanted, &live, "hanse"),
        Some(live.clone())
    );

    let edit = json!({"manager": "kubectl-edit", "fieldsV1": {r#"k:{"name":"hanse-fence"}"#: {}}});
    for (pointer, value) in [
        ("/status", json!({})),
        (
            "/spec/template/spec/initContainers/0/env/0/value",
            json!("gone:7444"),
        ),
        (
            "/spec/template/spec/initContainers/0/env/1/value",
            json!("another key"),
        ),
        ("/metadata", json!({"managedFields": [edit]})),
    ] {
        let mut other = live.clone();
        *other.pointer_mut(pointer).unwrap() = value;
        assert_eq!(
            with_running_fences(&wanted, &other, "hanse"),
            None,
            "{pointer}"
        );
    }
}

#[test]
fn a_fence_breaks_the_restricted_level_only_where_the_image_decides_the_user() {
    for (user, broken) in [(json!(7), 0), (Value::Null, 1)] {
        let context = json!({
            "runAsUser": user, "runAsNonRoot": true, "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        });
        let pod = object(
            "v1",
            "Pod",
            &json!({"containers": [{"securityContext": context}]}),
        );
        let mut spec = WorkloadSpec::new(
            vec![pod],
            PlacementRules::new(Mode::Single),
            &"shop".parse().unwrap(),
        )
        .unwrap();
        assert_eq!(spec.broken_pod_security(), []);
        spec.failover.fencing = FencedBy::Sidecar;
        assert_eq!(spec.broken_pod_security().len(), broken);
    }
}
