//! Tests of the rules that only the host knows.

use serde_json::{Value, json};

use super::*;
use crate::workload::{Manifest, Mode, PlacementRules, WorkloadSpec};

fn key(text: &str) -> WorkloadKey {
    text.parse().unwrap()
}

fn core_kinds(names: &[&str]) -> BTreeSet<GroupKind> {
    names
        .iter()
        .map(|name| GroupKind {
            group: String::new(),
            kind: (*name).to_owned(),
        })
        .collect()
}

fn grant(kinds: &[&str]) -> Grant {
    Grant {
        grantee: Grantee::Any,
        namespaces: GrantedNamespaces::Any,
        kinds: core_kinds(kinds),
        host_namespace: None,
        pod_security: PodSecurity::Restricted,
        limits: GuestLimits::default(),
    }
}

fn strict() -> HostRules {
    HostRules {
        max_namespaces: Some(1),
        max_load_balancers: Some(1),
        max_node_ports: Some(1),
        priority_classes: Some(["low".into()].into()),
        hostnames: Some(["*.guests.example".into(), "shop.example".into()].into()),
        annotations: Some(["external-dns.alpha.kubernetes.io/*".into(), "team".into()].into()),
        notice_seconds: Some(5),
        visibility: Visibility::Logs,
        metrics: false,
    }
}

fn object(kind: &str, spec: &Value) -> Value {
    let (version, kind) = kind.rsplit_once('/').unwrap();
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec})
}

/// Expects these words in the refusal, or no refusal without words. A grant without lists allows
/// the object.
fn assert_fields(object: Value, words: &str) {
    let manifest = Manifest::try_from(object).unwrap();
    assert_eq!(HostRules::default().check_fields(&manifest), Ok(()));
    let refusal = strict()
        .check_fields(&manifest)
        .err()
        .map_or_default(|it| it.to_string());
    assert!(
        refusal.contains(words) && refusal.is_empty() == words.is_empty(),
        "{manifest}: '{refusal}' instead of '{words}'"
    );
}

#[test]
fn priority_classes_and_host_names_must_be_listed() {
    let (ingress, route) = (
        "networking.k8s.io/v1/Ingress",
        "gateway.networking.k8s.io/v1/HTTPRoute",
    );
    let gateway = "gateway.networking.k8s.io/v1/Gateway";
    for (kind, spec, words) in [
        ("v1/Pod", json!({"priorityClassName": "low"}), ""),
        (
            "v1/Pod",
            json!({"priorityClassName": "high"}),
            "Pod 'web': `priorityClassName` asks for 'high'",
        ),
        (
            ingress,
            json!({"rules": [{"host": "a.b.guests.example"}]}),
            "",
        ),
        (
            ingress,
            json!({"rules": [{"host": "myguests.example"}]}),
            "`hostnames`",
        ),
        (ingress, json!({"rules": [{}]}), "'*'"),
        (ingress, json!({"defaultBackend": {}}), "defaultBackend"),
        (
            ingress,
            json!({"tls": [{"hosts": ["guests.example"]}]}),
            "tls",
        ),
        (
            route,
            json!({"hostnames": ["*.guests.example", "shop.example"]}),
            "",
        ),
        (route, json!({"hostnames": ["*.example"]}), "'*.example'"),
        (route, json!({}), "'*'"),
        (gateway, json!({"listeners": [{"protocol": "TCP"}]}), ""),
        (
            gateway,
            json!({"listeners": [{"protocol": "HTTP"}]}),
            "listeners",
        ),
    ] {
        assert_fields(object(kind, &spec), words);
    }
}

#[test]
fn annotations_and_their_host_names_must_be_listed() {
    let dns = "external-dns.alpha.kubernetes.io/hostname";
    for (kind, annotation, value, words) in [
        ("v1/Service", dns, "Shop.example., a.guests.example", ""),
        (
            "v1/Service",
            dns,
            "shop.example,bank.example",
            "'bank.example'",
        ),
        ("v1/Service", "team", "a", ""),
        ("v1/Service", "hanse.dev/wave", "1", ""),
        ("v1/ServiceAccount", "teams", "a", "`annotations`"),
        ("v1/ConfigMap", "teams", "a", ""),
    ] {
        let mut object = object(kind, &json!({}));
        object["metadata"]["annotations"] = json!({annotation: value});
        assert_fields(object, words);
    }
}

#[test]
fn counts_are_per_owner_and_refuse_only_growth() {
    let web = key("acme/shop/web");
    let service = |kind: &str| {
        let service = object(
            "v1/Service",
            &json!({"type": kind, "ports": [{"port": 80}]}),
        );
        WorkloadSpec::new(
            vec![service],
            PlacementRules::new(Mode::Divided),
            &web.namespace,
        )
        .unwrap()
    };
    let usage = Usage::of(&service("LoadBalancer"));
    for (kind, admitted, limit) in [
        ("LoadBalancer", "beta/bank/api", None),
        ("ClusterIP", "acme/bank/api", Some("maxNamespaces")),
        ("ClusterIP", "acme/bank/api acme/shop/api", None),
        ("LoadBalancer", "acme/shop/api", Some("maxLoadBalancers")),
        ("NodePort", "acme/shop/api", Some("maxNodePorts")),
        ("LoadBalancer", "acme/shop/api acme/shop/web", None),
    ] {
        let keys: Vec<_> = admitted.split(' ').map(key).collect();
        let answer =
            strict().check_counts(&web, &service(kind), keys.iter().map(|key| (key, usage)));
        let refusal = answer.err().map(|it| it.to_string());
        assert_eq!(
            refusal.as_ref().and_then(|it| it.rsplit('`').nth(1)),
            limit,
            "{kind} beside {admitted}"
        );
    }
}

const BOTH: &[&str] = &["Pod", "Service"];

/// Reviews a guest with a Pod and a Service, and stores and reads the result.
fn review(stay: Stay, grants: &[&[&str]], revoked: Option<bool>, now: i64) -> Stay {
    let hosting = Hosting {
        grants: grants
            .iter()
            .map(|kinds| (grant(kinds), strict()))
            .collect(),
        is_partial: false,
    };
    let stay = stay.reviewed(
        &hosting,
        &key("acme/shop/web"),
        &core_kinds(BOTH),
        revoked,
        now,
    );
    serde_json::from_value(json!(stay.unwrap())).unwrap()
}

#[test]
fn a_notice_has_the_period_of_the_withdrawn_grant_and_goes_when_it_is_restored() {
    let granted = review(Stay::default(), &[BOTH], None, 0);
    let noticed = review(granted, &[], None, 100);
    assert_eq!(
        (granted.notice, noticed.notice.unwrap().ends_at),
        (None, 105)
    );
    assert_eq!(review(noticed, &[], None, 104), noticed);
    assert_eq!(review(noticed, &[BOTH], None, 104), granted);
    assert_eq!(review(granted, &[&["Service"]], None, 100), noticed);
    assert_eq!(
        review(granted, &[&["Service"], &["Pod"]], None, 100),
        granted
    );
    assert_eq!(
        review(Stay::default(), &[], None, 100)
            .notice
            .unwrap()
            .ends_at,
        160
    );
}

#[test]
fn the_notice_of_a_revoked_host_stands_until_the_host_is_attached() {
    let noticed = review(Stay::default(), &[BOTH], Some(true), 100);
    assert_eq!(noticed.notice.unwrap().ends_at, 105);
    assert_eq!(review(noticed, &[BOTH], None, 101), noticed);
    assert_eq!(review(noticed, &[BOTH], Some(false), 101).notice, None);
}

#[test]
fn an_unreadable_policy_ends_no_guest_unless_the_host_is_revoked() {
    let hosting = Hosting {
        grants: Vec::new(),
        is_partial: true,
    };
    let review = |revoked| {
        Stay::default().reviewed(
            &hosting,
            &key("acme/shop/web"),
            &core_kinds(BOTH),
            Some(revoked),
            0,
        )
    };
    assert_eq!(review(false), None);
    assert!(review(true).unwrap().notice.is_some());
}

#[test]
fn warnings_name_open_limits_and_custom_kinds() {
    let mut grant = grant(&["Pod"]);
    assert_eq!(
        warnings(&grant, &HostRules::default()),
        ["sets no `quota`, `maxNamespaces`, `priorityClasses`"]
    );
    grant.limits.quota.insert("pods".into(), "5".into());
    grant.kinds.insert(GroupKind {
        group: "argoproj.io".into(),
        kind: "Application".into(),
    });
    assert_eq!(
        warnings(&grant, &strict()),
        [
            "allows argoproj.io/Application, whose controller may act with more rights than the guest has"
        ]
    );
}

#[test]
fn unrestricted_egress_is_a_warning_also_for_services_without_pods() {
    let mut grant = grant(&["Service"]);
    grant.limits.quota.insert("services".into(), "5".into());
    assert_eq!(warnings(&grant, &strict()), [""; 0]);
    grant.limits.egress = Egress::Any;
    assert_eq!(
        warnings(&grant, &strict()),
        ["lets Services of type `ExternalName` lead to private networks"]
    );
}
