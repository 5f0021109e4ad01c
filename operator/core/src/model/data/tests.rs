mod in_place;
mod leaving;
mod sets;
mod settings;

use std::time::Duration;

use serde_json::{Value, json};

use super::*;
use crate::{
    id::PublicKey,
    workload::{DataDriver, FenceImage, FencedBy, Mode, PlacementRules, WorkloadSpec},
};

fn spec(driver: &str, manifest: Value) -> WorkloadSpec {
    let mut spec =
        WorkloadSpec::unchecked(vec![manifest], PlacementRules::new(Mode::Single)).unwrap();
    spec.failover.standby = 1;
    spec.failover.fencing = FencedBy::Sidecar;
    spec.data = serde_json::from_value(json!({"driver": driver})).unwrap();
    spec
}

fn set(claim: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "files"},
        "spec": {
            "template": {"metadata": {"labels": {"app": "files"}}, "spec": {"securityContext": {"runAsUser": 1000}, "containers": [{}]}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    })
}

fn files() -> WorkloadSpec {
    spec(
        "Volumes",
        set(&json!({"resources": {"requests": {"storage": "1Gi"}}})),
    )
}

fn database(fields: &Value) -> WorkloadSpec {
    let cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": "orders"}, "spec": fields});
    spec("CloudNativePG", cluster)
}

/// The patched manifest, then the added manifests.
fn render(spec: &WorkloadSpec, role: Role) -> Vec<Value> {
    render_under(spec, role, &Orders::default())
}

fn render_under(spec: &WorkloadSpec, role: Role, orders: &Orders) -> Vec<Value> {
    let site = Site {
        key: &"acme/shop/web".parse().unwrap(),
        spec,
        role,
        image: &FenceImage {
            image: "hanse:1".into(),
            ask: "hanse:7444".into(),
        },
        fence_key: PublicKey([1; 32]),
        password: "password",
    };
    let (patched, added) = site.render_under(spec.driver().unwrap(), orders).unwrap();
    patched
        .iter()
        .chain(&added)
        .map(|it| it.object().into())
        .collect()
}

const FOLLOWER: Role = Role::Follower { handover: None };

#[test]
fn each_refusal_names_its_remedy() {
    let refusal = |mut spec: WorkloadSpec, edit: fn(&mut WorkloadSpec)| {
        edit(&mut spec);
        spec.check(&"shop".parse().unwrap())
            .map_or_else(|error| error.to_string(), |()| "accepted".to_owned())
    };
    let cases = [
        (refusal(files(), |_| {}), "accepted"),
        (refusal(database(&json!({})), |_| {}), "accepted"),
        (
            refusal(files(), |it| it.placement.mode = Mode::Divided),
            "needs `placement.mode: Single`",
        ),
        (
            refusal(files(), |it| it.failover.standby = 0),
            "needs `failover.standby`",
        ),
        (
            refusal(files(), |it| {
                it.data.as_mut().unwrap().max_loss = Some("1m".into());
            }),
            "at least `data.interval` plus 10s",
        ),
        (
            refusal(files(), |it| {
                it.data.as_mut().unwrap().interval = Some("5ü".into());
            }),
            "from 1s to 168h",
        ),
        (
            refusal(files(), |it| {
                it.data.as_mut().unwrap().driver = DataDriver::CloudNativePG;
            }),
            "exactly one Cluster",
        ),
        (
            refusal(
                spec("Volumes", set(&json!({"volumeMode": "Block"}))),
                |_| {},
            ),
            "claim 'data-files-0': it is a block device",
        ),
        (
            refusal(database(&json!({})), |it| {
                it.failover.fencing = FencedBy::Operator;
            }),
            "needs `failover.fencing: Sidecar`",
        ),
        (
            refusal(database(&json!({"replica": {}})), |_| {}),
            "leave it out",
        ),
    ];
    for (found, expected) in cases {
        assert!(found.contains(expected), "{found}");
    }
}

#[test]
fn a_follower_gets_the_claims_of_templates_and_a_mover_of_the_applications_user() {
    let objects = render(&files(), FOLLOWER);
    let [set, _secret, service, claim, store, mover] = &objects[..] else {
        panic!("{objects:?}")
    };
    assert_eq!(claim["metadata"]["name"], "data-files-0");
    assert_eq!(store["spec"]["resources"]["requests"]["storage"], "2048Mi");
    let pod = &mover["spec"]["template"];
    assert_eq!(
        pod["spec"]["containers"][0]["securityContext"]["runAsUser"],
        1000
    );
    let affinity = &set["spec"]["template"]["spec"]["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    for template in [pod, &set["spec"]["template"]] {
        let id = &template["metadata"]["labels"][DATA_NODE_LABEL];
        assert_eq!(
            affinity[0]["labelSelector"]["matchLabels"],
            json!({DATA_NODE_LABEL: id})
        );
    }
    assert_eq!(
        service["spec"]["selector"]["hanse.dev/primary-is-elsewhere"],
        "true"
    );
    // A demotion restarts nothing.
    assert_eq!(
        render(&files(), Role::Source),
        render(&files(), Role::Primary)
    );
}

#[test]
fn only_a_primary_database_is_no_replica_and_only_a_handover_streams_from_a_replica() {
    let handover = Role::Follower {
        handover: Some(Epoch(7)),
    };
    let found = [Role::Primary, Role::Source, FOLLOWER, handover].map(|role| {
        let cluster = &render(&database(&json!({})), role)[0]["spec"];
        let from = &cluster["externalClusters"][0]["connectionParameters"]["target_session_attrs"];
        format!("{} {from}", cluster["replica"]["enabled"])
    });
    assert_eq!(
        found,
        [
            r#"false "primary""#,
            r#"true "primary""#,
            r#"true "primary""#,
            r#"true "any""#
        ]
    );
}

#[test]
fn fields_of_the_wrong_type_cause_no_panic() {
    for wrong in [json!(7), json!([]), json!("text")] {
        let fields = [
            "managed",
            "postgresql",
            "monitoring",
            "externalClusters",
            "bootstrap",
            "probes",
        ];
        let fields: serde_json::Map<_, _> = fields
            .into_iter()
            .map(|it| (it.to_owned(), wrong.clone()))
            .collect();
        for spec in [database(&wrong), database(&fields.into())] {
            assert_eq!(
                render(&spec, FOLLOWER)[0]["spec"]["replica"]["enabled"],
                true
            );
        }
    }
}

#[test]
fn metrics_are_read_by_their_exact_names() {
    let metrics = "# HELP hanse_copy_age_seconds Age\nhanse_copy_age_seconds_total 9\nhanse_copy_age_seconds 1.5\n\
                   hanse_copy_problem{message=\"the volume \\\"data\\\" is full\u{1b}\"} 1\n";
    let sample = DataDriver::Volumes.declaration().probe.read(metrics);
    assert_eq!(sample.age, Some(Duration::from_millis(1_500)));
    assert_eq!(sample.problem.unwrap(), "the volume \"data\" is full");

    let metrics = "cnpg_hanse_age -1\ncnpg_hanse_position 1.17440512e+08\ncnpg_hanse_writable 0\n";
    let sample = DataDriver::CloudNativePG.declaration().probe.read(metrics);
    assert_eq!(
        (sample.age, sample.position, sample.is_writable),
        (None, 117_440_512, Some(false))
    );
}

#[test]
fn a_database_that_has_had_data_is_never_initialized_again() {
    let expects_data = Orders {
        expects_data: true,
        ..Orders::default()
    };
    let spec = database(&json!({"bootstrap": {"initdb": {"database": "app"}}}));
    assert_eq!(
        render_under(&spec, Role::Primary, &expects_data)[0]["spec"]["bootstrap"],
        json!({"pg_basebackup": {"source": "hanse-first-copy", "database": "app"}})
    );
}

#[test]
fn ready_pods_keep_their_guard_or_its_absence_through_an_upgrade() {
    let wanted = render(&files(), Role::Primary).remove(0);
    let running = |mut object: Value| {
        object["status"] = json!({"readyReplicas": 1});
        with_running_guard(&wanted, &object).map(|kept| kept["spec"]["template"].clone())
    };
    assert_eq!(running(wanted.clone()), None);
    let mut older = wanted.clone();
    older["spec"]["template"]["spec"]["initContainers"][0]["image"] = json!("hanse:0");
    assert_eq!(
        running(older.clone()).as_ref(),
        Some(&older["spec"]["template"])
    );

    let mut released = Value::from(files().manifests[0].object());
    let id = "acme/shop/web"
        .parse::<crate::id::WorkloadKey>()
        .unwrap()
        .id();
    released["spec"]["template"]["spec"]["affinity"] =
        json!({"podAffinity": {mover::REQUIRED: [mover::beside(DATA_LABEL, &id)]}});
    assert_eq!(
        running(released.clone()).as_ref(),
        Some(&released["spec"]["template"])
    );
}

#[test]
fn the_mover_leaves_only_while_no_pod_of_the_application_has_a_node() {
    let mover = json!({"metadata": {"labels": {DATA_LABEL: "id"}}});
    let pending = json!({"status": {"conditions": [{"reason": "Unschedulable"}]}});
    let running = json!({"status": {"phase": "Running"}});
    assert!(waits_for_a_node(&[mover.clone(), pending.clone()]));
    assert!(!waits_for_a_node(&[mover.clone(), pending, running]));
    assert!(!waits_for_a_node(&[mover]));
}

#[test]
fn a_follower_past_the_fork_of_its_primarys_timeline_has_diverged() {
    let at = |timeline, position| CopyReport {
        timeline,
        position,
        is_current: true,
        ..CopyReport::default()
    };
    let has_diverged = |copy: CopyReport| copy.has_diverged(Some(&at(2, 500)));
    assert_eq!(
        [at(1, 900), at(1, 500), at(2, 900)].map(has_diverged),
        [true, false, false]
    );
}
