//! Mover processes on loopback.

use std::{
    fs,
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::{Child, Command},
};

use crate::{SOON, await_condition};

/// Starts a mover in `work/ROLE`. The secret is `work/password`, and a follower copies once and
/// then at each request.
pub fn mover(operator: &Path, work: &Path, role: &str, data: u16, status: u16) -> Result<Child> {
    for directory in ["volumes/data", "store"] {
        fs::create_dir_all(work.join(role).join(directory))?;
    }
    let mut command = Command::new(operator);
    command
        .current_dir(work.join(role))
        .args([
            "mover",
            "--volumes=volumes",
            "--store=store",
            "--secret-file=../password",
            "--interval=1h",
            "--role",
            role,
        ])
        .args([
            format!("--listen=127.0.0.1:{data}"),
            format!("--source=127.0.0.1:{data}"),
            format!("--status-listen=127.0.0.1:{status}"),
        ])
        // As in the mover's pod.
        .env("MALLOC_ARENA_MAX", "1")
        .stdout(Stdio::null())
        .kill_on_drop(true);
    Ok(command.spawn()?)
}

/// The successful answer of a mover to a request such as `GET /metrics`.
pub async fn request(port: u16, line: &str) -> Result<String> {
    let mut connection = TcpStream::connect(("127.0.0.1", port)).await?;
    connection
        .write_all(format!("{line} HTTP/1.1\r\nHost: mover\r\n\r\n").as_bytes())
        .await?;
    let mut answer = String::new();
    connection.read_to_string(&mut answer).await?;
    ensure!(answer.starts_with("HTTP/1.1 2"), "{answer}");
    Ok(answer)
}

/// The largest resident size that a mover has had.
pub fn peak_mib(process: &Child) -> Result<u64> {
    let status = fs::read_to_string(format!(
        "/proc/{}/status",
        process.id().context("the mover has ended")?
    ))?;
    let kibibytes = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    Ok(kibibytes.context("no VmHWM")?.parse::<u64>()? >> 10)
}

/// The seconds until the follower has restored a copy that it requested after `began`.
pub async fn await_copy(status: u16, began: Instant) -> Result<f64> {
    await_copy_within(SOON, status, began).await
}

pub(crate) async fn await_copy_within(limit: Duration, status: u16, began: Instant) -> Result<f64> {
    let restored = await_condition("the copy is restored", limit, async || {
        let metrics = request(status, "GET /metrics").await?;
        let age = metrics
            .lines()
            .find_map(|it| it.strip_prefix("hanse_copy_age_seconds "));
        let (age, elapsed) = (
            age.with_context(|| metrics.clone())?.parse::<f64>()?,
            began.elapsed().as_secs_f64(),
        );
        ensure!(age <= elapsed + 0.01, "{metrics}");
        Ok(elapsed)
    });
    Ok(restored.await?)
}
