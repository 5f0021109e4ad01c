//! Real `SQLite` in both journal modes, Redis and git write all the time, while two movers and a
//! fence copy their files with `consistency: Paused`. Each copy has to open.
//!
//! The writers and the fence share a process namespace, as in a pod. This program answers the fence
//! in place of an operator.

pub mod large;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use hanse_core::{
    fence::{Pass, Question},
    id::PrivateKey,
};
use serde::Serialize;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
    process::{Child, Command},
    task::JoinHandle,
    time::interval,
};

use crate::{
    Binaries, SOON, await_condition,
    fleet::all_turns,
    free_ports,
    movers::{await_copy, mover, request},
    tool::output_of,
    workspace::WorkDir,
};

const WORKLOAD: &str = "amber/shop/files";

/// Creates two databases of 100 MB and a repository.
const CREATE: &str = "set -e
for mode in wal delete; do
  sqlite3 $mode.db \"PRAGMA journal_mode = $mode; CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance, padding);
    CREATE INDEX by_balance ON accounts (balance);
    INSERT INTO accounts SELECT value, 0, randomblob(950) FROM generate_series(0, 99999)\"
done
git init -q repository";

/// Each database moves an amount between two random accounts a hundred times a second, which
/// changes about 1 % of it for each copy.
const WRITE: &str = r#"for mode in wal delete; do
  while sleep 0.01; do
    echo "BEGIN; UPDATE accounts SET balance = balance + 1, padding = randomblob(950) WHERE id = $((RANDOM * 3));
      UPDATE accounts SET balance = balance - 1 WHERE id = $((RANDOM * 3)); COMMIT;"
  done | sqlite3 $mode.db &
done
redis-server --port 0 --unixsocket ../../redis --appendonly yes --auto-aof-rewrite-min-size 100kb --save 1 1 &
while sleep 0.01; do redis-cli -s ../../redis set "key$RANDOM" "$(seq 200)"; done &
cd repository
for ((number = 1; ; number++)); do
  echo $number >"file$((number % 50))" && git add . && git -c user.name=hanse -c user.email=hanse@example.com commit -qm $number
  ((number % 50)) || git gc --quiet --prune=now
  sleep 0.05
done"#;

/// Opens a duplicate of the follower's volume, as a successor would. Prints a number that each
/// writer raises.
const CHECK: &str = "set -e; rm -rf opened; cp -a follower/volumes/data opened; cd opened
for mode in wal delete; do
  [ \"$(sqlite3 $mode.db 'PRAGMA integrity_check; SELECT sum(balance) FROM accounts' | xargs)\" = 'ok 0' ]
  sqlite3 $mode.db 'SELECT sum(balance) FROM accounts WHERE balance > 0'
done
redis-check-aof appendonlydir/appendonly.aof.manifest >&2
[ ! -f dump.rdb ] || redis-check-rdb dump.rdb >&2
git -C repository fsck --full >&2
git -C repository rev-list --count HEAD";

/// The results of one run.
#[derive(Debug, Serialize)]
pub struct Figures {
    /// The copies that were made.
    pub copies: usize,
    /// The errors of the copies that did not open.
    pub damaged: Vec<String>,
    /// The median time for which the writers were stopped, in milliseconds.
    pub median_pause_ms: u128,
    /// The longest such time.
    pub longest_pause_ms: u128,
}

/// Makes and opens `copies` copies. It needs root, `sqlite3`, Redis and git.
pub async fn run(copies: usize) -> Result<Figures> {
    let (binaries, work) = (Binaries::ready().await?, WorkDir::create("paused")?);
    // A pause has a time limit, which a busy machine exceeds.
    let _turns = all_turns().await?;
    let (operator, work) = (binaries.operator(), work.path());
    fs::write(work.join("password"), "paused")?;
    fs::write(work.join("pause"), "true")?;
    let [data, primary_status, status] = free_ports().await?;
    let _primary = mover(operator, work, "primary", data, primary_status)?;
    await_condition("the primary is ready", SOON, async || {
        request(primary_status, "GET /readyz").await
    })
    .await?;
    let volume = work.join("primary/volumes/data");
    shell(&volume, CREATE).await?;

    let pod = Pod::start(operator, work, WRITE).await?;
    await_condition("git has committed", SOON, async || {
        shell(&volume, "git -C repository rev-parse HEAD~20").await
    })
    .await?;

    let began = Instant::now();
    let _follower = mover(operator, work, "follower", data, status)?;
    await_copy(status, began).await?;
    open_copies(work, status, &first_process(&pod.process)?, copies).await
}

/// A process namespace with a fence, until it is dropped.
struct Pod {
    process: Child,
    passes: JoinHandle<Result<()>>,
}

impl Pod {
    /// Runs `script` in the primary's volume.
    async fn start(operator: &Path, work: &Path, script: &str) -> Result<Self> {
        let (listener, key) = (
            TcpListener::bind("127.0.0.1:0").await?,
            PrivateKey::from_seed(&[1; 32]),
        );
        let mut pod = Command::new("unshare");
        pod.args([
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
            "bash",
            "-c",
        ])
        .arg(format!(
            "sleep infinity & \"$OPERATOR\" fence & ({script}) & wait"
        ))
        .current_dir(work.join("primary/volumes/data"))
        .env("OPERATOR", operator)
        .env("HANSE_FENCE_ASK", listener.local_addr()?.to_string())
        .env("HANSE_FENCE_KEY", key.public().to_string())
        .env("HANSE_FENCE_STORE", work.join("primary/store"))
        .envs([
            ("HANSE_FENCE_WORKLOAD", WORKLOAD),
            ("HANSE_FENCE_GRACE", "1s"),
        ])
        .stdout(Stdio::null())
        .kill_on_drop(true);
        Ok(Self {
            process: pod.spawn().context("failed to start a process namespace")?,
            passes: tokio::spawn(grant_passes(listener, key)),
        })
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        self.passes.abort();
    }
}

async fn open_copies(work: &Path, status: u16, witness: &Path, copies: usize) -> Result<Figures> {
    let (mut pauses, mut damaged, mut progress) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..copies {
        let began = Instant::now();
        request(status, "POST /copy").await?;
        let (copied, pause) = tokio::join!(
            await_copy(status, began),
            tokio::time::timeout(SOON, next_pause(witness))
        );
        copied?;
        pauses.push(pause.context("the writers were not paused")??.as_millis());
        match shell(work, CHECK).await {
            Ok(counts) => progress.push(counts),
            Err(error) => damaged.push(format!("{error:#}")),
        }
    }
    if let [first, .., last] = &progress[..] {
        let mut counts = first.lines().zip(last.lines());
        ensure!(
            counts.all(|(first, last)| first != last),
            "a writer has stopped: {first:?}, {last:?}"
        );
    }
    pauses.sort_unstable();
    Ok(Figures {
        copies,
        damaged,
        median_pause_ms: pauses.get(copies / 2).copied().unwrap_or_default(),
        longest_pause_ms: pauses.last().copied().unwrap_or_default(),
    })
}

/// The `stat` file of the pod's `sleep`, which the fence stops first.
fn first_process(pod: &Child) -> Result<PathBuf> {
    let mut process = pod.id().context("the pod has ended")?;
    for _ in ["unshare", "bash"] {
        let children = fs::read_to_string(format!("/proc/{process}/task/{process}/children"))?;
        process = children.split(' ').next().unwrap_or_default().parse()?;
    }
    Ok(format!("/proc/{process}/stat").into())
}

/// The time for which the process of `stat` is stopped next.
async fn next_pause(stat: &Path) -> Result<Duration> {
    let (mut began, mut ticks) = (None, interval(Duration::from_millis(2)));
    loop {
        match (fs::read_to_string(stat)?.contains(") T "), began) {
            (true, None) => began = Some(Instant::now()),
            (false, Some(began)) => return Ok(began.elapsed()),
            (true, Some(_)) | (false, None) => {}
        }
        ticks.tick().await;
    }
}

async fn grant_passes(listener: TcpListener, key: PrivateKey) -> Result<()> {
    loop {
        let mut connection = BufReader::new(listener.accept().await?.0);
        let mut head = String::new();
        while connection.read_line(&mut head).await? > 2 {}
        let nonce = head
            .split_once("nonce=")
            .and_then(|(_, rest)| rest.split(' ').next());
        let question = Question {
            workload: WORKLOAD.parse()?,
            nonce: nonce.unwrap_or_default().to_owned(),
        };
        let pass = serde_json::to_string(&Pass::sign(&key, &question, Duration::from_hours(1)))?;
        _ = connection
            .write_all(format!("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n{pass}").as_bytes())
            .await;
    }
}

async fn shell(directory: &Path, script: &str) -> Result<String> {
    let mut command = Command::new("bash");
    command.args(["-c", script]).current_dir(directory);
    output_of("a script beside the movers", &mut command, "").await
}
