//! Dry runs: each host applies the objects of an edited workload without storing them, and reports
//! the differences.
//!
//! ```text
//!  author's operator ── signs Command::Try ──► leader ── parts ──► each host ── Tried ──► leader ──► author
//! ```
//!
//! A trial changes nothing and never reaches the ledger. A host verifies the author and its own
//! grants first, as for a placement.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{
    command::{Command, SignedCommand},
    id::{MemberName, WorkloadKey},
    schedule::{SoftState, suppose_put},
    slice::{AssignedPlacement, placement_of},
    state::State,
    workload::{REFERENCE_ANNOTATION, SEAL_ANNOTATION},
};

/// The dry run for one host.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Trial {
    /// Which workload.
    pub workload: WorkloadKey,
    /// The placement that it would get.
    pub placement: AssignedPlacement,
}

/// One host's answer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Tried {
    /// Why it would run nothing of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// Whether it hosts the workload now and would not any more.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leaves: bool,
    /// The objects that would be others than now, or would be refused, each by its kind and name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub objects: BTreeMap<String, Effect>,
}

/// The effect on one object, without the values of Secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Effect {
    /// As it is; null if it does not exist.
    pub before: Value,
    /// As it would be; null if it would be removed, or is refused.
    pub after: Value,
    /// Why it would be refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}

/// Members that gave the same answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Alike {
    /// Their names.
    pub members: BTreeSet<MemberName>,
    /// The answer.
    pub tried: Tried,
}

impl Tried {
    /// The answer of a host that would run nothing of it.
    #[must_use]
    pub fn refused(why: impl Into<String>) -> Self {
        Self {
            refused: Some(why.into()),
            ..Self::default()
        }
    }
}

/// Puts members together that gave the same answer.
#[must_use]
pub fn alike(tried: BTreeMap<MemberName, Tried>) -> Vec<Alike> {
    let mut groups: Vec<Alike> = Vec::new();
    for (member, tried) in tried {
        let members = BTreeSet::from([member.clone()]);
        match groups.iter_mut().find(|group| group.tried == tried) {
            Some(group) => drop(group.members.insert(member)),
            None => groups.push(Alike { members, tried }),
        }
    }
    groups
}

/// The placement of each member that would host the workload of `proof`, which `asker` signed;
/// `None` for current hosts that would lose it. The error says why no trial is possible.
pub fn parts(
    state: &State,
    soft: SoftState<'_>,
    asker: &MemberName,
    proof: &SignedCommand,
) -> Result<BTreeMap<MemberName, Option<Trial>>, String> {
    let federation = state.federation.ok_or("there is no federation")?;
    let command = proof.verify(&federation);
    let command = command.map_err(|error| error.to_string())?;
    let Command::Try { key, spec } = command else {
        return Err("it is no trial".to_owned());
    };
    let row = state.members.get(asker);
    if row.is_none_or(|row| row.key != proof.issuer || row.owner != key.owner) {
        return Err(format!(
            "'{key}' is of another owner: ask in one of its clusters"
        ));
    }
    let after = suppose_put(state, soft, asker, &key, &spec);
    let (after, unplaced) = after.map_err(|error| error.to_string())?;
    let hosts = |state: &State| -> BTreeSet<MemberName> {
        let hosts = state.placements.of(&key).map(|(name, _)| name.clone());
        hosts.collect()
    };
    let (now, then) = (hosts(state), hosts(&after));
    if let Some(why) = unplaced.filter(|_| then.is_empty()) {
        return Err(format!("no member would run it: {why}"));
    }
    let trial = |name: &MemberName| {
        let placement = placement_of(&after, &key, name)?;
        Some(Trial {
            workload: key.clone(),
            placement: AssignedPlacement {
                proof: proof.clone().into(),
                home: asker.clone(),
                ..AssignedPlacement::clone(&placement)
            },
        })
    };
    let members = now.union(&then);
    Ok(members.map(|name| (name.clone(), trial(name))).collect())
}

/// Masks the values of a Secret, and marks the values that differ.
pub fn hide_secrets(before: &mut Value, after: &mut Value) {
    let is_secret = |object: &Value| {
        let annotations = &object["metadata"]["annotations"];
        object["apiVersion"] == "v1"
            && (object["kind"] == "Secret"
                || annotations[SEAL_ANNOTATION] == "true"
                || annotations[REFERENCE_ANNOTATION].is_string())
    };
    if !is_secret(before) && !is_secret(after) {
        return;
    }
    for field in ["data", "stringData", "binaryData"] {
        hide_values(field, before, after);
    }
    // `kubectl apply` keeps a copy of all values there.
    for object in [before, after] {
        let annotations = object.pointer_mut("/metadata/annotations");
        if let Some(annotations) = annotations.and_then(Value::as_object_mut) {
            annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
        }
    }
}

fn hide_values(field: &str, before: &mut Value, after: &mut Value) {
    let values = |object: &Value| object[field].as_object().cloned().unwrap_or_default();
    let (was, is) = (values(before), values(after));
    let hidden = |own: &Map<String, Value>, other: &Map<String, Value>, when: &str| {
        let hide = |(name, value): (&String, &Value)| {
            let differs = other.get(name).is_some_and(|other| other != value);
            let stars = if differs {
                format!("*** ({when})")
            } else {
                "***".to_owned()
            };
            (name.clone(), json!(stars))
        };
        own.iter().map(hide).collect::<Map<_, _>>()
    };
    for (object, data) in [
        (before, hidden(&was, &is, "before")),
        (after, hidden(&is, &was, "after")),
    ] {
        if !data.is_empty() {
            object[field] = Value::Object(data);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        capacity::Capacities,
        id::{FederationId, Generation, PrivateKey},
        level::Level,
        schedule::{Observations, member_row},
        state::Member,
        workload::{Mode, PlacementRules, WorkloadSpec},
    };

    const FEDERATION: FederationId = FederationId([7; 16]);

    fn key(seed: u8) -> PrivateKey {
        PrivateKey::from_seed(&[seed; 32])
    }

    /// The request that each member gets if `signer` asks for `command` as `acme-1`, or the reason
    /// for which no member is asked.
    fn asked(signer: u8, command: &Command) -> String {
        let mut state = State {
            federation: Some(FEDERATION),
            level: Level::NEWEST,
            ..State::default()
        };
        for (seed, name) in (1..).zip(["acme-1", "beta-1"]) {
            let row = Member {
                key: key(seed).public(),
                ..member_row(name, seed)
            };
            state.members.insert(name.parse().unwrap(), row);
        }
        let (observations, capacities) = (Observations::default(), Capacities::new());
        let soft = SoftState::of_all_heard(&observations, &capacities);
        let proof = SignedCommand::sign(&FEDERATION, &key(signer), 0, command);
        let asker = "acme-1".parse().unwrap();
        match parts(&state, soft, &asker, &proof) {
            Ok(parts) => {
                let parts = parts.into_iter().map(|(name, trial)| {
                    let placement = trial.unwrap().placement;
                    assert_eq!(*placement.proof, proof);
                    format!("{name} {}", placement.share)
                });
                parts.collect::<Vec<_>>().join(", ")
            }
            Err(why) => why,
        }
    }

    fn spec(replicas: u32, domicile: &str) -> WorkloadSpec {
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": replicas}});
        let mut rules = PlacementRules::new(Mode::Divided);
        rules.domicile = [domicile.to_owned()]
            .into_iter()
            .filter(|it| !it.is_empty())
            .collect();
        WorkloadSpec::new(vec![web], rules, &"shop".parse().unwrap()).unwrap()
    }

    fn trial(owner: &str, spec: WorkloadSpec) -> Command {
        let key = format!("{owner}/shop/web").parse().unwrap();
        Command::Try { key, spec }
    }

    #[test]
    fn those_are_asked_that_would_run_it_with_their_part() {
        assert_eq!(asked(1, &trial("acme", spec(3, ""))), "acme-1 2, beta-1 1");
    }

    #[test]
    fn nobody_is_asked_for_somebody_else_or_for_what_nobody_would_run() {
        let foreign = "'acme/shop/web' is of another owner: ask in one of its clusters";
        assert_eq!(asked(2, &trial("acme", spec(3, ""))), foreign);
        assert_eq!(
            asked(1, &trial("beta", spec(3, ""))),
            foreign.replace("acme", "beta")
        );
        let removal = Command::RemoveWorkload {
            key: "acme/shop/web".parse().unwrap(),
            seen: Generation(0),
            orphan: false,
        };
        assert_eq!(asked(1, &removal), "it is no trial");
        let nowhere = asked(1, &trial("acme", spec(3, "CH")));
        assert!(nowhere.starts_with("no member would run it: "), "{nowhere}");
    }
}
