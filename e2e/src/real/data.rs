//! Clients write numbered rows to `PostgreSQL` and numbered files to a volume through a drain, a
//! power loss, a partition and a stale copy.
//!
//! Each event is an error if two servers took writes at once, or if a write is missing that Hanse
//! did not report as possibly lost. The primaries alternate between bergen and riga, so that the
//! owner's cluster stays up and shows the status.

pub mod accidents;
pub mod admin;
pub mod blog;
pub mod charts;
mod disruptions;
pub mod gray;
pub mod guest;
pub mod guides;
pub mod harm;
pub mod in_place;
mod kueue;
pub mod latency;
pub mod lossless;
pub mod managed;
pub mod moves;
mod page;
pub mod quick_start;
pub mod recovery;
pub mod rejoin;
pub mod releases;
pub mod rollouts;
mod setup;
pub mod shop;
pub mod snapshots;
pub mod soak;
pub mod source;
mod steps;
pub mod survivor;
pub mod training;
pub mod whole;
mod writes;

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
};

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

pub use self::writes::Outcome;
use self::writes::Writes;
use super::{Machine, RealFleet};
use crate::condition::{SOON, await_condition};

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

/// The only cluster of the workloads' owner, `amber`.
const HOME: &str = "lubeck";

/// A workload of `examples/`, and the arguments of its client.
#[derive(Clone, Copy)]
pub struct Store {
    /// The name of the workload.
    pub name: &'static str,
    kind: &'static str,
    address: &'static str,
}

/// The file server of `examples/data-volumes.yaml`.
pub const FILES: Store = Store {
    name: "files",
    kind: "files",
    address: "files:8080",
};

/// The database of `examples/data-postgresql.yaml`.
pub const ORDERS: Store = Store {
    name: "orders",
    kind: "rows",
    address: "orders-primary:5432",
};

/// The release of `examples/blog`, whose client writes posts and uploads.
pub const BLOG: Store = Store {
    name: "blog",
    kind: "blog",
    address: "blog-wordpress:80",
};

/// The generated password of the blog's administrator, in the working directory of the machines.
const PASSWORD_FILE: &str = "wordpress-password";

/// The outcomes by workload and event.
pub type Outcomes = BTreeMap<&'static str, BTreeMap<&'static str, Outcome>>;

/// Runs all events.
pub async fn run(stores: &[Store]) -> Result<Outcomes> {
    let mut drill = Drill::new(setup::start(stores).await?, stores, Clients::InPods);
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    drill.start_clients().await?;
    drill.drain(&MEMBERS).await?;
    drill.power_loss().await?;
    drill.partition().await?;
    drill.stale_copy().await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

/// The place of the clients.
#[derive(Clone, Copy)]
enum Clients {
    /// Each member has a pod for each store, which calls the store's Service.
    InPods,
    /// The switch has a process for each store, which calls the web tier of the [`shop`].
    Outside,
}

impl Clients {
    fn read_logs(self, fleet: &RealFleet, writes: &mut Writes) -> Result<()> {
        match self {
            Self::InPods => writes.read_logs(fleet),
            Self::Outside => shop::read_log(fleet, writes),
        }
    }

    /// The ids of the writes that `store` has.
    async fn list(self, fleet: &RealFleet, store: Store) -> Result<String> {
        match self {
            Self::InPods => {
                let Store {
                    name,
                    kind,
                    address,
                } = store;
                let list =
                    format!("kubectl exec -n shop {HOME}-{name} -- /pod list {kind} {address}");
                fleet.machine(HOME)?.shell(&list).await
            }
            Self::Outside => shop::list(fleet, store).await,
        }
    }
}

struct Drill {
    fleet: RealFleet,
    clients: Clients,
    writes: Vec<Writes>,
    outcomes: Outcomes,
}

fn namespace_in(machine: &Machine) -> &'static str {
    if machine.name() == HOME {
        "shop"
    } else {
        "amber--shop"
    }
}

fn copy_in<'a>(status: &'a Value, member: &str) -> Result<&'a Value> {
    let mut copies = status["data"]["copies"].as_array().into_iter().flatten();
    let copy = copies.find(|copy| copy["member"] == member);
    copy.with_context(|| format!("{member} has no copy: {status}"))
}

fn as_of(copy: &Value) -> Result<Timestamp> {
    let time = copy["asOf"].as_str();
    Ok(time
        .with_context(|| format!("{copy} has no time"))?
        .parse()?)
}

impl Drill {
    fn new(fleet: RealFleet, stores: &[Store], clients: Clients) -> Self {
        Self {
            fleet,
            clients,
            writes: stores.iter().copied().map(Writes::new).collect(),
            outcomes: Outcomes::new(),
        }
    }

    /// Moves the primaries to bergen. `writers` names the clients that must write afterwards.
    async fn drain(&mut self, writers: &[&str]) -> Result<()> {
        self.shell("riga", "kubectl hanse cordon riga").await?;
        self.shell(HOME, "kubectl hanse drain lubeck --wait")
            .await?;
        self.await_copies("bergen", &[HOME, "riga"], "Current")
            .await?;
        self.shell("riga", "kubectl hanse uncordon riga").await?;
        self.judge("drain", writers, None).await
    }

    async fn power_loss(&mut self) -> Result<()> {
        self.fleet.power_off("bergen").await?;
        self.await_failover("riga").await?;
        self.read_logs()?;
        self.fleet.power_on("bergen").await?;
        self.judge("power_loss", &MEMBERS, Some("bergen")).await?;
        self.resync("riga", "bergen").await
    }

    async fn partition(&mut self) -> Result<()> {
        self.connect("riga", false).await?;
        self.await_failover("bergen").await?;
        self.connect("riga", true).await?;
        self.judge("partition", &MEMBERS, Some("riga")).await?;
        self.resync("bergen", "riga").await
    }

    /// The followers cannot reach the primary for longer than `maxLoss`, and then it is lost.
    async fn stale_copy(&mut self) -> Result<()> {
        let block = "iptables -t raw -A PREROUTING -p tcp --dport 7445 -j DROP";
        self.shell("bergen", block).await?;
        self.await_copies("bergen", &[HOME, "riga"], "Behind")
            .await?;
        self.await_message("Protected", "riga").await?;
        self.fleet.power_off("bergen").await?;
        self.await_message("Placed", "kubectl hanse accept-loss")
            .await?;
        for writes in &self.writes {
            let accept = format!("kubectl hanse accept-loss shop/{} --yes", writes.store.name);
            self.shell(HOME, &accept).await?;
        }
        self.await_failover("riga").await?;
        self.judge("accepted_loss", &[HOME, "riga"], Some("bergen"))
            .await?;
        for writes in &self.writes {
            self.resync_home(writes.store).await?;
        }
        self.await_copies("riga", &[HOME], "Current").await
    }

    /// Waits until each workload is ready in `primary`, and the home has a copy from there. The
    /// home is resynced if it was ahead of the promoted copy.
    async fn await_failover(&self, primary: &str) -> Result<()> {
        self.await_copies(primary, &[], "").await?;
        let promoted = Timestamp::now();
        for Writes { store, .. } in &self.writes {
            let wanted = format!("{HOME} follows {} in {primary}", store.name);
            await_condition(wanted, SOON, async || {
                let status = self.status(*store).await?;
                let copy = copy_in(&status, HOME)?;
                if copy["state"] == "Diverged" {
                    self.resync_home(*store).await?;
                }
                ensure!(
                    copy["state"] == "Current" && as_of(copy)? > promoted,
                    "{status}"
                );
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// A drained member gets no new follower, so a drain of the home is interrupted until the home
    /// follows again.
    async fn resync_home(&self, store: Store) -> Result<()> {
        let is_drained = self.status(store).await?["excludedBy"]["Drained"].is_u64();
        let resync = format!("kubectl hanse resync shop/{} {HOME} --yes", store.name);
        self.shell(HOME, &resync).await?;
        if !is_drained {
            return Ok(());
        }
        self.shell(HOME, "kubectl hanse uncordon lubeck").await?;
        await_condition("the home is a follower again", SOON, async || {
            let status = self.status(store).await?;
            ensure!(copy_in(&status, HOME)?["state"] != "Diverged", "{status}");
            Ok(())
        })
        .await?;
        self.shell(HOME, "kubectl hanse drain lubeck").await?;
        Ok(())
    }

    async fn resync(&mut self, primary: &str, member: &str) -> Result<()> {
        self.await_copies(primary, &[member], "Diverged").await?;
        // The clients' pods belong to no workload, and Hanse deletes a guest namespace when the
        // resync has removed its last copy.
        let annotate = "kubectl annotate namespace amber--shop hanse.dev/keeps";
        self.shell(member, &format!("{annotate}=true")).await?;
        for writes in &self.writes {
            let resync = format!(
                "kubectl hanse resync shop/{} {member} --yes",
                writes.store.name
            );
            // A member that has just returned may not have confirmed its stop yet.
            let is_accepted = async || self.shell(HOME, &resync).await;
            await_condition("the resync is accepted", SOON, is_accepted).await?;
        }
        self.await_copies(primary, &[member], "Current").await?;
        self.shell(member, &format!("{annotate}-")).await?;
        self.await_clients(&MEMBERS).await
    }

    async fn shell(&self, member: &str, script: &str) -> Result<String> {
        self.fleet.machine(member)?.shell(script).await
    }

    async fn connect(&self, member: &str, is_connected: bool) -> Result<()> {
        let machine = self.fleet.machine(member)?;
        machine
            .set_connected(&self.fleet.switch, is_connected)
            .await
    }

    async fn status(&self, store: Store) -> Result<Value> {
        let get = format!(
            "kubectl get fwl {} -n shop -o jsonpath={{.status}}",
            store.name
        );
        Ok(serde_json::from_str(&self.shell(HOME, &get).await?)?)
    }

    /// Waits until each workload is ready in `primary`, and its copies in `members` have this
    /// state.
    async fn await_copies(&self, primary: &str, members: &[&str], state: &str) -> Result<()> {
        self.await_copies_of(primary, 1, members, state).await
    }

    /// The same for a primary with `ready` pods.
    async fn await_copies_of(
        &self,
        primary: &str,
        ready: u32,
        members: &[&str],
        state: &str,
    ) -> Result<()> {
        for Writes { store, .. } in &self.writes {
            let wanted = format!(
                "{} runs in {primary}, and {members:?} are {state}",
                store.name
            );
            await_condition(&wanted, SOON, async || {
                let status = self.status(*store).await?;
                let copies = status["data"]["copies"]
                    .as_array()
                    .cloned()
                    .unwrap_or_default();
                let has_state = |member: &&str| {
                    copies
                        .iter()
                        .any(|it| it["member"] == *member && it["state"] == state)
                };
                ensure!(
                    status["data"]["primary"] == primary
                        && status["ready"] == ready
                        && (state != "Current" || status["failover"]["pending"].is_null())
                        && members.iter().all(has_state),
                    "{status}"
                );
                Ok(())
            })
            .await?;
            writeln!(io::stderr(), "{wanted}")?;
        }
        Ok(())
    }

    /// Waits until a condition of each workload is false, with these words.
    async fn await_message(&self, condition: &str, words: &str) -> Result<()> {
        for Writes { store, .. } in &self.writes {
            let found = await_condition(format!("{condition} is false"), SOON, async || {
                let status = self.status(*store).await?;
                let mut conditions = status["conditions"].as_array().into_iter().flatten();
                let found =
                    conditions.find(|it| it["type"] == condition && it["status"] == "False");
                let message = found
                    .and_then(|it| it["message"].as_str())
                    .filter(|it| it.contains(words));
                message
                    .map(str::to_owned)
                    .with_context(|| status.to_string())
            })
            .await?;
            writeln!(io::stderr(), "{} {condition}=False: {found}", store.name)?;
        }
        Ok(())
    }

    async fn start_clients(&mut self) -> Result<()> {
        for machine in &self.fleet.machines {
            for writes in &self.writes {
                machine.apply(&setup::client(machine, writes.store)).await?;
            }
        }
        self.await_clients(&MEMBERS).await
    }

    fn read_logs(&mut self) -> Result<()> {
        self.writes
            .iter_mut()
            .try_for_each(|writes| self.clients.read_logs(&self.fleet, writes))
    }

    /// Waits until the clients in `members` have written again.
    async fn await_clients(&mut self, members: &[&str]) -> Result<()> {
        let since = writes::now_ms()?;
        await_condition("all clients write", SOON, async || {
            self.read_logs()?;
            self.writes
                .iter()
                .try_for_each(|it| it.ensure_clients_wrote(members, since))
        })
        .await?;
        Ok(())
    }

    /// Compares the acknowledged writes with the stored writes, and with the loss that Hanse
    /// reports for the member `lost`.
    async fn judge(
        &mut self,
        event: &'static str,
        members: &[&str],
        lost: Option<&str>,
    ) -> Result<()> {
        self.await_clients(members).await?;
        let home = self.fleet.machine(HOME)?;
        let outages: Vec<Value> =
            serde_json::from_str(&home.shell("kubectl hanse outages -o json").await?)?;
        let outage = outages.iter().rfind(|it| it["member"].as_str() == lost);
        let mut bounds = Vec::new();
        for writes in &self.writes {
            let name = writes.store.name;
            let mut losses = outage
                .and_then(|it| it["data"].as_array())
                .into_iter()
                .flatten();
            let reported = losses.find(|it| it["workload"] == format!("amber/shop/{name}"));
            let after_ms = reported.and_then(|it| it["afterMs"].as_u64());
            ensure!(after_ms.is_some() == lost.is_some(), "{name}: {outages:?}");
            bounds.push(after_ms);
        }
        self.judge_by(event, &bounds).await
    }

    /// `bounds` has, for each store, the time after which Hanse has said that writes may be lost.
    async fn judge_by(&mut self, event: &'static str, bounds: &[Option<u64>]) -> Result<()> {
        let (clients, fleet) = (self.clients, &self.fleet);
        for (writes, after_ms) in self.writes.iter_mut().zip(bounds.iter().copied()) {
            let store = writes.store;
            let name = store.name;
            let stored = await_condition("the writes are listed", SOON, async || {
                clients.list(fleet, store).await
            })
            .await?;
            let longest_gap_s = writes.longest_gap_s(writes.judged_ms);
            let outcome = writes
                .judge(&stored, after_ms)
                .with_context(|| format!("{name}, {event}"))?;
            writeln!(
                io::stderr(),
                "{name}, {event}: {outcome:?}, longest gap {longest_gap_s} s"
            )?;
            self.outcomes
                .entry(name)
                .or_default()
                .insert(event, outcome);
        }
        Ok(())
    }
}
