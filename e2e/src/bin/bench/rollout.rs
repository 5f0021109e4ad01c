//! The requests and writes that bad edits cost on real pods, with `spec.rollout`.

use std::io::{self, Write as _};

use anyhow::Result;
use clap::Args;
use hanse_e2e::real::data::rollouts;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let outcomes = Box::pin(rollouts::run()).await?;
    let text = if arguments.json {
        serde_json::to_string(&outcomes)? + "\n"
    } else {
        serde_yaml::to_string(&outcomes)?
    };
    Ok(write!(io::stdout(), "{text}")?)
}
