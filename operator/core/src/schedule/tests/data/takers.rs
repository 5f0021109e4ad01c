//! A follower creates the pods of a fenced application before it takes over.

use std::time::Duration;

use super::{tenures::host, *};
use crate::{
    cause::Cause, gateway::Export, lease::Lessor, rollout::Steering, tenure::Lapse,
    workload::FencedBy,
};

impl Federation {
    /// The application is a fenced Deployment behind a Service, and both followers have a copy.
    fn with_fenced_pods() -> Self {
        let mut federation = Self::with_followers();
        let volume = json!({"name": "files", "persistentVolumeClaim": {"claimName": "files"}});
        let pod = json!({"containers": [{"name": "web", "image": "web"}], "volumes": [volume]});
        let objects = [
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
                "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}}, "spec": pod}},
            }),
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}}),
        ];
        let mut spec = spec();
        spec.manifests
            .extend(objects.map(|object| object.try_into().unwrap()));
        spec.failover.fencing = FencedBy::Sidecar;
        spec.failover.after_seconds = Some(10);
        federation.in_ledger(|state| state.suppose_put(host(), &key(), &spec).unwrap());
        federation.step();
        federation.confirm_terms();
        federation.come(&key(), "acme-1", PlacementPhase::Ready);
        federation.copy("acme-2", 4);
        federation.copy("acme-3", 2);
        federation
    }

    fn taker(&self) -> &str {
        self.state.taker(&key()).map_or("", MemberName::as_str)
    }

    fn report_pods(&mut self, name: &str, cause: Cause, message: &str) {
        let member: MemberName = name.parse().unwrap();
        let mut report = self.reports.get(&key(), &member).unwrap().as_ref().clone();
        report.generation = self.state.workloads[&key()].generation;
        report.causes = [cause].into();
        message.clone_into(&mut report.message);
        self.reports.insert(key(), member, report.into());
    }

    fn hosts_of_service(&self) -> Vec<String> {
        let export = Export::of(&self.state, &key()).unwrap();
        export.services["web"]
            .1
            .iter()
            .map(MemberName::to_string)
            .collect()
    }
}

#[test]
fn a_primary_stops_only_once_the_pods_of_its_successor_wait() {
    let mut federation = Federation::with_fenced_pods();
    federation.schedule("acme-1", Scheduling::Drained);
    federation.step();
    assert_eq!(federation.taker(), "acme-3");
    assert!(
        federation
            .state
            .orders(&key(), &"acme-3".parse().unwrap())
            .is_taker
    );

    federation.copy("acme-2", 1);
    federation.report_pods("acme-3", Cause::Other, "no node has room");
    assert_eq!(federation.step(), "");
    assert_eq!(
        federation.unplaced().unwrap(),
        "acme-1 hands its data over once its pods in acme-3 are ready to start, and runs on until then: no node has room"
    );

    federation.report_pods("acme-3", Cause::PodsWait, "");
    assert_eq!(federation.step(), "acme-1 - (acme-1 is drained)");
    assert_eq!(
        federation.hosts_of_service(),
        ["acme-1"],
        "its pods finish their requests"
    );
    federation.in_ledger(State::suppose_removed);
    assert_eq!(federation.hosts_of_service(), [""; 0]);

    federation.copy("acme-2", 0);
    assert_eq!(federation.step(), "", "acme-2 has no pods");
    federation.copy("acme-3", 0);
    assert_eq!(federation.step(), "acme-3 1 (acme-1 is drained)");
    assert_eq!(federation.taker(), "");
}

#[test]
fn a_taker_keeps_its_pods_while_its_mover_restarts() {
    let mut federation = Federation::with_fenced_pods();
    federation.schedule("acme-1", Scheduling::Drained);
    federation.step();
    federation.report_pods("acme-3", Cause::PodsWait, "");
    let member: MemberName = "acme-3".parse().unwrap();
    let mut report = federation
        .reports
        .get(&key(), &member)
        .unwrap()
        .as_ref()
        .clone();
    report.copy.as_mut().unwrap().problem = Some("no pod runs".to_owned());
    federation.reports.insert(key(), member, report.into());
    assert_eq!(
        (federation.step().as_str(), federation.taker()),
        ("", "acme-3")
    );
}

#[test]
fn a_follower_of_an_earlier_release_takes_over_without_early_pods() {
    let mut federation = Federation::with_fenced_pods();
    federation.change("acme-3", |row| row.level = Level::WHOLE_RELEASES);
    federation.schedule("acme-1", Scheduling::Drained);
    assert_eq!(federation.step(), "acme-1 - (acme-1 is drained)");
}

#[test]
fn the_pods_wait_during_the_patience_and_go_after_a_false_alarm() {
    let mut federation = Federation::with_fenced_pods();
    federation.lose_host();
    assert_eq!(federation.planned_host(), "acme-1");
    assert_eq!(federation.taker(), "acme-2");
    federation.in_ledger(|state| state.suppose_back(&host()));
    assert_eq!(federation.planned_host(), "acme-1");
    assert_eq!(federation.taker(), "");
}

#[test]
fn no_pods_wait_for_a_person() {
    let mut federation = Federation::with_fenced_pods();
    assert!(federation.request(Steering::Pin));
    federation.lose_host();
    assert_eq!(federation.planned_host(), "acme-1");
    assert_eq!(federation.taker(), "");
}

#[test]
fn the_wait_for_a_restarted_fence_is_short_unless_the_host_has_run_an_earlier_release() {
    let stop_after_ms = |was_rolled_back: bool| {
        let mut federation = Federation::with_fenced_pods();
        let row = federation.state.workloads.get_mut(&key()).unwrap();
        Arc::make_mut(&mut row.spec).failover.hard_stop = true;
        row.longest_grace = 0;
        for level in [Level::WHOLE_RELEASES, Level::NEWEST]
            .into_iter()
            .filter(|_| was_rolled_back)
        {
            federation.change("acme-1", |row| row.level = level);
            federation.in_ledger(|state| state.suppose_expired(&host()));
            federation.in_ledger(|state| state.suppose_back(&host()));
        }
        federation.lose_host();
        let mut lessor = Lessor::default();
        lessor.lead(Duration::ZERO, &federation.state, None);
        (0..20_000).step_by(100).find(|millis| {
            let due = lessor.lapses_due(Duration::from_millis(*millis), &federation.state);
            due.first()
                .is_some_and(|(_, _, lapse)| *lapse == Lapse::Stop)
        })
    };
    // The lease of 5 s has passed. With it, these are 15.5 s and 18 s on a clock that is 10 % off.
    assert_eq!(
        [false, true].map(stop_after_ms),
        [Some(14_000), Some(17_000)]
    );
}
