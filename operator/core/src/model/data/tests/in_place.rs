//! A database in a source, and claims beside a database.

use super::*;
use crate::{level::Level, workload::Manifest};

/// A `Cluster` as its chart writes it, after the defaults of `CloudNativePG`.
fn written(role: &str) -> Value {
    let spec = json!({
        "instances": 3, "smartShutdownTimeout": 180, "bootstrap": {"initdb": {"database": "app", "owner": "app"}},
        "managed": {"roles": [{"name": role}]}, "postgresql": {"pg_hba": ["host app app all md5"], "parameters": {"archive_mode": "on"}},
    });
    json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": "orders"}, "spec": spec})
}

fn setup(role: Role) -> DatabaseSetup {
    let site = Site {
        key: &"acme/shop/web".parse().unwrap(),
        spec: &database(&json!({})),
        role,
        image: &FenceImage {
            image: "hanse:1".into(),
            ask: "hanse:7444".into(),
        },
        fence_key: PublicKey([1; 32]),
        password: "",
    };
    let orders = Orders {
        expects_data: true,
        ..Orders::default()
    };
    DatabaseSetup::new(&site, &orders, &Value::Null)
}

fn ask(old: &Value, setup: Option<&DatabaseSetup>) -> Value {
    let mut new = old.clone();
    json_patch::merge(&mut new, &DatabaseSetup::request(setup));
    admitted_database(&new, old, None, 0).unwrap()
}

fn roles(cluster: &Value) -> Vec<&str> {
    let roles = cluster["spec"]["managed"]["roles"].as_array().unwrap();
    roles
        .iter()
        .filter_map(|role| role["name"].as_str())
        .collect()
}

#[test]
fn each_write_keeps_the_role_and_only_a_request_changes_it() {
    assert_eq!(
        admitted_database(&written("a"), &written("a"), None, 0),
        None
    );
    let follower = ask(&written("a"), Some(&setup(FOLLOWER)));
    assert_eq!(DatabaseSetup::of(&follower), Some(setup(FOLLOWER)));
    assert_eq!(
        admitted_database(&follower, &follower, None, 0).as_ref(),
        Some(&follower)
    );

    let replaced = admitted_database(&written("b"), &follower, None, 0).unwrap();
    let created = admitted_database(&written("b"), &Value::Null, Some(setup(FOLLOWER)), 0).unwrap();
    assert_eq!(replaced, created);
    assert_eq!(roles(&replaced), ["hanse_replica", "b"]);
    let spec = &replaced["spec"];
    assert_eq!(spec["replica"]["enabled"], true);
    assert_eq!(
        spec["bootstrap"],
        json!({"pg_basebackup": {"source": "hanse-first-copy", "database": "app", "owner": "app"}})
    );
    assert_eq!(spec["postgresql"]["parameters"]["archive_mode"], "off");
    assert_eq!(spec["smartShutdownTimeout"], 0);

    let primary = ask(&replaced, Some(&setup(Role::Primary)));
    assert_eq!(primary["spec"]["replica"]["enabled"], false);
    let plain = ask(&primary, None);
    assert!(!plain.to_string().contains("hanse"), "{plain}");
    assert_eq!(
        plain["spec"]["bootstrap"],
        written("b")["spec"]["bootstrap"]
    );
    assert_eq!(
        plain["spec"]["postgresql"]["parameters"]["archive_mode"],
        "on"
    );
}

#[test]
fn a_capture_is_the_same_in_each_role() {
    let captures = [Role::Primary, Role::Source, FOLLOWER].map(|role| {
        let mut cluster = ask(&written("a"), Some(&setup(role)));
        make_portable(&mut cluster);
        cluster
    });
    assert!(captures.iter().all(|capture| *capture == captures[0]));
    assert!(
        !captures[0].to_string().contains("hanse"),
        "{}",
        captures[0]
    );
    assert_eq!(roles(&captures[0]), ["a"]);
}

#[test]
fn the_claims_beside_a_database_get_movers_from_level_5_on() {
    let mut spec = database(&json!({}));
    spec.manifests
        .extend(files().manifests.iter().map(Manifest::clone));
    spec.complete_interval();
    let namespace = "shop".parse().unwrap();
    assert!(spec.check(&namespace).is_err());
    spec.choose_edition(None, Level::NEWEST);
    spec.check(&namespace).unwrap();
    let objects = render(&spec, FOLLOWER);
    assert_eq!(objects[0]["spec"]["replica"]["enabled"], true);
    assert_eq!(objects.iter().filter(|object| is_mover(object)).count(), 1);
    let services = spec.source_services(&"acme/shop/web".parse().unwrap());
    let ports: Vec<_> = services
        .iter()
        .map(|(_, shape)| shape.ports[0].port)
        .collect();
    assert_eq!(ports, [5432, 7446]);
}

#[test]
fn a_released_database_keeps_its_role_until_its_host_applies_another_role() {
    let primary = ask(&written("reader"), Some(&setup(Role::Primary)));
    let mut request = primary.clone();
    json_patch::merge(&mut request, &DatabaseSetup::release());
    let released = admitted_database(&request, &primary, None, 0).unwrap();
    assert_eq!(
        (&released["spec"], DatabaseSetup::of(&released)),
        (&primary["spec"], None)
    );
    assert_eq!(
        admitted_database(&written("reader"), &released, None, 0),
        None
    );
}
