//! `kubectl hanse usage`: the metered usage of a month, as the tenant or as the host.

mod focus;

use clap::{Args, ValueEnum};
use hanse_core::{
    inquiry::Answer,
    price::{Price, is_priced_by_size},
    state::UsageRow,
    usage::Month,
};
use hanse_crds::Question;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use serde::Serialize;

use crate::{
    failure::Failure,
    output::{Format, Streams},
    prose::clean,
    question::{self, Asking},
    table::{Cell, Highlight, Paint, Table},
};

/// Show what guests used in the members that have prices.
///
/// The tenant and the host get the same rows. A host reports each hour, and when a guest comes or
/// goes.
#[derive(Debug, Args)]
pub(crate) struct Usage {
    /// The month in UTC, such as 2026-11. Defaults to this month.
    #[arg(long, value_name = "MONTH")]
    month: Option<Month>,
    /// Show the guests in your members, instead of your workloads in the members of other owners.
    #[arg(long)]
    hosted: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
    /// The currency of the federation's prices, as a code of ISO 4217. `-o focus` needs it.
    #[arg(long, value_name = "CODE", value_parser = currency, required_if_eq("output", "focus"))]
    currency: Option<String>,
    #[command(flatten)]
    asking: Asking,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum Output {
    #[default]
    Table,
    Json,
    Yaml,
    /// CSV in the format FOCUS 1.2.
    Focus,
}

fn currency(code: &str) -> Result<String, &'static str> {
    let is_code = code.len() == 3 && code.bytes().all(|letter| letter.is_ascii_uppercase());
    is_code
        .then(|| code.to_owned())
        .ok_or("must be three capital letters, such as EUR")
}

/// A row as users read it. Quantities are hours of a core, a GiB or a piece.
#[derive(Debug, Serialize)]
pub(crate) struct Line {
    month: Month,
    tenant: String,
    namespace: String,
    member: String,
    provider: String,
    region: String,
    resource: String,
    unit: &'static str,
    metered: f64,
    ceiling: Option<f64>,
    cost: f64,
    check: &'static str,
}

const ABOVE_CEILING: &str = "above ceiling";

impl Line {
    pub(crate) fn of(month: Month, row: &UsageRow) -> Self {
        let unit = match row.resource.as_str() {
            "cpu" => "Core-Hours",
            "pods" => "Pod-Hours",
            name if is_priced_by_size(name) => "GiB-Hours",
            name if name.contains("gpu") => "GPU-Hours",
            _ => "Unit-Hours",
        };
        let check = match row.ceiling {
            None => "no ceiling",
            Some(_) if row.is_above_ceiling() => ABOVE_CEILING,
            Some(_) => "ok",
        };
        let hours = |quantity: u64| whole_units(quantity.saturating_add(1_800) / 3_600);
        let Price(cost) = row.cost;
        Self {
            month,
            tenant: row.tenant.to_string(),
            namespace: row.namespace.to_string(),
            member: row.member.to_string(),
            provider: row.provider.to_string(),
            region: clean(&row.region),
            resource: clean(&row.resource),
            unit,
            metered: hours(row.metered),
            ceiling: row.ceiling.map(hours),
            cost: whole_units(cost),
            check,
        }
    }
}

#[allow(clippy::cast_precision_loss, reason = "exact up to nine billion units")]
fn whole_units(millionths: u64) -> f64 {
    millionths as f64 / 1e6
}

pub(crate) fn this_month() -> Month {
    Month::of(u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0))
}

pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    usage: &Usage,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let month = usage.month.unwrap_or_else(this_month);
    let question = Question::Usage {
        month: month.to_string(),
        hosted: usage.hosted,
    };
    let Answer::Used { mut rows } = question::ask(client, &usage.asking, &question).await? else {
        return Err(question::other_answer());
    };
    rows.retain(|row| namespace.is_none_or(|wanted| row.namespace.as_str() == wanted));
    let lines: Vec<_> = rows.iter().map(|row| Line::of(month, row)).collect();
    let format = match usage.output {
        Output::Table => Format::Table,
        Output::Json => Format::Json,
        Output::Yaml => Format::Yaml,
        Output::Focus => {
            let csv = focus::write(&lines, usage.currency.as_deref().unwrap_or_default());
            return streams
                .answer_line(csv.map_err(|source| Failure::Write { source })?.trim_end());
        }
    };
    streams.answer(&lines, format, |lines, paint| render(lines, paint))
}

fn render(lines: &[Line], paint: Paint) -> String {
    if lines.is_empty() {
        return "no usage is reported for this month; only members with `spec.prices` meter their guests\n".to_owned();
    }
    let mut table = Table::new(&[
        "TENANT",
        "NAMESPACE",
        "MEMBER",
        "RESOURCE",
        "METERED",
        "CEILING",
        "COST",
        "CHECK",
    ]);
    for line in lines {
        let hours = |quantity: f64| format!("{quantity:.2} h");
        let highlight = if line.check == ABOVE_CEILING {
            Highlight::Bad
        } else {
            Highlight::Neutral
        };
        let cells = vec![
            Cell::new(&line.tenant),
            Cell::new(&line.namespace),
            Cell::new(&line.member),
            Cell::new(&line.resource),
            Cell::new(hours(line.metered)),
            Cell::or_dash(line.ceiling.map(hours)),
            Cell::new(format!("{:.2}", line.cost)),
            Cell::new(line.check).highlight(highlight),
        ];
        table.row(cells, String::new());
    }
    table.render(paint)
}
