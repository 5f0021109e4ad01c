//! The rules of level 3 about workloads, and that level 2 decides as it did.

use super::*;
use crate::workload::RUN_ON_ANNOTATION;

fn of(manifests: Vec<serde_json::Value>, mode: Mode) -> WorkloadSpec {
    WorkloadSpec::new(
        manifests,
        PlacementRules::new(mode),
        &"shop".parse().unwrap(),
    )
    .unwrap()
}

fn at(level: Level) -> Ledger {
    let mut ledger = Ledger::of(2);
    ledger.state.level = level;
    ledger
}

fn create(key: &str, spec: WorkloadSpec) -> Command {
    Command::PutWorkload {
        key: workload(key),
        base: Generation(0),
        spec,
    }
}

#[test]
fn a_custom_kind_under_k8s_io_needs_a_stop_from_its_author_and_not_from_an_old_log() {
    let single = |group: &str| {
        of(
            vec![
                json!({"apiVersion": format!("{group}/v1"), "kind": "Run", "metadata": {"name": "a"}}),
            ],
            Mode::Single,
        )
    };
    assert!(
        single("runs.k8s.io")
            .check_as_author()
            .unwrap_err()
            .to_string()
            .contains("hanse.dev/stop")
    );
    assert_eq!(
        single("gateway.networking.k8s.io").check_as_author(),
        Ok(())
    );
    at(Level(2)).put(single("runs.k8s.io"));
}

#[test]
fn long_names_and_many_manifests_need_level_3() {
    let maps = (0..65).map(|it| json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("m{it}")}}));
    let mut many = of(maps.collect(), Mode::Divided);
    assert!(
        at(Level(2))
            .refused(1, &create(WEB, many.clone()))
            .ends_with("1 to 64 items, not 65")
    );
    many.choose_edition(None, Level(2));
    assert_eq!(many.level(), Level(3));
    at(Level(3)).put(many);
    assert_eq!(
        create(
            &format!("acme/shop/{}", "a".repeat(64)),
            spec(Mode::Divided, 1)
        )
        .level(),
        Level(3)
    );
}

#[test]
fn a_companion_goes_with_its_main_workload_only_if_both_name_each_other() {
    let tied = |bundle| WorkloadSpec {
        bundle: serde_json::from_value(bundle).unwrap(),
        ..spec(Mode::Divided, 1)
    };
    let listing = |names: &[&str]| {
        let companions: Vec<_> = names
            .iter()
            .map(|name| json!({"workload": {"name": name, "namespace": "system"}}))
            .collect();
        tied(json!({"revision": "1", "companions": companions}))
    };
    let names = |ledger: &Ledger| {
        ledger
            .state
            .workloads
            .keys()
            .map(|key| key.name.to_string())
            .collect::<Vec<_>>()
    };
    let mut ledger = at(Level(3));
    for key in ["acme/system/a", "acme/system/b"] {
        accepted(ledger.ask(
            1,
            &create(
                key,
                tied(json!({"revision": "1", "main": {"name": "web", "namespace": "shop"}})),
            ),
        ));
    }
    accepted(ledger.ask(1, &create("acme/system/foreign", spec(Mode::Divided, 1))));
    ledger.put(listing(&["a", "b", "foreign"]));
    ledger.put(listing(&["b", "foreign"]));
    assert_eq!(names(&ledger), ["web", "b", "foreign"]);
    accepted(ledger.ask(1, &remove(WEB)));
    assert_eq!(names(&ledger), ["foreign"]);
}

#[test]
fn a_hook_runs_only_on_its_occasion() {
    let release = |version: u32| {
        let hook = |on: &str| json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": on, "annotations": {RUN_ON_ANNOTATION: on}}, "spec": {"v": version}});
        let mut spec = of(vec![hook("Install"), hook("Upgrade")], Mode::Divided);
        spec.choose_edition(None, Level(3));
        spec
    };
    let skipped = |ledger: &Ledger| {
        ledger.state.workloads[&workload(WEB)]
            .completed
            .keys()
            .map(|id| id.name.clone())
            .collect::<Vec<_>>()
    };
    let mut ledger = at(Level(3));
    ledger.put(release(1));
    assert_eq!(skipped(&ledger), ["Upgrade"]);
    // The host reports it only after the workload has left.
    ledger.place(&["one"]);
    ledger.take_away(&["one"]);
    let installed = &release(1).manifests[0];
    accepted(ledger.ask(
        1,
        &Command::Complete {
            workload: workload(WEB),
            objects: [(installed.id(), installed.digest())].into(),
        },
    ));
    ledger.put(release(2));
    assert_eq!(skipped(&ledger), ["Install"]);
}
