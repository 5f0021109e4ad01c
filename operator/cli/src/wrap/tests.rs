use super::*;
use crate::yaml;

fn wrap(text: &str, namespace: Option<&str>) -> Result<(Vec<Value>, Vec<String>), String> {
    let mut input = Input::default();
    input.add_bytes("in.yaml", text.as_bytes())?;
    Ok((wrapped(&mut input, &arguments(), namespace)?, input.notes))
}

fn arguments() -> Wrap {
    Wrap {
        failover_after: None,
        name: "web".to_owned(),
        filename: Vec::new(),
        mode: Mode::Divided,
        recursive: false,
        mesh: false,
        owners: None,
        domicile: None,
        rollout: false,
        data: false,
        host: None,
    }
}

/// The notes, and the workload as YAML.
fn wrapped_text(text: &str, namespace: Option<&str>) -> Result<String, String> {
    let (workloads, notes) = wrap(text, namespace)?;
    Ok(notes
        .iter()
        .flat_map(|note| ["# ", note, "\n"])
        .collect::<String>()
        + &yaml::write(&workloads[0]).unwrap())
}

fn object(kind: &str, metadata: &str) -> String {
    format!("apiVersion: v1\nkind: {kind}\nmetadata: {{{metadata}}}\n---\n")
}

fn heavy(count: usize, kib: usize) -> String {
    let map = |number| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("m{number}")}, "data": {"a": "x".repeat(kib << 10)}}).to_string()
    };
    (0..count).map(map).collect()
}

#[test]
fn what_helm_writes_becomes_a_workload_with_its_hooks_in_waves() {
    let text = "
# Source: web/templates/test.yaml
apiVersion: v1
kind: Pod
metadata: {name: web-test, annotations: {helm.sh/hook: test}}
---
apiVersion: v1
kind: Secret
metadata: {name: login, namespace: shop}
stringData: {enabled: 'yes', mode: '0644'}
---
# Source: web/templates/empty.yaml
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 2
  template: {spec: {volumes: [{name: login, secret: {secretName: login, defaultMode: 0400}}]}}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  namespace: shop
  annotations: {helm.sh/hook: 'pre-install,pre-upgrade', helm.sh/hook-weight: '-5', helm.sh/hook-delete-policy: before-hook-creation}
spec: {template: {spec: {restartPolicy: Never}}}
";
    insta::assert_snapshot!(wrapped_text(text, None).unwrap());
}

#[test]
fn what_kubectl_shows_loses_what_its_cluster_has_set() {
    let text = "
apiVersion: v1
kind: List
metadata: {resourceVersion: ''}
items:
  - apiVersion: v1
    kind: Service
    metadata:
      name: web
      namespace: default
      uid: 1-2-3
      resourceVersion: '7'
      creationTimestamp: '2026-01-01T00:00:00Z'
      annotations: {kubectl.kubernetes.io/last-applied-configuration: '{}'}
    spec: {clusterIP: 10.0.0.7, clusterIPs: [10.0.0.7], type: NodePort, ports: [{port: 80, nodePort: 30080}]}
    status: {loadBalancer: {}}
";
    insta::assert_snapshot!(wrapped_text(text, None).unwrap());
}

#[test]
fn a_refusal_names_the_place_or_the_limit() {
    for (text, expected) in [
        (
            object("ConfigMap", "name: a, namespace: bank"),
            "in.yaml:1: ConfigMap 'a' is in namespace 'bank', and no object is in 'shop'",
        ),
        (
            object("ConfigMap", ""),
            "in.yaml:1: a manifest must have `metadata.name`",
        ),
        (String::new(), "`manifests` must have 1 to 256 items, not 0"),
        (
            heavy(1, 901),
            "in.yaml:1: ConfigMap 'm0': the specification must be at most 921600 bytes",
        ),
        (heavy(11, 800), "the objects exceed the limit of 8 MiB"),
    ] {
        let error = wrap(&text, Some("shop")).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn repeated_keys_repeated_objects_and_the_work_of_controllers_are_left_out_with_their_lines() {
    let text = [
        object("ConfigMap", "name: a, labels: {v: old}"),
        object(
            "ConfigMap",
            "name: a, namespace: shop, labels: {v: x},\n labels: {v: new}",
        ),
        object(
            "Pod",
            "name: p, ownerReferences: [{kind: ReplicaSet, name: r, controller: true}]",
        ),
        object("ServiceAccount", "name: default"),
        object("Lease", "name: l, uid: u"),
    ];
    let (workloads, notes) = wrap(&text.concat(), None).unwrap();
    assert_eq!(
        workloads[0]["spec"]["manifests"],
        json!([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "labels": {"v": "new"}}}])
    );
    assert_eq!(
        notes,
        [
            "in.yaml:8: key `labels` is repeated: left out its value of line 7",
            "in.yaml:10: Pod 'p': left out, because ReplicaSet 'r' controls it",
            "in.yaml:14: ServiceAccount 'default': left out, because every namespace has its own",
            "in.yaml:18: Lease 'l': left out, because a controller of its cluster made it",
            "in.yaml:1: ConfigMap 'a': left out, because it is repeated at in.yaml:5",
        ]
    );
}

#[test]
fn a_large_chart_becomes_workloads_that_name_each_other() {
    let text = heavy(3, 500) + "\n---\n" + &object("Service", "name: dns, namespace: kube-system");
    let (workloads, notes) = wrap(&text, Some("shop")).unwrap();
    let (main, companions) = workloads.split_last().unwrap();
    let names: Vec<_> = companions
        .iter()
        .map(|it| &it["metadata"]["name"])
        .collect();
    assert_eq!(names, ["web.part-1", "web.part-2", "web.shop"]);
    for (index, companion) in companions.iter().enumerate() {
        assert_eq!(companion["spec"]["bundle"]["main"], main["metadata"]);
        assert_eq!(
            main["spec"]["bundle"]["companions"][index],
            json!({"workload": companion["metadata"], "awaited": true})
        );
    }
    assert!(notes.last().unwrap().contains("--server-side"));
}

#[test]
fn owners_and_domicile_are_set_on_every_workload_of_a_bundle() {
    let text = object("Secret", "name: near") + &object("Secret", "name: far, namespace: jobs");
    let mut input = Input::default();
    input.add_bytes("in.yaml", text.as_bytes()).unwrap();
    let limited = Wrap {
        owners: Some(owners("").unwrap()),
        domicile: Some(domicile("EU, CH").unwrap()),
        ..arguments()
    };
    let workloads = wrapped(&mut input, &limited, Some("shop")).unwrap();
    let (unlimited, _) = wrap(&text, Some("shop")).unwrap();
    assert_eq!(workloads.len(), 2);
    for (workload, before) in workloads.iter().zip(&unlimited) {
        let (spec, before) = (&workload["spec"], &before["spec"]);
        assert_eq!(spec["placement"]["owners"], json!([]));
        assert_eq!(spec["placement"]["domicile"], json!(["CH", "EU"]));
        assert_eq!(before["placement"].get("owners"), None);
        assert_ne!(spec["bundle"]["revision"], before["bundle"]["revision"]);
        assert!(yaml::write(workload).unwrap().contains("owners: []"));
    }
}

#[test]
fn a_misspelt_owner_or_jurisdiction_is_refused() {
    assert_eq!(json!(owners("beta,*").unwrap()), json!(["*", "beta"]));
    for text in ["Beta", "beta,", "beta gamma"] {
        assert!(owners(text).is_err(), "{text}");
    }
    for text in ["", "eu", "EU,"] {
        let error = domicile(text).unwrap_err();
        assert!(error.contains("such as `CH`"), "{error}");
    }
}

#[test]
fn a_rollout_is_for_one_workload_and_not_for_a_bundle() {
    let with_rollout = |text: &str| {
        let mut input = Input::default();
        input.add_bytes("in.yaml", text.as_bytes()).unwrap();
        let asked = Wrap {
            rollout: true,
            ..arguments()
        };
        wrapped(&mut input, &asked, Some("shop"))
    };
    let own = object("ConfigMap", "name: a, namespace: shop");
    let workloads = with_rollout(&own).unwrap();
    assert!(yaml::write(&workloads[0]).unwrap().contains("rollout: {}"));
    let other = object("ConfigMap", "name: b, namespace: other");
    let refusal = with_rollout(&[own, other].concat()).unwrap_err();
    assert!(refusal.contains("leave out --rollout"), "{refusal}");
}

const NOTES: &str = "
{apiVersion: v1, kind: Secret, metadata: {name: db}, data: {password: czNjcjN0LXMzY3IzdA==}}
---
{apiVersion: v1, kind: Secret, metadata: {name: url}, stringData: {url: 'postgres://app:s3cr3t-s3cr3t@db'}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: notes}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: tuning}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 5432}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}
---
{apiVersion: monitoring.coreos.com/v1, kind: ServiceMonitor, metadata: {name: db}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  template:
    metadata: {labels: {app: db}}
    spec:
      serviceAccountName: notes
      containers: [{name: db, image: db, envFrom: [{secretRef: {name: db}}, {configMapRef: {name: tuning}}]}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 1Gi}}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  template:
    metadata: {labels: {app: web}}
    spec: {serviceAccountName: notes, containers: [{name: web, image: web, envFrom: [{secretRef: {name: url}}]}]}
";

/// Each printed object in one line.
fn with_data(text: &str, host: &str) -> Result<Vec<String>, String> {
    let mut input = Input::default();
    input.add_bytes("in.yaml", text.as_bytes())?;
    let wrap = Wrap {
        data: true,
        host: Some(host.to_owned()),
        ..arguments()
    };
    let title = |object: &Value| format!("{}/{}", object["kind"], object["metadata"]["name"]);
    let line = |object: &Value| {
        let spec = &object["spec"];
        let Some(manifests) = spec["manifests"].as_array() else {
            return format!("{} immutable={}", title(object), object["immutable"]);
        };
        let titles: Vec<_> = manifests.iter().map(title).collect();
        let (mode, secret, host) = (
            &spec["placement"]["mode"],
            &spec["references"][0]["name"],
            &spec["traffic"][0]["host"],
        );
        format!(
            "{} {mode} {} {secret} {host}: {}",
            object["metadata"]["name"],
            spec["data"]["driver"],
            titles.join(" ")
        )
    };
    let objects = wrapped(&mut input, &wrap, Some("shop"))?;
    Ok(objects
        .iter()
        .map(|object| line(object).replace('"', ""))
        .collect())
}

#[test]
fn the_tier_with_volumes_is_a_single_and_its_passwords_cannot_change() {
    assert_eq!(
        with_data(NOTES, "notes.example.com").unwrap(),
        [
            "Secret/db immutable=true",
            "Secret/url immutable=true",
            "web Single Volumes db null: StatefulSet/db Service/db ServiceAccount/notes-data ConfigMap/tuning",
            "web-stateless Divided null url notes.example.com: Service/web ServiceMonitor/db Deployment/web ServiceAccount/notes",
        ]
    );
    let (only_database, _) = NOTES.rsplit_once("---").unwrap();
    assert_eq!(
        with_data(only_database, "notes.example.com").unwrap().len(),
        3
    );
    assert!(
        with_data(NOTES, "no name")
            .unwrap_err()
            .contains("a DNS name in `host`")
    );
}

#[test]
fn without_data_a_password_under_a_database_gets_a_warning() {
    let (_, notes) = wrap(NOTES, None).unwrap();
    let warned: Vec<_> = notes
        .iter()
        .filter(|note| note.contains("a pod with volumes reads it"))
        .collect();
    assert!(
        matches!(warned[..], [note] if note.contains("Secret 'db'")),
        "{notes:?}"
    );
}

#[test]
fn the_tiers_stay_together_if_a_binding_a_policy_or_a_route_spans_both() {
    let paths = "{paths: [{backend: {service: {name: db}}}, {backend: {service: {name: web}}}]}";
    for (extra, is_tied) in [
        ("{apiVersion: v1, kind: ConfigMap, metadata: {name: other}}".to_owned(), false),
        ("{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: all}, subjects: [{kind: ServiceAccount, name: notes}]}".to_owned(), true),
        ("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: all}, spec: {podSelector: {}}}".to_owned(), true),
        (format!("{{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{name: all}}, spec: {{rules: [{{http: {paths}}}]}}}}"), true),
    ] {
        let mut input = Input::default();
        input.add_bytes("in.yaml", format!("{NOTES}---\n{extra}").as_bytes()).unwrap();
        let objects = wrapped(&mut input, &Wrap { data: true, ..arguments() }, None).unwrap();
        let stateless = objects.last().unwrap();
        assert_eq!(stateless["spec"]["placement"]["together"] == json!(["web"]), is_tied, "{extra}");
    }
}
