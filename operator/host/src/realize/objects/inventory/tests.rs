//! Tests with the inventories that earlier releases wrote (`e2e/releases`).

use hanse_core::workload::{Mode, PlacementRules, WorkloadSpec};
use serde_json::{Value, json};

use super::*;

/// Each stored inventory as JSON, with the result of reading it.
fn stored(list: &str) -> Vec<(Value, Inventory)> {
    let maps: Vec<ConfigMap> = serde_json::from_str(list).unwrap();
    assert!(!maps.is_empty());
    let mut all = Vec::new();
    for map in maps {
        let (key, inventory) = read(map.clone()).unwrap();
        assert_eq!(map.metadata.name, Some(name(&key)));
        all.push((
            serde_json::from_str(&map.data.unwrap()[INVENTORY]).unwrap(),
            inventory,
        ));
    }
    all
}

#[test]
fn inventories_of_formats_2_to_5_are_read_and_written_back_unchanged() {
    let lists = [
        include_str!("../../../../../../e2e/releases/85c7827/inventories.json"),
        include_str!("../../../../../../e2e/releases/0c3f3fe/inventories.json"),
        include_str!("../../../../../../e2e/releases/500bd83/inventories.json"),
        include_str!("../../../../../../e2e/releases/3a0b1f30/inventories.json"),
    ];
    for (written, inventory) in lists.into_iter().flat_map(stored) {
        assert_eq!(json!(inventory), written);
        assert!(!inventory.needs_migration);
    }
}

#[test]
fn inventories_of_format_1_keep_their_epoch_objects_and_namespace() {
    for (mut expected, inventory) in stored(include_str!(
        "../../../../../../e2e/releases/e9f10fb/inventories.json"
    )) {
        let objects = expected["objects"].as_array_mut().unwrap();
        for object in objects.iter_mut() {
            let kind = GroupKind {
                group: object["apiVersion"]
                    .as_str()
                    .unwrap()
                    .trim_end_matches("v1")
                    .trim_end_matches('/')
                    .to_owned(),
                kind: object["kind"].as_str().unwrap().to_owned(),
            };
            *object = json!({
                "group": kind.group, "kind": kind.kind, "namespace": object["namespace"], "name": object["name"],
                "version": "v1", "wave": kind.wave(), "made": true,
            });
        }
        objects.sort_by_key(|object| object["group"].to_string());
        assert_eq!(json!(inventory), expected);
        assert!(inventory.needs_migration);
    }
}

#[test]
fn a_single_of_format_1_is_stopped_with_the_lease_once_its_specification_is_known() {
    let text = r#"{"epoch": 7, "objects": [{"apiVersion": "apps/v1", "kind": "Deployment", "namespace": "shop", "name": "web"}]}"#;
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
    for (mode, expected) in [(Mode::Single, Some(Stop::Scale)), (Mode::Divided, None)] {
        let mut inventory = format1::parse(text).unwrap();
        inventory.learn_stops(
            &WorkloadSpec::new(
                vec![web.clone()],
                PlacementRules::new(mode),
                &"shop".parse().unwrap(),
            )
            .unwrap(),
        );
        assert_eq!(inventory.to_stop().map(|(.., stop)| stop).next(), expected);
    }
}
