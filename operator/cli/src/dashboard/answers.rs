//! Answers of the leader and of hosts, in the shapes of `page/types.d.ts`. No I/O.

use std::collections::BTreeMap;

use hanse_core::{
    data::lost_writes,
    inquiry::Answer,
    inspection::{Cursor, LogPage, MAX_CONTAINERS},
    offers::Overview,
    schedule::{Explanation, Simulation},
    state::{Decision, Outage},
    usage::written_limits,
    workload::Share,
};
use serde_json::{Value, json};

use crate::{
    inspect::advance,
    prose::{clean, clean_line},
    simulate,
    usage::{Line, this_month},
};

/// Removes control characters from every string: they come from other owners, and could make one
/// text look like another.
pub(super) fn cleaned(mut value: Value) -> Value {
    clean_strings(&mut value);
    value
}

fn clean_strings(value: &mut Value) {
    match value {
        Value::String(text) => *text = clean(text),
        Value::Array(items) => items.iter_mut().for_each(clean_strings),
        Value::Object(fields) => fields.values_mut().for_each(clean_strings),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// `None` for an answer to a question that the page does not ask.
pub(super) fn of_leader(answer: &Answer) -> Option<Value> {
    let value = match answer {
        Answer::Lost { outages } => outages.iter().map(outage).collect(),
        Answer::Decided { decisions } => decisions.iter().map(decision).collect(),
        Answer::Explained { explanation } => candidates(explanation),
        Answer::Simulated { simulation } => effects(simulation),
        Answer::Standards { overview } => standards(overview),
        Answer::Used { rows } => rows
            .iter()
            .map(|row| json!(Line::of(this_month(), row)))
            .collect(),
        _ => return None,
    };
    Some(cleaned(value))
}

fn standards(overview: &Overview) -> Value {
    let attestations = overview.attestations.iter().flat_map(|(member, rows)| {
        rows.iter().map(move |row| {
            json!({"member": member, "issuer": row.issuer, "claims": row.attested.claims, "notAfterMs": row.attested.not_after_ms})
        })
    });
    let quotas = overview.quotas.iter().map(|(namespace, quota)| {
        json!({"namespace": namespace, "hard": written_limits(&quota.hard), "used": written_limits(&quota.used)})
    });
    json!({
        "revision": overview.rules.as_ref().map(|rules| rules.revision),
        "ballots": overview.ballots,
        "attestations": attestations.collect::<Value>(),
        "quotas": quotas.collect::<Value>(),
    })
}

fn outage(outage: &Outage) -> Value {
    let losses = outage.data.iter().map(|it| {
        let workload = format!("{}/{}", it.workload.namespace, it.workload.name);
        json!({"workload": workload, "loss": lost_writes(it.after_ms)})
    });
    let mut value = json!(outage);
    value["data"] = losses.collect();
    value
}

fn share(share: Option<&Share>) -> Option<String> {
    share.map(ToString::to_string)
}

fn decision(decision: &Decision) -> Value {
    json!({
        "timeMs": decision.time_ms,
        "member": decision.member,
        "from": share(decision.from.as_ref()),
        "to": share(decision.to.as_ref()),
        "reason": decision.reason.to_string(),
        "isFailover": decision.reason.is_failover(),
        "leader": decision.leader,
    })
}

fn candidates(explanation: &Explanation) -> Value {
    let members = explanation.members.iter().map(|(member, verdict)| {
        json!({
            "member": member,
            "owner": verdict.owner,
            "chosen": verdict.share.as_ref().map(|(_, reason)| reason),
            "excluded": verdict.excluded.as_ref().map(|(reason, message)| format!("{reason}: {message}")),
        })
    });
    json!({"members": members.collect::<Value>(), "more": explanation.more})
}

fn effects(simulation: &Simulation) -> Value {
    let workloads = simulation.workloads.iter().map(|(key, difference)| {
        let moves = difference.moves.iter().map(|(member, it)| {
            json!({"member": member, "from": share(it.from.as_ref()), "to": share(it.to.as_ref())})
        });
        json!({
            "workload": format!("{}/{}", key.namespace, key.name),
            "moves": moves.collect::<Value>(),
            "fails": difference.fails,
            "unplaced": difference.unplaced,
            "survives": difference.survives.1,
        })
    });
    let (safety, headline) = simulate::verdict(simulation);
    json!({
        "safety": safety,
        "headline": headline,
        "lost": simulation.lost,
        "workloads": workloads.collect::<Value>(),
        "more": simulation.more,
        "others": simulation.others,
    })
}

/// The cursors are one opaque string, because JavaScript would round their nanoseconds.
pub(super) fn log_page(page: LogPage, cursors: BTreeMap<String, Cursor>) -> Value {
    let cursors = json!(advance(cursors, &page)).to_string();
    let (mut lines, mut problems) = (Vec::new(), Vec::new());
    for stream in page.streams.into_iter().take(MAX_CONTAINERS) {
        let source = clean(&stream.name);
        for line in &stream.lines {
            let (time, text) = line.split_once(' ').unwrap_or((line, ""));
            lines.push(json!({"source": source, "time": clean(time), "text": clean_line(text)}));
        }
        problems.extend(stream.problem.map(|it| format!("{source}: {}", clean(&it))));
    }
    if page.skipped > 0 {
        let skipped = page.skipped;
        problems.push(format!("{skipped} containers are not shown: select a pod"));
    }
    json!({"lines": lines, "problems": problems, "cursors": cursors, "hasMore": page.has_more})
}
