//! Runs a health check in Lua 5.1, with no more libraries than Argo CD opens.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::{io::AsyncWriteExt, process::Command};

/// The result of `script` for `object`, as `Status: message`.
pub(super) async fn run(script: &str, object: &Value) -> Result<String> {
    let program = format!(
        "SCRIPT = {}\nOBJECT = {}\n{}",
        quoted(script),
        literal(object),
        include_str!("sandbox.lua")
    );
    let mut lua = Command::new("lua5.1")
        .arg("-")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .context("failed to start lua5.1: install Debian's package of that name")?;
    let mut input = lua.stdin.take().context("its input is not piped")?;
    input.write_all(program.as_bytes()).await?;
    drop(input);
    let output = lua.wait_with_output().await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "the script failed: {errors}");
    Ok(String::from_utf8(output.stdout)?)
}

fn literal(value: &Value) -> String {
    let table = |entries: Vec<String>| format!("{{{}}}", entries.join(","));
    match value {
        Value::Null => "nil".to_owned(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => quoted(text),
        Value::Array(items) => table(items.iter().map(literal).collect()),
        Value::Object(fields) => {
            let field =
                |(key, value): (&String, _)| format!("[{}]={}", quoted(key), literal(value));
            table(fields.iter().map(field).collect())
        }
    }
}

/// Every byte is a decimal escape, so that no text can end the string.
fn quoted(text: &str) -> String {
    let escapes: Vec<_> = text.bytes().map(|byte| format!("\\{byte:03}")).collect();
    format!("\"{}\"", escapes.concat())
}
