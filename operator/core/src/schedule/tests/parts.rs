//! Jobs that run in parts.

use super::*;
use crate::workload::{ManifestId, PARTS_ANNOTATION, ScaleTarget, Share, write_parts};

/// A Job in so many parts of one pod each, which asks for a core.
fn render(mut federation: Federation, parts: u32, more: Vec<serde_json::Value>) -> Federation {
    let members: Vec<_> = federation.state.members.keys().cloned().collect();
    for name in members {
        let job = "Job.batch/render".parse::<ManifestId>().unwrap().group_kind;
        federation.change(name.as_str(), |row| {
            grants(row)[0].kinds.insert(job);
            row.level = Level::PARTS;
        });
    }
    let pod = json!({"containers": [{"resources": {"requests": {"cpu": "1"}}}]});
    let mut manifests = vec![json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {"name": "render", "annotations": {PARTS_ANNOTATION: parts.to_string()}},
        "spec": {"parallelism": parts, "completions": parts, "template": {"spec": pod}},
    })];
    manifests.extend(more);
    write_parts(&mut manifests).unwrap();
    federation.put_objects(manifests, PlacementRules::new(Mode::Divided));
    federation.step();
    federation
}

impl Federation {
    /// The parts that each member runs.
    fn parts_run(&self) -> String {
        let rows = self.state.placements.rows(&WEB.parse().unwrap());
        let parts = |share: &Share| {
            let runs = share.iter().filter(|(_, count)| *count > 0);
            let names = runs.filter_map(|(target, _)| match target {
                ScaleTarget::Task(id) => id.name.strip_prefix("render-"),
                _ => None,
            });
            names.collect::<Vec<_>>().join(" ")
        };
        let rows = rows
            .iter()
            .map(|(name, row)| format!("{name}: {}", parts(&row.share)));
        rows.collect::<Vec<_>>().join("; ")
    }
}

#[test]
fn the_parts_of_a_job_are_divided_and_only_those_of_a_lost_member_move() {
    let members = Federation::of(&["acme-1", "beta-1", "gamma-1"]);
    let mut federation = render(members, 5, Vec::new());
    assert_eq!(
        federation.parts_run(),
        "acme-1: 0 1; beta-1: 2 3; gamma-1: 4"
    );
    assert_eq!(federation.step(), "");
    federation.lose("acme-1").step();
    assert_eq!(federation.parts_run(), "beta-1: 0 2 3; gamma-1: 1 4");
    // A member that comes back gets no part, because every part has already begun elsewhere.
    federation.change("acme-1", |row| row.lease = Lease::Held { epoch: Epoch(99) });
    assert_eq!(federation.step(), "");
}

#[test]
fn a_member_gets_the_parts_that_it_has_room_for_and_the_others_wait() {
    let members = Federation::with_room(&[("acme-1", 1), ("beta-1", 2)]);
    let federation = render(members, 4, Vec::new());
    assert_eq!(federation.parts_run(), "acme-1: 0; beta-1: 1 2");
}

#[test]
fn parts_beside_replicas_are_divided_like_these() {
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 2}});
    let federation = render(Federation::of(&["acme-1", "beta-1"]), 4, vec![web]);
    assert_eq!(federation.parts_run(), "acme-1: 0 1; beta-1: 2 3");
}
