//! Finds installed programs, and runs a program that ends by itself, such as kubectl.

use std::{env, process::Stdio, time::Duration};

use anyhow::{Context, Result, ensure};
use tokio::{io::AsyncWriteExt, process::Command, time::timeout};

/// Longer than any wait of kubectl or helm that a test asks for.
const ENDS_WITHIN: Duration = Duration::from_mins(4);

/// The first of `programs` that is not installed. Each is a name on the `PATH` or an absolute path.
#[must_use]
pub fn missing_program<'a>(programs: &[&'a str]) -> Option<&'a str> {
    let path = env::var_os("PATH").unwrap_or_default();
    programs
        .iter()
        .copied()
        .find(|program| !env::split_paths(&path).any(|directory| directory.join(program).is_file()))
}

/// The standard output of a command that succeeds. An error has `name` and both outputs.
pub async fn output_of(name: &str, command: &mut Command, input: &str) -> Result<String> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("failed to start {name}"))?;
    let mut stdin = child
        .stdin
        .take()
        .context("a piped standard input is there")?;
    let running = async {
        // Writing fails if the tool does not read its input. That is an error only if its exit code
        // is one.
        let _ = stdin.write_all(input.as_bytes()).await;
        drop(stdin);
        child.wait_with_output().await
    };
    let output = timeout(ENDS_WITHIN, running)
        .await
        .with_context(|| format!("{name} did not end within {ENDS_WITHIN:?}"))??;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{name} ended with {}: {}",
        output.status,
        format!("{stderr}{stdout}").trim()
    );
    Ok(stdout)
}
