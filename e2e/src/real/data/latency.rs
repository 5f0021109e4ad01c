//! The latency of a commit with `commit: Quorum`, beside plain `PostgreSQL` with the same two
//! synchronous standbys and no gateways.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;

use super::{Clients, Drill, HOME, MEMBERS, ORDERS, setup};
use crate::real::{Machine, RealFleet};

const ROUNDS: usize = 5;

/// The round trip between two regions of one continent.
const ROUND_TRIP: Duration = Duration::from_millis(10);

/// That directory is a mount of the node's disk, on which the pods' volumes are too. Both
/// replication streams use TLS, and no client does.
const PRELUDE: &str =
    "set -e; export PGSSLMODE=disable; PATH=/usr/lib/postgresql/15/bin:$PATH; cd /run/plain";

/// The standbys get the certificate and the settings with their base backup.
const CREATE_PRIMARY: &str = "initdb --no-sync --auth=trust data; echo 'hostssl replication all all trust' >>data/pg_hba.conf
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=plain -keyout data/server.key -out data/server.crt
    printf '%s\\n' 'ssl = on' \"synchronous_standby_names = 'ANY 1 (*)'\" >>data/postgresql.conf";

/// The medians of the rounds' mean latencies, in milliseconds.
#[derive(Debug, Serialize)]
pub struct Latency {
    /// Through Hanse's gateways.
    pub quorum_ms: f64,
    /// Directly between the nodes.
    pub plain_ms: f64,
    /// In Hanse's primary without the wait for a follower.
    pub local_ms: f64,
    /// In the plain primary without the wait for a standby.
    pub plain_local_ms: f64,
}

/// Measures without a delay, and with [`ROUND_TRIP`] between the primary and each standby.
pub async fn run() -> Result<BTreeMap<&'static str, Latency>> {
    let with_quorum =
        |store| setup::example(store).replace("maxLoss: 30s", "maxLoss: 30s, commit: Quorum");
    let drill = Drill::new(
        setup::start_with(&[ORDERS], with_quorum).await?,
        &[ORDERS],
        Clients::InPods,
    );
    drill.await_followers_of(HOME).await?;
    let (fleet, home) = (&drill.fleet, drill.fleet.machine(HOME)?);
    start_plain_servers(fleet, home).await?;
    let near = compare(home).await?;
    let delay = home.delay(&fleet.switch, ROUND_TRIP).await?;
    let far = compare(home).await?;
    ensure!(
        far.plain_ms > ROUND_TRIP.as_secs_f64() * 1_000.0,
        "the link has no delay: {far:?}"
    );
    drop(delay);
    drill.fleet.end().await?;
    Ok([("no_delay", near), ("round_trip_of_10_ms", far)].into())
}

async fn compare(home: &Machine) -> Result<Latency> {
    let pod = home
        .shell("kubectl -n shop get pod -l cnpg.io/instanceRole=primary -o jsonpath={..podIP}")
        .await?;
    let targets = [
        format!("-h {} -U app app", pod.trim()),
        "-h 127.0.0.1 -p 5544 postgres".to_owned(),
    ];
    for target in &targets {
        as_postgres(
            home,
            &format!("psql -c 'CREATE TABLE IF NOT EXISTS latency (id int)' {target}"),
        )
        .await?;
    }
    let cases = ["on", "local"].map(|commit| targets.each_ref().map(|target| (commit, target)));
    let mut rounds: [Vec<f64>; 4] = Default::default();
    for _ in 0..ROUNDS {
        for ((commit, target), latencies) in cases.as_flattened().iter().zip(&mut rounds) {
            let script = format!(
                "echo 'INSERT INTO latency VALUES (1)' | PGOPTIONS=--synchronous_commit={commit} pgbench --no-vacuum --time=2 --file=- {target}"
            );
            let said = as_postgres(home, &script).await?;
            let line = said
                .lines()
                .find_map(|line| line.strip_prefix("latency average = ")?.strip_suffix(" ms"));
            latencies.push(line.with_context(|| said.clone())?.parse::<f64>()?);
        }
    }
    let [quorum_ms, plain_ms, local_ms, plain_local_ms] = rounds.map(|mut latencies| {
        latencies.sort_by(f64::total_cmp);
        latencies[ROUNDS / 2]
    });
    Ok(Latency {
        quorum_ms,
        plain_ms,
        local_ms,
        plain_local_ms,
    })
}

async fn start_plain_servers(fleet: &RealFleet, home: &Machine) -> Result<()> {
    for name in MEMBERS {
        let machine = fleet.machine(name)?;
        let mount = "install -d -o postgres /var/lib/kubelet/plain /run/plain && mount --bind /var/lib/kubelet/plain /run/plain";
        machine.on_node(&["sh", "-c", mount]).await?;
        let create = if name == HOME {
            CREATE_PRIMARY.to_owned()
        } else {
            format!(
                "PGSSLMODE=require pg_basebackup --no-sync --checkpoint=fast -R -D data -h {} -p 5544",
                home.address()
            )
        };
        let start = "pg_ctl start --pgdata=data --log=log -o '-p 5544 -h 0.0.0.0 -k /run/plain'";
        as_postgres(machine, &format!("{create}; {start}")).await?;
    }
    Ok(())
}

async fn as_postgres(machine: &Machine, script: &str) -> Result<String> {
    let script = format!("{PRELUDE}; {script}");
    machine
        .on_node(&["runuser", "-u", "postgres", "--", "sh", "-c", &script])
        .await
}
