//! The state that lets this member's workloads run beyond its lease. Each operator of the member
//! keeps its own state.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use hanse_core::{
    failsafe::{PROMISE, Promises},
    id::{MemberName, WorkloadKey},
    tenure::Terms,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    cluster::{fences::Fences, promised::Promised},
    peer::mailbox::Mailbox,
};

pub struct Permits {
    /// Time zero of `received`.
    origin: Instant,
    received: Mutex<Promises>,
    /// When each host last asked this member for a promise.
    asked_by: Mutex<BTreeMap<MemberName, Instant>>,
    /// The promises that this member has made.
    pub promised: Promised,
    /// Whether this process is the first after a boot. A person may have declared its member off
    /// meanwhile.
    pub has_booted: AtomicBool,
    pub fences: Fences,
    /// The ready gateway pods, which this operator names to fences while it acts.
    pub gateway_pods: Mutex<Vec<IpAddr>>,
    /// The UIDs of the pods that are about to stop in a handover, and are to leave their Services.
    pub leaving_pods: Mutex<BTreeMap<WorkloadKey, BTreeSet<String>>>,
    pub mailbox: Arc<Mailbox>,
    pub lobby: Arc<crate::peer::meeting::Lobby>,
}

impl Permits {
    pub(super) fn new(origin: Instant) -> Self {
        Self {
            origin,
            received: Mutex::default(),
            asked_by: Mutex::default(),
            promised: Promised::default(),
            has_booted: AtomicBool::new(false),
            fences: Fences::default(),
            gateway_pods: Mutex::default(),
            leaving_pods: Mutex::default(),
            mailbox: Arc::default(),
            lobby: Arc::default(),
        }
    }

    pub(super) fn left(&self, terms: &Terms, lease_ends: Option<Instant>) -> Duration {
        let ends = self
            .received
            .lock()
            .permit(terms, lease_ends.map(|ends| ends - self.origin));
        ends.saturating_sub(self.origin.elapsed())
    }

    pub(super) fn note_promise(&self, member: &MemberName, asked: Instant) {
        self.received
            .lock()
            .heard(member, asked - self.origin, self.origin.elapsed());
    }

    pub(super) fn note_challenge(&self, host: &MemberName) {
        self.asked_by.lock().insert(host.clone(), Instant::now());
    }

    /// Whether `host` has just shown that it runs on without a leader.
    pub fn runs_on(&self, host: &MemberName) -> bool {
        self.asked_by
            .lock()
            .get(host)
            .is_some_and(|at| at.elapsed() < PROMISE)
    }
}
