//! `kubectl hanse copies`: the current and the older copies of a workload's data.

use std::cmp::Reverse;

use clap::Args;
use hanse_crds::{CopyState, DataStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Client;
use serde::Serialize;

use super::plan;
use crate::{
    failure::Failure,
    output::{Format, Streams},
    prose::clean,
    request::Workload,
    table::{Cell, Paint, Table},
};

/// List the copies of a workload's data, the newest first.
#[derive(Debug, Args)]
pub(crate) struct Copies {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row<'a> {
    as_of: Option<&'a Time>,
    member: &'a str,
    /// The state of a member's current copy, or the reason for an older copy.
    kind: String,
    files: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes_per_day: Option<i64>,
}

pub(crate) async fn copies(
    client: Client,
    namespace: Option<&str>,
    asked: &Copies,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &asked.workload).await?;
    let data = plan::data(&workload.status).map_err(|why| workload.refusal(&why))?;
    streams.answer(&rows(data), asked.output, |rows, paint| render(rows, paint))
}

fn kind_of(state: CopyState) -> &'static str {
    match state {
        CopyState::Pending => "Pending",
        CopyState::Current => "Current",
        CopyState::Behind => "Behind",
        CopyState::Diverged => "Diverged",
        CopyState::Lost => "Lost",
    }
}

fn rows(data: &DataStatus) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    for copy in &data.copies {
        rows.push(Row {
            as_of: copy.as_of.as_ref(),
            member: &copy.member,
            kind: kind_of(copy.state).to_owned(),
            files: None,
            bytes_per_day: copy.bytes_per_day,
        });
    }
    let of_followers = data.copies.iter().map(|copy| (&copy.member, &copy.older));
    for (member, copies) in of_followers.chain([(&data.primary, &data.older)]) {
        rows.extend(copies.iter().map(|older| Row {
            as_of: Some(&older.as_of),
            member,
            kind: older.reason.clone(),
            files: Some(older.files),
            bytes_per_day: None,
        }));
    }
    rows.sort_by_key(|row| Reverse(row.as_of));
    rows
}

fn render(rows: &[Row<'_>], paint: Paint) -> String {
    let mut table = Table::new(&["AS OF", "MEMBER", "KIND", "FILES"]);
    for row in rows {
        let cells = vec![
            Cell::or_dash(row.as_of.map(|time| time.0)),
            Cell::new(clean(row.member)),
            Cell::new(clean(&row.kind)),
            Cell::or_dash(row.files),
        ];
        let traffic = row
            .bytes_per_day
            .map(|bytes| format!("transfers {} MB a day", (bytes + 999_999) / 1_000_000));
        table.row(cells, traffic.unwrap_or_default());
    }
    table.render(paint)
}
