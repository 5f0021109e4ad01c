use serde_json::{Value, json};

use super::Scene;
use crate::workload::{FenceImage, Mode, PlacementRules, WorkloadSpec};

fn rehearsed(manifests: Vec<Value>) -> Result<Vec<Value>, String> {
    let key = "acme/shop/blog".parse().unwrap();
    let operator = FenceImage {
        image: "hanse:1".into(),
        ask: "hanse-fence.hanse-system.svc:7444".into(),
    };
    let spec = WorkloadSpec::new(
        manifests,
        PlacementRules::new(Mode::Single),
        &"shop".parse().unwrap(),
    )
    .unwrap();
    Scene::new(&key, &operator).objects(&spec)
}

fn web(pod: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": {"spec": pod}}})
}

#[test]
fn nothing_of_a_rehearsal_leads_out_of_its_namespace() {
    let object = |api: &str, kind: &str, more: Value| {
        let mut object = json!({"apiVersion": api, "kind": kind, "metadata": {"name": "web", "annotations": {"publish": "true"}}});
        json_patch::merge(&mut object, &more);
        object
    };
    let pod = json!({"priorityClassName": "high", "containers": [{"name": "web", "args": ["db.shop.svc"], "ports": [{"containerPort": 80, "hostPort": 80}]}]});
    let objects = rehearsed(vec![
        web(&pod),
        object(
            "v1",
            "Service",
            json!({"spec": {"type": "LoadBalancer", "ports": [{"port": 80, "nodePort": 30080}]}}),
        ),
        // `db.shop.svc`
        object(
            "v1",
            "Secret",
            json!({"data": {"host": "ZGIuc2hvcC5zdmM="}}),
        ),
        object(
            "v1",
            "PersistentVolumeClaim",
            json!({"spec": {"volumeName": "production"}}),
        ),
        object(
            "networking.k8s.io/v1",
            "NetworkPolicy",
            json!({"spec": {"egress": [{}]}}),
        ),
        object("networking.k8s.io/v1", "Ingress", json!({"spec": {}})),
    ])
    .unwrap();
    let kinds: Vec<_> = objects.iter().map(|object| &object["kind"]).collect();
    assert_eq!(
        kinds,
        ["Deployment", "Service", "Secret", "PersistentVolumeClaim"]
    );
    assert_eq!(
        objects[0]["spec"]["template"]["spec"]["initContainers"][0]["args"][0],
        "await-isolation"
    );
    let text = json!(objects).to_string();
    for gone in [
        "publish",
        "high",
        "hostPort",
        "db.shop.svc",
        "ZGIuc2hvcC5zdmM=",
        "LoadBalancer",
        "nodePort",
        "production",
    ] {
        assert!(!text.contains(gone), "{gone} in {text}");
    }
}

#[test]
fn a_pod_that_no_policy_confines_is_refused() {
    for (pod, cause) in [
        (json!({"hostNetwork": true}), "a namespace of its node"),
        (
            json!({"volumes": [{"name": "data", "nfs": {"server": "files", "path": "/"}}]}),
            "`nfs`",
        ),
    ] {
        let refusal = rehearsed(vec![web(&pod)]).unwrap_err();
        assert!(refusal.contains(cause), "{refusal}");
    }
}
