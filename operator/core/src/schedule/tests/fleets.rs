//! Golden plans: what runs where in fleets such as people have, and after a loss. A change of the
//! planner shows here as a difference to read.

use std::fmt::Write as _;

use serde_json::Value;

use super::{capacity::deployment, *};

/// Members (owned by the part of their name before the hyphen) with their attributes and what is
/// free on their one node, Deployments with what a replica requests, and the members that are then
/// lost at once.
fn fleets() -> Value {
    let free = |cores: u32| json!({"cpu": cores, "pods": 100});
    let at = |provider: &str, cores: u32| json!({"provider": provider, "free": free(cores)});
    json!({
        "one cluster": {
            "members": {"acme-1": {}},
            "workloads": {"web": {"replicas": 3}},
            "lost": ["acme-1"],
        },
        "three equal clusters": {
            "members": {"acme-1": {}, "acme-2": {}, "acme-3": {}},
            "workloads": {"web": {"replicas": 7}, "queue": {"mode": "Single"}, "agent": {"mode": "Duplicated"}},
            "lost": ["acme-1"],
        },
        "an own site with a cloud for what does not fit": {
            "members": {"acme-1": {"labels": {"site": "own"}, "free": free(4)}, "acme-2": {"free": free(64)}},
            "workloads": {"web": {"replicas": 6, "cpu": 1, "prefer": [{"members": {"matchLabels": {"site": "own"}}}]}},
            "lost": ["acme-1"],
        },
        "the cheapest cluster, and one replica at another provider": {
            "members": {
                "acme-1": {"provider": "a", "prices": {"cpu": 9000}}, "acme-2": {"provider": "a", "prices": {"cpu": 8000}},
                "acme-3": {"provider": "b", "prices": {"cpu": 20000}},
            },
            "workloads": {"web": {"replicas": 5, "cpu": 1, "prefer": [{"price": "Lowest"}], "spread": [{"by": "Provider", "min": 2}]}},
            "lost": ["acme-2"],
        },
        "even over providers of different size": {
            "members": {"acme-1": at("a", 8), "acme-2": at("a", 8), "acme-3": at("a", 8), "acme-4": at("b", 8)},
            "workloads": {"web": {"replicas": 8, "cpu": 1, "spread": [{"by": "Provider", "maxSkew": 1}]}},
            "lost": ["acme-4"],
        },
        "accelerators in two clusters of four": {
            "members": {
                "acme-1": {"free": {"cpu": 32, "pods": 100}}, "acme-2": {"free": {"cpu": 8, "nvidia.com/gpu": 2, "pods": 100}},
                "acme-3": {"free": {"cpu": 8, "nvidia.com/gpu": 1, "pods": 100}}, "acme-4": {"free": {"cpu": 32, "pods": 100}},
            },
            "workloads": {"model": {"replicas": 3, "nvidia.com/gpu": 1}, "web": {"replicas": 4, "cpu": 1}},
            "lost": ["acme-3"],
        },
        "data that stays in the European Union": {
            "members": {"acme-1": {"jurisdiction": "DE"}, "acme-2": {"jurisdiction": "FR"}, "acme-3": {"jurisdiction": "CH"}},
            "workloads": {"records": {"replicas": 4, "domicile": ["EU"]}},
            "lost": ["acme-1", "acme-2"],
        },
        "a large cluster and two small ones": {
            "members": {"acme-1": {"labels": {"size": "large"}}, "acme-2": {}, "acme-3": {}},
            "workloads": {"web": {"replicas": 10, "weights": [{"members": {"matchLabels": {"size": "large"}}, "weight": 3}]}},
            "lost": ["acme-1"],
        },
        "a cache beside its database, and a batch away from it": {
            "members": {"acme-1": {}, "acme-2": {}, "acme-3": {}},
            "workloads": {
                "database": {"mode": "Single"}, "cache": {"mode": "Single", "together": ["database"]},
                "batch": {"replicas": 4, "apart": ["database"]},
            },
            "lost": ["acme-1"],
        },
        "a cluster for those who tolerate it": {
            "members": {"acme-1": {"taints": [{"key": "edge", "value": "", "effect": "NoSchedule"}]}, "acme-2": {}},
            "workloads": {"web": {"replicas": 4}, "sensor": {"replicas": 4, "tolerations": [{"key": "edge"}]}},
            "lost": ["acme-2"],
        },
        "two owners who host each other": {
            "members": {"acme-1": {}, "acme-2": {}, "beta-1": {}, "beta-2": {}},
            "workloads": {"web": {"replicas": 6}, "queue": {"mode": "Single"}},
            "lost": ["acme-1", "acme-2"],
        },
        "a fleet that is full": {
            "members": {"acme-1": at("a", 2), "acme-2": at("b", 3)},
            "workloads": {"web": {"replicas": 7, "cpu": 1}},
            "lost": ["acme-2"],
        },
    })
}

fn parsed<T: serde::de::DeserializeOwned>(value: &Value) -> T {
    serde_json::from_value(value.clone()).unwrap_or_else(|error| panic!("{value}: {error}"))
}

impl Federation {
    fn fleet(fleet: &Value) -> Self {
        let members: BTreeMap<String, Value> = parsed(&fleet["members"]);
        let names: Vec<_> = members.keys().map(String::as_str).collect();
        let mut federation = Self::of(&names);
        for (name, described) in &members {
            federation.change(name, |row| {
                row.level = Level::NEWEST;
                row.attributes = parsed(described);
            });
            if !described["free"].is_null() {
                federation.report_free(name, &described["free"], true);
            }
        }
        let workloads: BTreeMap<String, Value> = parsed(&fleet["workloads"]);
        for (name, asked) in &workloads {
            let mut rules = json!({"mode": "Divided"});
            json_patch::merge(&mut rules, asked);
            let requests = json!({"cpu": asked["cpu"], "nvidia.com/gpu": asked["nvidia.com/gpu"]});
            let deployment = deployment(name, &requests);
            federation.put_named(
                &format!("acme/shop/{name}"),
                vec![deployment],
                parsed(&rules),
            );
        }
        federation
    }

    /// Plans until nothing changes, then lists for each workload its placements, the failure domain
    /// whose loss it survives, and the reason if it is not wholly placed.
    fn rested(&mut self, second: u64) -> String {
        for second in second..second + 20 {
            if self.at(second).is_empty() {
                break;
            }
        }
        assert_eq!(self.at(second + 20), "", "it goes on");
        let found = found(&self.planner);
        let mut text = String::new();
        for (key, (unplaced, findings)) in &found {
            let rows = self.state.placements.of(key);
            let runs = rows.map(|(name, row)| format!("{name} {}", row.share.total()));
            let runs = runs.collect::<Vec<_>>().join(", ");
            let survives = findings
                .survives
                .map_or_else(|| "nothing".to_owned(), |it| it.to_string());
            let unplaced = unplaced
                .as_ref()
                .map_or_else(String::new, |why| format!("; {why}"));
            writeln!(
                text,
                "    {}: {runs}; survives {survives}{unplaced}",
                key.name
            )
            .unwrap();
        }
        text
    }
}

#[test]
fn fleets_such_as_people_have_are_planned_like_this() {
    let fleets: BTreeMap<String, Value> = parsed(&fleets());
    let mut text = String::new();
    for (name, fleet) in &fleets {
        let mut federation = Federation::fleet(fleet);
        let first = federation.rested(0);
        let lost: Vec<String> = parsed(&fleet["lost"]);
        for member in &lost {
            federation.lose(member);
        }
        let then = federation.rested(30);
        writeln!(text, "{name}\n{first}  without {}\n{then}", lost.join(", ")).unwrap();
    }
    insta::assert_snapshot!(text);
}
