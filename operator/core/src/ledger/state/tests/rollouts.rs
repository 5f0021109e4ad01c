//! Stages, verdicts and the owner's requests.

use serde_json::Value;

use super::*;
use crate::rollout::{Phase, Progress, Steering, Verdict};

const HOSTS: [&str; 4] = ["one", "two", "three", "four"];

fn number(host: &str) -> u8 {
    let (number, _) = (1..).zip(HOSTS).find(|(_, name)| *name == host).unwrap();
    number
}

fn staged(version: u32, rules: &Value) -> WorkloadSpec {
    WorkloadSpec {
        rollout: serde_json::from_value(rules.clone()).unwrap(),
        ..spec(Mode::Duplicated, version)
    }
}

fn database(version: u32) -> WorkloadSpec {
    let metadata = json!({"name": "db", "annotations": {"hanse.dev/scale": "None"}});
    let image = format!("postgresql:15.{version}");
    let cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": metadata, "spec": {"imageName": image}});
    let mut spec =
        WorkloadSpec::unchecked(vec![cluster], PlacementRules::new(Mode::Single)).unwrap();
    spec.failover.standby = 2;
    spec.failover.fencing = crate::workload::FencedBy::Sidecar;
    spec.data = serde_json::from_value(json!({"driver": "CloudNativePG"})).unwrap();
    spec.rollout = Some(Box::default());
    spec
}

fn failed() -> Verdict {
    Verdict::Failed("HTTP 500".to_owned())
}

impl Ledger {
    fn of_newest_operators() -> Self {
        let mut ledger = Self::of(4);
        ledger.state.level = Level::NEWEST;
        for host in HOSTS {
            ledger.state.members.get_mut(&member(host)).unwrap().level = Level::NEWEST;
        }
        ledger
    }

    /// Revision 1 runs in all hosts, and revision 2 has just been put.
    fn rolling(rules: &Value) -> Self {
        let mut ledger = Self::of_newest_operators();
        ledger.edit(staged(1, rules));
        ledger.place(&HOSTS);
        ledger.edit(staged(2, rules));
        ledger
    }

    /// Puts an edit as the author's operator does.
    fn edit(&mut self, mut spec: WorkloadSpec) {
        if let Some(row) = self.state.workloads.get(&workload(WEB)) {
            spec.succeed(Some(row.newest()), row.spec.revision())
                .unwrap();
        }
        self.put(spec);
    }

    fn progress(&self) -> &Progress {
        let row = &self.state.workloads[&workload(WEB)];
        &row.rollout.as_ref().unwrap().progress
    }

    fn judge(&mut self, host: &str, verdict: Verdict) {
        let command = Command::Judge {
            workload: workload(WEB),
            attempt: self.progress().attempt,
            verdict,
        };
        accepted(self.ask(number(host), &command));
    }

    fn pass(&mut self, hosts: &[&str]) {
        for host in hosts {
            self.judge(host, Verdict::Passed);
        }
    }

    fn steering(&self, request: impl FnOnce(Epoch) -> Steering) -> Command {
        Command::Steer {
            workload: workload(WEB),
            request: request(self.progress().attempt),
        }
    }

    fn steer(&mut self, request: impl FnOnce(Epoch) -> Steering) {
        accepted(self.ask(4, &self.steering(request)));
    }

    /// The phase, and the revision in the slice of each of [`HOSTS`]. The state also has to survive
    /// a snapshot.
    fn revisions(&self) -> (Phase, [u32; 4]) {
        let stored = serde_json::to_string(&self.state).unwrap();
        assert_eq!(serde_json::from_str::<State>(&stored).unwrap(), self.state);
        let revision = |host| {
            let placement = self.slice(host)?.placements.get(&workload(WEB))?.clone();
            Some(placement.rollout.as_ref()?.revision)
        };
        (
            self.progress().phase,
            HOSTS.map(|host| revision(host).unwrap_or(0)),
        )
    }
}

#[test]
fn by_default_one_own_host_goes_first_then_half_then_the_rest() {
    let mut ledger = Ledger::rolling(&json!({}));
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 1, 1, 2]));
    // The verdict of a host outside the stage counts for nothing.
    ledger.pass(&["two"]);
    ledger.judge("three", failed());
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 1, 1, 2]));
    ledger.pass(&["four", "one"]);
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [2, 1, 2, 2]));
    ledger.pass(&["three"]);
    assert_eq!(ledger.state.workloads[&workload(WEB)].spec.revision(), 1);
    ledger.pass(&["two"]);
    assert_eq!(ledger.revisions(), (Phase::Settled, [2; 4]));
    assert_eq!(ledger.state.workloads[&workload(WEB)].spec.revision(), 2);
}

#[test]
fn a_late_failure_of_the_first_host_rolls_all_hosts_back_until_a_retry() {
    let mut ledger = Ledger::rolling(&json!({}));
    ledger.pass(&["four", "one", "three"]);
    ledger.judge("four", failed());
    assert_eq!(ledger.revisions(), (Phase::RolledBack, [1; 4]));
    assert_eq!(ledger.progress().message, "four: HTTP 500");
    let mut scaled = staged(2, &json!({}));
    scaled.placement.replicas = Some(5);
    ledger.edit(scaled);
    assert_eq!(ledger.revisions(), (Phase::RolledBack, [1; 4]));
    ledger.steer(|attempt| Steering::Retry { attempt });
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 1, 1, 2]));
    ledger.edit(staged(1, &json!({})));
    assert_eq!(ledger.revisions(), (Phase::Settled, [1; 4]));
}

#[test]
fn a_verdict_about_an_earlier_edit_does_not_count() {
    let mut ledger = Ledger::rolling(&json!({}));
    ledger.pass(&["four"]);
    let late = Command::Judge {
        workload: workload(WEB),
        attempt: ledger.progress().attempt,
        verdict: Verdict::Passed,
    };
    ledger.edit(staged(3, &json!({})));
    accepted(ledger.ask(number("four"), &late));
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 1, 1, 3]));
}

#[test]
fn no_selector_and_no_count_means_all_hosts_at_once() {
    let misspelt = json!({"members": {"matchLabels": {"tier": "canray"}}, "hosts": "100%"});
    let foreign = json!({"members": {"matchLabels": {"hanse.dev/owner": "beta"}}});
    for (stage, expected) in [
        (misspelt, [1, 1, 1, 2]),
        (json!({"hosts": 9}), [2, 1, 2, 2]),
        (foreign, [1, 2, 2, 1]),
    ] {
        let ledger = Ledger::rolling(&json!({"stages": [stage]}));
        assert_eq!(ledger.revisions().1, expected);
    }
}

#[test]
fn only_the_owner_approves_and_only_the_stage_that_it_saw() {
    let mut ledger =
        Ledger::rolling(&json!({"stages": [{}, {"approval": true}, {"approval": true}]}));
    ledger.pass(&["four"]);
    assert_eq!(ledger.revisions(), (Phase::AwaitingApproval, [1, 1, 1, 2]));
    let approval = ledger.steering(|attempt| Steering::Promote { attempt, stage: 2 });
    assert!(
        ledger
            .refused(number("two"), &approval)
            .contains("members of owner 'acme'")
    );
    accepted(ledger.ask(1, &approval));
    ledger.pass(&["one"]);
    assert_eq!(ledger.revisions(), (Phase::AwaitingApproval, [2, 1, 1, 2]));
    assert!(ledger.refused(1, &approval).contains("has gone on"));
    ledger.steer(|attempt| Steering::PromoteFully { attempt });
    assert_eq!(ledger.revisions(), (Phase::Settled, [2; 4]));
}

#[test]
fn a_pause_keeps_every_revision_and_a_promotion_overrules_the_gate() {
    let mut ledger = Ledger::rolling(&json!({"onFailure": "Pause"}));
    ledger.judge("four", failed());
    ledger.pass(&["four"]);
    assert_eq!(ledger.revisions(), (Phase::Paused, [1, 1, 1, 2]));
    ledger.steer(|attempt| Steering::Promote { attempt, stage: 1 });
    ledger.steer(|attempt| Steering::Pause { attempt });
    ledger.pass(&["one", "three"]);
    assert_eq!(ledger.revisions(), (Phase::Paused, [2, 1, 2, 2]));
}

#[test]
fn a_host_that_is_lost_in_its_soak_holds_the_rollout_and_a_drained_host_does_not() {
    let mut ledger = Ledger::rolling(&json!({}));
    ledger.take_away(&["four"]);
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [2, 1, 1, 0]));
    ledger.expire(&["one"]);
    ledger.take_away(&["one"]);
    ledger.place(&["four"]);
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [0, 1, 1, 1]));
}

#[test]
fn a_member_that_was_lost_before_holds_nothing_and_returns_to_the_new_revision() {
    let mut ledger = Ledger::rolling(&json!({}));
    ledger.expire(&["two"]);
    ledger.pass(&["four", "one", "three"]);
    assert_eq!(ledger.revisions(), (Phase::Settled, [2; 4]));
}

#[test]
fn undo_goes_back_by_two_revisions_and_never_to_a_failed_one() {
    let mut ledger = Ledger::rolling(&json!({}));
    ledger.steer(|attempt| Steering::PromoteFully { attempt });
    ledger.edit(staged(3, &json!({})));
    ledger.judge("four", failed());
    ledger.edit(staged(4, &json!({})));
    ledger.steer(|attempt| Steering::PromoteFully { attempt });
    let undo = |revision| move |attempt| Steering::Undo { attempt, revision };
    assert!(
        ledger
            .refused(1, &ledger.steering(undo(Some(3))))
            .contains("no such earlier revision")
    );
    for expected in [2, 1] {
        ledger.steer(undo(None));
        assert_eq!(ledger.revisions(), (Phase::RolledBack, [expected; 4]));
    }
}

#[test]
fn an_edit_that_lacks_the_stable_revision_is_tried_again() {
    let mut ledger = Ledger::rolling(&json!({}));
    let mut spec = staged(3, &json!({}));
    spec.succeed(Some(ledger.state.workloads[&workload(WEB)].newest()), 1)
        .unwrap();
    ledger.steer(|attempt| Steering::PromoteFully { attempt });
    let put = Command::PutWorkload {
        key: workload(WEB),
        base: ledger.generation(WEB),
        spec,
    };
    assert!(ledger.refused(1, &put).contains("changed meanwhile"));
}

#[test]
fn an_older_operator_of_a_host_keeps_rollout_out() {
    let mut ledger = Ledger::of_newest_operators();
    ledger.put(spec(Mode::Duplicated, 1));
    ledger.place(&["two"]);
    ledger.state.members.get_mut(&member("two")).unwrap().level = Level::TRUST;
    let put = Command::PutWorkload {
        key: workload(WEB),
        base: ledger.generation(WEB),
        spec: staged(1, &json!({})),
    };
    assert!(
        ledger
            .refused(1, &put)
            .contains("upgrade the operator of 'two'")
    );
}

#[test]
fn a_database_goes_to_one_follower_after_the_other_and_to_its_primary_last() {
    let mut ledger = Ledger::of_newest_operators();
    ledger.edit(database(1));
    ledger.place(&["one"]);
    ledger.edit(database(2));
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 0, 0, 0]));
    let standby = |host| PlacementChange {
        prepared: true,
        ..ledger.row(host, None)
    };
    ledger.assign(vec![standby("two"), standby("three")]);
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 1, 2, 0]));
    ledger.judge("three", failed());
    assert_eq!(ledger.revisions(), (Phase::RolledBack, [1, 1, 1, 0]));
    ledger.steer(|attempt| Steering::Retry { attempt });
    ledger.pass(&["three"]);
    assert_eq!(ledger.revisions(), (Phase::RollingOut, [1, 2, 2, 0]));
    ledger.pass(&["two"]);
    ledger.judge("one", failed());
    assert_eq!(ledger.revisions(), (Phase::Paused, [2, 2, 2, 0]));
}

#[test]
fn the_first_stage_takes_a_host_of_the_changed_object() {
    let with_worker = |version: u32| {
        let metadata = json!({"name": "worker", "labels": {"version": version.to_string()}});
        let worker = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata});
        let mut spec = staged(1, &json!({}));
        spec.placement.mode = Mode::Divided;
        spec.manifests.push(worker.try_into().unwrap());
        spec
    };
    let mut ledger = Ledger::of_newest_operators();
    ledger.edit(with_worker(1));
    let rows = HOSTS.map(|host| {
        let counts =
            json!({"Deployment.apps/web": 1, "Deployment.apps/worker": u32::from(host == "two")});
        PlacementChange {
            share: serde_json::from_value(counts).unwrap(),
            ..ledger.row(host, None)
        }
    });
    ledger.assign(rows.into());
    ledger.edit(with_worker(2));
    assert_eq!(ledger.revisions().1, [1, 2, 1, 1]);
}
