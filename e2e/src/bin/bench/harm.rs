//! The downtime and the writes that everyday events cost protected applications on real pods,
//! beside a plain application.

use std::io::{self, Write as _};

use anyhow::Result;
use clap::Args;
use hanse_e2e::real::data::harm;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
    /// Run only this event, such as `cut_20s`. May be repeated.
    #[arg(long)]
    only: Vec<String>,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let outcomes = if arguments.only.is_empty() {
        Box::pin(harm::run()).await?
    } else {
        Box::pin(harm::run_only(&arguments.only)).await?
    };
    let text = if arguments.json {
        serde_json::to_string(&outcomes)? + "\n"
    } else {
        serde_yaml::to_string(&outcomes)?
    };
    Ok(write!(io::stdout(), "{text}")?)
}
