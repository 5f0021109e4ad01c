//! The settings and the commands that the conditions advise.

use serde_json::{Value, json};

use super::*;
use crate::observe::spec_of;

fn claim(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}})
}

fn single(manifests: &[Value], data: &Value) -> Value {
    json!({"manifests": manifests, "placement": {"mode": "Single"}, "data": data})
}

/// The workload that a user has `written`, with its primary in `a` and a follower in `b`. Each has
/// its report in `copies`.
fn running(written: &Value, copies: &[Value; 2]) -> OwnedWorkload {
    let mut owned = workload(
        &[("a", 1, true, READY), ("b", 1, true, READY)],
        Diagnosis::default(),
    );
    let namespace = "shop".parse().unwrap();
    let spec = spec_of(
        &serde_json::from_value(written.clone()).unwrap(),
        &namespace,
    );
    owned.spec = Arc::new(spec.map_err(|error| format!("{written}: {error}")).unwrap());
    owned.lineage = serde_json::from_value(json!({"source": "a", "epoch": 9})).unwrap();
    for ((name, host), copy) in owned.hosts.iter_mut().zip(copies) {
        host.standby = name.as_str() == "b";
        host.report.as_mut().unwrap().copy = serde_json::from_value(copy.clone()).unwrap();
    }
    owned
}

fn host<'a>(owned: &'a mut OwnedWorkload, name: &str) -> &'a mut HostStanding {
    owned
        .hosts
        .get_mut(&name.parse::<MemberName>().unwrap())
        .unwrap()
}

/// The texts between backticks in all conditions.
fn quoted(owned: &OwnedWorkload) -> BTreeSet<String> {
    let conditions = status_of(owned, None, true).conditions;
    let parts = conditions
        .iter()
        .flat_map(|condition| condition.message.split('`').skip(1).step_by(2));
    parts.map(str::to_owned).collect()
}

#[test]
fn a_workload_accepts_each_setting_that_its_conditions_advise() {
    let database = [
        json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": "orders", "annotations": {"hanse.dev/scale": "None"}}}),
    ];
    let (one, two) = ([claim("files")], [claim("files"), claim("tables")]);
    let volumes = |manifests: &[Value], consistency: &str| {
        single(
            manifests,
            &json!({"driver": "Volumes", "consistency": consistency}),
        )
    };
    let federated = |mut written: Value| {
        written["source"] = json!({"member": "a"});
        written
    };
    let current = [Value::Null, json!({"asOfMs": 1, "isCurrent": true})];
    let busy = [
        Value::Null,
        json!({"isBusy": true, "problem": "the copy lacks a file"}),
    ];
    let waiting = [json!({"commitsWait": true}), current[1].clone()];
    let snapshots = "data.consistency: Snapshot, failover.fencing: Sidecar";
    for (mut written, copies, expected) in [
        (volumes(&two, "Live"), &current, "data.consistency: Paused"),
        (volumes(&two, "Live"), &busy, "data.consistency: Paused"),
        (volumes(&one, "Snapshot"), &busy, "data.consistency: Paused"),
        (volumes(&one, "Paused"), &busy, snapshots),
        (volumes(&two, "Paused"), &busy, snapshots),
        (federated(volumes(&one, "Live")), &busy, ""),
        (federated(volumes(&one, "Snapshot")), &busy, ""),
        (federated(volumes(&two, "Live")), &busy, ""),
        (federated(volumes(&two, "Live")), &current, ""),
        (
            json!({"manifests": two}),
            &current,
            "data.driver: Volumes, placement.mode: Single",
        ),
        (
            json!({"manifests": database}),
            &current,
            "data.driver: CloudNativePG, placement.mode: Single",
        ),
        (
            single(
                &database,
                &json!({"driver": "CloudNativePG", "commit": "Quorum"}),
            ),
            &waiting,
            "data.commit: Local",
        ),
    ] {
        let advised: Vec<_> = quoted(&running(&written, copies))
            .into_iter()
            .filter(|text| text.contains(": "))
            .collect();
        assert_eq!(advised.join(", "), expected, "{written}");
        for (path, value) in advised
            .iter()
            .filter_map(|setting| setting.split_once(": "))
        {
            *path
                .split('.')
                .fold(&mut written, |parent, field| &mut parent[field]) = json!(value);
        }
        let changed = running(&written, &current);
        assert_eq!(changed.spec.check_draft(&"shop".parse().unwrap()), Ok(()));
        assert_eq!(
            condition(&status_of(&changed, None, true), PROTECTED).reason,
            "CopyCurrent"
        );
    }
}

#[test]
fn a_successor_that_never_starts_is_stalled_with_a_command_that_keeps_the_good_copy() {
    let older = [60, 120].map(|second| json!({"asOf": second, "files": 9, "reason": "Schedule"}));
    let written = single(&[claim("files")], &json!({"driver": "Volumes"}));
    let mut owned = running(
        &written,
        &[json!({"neverStarted": true, "older": older}), Value::Null],
    );
    let former: MemberName = "b".parse().unwrap();
    owned
        .lineage
        .as_mut()
        .unwrap()
        .diverged
        .insert(former.clone());
    let successor = host(&mut owned, "a");
    successor.reason = Some(Reason::DataLost {
        member: former,
        after_ms: Some(121_000),
    });
    successor.report.as_mut().unwrap().phase = PlacementPhase::Applied;
    assert_eq!(
        quoted(&owned),
        ["kubectl hanse promote shop/web b".to_owned()].into()
    );
    let mut between_crashes = owned.clone();
    let report = host(&mut between_crashes, "a").report.as_mut().unwrap();
    report.phase = PlacementPhase::Ready;
    report.copy.as_mut().unwrap().is_unproven = true;
    assert_eq!(quoted(&between_crashes), quoted(&owned));
    host(&mut owned, "b").lease_held = false;
    assert_eq!(
        condition_text(&status_of(&owned, None, true), "Stalled"),
        "True SuccessorNotReady: it does not become ready in a: `kubectl hanse rewind shop/web --to 1970-01-01T00:01:00Z` starts an older copy, without any later write; "
    );
}

#[test]
fn a_follower_whose_claim_is_deleted_protects_nothing_although_its_last_copy_is_recent() {
    let written = single(&[claim("files")], &json!({"driver": "Volumes"}));
    let copy = json!({"asOfMs": 1_000, "isCurrent": true});
    let mut owned = running(&written, &[json!({}), copy]);
    let protected = |owned: &_| condition_text(&status_of(owned, None, true), "Protected");
    assert!(protected(&owned).starts_with("True CopyCurrent"));
    let report = host(&mut owned, "b").report.as_mut().unwrap();
    report.phase = PlacementPhase::Applied;
    report.causes = [hanse_core::cause::Cause::LostData].into();
    report.message = "its claim was deleted".to_owned();
    assert_eq!(
        protected(&owned),
        "False CopyFailing: b: its claim was deleted"
    );
}

/// A release that runs in `a`, although Helm has begun an upgrade in its source `b`, which reports
/// this copy.
fn interrupted(copy: Value) -> OwnedWorkload {
    let mut written = single(&[claim("files")], &json!({"driver": "Volumes"}));
    written["source"] = json!({"member": "b", "helmRelease": "web"});
    let mut owned = running(&written, &[json!({}), copy]);
    let upgrade = json!({"member": "b", "revision": 2, "since": 60});
    owned.records = serde_json::from_value(json!({"upgrade": upgrade})).unwrap();
    owned
}

#[test]
fn an_interrupted_upgrade_offers_a_take_over_only_in_a_cluster_of_the_owner() {
    let offers_take_over = |owner_of_primary| {
        let slice = slice(owner_of_primary, "a", 20);
        let status = status_in(slice, &interrupted(Value::Null), None, true);
        condition_text(&status, "Protected").contains("--take-over` in a")
    };
    assert!(offers_take_over("acme"));
    assert!(!offers_take_over("north"));
}

#[test]
fn an_interrupted_upgrade_offers_the_promotion_of_its_source_only_with_a_current_copy_there() {
    let offers_promotion = |copy: Value| {
        let owned = interrupted(copy);
        let protected = condition_text(&status_of(&owned, None, true), "Protected");
        assert!(protected.starts_with("False UpgradeInterrupted"));
        quoted(&owned).contains("kubectl hanse promote shop/web b")
    };
    assert!(offers_promotion(
        json!({"asOfMs": 1_000, "isCurrent": true})
    ));
    assert!(!offers_promotion(Value::Null));
}
