//! The state that the leader's loop and the sessions share: soft state that ends with a term.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use hanse_core::{
    capacity::{Capacities, Capacity},
    id::{MemberName, NodeId},
    inquiry::{self, Answer, Reply},
    lease::Lessor,
    schedule::{Observations, SoftState},
    slice::Standing,
};
use hanse_operator_member::environment::{Boot, Suspends};
use parking_lot::{Mutex, RwLock};
use tokio::{
    sync::{Notify, Semaphore, watch},
    time::Instant,
};
use tracing::{info, warn};

use super::{
    feed::Feed,
    hosts::{Hosts, Relayed},
    moves::Moves,
};
use crate::replicate::ledger::Ledger;

/// For how long an API server must have answered nothing to count as down: it is asked once per
/// second, and may restart.
const CONTROL_PLANE_DOWN_AFTER: Duration = Duration::from_secs(10);

/// The deadlines, the members' reports and the planner's findings, while this node leads.
pub(super) struct LeaderState {
    /// This voter's own member name.
    pub(super) name: MemberName,
    /// The replica of this voter.
    pub(super) ledger: Ledger,
    pub(super) suspends: Mutex<Suspends>,
    /// Wakes the leader's loop when a heartbeat arrives from a lost member, or from the last member
    /// that a new leader waits for.
    pub(super) look: Notify,
    /// The origin of this voter's monotonic clock.
    started: Instant,
    /// Members' deadlines. Neither this lock nor the next is held across an await.
    lessor: Mutex<Lessor>,
    standing: RwLock<Arc<Standing>>,
    /// The observations of the hosts that the last plan used.
    observations: RwLock<Arc<Observations>>,
    /// The members whose API servers have answered nothing for longer than
    /// [`Timings::control_plane_grace`].
    ///
    /// [`Timings::control_plane_grace`]: hanse_core::timings::Timings::control_plane_grace
    unmanaged: Mutex<BTreeSet<MemberName>>,
    /// The free capacity that each member last reported. It outlives the member's stream, and is
    /// cleared at the end of the term.
    capacities: RwLock<Capacities>,
    /// The steps of the moves that this process has led.
    pub(super) moves: Mutex<Moves>,
    /// The slices for the members.
    pub(super) feed: Feed,
    /// The members' streams, and the leader's pending requests to them.
    pub(super) hosts: Hosts,
    /// The members' streams that other voters relay.
    pub(super) relayed: Relayed,
    /// Allows one question at a time, because an answer may take as long as a full plan.
    pub(super) answering: Semaphore,
    /// Counts changes of `standing`, so that the slices are updated.
    standing_changed: watch::Sender<u64>,
    /// The last term in which this process began to lead.
    begun: watch::Sender<u64>,
}

impl LeaderState {
    pub(super) fn new(name: MemberName, ledger: Ledger, boot: &Boot) -> Self {
        Self {
            suspends: Mutex::new(Suspends::new(boot.since.clone())),
            name,
            ledger,
            look: Notify::new(),
            started: Instant::now(),
            lessor: Mutex::default(),
            standing: RwLock::default(),
            observations: RwLock::default(),
            unmanaged: Mutex::default(),
            capacities: RwLock::default(),
            moves: Mutex::default(),
            feed: Feed::default(),
            hosts: Hosts::default(),
            relayed: Relayed::default(),
            answering: Semaphore::new(1),
            standing_changed: watch::Sender::new(0),
            begun: watch::Sender::new(0),
        }
    }

    /// Announces that this process leads in `term`. The members' reports from earlier terms are
    /// already cleared.
    pub(super) fn begin_term(&self, term: u64) {
        self.begun.send_replace(term);
    }

    /// Waits until this process leads in `term`, before which members must not report. Returns
    /// whether it does.
    pub(super) async fn leads_in(&self, term: u64) -> bool {
        let (mut begun, mut leadership) = (self.begun.subscribe(), self.ledger.leadership());
        tokio::select! {
            begun = begun.wait_for(|it| *it == term) => begun.is_ok(),
            _ = leadership.wait_for(|now| !now.is_self || now.term != term) => false,
        }
    }

    /// Time on this voter's monotonic clock.
    pub(super) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// This voter's wall clock, in seconds since 1970.
    pub(super) fn time(&self) -> i64 {
        i64::try_from(self.ledger.now_ms() / 1_000).unwrap_or(i64::MAX)
    }

    /// Reads or changes the deadlines.
    pub(super) fn lessor<T>(&self, action: impl FnOnce(&mut Lessor) -> T) -> T {
        action(&mut self.lessor.lock())
    }

    /// Returns the members' reports and the planner's findings, as an immutable version.
    pub(super) fn standing(&self) -> Arc<Standing> {
        self.standing.read().clone()
    }

    /// Changes the members' reports or the planner's findings, and with them the slices.
    pub(super) fn change_standing(&self, change: impl FnOnce(&mut Standing)) {
        change(Arc::make_mut(&mut self.standing.write()));
        self.standing_changed.send_modify(|count| *count += 1);
    }

    /// Records for how long the API server of `member` has been unresponsive.
    pub(super) fn note_control_plane(&self, member: &MemberName, unanswered_seconds: u32) {
        let grace = self
            .ledger
            .read(|state| state.timings.control_plane_grace());
        if u64::from(unanswered_seconds) > grace.as_secs() {
            self.unmanaged.lock().insert(member.clone());
        } else {
            self.unmanaged.lock().remove(member);
        }
        let is_down = u64::from(unanswered_seconds) >= CONTROL_PLANE_DOWN_AFTER.as_secs();
        let down = &self.standing().control_planes_down;
        if down.contains(member) == is_down {
            return;
        }
        warn!(%member, unanswered_seconds, "its API server answers {}", if is_down { "nothing" } else { "again" });
        self.change_standing(|standing| {
            let down = &mut standing.control_planes_down;
            if is_down {
                down.insert(member.clone());
            } else {
                down.remove(member);
            }
        });
    }

    /// Returns the members that are silent, or whose API server has been unresponsive for too long.
    pub(super) fn away(&self, now: Duration) -> BTreeSet<MemberName> {
        let mut away = self.lessor(|lessor| lessor.silent(now));
        let unmanaged = self.unmanaged.lock();
        self.ledger.read(|state| {
            let is_held = |name: &&MemberName| {
                let member = state.members.get(*name);
                member.is_some_and(|member| member.lease.is_held())
            };
            away.extend(unmanaged.iter().filter(is_held).cloned());
        });
        away
    }

    /// Records the voters whose replicas do not answer the leader.
    pub(super) fn note_voters(&self, silent: BTreeSet<NodeId>) {
        let before = &self.standing().silent_voters;
        if *before == silent {
            return;
        }
        let state = self.ledger.state();
        for (voter, _) in (&silent - before)
            .into_iter()
            .filter_map(|it| state.member_at(it))
        {
            warn!(%voter, "voter's ledger is unresponsive and does not count towards the quorum");
        }
        for (voter, _) in (before - &silent)
            .into_iter()
            .filter_map(|it| state.member_at(it))
        {
            info!(%voter, "voter's ledger is responsive again");
        }
        self.change_standing(|standing| standing.silent_voters = silent);
    }

    /// The observations of the hosts that the last plan used.
    pub(super) fn observations(&self) -> Arc<Observations> {
        self.observations.read().clone()
    }

    pub(super) fn set_observations(&self, observations: &Observations) {
        if **self.observations.read() != *observations {
            *self.observations.write() = Arc::new(observations.clone());
        }
    }

    /// Returns the free capacity that each member last reported, as an immutable version.
    pub(super) fn capacities(&self) -> Capacities {
        self.capacities.read().clone()
    }

    /// Records the capacity that `member` reports. `None` means that the member is never full.
    pub(super) fn set_capacity(&self, member: &MemberName, capacity: Option<Capacity>) {
        let mut capacities = self.capacities.write();
        match capacity {
            Some(capacity) => capacities.insert(member.clone(), Arc::new(capacity)),
            None => capacities.remove(member),
        };
    }

    /// Answers the JSON `question` of `asker`. This may take as long as a full plan.
    pub(super) fn reply(&self, asker: &MemberName, question: &[u8]) -> Reply {
        let (state, observations) = (self.ledger.state(), self.observations());
        let (capacities, standing) = (self.capacities(), self.standing());
        let soft = SoftState {
            reports: Some(&standing.reports),
            silent_voters: &standing.silent_voters,
            time: self.time(),
            ..SoftState::of_all_heard(&observations, &capacities)
        };
        match serde_json::from_slice(question) {
            Ok(inquiry::Question::Moves) if let Some(member) = state.members.get(asker) => {
                Reply::Answer(Answer::Moved {
                    moves: self.moves.lock().of(&member.owner),
                })
            }
            Ok(question) => inquiry::reply(&state, soft, &standing.shortages, asker, &question),
            Err(error) => Reply::Answer(Answer::Refused {
                reason: format!("the leader cannot read the question: {error}"),
            }),
        }
    }

    /// Clears the members' reports. The members send them again to the next leader.
    pub(super) fn end_term(&self) {
        self.feed.end();
        self.change_standing(|standing| *standing = Standing::default());
        *self.capacities.write() = Capacities::default();
        self.unmanaged.lock().clear();
        self.moves.lock().end_term();
    }

    /// Notified of every change of `standing`.
    pub(super) fn standing_changes(&self) -> watch::Receiver<u64> {
        self.standing_changed.subscribe()
    }
}
