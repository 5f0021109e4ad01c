//! A drill moves one workload off a member, and back without a further request.

use super::*;
use crate::{
    rollout::{Steering, Verdict},
    schedule::eligible::diagnosis::Diagnosis,
};

impl Federation {
    /// Asks for a drill that ends at second 100.
    pub(super) fn drill(&mut self, name: &str) {
        self.state.time_ms = TIME.cast_unsigned() * 1_000;
        let request = Steering::Drill {
            member: name.parse().unwrap(),
            seconds: 100,
        };
        self.state
            .steer(self.index, &WEB.parse().unwrap(), request)
            .unwrap();
    }

    pub(super) fn is_between_hosts(&mut self) -> bool {
        let unplaced = self.unplaced();
        Diagnosis {
            unplaced,
            ..Diagnosis::default()
        }
        .is_between_hosts()
    }

    fn all_ready(&mut self) -> &mut Self {
        for name in self.shares().keys() {
            self.come(&WEB.parse().unwrap(), name, PlacementPhase::Ready);
        }
        self
    }
}

#[test]
fn divided_replicas_leave_and_return_behind_a_surge() {
    let mut federation = Federation::of(&["acme-1", "beta-1"]).with(Mode::Divided, Some(4));
    federation.at(0);
    let before = federation.all_ready().shares();
    federation.drill("beta-1");
    assert_eq!(federation.at(1), "acme-1 4, 2 more (beta-1 is drained)");
    assert_eq!(federation.at(2), "");
    federation.all_ready().at(3);
    assert_eq!(federation.shares(), [("acme-1".to_owned(), 4)].into());
    assert_eq!(federation.all_ready().at(99), "");
    federation.at(100);
    assert_eq!(federation.shares().values().sum::<u32>(), 6);
    federation.all_ready().at(101);
    assert_eq!(federation.shares(), before);
}

#[test]
fn a_single_stops_before_each_start_and_stays_away_from_a_member_that_is_drained_meanwhile() {
    let mut federation = Federation::of(&["acme-1", "acme-2"]).with(Mode::Single, None);
    federation.at(0);
    federation.drill("acme-1");
    assert!(federation.at(1).starts_with("acme-1 - "));
    assert!(federation.at(2).starts_with("acme-2 1 "));
    assert_eq!(
        federation.schedule("acme-1", Scheduling::Drained).at(100),
        ""
    );
    assert!(
        federation
            .schedule("acme-1", Scheduling::Enabled)
            .at(101)
            .starts_with("acme-2 - ")
    );
    assert!(federation.at(102).starts_with("acme-1 1 "));
    assert_eq!(federation.at(103), "");
}

#[test]
fn the_wait_of_a_moving_single_differs_from_the_lack_of_a_host() {
    let mut federation = Federation::of(&["acme-1", "acme-2"]).with(Mode::Single, None);
    federation.step();
    federation.schedule("acme-1", Scheduling::Drained).step();
    assert!(federation.is_between_hosts());
    assert!(
        !federation
            .schedule("acme-2", Scheduling::Drained)
            .is_between_hosts()
    );
}

#[test]
fn a_drill_is_refused_if_a_workload_that_follows_would_leave_its_volumes() {
    let mut federation = Federation::of(&["acme-1", "acme-2"]).with(Mode::Single, None);
    let claim = serde_json::json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "files"}});
    let mut rules = PlacementRules::new(Mode::Single);
    rules.together.insert("web".parse().unwrap());
    federation.put_named("acme/shop/cache", vec![claim], rules);
    federation.step();
    let request = Steering::Drill {
        member: "acme-1".parse().unwrap(),
        seconds: 100,
    };
    let rejection = federation
        .state
        .steer(9, &WEB.parse().unwrap(), request)
        .unwrap_err();
    assert!(
        rejection
            .to_string()
            .contains("workload 'cache' would stay behind"),
        "{rejection}"
    );
}

#[test]
fn a_failover_after_a_drill_is_not_undone_and_the_result_stays() {
    let mut federation = Federation::of(&["acme-1", "acme-2"]).with(Mode::Single, None);
    federation.state.level = Level::NEWEST;
    federation.at(0);
    federation.drill("acme-1");
    for second in [1, 2, 101] {
        federation.at(second);
    }
    assert!(federation.at(102).starts_with("acme-1 1 "));
    let (key, verdict) = (
        WEB.parse().unwrap(),
        Verdict::Failed("no answer".to_owned()),
    );
    let request = Steering::JudgeDrill {
        member: "acme-1".parse().unwrap(),
        verdict: verdict.clone(),
    };
    federation
        .state
        .steer(federation.index, &key, request)
        .unwrap();

    federation.lose_and_fence("acme-1");
    federation.at(200);
    federation.at(201);
    assert_eq!(federation.shares(), [("acme-2".to_owned(), 1)].into());
    let epoch = Epoch(federation.index + 1);
    federation.change("acme-1", |row| row.lease = Lease::Held { epoch });
    assert_eq!(federation.at(202), "");
    let drill = federation.state.workloads[&key].drill.clone().unwrap();
    assert_eq!((drill.ended, drill.verdict), (true, Some(verdict)));
}

#[test]
fn a_failed_drill_counts_until_a_drill_or_a_rehearsal_passes() {
    let mut federation = Federation::of(&["acme-1", "acme-2"]).with(Mode::Single, None);
    federation.state.level = Level::NEWEST;
    federation.at(0);
    federation.drill("acme-1");
    let (key, member): (WorkloadKey, MemberName) =
        (WEB.parse().unwrap(), "acme-1".parse().unwrap());
    let judged = |verdict| Steering::JudgeDrill {
        member: member.clone(),
        verdict,
    };
    let failed = || judged(Verdict::Failed("no answer".to_owned()));
    let begun = Steering::Drill {
        member: member.clone(),
        seconds: 100,
    };
    let rehearsed = Steering::JudgeRehearsal {
        member: member.clone(),
        seconds: 1,
        verdict: Verdict::Passed,
    };
    let counts = [
        failed(),
        begun,
        judged(Verdict::Passed),
        failed(),
        rehearsed,
    ]
    .map(|request| {
        federation
            .state
            .steer(federation.index, &key, request)
            .unwrap();
        let records = federation.state.workloads[&key].records.as_ref();
        records.is_some_and(|it| it.failed_drill.is_some())
    });
    assert_eq!(counts, [true, true, false, true, false]);
}
