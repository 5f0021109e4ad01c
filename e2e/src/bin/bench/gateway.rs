//! A pair of gateways beside a pair of `HAProxy`, both with mutual TLS 1.3 and Ed25519 keys, on
//! loopback.

mod pairs;

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use anyhow::{Context as _, Result};
use hanse_e2e::{Fleet, Links, MemberPlan, SOON, await_condition};
use rustix::process::{Resource, getrlimit, setrlimit};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    task::block_in_place,
    time::Instant,
};

use self::pairs::Pair;
use crate::rounded;

const ROUNDS: usize = 7;
const ROUND: Duration = Duration::from_secs(1);
const CONNECTIONS: usize = 1_000;
const CHUNK: usize = 256 * 1024;

/// The first byte of a connection whose bytes the backend discards. It echoes all other
/// connections.
const DISCARD: u8 = b'D';

pub(crate) async fn compare() -> Result<Value> {
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    let fleet = Fleet::start("bench-gateway", [MemberPlan::new("lubeck")], Links::Direct).await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let backend = listener.local_addr()?;
    tokio::spawn(serve(listener));
    let hanse = Pair::of_gateways(&fleet, backend).await?;
    let haproxy =
        Pair::of_haproxy(&fleet.kubeconfig("lubeck")?.with_file_name(""), backend).await?;
    let entries = [backend, hanse.entry, haproxy.entry];
    for entry in entries {
        await_condition("the pair forwards", SOON, async || {
            block_in_place(|| open(entry))
        })
        .await?;
    }
    let figures = block_in_place(|| -> Result<Value> {
        let [_, ours, theirs] = medians(entries, megabytes_per_second)?;
        Ok(json!({
            "throughput_mb_per_s": {"hanse": ours.round(), "haproxy": theirs.round(), "slowdown": rounded(theirs / ours)},
            "added_round_trip_us": added(medians(entries, round_trip)?),
            "added_connect_us": added(medians(entries, connect)?),
            "memory_mb_with_1000_connections": {"hanse": memory(&hanse)?, "haproxy": memory(&haproxy)?},
        }))
    })?;
    drop([hanse, haproxy]);
    fleet.end().await?;
    Ok(figures)
}

fn added([direct, hanse, haproxy]: [f64; 3]) -> Value {
    let (hanse, haproxy) = (hanse - direct, haproxy - direct);
    json!({"hanse": hanse.round(), "haproxy": haproxy.round(), "slowdown": rounded(hanse / haproxy)})
}

/// Measures the entries in turn, so that all meet the same noise.
fn medians(entries: [SocketAddr; 3], measure: fn(SocketAddr) -> Result<f64>) -> Result<[f64; 3]> {
    let mut samples = [const { Vec::new() }; 3];
    for _ in 0..ROUNDS {
        for (entry, samples) in entries.iter().zip(&mut samples) {
            samples.push(measure(*entry)?);
        }
    }
    Ok(samples.map(|mut it| {
        it.sort_by(f64::total_cmp);
        it[ROUNDS / 2]
    }))
}

fn megabytes_per_second(entry: SocketAddr) -> Result<f64> {
    let (mut socket, chunk) = (TcpStream::connect(entry)?, vec![DISCARD; CHUNK]);
    let microseconds = mean_microseconds(|| Ok(socket.write_all(&chunk)?))?;
    Ok(f64::from(u32::try_from(CHUNK)?) / microseconds)
}

fn round_trip(entry: SocketAddr) -> Result<f64> {
    let mut socket = open(entry)?;
    mean_microseconds(|| echo(&mut socket, 64))
}

/// A new connection and its first round trip.
fn connect(entry: SocketAddr) -> Result<f64> {
    let began = Instant::now();
    for _ in 0..200 {
        open(entry)?;
    }
    Ok(began.elapsed().as_secs_f64() * 1e6 / 200.0)
}

fn mean_microseconds(mut step: impl FnMut() -> Result<()>) -> Result<f64> {
    let (began, mut steps) = (Instant::now(), 0_u32);
    while began.elapsed() < ROUND {
        step()?;
        steps += 1;
    }
    Ok(began.elapsed().as_secs_f64() * 1e6 / f64::from(steps))
}

/// The resident memory of the larger process, after each connection has echoed 32 KiB.
fn memory(pair: &Pair) -> Result<f64> {
    let mut sockets = Vec::new();
    for _ in 0..CONNECTIONS {
        sockets.push(open(pair.entry)?);
    }
    for socket in &mut sockets {
        echo(socket, 32 * 1024)?;
    }
    let mut largest = 0_f64;
    for process in &pair.processes {
        let status = fs::read_to_string(format!(
            "/proc/{}/status",
            process.id().context("it has ended")?
        ))?;
        let line = status
            .lines()
            .find_map(|it| it.strip_prefix("VmRSS:"))
            .context("no VmRSS")?;
        largest = largest.max(line.trim_end_matches("kB").trim().parse()?);
    }
    Ok((largest * 1.024 / 1e3).round())
}

fn open(entry: SocketAddr) -> Result<TcpStream> {
    let mut socket = TcpStream::connect(entry)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(Duration::from_secs(10)))?;
    echo(&mut socket, 1)?;
    Ok(socket)
}

fn echo(socket: &mut TcpStream, bytes: usize) -> Result<()> {
    let mut message = vec![0; bytes];
    socket.write_all(&message)?;
    Ok(socket.read_exact(&mut message)?)
}

async fn serve(listener: TcpListener) -> Result<()> {
    loop {
        let (mut socket, _) = listener.accept().await?;
        socket.set_nodelay(true)?;
        tokio::spawn(async move {
            let mut buffer = Vec::with_capacity(CHUNK);
            while socket.read_buf(&mut buffer).await? > 0 {
                if buffer[0] != DISCARD {
                    socket.write_all(&buffer).await?;
                }
                buffer.clear();
            }
            anyhow::Ok(())
        });
    }
}
