//! Copies 1 GiB of random files, then a change of 1 %, with two mover processes on loopback and with restic on the same disk.
//!
//! The mover's time includes the transfer and the restore into the follower's volume, so restic backs up and restores too. Each of its
//! restores writes only the changed files.

use std::{
    fs,
    io::{Read as _, Write as _},
    path::Path,
    time::Instant,
};

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    Binaries, SOON, await_condition, free_ports,
    movers::{await_copy, mover, request},
    workspace::WorkDir,
};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::rounded;

const BYTES: usize = 1 << 30;
const FILES: [usize; 2] = [4_000, 40_000];

/// Each changed file is in this directory of the hundred.
const CHANGED: &str = "0";
const DIRECTORIES: usize = 100;

pub(super) async fn compare() -> Result<Value> {
    let binaries = Binaries::ready().await?;
    let mut runs = Vec::new();
    for files in FILES {
        let work = WorkDir::create("bench-data")?;
        runs.push(measure(binaries.operator(), work.path(), files).await?);
    }
    Ok(json!(runs))
}

async fn measure(operator: &Path, work: &Path, files: usize) -> Result<Value> {
    let volume = work.join("primary/volumes/data");
    for directory in 0..DIRECTORIES {
        fill(&volume.join(directory.to_string()), files)?;
    }
    fs::write(work.join("password"), "bench")?;
    let [data, primary_status, status] = free_ports().await?;
    let primary = mover(operator, work, "primary", data, primary_status)?;
    await_condition("the primary is ready", SOON, async || {
        request(primary_status, "GET /readyz").await
    })
    .await?;
    restic(work, &["init"]).await?;

    settle().await?;
    let began = Instant::now();
    let follower = mover(operator, work, "follower", data, status)?;
    let first = rounded(await_copy(status, began).await?);
    settle().await?;
    let restic_first = restic_copy(work, "/").await?;

    fill(&volume.join(CHANGED), files)?;
    settle().await?;
    let began = Instant::now();
    request(status, "POST /copy").await?;
    let change = rounded(await_copy(status, began).await?);
    let restic_change = restic_copy(work, &format!("/data/{CHANGED}")).await?;

    let mut diff = Command::new("diff");
    let equal = diff
        .arg("-rq")
        .arg(&volume)
        .arg(work.join("follower/volumes/data"))
        .status()
        .await?;
    ensure!(equal.success(), "the copy differs");
    Ok(json!({
        "files": files,
        "first_s": {"hanse": first, "restic": restic_first},
        "change_s": {"hanse": change, "restic": restic_change},
        "peak_mb": {"primary": peak_mb(&primary)?, "follower": peak_mb(&follower)?},
    }))
}

/// Writes this directory's part of `files` random files.
fn fill(directory: &Path, files: usize) -> Result<()> {
    fs::create_dir_all(directory)?;
    let (mut random, mut content) = (fs::File::open("/dev/urandom")?, vec![0; BYTES / files]);
    for number in 0..files / DIRECTORIES {
        random.read_exact(&mut content)?;
        fs::File::create(directory.join(number.to_string()))?.write_all(&content)?;
    }
    Ok(())
}

/// Writes back the pages of the last step, so that the next step does not pay for them.
async fn settle() -> Result<()> {
    Command::new("sync").status().await?;
    Ok(())
}

/// The seconds for a backup, a restore of `path`, and writing the restored files back.
async fn restic_copy(work: &Path, path: &str) -> Result<f64> {
    let began = Instant::now();
    restic(work, &["backup", "data"]).await?;
    restic(
        work,
        &[
            "restore",
            "latest",
            "--target=../../restored",
            "--include",
            path,
        ],
    )
    .await?;
    settle().await?;
    Ok(rounded(began.elapsed().as_secs_f64()))
}

async fn restic(work: &Path, arguments: &[&str]) -> Result<()> {
    let mut command = Command::new("restic");
    command
        .current_dir(work.join("primary/volumes"))
        .args([
            "--repo=../../restic",
            "--cache-dir=../../cache",
            "--password-file=../../password",
        ])
        .args(arguments);
    let output = command.output().await.context("install restic")?;
    ensure!(
        output.status.success(),
        "restic {arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

fn peak_mb(process: &Child) -> Result<u64> {
    let status = fs::read_to_string(format!(
        "/proc/{}/status",
        process.id().context("the mover has ended")?
    ))?;
    let kibibytes = status
        .lines()
        .find_map(|it| it.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    Ok(kibibytes.context("no VmHWM")?.parse::<u64>()? * 1_024 / 1_000_000)
}
