//! The gateways of a simulation, as far as they gather and make promises. They use the real rules,
//! on the orders and the records that the real operators have written.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use hanse_core::{
    failsafe::{
        record::{Petition, RECORD, Tokens, follows_key},
        relay::{Relay, RelayOrders, Round},
    },
    fence::{Extension, Question},
    id::{PrivateKey, WorkloadKey},
};
use k8s_openapi::ByteString;
use serde_json::json;

use super::Flaw;
use crate::{
    api::store::Store,
    cluster::{Cluster, author},
    process::MachineClock,
    seeded::Seeded,
    volumes::{GATEWAY, OPERATORS, id},
    world::elapsed,
};

/// The longest time of a message between two gateways, in milliseconds.
const SLOWEST_MS: u64 = 200;

/// A round that is under way.
struct Call {
    host: String,
    workload: WorkloadKey,
    round: Round,
    arrives: Duration,
    /// Whether all successors have promised, and their answers are on the way.
    is_answered: bool,
}

pub(super) struct Gateways {
    random: Seeded,
    flaw: Option<Flaw>,
    /// By member and workload, each with the clock of its gateway.
    relays: BTreeMap<(String, WorkloadKey), (Relay, MachineClock)>,
    calls: Vec<Call>,
    /// The members whose gateways reach no other gateway.
    cut_off: BTreeSet<String>,
}

impl Gateways {
    pub(super) fn new(seed: u64, flaw: Option<Flaw>) -> Self {
        Self {
            random: Seeded::new(seed, "the gateways"),
            flaw,
            relays: BTreeMap::new(),
            calls: Vec::new(),
            cut_off: BTreeSet::new(),
        }
    }

    pub(super) fn connect(&mut self, member: &str, is_connected: bool) {
        if is_connected {
            self.cut_off.remove(member);
        } else {
            self.cut_off.insert(member.to_owned());
        }
    }

    /// The answer of the gateway in `member` to a question of the fence `name`.
    pub(super) fn answer(
        &mut self,
        member: &str,
        cluster: &Cluster,
        question: &Question,
        name: &str,
    ) -> Option<Extension> {
        let (workload, mut stored) = (&question.workload, None);
        cluster.while_up(|store| stored = orders(store, workload).zip(key(store)));
        let (orders, key) = stored?;
        let (relay, clock) = self
            .relays
            .entry((member.to_owned(), workload.clone()))
            .or_insert_with(|| (Relay::new(orders.clone()), MachineClock::new(&self.random)));
        relay.follow(orders);
        let now = clock.now();
        if !relay.note_question(name, now) {
            return None;
        }
        self.calls.extend(relay.begin_round(now).map(|round| Call {
            host: member.to_owned(),
            workload: workload.clone(),
            round,
            arrives: elapsed() + self.random.millis(10, SLOWEST_MS),
            is_answered: false,
        }));
        let left = Some(relay.left(now)).filter(|left| !left.is_zero())?;
        Some(Extension::sign(
            &key,
            question,
            relay.orders().epoch,
            Some(left),
        ))
    }

    /// Delivers the messages that are due.
    pub(super) fn step(&mut self, clusters: &BTreeMap<String, Cluster>) {
        let due: Vec<_> = self
            .calls
            .extract_if(.., |call| call.arrives <= elapsed())
            .collect();
        for mut call in due {
            if self.cut_off.contains(&call.host) {
                continue;
            }
            if call.is_answered {
                if let Some((relay, _)) = self
                    .relays
                    .get_mut(&(call.host.clone(), call.workload.clone()))
                {
                    relay.note_success(&call.round);
                }
                self.put(&clusters[&call.host], &call.workload, &Petition::Running);
            } else if self.ask_successors(clusters, &call) {
                call.is_answered = true;
                call.arrives = elapsed() + self.random.millis(10, SLOWEST_MS);
                self.calls.push(call);
            }
        }
    }

    /// Returns whether all successors have promised. Each successor is asked, whatever the others
    /// answer.
    fn ask_successors(&self, clusters: &BTreeMap<String, Cluster>, call: &Call) -> bool {
        let Some(successors) = &call.round.successors else {
            return false;
        };
        let petition = Petition::Promise {
            host: call.host.parse().expect("a name of a simulated member"),
            is_running: call.round.is_running,
        };
        let mut have_promised = true;
        for successor in successors {
            have_promised &= !self.cut_off.contains(successor.as_str())
                && self.put(&clusters[successor.as_str()], &call.workload, &petition);
        }
        have_promised
    }

    /// Puts a petition to the record in `cluster`, and returns whether it was granted.
    fn put(&self, cluster: &Cluster, workload: &WorkloadKey, petition: &Petition) -> bool {
        let mut is_granted = false;
        cluster.while_up(|store| {
            let record = id(store, "ConfigMap", OPERATORS, RECORD);
            let Ok(stored) = store.get(&record) else {
                return;
            };
            let mut data: BTreeMap<String, String> =
                serde_json::from_value(stored["data"].clone()).unwrap_or_default();
            if let (Some(Flaw::PromiseAfterStart), Petition::Promise { host, .. }) =
                (self.flaw, petition)
            {
                data.insert(follows_key(workload), host.to_string());
            }
            let (mut tokens, nonce) = (
                Tokens::default(),
                self.random.between(0, u64::MAX).to_string(),
            );
            is_granted = tokens.grant(&data, workload, petition, &nonce)
                && store
                    .merge(&record, &json!({"data": tokens.0}), &author(false))
                    .is_ok();
        });
        is_granted
    }
}

/// The orders about `workload` in any table of a cluster.
fn orders(store: &Store, workload: &WorkloadKey) -> Option<RelayOrders> {
    let mut maps = store.list(store.kind("", "ConfigMap"), OPERATORS);
    maps.find_map(|(_, map)| {
        let mut all: BTreeMap<WorkloadKey, RelayOrders> =
            serde_json::from_str(map["data"]["fences"].as_str()?).ok()?;
        all.remove(workload)
    })
}

/// The newest key in the gateway's Secret.
fn key(store: &Store) -> Option<PrivateKey> {
    let secret = store.get(&id(store, "Secret", OPERATORS, GATEWAY)).ok()?;
    let ByteString(seeds) = serde_json::from_value(secret["data"]["seeds"].clone()).ok()?;
    Some(PrivateKey::from_seed(seeds.last_chunk()?))
}
