use super::*;
use crate::id::PublicKey;

#[test]
fn an_address_needs_a_host_and_a_port() {
    for good in [
        "gateway.example.com:7445",
        "192.0.2.1:443",
        "[2001:db8::1]:7445",
    ] {
        assert_eq!(check_address(good), Ok(()));
    }
    for bad in [
        "",
        "example.com",
        ":7445",
        "example.com:0",
        "https://example.com:443",
        "a b:1",
    ] {
        assert!(check_address(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_port_has_one_namespace_is_reused_last_and_no_owner_takes_all() {
    let [acme, beta] = ["acme", "beta"].map(|it| it.parse().unwrap());
    let mut ports = ListenPorts::default();
    assert!(ports.claim(&acme, "shop", 20_001));
    assert!(!ports.claim(&beta, "bank", 20_001) && !ports.claim(&beta, "bank", 7_445));
    assert_eq!(
        [(); 2].map(|()| ports.allocate(&beta, "bank")),
        [Some(20_000), Some(20_002)]
    );
    ports.release("bank", |port| port == 20_002);
    let rest: Vec<_> = std::iter::from_fn(|| ports.allocate(&acme, "shop")).collect();
    assert_eq!((rest.len(), rest[0]), (3_999, 20_003));
    assert_eq!(ports.allocate(&beta, "bank"), Some(24_002));
}

#[test]
fn silent_hosts_are_called_last_and_hosts_without_an_address_never() {
    let peer = |address: Option<&str>, is_silent: bool| serde_json::json!({"gateway": {"key": PublicKey([1; 32]), "address": address}, "isSilent": is_silent});
    let view: View = serde_json::from_value(serde_json::json!({
        "tenant": "acme/shop",
        "peers": {"a": peer(Some("a:1"), true), "b": peer(Some("b:1"), false), "c": peer(Some("c:1"), false), "d": peer(None, false)},
        "services": {"db": {
            "workload": "acme/shop/db", "shape": {"selector": {}, "ports": []},
            "isSingle": false, "isHere": false, "hosts": ["a", "b", "c", "d", "e"],
        }},
    }))
    .unwrap();
    let order = |turn| {
        view.targets("db", turn)
            .iter()
            .map(|it| it.0.as_str())
            .collect::<String>()
    };
    assert_eq!([order(0), order(1)], ["bca", "cba"]);
}

#[test]
fn a_headless_service_leads_to_proxies_only_in_members_without_its_pods() {
    let shape = serde_json::json!({"selector": {"app": "db"}, "ports": [{"port": 5432}]});
    let export: Export = serde_json::from_value(serde_json::json!({
        "born": 1, "isSingle": false,
        "services": {"db": [shape, ["a", "b"]], "pool": [shape, ["a", "b"]]},
        "headless": {"db": ["db-0", "db-1"], "pool": []},
    }))
    .unwrap();
    let key = "acme/shop/db".parse().unwrap();
    let through_gateway = |member: &str| -> Vec<String> {
        let exports = vec![(&key, &export)];
        let view = View::new(
            &member.parse().unwrap(),
            Tenant::of(&key),
            Peers::new(),
            exports,
        );
        let table = Table {
            view,
            callers: [].into(),
            forwards: [].into(),
        };
        let names = table.view.services.keys();
        let needed = names.filter(|name| table.needs_gateway(name));
        needed.map(|name| format!("{name:.10}")).collect()
    };
    assert_eq!(through_gateway("a"), [""; 0]);
    assert_eq!(
        through_gateway("c"),
        ["db", "hanse-db-0", "hanse-db-1", "hanse-pool", "pool"]
    );
}
