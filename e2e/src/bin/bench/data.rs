//! The outage and the loss that clients of `spec.data` see on real pods, and the mover beside restic.

mod copies;

use std::io::{self, Write as _};

use anyhow::Result;
use clap::Args;
use hanse_e2e::real::data::{self, FILES, ORDERS};
use serde_json::{Map, json};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
    /// Measure only the copies, which needs restic and no root.
    #[arg(long)]
    copies_only: bool,
    /// Measure only the failovers of this workload.
    #[arg(long, value_parser = [FILES.name, ORDERS.name], conflicts_with = "copies_only")]
    only: Option<String>,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let mut figures = Map::new();
    if !arguments.copies_only {
        let mut stores = vec![FILES, ORDERS];
        stores.retain(|it| arguments.only.as_ref().is_none_or(|name| name == it.name));
        figures.insert(
            "failovers".into(),
            json!(Box::pin(data::run(&stores)).await?),
        );
    }
    if arguments.only.is_none() {
        figures.insert("copies".into(), copies::compare().await?);
    }
    if arguments.json {
        return Ok(writeln!(io::stdout(), "{}", json!(figures))?);
    }
    Ok(write!(
        io::stdout(),
        "{}",
        serde_yaml::to_string(&figures)?
    )?)
}
