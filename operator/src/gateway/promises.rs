//! The gateway's state of the promises to fences ([`hanse_core::failsafe`]): the promises that it
//! has gathered for this member's primaries, and its answers for this member's followers.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    failsafe::{
        record::Petition,
        relay::{Relay, Round},
    },
    id::{Epoch, MemberName, WorkloadKey},
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::recorder::Recorder;
use crate::{peer::tunnel::Request, services::FenceOrders};

/// A request for a promise has the workload's name as its Service, and one of these as its port. No
/// port of a Service has a dot in its name, so a gateway of an earlier release refuses the request.
pub(super) const FIRST_PROMISE: &str = "promise.first";
pub(super) const NEXT_PROMISE: &str = "promise.next";

/// The fenced workloads with data in this member.
pub(super) struct Promises {
    /// Time zero of the relays.
    origin: Instant,
    /// Each relay, with the name of the `ConfigMap` that has its orders.
    relays: Mutex<BTreeMap<WorkloadKey, (String, Relay)>>,
    pub(super) recorder: Recorder,
}

/// The answer to one question of a fence.
pub(super) struct Outlook {
    pub(super) epoch: Epoch,
    pub(super) left: Duration,
    /// The round that the question has begun.
    pub(super) round: Option<Round>,
}

impl Promises {
    pub(super) fn new() -> Self {
        Self {
            origin: Instant::now(),
            relays: Mutex::default(),
            recorder: Recorder::default(),
        }
    }

    /// Replaces the orders from the `ConfigMap` `table`.
    pub(super) fn apply(&self, table: &str, orders: FenceOrders) {
        let mut relays = self.relays.lock();
        relays.retain(|key, (from, _)| from != table || orders.contains_key(key));
        for (key, orders) in orders {
            match relays.get_mut(&key) {
                Some((from, relay)) if from == table => relay.follow(orders),
                Some(_) | None => drop(relays.insert(key, (table.to_owned(), Relay::new(orders)))),
            }
        }
    }

    /// Answers the gateway of `host`. Returns `None` unless `request` asks for a promise.
    pub(super) async fn promise(&self, host: &MemberName, request: &Request) -> Option<bool> {
        let is_running = match request.port.as_deref()? {
            FIRST_PROMISE => false,
            NEXT_PROMISE => true,
            _ => return None,
        };
        let workload = format!("{}/{}", request.tenant, request.service).parse();
        let Some(workload) = workload.ok().filter(|key| self.follows(key)) else {
            return Some(false);
        };
        let host = host.clone();
        let petition = Petition::Promise { host, is_running };
        Some(self.recorder.ask(workload, petition).await)
    }

    fn follows(&self, workload: &WorkloadKey) -> bool {
        let relays = self.relays.lock();
        let relay = relays.get(workload);
        relay.is_some_and(|(_, relay)| relay.orders().successors.is_none())
    }

    /// `None` if the workload has no such fence.
    pub(super) fn note_question(&self, workload: &WorkloadKey, fence: &str) -> Option<Outlook> {
        let (mut relays, now) = (self.relays.lock(), self.origin.elapsed());
        let (_, relay) = relays.get_mut(workload)?;
        relay.note_question(fence, now).then(|| Outlook {
            epoch: relay.orders().epoch,
            left: relay.left(now),
            round: relay.begin_round(now),
        })
    }

    pub(super) fn note_success(&self, workload: &WorkloadKey, round: &Round) {
        if let Some((_, relay)) = self.relays.lock().get_mut(workload) {
            relay.note_success(round);
        }
    }
}
