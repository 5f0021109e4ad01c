//! Which members come first, what a replica may cost, and what else must be true of a member.

use super::{capacity::web, *};
use crate::{
    capacity::image_number,
    price::{Price, Prices},
    selector::Labelled,
    workload::{
        DIVIDE_ANNOTATION, Division, ImagePreference, Preference, PricePreference, Rebalance,
        Spread, Weight,
    },
};

pub(super) fn labelled(key: &str, value: &str) -> Preference {
    let match_labels = BTreeMap::from([(key.to_owned(), value.to_owned())]);
    Preference {
        members: Some(Labelled {
            match_labels,
            ..Labelled::default()
        }),
        ..Preference::default()
    }
}

pub(super) fn cheapest() -> Preference {
    Preference {
        price: Some(PricePreference::Lowest),
        ..Preference::default()
    }
}

impl Federation {
    /// Members with what an hour of a core costs there, in thousandths; 0 is not known.
    fn priced(members: &[(&str, u64)]) -> Self {
        let names: Vec<_> = members.iter().map(|(name, _)| *name).collect();
        let mut federation = Self::of(&names);
        for (name, price) in members {
            federation.change(name, |row| row.level = Level::NEWEST);
            federation.price(name, *price);
        }
        federation
    }

    pub(super) fn price(&mut self, name: &str, price: u64) {
        let price = (price > 0).then(|| ("cpu".to_owned(), Price(price * 1_000)));
        self.change(name, |row| {
            row.attributes.prices = Prices(price.into_iter().collect());
        });
    }

    /// Replicas of one core each.
    fn put_cores(&mut self, replicas: u32, rules: impl FnOnce(&mut PlacementRules)) -> &mut Self {
        let mut placement = PlacementRules::new(Mode::Divided);
        placement.replicas = Some(replicas);
        rules(&mut placement);
        self.put_objects(vec![web(1)], placement);
        self
    }
}

#[test]
fn replicas_go_to_the_own_site_as_long_as_it_has_room_and_leave_the_cloud_first() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("acme-3", 0)]);
    federation.change("acme-2", |row| {
        row.attributes.labels = BTreeMap::from([("site".into(), "own".into())]);
    });
    for (name, cores) in [("acme-1", 9), ("acme-2", 4), ("acme-3", 9)] {
        federation.report(name, cores, true);
    }
    let prefer = |rules: &mut PlacementRules| rules.prefer = vec![labelled("site", "own")];
    assert_eq!(federation.put_cores(3, prefer).settled(), "acme-2 3");
    assert_eq!(
        federation.put_cores(7, prefer).settled(),
        "acme-1 2, acme-2 4, acme-3 1"
    );
    assert_eq!(federation.put_cores(4, prefer).settled(), "acme-2 4");
}

#[test]
fn with_weights_all_preferences_decide_together() {
    let mut federation = Federation::priced(&[("acme-1", 10), ("acme-2", 20), ("beta-1", 40)]);
    let mut placed = |near: u32, cheap: u32| {
        let rules = |rules: &mut PlacementRules| {
            let weighed = |rule: Preference, weight| Preference {
                weight: Some(weight),
                ..rule
            };
            let near = weighed(labelled("hanse.dev/member", "beta-1"), near);
            rules.prefer = vec![near, weighed(cheapest(), cheap)];
        };
        federation.state.placements = PerHost::default();
        federation.state.removals = PerHost::default();
        federation.put_cores(3, rules).settled()
    };
    // There a replica costs four times as much: it lacks three quarters of what the price counts.
    assert_eq!(placed(76, 100), "beta-1 3");
    assert_eq!(placed(74, 100), "acme-1 3");
}

#[test]
fn divided_by_preference_the_best_get_most_and_not_all() {
    let mut federation = Federation::priced(&[("acme-1", 10), ("acme-2", 20), ("beta-1", 40)]);
    let rules = |rules: &mut PlacementRules| {
        let weight = Some(1);
        rules.prefer = vec![Preference {
            weight,
            ..cheapest()
        }];
        rules.divide = Division::ByPreference;
    };
    let settled = federation.put_cores(7, rules).settled();
    assert_eq!(settled, "acme-1 4, acme-2 2, beta-1 1");
    // A new price moves nothing; what is added follows it.
    federation.price("beta-1", 10);
    assert_eq!(federation.settled(), settled);
    assert_eq!(
        federation.put_cores(10, rules).settled(),
        "acme-1 4, acme-2 2, beta-1 4"
    );
}

#[test]
fn replicas_go_where_their_images_are() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("acme-3", 0)]);
    for (name, images) in [("acme-1", &[][..]), ("acme-2", &["docker.io/acme/web:2"])] {
        federation.report(name, 9, true);
        let capacity = federation
            .capacities
            .get_mut(&name.parse::<MemberName>().unwrap());
        let images = images.iter().map(|image| image_number(image));
        Arc::make_mut(capacity.unwrap()).images = images.collect();
    }
    let mut web = web(1);
    web["spec"]["template"]["spec"]["containers"][0]["image"] = json!("acme/web:2");
    let rule = Preference {
        images: Some(ImagePreference::Present),
        ..Preference::default()
    };
    let placement = PlacementRules {
        replicas: Some(3),
        prefer: vec![rule],
        ..PlacementRules::new(Mode::Divided)
    };
    federation.put_objects(vec![web], placement);
    assert_eq!(federation.settled(), "acme-2 3");
}

pub(super) fn weighed(
    name: &str,
    weight: Option<u32>,
    min: Option<u32>,
    max: Option<u32>,
) -> Weight {
    Weight {
        members: labelled("hanse.dev/member", name).members.unwrap(),
        weight,
        min,
        max,
    }
}

#[test]
fn a_larger_member_gets_more_replicas_and_a_new_weight_moves_nothing() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("acme-3", 0)]);
    let weigh = |weight: u32| {
        move |rules: &mut PlacementRules| {
            rules.weights = vec![weighed("acme-2", Some(weight), None, None)];
        }
    };
    let settled = federation.put_cores(10, weigh(3)).settled();
    assert_eq!(settled, "acme-1 2, acme-2 6, acme-3 2");
    assert_eq!(federation.put_cores(10, weigh(9)).settled(), settled);
    assert_eq!(
        federation.put_cores(15, weigh(3)).settled(),
        "acme-1 3, acme-2 9, acme-3 3"
    );
    assert_eq!(federation.lose("acme-1").settled(), "acme-2 11, acme-3 4");
}

#[test]
fn a_member_gets_its_least_also_if_others_are_preferred_and_never_more_than_its_most() {
    let mut federation = Federation::priced(&[("acme-1", 10), ("acme-2", 20), ("beta-1", 30)]);
    let bound = |most: u32| {
        move |rules: &mut PlacementRules| {
            rules.prefer = vec![cheapest()];
            rules.weights = vec![
                weighed("beta-1", None, Some(2), None),
                weighed("acme-1", None, None, Some(most)),
            ];
        }
    };
    assert_eq!(
        federation.put_cores(9, bound(4)).settled(),
        "acme-1 4, acme-2 3, beta-1 2"
    );
    // Replicas above a member's maximum move away; raising the maximum does not bring them back.
    assert_eq!(
        federation.put_cores(9, bound(3)).settled(),
        "acme-1 3, acme-2 4, beta-1 2"
    );
    assert_eq!(
        federation.put_cores(9, bound(9)).settled(),
        "acme-1 3, acme-2 4, beta-1 2"
    );
    assert_eq!(
        federation.put_cores(4, bound(9)).settled(),
        "acme-1 2, beta-1 2"
    );
    assert_eq!(federation.lose("beta-1").settled(), "acme-1 4");
}

#[test]
fn what_no_member_may_have_waits_and_says_so() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0)]);
    let at_most = |most| {
        move |rules: &mut PlacementRules| {
            let bound = |name| weighed(name, None, None, Some(most));
            rules.weights = vec![bound("acme-1"), bound("acme-2")];
        }
    };
    assert_eq!(
        federation.put_cores(5, at_most(2)).settled(),
        "acme-1 2, acme-2 2"
    );
    assert_eq!(
        federation.unplaced().unwrap(),
        "1 of 5 replicas would be more than `placement.weights` allows"
    );
    assert_eq!(
        federation.put_cores(5, at_most(1)).settled(),
        "acme-1 2, acme-2 2"
    );
}

#[test]
fn replicas_go_by_room_where_the_workload_says_so_and_do_not_follow_it() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("acme-3", 0)]);
    for (name, cores) in [("acme-1", 40), ("acme-2", 20), ("acme-3", 0)] {
        federation.report(name, cores, true);
    }
    let by_capacity = |rules: &mut PlacementRules| rules.divide = Division::ByCapacity;
    let settled = federation.put_cores(9, by_capacity).settled();
    assert_eq!(settled, "acme-1 6, acme-2 3");
    federation.report("acme-3", 200, true);
    assert_eq!(federation.settled(), settled);
    assert_eq!(
        federation.put_cores(18, by_capacity).settled(),
        "acme-1 6, acme-2 3, acme-3 9"
    );
}

#[test]
fn the_cheapest_comes_first_also_after_a_loss_and_a_new_price_moves_nothing() {
    let mut federation = Federation::priced(&[("acme-1", 30), ("acme-2", 10), ("beta-1", 20)]);
    let prefer = |rules: &mut PlacementRules| rules.prefer = vec![cheapest()];
    assert_eq!(federation.put_cores(4, prefer).settled(), "acme-2 4");
    federation.price("acme-2", 90);
    assert_eq!(federation.settled(), "acme-2 4");
    assert_eq!(federation.lose("acme-2").settled(), "beta-1 4");
}

#[test]
fn the_first_preference_decides_and_the_next_only_between_equals() {
    let mut federation = Federation::priced(&[("acme-1", 30), ("acme-2", 20), ("beta-1", 10)]);
    let prefer = |rules: &mut PlacementRules| {
        rules.prefer = vec![labelled("hanse.dev/owner", "acme"), cheapest()];
    };
    assert_eq!(federation.put_cores(4, prefer).settled(), "acme-2 4");
}

#[test]
fn rules_about_domains_come_before_preferences_and_take_as_little_as_they_need() {
    let mut federation = Federation::priced(&[("acme-1", 30), ("acme-2", 10), ("beta-1", 20)]);
    let prefer = |min, max_skew| {
        move |rules: &mut PlacementRules| {
            rules.prefer = vec![cheapest()];
            rules.spread = vec![Spread {
                by: Some(FailureDomain::Cluster),
                min: Some(min),
                max_skew,
                ..Spread::default()
            }];
        }
    };
    assert_eq!(
        federation.put_cores(6, prefer(2, None)).settled(),
        "acme-2 5, beta-1 1"
    );
    assert_eq!(
        federation.put_cores(6, prefer(2, Some(1))).settled(),
        "acme-2 3, beta-1 3"
    );
    assert_eq!(
        federation.put_cores(6, prefer(3, Some(1))).settled(),
        "acme-1 2, acme-2 2, beta-1 2"
    );
}

#[test]
fn nothing_runs_where_it_costs_more_than_it_may_not_even_after_a_loss() {
    let mut federation = Federation::priced(&[("acme-1", 30), ("acme-2", 10), ("beta-1", 0)]);
    let most = |rules: &mut PlacementRules| rules.max_price = Some(Price(20_000));
    assert_eq!(federation.put_cores(4, most).settled(), "acme-2 4");
    assert_eq!(federation.lose("acme-2").settled(), "acme-2 4");
    let excluded = federation.found().1.excluded;
    let named = excluded.named().into_iter();
    let named = named.map(|(name, (reason, words))| format!("{name} {reason}: {words}"));
    insta::assert_snapshot!(named.collect::<Vec<_>>().join("\n"));
}

#[test]
fn an_expression_is_asked_again_about_a_member_that_has_other_labels() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("beta-1", 0)]);
    federation.put_cores(4, |rules| {
        rules.cel = Some("member.labels.tier == 'gold'".to_owned());
    });
    federation.settled();
    let mut labelled = |name: &str, tier: &str| {
        let labels = BTreeMap::from([("tier".to_owned(), tier.to_owned())]);
        let changed = federation.change(name, |row| row.attributes.labels = labels);
        changed.settled()
    };
    assert_eq!(labelled("acme-1", "gold"), "acme-1 4");
    // It could not be told, and is not true now: the reason is the same, and the words are others.
    assert_eq!(labelled("acme-2", "iron"), "acme-1 4");
    labelled("acme-2", "gold");
    assert_eq!(labelled("acme-1", "iron"), "acme-2 4");
}

#[test]
fn an_expression_about_a_member_rules_out_those_of_which_it_is_not_true_or_cannot_be_told() {
    let mut federation = Federation::priced(&[("acme-1", 30), ("acme-2", 10), ("beta-1", 0)]);
    let cel = |rules: &mut PlacementRules| {
        rules.cel = Some("member.owner == 'acme' && member.prices.cpu < 20000".to_owned());
    };
    assert_eq!(federation.put_cores(4, cel).settled(), "acme-2 4");
    // A member that meets the left side of `||` is eligible regardless of the right side.
    let cel = |rules: &mut PlacementRules| {
        rules.cel = Some("member.owner == 'beta' || member.prices.cpu < 20000".to_owned());
    };
    assert_eq!(federation.put_cores(5, cel).settled(), "acme-2 4, beta-1 1");
    let cel = |rules: &mut PlacementRules| rules.cel = Some("member.prices.cpu < 20000".to_owned());
    federation.put_cores(4, cel).settled();
    let excluded = federation.found().1.excluded;
    let named = excluded.named().into_iter();
    let named = named.map(|(name, (reason, words))| format!("{name} {reason}: {words}"));
    insta::assert_snapshot!(named.collect::<Vec<_>>().join("\n"));
}

#[test]
fn who_is_back_gets_all_that_it_has_room_for_if_it_comes_first_and_nothing_if_it_comes_last() {
    let mut federation = Federation::priced(&[("acme-1", 30), ("acme-2", 10)]);
    federation.put_cores(4, |rules| rules.prefer = vec![cheapest()]);
    let key = WEB.parse().unwrap();
    let at = |federation: &mut Federation, second| {
        for name in ["acme-1", "acme-2"] {
            federation.come(&key, name, PlacementPhase::Ready);
        }
        federation.at(second);
        federation.shares().into_iter().collect::<Vec<_>>()
    };
    let back = |federation: &mut Federation, name: &str| {
        let epoch = Epoch(federation.index + 1);
        federation.change(name, |row| row.lease = Lease::Held { epoch });
    };
    let on = |name: &str| vec![(name.to_owned(), 4)];
    assert_eq!(at(&mut federation, 0), on("acme-2"));
    assert_eq!(at(federation.lose("acme-2"), 10), on("acme-1"));
    back(&mut federation, "acme-2");
    for second in [20, 1_000, 1_001] {
        at(&mut federation, second);
    }
    assert_eq!(at(&mut federation, 1_002), on("acme-2"));
    // As if the cheaper one had taken over from the other.
    federation.price("acme-2", 90);
    assert_eq!(at(federation.lose("acme-2"), 2_000), on("acme-1"));
    back(&mut federation, "acme-2");
    for second in [2_010, 4_000, 4_001] {
        assert_eq!(at(&mut federation, second), on("acme-1"));
    }
}

/// Ready hosts, seconds of the leader's clock, and what runs where after each.
struct Clock(Federation);

impl Clock {
    fn at(&mut self, second: u64) -> String {
        let Self(federation) = self;
        let names: Vec<_> = federation
            .state
            .members
            .keys()
            .map(ToString::to_string)
            .collect();
        for name in names {
            federation.come(&WEB.parse().unwrap(), &name, PlacementPhase::Ready);
        }
        let decided = federation.at(second);
        let shares = federation.shares().into_iter();
        let words = shares.map(|(name, replicas)| format!("{name} {replicas}"));
        let shares = words.collect::<Vec<_>>().join(", ");
        if decided.is_empty() {
            "stays".to_owned()
        } else {
            shares
        }
    }
}

#[test]
fn a_new_member_gets_a_part_after_ten_minutes_where_the_workload_may_move_and_then_nothing_moves() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0)]);
    federation.put_cores(5, |rules| rules.rebalance = Rebalance::WhenUneven);
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 3, acme-2 2");
    let mut row = member_row("acme-3", 3);
    row.level = Level::NEWEST;
    clock.0.state.members.insert("acme-3".parse().unwrap(), row);
    assert_eq!(clock.at(10), "stays");
    assert_eq!(clock.at(609), "stays");
    assert_eq!(clock.at(610), "acme-1 3, acme-2 2, acme-3 1");
    assert_eq!(clock.at(611), "acme-1 2, acme-2 2, acme-3 1");
    assert_eq!(clock.at(5_000), "stays");
}

#[test]
fn what_may_move_goes_to_a_cheaper_member_and_stays_where_it_is_even() {
    let mut federation = Federation::priced(&[("acme-1", 20), ("acme-2", 30), ("acme-3", 30)]);
    federation.put_cores(2, |rules| {
        rules.prefer = vec![cheapest()];
        rules.rebalance = Rebalance::WhenUneven;
    });
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 2");
    assert_eq!(clock.at(1_000), "stays");
    clock.0.price("acme-3", 10);
    assert_eq!(clock.at(1_001), "acme-1 2, acme-3 2");
    assert_eq!(clock.at(1_002), "acme-3 2");
    clock
        .0
        .put_cores(2, |rules| rules.rebalance = Rebalance::WhenUneven);
    assert_eq!(clock.at(1_003), "acme-1 1, acme-3 2");
    assert_eq!(clock.at(1_004), "acme-1 1, acme-3 1");
    assert_eq!(clock.at(2_000), "stays");
}

#[test]
fn a_member_with_much_less_than_its_part_gets_it_and_one_that_lacks_a_single_replica_does_not() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0)]);
    let most = |most: Option<u32>| {
        move |rules: &mut PlacementRules| {
            rules.weights = most
                .map(|most| weighed("acme-2", None, None, Some(most)))
                .into_iter()
                .collect();
            rules.rebalance = Rebalance::WhenUneven;
        }
    };
    federation.put_cores(8, most(Some(1)));
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 7, acme-2 1");
    assert_eq!(clock.at(1_000), "stays");
    clock.0.put_cores(8, most(None));
    assert_eq!(clock.at(1_001), "acme-1 7, acme-2 4");
    assert_eq!(clock.at(1_002), "acme-1 4, acme-2 4");
    assert_eq!(clock.at(5_000), "stays");
    clock.0.put_cores(8, most(Some(3)));
    assert_eq!(clock.at(5_001), "acme-1 5, acme-2 3");
    clock.0.put_cores(8, most(None));
    assert_eq!(clock.at(9_000), "stays");
}

#[test]
fn what_is_kept_together_stays_where_it_is_while_the_rest_is_divided_anew() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0)]);
    federation.schedule("acme-1", Scheduling::Cordoned);
    let mut cache = web(1);
    cache["metadata"] = json!({"name": "cache", "annotations": {DIVIDE_ANNOTATION: "Never"}});
    let mut objects = vec![web(1), cache];
    for object in &mut objects {
        object["spec"]["replicas"] = json!(4);
    }
    let mut rules = PlacementRules::new(Mode::Divided);
    rules.rebalance = Rebalance::WhenUneven;
    federation.put_objects(objects, rules);
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-2 8");
    clock.0.schedule("acme-1", Scheduling::Enabled);
    assert_eq!(clock.at(1), "stays");
    assert_eq!(clock.at(1_000), "acme-1 2, acme-2 8");
    assert_eq!(clock.at(1_001), "acme-1 2, acme-2 6");
    assert_eq!(clock.at(5_000), "stays");
}

#[test]
fn a_member_that_joins_gets_its_least_and_no_more_and_if_it_cannot_the_workload_says_so() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0)]);
    for (name, cores) in [("acme-1", 9), ("acme-2", 9), ("acme-3", 1)] {
        federation.report(name, cores, true);
    }
    federation.put_cores(8, |rules| {
        rules.weights = vec![
            weighed("acme-2", None, Some(3), None),
            weighed("acme-3", None, Some(2), None),
        ];
    });
    federation.schedule("acme-2", Scheduling::Cordoned);
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 8");
    clock.0.schedule("acme-2", Scheduling::Enabled);
    assert_eq!(clock.at(1), "stays");
    assert_eq!(clock.at(601), "acme-1 8, acme-2 3");
    assert_eq!(clock.at(602), "acme-1 5, acme-2 3");
    assert_eq!(clock.0.unplaced(), None);
    let mut row = member_row("acme-3", 3);
    row.level = Level::NEWEST;
    clock.0.state.members.insert("acme-3".parse().unwrap(), row);
    assert_eq!(clock.at(700), "stays");
    assert_eq!(clock.0.unplaced(), None);
    assert_eq!(clock.at(1_300), "acme-1 5, acme-2 3, acme-3 1");
    assert_eq!(clock.at(1_301), "acme-1 4, acme-2 3, acme-3 1");
    let short = "acme-3 has 1, and `placement.weights` asks for at least 2 there";
    assert_eq!(clock.0.unplaced().as_deref(), Some(short));
    assert_eq!(clock.at(9_000), "stays");
}

#[test]
fn no_more_replicas_move_within_an_hour_than_may() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("acme-3", 0)]);
    federation.state.level = Level::NEWEST;
    federation.schedule("acme-2", Scheduling::Cordoned);
    federation.schedule("acme-3", Scheduling::Cordoned);
    federation.put_cores(12, |rules| {
        rules.rebalance = Rebalance::WhenUneven;
        rules.moves_per_hour = Some(2);
    });
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 12");
    clock.0.schedule("acme-2", Scheduling::Enabled);
    clock.0.schedule("acme-3", Scheduling::Enabled);
    assert_eq!(clock.at(1), "stays");
    assert_eq!(clock.at(601), "acme-1 12, acme-2 1, acme-3 1");
    assert_eq!(clock.at(602), "acme-1 10, acme-2 1, acme-3 1");
    assert_eq!(clock.at(4_000), "stays");
    assert_eq!(clock.at(4_202), "acme-1 10, acme-2 2, acme-3 2");
    assert_eq!(clock.at(4_203), "acme-1 8, acme-2 2, acme-3 2");
}

#[test]
fn who_asks_for_it_gets_a_new_division_at_once_and_only_for_that_time() {
    let mut federation = Federation::priced(&[("acme-1", 0)]);
    let until =
        |until: Option<i64>| move |rules: &mut PlacementRules| rules.rebalance_until = until;
    federation.put_cores(4, until(None));
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 4");
    let join = |clock: &mut Clock, name: &str| {
        let mut row = member_row(name, 3);
        row.level = Level::NEWEST;
        clock.0.state.members.insert(name.parse().unwrap(), row);
    };
    join(&mut clock, "acme-2");
    assert_eq!(clock.at(5_000), "stays");
    clock.0.put_cores(4, until(Some(TIME + 6_000)));
    assert_eq!(clock.at(5_001), "acme-1 4, acme-2 2");
    assert_eq!(clock.at(5_002), "acme-1 2, acme-2 2");
    join(&mut clock, "acme-3");
    assert_eq!(clock.at(6_000), "stays");
}

#[test]
fn what_may_move_and_goes_by_room_moves_once_to_who_has_none_of_it() {
    let mut federation = Federation::priced(&[("acme-1", 0), ("acme-2", 0), ("acme-3", 0)]);
    for (name, cores) in [("acme-1", 5), ("acme-2", 9), ("acme-3", 3)] {
        federation.report(name, cores, false);
    }
    federation.schedule("acme-3", Scheduling::Cordoned);
    federation.put_cores(4, |rules| {
        rules.divide = Division::ByCapacity;
        rules.rebalance = Rebalance::WhenUneven;
    });
    let mut clock = Clock(federation);
    assert_eq!(clock.at(0), "acme-1 1, acme-2 3");
    clock.0.schedule("acme-3", Scheduling::Enabled);
    assert_eq!(clock.at(1), "stays");
    assert_eq!(clock.at(1_000), "acme-1 1, acme-2 3, acme-3 1");
    assert_eq!(clock.at(1_001), "acme-1 1, acme-2 2, acme-3 1");
    assert_eq!(clock.at(1_002), "stays");
    assert_eq!(clock.at(5_000), "stays");
}

proptest! {
    /// Several workloads share the room of members, and each makes room for the others when it
    /// moves.
    #[test]
    fn what_may_move_comes_to_rest(
        members in prop::collection::vec((1_u32..16, 0_u64..3, any::<bool>()), 2..6),
        workloads in prop::collection::vec((1_u32..12, 0_u8..7), 1..4),
    ) {
        let names = ["acme-1", "acme-2", "acme-3", "beta-1", "gamma-1"];
        let members: Vec<_> = names.into_iter().zip(members).collect();
        let prices: Vec<_> = members.iter().map(|(name, (_, price, _))| (*name, price + 1)).collect();
        let mut federation = Federation::priced(&prices);
        for (name, (room, _, late)) in &members {
            federation.report(name, *room, false);
            let scheduling = if *late { Scheduling::Cordoned } else { Scheduling::Enabled };
            federation.schedule(name, scheduling);
        }
        for (number, (replicas, kind)) in workloads.iter().enumerate() {
            let mut rules = PlacementRules::new(Mode::Divided);
            rules.replicas = Some(*replicas);
            rules.rebalance = Rebalance::WhenUneven;
            match kind {
                0 => rules.prefer = vec![cheapest()],
                1 => rules.weights = vec![weighed("acme-2", Some(3), Some(1), Some(4))],
                2 => rules.divide = Division::ByCapacity,
                6 => {
                    rules.weights = vec![weighed("acme-2", None, Some(3), None), weighed("beta-1", None, Some(2), None)];
                    rules.rebalance = Rebalance::Never;
                }
                3 => rules.spread = vec![Spread { by: Some(FailureDomain::Owner), min: Some(2), max_skew: Some(1), ..Spread::default() }],
                _ => {}
            }
            federation.put_named(&format!("acme/shop/w{number}"), vec![web(1)], rules);
        }
        let step = |federation: &mut Federation, second: u64| {
            for key in federation.state.workloads.keys().cloned().collect::<Vec<_>>() {
                for (name, _) in &federation.state.placements.rows(&key) {
                    federation.come(&key, name.as_str(), PlacementPhase::Ready);
                }
            }
            federation.at(second)
        };
        for second in 0..30 {
            step(&mut federation, second);
        }
        let placed = |federation: &Federation| -> u32 {
            let keys = federation.state.workloads.keys();
            let rows = keys.flat_map(|key| federation.state.placements.of(key));
            rows.map(|(_, row)| row.share.total()).sum()
        };
        let before = placed(&federation);
        for (name, _) in &members {
            federation.schedule(name, Scheduling::Enabled);
        }
        let mut decided: Vec<_> = (1_000..1_100).map(|second| step(&mut federation, second)).collect();
        prop_assert_eq!(decided.pop().unwrap(), "", "{:?}", decided);
        prop_assert!(placed(&federation) >= before, "{:?}", decided);
    }
}
