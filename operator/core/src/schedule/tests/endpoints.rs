//! Replicas run beside the Services that they need.

use super::*;
use crate::workload::ENDPOINTS_ANNOTATION;

fn three() -> Federation {
    let names = ["acme-1", "acme-2", "acme-3"];
    let mut federation = Federation::of(&names);
    for name in names {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    federation
}

impl Federation {
    /// Objects `t0`, `t1`, … of these kinds and counts, each behind a Service, as written at
    /// `level`.
    fn put_tiers(&mut self, tiers: &[(&str, u32)], endpoints: &str, level: Level) {
        let mut manifests = Vec::new();
        for (index, (kind, replicas)) in tiers.iter().enumerate() {
            let name = format!("t{index}");
            let template = json!({"metadata": {"labels": {"app": name}}});
            manifests.push(json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": {"replicas": replicas, "template": template}}));
            let metadata = json!({"name": name, "annotations": {ENDPOINTS_ANNOTATION: endpoints}});
            manifests.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"selector": {"app": name}}}));
        }
        self.put_objects(manifests, PlacementRules::new(Mode::Divided));
        let row = self
            .state
            .workloads
            .get_mut(&WEB.parse::<WorkloadKey>().unwrap())
            .unwrap();
        Arc::make_mut(&mut row.spec).choose_edition(None, level);
    }

    /// Plans once, and returns the counts of each host.
    fn tiers(&mut self) -> Vec<Vec<u32>> {
        self.step();
        assert_eq!(self.step(), "");
        let rows = self.state.placements.rows(&WEB.parse().unwrap());
        rows.values()
            .map(|row| row.share.iter().map(|(_, count)| count).collect())
            .collect()
    }

    fn missing_endpoint(&self) -> Option<String> {
        self.fresh()
            .1
            .found(&WEB.parse().unwrap())
            .unwrap()
            .0
            .missing_endpoint
            .clone()
    }
}

const WEB_AND_CACHE: [(&str, u32); 2] = [("Deployment", 3), ("Deployment", 1)];

#[test]
fn an_older_workload_is_reported_and_gathers_with_its_next_edit() {
    let mut federation = three();
    federation.put_tiers(&WEB_AND_CACHE, "Local", Level(2));
    assert_eq!(federation.tiers(), [[1, 1], [1, 0], [1, 0]]);
    assert_eq!(
        federation.missing_endpoint().unwrap(),
        "Service 't1' has no endpoint in acme-2, where other replicas run"
    );
    let stored = federation
        .state
        .workloads
        .get(&WEB.parse::<WorkloadKey>().unwrap())
        .unwrap()
        .spec
        .clone();
    let mut unedited = (*stored).clone();
    unedited.choose_edition(Some(&stored), Level::NEWEST);
    assert_eq!(unedited, *stored);
    federation.put_tiers(&WEB_AND_CACHE, "Local", Level::NEWEST);
    assert_eq!(federation.tiers(), [[3, 1]]);
    assert_eq!(federation.missing_endpoint(), None);
}

#[test]
fn a_mesh_lets_replicas_be_divided() {
    let mut federation = three();
    federation.put_tiers(&WEB_AND_CACHE, "Anywhere", Level::NEWEST);
    assert_eq!(federation.tiers(), [[1, 1], [1, 0], [1, 0]]);
    assert_eq!(federation.missing_endpoint(), None);
}

#[test]
fn every_host_has_every_tier_through_edits_silence_and_loss() {
    let counts: Vec<_> = (1..=4)
        .flat_map(|web| (1..=4).map(move |db| [web, db]))
        .collect();
    for kind in ["Deployment", "StatefulSet"] {
        for (first, second) in counts
            .iter()
            .flat_map(|first| counts.iter().map(move |second| (first, second)))
        {
            let mut federation = three();
            let check = |hosts: Vec<Vec<u32>>, wanted: &[u32; 2]| {
                assert!(
                    !hosts.concat().contains(&0),
                    "{kind} {first:?} {second:?}: {hosts:?}"
                );
                assert_eq!(
                    [0, 1].map(|tier| hosts.iter().map(|it| it[tier]).sum::<u32>()),
                    *wanted
                );
            };
            for wanted in [first, second] {
                federation.put_tiers(
                    &[("Deployment", wanted[0]), (kind, wanted[1])],
                    "Local",
                    Level::NEWEST,
                );
                check(federation.tiers(), wanted);
            }
            federation.silent.insert("acme-1".parse().unwrap());
            federation.step();
            assert_eq!(federation.missing_endpoint(), None);
            federation.silent.clear();
            check(federation.lose("acme-1").tiers(), second);
        }
    }
}
