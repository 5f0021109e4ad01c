//! Asks for promises, and makes them, while no leader renews this operator's lease
//! ([`hanse_core::failsafe`]).
//!
//! A second operator accepts no connection, so the letters go through the mailboxes of the members
//! concerned and of the voters. One mailbox that both sides reach is enough.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use hanse_core::{
    data::Role,
    failsafe::{Letter, PROMISE},
    id::{Digest, MemberName, PublicKey},
    level::Level,
    slice::Slice,
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, MissedTickBehavior, interval, timeout},
};
use tracing::warn;

use super::handle::Uplink;
use crate::{
    cluster::Failures,
    environment::Entropy,
    peer::{
        Peer,
        mailbox::{KEPT_FOR, exchange_at},
    },
};

const EXCHANGE_EVERY: Duration = Duration::from_millis(250);
const ASK_EVERY: Duration = Duration::from_secs(1);

/// How often a follower reads the promises of its other operator, so that an old promise delays no
/// failover.
const READ_EVERY: Duration = Duration::from_secs(10);

/// The mailboxes that one operator calls.
const MAX_MAILBOXES: usize = 32;

/// The challenges of one host that are answered within [`PROMISE`]: twice as many as two operators
/// make.
const MAX_CHALLENGES: usize = 20;

/// Runs until it is dropped. `maps` are the `ConfigMap`s of the operator's namespace; a witness has
/// none, and promises nothing.
pub async fn keep_promising(uplink: &Uplink, maps: Option<Api<ConfigMap>>, entropy: &Entropy) {
    let failsafe = Failsafe {
        uplink,
        entropy,
        name: uplink.own.membership.borrow().name.clone(),
        desk: Mutex::default(),
        has_challenges: Notify::new(),
    };
    let promising = async {
        if let Some(maps) = &maps {
            failsafe.keep_answering(maps).await;
        }
    };
    tokio::join!(failsafe.keep_exchanging(), promising);
}

struct Failsafe<'a> {
    uplink: &'a Uplink,
    entropy: &'a Entropy,
    name: MemberName,
    desk: Mutex<PendingMessages>,
    has_challenges: Notify,
}

/// The letters under way.
#[derive(Default)]
struct PendingMessages {
    /// This operator's recent challenges, the oldest first.
    asked: Vec<(Instant, Digest)>,
    /// The recent letters of each member, because each letter arrives many times.
    seen: BTreeMap<MemberName, Vec<(Instant, Letter)>>,
    unanswered: Vec<(MemberName, Letter)>,
    answers: Vec<(Instant, Letter)>,
}

/// The members with which this member exchanges letters.
#[derive(Default)]
struct Parties {
    /// The successors of the workloads that may still run here, and the name servers, which only
    /// take note.
    asked: BTreeSet<MemberName>,
    /// The hosts that this member follows.
    followed: BTreeSet<MemberName>,
    /// These members and the hosts behind this member's host names, by key.
    senders: BTreeMap<PublicKey, MemberName>,
}

fn followed(slice: &Slice) -> impl Iterator<Item = &MemberName> {
    let copies = slice
        .placements
        .values()
        .filter(|row| matches!(row.role, Some(Role::Follower { .. })));
    copies.filter_map(|row| Some(&row.orders.tenure.as_ref()?.tenure.host))
}

impl Failsafe<'_> {
    async fn keep_exchanging(&self) {
        let mut ticks = interval(EXCHANGE_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut calls, mut called) = (FuturesUnordered::new(), BTreeSet::new());
        let (mut parties, mut late_at) = (Parties::default(), None);
        loop {
            tokio::select! {
                biased;
                Some((peer, letters)) = calls.next() => {
                    called.remove(&peer);
                    self.receive(&parties, letters);
                    continue;
                }
                _ = ticks.tick() => {}
            }
            let Some(slice) = self.uplink.slice().borrow().clone() else {
                continue;
            };
            if self.is_late(&slice) {
                late_at = Some(Instant::now());
            }
            // The other side may find the new leader some seconds later.
            if late_at.is_none_or(|at| at.elapsed() > PROMISE) {
                continue;
            }
            parties = self.parties(&slice);
            let letters = self.letters(&slice, &parties);
            let own = self.uplink.key().public();
            self.receive(
                &parties,
                self.uplink.permits().mailbox.exchange(own, letters.clone()),
            );
            for peer in self.mailboxes(&slice, &parties) {
                if called.insert(peer.clone()) {
                    calls.push(self.exchange(peer, letters.clone()));
                }
            }
        }
    }

    async fn exchange(&self, peer: Peer, letters: Vec<Letter>) -> (Peer, Vec<Letter>) {
        let received = exchange_at(&self.uplink.own.peers, &peer, &letters).await;
        (peer, received)
    }

    /// Whether two heartbeats are unanswered. Promises have to arrive before the lease ends.
    fn is_late(&self, slice: &Slice) -> bool {
        self.uplink.lease_left() < slice.federation.timings.late_below()
            && !self.uplink.standing().borrow().revoked
    }

    fn parties(&self, slice: &Slice) -> Parties {
        let mut parties = Parties::default();
        let terms = slice.placements.values().filter_map(|row| row.terms());
        let running: Vec<_> = terms
            .filter(|(_, terms)| !self.uplink.permit_left(terms).is_zero())
            .collect();
        parties.asked.extend(
            running
                .iter()
                .flat_map(|(_, terms)| terms.successors.iter().flatten().cloned()),
        );
        if !running.is_empty() {
            let name_servers = slice
                .members
                .iter()
                .filter(|(name, row)| !row.zones.0.is_empty() && **name != self.name);
            parties.asked.extend(
                name_servers
                    .map(|(name, _)| name.clone())
                    .take(MAX_MAILBOXES),
            );
        }
        // During an upgrade, the other operator of this member may not know promises yet.
        if slice
            .members
            .get(&self.name)
            .is_some_and(|row| row.level >= Level::TENURES)
        {
            parties.followed.extend(followed(slice).cloned());
        }
        let named = slice
            .names
            .values()
            .filter(|row| row.claim.stops_with_lease)
            .flat_map(|row| row.hosts.keys());
        let all = parties.asked.iter().chain(&parties.followed).chain(named);
        parties.senders = all
            .filter_map(|name| Some((slice.members.get(name)?.key, name.clone())))
            .collect();
        parties
    }

    fn mailboxes(&self, slice: &Slice, parties: &Parties) -> Vec<Peer> {
        if parties.senders.is_empty() {
            return Vec::new();
        }
        let names = [&self.name]
            .into_iter()
            .chain(&slice.federation.voters)
            .chain(parties.senders.values());
        let peers = names.filter_map(|name| {
            let member = slice.members.get(name)?;
            let seat = member
                .seat
                .as_ref()
                .filter(|seat| !seat.address.is_empty())?;
            Some(Peer {
                address: seat.address.clone(),
                key: member.key,
            })
        });
        peers.take(MAX_MAILBOXES).collect()
    }

    /// The newest challenge and the recent promises.
    fn letters(&self, slice: &Slice, parties: &Parties) -> Vec<Letter> {
        let mut desk = self.desk.lock();
        desk.asked.retain(|(at, _)| at.elapsed() < PROMISE);
        desk.answers.retain(|(at, _)| at.elapsed() < KEPT_FOR);
        if !parties.asked.is_empty()
            && desk
                .asked
                .last()
                .is_none_or(|(at, _)| at.elapsed() >= ASK_EVERY)
        {
            desk.asked
                .push((Instant::now(), Digest(self.entropy.bytes())));
        }
        let challenges = parties.asked.iter().filter_map(|name| {
            Some(Letter::ask(
                slice.members.get(name)?.key,
                desk.asked.last()?.1,
            ))
        });
        challenges
            .chain(desk.answers.iter().map(|(_, letter)| letter.clone()))
            .collect()
    }

    fn receive(&self, parties: &Parties, letters: Vec<Letter>) {
        let (permits, federation) = (
            self.uplink.permits(),
            self.uplink.own.membership.borrow().federation,
        );
        let desk = &mut *self.desk.lock();
        for letter in letters {
            let Some(sender) = parties.senders.get(&letter.peer) else {
                continue;
            };
            let seen = desk.seen.entry(sender.clone()).or_default();
            seen.retain(|(at, _)| at.elapsed() < PROMISE);
            if seen.iter().any(|(_, known)| *known == letter) {
                continue;
            }
            if letter.promise.is_none() && seen.len() < MAX_CHALLENGES {
                permits.note_challenge(sender);
                if parties.followed.contains(sender) {
                    desk.unanswered.push((sender.clone(), letter.clone()));
                    self.has_challenges.notify_one();
                }
                seen.push((Instant::now(), letter));
            } else if let Some((asked, _)) = desk
                .asked
                .iter()
                .find(|(_, challenge)| *challenge == letter.challenge)
                && letter.is_promise_to(&federation, &self.name)
            {
                permits.note_promise(sender, *asked);
                seen.push((Instant::now(), letter));
            }
        }
    }

    async fn keep_answering(&self, maps: &Api<ConfigMap>) {
        let (promised, mut failures) = (&self.uplink.permits().promised, Failures::default());
        loop {
            if timeout(READ_EVERY, self.has_challenges.notified())
                .await
                .is_err()
            {
                let slice = self.uplink.slice().borrow().clone();
                if slice.is_some_and(|slice| followed(&slice).next().is_some()) {
                    // A successor reads the record again before it starts.
                    _ = promised.read(maps).await;
                }
                continue;
            }
            let (hosts, letters): (Vec<_>, Vec<_>) = self.desk.lock().unanswered.drain(..).unzip();
            let recorded = promised
                .record(maps, &hosts, &hex::encode(self.entropy.bytes()))
                .await;
            if let Some(error) = failures.first(&recorded) {
                warn!(%error, "cannot record a promise, so the primaries that this member follows stop without a quorum");
            }
            if recorded.is_ok() {
                let (key, federation) = (
                    self.uplink.key(),
                    self.uplink.own.membership.borrow().federation,
                );
                let answers = hosts
                    .iter()
                    .zip(letters)
                    .map(|(host, letter)| (Instant::now(), letter.answer(&key, &federation, host)));
                self.desk.lock().answers.extend(answers);
            }
        }
    }
}
