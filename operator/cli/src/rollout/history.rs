//! `kubectl hanse rollout history`: the revisions that the ledger keeps.

use clap::Args;
use hanse_crds::RolloutStatus;
use kube::Client;
use serde::Serialize;

use super::reported;
use crate::{
    failure::Failure,
    output::{Format, Streams},
    prose::clean,
    request::Workload,
    table::{Cell, Paint, Table},
};

/// List the revisions that are kept, the newest first.
#[derive(Debug, Args)]
pub(super) struct History {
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
    revision: i64,
    stable: bool,
    in_spec: bool,
    images: &'a [String],
    changed: &'a [String],
}

pub(super) async fn run(
    client: Client,
    namespace: Option<&str>,
    asked: &History,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &asked.workload).await?;
    let rows = rows(reported(&workload)?);
    streams.answer(&rows, asked.output, |rows, paint| render(rows, paint))
}

fn rows(rollout: &RolloutStatus) -> Vec<Row<'_>> {
    let rows = rollout.history.iter().map(|kept| Row {
        revision: kept.revision,
        stable: kept.revision == rollout.stable_revision,
        in_spec: kept.revision == rollout.revision,
        images: &kept.images,
        changed: &kept.changed,
    });
    rows.collect()
}

fn render(rows: &[Row<'_>], paint: Paint) -> String {
    let list =
        |names: &[String]| Cell::or_dash((!names.is_empty()).then(|| clean(&names.join(", "))));
    let mut table = Table::new(&["REVISION", "ROLE", "IMAGES", "CHANGED"]);
    for row in rows {
        let role = match (row.stable, row.in_spec) {
            (true, true) => Some("stable, in the spec"),
            (true, false) => Some("stable"),
            (false, true) => Some("in the spec"),
            (false, false) => None,
        };
        let cells = vec![
            Cell::new(row.revision),
            Cell::or_dash(role),
            list(row.images),
            list(row.changed),
        ];
        table.row(cells, String::new());
    }
    table.render(paint)
}
