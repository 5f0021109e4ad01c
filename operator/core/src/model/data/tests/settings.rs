//! `commit`, `rejoin`, `consistency` and `keep`, and the names that clients of a database use.

use super::*;
use crate::{id::Epoch, level::Level};

fn with(mut spec: WorkloadSpec, fields: &Value) -> WorkloadSpec {
    let mut data = json!(spec.data);
    json_patch::merge(&mut data, fields);
    spec.data = serde_json::from_value(data).unwrap();
    spec
}

#[test]
fn a_setting_that_cannot_hold_is_refused_with_its_remedy() {
    let (quorum, plain) = (json!({"commit": "Quorum"}), || database(&json!({})));
    let mut unfenced = files();
    unfenced.failover.fencing = FencedBy::Operator;
    let local = json!({"postgresql": {"parameters": {"synchronous_commit": "local"}}});
    for (spec, fields, expected) in [
        (plain(), &quorum, "accepted"),
        (
            files(),
            &json!({"consistency": "Paused", "rejoin": "Automatic", "keep": {"daily": 31}}),
            "accepted",
        ),
        (files(), &quorum, "only a database can wait"),
        (files(), &json!({"keep": {"last": 17}}), "at most 16 `last`"),
        (
            unfenced,
            &json!({"consistency": "Paused"}),
            "needs `failover.fencing: Sidecar`",
        ),
        (plain(), &json!({"keep": {"last": 1}}), "use the `backup`"),
        (plain(), &json!({"rejoin": "Automatic"}), "accepted"),
        (files(), &json!({"consistency": "Snapshot"}), "accepted"),
        (
            database(&json!({"instances": 3})),
            &quorum,
            "with `instances: 1`",
        ),
        (database(&local), &quorum, "`synchronous_commit` absent"),
    ] {
        let spec = with(spec, fields);
        let checked = spec.check(&"shop".parse().unwrap());
        let said = checked.map_or_else(|error| error.to_string(), |()| "accepted".to_owned());
        assert!(said.contains(expected), "{fields}: {said}");
        assert_eq!(spec.level(), Level::SAFE_DATA);
    }
}

fn orders(member: &str, duty: Duty) -> QuorumOrders {
    let quorum = Quorum {
        epoch: Epoch(12),
        names: ["riga".parse().unwrap()].into(),
        is_sealed: duty == Duty::Seal,
        ..Quorum::default()
    };
    quorum.orders(&member.parse().unwrap(), Epoch(5), Some(duty))
}

#[test]
fn a_sealed_follower_dials_no_server_and_a_long_name_stays_unique() {
    let rendered = |member: &str, duty| {
        let orders = Orders {
            quorum: Some(orders(member, duty).into()),
            ..Orders::default()
        };
        render_under(&database(&json!({})), FOLLOWER, &orders)[0]["spec"].take()
    };
    let sealed = rendered("riga", Duty::Seal);
    assert_eq!(
        sealed["postgresql"]["synchronous"]["standbyNamesPre"],
        json!(["hanse_set_12", "5-riga"])
    );
    let source = |cluster: &Value, field: &str| {
        cluster["externalClusters"][0]["connectionParameters"][field].clone()
    };
    assert_eq!(source(&sealed, "host"), "/hanse-sealed-12");
    assert_eq!(source(&sealed, "application_name"), "5-riga");
    let [one, other] = ["a", "b"].map(|last| rendered(&("x".repeat(62) + last), Duty::Join));
    assert_eq!(source(&one, "host"), "orders-primary");
    assert_eq!(source(&one, "application_name").as_str().unwrap().len(), 34);
    assert_ne!(
        source(&one, "application_name"),
        source(&other, "application_name")
    );
}

#[test]
fn a_seal_is_attested_after_two_samples_of_its_own_epoch() {
    let sample = |sealed: i64| {
        let metrics = format!(
            "cnpg_hanse_sealed {sealed}\ncnpg_hanse_position 9e+07\ncnpg_hanse_timeline 2\n"
        );
        DataDriver::CloudNativePG.declaration().probe.read(&metrics)
    };
    let attested = [(-1, 12), (11, 11), (12, -1), (12, 12)].map(|(earlier, latest)| {
        orders("riga", Duty::Seal).attestation(&sample(earlier), &sample(latest))
    });
    let position = LogPosition {
        timeline: 2,
        offset: 90_000_000,
    };
    assert_eq!(attested, [None, None, None, Some(position)]);
}

#[test]
fn only_the_fences_of_a_paused_workload_mount_the_store() {
    for (consistency, expected) in [("Live", Value::Null), ("Paused", json!("hanse-data"))] {
        let spec = with(files(), &json!({"consistency": consistency}));
        let mut set = render(&spec, Role::Primary).remove(0);
        let image = FenceImage {
            image: "hanse:1".into(),
            ask: "hanse:7444".into(),
        };
        spec.manifests[0].add_fence(
            &mut set,
            &image,
            &PublicKey([1; 32]),
            &"acme/shop/web".parse().unwrap(),
        );
        let fence = &set["spec"]["template"]["spec"]["initContainers"][0];
        assert_eq!(fence["name"], "hanse-fence");
        assert_eq!(fence["volumeMounts"][0]["name"], expected);
    }
}

#[test]
fn a_client_of_a_local_name_gets_the_remedy() {
    let key = "acme/shop/db".parse().unwrap();
    let own_login = json!({"bootstrap": {"initdb": {"secret": {"name": "orders-app"}}}});
    let login = json!({"valueFrom": {"secretKeyRef": {"name": "orders-app", "key": "password"}}});
    for (variable, cluster, expected) in [
        (
            json!({"value": "postgres://app@orders-rw.shop:5432/app"}),
            json!({}),
            Some("call 'orders-primary'"),
        ),
        (json!({"value": "old-orders-rw"}), json!({}), None),
        (json!({"value": "orders-primary"}), json!({}), None),
        (login.clone(), json!({}), Some("`hanse.dev/shareable`")),
        (login, own_login, None),
    ] {
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"containers": [{"env": [variable]}]}});
        let mut web =
            WorkloadSpec::unchecked(vec![pod], PlacementRules::new(Mode::Divided)).unwrap();
        let misuse = |web: &WorkloadSpec| {
            let mut names = web.local_names().into_iter();
            names.find_map(|name| web.misuse_of(&name, &key, &database(&cluster)))
        };
        let found = misuse(&web);
        assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
        assert!(
            found
                .unwrap_or_default()
                .contains(expected.unwrap_or_default())
        );
        web.placement.together = ["db".parse().unwrap()].into();
        assert_eq!(misuse(&web), None);
    }
}

#[test]
fn a_snapshot_is_of_one_claim_and_needs_a_grant_for_its_kind() {
    let mut spec = with(files(), &json!({"consistency": "Snapshot"}));
    assert!(spec.data_kinds().any(|kind| kind.kind == "VolumeSnapshot"));
    let size = json!({"resources": {"requests": {"storage": "1Gi"}}});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "logs"}, "spec": size});
    spec.manifests.push(claim.try_into().unwrap());
    let refusal = spec.check(&"shop".parse().unwrap()).unwrap_err();
    assert!(refusal.to_string().contains("use `Paused`"), "{refusal}");
}
