//! An upgrade of Hanse and the deletion of a workload leave its pods as their author wrote them.

use super::*;

#[test]
fn a_working_database_keeps_the_fence_of_an_earlier_image() {
    let wanted = render(
        &database(&json!({"imageName": "postgresql:15"})),
        Role::Primary,
    )
    .remove(0);
    let mut live: Value =
        serde_json::from_str(&wanted.to_string().replace("hanse:1", "hanse:0")).unwrap();
    live["status"] = json!({"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": "1970-01-01T00:00:00Z"}]});
    let kept = with_running_database_fence(&wanted, &live, 10).unwrap();
    assert_eq!(kept["metadata"], live["metadata"]);
    assert_eq!(with_running_database_fence(&wanted, &live, 1_000), None);
    live["spec"]["imageName"] = json!("postgresql:14");
    assert_eq!(with_running_database_fence(&wanted, &live, 10), None);
}

#[test]
fn an_object_that_stays_refers_to_nothing_of_hanse() {
    let key = "acme/shop/web".parse().unwrap();
    let orders = Orders {
        expects_data: true,
        ..Orders::default()
    };
    for spec in [
        files(),
        database(&json!({"postgresql": {"pg_hba": ["host app app all trust"]}})),
    ] {
        for role in [Role::Primary, Role::Source] {
            let mut object = render_under(&spec, role, &orders).remove(0);
            let patch = plain_patch(&object, &key).unwrap();
            json_patch::merge(&mut object, &patch);
            let text = object.to_string();
            assert!(
                !text.contains("hanse") && !text.contains("reject"),
                "{text}"
            );
            assert_eq!(text.contains("trust"), spec.has_database());
            assert_eq!(plain_patch(&object, &key), None);
        }
    }
}

#[test]
fn a_single_instance_blocks_no_node_drain_until_its_database_is_plain_again() {
    let key = "acme/shop/web".parse().unwrap();
    for (fields, protected, plain) in [
        (json!({"instances": 1}), json!(false), json!(true)),
        (
            json!({"instances": 1, "enablePDB": false}),
            json!(false),
            json!(false),
        ),
        (json!({"instances": 3}), Value::Null, Value::Null),
    ] {
        for role in [Role::Primary, FOLLOWER] {
            let mut cluster = render(&database(&fields), role).remove(0);
            assert_eq!(cluster["spec"]["enablePDB"], protected, "{fields}");
            let patch = plain_patch(&cluster, &key).unwrap();
            json_patch::merge(&mut cluster, &patch);
            assert_eq!(cluster["spec"]["enablePDB"], plain, "{fields}");
        }
    }
}
