//! `cargo demo` is the first command of the README. It edits `examples/web.yaml`, so a change of that example can break it.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::process::Command;

#[tokio::test]
#[ignore = "ends a demo that was kept: `.ci/run stories` runs it"]
async fn the_demo_serves_its_client_again_after_the_leader_is_killed() -> Result<()> {
    let mut demo = Command::new(env!("CARGO_BIN_EXE_demo"));
    let output = demo.arg("--json").kill_on_drop(true).output().await?;
    ensure!(
        output.status.success(),
        "the demo failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    let events = String::from_utf8(output.stdout)?;
    let last = events.lines().last().context("the demo printed nothing")?;
    let summary: Value = serde_json::from_str(last)?;
    let number = |field: &str| summary[field].as_f64().context(summary.to_string());
    ensure!(
        number("failed_requests")? < number("requests")? / 2.0,
        "most requests failed: {summary}"
    );
    Ok(())
}
