//! `cargo demo` is the first command of the README. It edits `examples/web.yaml`, so a change of
//! that example can break it.

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::workspace;
use serde_json::Value;
use tokio::process::Command;

const PAGE: &str = include_str!("../../docs/getting-started/demo.md");

#[tokio::test]
#[ignore = "ends a demo that was kept: `.ci/run stories` runs it"]
async fn the_demo_serves_its_client_again_after_the_leader_is_killed() -> Result<()> {
    let demo = || Command::new(env!("CARGO_BIN_EXE_demo"));
    let printed = output_of(demo().args(["--json", "--keep"])).await?;
    let events: Result<Vec<Value>, _> = printed.lines().map(serde_json::from_str).collect();
    let events = events?;
    let followed = follow_the_page(&events).await;
    output_of(demo().arg("--stop")).await?;
    followed?;

    let summary = events.last().context("the demo printed nothing")?;
    let number = |field: &str| summary[field].as_f64().context(summary.to_string());
    ensure!(
        number("failed_requests")? < number("requests")? / 2.0,
        "most requests failed: {summary}"
    );
    // Not a test of its own, because two demos cannot run at once.
    tells_a_short_story(&output_of(&mut demo()).await?)
}

/// The output in a file has about a dozen steps, a summary and the next command.
fn tells_a_short_story(printed: &str) -> Result<()> {
    let [steps, summary, next] = printed.split("\n\n").collect::<Vec<_>>()[..] else {
        anyhow::bail!("the output does not have three paragraphs:\n{printed}");
    };
    assert_eq!(steps.lines().count(), 12, "{printed}");
    assert!(
        summary.starts_with("The leader's cluster was killed."),
        "{printed}"
    );
    assert!(next.contains("cargo demo --keep"), "{printed}");
    Ok(())
}

/// Runs the commands between the start and the end of the demo, and compares their output with the
/// page.
async fn follow_the_page(events: &[Value]) -> Result<()> {
    let kubeconfig = events
        .iter()
        .find(|event| event["event"] == "kept" && event["member"] == "bergen")
        .and_then(|event| event["kubeconfig"].as_str())
        .context("the demo printed no kubeconfig of bergen")?;
    let [first, last] = &workspace::code_blocks(PAGE, "sh")[..] else {
        anyhow::bail!("the page does not have two blocks of commands");
    };
    let session = workspace::code_blocks(PAGE, "console").concat();
    let prompted = session.lines().filter_map(|line| line.strip_prefix("$ "));
    let printed = run_in_shell(first.lines().chain(prompted), kubeconfig).await?;
    for shown in session.lines() {
        ensure!(
            shown.starts_with(['$', '.']) || printed.lines().any(|it| words(it) == words(shown)),
            "the page shows `{shown}`, but the commands printed:\n{printed}"
        );
    }
    // The last block prints a status too, which must not pass for the output of the earlier
    // commands.
    run_in_shell(first.lines().chain(last.lines()), kubeconfig).await?;
    Ok(())
}

async fn run_in_shell(lines: impl Iterator<Item = &str>, kubeconfig: &str) -> Result<String> {
    let commands: Vec<_> = lines
        .filter(|line| !line.starts_with("cargo demo"))
        .collect();
    let target = workspace::target_dir().display().to_string();
    let script = commands.join("\n").replace("$PWD/target", &target);
    let mut shell = Command::new("/bin/sh");
    shell.args(["-ec", &script]).env("KUBECONFIG", kubeconfig);
    output_of(shell.env("PATH", "/nonexistent")).await
}

/// The words of a line, without an age such as `7s`.
fn words(line: &str) -> Vec<&str> {
    let is_age = |word: &str| word.starts_with(char::is_numeric) && word.ends_with('s');
    line.split_whitespace().filter(|it| !is_age(it)).collect()
}

async fn output_of(command: &mut Command) -> Result<String> {
    let output = command.kill_on_drop(true).output().await?;
    let printed = String::from_utf8(output.stdout)?;
    ensure!(
        output.status.success(),
        "{command:?} failed: {printed}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(printed)
}
