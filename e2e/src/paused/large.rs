//! `MariaDB` under `sysbench oltp_write_only`, copied with `consistency: Paused` from ext4 and from
//! XFS. It needs root and 25 GB of disk.

use std::{
    error::Error,
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
    str::FromStr,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Map, Value, json};
use tokio::{process::Command, time::timeout};

use super::{Pod, first_process, next_pause};
use crate::{
    Binaries, SOON, await_condition,
    fleet::all_turns,
    free_ports,
    movers::{await_copy, await_copy_within, mover, peak_mib, request},
    workspace::WorkDir,
};

/// `serve DIRECTORY` runs a server with the socket `DIRECTORY.socket`, and `load` runs sysbench
/// against the primary.
const PRELUDE: &str = r#"set -e; data=$PWD/primary/volumes/data
serve() { /usr/sbin/mariadbd --no-defaults --user=root --datadir="$1" --socket="$PWD/$(basename $1).socket" --skip-networking --skip-grant-tables \
  --innodb-buffer-pool-size=1G 2>>server.log; }
sql() { mariadb --no-defaults --socket=$1.socket -Ne "$2"; }
await() { timeout 200 sh -c "until mariadb --no-defaults --socket=$1.socket -e 'SELECT 1' >/dev/null 2>&1; do sleep 0.2; done"; }
load() { sysbench oltp_write_only --mysql-socket=data.socket --mysql-db=test --tables=8 --table-size=$ROWS --threads=2 "$@"; }
"#;

const CREATE: &str = r"mkdir database; mariadb-install-db --no-defaults --user=root --datadir=$PWD/database >/dev/null
serve $PWD/database & await database; ln -s database.socket data.socket; load prepare >/dev/null; rm data.socket; sql database SHUTDOWN; wait";

/// Each transaction deletes a row and inserts it again. The counts read each page of both indexes,
/// and so check its checksum.
const OPEN: &str = r#"serve $PWD/opened & await opened
for table in $(seq 8); do for index in PRIMARY k_$table; do
  [ "$(sql opened "SELECT COUNT(*) FROM test.sbtest$table FORCE INDEX ($index)")" = $ROWS ] || failed=$table
done; done
sql opened SHUTDOWN; wait; [ -z "$failed" ]"#;

/// Makes the duplicate of the last copy equal to the next copy, and prints the bytes that this
/// takes between two machines.
const RSYNC: &str = r#"rsync --archive --delete --inplace --no-whole-file --stats --no-human-readable follower/volumes/data/ opened |
awk '/^Total bytes/ { sum += $4 } END { printf "%.0f", sum }'"#;

/// The rows of each table in a database of one gigabyte.
const ROWS_OF_A_GIGABYTE: u32 = 500_000;

const AUTOMATIC_COPIES: u32 = 3;

/// The longest automatic interval, which is measured over two copies only.
const LONGEST_INTERVAL_MINUTES: u32 = 10;

const MINUTE: Duration = Duration::from_mins(1);

/// The names of the measurements.
pub const CASES: [&str; 3] = ["500_MB_on_xfs", "5_GB_on_ext4", "5_GB_on_xfs"];

/// The measurements by size and file system: all of [`CASES`], or `only` one of them.
pub async fn run(only: Option<&str>) -> Result<Value> {
    let (binaries, _turns) = (Binaries::ready().await?, all_turns().await?);
    let mut figures = Map::new();
    for (size, rows, systems) in [
        ("500_MB", ROWS_OF_A_GIGABYTE / 2, &["xfs"][..]),
        ("5_GB", 5 * ROWS_OF_A_GIGABYTE, &["ext4", "xfs"]),
    ] {
        let mut systems = systems.to_vec();
        systems.retain(|system| only.is_none_or(|case| case == format!("{size}_on_{system}")));
        if systems.is_empty() {
            continue;
        }
        let directory = WorkDir::create("large")?;
        let site = Site {
            work: directory.path().to_owned(),
            rows,
        };
        site.shell(CREATE).await?;
        for system in systems {
            let measured = Box::pin(site.measure_on(system, binaries.operator())).await?;
            writeln!(io::stderr(), "{size} on {system}: {measured}")?;
            figures.insert(format!("{size}_on_{system}"), measured);
        }
    }
    Ok(json!(figures))
}

struct Site {
    work: PathBuf,
    rows: u32,
}

/// A follower, and the process by which its pauses are timed.
struct Copier {
    status: u16,
    witness: PathBuf,
}

impl Copier {
    /// The seconds of the pause and of the whole copy.
    async fn copy(&self) -> Result<[f64; 2]> {
        let began = Instant::now();
        request(self.status, "POST /copy").await?;
        let (copied, pause) = tokio::join!(
            await_copy(self.status, began),
            timeout(SOON, next_pause(&self.witness))
        );
        let seconds = copied?;
        Ok([
            pause.context("the server was not paused")??.as_secs_f64(),
            seconds,
        ])
    }

    async fn transferred(&self) -> Result<f64> {
        self.gauge("hanse_copy_transferred_bytes").await
    }

    /// The automatic interval in seconds. The follower publishes it only after it has tidied its
    /// store, which ends later than the copy.
    async fn interval(&self) -> Result<u32> {
        let read = async || self.gauge("hanse_copy_interval_seconds").await;
        Ok(await_condition("the follower has chosen an interval", SOON, read).await?)
    }

    async fn gauge<T: FromStr<Err: Error + Send + Sync + 'static>>(&self, name: &str) -> Result<T> {
        let metrics = request(self.status, "GET /metrics").await?;
        let value = metrics.lines().find_map(|line| line.strip_prefix(name));
        Ok(value
            .with_context(|| format!("no {name}"))?
            .trim()
            .parse()?)
    }
}

impl Site {
    fn script(&self, script: &str) -> String {
        format!(
            "cd '{}'; ROWS={}; {PRELUDE}{script}",
            self.work.display(),
            self.rows
        )
    }

    async fn shell(&self, script: &str) -> Result<String> {
        let mut command = Command::new("bash");
        let output = timeout(
            40 * MINUTE,
            command
                .args(["-c", &self.script(script)])
                .kill_on_drop(true)
                .output(),
        )
        .await??;
        ensure!(output.status.success(), "{script}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The transactions in a second, over `minutes`.
    async fn load(&self, minutes: u32) -> Result<f64> {
        let run = format!(
            "load --time={} run | sed -n 's/ *transactions:.*(\\(.*\\) per sec.*/\\1/p'",
            minutes * 60
        );
        Ok(self.shell(&run).await?.trim().parse()?)
    }

    /// One copy at the start of a minute of load.
    async fn copy_under_load(&self, copier: &Copier) -> Result<(f64, [f64; 2])> {
        self.shell("load --time=3 run").await?;
        tokio::try_join!(self.load(1), copier.copy())
    }

    /// The load at the automatic interval, over [`AUTOMATIC_COPIES`] copies. The movers have timed
    /// the copies so far, so the interval has settled after one further period.
    async fn load_at_automatic_interval(&self, copier: &Copier) -> Result<Value> {
        fs::write(self.work.join("auto"), u32::MAX.to_string())?;
        self.copy_under_load(copier).await?;
        let period = copier.interval().await?.div_ceil(60);
        if period < LONGEST_INTERVAL_MINUTES {
            self.load(period).await?;
        }
        let minutes = (AUTOMATIC_COPIES * copier.interval().await?).div_ceil(60);
        let minutes = minutes.min(2 * LONGEST_INTERVAL_MINUTES);
        let transactions = self.load(minutes).await?;
        let interval = copier.interval().await?;
        Ok(json!({"transactions_per_s": transactions, "minutes": minutes, "interval_s": interval}))
    }

    /// The work directory is taken to be on ext4.
    async fn measure_on(&self, system: &str, operator: &Path) -> Result<Value> {
        self.shell("rm -rf primary follower opened; mkdir -p $data")
            .await?;
        if system == "xfs" {
            self.shell("truncate --size=10G volume; mkfs.xfs -q volume; mount -o loop volume $data; losetup --direct-io=on $(findmnt -no SOURCE $data)").await?;
        }
        self.shell("mv database/* $data").await?;
        let measured = Box::pin(self.measure(operator)).await;
        self.shell(if system == "xfs" {
            "umount --lazy $data; rm volume"
        } else {
            "mv $data/* database"
        })
        .await?;
        measured
    }

    async fn measure(&self, operator: &Path) -> Result<Value> {
        for (order, value) in [
            ("password", "large"),
            ("pause", "true"),
            ("bytes", "10737418240"),
        ] {
            fs::write(self.work.join(order), value)?;
        }
        let [data, primary_status, status] = free_ports().await?;
        let primary = mover(operator, &self.work, "primary", data, primary_status)?;
        await_condition("the primary is ready", SOON, async || {
            request(primary_status, "GET /readyz").await
        })
        .await?;
        let pod = Pod::start(operator, &self.work, &self.script("serve $data")).await?;
        self.shell("await data; load --time=15 run; sync").await?;
        let alone = self.load(1).await?;

        let began = Instant::now();
        let follower = mover(operator, &self.work, "follower", data, status)?;
        let first_seconds = await_copy_within(15 * MINUTE, status, began).await?;
        let copier = Copier {
            status,
            witness: first_process(&pod.process)?,
        };
        // The first copy under load makes the shadows.
        self.copy_under_load(&copier).await?;
        let (copied, [first_pause, seconds]) = self.copy_under_load(&copier).await?;
        self.shell("cp --archive follower/volumes/data opened")
            .await?;
        let before = copier.transferred().await?;
        let (_, [pause, _]) = self.copy_under_load(&copier).await?;
        let (sent, rsync) = (
            copier.transferred().await? - before,
            self.shell(RSYNC).await?.trim().parse::<f64>()?,
        );
        self.shell(OPEN).await.context("the copy does not open")?;

        let automatic = self.load_at_automatic_interval(&copier).await?;
        let peaks = json!({"primary": peak_mib(&primary)?, "follower": peak_mib(&follower)?});
        drop(follower);
        fs::remove_file(self.work.join("auto"))?;
        let alone_afterwards = self.load(2).await?;

        let read = "cat $data/ib* $data/test/*.ibd >/dev/null";
        self.shell(read).await?;
        let began = Instant::now();
        self.shell(read).await?;
        let read_seconds = began.elapsed().as_secs_f64();
        ensure!(alone > 0.0 && rsync > 0.0, "sysbench has written nothing");
        self.shell("sql data SHUTDOWN; while [ -e data.socket ]; do sleep 0.2; done")
            .await?;
        Ok(json!({
            "transactions_per_s": {"alone": [alone, alone_afterwards], "copied": copied}, "automatic": automatic, "pauses_s": [first_pause, pause], "read_s": read_seconds,
            "first_copy_s": first_seconds, "copy_s": seconds,
            "sent_mb": {"hanse": (sent / 1e6).round(), "rsync": (rsync / 1e6).round()},
            "peak_mib": peaks,
        }))
    }
}
