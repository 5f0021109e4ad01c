//! The time until one Helm release is `Protected`, alone and among many releases that are federated
//! at once, on real pods.

use std::io::{self, Write as _};

use anyhow::Result;
use clap::Args;
use hanse_e2e::real::data::admin::crowd;

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// The number of releases that are federated at once. Each has two pods in a node with room
    /// for 110.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u8).range(1..=30))]
    releases: u8,
}

pub(super) async fn run(Arguments { releases }: Arguments) -> Result<()> {
    crate::require(&["/bin/busybox"])?;
    let (one, all) = Box::pin(crowd::protect(releases.into())).await?;
    let ratio = all.div_duration_f64(one);
    writeln!(
        io::stdout(),
        "protect: one release {one:.1?}, {releases} at once {all:.1?}, ratio {ratio:.1}"
    )?;
    Ok(())
}
