//! The outage and the loss that clients of `spec.data` see on real pods, the consistency of paused
//! copies, and the mover beside rsync and restic.

mod copies;

use std::io::{self, Write as _};

use anyhow::Result;
use clap::Args;
use hanse_e2e::{
    paused,
    real::data::{self, FILES, ORDERS},
};
use serde_json::{Map, json};

use crate::require;

/// The parts that run on real pods with `commit: Quorum`, and beside real writers.
const QUORUM: &str = "quorum";
const PAUSED: &str = "paused";

const LARGE: &str = "large";
const COMMITS: &str = "commits";
const BLOG_MOVES: &str = "blog";

const PAUSED_COPIES: usize = 100;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
    /// Measure only the copies, which needs rsync and restic, and no root.
    #[arg(long)]
    copies_only: bool,
    /// Measure only the failovers of this workload, the failovers with `commit: Quorum`, the copies
    /// with `consistency: Paused`, these copies of a large `MariaDB`, the latency of commits, or
    /// the planned moves of the blog.
    #[arg(long, value_parser = [FILES.name, ORDERS.name, QUORUM, PAUSED, LARGE, COMMITS, BLOG_MOVES], conflicts_with = "copies_only")]
    only: Option<String>,
    /// How often the blog moves there and back.
    #[arg(long, default_value_t = 10)]
    round_trips: usize,
    /// Measure the large `MariaDB` only at this size and on this file system.
    #[arg(long, value_parser = paused::large::CASES)]
    case: Option<String>,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let is_asked = |part: &str| {
        !arguments.copies_only && arguments.only.as_ref().is_none_or(|only| only == part)
    };
    if is_asked(PAUSED) {
        require(&["sqlite3", "redis-server", "git"])?;
    }
    if is_asked(LARGE) {
        require(&["mariadb", "sysbench", "mkfs.xfs", "rsync"])?;
    }
    if is_asked(COMMITS) {
        require(&["openssl", "vde_switch", "wirefilter"])?;
    }
    if arguments.only.is_none() {
        require(&["rsync", "restic"])?;
    }
    let mut figures = Map::new();
    let mut stores = vec![FILES, ORDERS];
    stores.retain(|store| is_asked(store.name));
    if !stores.is_empty() {
        figures.insert(
            "failovers".into(),
            json!(Box::pin(data::run(&stores)).await?),
        );
    }
    if is_asked(QUORUM) {
        figures.insert(QUORUM.into(), json!(Box::pin(data::lossless::run()).await?));
    }
    if is_asked(COMMITS) {
        figures.insert(COMMITS.into(), json!(Box::pin(data::latency::run()).await?));
    }
    if is_asked(BLOG_MOVES) {
        figures.insert(
            BLOG_MOVES.into(),
            json!(Box::pin(data::whole::move_often(arguments.round_trips)).await?),
        );
    }
    if is_asked(PAUSED) {
        figures.insert(
            PAUSED.into(),
            json!(Box::pin(paused::run(PAUSED_COPIES)).await?),
        );
    }
    if is_asked(LARGE) {
        figures.insert(
            LARGE.into(),
            Box::pin(paused::large::run(arguments.case.as_deref())).await?,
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
