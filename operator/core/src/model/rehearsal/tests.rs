use serde_json::{Value, json};

use super::RehearsalObjects;
use crate::workload::{FenceImage, Mode, PlacementRules, WorkloadSpec};

fn in_a_guests_follower<T>(look: impl FnOnce(&RehearsalObjects<'_>) -> T) -> T {
    let key = "acme/shop/blog".parse().unwrap();
    let operator = FenceImage {
        image: "hanse:1".into(),
        ask: "hanse-fence.hanse-system.svc:7444".into(),
    };
    look(&RehearsalObjects::new(
        &key,
        &operator,
        "acme--shop".to_owned(),
    ))
}

fn rehearsed(manifests: Vec<Value>) -> Result<Vec<Value>, String> {
    let spec = WorkloadSpec::new(
        manifests,
        PlacementRules::new(Mode::Single),
        &"shop".parse().unwrap(),
    )
    .unwrap();
    in_a_guests_follower(|builder| builder.objects(&spec))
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
        "LoadBalancer",
        "nodePort",
        "production",
    ] {
        assert!(!text.contains(gone), "{gone} in {text}");
    }
}

#[test]
fn the_pods_get_the_names_of_a_failover() {
    let variable =
        json!({"name": "HERE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}});
    let pod = json!({"subdomain": "web", "containers": [{"name": "web", "args": ["db.shop.svc"], "env": [variable]}]});
    let object = rehearsed(vec![web(&pod)]).unwrap().remove(0);
    let object =
        in_a_guests_follower(|builder| builder.with_resolver(&object, "10.0.0.9", "example"));
    let template = &object["spec"]["template"];
    let container = &template["spec"]["containers"][0];
    assert_eq!(container["args"], json!(["db.shop.svc"]));
    assert_eq!(
        container["env"][0]["valueFrom"]["fieldRef"]["fieldPath"],
        "metadata.annotations['hanse.dev/rehearsed-namespace']"
    );
    assert_eq!(
        template["metadata"]["annotations"]["hanse.dev/rehearsed-namespace"],
        "acme--shop"
    );
    assert_eq!(container["volumeMounts"][0]["mountPath"], "/etc/hosts");
    assert_eq!(
        template["spec"]["dnsConfig"],
        json!({
            "nameservers": ["10.0.0.9"], "searches": ["acme--shop.svc.example", "svc.example", "example"],
            "options": [{"name": "ndots", "value": "5"}],
        })
    );
}

#[test]
fn a_pod_that_no_policy_confines_is_refused() {
    for (pod, cause) in [
        (json!({"hostNetwork": true}), "a namespace of its node"),
        (
            json!({"setHostnameAsFQDN": true}),
            "the host name of a failover",
        ),
        (
            json!({"volumes": [{"name": "data", "nfs": {"server": "files", "path": "/"}}]}),
            "`nfs`",
        ),
    ] {
        let refusal = rehearsed(vec![web(&pod)]).unwrap_err();
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn a_database_is_cloned_from_its_follower_and_writes_to_no_archive() {
    let spec = json!({
        "instances": 3, "replica": {"enabled": true}, "backup": {"barmanObjectStore": {"destinationPath": "s3://production"}},
        "serviceAccountTemplate": {"metadata": {"annotations": {"role": "production"}}}, "externalClusters": [{"name": "production"}],
        "bootstrap": {"pg_basebackup": {"source": "hanse-first-copy", "owner": "shop"}},
    });
    let follower =
        json!({"metadata": {"name": "orders"}, "spec": spec, "status": {"image": "postgresql:17"}});
    let clone = in_a_guests_follower(|builder| builder.database(&follower))["spec"].take();
    assert!(!clone.to_string().contains("production"), "{clone}");
    assert_eq!(
        (&clone["replica"]["enabled"], &clone["instances"]),
        (&json!(true), &json!(1))
    );
    assert_eq!(clone["bootstrap"], spec["bootstrap"]);
    assert_eq!(
        clone["externalClusters"][0]["connectionParameters"]["host"],
        "orders-rw.acme--shop.svc"
    );

    let no_server = json!({"endpoints": [], "ports": [{"port": 443}]});
    let [managed, _] =
        in_a_guests_follower(|builder| builder.database_policies("orders", &[no_server]));
    assert_eq!(managed["spec"]["egress"], json!([]));
}

#[test]
fn the_label_alone_makes_no_namespace_a_rehearsals() {
    let labels = [(super::REHEARSAL_LABEL.to_owned(), "abc".to_owned())].into();
    let are_removed =
        ["hanse-rehearsal-abc", "office"].map(|name| RehearsalObjects::is_namespace(name, &labels));
    assert_eq!(are_removed, [true, false]);
}

#[test]
fn a_rehearsal_gets_the_limits_of_a_quota_without_its_usage_and_its_owners() {
    let spec = json!({"hard": {"count/jobs.batch": "0"}});
    let metadata =
        json!({"name": "team", "namespace": "shop", "uid": "1", "labels": {"tenant": "shop"}});
    let live =
        json!({"metadata": metadata, "spec": spec, "status": {"used": {"count/jobs.batch": "0"}}});
    assert_eq!(
        RehearsalObjects::limit_like("ResourceQuota", &live),
        json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "team"}, "spec": spec})
    );
}
