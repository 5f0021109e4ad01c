//! The latency of a commit with `commit: Quorum`, beside plain `PostgreSQL` with the same two synchronous standbys and no gateways.

use anyhow::{Context as _, Result};
use serde::Serialize;

use super::{HOME, MEMBERS};
use crate::real::{Machine, RealFleet};

const ROUNDS: usize = 5;

/// That directory is a mount of the node's disk, on which the pods' volumes are too. Only one server has TLS, so no client uses it.
const PRELUDE: &str =
    "set -e; export PGSSLMODE=disable; PATH=/usr/lib/postgresql/15/bin:$PATH; cd /run/plain";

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

/// The primary of the database has to be in the home.
pub(super) async fn compare(fleet: &RealFleet) -> Result<Latency> {
    let home = fleet.machine(HOME)?;
    start_plain_servers(fleet, home).await?;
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
            &format!("psql -c 'CREATE TABLE latency (id int)' {target}"),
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
    for machine in &fleet.machines {
        as_postgres(machine, "pg_ctl stop --pgdata=data --mode=immediate").await?;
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
            "initdb --no-sync --auth=trust data; echo 'host replication all all trust' >>data/pg_hba.conf; \
             echo \"synchronous_standby_names = 'ANY 1 (*)'\" >>data/postgresql.conf"
                .to_owned()
        } else {
            format!(
                "pg_basebackup --no-sync --checkpoint=fast -R -D data -h {} -p 5544",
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
