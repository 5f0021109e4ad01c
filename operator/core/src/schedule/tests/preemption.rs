//! Preemption: less important workloads give up their room to a workload that fits nowhere.

use super::{capacity::web, *};

const DB: &str = "acme/shop/db";
const BATCH: &str = "acme/shop/batch";

impl Federation {
    /// Replicas of so many cores each.
    fn put_ranked(&mut self, name: &str, (replicas, cores): (u32, u8), priority: i32) {
        let mut placement = PlacementRules::new(Mode::Divided);
        placement.replicas = Some(replicas);
        self.put_named(name, vec![web(cores)], placement);
        self.respecify(name, |spec| spec.priority = priority);
    }

    pub(super) fn respecify(&mut self, name: &str, change: impl FnOnce(&mut WorkloadSpec)) {
        let key: WorkloadKey = name.parse().unwrap();
        let row = self.state.workloads.get_mut(&key).unwrap();
        change(Arc::make_mut(&mut row.spec));
    }

    /// Everywhere it runs, with how much.
    fn hosts_of(&self, name: &str) -> String {
        let key = name.parse().unwrap();
        let rows = self.state.placements.of(&key);
        let rows = rows.map(|(member, row)| format!("{member} {}", row.share.total()));
        rows.collect::<Vec<_>>().join(", ")
    }
}

/// Two members that are full of a batch workload and of the web, which is more important.
fn full() -> Federation {
    let mut federation = Federation::with_room(&[("acme-1", 4), ("acme-2", 4)]);
    for name in ["acme-1", "acme-2"] {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    federation.put_ranked(BATCH, (4, 1), -10);
    federation.put_ranked(WEB, (4, 1), 0);
    federation.step();
    for name in ["acme-1", "acme-2"] {
        federation.report(name, 0, true);
    }
    federation
}

#[test]
fn the_least_important_workload_that_may_be_preempted_makes_as_much_room_as_is_needed() {
    let mut federation = full();
    for name in [BATCH, WEB] {
        federation.respecify(name, |spec| spec.preemptible = true);
    }
    federation.put_ranked(DB, (3, 1), 10);
    assert_eq!(
        federation.step(),
        "acme-1 - (it made room for acme/shop/db); acme-2 1 (it made room for acme/shop/db); acme-1 2 (placed for the first time); \
         acme-2 1 (placed for the first time)"
    );
    assert_eq!(federation.hosts_of(WEB), "acme-1 2, acme-2 2");
    // The members have not reported yet, and then have no room either.
    for covers in [false, true] {
        assert_eq!(federation.step(), "");
        federation.report("acme-1", 0, covers);
    }
    let (unplaced, _) = found(&federation.planner)[&BATCH.parse().unwrap()].clone();
    assert_eq!(
        unplaced.unwrap(),
        "3 of 4 replicas have room nowhere; each asks for cpu 1"
    );
}

/// Single replicas of a batch workload fill one member, and others have room.
fn partly_full(rooms: &[(&str, u32)], batch: u32) -> Federation {
    let mut federation = Federation::with_room(rooms);
    for (name, _) in rooms {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    federation.put_ranked(BATCH, (batch, 1), -10);
    federation.respecify(BATCH, |spec| spec.preemptible = true);
    federation.step();
    federation
}

#[test]
fn what_is_free_is_used_before_others_make_room() {
    let mut federation = partly_full(&[("acme-1", 4), ("acme-2", 0)], 4);
    federation.report("acme-1", 0, true);
    federation.report("acme-2", 3, true);
    federation.put_ranked(DB, (4, 1), 10);
    federation.step();
    assert_eq!(federation.hosts_of(BATCH), "acme-1 3");
    assert_eq!(federation.hosts_of(DB), "acme-1 1, acme-2 3");
    assert_eq!(federation.step(), "");
}

#[test]
fn the_least_important_goes_first_wherever_it_runs() {
    for (asked, web, batch) in [(1, "acme-1 2", "acme-2 1"), (3, "acme-1 1", "")] {
        let mut federation = partly_full(&[("acme-1", 0), ("acme-2", 2)], 2);
        federation.report("acme-2", 0, true);
        federation.report("acme-1", 2, true);
        federation.put_ranked(WEB, (2, 1), 0);
        federation.respecify(WEB, |spec| spec.preemptible = true);
        federation.step();
        federation.report("acme-1", 0, true);
        federation.put_ranked(DB, (asked, 1), 10);
        federation.step();
        assert_eq!(federation.hosts_of(WEB), web, "{asked}");
        assert_eq!(federation.hosts_of(BATCH), batch, "{asked}");
    }
}

#[test]
fn nobody_makes_room_for_replicas_in_addition() {
    let mut federation = Federation::with_room(&[("acme-1", 0), ("acme-2", 2)]);
    for name in ["acme-1", "acme-2"] {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    federation.put_ranked(DB, (2, 1), 10);
    federation.step();
    federation.report("acme-2", 0, true);
    federation.report("acme-1", 3, true);
    federation.put_ranked(BATCH, (3, 1), -10);
    federation.respecify(BATCH, |spec| spec.preemptible = true);
    federation.step();
    federation.report("acme-1", 0, true);
    federation.silent.insert("acme-2".parse().unwrap());
    federation.put_ranked(DB, (3, 1), 10);
    federation.step();
    assert_eq!(federation.hosts_of(BATCH), "acme-1 2");
    assert_eq!(federation.hosts_of(DB), "acme-1 1, acme-2 2");
}

#[test]
fn a_pod_makes_room_for_one_however_large_it_is() {
    let mut federation = Federation::with_room(&[("acme-1", 4), ("acme-2", 4)]);
    for name in ["acme-1", "acme-2"] {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    federation.put_ranked(BATCH, (4, 2), -10);
    federation.respecify(BATCH, |spec| spec.preemptible = true);
    federation.step();
    for name in ["acme-1", "acme-2"] {
        federation.report(name, 0, true);
    }
    federation.schedule("acme-2", Scheduling::Cordoned);
    federation.put_ranked(DB, (2, 1), 10);
    federation.step();
    assert_eq!(federation.hosts_of(BATCH), "acme-2 2");
    assert_eq!(federation.hosts_of(DB), "acme-1 2");
}

#[test]
fn members_make_room_evenly() {
    let mut federation = full();
    federation.respecify(BATCH, |spec| spec.preemptible = true);
    federation.put_ranked(DB, (2, 1), 10);
    federation.step();
    assert_eq!(federation.hosts_of(BATCH), "acme-1 1, acme-2 1");
    assert_eq!(federation.hosts_of(DB), "acme-1 1, acme-2 1");
}

#[test]
fn what_does_not_allow_it_is_as_important_or_too_small_keeps_all_it_has() {
    let mut federation = full();
    federation.put_ranked(DB, (1, 1), 10);
    assert_eq!(federation.step(), "");
    for name in [BATCH, WEB] {
        federation.respecify(name, |spec| spec.preemptible = true);
    }
    federation.put_ranked(DB, (1, 2), 10);
    assert_eq!(federation.step(), "");
    federation.put_ranked(DB, (1, 1), -10);
    assert_eq!(federation.step(), "");
    federation.put_ranked("beta/shop/db", (1, 1), 10);
    assert_eq!(federation.step(), "");
}

#[test]
fn what_was_lost_takes_the_place_of_the_less_important_and_gives_it_back_elsewhere() {
    let mut federation = full();
    federation.respecify(BATCH, |spec| spec.preemptible = true);
    federation.lose("acme-1").step();
    assert_eq!(federation.hosts_of(WEB), "acme-2 4");
    assert_eq!(federation.hosts_of(BATCH), "acme-1 2");
    let epoch = Epoch(99);
    federation.change("acme-1", |row| row.lease = Lease::Held { epoch });
    federation.report("acme-1", 2, true);
    federation.step();
    assert_eq!(federation.hosts_of(WEB), "acme-2 4");
    assert_eq!(federation.hosts_of(BATCH), "acme-1 4");
}

#[test]
fn a_lost_single_takes_the_place_of_the_less_important_once_its_copy_has_stopped() {
    let mut federation = Federation::with_room(&[("acme-1", 1), ("acme-2", 1)]);
    for name in ["acme-1", "acme-2"] {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    federation.put_named(DB, vec![web(1)], PlacementRules::new(Mode::Single));
    federation.respecify(DB, |spec| spec.priority = 10);
    federation.step();
    assert_eq!(federation.hosts_of(DB), "acme-1 1");
    federation.put_ranked(BATCH, (1, 1), -10);
    federation.respecify(BATCH, |spec| spec.preemptible = true);
    federation.step();
    assert_eq!(federation.hosts_of(BATCH), "acme-2 1");
    federation.report("acme-1", 0, true);
    federation.report("acme-2", 0, true);
    federation.lose("acme-1").step();
    assert_eq!(federation.hosts_of(DB), "");
    assert_eq!(federation.hosts_of(BATCH), "acme-2 1");
    federation.state.removals = PerHost::default();
    federation.step();
    assert_eq!(federation.hosts_of(DB), "acme-2 1");
    assert_eq!(federation.hosts_of(BATCH), "");
}

#[test]
fn what_cannot_be_divided_goes_as_a_whole_and_runs_again_where_there_is_room() {
    for mode in [Mode::Single, Mode::Divided] {
        let mut federation = Federation::with_room(&[("acme-1", 2), ("acme-2", 0)]);
        for name in ["acme-1", "acme-2"] {
            federation.change(name, |row| row.level = Level::NEWEST);
        }
        let kind = if mode == Mode::Single {
            "Deployment"
        } else {
            "StatefulSet"
        };
        let mut objects = vec![web(1), web(1)];
        for (object, name) in objects.iter_mut().zip(["one", "two"]) {
            object["kind"] = json!(kind);
            object["metadata"]["name"] = json!(name);
        }
        federation.put_named(BATCH, objects, PlacementRules::new(mode));
        federation.respecify(BATCH, |spec| {
            spec.priority = -10;
            spec.preemptible = true;
        });
        federation.step();
        assert_eq!(federation.hosts_of(BATCH), "acme-1 2", "{mode:?}");
        federation.report("acme-1", 0, true);
        federation.put_ranked(DB, (1, 1), 10);
        federation.step();
        assert_eq!(federation.hosts_of(BATCH), "", "{mode:?}");
        assert_eq!(federation.hosts_of(DB), "acme-1 1");
        assert_eq!(federation.step(), "");
        federation.report("acme-2", 2, true);
        federation.state.removals = PerHost::default();
        federation.step();
        assert_eq!(federation.hosts_of(BATCH), "acme-2 2", "{mode:?}");
    }
}
