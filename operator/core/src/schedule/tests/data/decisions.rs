//! The owner's decisions, and the copies that no plan or command may destroy.

use super::*;
use crate::data::{DataDecision, Orders};

fn name(member: &str) -> MemberName {
    member.parse().unwrap()
}

impl Federation {
    /// The rejection in words, if there is one.
    pub(super) fn decide(&mut self, decision: DataDecision) -> Option<String> {
        self.index += 1;
        let decided = self.state.decide_data(self.index, &key(), decision);
        decided.err().map(|rejection| rejection.to_string())
    }

    fn promote(&mut self, member: &str, lag: Option<u64>) -> Option<String> {
        self.decide(DataDecision::Promote {
            epoch: self.loss_epoch(),
            member: Some(name(member)),
            after_ms: lag.map(|lag| NOW_MS - lag * 1_000),
        })
    }

    fn resync(&mut self, member: &str) -> Option<String> {
        let epoch = *self.state.prepared.get(&key(), &name(member)).unwrap();
        self.decide(DataDecision::Resync {
            epoch,
            member: name(member),
        })
    }

    /// Changes the report of a follower with a copy.
    pub(super) fn amend(&mut self, member: &str, change: impl FnOnce(&mut CopyReport)) {
        let mut report = self
            .reports
            .get(&key(), &name(member))
            .unwrap()
            .as_ref()
            .clone();
        change(report.copy.as_mut().unwrap());
        self.reports.insert(key(), name(member), report.into());
    }

    fn orders(&self, member: &str) -> Orders {
        self.state.orders(&key(), &name(member))
    }
}

#[test]
fn a_chosen_follower_takes_over_without_a_loss() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 1);
    federation.copy("acme-3", 4);
    let decision = DataDecision::HandOver {
        epoch: federation.loss_epoch(),
        member: name("acme-3"),
    };
    assert_eq!(federation.decide(decision), None);
    assert!(federation.step().starts_with("acme-1 - "));
    federation.in_ledger(State::suppose_removed);
    federation.copy("acme-2", 0);
    assert_eq!(federation.step(), "");
    federation.copy("acme-3", 0);
    assert!(federation.step().starts_with("acme-3 1 "));
    assert_eq!(
        federation.role("acme-1"),
        Some(Role::Follower { handover: None })
    );
}

#[test]
fn a_promoted_copy_replaces_a_living_primary_only_once_that_has_stopped() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 50);
    assert_eq!(federation.promote("acme-2", Some(50)), None);
    assert!(federation.step().starts_with("acme-1 - "));
    assert_eq!(
        (federation.step().as_str(), federation.role("acme-1")),
        ("", Some(Role::Diverged))
    );
    federation.in_ledger(State::suppose_removed);
    assert!(
        federation
            .step()
            .ends_with("writes after 2026-12-18T11:59:10Z may be lost)")
    );
    assert_eq!(federation.role("acme-1"), Some(Role::Diverged));
    assert!(federation.orders("acme-2").expects_data);
}

#[test]
fn a_consent_starts_no_other_copy_and_no_older_copy_than_it_names() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 40);
    federation.copy("acme-3", 3_600);
    federation
        .schedule("acme-2", Scheduling::Cordoned)
        .lose_and_fence("acme-1");
    federation.step();
    assert!(
        federation
            .unplaced()
            .unwrap()
            .contains("acme-2 has a newer copy but is cordoned")
    );
    for member in ["acme-2", "acme-3"] {
        assert_eq!(federation.promote(member, Some(40)), None);
        assert_eq!(federation.step(), "");
    }
    let stale = DataDecision::Promote {
        epoch: Epoch(1),
        member: None,
        after_ms: None,
    };
    assert!(
        federation
            .decide(stale)
            .unwrap()
            .contains("look at its status again")
    );
}

#[test]
fn a_consent_that_did_not_take_effect_costs_no_later_drain_a_write() {
    let mut federation = Federation::with_followers();
    assert_eq!(federation.promote("acme-2", Some(50)), None);
    assert_eq!(federation.step(), "");
    federation.state.time_ms += 3_600_000;
    federation.copy("acme-2", 4);
    federation.schedule("acme-1", Scheduling::Drained).step();
    assert_eq!(federation.role("acme-1"), Some(Role::Source));
}

#[test]
fn the_consent_to_start_empty_outlives_neither_a_resync_nor_a_deletion() {
    let mut federation = Federation::with_followers();
    assert_eq!(federation.promote("acme-1", None), None);
    assert!(!federation.orders("acme-1").expects_data);
    assert_eq!(federation.resync("acme-2"), None);
    assert!(federation.orders("acme-1").expects_data);

    assert_eq!(federation.promote("acme-1", None), None);
    federation.in_ledger(|state| {
        let index = state.next_index();
        state
            .remove_workload(index, &key(), Generation(0), true)
            .unwrap();
    });
    federation.edit_data(|_| {});
    assert!(federation.orders("acme-1").expects_data);
}

#[test]
fn no_copy_is_resynced_or_removed_while_the_primary_is_lost() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 31);
    federation.lose_and_fence("acme-1");
    assert!(
        federation
            .resync("acme-2")
            .unwrap()
            .contains("may have the last good copy")
    );
    let epoch = *federation
        .state
        .prepared
        .get(&key(), &name("acme-2"))
        .unwrap();
    federation.edit_data(|rules| rules.resync = [(name("acme-2"), epoch)].into());
    let row = federation.state.workloads.get_mut(&key()).unwrap();
    Arc::make_mut(&mut row.spec).placement.domicile = ["JP".into()].into();
    federation.step();
    assert_eq!(
        federation.state.prepared.get(&key(), &name("acme-2")),
        Some(&epoch)
    );
    assert_eq!(federation.orders("acme-2").discard, None);
}

#[test]
fn level_3_and_a_mover_of_its_release_delete_the_copy_for_a_resync() {
    for is_raised in [false, true] {
        let mut federation = Federation::with_followers();
        federation.change("acme-2", |row| row.level = Level::DATA);
        federation.state.level = if is_raised {
            Level::SAFE_DATA
        } else {
            Level::DATA
        };
        let epoch = *federation
            .state
            .prepared
            .get(&key(), &name("acme-2"))
            .unwrap();
        federation.edit_data(|rules| rules.resync = [(name("acme-2"), epoch)].into());
        let removal = federation.state.removals.get(&key(), &name("acme-2"));
        assert_eq!(removal.unwrap().keep, Keep::Nothing);
    }
}

#[test]
fn a_copy_on_an_earlier_timeline_outranks_none_on_a_later_timeline() {
    let mut federation = Federation::with_followers();
    for (member, timeline, position) in [("acme-2", 1, 900), ("acme-3", 2, 500)] {
        federation.copy(member, 5);
        federation.amend(member, |copy| {
            (copy.timeline, copy.position) = (timeline, position);
        });
    }
    federation.lose_and_fence("acme-1");
    federation.step();
    assert!(federation.step().starts_with("acme-3 1 "));
}

#[test]
fn a_database_is_handed_over_at_the_last_position_of_its_source_whatever_the_clocks_say() {
    let mut federation = with_database_at_the_last_position(None);
    assert_eq!(federation.step(), "acme-2 1 (acme-1 is drained)");
}

#[test]
fn a_database_with_volumes_also_waits_for_their_last_copy() {
    let mut federation = with_database_at_the_last_position(Some("5s"));
    assert_eq!(federation.step(), "");
    federation.copy("acme-2", 0);
    federation.amend("acme-2", |copy| copy.position = 100);
    assert_eq!(federation.step(), "acme-2 1 (acme-1 is drained)");
}

/// A handover in which the follower has just reached the source's position. With an `interval`, the
/// database has volumes beside it.
fn with_database_at_the_last_position(interval: Option<&str>) -> Federation {
    let mut federation = Federation::with_followers();
    let row = federation.state.workloads.get_mut(&key()).unwrap();
    let rules = Arc::make_mut(&mut row.spec).data.as_mut().unwrap();
    (rules.driver, rules.interval) = (DataDriver::CloudNativePG, interval.map(str::to_owned));
    federation.copy("acme-2", 4);
    federation.schedule("acme-1", Scheduling::Drained).step();
    federation.in_ledger(State::suppose_removed);
    federation.copy("acme-2", 0);
    federation.amend("acme-2", |copy| copy.position = 99);
    assert_eq!(federation.step(), "");
    federation.copy("acme-1", 0);
    federation.amend("acme-1", |copy| copy.position = 100);
    assert_eq!(federation.step(), "");
    federation.amend("acme-2", |copy| {
        (copy.position, copy.complete_for) = (100, None);
    });
    federation
}

#[test]
fn a_workload_that_is_created_again_starts_where_its_claims_were_kept() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-3", 2);
    federation.lose_and_fence("acme-1");
    federation.step();
    federation.step();
    federation.come_back("acme-1");
    federation.in_ledger(|state| {
        let index = state.next_index();
        state
            .remove_workload(index, &key(), Generation(0), true)
            .unwrap();
        state.suppose_removed();
    });
    federation.edit_data(|_| {});
    assert_eq!(federation.step(), "acme-3 1 (the workload changed)");
    assert!(federation.orders("acme-3").expects_data);

    // The owner has deleted these claims, and asks for a start from nothing.
    assert_eq!(federation.promote("acme-3", None), None);
    assert_eq!(
        federation.orders("acme-3").adopt,
        Some(Epoch(federation.index))
    );
}

#[test]
fn a_rewind_stops_the_primary_only_while_the_follower_reports_that_copy() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 1);
    let as_of = NOW_MS / 1_000 - 3_600;
    let rewind = |federation: &mut Federation, member| {
        federation.decide(DataDecision::Rewind {
            epoch: federation.loss_epoch(),
            member: name(member),
            as_of,
        })
    };
    federation.state.level = Level::SAFE_DATA;
    assert!(
        rewind(&mut federation, "acme-1")
            .unwrap()
            .contains("is no follower")
    );
    assert_eq!(rewind(&mut federation, "acme-2"), None);
    assert_eq!(federation.step(), "");
    let older = json!([{"asOf": as_of, "files": 3, "reason": "Schedule"}]);
    federation.amend("acme-2", |copy| {
        copy.older = serde_json::from_value(older).unwrap();
    });
    assert!(federation.step().starts_with("acme-1 - "));
    federation.in_ledger(State::suppose_removed);
    assert!(
        federation
            .step()
            .contains("writes after 2026-12-18T11:00:00Z may be lost")
    );
    let order = |federation: &Federation, member| {
        federation
            .state
            .orders(&key(), &name(member))
            .rewind
            .map(|order| order.as_of)
    };
    assert_eq!(
        [order(&federation, "acme-2"), order(&federation, "acme-3")],
        [Some(as_of), None]
    );
    assert_eq!(federation.promote("acme-2", None), None);
    assert_eq!(order(&federation, "acme-2"), None);
}

#[test]
fn a_surplus_follower_stays_while_it_has_the_files_that_a_rejoin_replaces() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 1);
    let epoch = *federation
        .state
        .prepared
        .get(&key(), &name("acme-3"))
        .unwrap();
    let member = name("acme-3");
    assert_eq!(
        federation.decide(DataDecision::Rejoin { epoch, member }),
        None
    );
    assert!(federation.state.orders(&key(), &name("acme-3")).saves);
    let mut spec = spec();
    spec.failover.standby = 1;
    federation.in_ledger(|state| state.suppose_put(name("acme-1"), &key(), &spec).unwrap());
    federation.come(&key(), "acme-1", PlacementPhase::Ready);
    assert_eq!(federation.step(), "");
    federation.copy("acme-3", 1);
    let older =
        serde_json::from_value(json!([{"asOf": 5, "files": 3, "reason": "Replaced"}])).unwrap();
    federation.amend("acme-3", |copy| copy.older = older);
    assert_eq!(federation.step(), "");

    assert_eq!(federation.resync("acme-3"), None);
    assert!(!federation.state.orders(&key(), &name("acme-3")).saves);
    assert!(federation.step().starts_with("acme-3 - "));
}

#[test]
fn a_primary_rewinds_from_its_own_store_once_its_pods_have_stopped() {
    let mut federation = Federation::with_followers();
    let (primary, as_of) = (name("acme-1"), NOW_MS / 1_000 - 3_600);
    let mut report = federation
        .reports
        .get(&key(), &primary)
        .unwrap()
        .as_ref()
        .clone();
    report.copy = serde_json::from_value(
        json!({"older": [{"asOf": as_of, "files": 3, "reason": "Schedule"}]}),
    )
    .unwrap();
    federation
        .reports
        .insert(key(), primary.clone(), report.into());
    let rewind = DataDecision::Rewind {
        epoch: federation.loss_epoch(),
        member: primary,
        as_of,
    };
    assert_eq!(federation.decide(rewind), None);
    assert!(federation.step().starts_with("acme-1 - "));
    assert_eq!(federation.role("acme-1"), Some(Role::Diverged));
    assert!(federation.is_between_hosts());
    federation.in_ledger(State::suppose_removed);
    assert!(federation.step().starts_with("acme-1 1 "));
    assert_eq!(
        federation.orders("acme-1").rewind.map(|order| order.as_of),
        Some(as_of)
    );
    assert!(federation.orders("acme-2").saves);
    assert_eq!(federation.step(), "");
}
