//! The shop's database moves twenty times, fails over, and rejoins. Each member has a web pod with
//! a pool of connections, and a client that calls only that pod.

use std::{fs, path::PathBuf};

use anyhow::{Result, ensure};

use super::{Drill, HOME, MEMBERS, ORDERS, shop, writes::Writes};
use crate::{
    condition::{SOON, await_condition},
    process::Process,
    testbed::Testbed,
};

pub(super) const MOVES: usize = 20;

/// A pod that opens a new connection three times a second, and prints each failure. A connection
/// may still break just as its server stops.
const START_A_NEWCOMER: &str = r"password=$(kubectl -n shop get secret orders-login -o jsonpath={.data.password} | base64 -d)
    kubectl -n shop run newcomer --image=registry.example/postgresql:15 --env=PGSSLMODE=disable --env=PGPASSWORD=$password --command -- \
    sh -c 'while sleep 0.3; do psql -qAt -h orders-primary -U app -c SELECT >/dev/null; done'
    kubectl -n shop wait pod/newcomer --for=condition=Ready --timeout=2m";

/// The requests to each web pod after a move: two seconds of a client.
const REQUESTS: usize = 40;

/// A process that writes orders through the web pod of one member until it is dropped.
struct Client {
    log: PathBuf,
    _process: Process,
}

impl Client {
    fn failures(&self) -> Result<Vec<String>> {
        let log = fs::read_to_string(&self.log)?;
        let failures = log.lines().filter(|line| !line.starts_with("acknowledged"));
        Ok(failures.map(str::to_owned).collect())
    }
}

/// Fails if a request fails after a move, if any request reaches a read-only database, or if an
/// acknowledged row is lost.
pub async fn run() -> Result<()> {
    let with_quorum = |example: &str| {
        example.replace(
            "driver: CloudNativePG,",
            "driver: CloudNativePG, commit: Quorum,",
        )
    };
    let (mut drill, _resolver) = Box::pin(shop::open_with("moves", with_quorum)).await?;
    drill.writes = vec![Writes::new(ORDERS)];
    drill.await_followers_of(HOME).await?;
    let clients = drill.call_web_pods(&MEMBERS, "steady").await?;
    drill.ensure_every_pool_writes(&MEMBERS).await?;
    drill.shell(HOME, START_A_NEWCOMER).await?;
    for primary in MEMBERS.into_iter().cycle().skip(1).take(MOVES) {
        let promote = format!("kubectl hanse promote shop/orders {primary} --yes --timeout=2m");
        drill.shell(HOME, &promote).await?;
        drill.ensure_every_pool_writes(&MEMBERS).await?;
        drill.judge_pools("move", &clients).await?;
        drill.await_followers_of(primary).await?;
    }
    let failures = drill
        .show(
            HOME,
            "kubectl -n shop logs newcomer; kubectl -n shop delete pod newcomer --now",
        )
        .await?;
    let warnings = drill.shell(HOME, "kubectl -n shop get events --field-selector=type=Warning,involvedObject.kind=FederatedWorkload,involvedObject.name=orders").await?;
    ensure!(warnings.is_empty(), "{warnings}");

    let steps = drill.show(HOME, "kubectl hanse outages --steps").await?;
    ensure!(steps.contains("planned"), "{steps}");

    drill.shell(HOME, "kubectl hanse cordon lubeck").await?;
    drill.fleet.power_off("riga").await?;
    drill.await_copies("bergen", &[HOME], "Current").await?;
    drill.ensure_every_pool_writes(&[HOME, "bergen"]).await?;
    drill.fleet.power_on("riga").await?;
    drill.await_followers_of("bergen").await?;
    drill
        .show(
            HOME,
            "kubectl hanse outages --steps | grep failover; kubectl hanse copies shop/orders",
        )
        .await?;
    ensure!(
        !failures.contains("refused") && !failures.contains("rejects"),
        "{failures}"
    );
    drill.judge_pools("power_loss", &clients).await?;
    drop(clients);
    drill.fleet.end().await
}

impl Drill {
    pub(super) async fn await_followers_of(&self, primary: &str) -> Result<()> {
        let followers: Vec<_> = MEMBERS
            .into_iter()
            .filter(|member| *member != primary)
            .collect();
        self.await_copies(primary, &followers, "Current").await?;
        self.shell(
            HOME,
            "kubectl -n shop wait fwl orders --for=condition=Protected --timeout=2m",
        )
        .await
        .map(drop)
    }

    async fn call_web_pods(&self, members: &[&str], purpose: &str) -> Result<Vec<Client>> {
        let (pod, testbed) = (
            Testbed::node_programs().await?.join("pod"),
            Testbed::ready().await?,
        );
        let mut clients = Vec::new();
        for member in members {
            let name = format!("{purpose}-{member}");
            let log = self.fleet.work.path().join(format!("{name}.log"));
            let url = format!("http://{}/orders/", self.fleet.machine(member)?.socket(80));
            let mut command = self.fleet.switch.namespace.command(&pod);
            command.args(["write", "shop", &url]).env("HOSTNAME", name);
            fs::write(&log, "")?;
            clients.push(Client {
                _process: Process::spawn("the client", command, &log, testbed.reaper())?,
                log,
            });
        }
        Ok(clients)
    }

    /// Fails unless the web pods in `members` answer each of their next requests.
    async fn ensure_every_pool_writes(&self, members: &[&str]) -> Result<()> {
        for client in self.call_web_pods(members, "check").await? {
            let failures = await_condition("the client has its answers", SOON, async || {
                let answers = fs::read_to_string(&client.log)?.lines().count();
                let failures = client.failures()?;
                ensure!(
                    answers >= REQUESTS || !failures.is_empty(),
                    "it has {answers}"
                );
                Ok(failures)
            })
            .await?;
            ensure!(
                failures.is_empty(),
                "{}: {failures:?}",
                client.log.display()
            );
        }
        Ok(())
    }

    async fn judge_pools(&mut self, event: &'static str, clients: &[Client]) -> Result<()> {
        for client in clients {
            let mut failures = client.failures()?;
            failures.retain(|failure| failure.contains("read-only"));
            ensure!(
                failures.is_empty(),
                "{}: {failures:?}",
                client.log.display()
            );
            self.writes[0].read_log(&client.log)?;
        }
        self.judge_by(event, &[None]).await
    }
}
