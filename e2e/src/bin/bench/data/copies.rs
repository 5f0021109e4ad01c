//! Copies a volume with two mover processes on loopback, and with rsync and restic on the same
//! disk: first whole, then without a change, and then after a small change.
//!
//! The mover's time includes the transfer and the restore into the follower's volume. So restic
//! backs up and restores too, and the times of rsync and restic include a `sync`.

use std::{
    fs,
    io::{Read as _, Write as _},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    Binaries, SOON, await_condition, free_ports,
    movers::{await_copy, mover, peak_mib, request},
    workspace::WorkDir,
};
use serde_json::{Map, Value, json};
use tokio::process::{Child, Command};

use crate::{rounded, usage::cpu_of};

const PAGE_BYTES: usize = 8 << 10;

/// The copies without a change before the measured copy. A follower trusts a directory from the
/// second copy after its last change.
const WARM_UPS: usize = 2;

/// The files of a volume.
#[derive(Clone, Copy)]
struct Shape {
    name: &'static str,
    directories: usize,
    files_in_each: usize,
    file_bytes: usize,
    change: Change,
}

/// A change in the first directory.
#[derive(Clone, Copy)]
enum Change {
    AllFiles,
    OnePage,
    NewFile,
}

const SHAPES: [Shape; 4] = [
    Shape {
        name: "40000_files",
        directories: 100,
        files_in_each: 400,
        file_bytes: 26 << 10,
        change: Change::AllFiles,
    },
    Shape {
        name: "one_large_file",
        directories: 1,
        files_in_each: 1,
        file_bytes: 1_900_000_000,
        change: Change::OnePage,
    },
    Shape {
        name: "100000_in_one_directory",
        directories: 1,
        files_in_each: 100_000,
        file_bytes: 100,
        change: Change::NewFile,
    },
    Shape {
        name: "400000_in_one_directory",
        directories: 1,
        files_in_each: 400_000,
        file_bytes: 100,
        change: Change::NewFile,
    },
];

pub(super) async fn compare() -> Result<Value> {
    let binaries = Binaries::ready().await?;
    let mut runs = Map::new();
    for shape in SHAPES {
        let work = WorkDir::create("bench-data")?;
        let figures = measure(binaries.operator(), work.path(), shape).await?;
        writeln!(std::io::stderr(), "{}: {figures}", shape.name)?;
        runs.insert(shape.name.into(), figures);
    }
    Ok(json!(runs))
}

async fn measure(operator: &Path, work: &Path, shape: Shape) -> Result<Value> {
    let volume = work.join("primary/volumes/data");
    for directory in 0..shape.directories {
        fill(&volume.join(directory.to_string()), shape)?;
    }
    fs::write(work.join("password"), "bench")?;
    fs::write(work.join("bytes"), (10_u64 << 30).to_string())?;
    let [data, primary_status, status] = free_ports().await?;
    let primary = mover(operator, work, "primary", data, primary_status)?;
    await_condition("the primary is ready", SOON, async || {
        request(primary_status, "GET /readyz").await
    })
    .await?;
    shell(work, &format!("{RESTIC} init")).await?;

    let began = Instant::now();
    let follower = mover(operator, work, "follower", data, status)?;
    let first = rounded(await_copy(status, began).await?);
    let pair = Pair {
        work: work.to_owned(),
        movers: [primary, follower],
        status,
    };
    let first = json!({"hanse": first, "rsync": shell(work, RSYNC).await?.seconds, "restic": pair.restic().await?});
    for _ in 0..WARM_UPS {
        pair.copy().await?;
    }
    let idle = json!({"hanse": pair.copy().await?.cpu, "rsync": shell(work, RSYNC).await?.cpu});

    change(&volume.join("0"), shape)?;
    shell(work, "true").await?;
    let changed = json!({
        "hanse": pair.copy().await?.seconds,
        "rsync": shell(work, RSYNC).await?.seconds,
        "restic": pair.restic().await?,
    });
    shell(work, "diff -rq data ../../follower/volumes/data").await?;
    Ok(json!({
        "first_s": first, "idle_cpu_s": idle, "change_s": changed,
        "peak_mib": {"primary": peak_mib(&pair.movers[0])?, "follower": peak_mib(&pair.movers[1])?},
    }))
}

/// As between two machines, rsync sends only the changed blocks. It writes them in place, as the
/// mover does.
const RSYNC: &str = "rsync --archive --delete --inplace --no-whole-file data ../../rsync";
const RESTIC: &str =
    "restic --quiet --repo=../../restic --cache-dir=../../cache --password-file=../../password";

/// The cost of one copy.
struct Cost {
    seconds: f64,
    /// The processor time of both sides, in seconds.
    cpu: f64,
}

/// A primary and its follower.
struct Pair {
    work: PathBuf,
    movers: [Child; 2],
    /// The follower's status port.
    status: u16,
}

impl Pair {
    async fn copy(&self) -> Result<Cost> {
        let (before, began) = (self.cpu()?, Instant::now());
        request(self.status, "POST /copy").await?;
        let seconds = rounded(await_copy(self.status, began).await?);
        let cpu = rounded(self.cpu()?.saturating_sub(before).as_secs_f64());
        Ok(Cost { seconds, cpu })
    }

    fn cpu(&self) -> Result<Duration> {
        let movers = self.movers.iter();
        movers.map(|mover| cpu_of(id_of(mover)?)).sum()
    }

    /// The seconds for a backup and a restore of the changed files. `--overwrite` needs restic
    /// 0.17.
    async fn restic(&self) -> Result<f64> {
        let restore = "restore latest --target=../../restored --overwrite=if-changed";
        let script = format!("{RESTIC} backup data && {RESTIC} {restore}");
        Ok(shell(&self.work, &script).await?.seconds)
    }
}

/// Runs a script in the primary's volumes, and then writes all pages back.
async fn shell(work: &Path, script: &str) -> Result<Cost> {
    let timed = format!("TIMEFORMAT='%R %U %S'; time {{ {script} && sync; }}");
    let mut bash = Command::new("bash");
    bash.current_dir(work.join("primary/volumes"))
        .env("LC_ALL", "C");
    let output = bash.args(["-c", &timed]).output().await?;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{script}: {log}");
    let times = log.lines().last().unwrap_or_default().split(' ');
    let times = times.map(str::parse).collect::<Result<Vec<f64>, _>>()?;
    Ok(Cost {
        seconds: *times.first().context("bash printed no time")?,
        cpu: rounded(times[1..].iter().sum()),
    })
}

/// Writes the random files of one directory.
fn fill(directory: &Path, shape: Shape) -> Result<()> {
    fs::create_dir_all(directory)?;
    let mut random = fs::File::open("/dev/urandom")?;
    for number in 0..shape.files_in_each {
        let mut file = fs::File::create(directory.join(number.to_string()))?;
        std::io::copy(&mut (&mut random).take(shape.file_bytes as u64), &mut file)?;
    }
    Ok(())
}

fn change(directory: &Path, shape: Shape) -> Result<()> {
    match shape.change {
        Change::AllFiles => fill(directory, shape)?,
        Change::OnePage => {
            let file = fs::File::options().write(true).open(directory.join("0"))?;
            file.write_all_at(&[1; PAGE_BYTES], shape.file_bytes as u64 / 2)?;
        }
        Change::NewFile => fs::write(directory.join("new"), "new")?,
    }
    Ok(())
}

fn id_of(process: &Child) -> Result<u32> {
    process.id().context("the mover has ended")
}
