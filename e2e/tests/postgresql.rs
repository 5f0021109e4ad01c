//! The query by which the driver `CloudNativePG` learns the age of a copy, on plain servers.

use std::process::Command;

use anyhow::{Context as _, Result, ensure};

const DRIVER: &str = include_str!("../../operator/core/src/model/data/cloudnative_pg.rs");

#[test]
#[ignore = "needs root, PostgreSQL and faketime: `.ci/run applications` runs it"]
fn a_copy_that_is_cut_off_is_never_reported_as_newer_than_the_cut() -> Result<()> {
    let (_, query) = DRIVER
        .split_once("query: |")
        .context("the driver has no query")?;
    let (query, _) = query
        .split_once("  metrics:")
        .context("the query has no metrics")?;
    let output = Command::new("runuser")
        .args([
            "-u",
            "postgres",
            "--",
            "bash",
            "-c",
            include_str!("postgresql/chain.sh"),
        ])
        .env("QUERY", query)
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert_eq!(
        String::from_utf8(output.stdout)?,
        "follower connected=1 fresh=true\nfollower connected=0 old=true\nsecond connected=0 old=true\n"
    );
    Ok(())
}
