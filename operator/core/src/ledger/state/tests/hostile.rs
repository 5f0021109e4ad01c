//! Whatever a member writes into a command it signs, nobody panics: each voter applies the same
//! entry, so one that stops a voter stops the federation, and again after each restart. Nor does
//! the planner, which reads what was accepted.
//!
//! Commands of every kind are changed at random places of their JSON. `PROPTEST_CASES=100000` tries
//! more.

use proptest::prelude::*;
use serde_json::Value;

#[path = "../../../../../fuzz/src/places.rs"]
mod places;

use places::places;

use super::{
    properties::{POOL, Step, step},
    *,
};
use crate::{
    capacity::Capacities,
    invariants,
    schedule::{Observations, Planner, SoftState},
};

/// The well-formed command that a case starts from, before any [`Change`] is made to it.
#[derive(Debug, Clone)]
enum Ask {
    Usual(Step),
    /// One of [`commands`].
    Rich(usize),
}

/// A change to one place in the JSON of a command.
#[derive(Debug, Clone)]
enum Change {
    Remove,
    Replace(Value),
    /// By a copy of what is at another place.
    Copy(usize),
    /// A list has its items several times.
    Repeat(usize),
}

fn ask() -> impl Strategy<Value = (Ask, Vec<(usize, Change)>)> {
    let ask = prop_oneof![
        step().prop_map(Ask::Usual),
        (0_usize..COMMANDS).prop_map(Ask::Rich),
    ];
    let place = 0_usize..1_000;
    let change = prop_oneof![
        Just(Change::Remove),
        junk().prop_map(Change::Replace),
        place.clone().prop_map(Change::Copy),
        (2_usize..40).prop_map(Change::Repeat),
    ];
    (ask, prop::collection::vec((place, change), 0..3))
}

/// Unexpected values for a field of a command.
fn junk() -> impl Strategy<Value = Value> {
    let numbers = [
        json!(0),
        json!(1),
        json!(7),
        json!(-1),
        json!(1.5),
        json!(u32::MAX),
        json!(i32::MIN),
        json!(i64::MAX),
        json!(u64::MAX),
        json!(1e300),
    ];
    let texts = [
        "",
        "one",
        "beta",
        WEB,
        "0",
        "-5",
        "9e99",
        "1Ti",
        "99999999999999999999",
        "200%",
        "* * * * *",
        "1 / 0 == 1",
        "member.labels['a'].size() > 0",
        "hanse.dev/member",
        "Deployment.apps/web",
        "~1/~0/..",
        "é\u{0}\u{202e}",
    ];
    let texts = texts.map(|text| json!(text)).into_iter();
    let others = [json!(null), json!([]), json!({}), json!(true)];
    let long = [json!("x".repeat(70_000)), json!({"a": {"b": [{"c": []}]}})];
    let all: Vec<Value> = numbers
        .into_iter()
        .chain(texts)
        .chain(others)
        .chain(long)
        .collect();
    prop::sample::select(all)
}

/// Changes the place of this number, counted from the root.
fn change(command: &mut Value, place: usize, change: &Change) {
    let paths = places(command);
    let path = &paths[place % paths.len()];
    let there = match change {
        Change::Copy(from) => command.pointer(&paths[from % paths.len()]).cloned(),
        _ => None,
    };
    if let (Change::Remove, Some((parent, name))) = (change, path.rsplit_once('/')) {
        match command.pointer_mut(parent) {
            Some(Value::Object(fields)) => drop(fields.remove(&name.replace("~1", "/"))),
            Some(Value::Array(items)) => drop(items.remove(name.parse().unwrap())),
            _ => {}
        }
        return;
    }
    let value = command.pointer_mut(path).unwrap();
    match (change, value) {
        (Change::Replace(junk), value) => *value = junk.clone(),
        (Change::Repeat(times), Value::Array(items)) => {
            let more = std::iter::repeat_n(items.clone(), *times);
            *items = more.flatten().collect();
        }
        (_, value) => *value = there.unwrap_or_default(),
    }
}

/// How many [`commands`] there are.
const COMMANDS: usize = 18;

/// Commands in which as many fields as possible are used, each with the number of a member that may
/// ask for it. Workloads are put on the generation that they have.
fn commands(ledger: &Ledger) -> [(u8, Value); COMMANDS] {
    let container = json!({
        "name": "web", "image": "registry.example/web:1",
        "resources": {"requests": {"cpu": "250m", "memory": "64Mi", "nvidia.com/gpu": 1}},
    });
    let pod = json!({
        "metadata": {"labels": {"app": "web"}},
        "spec": {"terminationGracePeriodSeconds": 20, "containers": [container], "initContainers": [container]},
    });
    let manifests = json!([
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
         "spec": {"replicas": 4, "selector": {"matchLabels": {"app": "web"}}, "template": pod}},
        {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "web"},
         "spec": {"minReplicas": 2, "maxReplicas": 9, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}},
        {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"},
         "spec": {"minAvailable": 2, "selector": {"matchLabels": {"app": "web"}}}},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"a": "b"}},
    ]);
    let job = json!([{
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "sum"},
        "spec": {"parallelism": 4, "completions": 9, "template": pod},
    }]);
    let labelled = json!({"matchExpressions": [{"key": "hanse.dev/provider", "operator": "In", "values": ["hetzner"]}]});
    let placement = json!({
        "mode": "Divided",
        "matchExpressions": [{"key": "tier", "operator": "DoesNotExist"}],
        "cel": "member.provider != 'nobody'", "maxPrice": 900_000_000_000_u64,
        "prefer": [{"members": labelled}, {"price": "Lowest"}],
        "rebalance": "WhenUneven", "tolerations": [{"key": "gpu"}], "survive": "Provider",
        "spread": [{"by": "Owner", "min": 1, "max": 4, "maxSkew": 2}, {"label": "hanse.dev/region", "min": 1}], "domicile": ["EU"],
    });
    let spec = json!({
        "manifests": manifests, "placement": placement, "priority": 5, "preemptible": true,
        "overrides": [{"members": labelled, "merge": {"spec": {"paused": false}}, "manifests": {"kind": "Deployment"}}],
        "failover": {"unplaceableAfterSeconds": 60, "standby": 1, "onDisconnect": "Stop"},
    });
    let simple =
        json!({"manifests": job, "placement": {"mode": "Divided", "divide": "ByCapacity"}});
    let pool = json!({
        "manifests": [manifests[0]], "placement": {
            "mode": "Divided", "replicas": 6, "apart": ["web"], "matchLabels": {"hanse.dev/provider": "hetzner"},
            "weights": [{"members": labelled, "weight": 3, "min": 1, "max": 5}],
            "replicasAt": [{"schedule": "0 8 * * 1-5", "timeZone": "Europe/Berlin", "replicas": 9}],
        },
    });
    let web = ledger.generation(WEB);
    let attributes = json!({
        "provider": "hetzner", "region": "fsn1", "jurisdiction": "DE", "labels": {"tier": "gold"},
        "taints": [{"key": "gpu", "value": "yes", "effect": "NoSchedule"}], "prices": {"cpu": 20_000, "memory": 3_000},
    });
    let kind = json!({"group": "apps", "kind": "Deployment"});
    let epoch = ledger.state.index;
    [
        json!({"putWorkload": {"key": WEB, "base": web, "spec": spec}}),
        json!({"putWorkload": {"key": POOL, "base": ledger.generation(POOL), "spec": pool}}),
        json!({"removeWorkload": {"key": "beta/shop/sum", "seen": ledger.generation("beta/shop/sum")}}),
        json!({"putWorkload": {"key": "beta/shop/sum", "base": ledger.generation("beta/shop/sum"), "spec": simple}}),
        json!({"try": {"key": WEB, "spec": spec}}),
        json!({"describe": {"attributes": attributes, "version": "1.0.0", "level": 2}}),
        json!({"volunteer": {"address": "two.example:7443", "level": 2}}),
        json!({"publishKinds": {"kinds": [kind]}}),
        json!({"invite": {"invitation": key(98).public(), "owner": "delta", "expiresMs": NOW_MS + 5}}),
        json!({"setTimings": {"timings": {"leaseMs": 8_000, "heartbeatMs": 500}}}),
        json!({"stray": {"workload": WEB}}),
        json!({"complete": {"workload": "beta/shop/sum", "objects": {"Job.batch/sum": Digest([1; 32])}}}),
        json!({"fail": {"workload": "beta/shop/sum", "objects": {"Job.batch/sum": {"manifest": Digest([1; 32]), "message": "no"}}}}),
        json!({"confirmRemoval": {"workload": WEB, "epoch": epoch}}),
        json!({"removeWorkload": {"key": WEB, "seen": web, "orphan": true}}),
        json!({"noteCost": {"member": "two", "lost": epoch, "cost": {"lostMs": 1, "readyMs": 2, "replicas": 3}}}),
        json!({"settleTimings": {"since": epoch}}),
        json!({"revoke": {"member": "nobody"}}),
    ]
    .map(|command| {
        let is_of_beta = command.to_string().contains("beta/");
        (if is_of_beta { 2 } else { 1 }, command)
    })
}

impl Ledger {
    pub(super) fn of_the_newest_level() -> Self {
        let mut ledger = Self::of(4);
        let describe = Command::Describe {
            attributes: Attributes::default(),
            version: String::new(),
            level: Level::NEWEST,
            memory: 0,
        };
        accepted(ledger.ask(1, &describe));
        accepted(ledger.ask(1, &Command::RaiseLevel { to: Level::NEWEST }));
        ledger
    }

    /// The member says this, and signs it.
    fn hear(&mut self, number: u8, lane: Lane, body: &Value) -> Outcome {
        let usual = match lane {
            Lane::Member => remove("acme/shop/none"),
            Lane::Leader => Command::RaiseLevel { to: Level(1) },
        };
        let mut signed = self.sign(number, &usual);
        signed.body = body.to_string();
        let signed = SignedCommand::sign_body(&FEDERATION, &key(number), &signed);
        self.apply(&signed)
    }
}

#[test]
fn every_command_here_is_one_that_is_known_and_each_workload_is_accepted() {
    let mut ledger = Ledger::of_the_newest_level();
    for (number, command) in commands(&ledger) {
        let read: Result<Command, _> = serde_json::from_value(command.clone());
        assert!(read.is_ok(), "{read:?}: {command:#}");
        if command.get("putWorkload").is_some() {
            accepted(ledger.hear(number, Lane::Member, &command));
        }
    }
}

/// The commands with which the search of `operator/fuzz` begins.
const EXAMPLES: [&str; 6] = [
    include_str!("../../../../../fuzz/corpus/ledger/descriptions.json"),
    include_str!("../../../../../fuzz/corpus/ledger/invitations.json"),
    include_str!("../../../../../fuzz/corpus/ledger/removals.json"),
    include_str!("../../../../../fuzz/corpus/ledger/settings.json"),
    include_str!("../../../../../fuzz/corpus/ledger/tasks.json"),
    include_str!("../../../../../fuzz/corpus/ledger/workloads.json"),
];

#[test]
fn the_examples_of_the_fuzzer_are_commands_and_harmless() {
    let mut ledger = Ledger::of_the_newest_level();
    for (number, command) in EXAMPLES.iter().flat_map(|text| examples(text)) {
        ledger.ask(number, &command);
        assert_eq!(invariants::check(&ledger.state), Ok(()), "{command:?}");
    }
}

fn examples(text: &str) -> Vec<(u8, Command)> {
    serde_json::from_str(text).unwrap()
}

proptest! {
    #[test]
    fn whatever_members_sign_nobody_panics_and_the_rules_hold(asks in prop::collection::vec(ask(), 1..40)) {
        let mut ledger = Ledger::of_the_newest_level();
        let mut planner = Planner::default();
        let (observations, capacities) = (Observations::default(), Capacities::default());
        for (ask, changes) in asks {
            let (number, mut command) = match ask {
                Ask::Usual(step) => {
                    let (number, command) = step.command(&ledger);
                    (number, serde_json::to_value(command).unwrap())
                }
                Ask::Rich(which) => commands(&ledger)[which].clone(),
            };
            let lane = serde_json::from_value(command.clone()).map_or(Lane::Member, |it: Command| it.lane());
            for (place, what) in &changes {
                change(&mut command, *place, what);
            }
            ledger.hear(number, lane, &command);
            prop_assert_eq!(invariants::check(&ledger.state), Ok(()), "after {}", command);

            let soft = SoftState::of_all_heard(&observations, &capacities);
            let plan = planner.plan(&ledger.state, soft);
            if !plan.is_empty() {
                ledger.ask(1, &ledger.state.assignment(plan));
                prop_assert_eq!(invariants::check(&ledger.state), Ok(()), "planned after {}", command);
            }
        }
        for (name, row) in ledger.state.members.iter() {
            let slice = ledger.slice(name.as_str());
            prop_assert_eq!(slice.is_none(), row.lease.is_revoked());
        }
        let written = ledger.state.encode().unwrap();
        let known = ledger.state.level;
        prop_assert_eq!(State::decode(&written, known).ok(), Some(ledger.state));
    }
}
