//! Rewrites the JSON of format 1 into today's commands and state.

use serde::de::Error as _;
use serde_json::{Value, json};

use crate::{
    command::{Command, Scheduling},
    reason::Reason,
    state::State,
    workload::{ScaleTarget, Share},
};

/// `None` if the body is none of the four commands whose encoding has changed.
pub(super) fn command(body: &str) -> Option<Command> {
    let mut json: Value = serde_json::from_str(body).ok()?;
    let (name, fields) = json.as_object_mut()?.iter_mut().next()?;
    match (name.as_str(), fields.as_object()?.len()) {
        // Their newer fields have defaults.
        ("found", 2) | ("removeWorkload", 1) => {}
        ("describe", 1) => attributes(fields.get_mut("attributes")?)?,
        ("assign", 1) => fields
            .get_mut("changes")?
            .as_array_mut()?
            .iter_mut()
            .try_for_each(placement)?,
        _ => return None,
    }
    Command::parse_strictly(&json.to_string()).ok()
}

/// The state in a snapshot of format 1.
pub(in crate::ledger::state) fn snapshot(body: &[u8]) -> serde_json::Result<State> {
    let mut json = serde_json::from_slice(body)?;
    tables(&mut json).ok_or_else(|| {
        serde_json::Error::custom("it has no `timings`, and is not of format 1 either")
    })?;
    let mut state: State = serde_json::from_slice(&serde_json::to_vec(&json)?)?;
    state.begin_format_1();
    let workloads: Vec<_> = state.workloads.keys().cloned().collect();
    state.derive_newer_fields(&workloads);
    Ok(state)
}

fn tables(state: &mut Value) -> Option<()> {
    for member in rows(state.get_mut("members")?) {
        attributes(member.get_mut("attributes")?)?;
        // A revocation drops the grants today.
        if member["lease"].get("revoked").is_some() {
            member["grants"] = json!([]);
        }
    }
    for removal in rows(state.get_mut("removals")?).flat_map(rows) {
        *removal = json!({"epoch": removal.as_u64()?});
    }
    rows(state.get_mut("placements")?)
        .flat_map(rows)
        .try_for_each(placement)
}

fn rows(table: &mut Value) -> impl Iterator<Item = &mut Value> {
    table
        .as_object_mut()
        .into_iter()
        .flat_map(|rows| rows.values_mut())
}

fn attributes(attributes: &mut Value) -> Option<()> {
    let is_cordoned = attributes.as_object_mut()?.remove("cordoned")?.as_bool()?;
    let scheduling = if is_cordoned {
        Scheduling::Cordoned
    } else {
        Scheduling::Enabled
    };
    attributes["scheduling"] = json!(scheduling);
    Some(())
}

/// A placement, or a row of a plan. The state gives its count to the workload's objects afterwards.
fn placement(row: &mut Value) -> Option<()> {
    let fields = row.as_object_mut()?;
    let replicas: Option<u32> = serde_json::from_value(fields.remove("replicas")?).ok()?;
    let because = fields.remove("because")?;
    row["share"] = json!(replicas.map(|count| Share::from_iter([(ScaleTarget::Workload, count)])));
    row["reason"] = json!(
        reason(because.as_str()?)
            .unwrap_or(Reason::WorkloadChanged)
            .bounded()
    );
    Some(())
}

/// Format 1 stores a reason as a sentence, and cuts it after 256 characters.
fn reason(sentence: &str) -> Option<Reason> {
    let without_member = [Reason::FirstPlacement, Reason::EveryMember];
    if let Some(known) = without_member
        .into_iter()
        .find(|it| it.to_string() == sentence)
    {
        return Some(known);
    }
    let stored: String = sentence.chars().take(256).collect();
    let (name, rest) = stored.split_once(' ')?;
    let member = name.parse().ok()?;
    Some(match rest {
        "was lost" => Reason::MemberLost { member },
        "was put out of the federation" => Reason::MemberRevoked { member },
        _ => {
            let message = rest
                .strip_prefix("may no longer host it")?
                .trim_start_matches(": ")
                .to_owned();
            Reason::MemberExcluded { member, message }
        }
    })
}
