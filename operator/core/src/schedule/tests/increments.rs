//! A planner that has seen every state so far plans the same as one that sees only the last.
//!
//! [`Federation::plan`] compares the two, in every test of the planner. Here are many workloads,
//! and everything that a plan depends on changes in any order.

use super::{capacity::web, *};
use crate::{
    capacity::image_number,
    domain::FailureDomain,
    id::NodeId,
    price::{Price, Prices},
    reason::Reason,
    schedule::history::observations::LeaveCause,
    selector::{Effect, Labelled, Taint},
    state::Seat,
    workload::{
        DIVIDE_ANNOTATION, ImagePreference, Preference, PricePreference, Rebalance, Share, Spread,
        Weight,
    },
};

const NAMES: [&str; 5] = ["acme-1", "acme-2", "beta-1", "gamma-1", "delta-1"];

/// A change to the federation between two plans.
#[derive(Debug, Clone, Copy)]
struct Event {
    kind: u8,
    member: usize,
    workload: u8,
    value: u8,
    /// Whether the ledger takes over the plan after it, all or half of it.
    applied: u8,
}

fn event() -> impl Strategy<Value = Event> {
    (0_u8..27, 0_usize..5, 0_u8..8, 0_u8..6, 0_u8..4).prop_map(
        |(kind, member, workload, value, applied)| Event {
            kind,
            member,
            workload,
            value,
            applied,
        },
    )
}

fn taint(value: u8) -> Option<Taint> {
    let effects = [Effect::NoSchedule, Effect::NoExecute];
    let taint = Taint {
        key: "gpu".to_owned(),
        value: String::new(),
        effect: effects[usize::from(value % 2)],
    };
    (value < 4).then_some(taint)
}

fn key(workload: u8) -> WorkloadKey {
    let namespace = ["shop", "billing"][usize::from(workload % 2)];
    format!("acme/{namespace}/w{workload}").parse().unwrap()
}

impl Federation {
    fn put_some(
        &mut self,
        Event {
            workload,
            value,
            kind,
            ..
        }: Event,
    ) {
        let mode = [Mode::Divided, Mode::Divided, Mode::Duplicated, Mode::Single];
        let mode = mode[usize::from(workload % 4)];
        let mut placement = PlacementRules::new(mode);
        if mode != Mode::Single {
            placement.replicas = Some(u32::from(value));
        }
        if kind.is_multiple_of(2) {
            placement.domicile = BTreeSet::from(["EU".into()]);
        }
        if (mode != Mode::Single) && kind > 1 {
            placement.spread = vec![Spread {
                by: Some(FailureDomain::Region),
                min: Some(u32::from(value) % 3 + 1),
                max: (kind == 3).then_some(3),
                max_skew: (mode == Mode::Divided).then_some(1),
                label: None,
            }];
        }
        if kind == 1 {
            placement.max_price = Some(Price(30_000));
        }
        if mode == Mode::Divided && kind < 2 {
            placement.weights = vec![Weight {
                members: Labelled {
                    match_labels: BTreeMap::from([("hanse.dev/owner".into(), "acme".into())]),
                    ..Labelled::default()
                },
                weight: Some(2),
                min: Some(1),
                max: Some(2),
            }];
        }
        if mode == Mode::Divided && kind == 0 {
            placement.rebalance = Rebalance::WhenUneven;
        }
        if value == 1 {
            let other = key((workload + 2) % 8).name;
            let names = if kind % 2 == 0 {
                &mut placement.together
            } else {
                &mut placement.apart
            };
            names.insert(other);
        }
        if value > 2 {
            let weight = (value > 3).then_some(u32::from(value));
            let by_price = Preference {
                price: Some(PricePreference::Lowest),
                weight,
                ..Preference::default()
            };
            let by_images = Preference {
                images: Some(ImagePreference::Present),
                weight,
                ..Preference::default()
            };
            placement.prefer = vec![by_images, by_price];
        }
        let mut manifests = vec![web(kind % 3)];
        manifests[0]["spec"]["template"]["spec"]["containers"][0]["image"] = json!("web");
        if value == 3 {
            manifests[0]["metadata"]["annotations"] = json!({DIVIDE_ANNOTATION: "Never"});
        }
        if value == 4 {
            manifests.push(
                json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "once"}}),
            );
        }
        self.put_named(&key(workload).to_string(), manifests, placement);
        let row = self.state.workloads.get_mut(&key(workload)).unwrap();
        let spec = Arc::make_mut(&mut row.spec);
        spec.priority = i32::from(kind);
        spec.preemptible = value < 3;
        if mode != Mode::Duplicated {
            spec.failover.standby = u32::from(kind % 3);
        }
        if value == 5 {
            let rule = HealthRule {
                kind: "Deployment".into(),
                ready: "true".into(),
                ..HealthRule::default()
            };
            Arc::make_mut(&mut row.spec).health = vec![rule];
        }
    }

    /// Something is seen of a host over time.
    fn observe(&mut self, event: Event) {
        let member: MemberName = NAMES[event.member].parse().unwrap();
        let settled = self.observations.settled().clone();
        self.observations = Observations::of(&key(event.workload), |about| match event.value % 4 {
            0 => about.leave(&member, "no room", LeaveCause::Refused),
            1 => about.limit(&member, event.value.into(), "no node"),
            2 => about.give_back(&member),
            _ => about.forgive(&member),
        });
        // Once one has been there for long enough, the others soon have, too.
        for name in settled.iter().chain([&member]) {
            self.observations.settle(name);
        }
    }

    /// A member reports how much room it has, and one image or none.
    fn measure(&mut self, Event { member, value, .. }: Event) {
        self.report(NAMES[member], value.into(), value.is_multiple_of(2));
        let member: MemberName = NAMES[member].parse().unwrap();
        let capacity = self.capacities.get_mut(&member).unwrap();
        let images = (value < 3).then(|| image_number("web"));
        Arc::make_mut(capacity).images = images.into_iter().collect();
    }

    /// A member grants one namespace or all, with a quota or without.
    fn grant(&mut self, name: &str, value: u8) {
        self.change(name, |row| {
            grants(row)[0].namespaces = if value.is_multiple_of(2) {
                GrantedNamespaces::Any
            } else {
                GrantedNamespaces::Named(BTreeSet::from(["shop".parse().unwrap()]))
            };
            let quota = ("cpu".to_owned(), (value / 2).to_string());
            grants(row)[0].limits.quota = [quota].into_iter().take(value.into()).collect();
        });
    }

    fn happen(&mut self, event: Event) {
        let name = NAMES[event.member];
        let member: MemberName = name.parse().unwrap();
        let workload = key(event.workload);
        let epoch = Epoch(self.index + 1);
        let even = event.value.is_multiple_of(2);
        match event.kind {
            0..=3 => self.put_some(event),
            4 => {
                if let Some(row) = self.state.workloads.get_mut(&workload) {
                    row.removed = true;
                    self.state.placements.remove_all_of(&workload);
                }
            }
            5 => {
                self.state.workloads.remove(&workload);
                self.state.placements.remove_all_of(&workload);
            }
            6 => drop(self.state.removals.remove_all_at(&member)),
            7 | 8 => {
                let set = if even {
                    &mut self.unheard
                } else {
                    &mut self.silent
                };
                if event.kind == 7 {
                    set.insert(member);
                } else {
                    set.remove(&member);
                }
            }
            9 => drop(self.change(name, |row| {
                let scheduling = [
                    Scheduling::Enabled,
                    Scheduling::Cordoned,
                    Scheduling::Drained,
                ];
                row.attributes.scheduling = scheduling[usize::from(event.value % 3)];
            })),
            10 => drop(self.change(name, |row| {
                row.attributes.jurisdiction = if even { "EU" } else { "CH" }.into();
                row.attributes.region = event.value.to_string();
                let price = Price(u64::from(event.value) * 10_000);
                row.attributes.prices = Prices([("cpu".to_owned(), price)].into());
                row.level = Level::NEWEST;
            })),
            11 => self.grant(name, event.value),
            12 => drop(self.change(name, |row| row.lease = Lease::Held { epoch })),
            13 => drop(self.change(name, |row| {
                row.lease = Lease::Lost {
                    epoch,
                    fenced: even,
                }
            })),
            14 => {
                if let Some(row) = self.state.workloads.get_mut(&workload) {
                    row.avoided.insert(member, "no room".into());
                }
            }
            15 => drop(self.change(name, |row| {
                row.attributes.taints = taint(event.value).into_iter().collect();
            })),
            16 => {
                let node = NodeId(u64::from(event.value));
                self.change(name, |row| {
                    let address = String::new();
                    row.seat = Some(Seat { node, address });
                });
                self.state.voters.insert(node);
            }
            22 if even => drop(self.control_planes_down.insert(member)),
            22 => drop(self.control_planes_down.remove(&member)),
            23 => {
                let node = NodeId(u64::from(event.value / 2));
                if even {
                    self.silent_voters.insert(node);
                } else {
                    self.silent_voters.remove(&node);
                }
            }
            24 => drop(self.change(name, |row| {
                row.level = if even { Level::NEWEST } else { Level::FIRST };
            })),
            20 => self.come(&workload, name, PlacementPhase::Ready),
            21 => self.come(&workload, name, PlacementPhase::Applied),
            25 => self.complete(&workload, "Job.batch/once"),
            26 => {
                let about = self.observations.of_mut(&workload);
                about.rebalance_requested = even;
                about.moves_left = u32::from(event.value).checked_sub(3);
            }
            17 | 18 => self.measure(event),
            _ => self.observe(event),
        }
    }
}

/// How many cores one pod of `web` asks for.
fn cores(workload: &Workload) -> i64 {
    let requested = "/spec/template/spec/containers/0/resources/requests/cpu";
    let web = workload.spec.manifests[0].object();
    web.pointer(requested)
        .map_or(0, |cores| i64::try_from(cores.as_u64().unwrap()).unwrap())
}

impl Federation {
    /// Whatever a plan places anew is where law, owners and room allow it. This says so once more,
    /// without the planner's filters.
    fn check_plan(&self, plan: &[PlacementChange]) {
        let mut added: BTreeMap<&MemberName, i64> = BTreeMap::new();
        for row in plan {
            let workload = &self.state.workloads[&row.workload];
            let before = self.state.placements.get(&row.workload, &row.member);
            let total = |share: Option<&Share>| i64::from(share.map_or(0, Share::total));
            let more = total(row.share.as_ref()) - total(before.map(|row| &row.share));
            // Where all of it runs in each host, one that has it runs what is added, too.
            let is_divided = workload.spec.placement.mode == Mode::Divided;
            let takes = more > 0 && (is_divided || before.is_none());
            if takes || matches!(row.reason, Reason::Preempted { .. }) {
                *added.entry(&row.member).or_default() += more * cores(workload);
            }
            if before.is_some() || row.share.is_none() {
                continue;
            }
            let (member, rules) = (&self.state.members[&row.member], &workload.spec.placement);
            let about = &member.attributes;
            assert!(member.lease.is_held(), "{row:?}");
            assert_eq!(about.scheduling, Scheduling::Enabled, "{row:?}");
            assert!(about.taints.is_empty(), "{row:?}");
            let is_inside = about.jurisdiction == "EU" || rules.domicile.is_empty();
            assert!(is_inside, "{row:?}");
            let mut grants = member.grants.iter();
            let is_granted = grants.any(|grant| match &grant.namespaces {
                GrantedNamespaces::Any => true,
                GrantedNamespaces::Named(names) => names.contains(&row.workload.namespace),
            });
            assert!(member.owner == row.workload.owner || is_granted, "{row:?}");
            let price = about.prices.0.get("cpu");
            let is_cheap = rules.max_price.is_none_or(|most| {
                let hour = price.map(|price| price.0 * cores(workload).unsigned_abs());
                hour.is_some_and(|hour| hour <= most.0)
            });
            assert!(is_cheap, "{row:?}");
        }
        for (member, cores) in added {
            let free = self.capacities.get(member);
            let free = free.map_or(i64::MAX, |it| it.shapes[0].free.get("cpu").cast_signed());
            assert!(cores * 1_000 <= free, "{member}: {cores} of {free}");
        }
    }

    /// The workloads that would lack something after the loss of a member: by a forecast of all
    /// losses, and by one simulation for each.
    fn short_of_room(&mut self) -> [BTreeSet<WorkloadKey>; 2] {
        self.state.voters.clear();
        self.state.index = self.index;
        let soft = self.soft();
        let mut forecast = Forecast::new(&self.state, soft);
        while forecast.simulate_next(soft) {}
        let drilled = forecast.shortages().iter();
        let drilled = drilled.filter(|(_, it)| it.domain == FailureDomain::Cluster);
        let held = self.state.members.iter();
        let held = held.filter(|(_, row)| row.lease.is_held());
        let simulated = held.flat_map(|(name, _)| {
            let (domain, lost) = (FailureDomain::Cluster, name.to_string());
            let asker = (name, &"acme".parse().unwrap());
            let lose = Change::Lose { domain, name: lost };
            let workloads = simulate(&self.state, soft, asker, &[lose])
                .unwrap()
                .workloads;
            workloads.into_iter().filter(|(_, it)| it.fails)
        });
        [
            drilled.map(|(key, _)| key.clone()).collect(),
            simulated.map(|(key, _)| key).collect(),
        ]
    }
}

proptest! {
    #[test]
    fn a_plan_does_not_depend_on_what_was_planned_before(events in prop::collection::vec(event(), 1..60)) {
        let mut federation = Federation::of(&NAMES[..4]);
        for (number, event) in events.into_iter().enumerate() {
            if number == 20 {
                federation.state.members.insert(NAMES[4].parse().unwrap(), member_row(NAMES[4], 9));
            }
            if federation.state.members.contains_key(&NAMES[event.member].parse::<MemberName>().unwrap()) {
                federation.happen(event);
            }
            let mut changes = federation.plan();
            federation.check_plan(&changes);
            if event.applied > 1 {
                changes.truncate(changes.len() / 2);
            }
            if event.applied > 0 {
                federation.index += 1;
                federation.state.apply_plan(federation.index, &changes);
            }
        }
        let [drilled, simulated] = federation.short_of_room();
        prop_assert_eq!(drilled, simulated);
    }

    /// Even where most of what may be added is used up.
    #[test]
    fn nor_where_the_budget_for_replicas_in_addition_is_short(
        counts in prop::collection::vec(0_u32..2_500, 6),
        events in prop::collection::vec((0_usize..4, any::<bool>(), 0_u8..6, 0_u32..2_500, any::<bool>()), 1..30),
    ) {
        let mut federation = Federation::of(&NAMES[..4]);
        let put = |federation: &mut Federation, workload: u8, replicas: u32| {
            let mut placement = PlacementRules::new(Mode::Divided);
            placement.replicas = Some(replicas);
            let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
            federation.put_named(&key(workload).to_string(), vec![web], placement);
        };
        for (workload, replicas) in (0..).zip(counts) {
            put(&mut federation, workload, replicas);
        }
        federation.step();
        for (member, silent, workload, replicas, edits) in events {
            let name: MemberName = NAMES[member].parse().unwrap();
            if edits && replicas < 500 {
                let drained = if silent { Scheduling::Drained } else { Scheduling::Enabled };
                federation.schedule(NAMES[member], drained);
            } else if edits && replicas < 1_500 {
                federation.come(&key(workload), NAMES[member], PlacementPhase::Ready);
            } else if edits {
                put(&mut federation, workload, replicas);
            } else if silent {
                federation.silent.insert(name);
            } else {
                federation.silent.remove(&name);
            }
            federation.step();
        }
    }
}
