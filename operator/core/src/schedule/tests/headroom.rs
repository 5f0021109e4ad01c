//! Autoscalers that are at their limits while others are far from theirs.

use super::{capacity::web, preference::weighed, *};
use crate::capacity::PodDemand;

/// Two members with an autoscaler from 2 to 20 between them.
fn scaled() -> Federation {
    let mut federation = Federation::of(&["acme-1", "acme-2"]);
    for name in ["acme-1", "acme-2"] {
        federation.change(name, |row| {
            row.owner = "acme".parse().unwrap();
            row.level = Level::NEWEST;
        });
    }
    federation.put_scaled(PlacementRules::new(Mode::Divided));
    federation.step();
    federation
}

impl Federation {
    fn put_scaled(&mut self, rules: PlacementRules) {
        let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
        let objects = vec![
            web(1),
            json!({
                "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "web"},
                "spec": {"minReplicas": 2, "maxReplicas": 20, "scaleTargetRef": target},
            }),
        ];
        self.put_objects(objects, rules);
    }

    /// Plans at this second, after each autoscaler has chosen what is `wanted` or as much of it as
    /// it may, and `ready` of that is ready. Returns the limits.
    fn scale(&mut self, second: u64, wanted: [u32; 2], ready: [u32; 2]) -> [u32; 2] {
        let key: WorkloadKey = WEB.parse().unwrap();
        let names = ["acme-1", "acme-2"];
        for (at, name) in names.into_iter().enumerate() {
            self.come(&key, name, PlacementPhase::Ready);
            let name = name.parse().unwrap();
            let mut report = PlacementReport::clone(self.reports.get(&key, &name).unwrap());
            report.desired = Some(wanted[at].min(self.limit(name.as_str())));
            report.ready = ready[at];
            self.reports.insert(key.clone(), name, report.into());
        }
        self.at(second);
        names.map(|name| self.limit(name))
    }

    fn limit(&self, name: &str) -> u32 {
        let row = self
            .state
            .placements
            .get(&WEB.parse().unwrap(), &name.parse().unwrap());
        let limit = "HorizontalPodAutoscaler.autoscaling/web:max"
            .parse()
            .unwrap();
        row.unwrap().share.of(&limit)
    }
}

#[test]
fn who_is_at_its_limit_for_half_a_minute_gets_half_of_what_others_leave_unused() {
    let mut federation = scaled();
    let ready = [20, 20];
    assert_eq!(federation.scale(0, [20, 4], ready), [10, 10]);
    assert_eq!(federation.scale(29, [20, 4], ready), [10, 10]);
    assert_eq!(federation.scale(30, [20, 4], ready), [13, 7]);
    // Again after as long, until next to nothing is unused.
    assert_eq!(federation.scale(31, [20, 4], ready), [13, 7]);
    assert_eq!(federation.scale(61, [20, 4], ready), [14, 6]);
    assert_eq!(federation.scale(62, [20, 4], ready), [14, 6]);
    assert_eq!(federation.scale(92, [20, 4], ready), [15, 5]);
    assert_eq!(federation.scale(900, [20, 4], ready), [15, 5]);
    assert_eq!(federation.scale(990, [20, 4], ready), [15, 5]);
    // The peak moves, and the limits follow.
    assert_eq!(federation.scale(1_000, [5, 20], ready), [15, 5]);
    assert_eq!(federation.scale(1_030, [5, 20], ready), [10, 10]);
}

#[test]
fn a_higher_limit_is_not_for_those_whose_pods_wait() {
    let mut federation = scaled();
    for second in [0, 30, 60] {
        assert_eq!(federation.scale(second, [20, 4], [9, 4]), [10, 10]);
    }
}

#[test]
fn what_a_full_member_has_no_nodes_for_goes_to_those_that_have() {
    let mut federation = scaled();
    let pod = PodDemand::of(&web(1)["spec"]["template"]["spec"]);
    for (name, waiting) in [("acme-1", 6), ("acme-2", 0)] {
        federation.report(name, 40, true);
        let capacity = federation
            .capacities
            .get_mut(&name.parse::<MemberName>().unwrap());
        let waiting = (waiting > 0).then(|| (pod.clone(), waiting));
        Arc::make_mut(capacity.unwrap()).waiting = waiting.into_iter().collect();
    }
    assert_eq!(federation.scale(0, [10, 20], [4, 20]), [10, 10]);
    assert_eq!(federation.scale(30, [10, 20], [4, 20]), [7, 13]);
}

#[test]
fn a_member_that_may_have_less_from_now_on_gives_up_the_rest_of_its_limit() {
    let mut federation = scaled();
    assert_eq!(
        ["acme-1", "acme-2"].map(|name| federation.limit(name)),
        [10, 10]
    );
    let mut rules = PlacementRules::new(Mode::Divided);
    rules.weights = vec![weighed("acme-1", None, None, Some(2))];
    federation.put_scaled(rules);
    federation.step();
    assert_eq!(
        ["acme-1", "acme-2"].map(|name| federation.limit(name)),
        [2, 18]
    );
}

proptest! {
    #[test]
    fn limits_always_add_up_and_come_to_rest_while_the_use_stays(
        wanted in prop::collection::vec([0_u32..25, 0_u32..25], 1..4),
    ) {
        let mut federation = scaled();
        let mut second = 0;
        for wanted in wanted {
            let mut last = [0, 0];
            for _ in 0..10 {
                second += 31;
                last = federation.scale(second, wanted, [25, 25]);
                prop_assert_eq!(last.iter().sum::<u32>(), 20);
                prop_assert!(last.iter().all(|limit| *limit >= 1));
            }
            prop_assert_eq!(federation.scale(second + 31, wanted, [25, 25]), last);
            second += 62;
        }
    }
}
