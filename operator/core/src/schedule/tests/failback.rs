//! Failback: replicas that other members took over move back to a member that has returned. Times
//! are in seconds of the leader's clock.

use super::{capacity::web, preference::labelled, *};
use crate::workload::SurgeWhen;

/// A federation whose hosts are ready with what they have, except those that are slow.
struct Hosts {
    federation: Federation,
    slow: BTreeSet<&'static str>,
}

impl Hosts {
    fn of(federation: Federation) -> Self {
        let mut hosts = Self {
            federation,
            slow: BTreeSet::new(),
        };
        hosts.at(0);
        assert_eq!(hosts.at(1), "");
        hosts
    }

    fn six_on_three() -> Self {
        Self::of(Federation::of(&["acme-1", "beta-1", "gamma-1"]).with(Mode::Divided, Some(6)))
    }

    fn lose(&mut self, name: &str) -> &mut Self {
        self.federation.lose(name);
        self
    }

    fn heal(&mut self, name: &str) -> &mut Self {
        let epoch = Epoch(self.federation.index + 1);
        self.federation
            .change(name, |row| row.lease = Lease::Held { epoch });
        self
    }

    /// The plan from [`Federation::at`], after every host has reported on its placements.
    fn at(&mut self, second: u64) -> String {
        let keys: Vec<_> = self.federation.state.workloads.keys().cloned().collect();
        for key in keys {
            for (name, _) in &self.federation.state.placements.rows(&key) {
                let phase = if self.slow.contains(name.as_str()) {
                    PlacementPhase::Applied
                } else {
                    PlacementPhase::Ready
                };
                self.federation.come(&key, name.as_str(), phase);
            }
        }
        self.federation.at(second)
    }
}

#[test]
fn ten_minutes_after_a_lost_member_is_back_it_gets_its_part_and_is_ready_before_others_give_it_up()
{
    let mut hosts = Hosts::six_on_three();
    assert!(hosts.lose("beta-1").at(10).starts_with("beta-1 -"));
    assert_eq!(hosts.heal("beta-1").at(100), "");
    assert_eq!(hosts.at(699), "");
    hosts.slow.insert("beta-1");
    let why = "beta-1 is back";
    assert_eq!(hosts.at(700), format!("beta-1 2, 2 more ({why})"));
    assert_eq!(hosts.at(701), "");
    hosts.slow.clear();
    assert_eq!(
        hosts.at(720),
        format!("acme-1 2 ({why}); beta-1 2 ({why}); gamma-1 2 ({why})")
    );
    assert_eq!(hosts.at(721), "");
    assert_eq!(hosts.at(5_000), "");
}

#[test]
fn a_member_that_is_lost_again_meanwhile_waits_anew_and_one_that_is_lost_on_the_way_back_costs_nothing()
 {
    let mut hosts = Hosts::six_on_three();
    hosts.lose("beta-1").at(10);
    assert_eq!(hosts.heal("beta-1").at(100), "");
    assert_eq!(hosts.lose("beta-1").at(500), "");
    assert_eq!(hosts.heal("beta-1").at(600), "");
    assert_eq!(hosts.at(1_199), "");
    hosts.slow.insert("beta-1");
    assert_eq!(hosts.at(1_200), "beta-1 2, 2 more (beta-1 is back)");
    assert_eq!(hosts.lose("beta-1").at(1_210), "beta-1 - (beta-1 was lost)");
    assert_eq!(
        hosts.federation.shares(),
        [("acme-1".into(), 3), ("gamma-1".into(), 3)].into()
    );
}

/// The shares of a source that is scaled from one replica to three just after its return.
fn scaled_up_source(failback_after_seconds: Option<u32>) -> BTreeMap<String, u32> {
    let scale = |federation: &mut Federation, replicas| {
        let prefer = vec![labelled("hanse.dev/member", "acme-1")];
        federation.put(Mode::Divided, Some(replicas), |rules| {
            rules.prefer.clone_from(&prefer);
        });
        federation.respecify(WEB, |spec| {
            spec.source = serde_json::from_value(json!({"member": "acme-1"})).unwrap();
            spec.failover.failback_after_seconds = failback_after_seconds;
        });
    };
    let mut federation = Federation::of(&["acme-1", "beta-1"]);
    for name in ["acme-1", "beta-1"] {
        federation.change(name, |row| row.level = Level::NEWEST);
    }
    scale(&mut federation, 1);
    let mut hosts = Hosts::of(federation);
    hosts.lose("acme-1").at(10);
    hosts.heal("acme-1").at(100);
    assert_eq!(hosts.federation.shares(), [("beta-1".into(), 1)].into());
    scale(&mut hosts.federation, 3);
    for second in 101..105 {
        hosts.at(second);
    }
    assert_eq!(hosts.at(5_000), "");
    hosts.federation.shares()
}

#[test]
fn a_source_that_is_scaled_up_takes_all_replicas_unless_its_owner_wants_no_failback() {
    assert_eq!(scaled_up_source(None), [("acme-1".into(), 3)].into());
    assert_eq!(
        scaled_up_source(Some(0)),
        [("acme-1".into(), 2), ("beta-1".into(), 1)].into()
    );
}

/// A release without volumes whose source is `source`. `companion` keeps it from surging.
fn put_release(federation: &mut Federation, source: &str, replicas: u32, companion: (&str, &str)) {
    let (version, kind) = companion;
    let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": replicas}});
    let other = json!({"apiVersion": version, "kind": kind, "metadata": {"name": "other"}});
    for name in ["acme-1", "beta-1"] {
        federation.change(name, |row| {
            row.level = Level::NEWEST;
            grants(row)[0].kinds.insert(GroupKind::of(&other));
        });
    }
    let rules = PlacementRules {
        prefer: vec![labelled("hanse.dev/member", source)],
        ..PlacementRules::new(Mode::Divided)
    };
    federation.put_objects(vec![web, other], rules);
    federation.respecify(WEB, |spec| {
        spec.source = serde_json::from_value(json!({"member": source})).unwrap();
        spec.failover.standby = 1;
    });
}

const COMPANIONS: [(&str, &str); 3] = [
    ("secrets.example.com/v1", "EncryptedSecret"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
];

impl Hosts {
    fn of_release(companion: (&str, &str)) -> Self {
        let mut federation = Federation::of(&["acme-1", "beta-1"]);
        put_release(&mut federation, "acme-1", 1, companion);
        let mut hosts = Self {
            federation,
            slow: BTreeSet::new(),
        };
        assert_eq!(hosts.settled_at(0), ["acme-1"]);
        hosts
    }

    /// The hosts once the plans from `second` on have ended.
    fn settled_at(&mut self, second: u64) -> Vec<String> {
        for later in 0..4 {
            self.at(second + later);
        }
        assert_eq!(self.at(second + 4), "");
        self.federation.shares().into_keys().collect()
    }
}

#[test]
fn a_release_that_may_not_surge_returns_to_its_source_too() {
    for companion in COMPANIONS {
        let mut hosts = Hosts::of_release(companion);
        assert_eq!(hosts.lose("acme-1").settled_at(10), ["beta-1"]);
        assert_eq!(hosts.heal("acme-1").settled_at(100), ["beta-1"]);
        assert_eq!(hosts.settled_at(700), ["acme-1"], "{companion:?}");
    }
}

#[test]
fn a_new_source_takes_all_replicas_after_the_wait_or_when_it_is_scaled_up() {
    for companion in COMPANIONS {
        let mut hosts = Hosts::of_release(companion);
        put_release(&mut hosts.federation, "beta-1", 1, companion);
        assert_eq!(hosts.settled_at(100), ["acme-1"]);
        assert_eq!(hosts.settled_at(700), ["beta-1"], "{companion:?}");

        put_release(&mut hosts.federation, "acme-1", 2, companion);
        assert_eq!(hosts.settled_at(800), ["acme-1"], "{companion:?}");
    }
}

#[test]
fn what_left_a_drained_member_moves_back_once_it_is_uncordoned() {
    let mut hosts = Hosts::six_on_three();
    hosts.federation.schedule("beta-1", Scheduling::Drained);
    hosts.at(10);
    hosts.at(11);
    assert!(!hosts.federation.shares().contains_key("beta-1"));
    assert_eq!(hosts.at(1_000), "");
    hosts.federation.schedule("beta-1", Scheduling::Enabled);
    assert_eq!(hosts.at(1_001), "");
    assert_eq!(hosts.at(1_601), "beta-1 2, 2 more (beta-1 is back)");
    assert!(hosts.at(1_602).contains("gamma-1 2"));
}

#[test]
fn the_only_replica_moves_back_and_what_may_not_run_twice_or_is_told_not_to_stays() {
    let one = || Federation::of(&["acme-1", "beta-1"]).with(Mode::Divided, Some(1));
    let mut hosts = Hosts::of(one());
    hosts.lose("acme-1").at(10);
    assert_eq!(hosts.heal("acme-1").at(20), "");
    assert_eq!(hosts.at(620), "acme-1 1, 1 more (acme-1 is back)");
    let why = "acme-1 is back";
    assert_eq!(hosts.at(621), format!("beta-1 - ({why}); acme-1 1 ({why})"));

    let stays = |hosts: &mut Hosts| {
        hosts.lose("acme-1").at(10);
        hosts.heal("acme-1").at(20);
        assert_eq!(hosts.at(9_000), "");
    };
    let single = Federation::of(&["acme-1", "beta-1"]).with(Mode::Single, None);
    stays(&mut Hosts::of(single));
    let mut never = Hosts::of(one());
    let workload = never
        .federation
        .state
        .workloads
        .get_mut(&WEB.parse::<WorkloadKey>().unwrap());
    let workload = workload.unwrap();
    let mut spec = (*workload.spec).clone();
    spec.failover.failback_after_seconds = Some(0);
    workload.spec = spec.clone().into();
    stays(&mut never);
    spec.failover.failback_after_seconds = None;
    spec.failover.surge = SurgeWhen::Never;
    let mut once = Hosts::of(one());
    let workloads = &mut once.federation.state.workloads;
    workloads
        .get_mut(&WEB.parse::<WorkloadKey>().unwrap())
        .unwrap()
        .spec = spec.into();
    stays(&mut once);
}

#[test]
fn a_member_with_less_room_than_before_gets_what_fits() {
    let names = ["acme-1", "beta-1"];
    let mut federation = Federation::of(&names);
    for name in names {
        federation.report(name, 9, true);
    }
    let mut placement = PlacementRules::new(Mode::Divided);
    placement.replicas = Some(6);
    federation.put_objects(vec![web(1)], placement);
    let mut hosts = Hosts::of(federation);
    hosts.lose("beta-1").at(10);
    hosts.heal("beta-1").at(20);
    hosts.federation.report("beta-1", 1, true);
    assert_eq!(hosts.at(620), "beta-1 1, 1 more (beta-1 is back)");
    let why = "beta-1 is back";
    assert_eq!(hosts.at(621), format!("acme-1 5 ({why}); beta-1 1 ({why})"));
    assert_eq!(hosts.at(622), "");
}

proptest! {
    /// Members are lost, return or are slow at any time. A failback removes a ready replica only if
    /// that replica is surplus, and every failback ends.
    #[test]
    fn moving_back_takes_nothing_that_is_not_ready_there(
        replicas in 1_u32..9,
        events in prop::collection::vec((0_usize..4, 0_u8..4, 1_u64..700), 1..24),
    ) {
        let names = ["acme-1", "acme-2", "beta-1", "gamma-1"];
        let mut hosts = Hosts::of(Federation::of(&names).with(Mode::Divided, Some(replicas)));
        let (mut second, mut serving) = (2, hosts.federation.shares());
        for (member, event, later) in events {
            second += later;
            let name = names[member];
            match event {
                0 => drop(hosts.lose(name)),
                1 => drop(hosts.heal(name)),
                2 => drop(hosts.slow.insert(name)),
                _ => drop(hosts.slow.remove(name)),
            }
            // The members that are not slow report their whole share as ready.
            for (name, share) in hosts.federation.shares() {
                if !hosts.slow.contains(name.as_str()) {
                    serving.insert(name, share);
                }
            }
            // Nothing is known of a member that is lost.
            let members = &hosts.federation.state.members;
            serving.retain(|name, _| members[&name.parse::<MemberName>().unwrap()].lease.is_held());
            let rows = hosts.federation.state.placements.rows(&WEB.parse().unwrap());
            let surges = rows.values().filter_map(|row| row.surge.as_ref());
            let extra: u32 = surges.map(|surge| surge.share.total()).sum();
            let before = serving.values().sum::<u32>().saturating_sub(extra);
            hosts.at(second);
            let shares = hosts.federation.shares();
            serving.retain(|name, _| shares.contains_key(name));
            for (name, runs) in &mut serving {
                *runs = (*runs).min(shares[name]);
            }
            let after: u32 = serving.values().sum();
            prop_assert!(after >= replicas.min(before), "{shares:?}, of which {serving:?} serve");
        }
        hosts.slow.clear();
        // Each member that is back takes two: one to become ready, and one for the others to give
        // up what it has.
        for round in 1..=names.len() as u64 * 2 {
            hosts.at(second + round * 700);
        }
        prop_assert_eq!(hosts.at(second + 10_000), "");
        let shares = hosts.federation.shares();
        prop_assert!(shares.values().sum::<u32>() >= replicas);
    }
}

#[test]
fn a_silent_member_that_has_no_part_holds_up_nobody() {
    let names = ["acme-1", "beta-1", "gamma-1", "delta-1"];
    let mut federation = Federation::of(&names).with(Mode::Divided, Some(6));
    federation.schedule("delta-1", Scheduling::Cordoned);
    let mut hosts = Hosts::of(federation);
    hosts.lose("beta-1").at(10);
    hosts.federation.schedule("delta-1", Scheduling::Enabled);
    assert_eq!(hosts.heal("beta-1").at(100), "");
    hosts.federation.silent.insert("delta-1".parse().unwrap());
    assert_eq!(hosts.at(700), "beta-1 2, 2 more (beta-1 is back)");
}
