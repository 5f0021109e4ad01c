//! Everyday events hit four protected applications and a plain application, which all run in the
//! owner's cluster.
//!
//! `twin` is the plain file server after `kubectl hanse federate`, and `fenced` the same after
//! `federate --restart`. `files` is a written workload with a fence, and `orders` is `PostgreSQL`
//! with a quorum. All four have the patience that the CLI writes. An event is an error if two
//! servers took writes at once, or if an unreported write is missing.

mod events;
mod leave;

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
};

use anyhow::{Context as _, Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use self::events::Event;
use super::{
    Clients, Drill, FILES, HOME, ORDERS, Store, disruptions::Disruption, setup, writes::now_ms,
};
use crate::{
    condition::{SOON, await_condition},
    real::switch::Family,
};

const PLAIN: Store = Store {
    name: "plain",
    kind: "files",
    address: "plain:8080",
};
const TWIN: Store = Store {
    name: "twin",
    kind: "files",
    address: "twin:8080",
};
const FENCED: Store = Store {
    name: "fenced",
    kind: "files",
    address: "fenced:8080",
};
const PROTECTED: [Store; 4] = [TWIN, FENCED, FILES, ORDERS];

/// The member whose clients call through the gateways.
const REMOTE: &str = "bergen";

/// The clients write for this long after an event, so that a late stop counts too.
const AFTERMATH_MS: u64 = 8_000;

const EVENTS: [(&str, Event); 17] = [
    ("node_drain", Event::NodeDrain),
    (
        "api_server_away_40s",
        Event::Common(Disruption::ApiServerAway(40)),
    ),
    ("voter_evicted", Event::Common(Disruption::VoterEvicted)),
    (
        "operators_killed",
        Event::Common(Disruption::OperatorsKilled),
    ),
    ("cut_4s", Event::Common(Disruption::Cut(4))),
    ("cut_7s", Event::Common(Disruption::Cut(7))),
    ("cut_10s", Event::Common(Disruption::Cut(10))),
    (
        "typo_elsewhere_30s",
        Event::Common(Disruption::TypoElsewhere(30)),
    ),
    (
        "egress_denied_20s",
        Event::Common(Disruption::EgressDenied(20)),
    ),
    (
        "pinned_operators_away_30s",
        Event::Common(Disruption::Maintenance(30)),
    ),
    ("upgrade", Event::Upgrade),
    ("cut_20s", Event::Common(Disruption::Cut(20))),
    (
        "operators_away_80s",
        Event::Common(Disruption::OperatorsAway(80)),
    ),
    (
        "all_operators_away_300s",
        Event::Common(Disruption::AllOperatorsAway(300)),
    ),
    ("operators_away_pods_die", Event::UnattendedPodDeath(30)),
    ("partition_75s", Event::Partition(75)),
    ("operators_away_power_loss", Event::UnattendedPowerLoss(30)),
];

/// The cost of one event for one application.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Harm {
    /// The gaps of more than a second between the writes of a client in the owner's cluster, in
    /// seconds.
    pub down_s: f64,
    /// The same for a client in another cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_down_s: Option<f64>,
    /// The acknowledged writes that are missing.
    pub lost_writes: usize,
    /// Whether another process serves afterwards.
    pub restarted: bool,
}

/// By event and application.
pub type Harms = BTreeMap<&'static str, BTreeMap<&'static str, Harm>>;

struct Bench {
    drill: Drill,
    harms: Harms,
    /// The database has a client in [`REMOTE`] until its owner leaves Hanse.
    has_remote_client: bool,
}

/// Runs the events with these names, of those events that begin and end with three healthy clusters.
pub async fn run_only(names: &[String]) -> Result<Harms> {
    let known = EVENTS.map(|(name, _)| name);
    let find = |name: &String| {
        let event = EVENTS.into_iter().find(|(known, _)| known == name);
        event.with_context(|| format!("'{name}' is none of {}", known.join(", ")))
    };
    let events: Vec<_> = names.iter().map(find).collect::<Result<_>>()?;
    let mut bench = Box::pin(Bench::start()).await?;
    for (name, event) in events {
        bench.endure(name, event).await?;
        bench.settle(HOME).await?;
    }
    bench.drill.fleet.end().await?;
    Ok(bench.harms)
}

/// Runs all events.
pub async fn run() -> Result<Harms> {
    let mut bench = Box::pin(Bench::start()).await?;
    for (name, event) in EVENTS {
        bench.endure(name, event).await?;
        bench.settle(HOME).await?;
    }
    bench.drop_patience().await?;
    bench
        .endure("no_patience_cut_7s", Event::Common(Disruption::Cut(7)))
        .await?;
    bench.settle("riga").await?;
    bench
        .endure("no_patience_power_loss", Event::PowerLoss("riga"))
        .await?;
    bench.shrink_to_two().await?;
    bench
        .endure("only_voter_away_60s", Event::OnlyVoterAway(60))
        .await?;
    Box::pin(bench.leave()).await?;
    bench.drill.fleet.end().await?;
    Ok(bench.harms)
}

/// The five applications share two cores with three control planes. Without a CPU request, they would
/// stand still whenever a mover or an operator works.
const REQUESTS: &str = "resources: {requests: {cpu: 100m}}";

/// The example of `store` with [`REQUESTS`]. Each file server but the twin writes to one file,
/// because the copies of a file for each write would soon take a whole core.
fn example(store: Store) -> String {
    if store.name == ORDERS.name {
        return setup::example(store)
            .replace("imageName:", &format!("{REQUESTS}\n        imageName:"));
    }
    // A live copy has to find each file at rest.
    let has_one_file = if store.name == TWIN.name { "" } else { "yes" };
    let indent = " ".repeat(16);
    let fields = format!(
        "{REQUESTS}\n{indent}env: [{{name: ONE_FILE, value: '{has_one_file}'}}]\n{indent}args:"
    );
    setup::example(store).replace("args:", &fields)
}

fn workload(store: Store) -> String {
    let rules = if store.name == ORDERS.name {
        "commit: Quorum"
    } else {
        "rejoin: Automatic"
    };
    example(store)
        .replace("maxLoss: 30s", &format!("maxLoss: 30s, {rules}"))
        .replace("hardStop: true", "hardStop: true, after: 10s")
}

/// The objects of the example's file server under another name.
fn plain_objects(store: Store) -> Result<String> {
    let example = example(store).replace(": files", &format!(": {}", store.name));
    let workload: Value = serde_yaml::from_str(example.rsplit("---").next().unwrap_or_default())?;
    let mut items = workload["spec"]["manifests"].clone();
    for object in items.as_array_mut().into_iter().flatten() {
        object["metadata"] =
            json!({"name": store.name, "namespace": "shop", "labels": {"app": store.name}});
    }
    Ok(json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string())
}

impl Bench {
    async fn start() -> Result<Self> {
        let fleet = setup::boot_with("harm", &PROTECTED, Family::Ipv4, &[HOME]).await?;
        // Only the drain uses the second node.
        fleet
            .machine(HOME)?
            .shell("kubectl cordon lubeck-2")
            .await?;
        let fleet = setup::install_with(fleet, &[FILES, ORDERS], workload).await?;
        for machine in &fleet.machines {
            machine.add_named_volumes("spare", 10).await?;
        }
        let home = fleet.machine(HOME)?;
        for store in [PLAIN, TWIN, FENCED] {
            home.apply(&plain_objects(store)?).await?;
        }
        home.shell(
            r"kubectl label namespace shop hanse.dev/source=allowed
            kubectl -n shop rollout status statefulset/twin statefulset/fenced --timeout=2m
            kubectl hanse federate twin -n shop -l app=twin --owners fjord,daugava | kubectl apply -f -
            kubectl hanse federate fenced -n shop -l app=fenced --owners fjord,daugava --restart | kubectl apply -f -",
        )
        .await?;
        let mut bench = Self {
            drill: Drill::new(
                fleet,
                &[PLAIN, TWIN, FENCED, FILES, ORDERS],
                Clients::InPods,
            ),
            harms: Harms::new(),
            has_remote_client: true,
        };
        bench.settle(HOME).await?;
        for (member, store) in [
            (HOME, PLAIN),
            (HOME, TWIN),
            (HOME, FENCED),
            (HOME, FILES),
            (HOME, ORDERS),
            (REMOTE, ORDERS),
        ] {
            let machine = bench.drill.fleet.machine(member)?;
            let mut client: Value = serde_json::from_str(&setup::client(machine, store))?;
            let container = &mut client["spec"]["containers"][0];
            container["env"] = json!([{"name": "WRITE_EVERY", "value": "200ms"}]);
            container["resources"] = json!({"requests": {"cpu": "50m"}});
            machine.apply(&client.to_string()).await?;
        }
        bench.drill.await_clients(&[HOME]).await?;
        Ok(bench)
    }

    async fn endure(&mut self, name: &'static str, event: Event) -> Result<()> {
        let since_ms = self.begin().await?;
        Box::pin(self.happen(event)).await.context(name)?;
        self.await_writes().await.context(name)?;
        let mut outages = Vec::new();
        await_condition("the outages are listed", SOON, async || {
            outages = serde_json::from_str(
                &self
                    .drill
                    .shell(HOME, "kubectl hanse outages -o json")
                    .await?,
            )?;
            Ok(())
        })
        .await?;
        self.measure(name, since_ms, &outages).await
    }

    /// Returns the time at which all clients write.
    async fn begin(&mut self) -> Result<u64> {
        self.drill.await_clients(&[HOME]).await?;
        now_ms()
    }

    /// Waits until all clients have written at the end of the aftermath.
    async fn await_writes(&mut self) -> Result<()> {
        let (drill, end_ms) = (&mut self.drill, now_ms()? + AFTERMATH_MS);
        let wrote = await_condition("all clients write", SOON, async || {
            ensure!(now_ms()? > end_ms, "the aftermath lasts");
            drill.read_logs()?;
            for writes in &drill.writes {
                writes.ensure_clients_wrote(&[HOME], end_ms)?;
                if self.has_remote_client && writes.store.name == ORDERS.name {
                    writes.ensure_clients_wrote(&[REMOTE], end_ms)?;
                }
            }
            Ok(())
        });
        Ok(wrote.await?)
    }

    async fn measure(
        &mut self,
        event: &'static str,
        since_ms: u64,
        outages: &[Value],
    ) -> Result<()> {
        let recent = outages
            .iter()
            .filter(|outage| outage["timeMs"].as_u64() >= Some(since_ms));
        let losses: Vec<_> = recent
            .filter_map(|outage| outage["data"].as_array())
            .flatten()
            .collect();
        let Drill {
            fleet,
            clients,
            writes,
            ..
        } = &mut self.drill;
        for writes in writes {
            let (store, name) = (writes.store, writes.store.name);
            let reported = losses
                .iter()
                .find(|loss| loss["workload"] == format!("amber/shop/{name}"));
            let stored = await_condition("the writes are listed", SOON, async || {
                clients.list(fleet, store).await
            })
            .await?;
            let outcome = writes.judge(&stored, reported.and_then(|loss| loss["afterMs"].as_u64()));
            let harm = Harm {
                lost_writes: outcome
                    .with_context(|| format!("{name}, {event}"))?
                    .lost_writes,
                down_s: writes
                    .downtime_s(HOME, since_ms)
                    .context("the client has not written")?,
                remote_down_s: writes
                    .downtime_s(REMOTE, since_ms)
                    .filter(|_| self.has_remote_client),
                restarted: writes.has_server_change(since_ms),
            };
            writeln!(io::stderr(), "{event}, {name}: {harm:?}")?;
            self.harms.entry(event).or_default().insert(name, harm);
        }
        Ok(())
    }

    /// Moves the written workloads to `primary`, and waits until all are protected. The federated
    /// workloads return to their source by themselves.
    async fn settle(&self, primary: &str) -> Result<()> {
        for (store, member) in [
            (FILES, primary),
            (ORDERS, primary),
            (TWIN, HOME),
            (FENCED, HOME),
        ] {
            await_condition(
                format!("{} is protected in {member}", store.name),
                2 * SOON,
                async || {
                    let status = self.drill.status(store).await?;
                    self.resync_twin(store, &status).await?;
                    let mut conditions = status["conditions"].as_array().into_iter().flatten();
                    let mut copies = status["data"]["copies"].as_array().into_iter().flatten();
                    let is_protected =
                        conditions.any(|row| row["type"] == "Protected" && row["status"] == "True");
                    let are_current = copies.all(|copy| copy["state"] == "Current");
                    ensure!(
                        is_protected
                            && are_current
                            && status["ready"] == 1
                            && status["failover"]["pending"].is_null(),
                        "{status}"
                    );
                    if status["data"]["primary"] != member
                        && ![TWIN.name, FENCED.name].contains(&store.name)
                    {
                        self.drill
                            .shell(
                                HOME,
                                &format!(
                                    "kubectl hanse promote shop/{} {member} --yes",
                                    store.name
                                ),
                            )
                            .await?;
                    }
                    ensure!(status["data"]["primary"] == member, "{status}");
                    Ok(())
                },
            )
            .await?;
        }
        Ok(())
    }

    /// The twin has no fence, so after a boot it may take writes until an operator returns. Hanse
    /// leaves the decision about these writes to a person.
    async fn resync_twin(&self, store: Store, status: &Value) -> Result<()> {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        if store.name == TWIN.name && conditions.any(|row| row["reason"] == "WritesSetAside") {
            let resync = "kubectl hanse resync shop/twin lubeck --yes";
            self.drill.shell(HOME, resync).await?;
        }
        Ok(())
    }

    async fn drop_patience(&self) -> Result<()> {
        let edit = r#"kubectl -n shop patch fwl files orders --type=merge -p '{"spec": {"failover": {"after": null}}}'
            kubectl -n shop wait fwl files orders --for=jsonpath={.status.failover.after}=0s --timeout=1m"#;
        self.drill.shell(HOME, edit).await.map(drop)
    }

    async fn shrink_to_two(&self) -> Result<()> {
        for member in [HOME, REMOTE] {
            self.drill
                .shell(member, "kubectl hanse expel daugava --yes")
                .await?;
        }
        self.drill
            .await_output(HOME, &format!("{} | wc -w", events::VOTERS), "1")
            .await?;
        self.settle(HOME).await
    }
}
