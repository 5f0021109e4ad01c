//! Workloads leave a member that its owner drains.

use super::{capacity::web, *};
use crate::schedule::drain as progress;

fn six_on_three() -> Federation {
    let mut federation =
        Federation::of(&["acme-1", "beta-1", "gamma-1"]).with(Mode::Divided, Some(6));
    federation.step();
    federation
}

impl Federation {
    fn drain(&mut self, name: &str) -> &mut Self {
        self.schedule(name, Scheduling::Drained)
    }

    fn ready(&mut self, names: &[&str]) -> &mut Self {
        for name in names {
            self.come(&WEB.parse().unwrap(), name, PlacementPhase::Ready);
        }
        self
    }

    /// The workloads that remain on a drained member, each with the reason, in words.
    fn left(&self, name: &str) -> String {
        let drain = progress(&self.state, self.soft(), &name.parse().unwrap()).unwrap();
        let left = drain.left.iter().map(|(key, why)| format!("{key} {why}"));
        left.collect::<Vec<_>>().join("; ")
    }
}

#[test]
fn a_drained_members_share_stays_until_the_others_are_ready_with_it() {
    let mut federation = six_on_three();
    federation.ready(&["acme-1", "beta-1", "gamma-1"]);
    let why = "beta-1 is drained";
    assert_eq!(
        federation.drain("beta-1").step(),
        format!("acme-1 3, 1 more ({why}); gamma-1 3, 1 more ({why})")
    );
    assert_eq!(federation.step(), "");
    assert_eq!(
        federation.left("beta-1"),
        "acme/shop/web waits for acme-1 to be ready with its part"
    );
    assert_eq!(federation.ready(&["acme-1"]).step(), "");
    assert_eq!(
        federation.left("beta-1"),
        "acme/shop/web waits for gamma-1 to be ready with its part"
    );
    assert_eq!(
        federation.ready(&["gamma-1"]).step(),
        format!("beta-1 - ({why}); acme-1 3 ({why}); gamma-1 3 ({why})")
    );
    assert_eq!(federation.left("beta-1"), "acme/shop/web stopping");
    assert_eq!(federation.step(), "");
}

#[test]
fn a_single_is_begun_and_drained_only_to_where_it_can_start() {
    let mut federation = Federation::of(&["acme-1", "acme-2"]);
    for name in ["acme-1", "acme-2"] {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    let name = "acme-1".parse().unwrap();
    federation.control_planes_down.insert(name);
    let mut federation = federation.with(Mode::Single, None);
    assert_eq!(federation.step(), "acme-2 1 (placed for the first time)");
    federation.drain("acme-2");
    assert_eq!(federation.step(), "");
    assert_eq!(
        federation.unplaced().as_deref(),
        Some("acme-1 has room for it, but its API server does not respond")
    );
    federation.control_planes_down.clear();
    assert_eq!(federation.step(), "acme-2 - (acme-2 is drained)");
}

#[test]
fn a_drain_that_is_given_up_takes_away_what_was_placed_in_addition() {
    let mut federation = six_on_three();
    federation.drain("beta-1").step();
    federation.schedule("beta-1", Scheduling::Enabled);
    let why = "beta-1 is no longer drained";
    assert_eq!(
        federation.step(),
        format!("acme-1 2 ({why}); gamma-1 2 ({why})")
    );
    assert_eq!(federation.step(), "");
}

#[test]
fn a_silent_member_covers_for_nobody_and_a_drained_one_that_is_lost_is_a_failover() {
    let mut federation = six_on_three();
    federation.drain("beta-1").step();
    federation.ready(&["acme-1", "gamma-1"]);
    federation.silent.insert("gamma-1".parse().unwrap());
    assert_eq!(
        federation.step(),
        "acme-1 6, 4 more (gamma-1 is silent); gamma-1 2 (gamma-1 is silent)"
    );
    federation.silent.clear();
    federation.lose("beta-1");
    let rows = federation.step();
    assert!(rows.contains("beta-1 - (beta-1 was lost)"), "{rows}");
    assert_eq!(federation.shares().values().sum::<u32>(), 6);
}

#[test]
fn what_waits_for_a_lost_member_does_not_hold_up_a_drain() {
    let mut federation = six_on_three();
    federation.respecify(WEB, |spec| spec.failover.after_seconds = Some(0));
    federation.lose("gamma-1");
    assert_eq!(federation.step(), "");
    let why = "beta-1 is drained";
    let covers = format!("acme-1 4, 2 more ({why})");
    assert_eq!(federation.drain("beta-1").step(), covers);
    let moves = format!("beta-1 - ({why}); acme-1 4 ({why})");
    assert_eq!(federation.ready(&["acme-1"]).step(), moves);
}

#[test]
fn what_a_lost_member_was_to_run_in_addition_runs_elsewhere_before_the_drained_one_stops() {
    let mut federation = six_on_three();
    federation.respecify(WEB, |spec| spec.failover.after_seconds = Some(0));
    federation.drain("beta-1").step();
    federation.ready(&["acme-1"]).lose("gamma-1");
    let why = "beta-1 is drained";
    assert_eq!(federation.step(), format!("acme-1 4, 2 more ({why})"));
    assert_eq!(federation.step(), "");
    let rows = federation.ready(&["acme-1"]).step();
    assert!(rows.starts_with(&format!("beta-1 - ({why})")), "{rows}");
}

#[test]
fn a_stateful_set_moves_whole_or_not_at_all() {
    let mut federation = Federation::with_room(&[("acme-1", 3), ("acme-2", 2)]);
    let mut database = web(1);
    database["kind"] = json!("StatefulSet");
    let mut placement = PlacementRules::new(Mode::Divided);
    placement.replicas = Some(3);
    federation.put_named(WEB, vec![database], placement);
    assert_eq!(federation.step(), "acme-1 3 (placed for the first time)");
    assert_eq!(federation.drain("acme-1").step(), "");
    federation.report("acme-2", 3, true);
    let why = "acme-1 is drained";
    let moves = format!("acme-1 - ({why}); acme-2 3 ({why})");
    assert_eq!(federation.step(), moves);
}

#[test]
fn a_stateful_set_does_not_begin_beside_itself_because_of_what_else_is_in_its_workload() {
    let mut federation = Federation::with_room(&[("acme-1", 9), ("acme-2", 5)]);
    let mut database = web(1);
    database["kind"] = json!("StatefulSet");
    database["metadata"]["name"] = json!("db");
    let mut servers = web(2);
    servers["spec"]["replicas"] = json!(4);
    federation.put_named(
        WEB,
        vec![servers, database],
        PlacementRules::new(Mode::Divided),
    );
    federation.step();
    let database = "StatefulSet.apps/db".parse().unwrap();
    let hosts = |federation: &Federation| {
        let rows = federation.state.placements.rows(&WEB.parse().unwrap());
        let runs = rows.iter().filter(|(_, row)| row.share.of(&database) > 0);
        runs.map(|(name, _)| name.to_string()).collect::<Vec<_>>()
    };
    let before = hosts(&federation);
    assert_eq!(before.len(), 1);
    federation.drain(&before[0]).step();
    assert_eq!(hosts(&federation), before);
}

#[test]
fn the_copy_of_a_drained_member_stays_until_another_is_ready() {
    let mut federation = Federation::of(&["acme-1", "beta-1"]).with(Mode::Duplicated, None);
    federation.step();
    assert_eq!(federation.drain("beta-1").step(), "");
    let waits = "acme/shop/web waits for another copy to be ready";
    assert_eq!(federation.left("beta-1"), waits);
    let leaves = "beta-1 - (beta-1 is drained)";
    assert_eq!(federation.ready(&["acme-1"]).step(), leaves);
    // Nobody else may have one.
    assert_eq!(federation.drain("acme-1").step(), "");
    let stays = "acme/shop/web stays: none of the 2 members may host it";
    assert_eq!(federation.left("acme-1"), stays);
}

#[test]
fn what_may_not_run_in_addition_leaves_at_once() {
    let mut federation = Federation::of(&["acme-1", "beta-1"]).with(Mode::Single, None);
    federation.step();
    assert_eq!(
        federation.drain("acme-1").step(),
        "acme-1 - (acme-1 is drained)"
    );
    assert_eq!(federation.step(), "");
    let host = "acme-1".parse().unwrap();
    federation.state.removals.remove_all_at(&host);
    assert_eq!(federation.step(), "beta-1 1 (placed for the first time)");
}

#[test]
fn nothing_new_comes_to_a_drained_member_and_what_nobody_else_may_host_stays() {
    for mode in [Mode::Divided, Mode::Duplicated, Mode::Single] {
        let mut federation = Federation::of(&["acme-1"]).with(mode, None);
        federation.step();
        assert_eq!(federation.drain("acme-1").step(), "", "{mode:?}");
        assert_eq!(
            federation.left("acme-1"),
            "acme/shop/web stays: the only member may not host it"
        );
    }
    let mut federation = Federation::of(&["acme-1"]);
    federation.drain("acme-1").put(Mode::Divided, None, |_| {});
    assert_eq!(federation.step(), "");
    let (unplaced, findings) = federation.found();
    assert_eq!(unplaced.unwrap(), "the only member may not host it");
    let named = findings.excluded.named();
    let (reason, words) = &named[&"acme-1".parse::<MemberName>().unwrap()];
    assert_eq!(
        format!("{reason}: {words}"),
        "Drained: its owner drains it: its workloads move to other members"
    );
}

#[test]
fn with_too_little_room_elsewhere_what_runs_stays_and_says_why() {
    let mut federation = Federation::of(&["acme-1", "beta-1"]);
    for name in ["acme-1", "beta-1"] {
        federation.report(name, 3, true);
    }
    let mut placement = PlacementRules::new(Mode::Divided);
    placement.replicas = Some(4);
    federation.put_objects(vec![web(1)], placement);
    federation.step();
    assert_eq!(
        federation.drain("beta-1").step(),
        "acme-1 3, 1 more (beta-1 is drained)"
    );
    assert_eq!(federation.ready(&["acme-1"]).step(), "");
    assert_eq!(
        federation.left("beta-1"),
        "acme/shop/web stays: 1 of 4 replicas have room nowhere; each asks for cpu 1"
    );
}

#[test]
fn a_drain_leaves_half_of_what_may_run_in_addition_to_silent_members() {
    let mut federation = Federation::of(&["acme-1", "beta-1"]);
    for number in 0..4 {
        let mut placement = PlacementRules::new(Mode::Divided);
        placement.replicas = Some(1_200);
        let web =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
        federation.put_named(&format!("acme/shop/w{number}"), vec![web], placement);
    }
    federation.step();
    let begun = |rows: &str| rows.matches("600 more").count();
    let rows = federation.drain("beta-1").step();
    assert_eq!(begun(&rows), 2, "{rows}");
    assert_eq!(federation.step(), "");
    assert_eq!(
        federation
            .left("beta-1")
            .matches("waits for its turn")
            .count(),
        2
    );
    // The first is ready, and what it used is free again.
    let first: WorkloadKey = "acme/shop/w0".parse().unwrap();
    federation.come(&first, "acme-1", PlacementPhase::Ready);
    let rows = federation.step();
    assert!(rows.starts_with("beta-1 - (beta-1 is drained)"), "{rows}");
    assert_eq!(begun(&federation.step()), 1);
}

/// Three run one each, two of them were silent for a while, and one of these is drained meanwhile.
#[test]
fn a_drained_member_waits_for_everybody_who_runs_something_in_addition() {
    let mut federation =
        Federation::of(&["acme-1", "acme-2", "beta-1", "gamma-1"]).with(Mode::Divided, Some(3));
    federation.step();
    for name in ["acme-2", "beta-1"] {
        federation.silent.insert(name.parse().unwrap());
    }
    federation.step();
    federation.ready(&["acme-1", "acme-2"]);
    federation.drain("beta-1").step();
    federation
        .silent
        .remove(&"acme-2".parse::<MemberName>().unwrap());
    federation.step();
    assert_eq!(federation.shares().get("beta-1"), Some(&1));
    federation.ready(&["acme-1", "acme-2", "gamma-1"]).step();
    assert_eq!(federation.shares().get("beta-1"), None);
}

proptest! {
    /// Members are drained, silent or lost in any order. While any member is left, the serving
    /// members, including the drained members, never run fewer replicas than requested. In the end,
    /// a drained member keeps no replica that could move.
    #[test]
    fn a_drain_never_takes_a_replica_that_is_not_ready_elsewhere(
        replicas in 1_u32..20,
        events in prop::collection::vec((0_usize..4, 0_u8..5), 0..24),
    ) {
        let names = ["acme-1", "acme-2", "beta-1", "gamma-1"];
        let key: WorkloadKey = WEB.parse().unwrap();
        let mut federation = Federation::of(&names).with(Mode::Divided, Some(replicas));
        federation.step();
        // The number of replicas that each member runs and has reported ready.
        let mut serving = federation.shares();
        for (member, event) in events {
            let name = names[member];
            match event {
                0 => drop(federation.drain(name)),
                1 => drop(federation.schedule(name, Scheduling::Enabled)),
                2 => drop(federation.silent.insert(name.parse().unwrap())),
                3 => drop(federation.silent.remove(&name.parse::<MemberName>().unwrap())),
                _ => {
                    federation.come(&key, name, PlacementPhase::Ready);
                    if let Some(share) = federation.shares().get(name) {
                        serving.insert(name.to_owned(), *share);
                    }
                }
            }
            federation.step();
            // A host runs at most what it has, and what it gets in addition only once it says so.
            let shares = federation.shares();
            serving.retain(|name, _| shares.contains_key(name));
            for (name, runs) in &mut serving {
                *runs = (*runs).min(shares[name]);
            }
            prop_assert!(
                serving.values().sum::<u32>() >= replicas,
                "{shares:?}, of which {serving:?} serve",
            );
        }
        federation.silent.clear();
        for _ in 0..3 {
            for name in names {
                federation.come(&key, name, PlacementPhase::Ready);
            }
            federation.step();
        }
        let drained = |name: &str| {
            let member = &federation.state.members[&name.parse::<MemberName>().unwrap()];
            member.attributes.scheduling == Scheduling::Drained
        };
        let shares = federation.shares();
        let left = shares.keys().filter(|name| drained(name)).count();
        let all_drained = names.iter().all(|name| drained(name));
        prop_assert_eq!(left == 0, !all_drained);
        prop_assert_eq!(shares.values().sum::<u32>(), replicas);
    }
}
