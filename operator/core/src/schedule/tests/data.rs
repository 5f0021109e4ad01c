//! `spec.data`: the primary moves only to a member that has its data.

mod decisions;
mod deferrals;
mod quorum;
mod takers;
mod tenures;

use super::*;
use crate::{
    data::{CopyReport, Role},
    gateway::Gateway,
    invariants,
    reason::Reason,
    state::Keep,
    workload::{DataDriver, DataRules, Share},
};

const MEMBERS: [&str; 3] = ["acme-1", "acme-2", "acme-3"];
const NOW_MS: u64 = 1_797_595_200_000;

fn key() -> WorkloadKey {
    WEB.parse().unwrap()
}

fn spec() -> WorkloadSpec {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "files"},
        "spec": {"resources": {"requests": {"storage": "1Gi"}}},
    });
    let rules = PlacementRules::new(Mode::Single);
    let mut spec = WorkloadSpec::new(vec![claim], rules, &key().namespace).unwrap();
    spec.failover.standby = 2;
    spec.data = Some(Box::new(DataRules {
        driver: DataDriver::Volumes,
        interval: Some("5s".into()),
        max_loss: Some("30s".into()),
        ..DataRules::default()
    }));
    spec
}

impl Federation {
    /// The primary is in acme-1, and the others follow and have no copy yet.
    fn with_followers() -> Self {
        let mut federation = Self::with_unconfirmed_followers();
        federation.confirm_terms();
        federation
    }

    fn confirm_terms(&mut self) {
        let tenure = self.state.tenure(&key()).unwrap().clone();
        self.state.confirm_terms(&tenure.host, &key(), tenure.epoch);
    }

    fn with_unconfirmed_followers() -> Self {
        let mut federation = Self::of(&MEMBERS);
        federation.state.level = Level::NEWEST;
        federation.state.time_ms = NOW_MS;
        for name in MEMBERS {
            federation.change(name, |row| {
                row.level = Level::NEWEST;
                let address = Some(format!("{name}:7445"));
                row.gateway = Some(Gateway {
                    key: row.key,
                    address,
                });
            });
        }
        federation.edit_data(|_| {});
        assert_eq!(federation.step(), "acme-1 1 (placed for the first time)");
        assert_eq!(federation.step(), "");
        federation.come(&key(), "acme-1", PlacementPhase::Ready);
        assert_eq!(
            federation.step(),
            "acme-2 is ready (ready to take over); acme-3 is ready (ready to take over)"
        );
        federation
    }

    /// Runs ledger rules that number their own entries.
    pub(super) fn in_ledger(&mut self, rules: impl FnOnce(&mut State)) {
        self.state.index = self.index;
        rules(&mut self.state);
        self.index = self.state.index;
    }

    fn edit_data(&mut self, edit: impl FnOnce(&mut DataRules)) {
        let mut spec = spec();
        edit(spec.data.as_mut().unwrap());
        let home = "acme-1".parse().unwrap();
        self.in_ledger(|state| state.suppose_put(home, &key(), &spec).unwrap());
    }

    pub(super) fn lose_and_fence(&mut self, name: &str) {
        self.in_ledger(|state| state.suppose_lost(&[name.parse().unwrap()].into()));
    }

    fn come_back(&mut self, name: &str) {
        let epoch = Epoch(self.index + 1);
        self.change(name, |row| row.lease = Lease::Held { epoch });
    }

    /// A follower reports a copy that is `lag` seconds old. Without lag it has all writes of a
    /// source that has stopped.
    fn copy(&mut self, name: &str, lag: u64) {
        let member: MemberName = name.parse().unwrap();
        let Some(epoch) = self.state.prepared.get(&key(), &member) else {
            return;
        };
        let copy = CopyReport {
            as_of_ms: Some(NOW_MS - lag * 1_000),
            is_current: lag <= 30,
            complete_for: self.state.handover(&key()).filter(|_| lag == 0),
            ..CopyReport::default()
        };
        let mut report = crate::health::report(
            *epoch,
            Generation(0),
            &Share::default(),
            &[],
            &crate::health::Rules::default(),
        );
        report.copy = Some(copy.into());
        self.reports.insert(key(), member, report.into());
    }

    fn loss_epoch(&self) -> Epoch {
        let lineage = self.state.lineage(&key()).unwrap();
        lineage.epoch_under(self.state.members[&lineage.source].lease.epoch())
    }

    fn role(&self, name: &str) -> Option<Role> {
        Some(
            crate::slice::placement_of(&self.state, &key(), &name.parse().unwrap())?
                .role
                .unwrap(),
        )
    }
}

#[test]
fn a_drain_waits_for_a_copy_then_for_the_last_writes() {
    let mut federation = Federation::with_followers();
    federation.schedule("acme-1", Scheduling::Drained);
    assert_eq!(federation.step(), "");
    assert_eq!(
        federation.unplaced().unwrap(),
        "its data stays in acme-1 until a follower has a current copy"
    );
    federation.copy("acme-3", 4);
    assert_eq!(federation.step(), "acme-1 - (acme-1 is drained)");
    assert_eq!(federation.role("acme-1"), Some(Role::Source));

    // The source may still take writes.
    federation.copy("acme-3", 0);
    assert_eq!(federation.step(), "");
    federation.in_ledger(State::suppose_removed);
    assert_eq!(federation.step(), "");
    federation.copy("acme-3", 0);
    assert_eq!(federation.step(), "acme-3 1 (acme-1 is drained)");
    assert_eq!(
        federation.role("acme-1"),
        Some(Role::Follower { handover: None })
    );
}

#[test]
fn a_former_primary_keeps_its_copy_until_its_successor_answers() {
    let mut federation = Federation::with_followers();
    federation.schedule("acme-1", Scheduling::Drained);
    federation.copy("acme-3", 4);
    assert_eq!(federation.step(), "acme-1 - (acme-1 is drained)");
    federation.in_ledger(State::suppose_removed);
    assert_eq!(federation.step(), "");
    federation.copy("acme-3", 0);
    assert_eq!(federation.step(), "acme-3 1 (acme-1 is drained)");
    federation.respecify(WEB, |spec| spec.failover.standby = 1);
    federation.copy("acme-2", 4);
    assert_eq!(federation.step(), "");

    federation.come(&key(), "acme-3", PlacementPhase::Ready);
    assert!(federation.step().starts_with("acme-1 "));
}

#[test]
fn a_drill_hands_over_twice_and_its_member_follows_in_between() {
    let mut federation = Federation::with_followers();
    federation.drill("acme-1");
    let hand_over = |federation: &mut Federation, second, [from, to]: [&str; 2]| {
        federation.copy(to, 4);
        assert!(federation.at(second).starts_with(&format!("{from} - ")));
        assert_eq!(federation.at(second), "");
        assert!(federation.is_between_hosts());
        federation.copy(to, 0);
        assert!(federation.at(second).starts_with(&format!("{to} 1 ")));
        federation.come(&key(), to, PlacementPhase::Ready);
    };
    hand_over(&mut federation, 1, ["acme-1", "acme-3"]);
    federation.copy("acme-2", 0);
    // The drilled member has no copy yet, and no other follower takes its place.
    assert_eq!(
        (federation.at(100), federation.unplaced()),
        (String::new(), None)
    );
    hand_over(&mut federation, 101, ["acme-3", "acme-1"]);
    assert_eq!(federation.at(102), "");

    // The drill has ended, so the workload stays in the member that takes over next.
    federation.schedule("acme-1", Scheduling::Drained);
    federation.copy("acme-2", 31);
    hand_over(&mut federation, 200, ["acme-1", "acme-3"]);
    federation.schedule("acme-1", Scheduling::Enabled);
    federation.copy("acme-1", 1);
    assert_eq!(federation.at(201), "");
}

#[test]
fn a_drill_does_not_fail_over_a_primary_that_its_owner_waits_for() {
    let mut federation = Federation::with_followers();
    federation.respecify(WEB, |spec| spec.failover.after_seconds = Some(0));
    federation.drill("acme-1");
    federation.copy("acme-3", 4);
    federation.lose("acme-1");
    assert_eq!(federation.at(1), "");
}

#[test]
fn a_handover_that_no_follower_completes_returns_to_the_source() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 4);
    federation.schedule("acme-1", Scheduling::Drained).step();
    federation.copy("acme-2", 31);
    assert_eq!(federation.step(), "acme-1 1 (the workload changed)");
}

#[test]
fn the_newest_copy_takes_over_and_the_old_primary_keeps_its_data_until_a_resync() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 9);
    federation.copy("acme-3", 2);
    federation.lose_and_fence("acme-1");
    assert_eq!(federation.step(), "acme-1 - (acme-1 was lost)");
    assert_eq!(
        federation.step(),
        "acme-3 1 (acme-1 was lost, and writes after 2026-12-18T11:59:58Z may be lost)"
    );
    federation.come_back("acme-1");
    federation.in_ledger(State::suppose_removed);
    federation.come(&key(), "acme-3", PlacementPhase::Ready);
    assert_eq!(federation.step(), "");
    assert_eq!(federation.role("acme-1"), Some(Role::Diverged));

    let member: MemberName = "acme-1".parse().unwrap();
    let epoch = *federation.state.prepared.get(&key(), &member).unwrap();
    federation.edit_data(|rules| rules.resync = [(member.clone(), Epoch(epoch.0 - 1))].into());
    assert_eq!(federation.role("acme-1"), Some(Role::Diverged));
    federation.edit_data(|rules| rules.resync = [(member.clone(), epoch)].into());
    assert_eq!(
        federation.role("acme-1"),
        Some(Role::Follower { handover: None })
    );
    let orders = federation.state.orders(&key(), &member);
    assert_eq!(
        orders.discard,
        federation.state.prepared.get(&key(), &member).copied()
    );
}

#[test]
fn a_copy_older_than_max_loss_waits_for_the_users_consent() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 31);
    federation.lose_and_fence("acme-1");
    assert_eq!(federation.step(), "");
    assert_eq!(
        federation.unplaced().unwrap(),
        "acme-1 is lost, and the copy in acme-2 is 31 s behind, more than `data.maxLoss` of 30 s: wait for acme-1, or accept that writes \
         after 2026-12-18T11:59:29Z may be lost with `kubectl hanse accept-loss shop/web`"
    );
    let epoch = federation.loss_epoch();
    federation.edit_data(|rules| rules.accept_loss = Some(epoch));
    federation.step();
    assert!(federation.step().starts_with("acme-2 1"));

    // The consent was about that primary only.
    federation.copy("acme-3", 31);
    federation.lose_and_fence("acme-2");
    assert_eq!(federation.step(), "");
}

#[test]
fn a_consent_holds_for_one_outage_and_starts_no_empty_member_beside_a_copy() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 31);
    federation
        .schedule("acme-2", Scheduling::Cordoned)
        .lose_and_fence("acme-1");
    let epoch = federation.loss_epoch();
    federation.edit_data(|rules| rules.accept_loss = Some(epoch));
    assert_eq!(federation.step(), "");
    federation.come_back("acme-1");
    federation
        .schedule("acme-2", Scheduling::Enabled)
        .lose_and_fence("acme-1");
    assert_eq!(federation.step(), "");
}

#[test]
fn a_cordon_keeps_no_copy_outside_the_domicile() {
    let mut federation = Federation::with_followers();
    for name in ["acme-1", "acme-3"] {
        federation.change(name, |row| row.attributes.jurisdiction = "DE".into());
    }
    federation.schedule("acme-2", Scheduling::Cordoned);
    let row = federation.state.workloads.get_mut(&key()).unwrap();
    Arc::make_mut(&mut row.spec).placement.domicile = ["DE".into()].into();
    assert_eq!(federation.step(), "acme-2 - (ready to take over)");
}

#[test]
fn a_primary_that_refuses_its_workload_leaves_only_with_the_users_consent() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 4);
    federation.schedule("acme-1", Scheduling::Drained);
    federation.come(&key(), "acme-1", PlacementPhase::Refused);
    assert_eq!(federation.step(), "");
    let epoch = federation.loss_epoch();
    federation.edit_data(|rules| rules.accept_loss = Some(epoch));
    federation.come(&key(), "acme-1", PlacementPhase::Refused);
    assert!(federation.step().starts_with("acme-1 - "));
    assert_eq!(
        (federation.step().as_str(), federation.role("acme-1")),
        ("", None)
    );
    federation.in_ledger(State::suppose_removed);
    assert!(
        federation
            .step()
            .starts_with("acme-2 1 (acme-1 was lost, and writes after")
    );
}

#[test]
fn the_ledger_places_no_follower_without_a_handover_and_removes_no_source() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 4);
    federation.schedule("acme-1", Scheduling::Drained);
    let removal = federation.plan().remove(0);
    federation.step();
    federation.in_ledger(State::suppose_removed);
    let member: MemberName = "acme-2".parse().unwrap();
    let claimed_loss = PlacementChange {
        member_generation: federation.state.members[&member].generation,
        member,
        share: Some(spec().counts()),
        reason: Reason::DataLost {
            member: removal.member.clone(),
            after_ms: None,
        },
        ..removal.clone()
    };
    federation
        .state
        .apply_plan(federation.index + 1, &[removal, claimed_loss]);
    assert_eq!(federation.role("acme-1"), Some(Role::Source));
    assert_eq!(federation.shares(), BTreeMap::new());
}

impl Federation {
    fn data_event(&mut self, event: u8, name: &str) {
        let member: MemberName = name.parse().unwrap();
        let is_held = self.state.members[&member].lease.is_held();
        let lineage = self.loss_epoch();
        let standby = self.state.prepared.get(&key(), &member).copied();
        match event {
            0 if is_held => self.lose_and_fence(name),
            1 if is_held => drop(self.lose(name)),
            0..=3 if !is_held => self.come_back(name),
            4 => drop(self.schedule(name, Scheduling::Drained)),
            5 => drop(self.schedule(name, Scheduling::Enabled)),
            6 => self.copy(name, 40),
            7..=9 => self.copy(name, 0),
            10 => self.edit_data(|rules| rules.accept_loss = Some(lineage)),
            11 => self.edit_data(|rules| rules.resync.extend(standby.map(|it| (member, it)))),
            12 => self.come(&key(), name, PlacementPhase::Ready),
            _ => self.in_ledger(State::suppose_removed),
        }
    }
}

proptest! {
    #[test]
    fn each_epoch_has_one_primary_and_no_plan_drops_unreplicated_writes(
        events in prop::collection::vec((0..15_u8, prop::sample::select(&MEMBERS[..])), 60),
    ) {
        let mut federation = Federation::with_followers();
        let mut primaries = BTreeMap::new();
        for (event, name) in events {
            federation.data_event(event, name);
            federation.state.index = federation.index;
            let before = federation.state.clone();
            federation.step();
            federation.state.index = federation.index;
            invariants::check(&federation.state).unwrap();
            invariants::check_step(&before, &federation.state).unwrap();

            let (was, is) = (before.lineage(&key()).unwrap(), federation.state.lineage(&key()).unwrap());
            prop_assert_eq!(&*primaries.entry(is.epoch).or_insert_with(|| is.source.clone()), &is.source);
            let was_handed_over = before.handover(&key()).is_some();
            for member in was.diverged.iter().chain((!was_handed_over).then_some(&was.source)) {
                prop_assert!(is.has_own_writes(member) && federation.role(member.as_str()).is_some(), "{member}");
            }
        }
    }
}

#[test]
fn a_forecast_calls_no_running_member_lost_and_offers_no_loss_of_writes() {
    let mut federation = Federation::with_followers();
    federation.state.voters.clear();
    federation.state.index = federation.index;
    let soft = federation.soft();
    let mut forecast = Forecast::new(&federation.state, soft);
    while forecast.simulate_next(soft) {}
    let gap = forecast.shortages()[&key()].gap.to_string();
    assert!(
        gap.ends_with("no other member has a current copy: see the condition Protected"),
        "{gap}"
    );
}
