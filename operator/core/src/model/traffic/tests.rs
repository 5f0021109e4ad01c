use std::net::IpAddr;

use serde_json::{Value, json};

use super::*;
use crate::{
    id::{FederationId, Generation, PrivateKey},
    workload::{Manifest, Mode, PlacementRules, Route, RoutePolicy, WorkloadSpec},
};

const FEDERATION: FederationId = FederationId([7; 16]);
const SHOP: &str = "shop.example.com";

fn route(host: &str) -> Route {
    serde_json::from_value(json!({"host": host, "to": {"kind": "Service", "name": "web"}})).unwrap()
}

fn spec(service_type: &str) -> WorkloadSpec {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"type": service_type}});
    WorkloadSpec::new(
        vec![service],
        PlacementRules::new(Mode::Divided),
        &"shop".parse().unwrap(),
    )
    .unwrap()
}

fn address(number: u8) -> IpAddr {
    [192, 0, 2, number].into()
}

fn endpoint(number: u8, ready: u32) -> Endpoint {
    Endpoint {
        addresses: [address(number)].into(),
        ready,
    }
}

fn signed(endpoint: Endpoint) -> SignedEndpoints {
    SignedEndpoints::sign(
        &FEDERATION,
        &"acme/shop/web".parse().unwrap(),
        [(SHOP.into(), endpoint)].into(),
        &PrivateKey::from_seed(&[1; 32]),
    )
}

fn entry(host: &str, number: u8) -> Entry {
    Entry {
        route: route(host),
        needs_lease: false,
        endpoints: vec![endpoint(number, 1)],
    }
}

#[test]
fn an_answer_has_the_healthy_hosts_or_else_the_next_best() {
    use Presence::{Heard, Leaving, Silent};
    let mut row = Routed {
        claim: Claim::of(&spec("LoadBalancer"), Generation(1)),
        hosts: [].into(),
    };
    for (number, presence, ready) in [
        (1, Heard, 1),
        (2, Heard, 1),
        (3, Heard, 1),
        (4, Silent, 1),
        (5, Heard, 0),
        (6, Leaving, 1),
    ] {
        let backend = Backend {
            presence,
            rank: u32::from(number != 2),
            endpoints: Some(signed(endpoint(number, ready)).into()),
        };
        row.hosts
            .insert(format!("m{number}").parse().unwrap(), backend);
    }
    let first = Route {
        policy: RoutePolicy::First,
        ..route(SHOP)
    };
    assert_eq!(
        row.choose(&first, |_| true),
        [("m2".parse().unwrap(), endpoint(2, 1))]
    );
    for expected in ["m2 m1", "m3", "m6", "m4", "m5", ""] {
        let chosen = row.choose(&route(SHOP), |it| *it != address(3));
        let names: Vec<_> = chosen.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names.join(" "), expected);
        row.hosts.retain(|name, _| !names.contains(&name.as_str()));
    }
}

#[test]
fn weighted_answers_follow_the_ready_replicas() {
    let mut entry = entry(SHOP, 1);
    entry.endpoints.push(endpoint(2, 3));
    entry.route.policy = RoutePolicy::Weighted;
    let drawn: Vec<_> = (0..4)
        .flat_map(|random| entry.addresses(false, random))
        .collect();
    assert_eq!(drawn, [1, 2, 2, 2].map(address));
    assert!(entry.addresses(true, 0).is_empty());
}

#[test]
fn the_older_workload_has_a_name_and_a_wildcard_stops_at_existing_names() {
    let mut directory = Directory::default();
    for (number, host) in [
        (2, SHOP),
        (1, SHOP),
        (3, "*.example.com"),
        (4, "api.eu.example.com"),
    ] {
        directory.insert(
            Generation(number.into()),
            &"acme/shop/web".parse().unwrap(),
            entry(host, number),
        );
    }
    let find = |name| directory.find(name, "example.com");
    assert_eq!(find(SHOP), Listing::Host(&entry(SHOP, 1)));
    assert_eq!(
        find("a.b.example.com"),
        Listing::Host(&entry("*.example.com", 3))
    );
    assert_eq!(find("eu.example.com"), Listing::Empty);
    assert_eq!(find("www.eu.example.com"), Listing::Missing);
    assert_eq!(
        directory.find("a.b.example.com", "b.example.com"),
        Listing::Missing
    );
    directory.remove(Generation(1), &"acme/shop/web".parse().unwrap(), SHOP);
    assert_eq!(
        directory.find(SHOP, "example.com"),
        Listing::Host(&entry(SHOP, 2))
    );
}

#[test]
fn a_signature_covers_the_workload_and_the_addresses() {
    let (mut signed, web) = (signed(endpoint(1, 1)), "acme/shop/web".parse().unwrap());
    assert!(signed.is_valid(&FEDERATION, &web));
    assert!(!signed.is_valid(&FEDERATION, &"beta/shop/web".parse().unwrap()));
    signed.by_name.insert(SHOP.into(), endpoint(66, 1));
    assert!(!signed.is_valid(&FEDERATION, &web));
}

#[test]
fn a_bad_route_is_refused_with_its_field() {
    let refusal = |service_type, field: &str, value: Value| {
        let mut written = json!(route(SHOP));
        written[field] = value;
        let spec = WorkloadSpec {
            traffic: vec![serde_json::from_value(written).unwrap()],
            ..spec(service_type)
        };
        spec.check_as_author().unwrap_err().to_string()
    };
    for host in [
        "Shop.example.com",
        "https://shop.example.com",
        "shop.example.com.",
        "a.*.example.com",
        "-a.example.com",
        "shop",
    ] {
        assert!(
            refusal("LoadBalancer", "host", host.into()).contains("`host`"),
            "{host}"
        );
    }
    assert!(refusal("LoadBalancer", "ttl", "6m".into()).contains("`ttl`"));
    assert!(
        refusal(
            "LoadBalancer",
            "to",
            json!({"kind": "Ingress", "name": "web"})
        )
        .contains("`to`")
    );
    assert!(
        refusal(
            "LoadBalancer",
            "probe",
            json!({"port": 80, "path": "/\r\nX: y"})
        )
        .contains("`probe.path`")
    );
    assert!(refusal("ClusterIP", "ttl", "1m".into()).contains("type: LoadBalancer"));
}

#[test]
fn addresses_are_read_from_balancers_and_gateways() {
    let service = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1", "hostname": "a.example"}, {"hostname": "b.example"}]}}});
    assert_eq!(external_addresses(&service), ["192.0.2.1", "b.example"]);
    assert_eq!(
        external_addresses(&json!({"status": {"addresses": [{"value": "2001:db8::1"}]}})),
        ["2001:db8::1"]
    );
}

#[test]
fn private_and_embedded_addresses_are_not_public() {
    for private in [
        "10.0.0.1",
        "127.0.0.1",
        "169.254.1.1",
        "100.100.0.1",
        "0.0.0.0",
        "::1",
        "fd00::1",
        "::ffff:10.0.0.1",
        "64:ff9b::a00:1",
        "2002:a00:1::",
    ] {
        assert!(!is_public(private.parse().unwrap()), "{private}");
    }
    assert!(is_public([11, 0, 0, 1].into()) && is_public("2a00::1".parse().unwrap()));
}

#[test]
fn private_addresses_yield_to_public_addresses_and_each_family_gets_its_places() {
    let publish = |texts: &[String]| {
        let addresses = published(texts.iter().map(|text| text.parse().unwrap()).collect());
        addresses
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    let private = ["10.0.0.1", "100.64.0.1", "fd00::1"].map(str::to_owned);
    assert_eq!(publish(&private), private);
    let mut all: Vec<_> = (1..=9).map(|number| format!("192.0.2.{number}")).collect();
    all.extend(private);
    all.push("2001:db8::1".to_owned());
    assert_eq!(publish(&all), [&all[..7], &all[12..]].concat());
    let behind_nat = json!({"spec": {"externalIPs": ["192.0.2.7"]}, "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}});
    assert_eq!(external_addresses(&behind_nat), ["192.0.2.7"]);
}

#[test]
fn a_name_has_the_backends_of_its_own_rules() {
    let groups = |kind: &str, target: Value, annotations: Value, host: &str| {
        let group = if kind == "Ingress" {
            "networking.k8s.io/v1"
        } else {
            "gateway.networking.k8s.io/v1"
        };
        let mut manifests = vec![
            json!({"apiVersion": group, "kind": kind, "metadata": {"name": "front", "annotations": annotations}, "spec": target}),
        ];
        for name in ["api", "web"] {
            let (metadata, labels) = (json!({"name": name}), json!({"app": name}));
            manifests.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"selector": labels}}));
            manifests.push(json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": {"template": {"metadata": {"labels": labels}}}}));
        }
        let spec = WorkloadSpec::unchecked(manifests, PlacementRules::new(Mode::Divided)).unwrap();
        let route =
            serde_json::from_value(json!({"host": host, "to": {"kind": kind, "name": "front"}}))
                .unwrap();
        let names = |group: &Vec<&Manifest>| {
            group
                .iter()
                .map(|backend| backend.name.clone())
                .collect::<Vec<_>>()
                .join("+")
        };
        spec.backend_groups(&route)
            .iter()
            .map(names)
            .collect::<Vec<_>>()
            .join(" ")
    };
    let paths = |names: &[&str]| json!({"paths": names.iter().map(|name| json!({"backend": {"service": {"name": name}}})).collect::<Vec<_>>()});
    let ingress = json!({"rules": [{"host": "api.a.example", "http": paths(&["api"])}, {"host": "*.a.example", "http": paths(&["api", "web"])}]});
    let all = json!({"hanse.dev/healthy-paths": "All"});
    assert_eq!(
        groups("Ingress", ingress.clone(), json!({}), "api.a.example"),
        "api"
    );
    assert_eq!(
        groups("Ingress", ingress.clone(), json!({}), "www.a.example"),
        "api+web"
    );
    assert_eq!(
        groups("Ingress", ingress.clone(), all, "www.a.example"),
        "api web"
    );
    assert_eq!(
        groups("Ingress", ingress, json!({}), "target.of.a.cname.example"),
        "api+web"
    );
    let route =
        json!({"rules": [{"backendRefs": [{"name": "web"}, {"name": "api", "weight": 0}]}]});
    assert_eq!(
        groups("HTTPRoute", route, json!({}), "www.a.example"),
        "web"
    );
}
