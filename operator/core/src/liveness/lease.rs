//! Leases: members' deadlines on the leader's clock, and a member's own deadline on its own clock.
//!
//! All times are [`Duration`]s since some fixed moment of the caller's monotonic clock; two clocks
//! are never compared.
//!
//! ```text
//!  member   sent ─────────────────────── sent + lease: I stop                 (OwnLease)
//!              \        ▲ acknowledged
//!  leader     received ───────────────────── received + lease: it is lost     (Lessor)
//! ```
//!
//! Guarantee: with equally fast clocks, a member's own lease ends before the leader declares it
//! lost. The member counts from sending a heartbeat and the leader from receiving it, and the
//! leader acknowledges only heartbeats that extended the deadline. [`fence_after`] allows for clock
//! drift.
//!
//! The design follows etcd's lessor (server/lease/lessor.go): renewals are soft state of the
//! leader, grants and expiries go through the log, and a new leader resets all deadlines.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    time::Duration,
};

use imbl::OrdMap;

use crate::{
    active::Role,
    election::ACKNOWLEDGES_FOR,
    fence::FIRST_ANSWER_WITHIN,
    id::{Epoch, MemberName},
    mutation::{Mutation, is_on},
    per_host::changed_keys,
    state::{Lease, Member, State},
    suspicion::FailureDetector,
    timings::Timings,
};

mod deferral;
mod own;
mod patience;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use deferral::deferrals_due;
pub use own::OwnLease;

/// The largest difference in rate between two members' clocks that the guarantee for `Single`
/// workloads tolerates, in parts per thousand. Quartz clocks stay within 0.1 and NTP slews by at
/// most 0.5; 100 leaves room for virtual machines that their hypervisor pauses.
pub const CLOCK_RATE_TOLERANCE_PER_MILLE: u32 = 100;

/// The time that a host may take, after its lease has expired, to request the termination of a
/// `Single` workload's pods: one API call that times out, the delay before the retry, and one API
/// call that succeeds.
pub const STOP_CALLS: Duration = Duration::from_secs(5);

/// The maximum number of leases that expire in one command, so that its log entry does not delay
/// the next entry.
pub const MAX_DUE: usize = 1_000;

/// Returns the time from the revocation of a lease until a well-behaved member has certainly
/// stopped its `Single` workloads, if their pods terminate within `grace`:
/// `(lease + calls + grace) × (1 + ρ) / (1 − ρ)`, where ρ is the tolerated error of a clock's rate.
/// The member measures the sum on its own clock from sending a heartbeat; the result is on the
/// leader's clock.
#[must_use]
pub fn fence_after_revocation(lease: Duration, grace: Duration) -> Duration {
    on_the_slowest_clock(lease + STOP_CALLS + grace)
}

/// Returns the time from the expiry of a lease until the member has certainly stopped its `Single`
/// workloads. The leader has already waited one lease by then.
#[must_use]
pub fn fence_after_loss(lease: Duration, grace: Duration) -> Duration {
    if is_on(Mutation::WaitForFence) {
        return Duration::ZERO;
    }
    fence_after_revocation(lease, grace).saturating_sub(lease)
}

/// Returns the time from the expiry of a lease until a workload with a hard stop has certainly
/// stopped. The workload's fence needs no API server, but may have restarted just before the lease
/// expired.
#[must_use]
pub fn hard_stop_after_loss(lease: Duration) -> Duration {
    on_the_slowest_clock(lease + FIRST_ANSWER_WITHIN).saturating_sub(lease)
}

/// Returns the time from the start of a host's last lease or promise until the host has certainly
/// stopped a workload. `grace` is `None` for a hard stop.
#[must_use]
pub fn stopped_after(lease: Duration, grace: Option<u32>) -> Duration {
    match grace {
        Some(grace) => fence_after_revocation(lease, Duration::from_secs(grace.into())),
        None => lease + hard_stop_after_loss(lease),
    }
}

/// Converts `time` on another member's clock to the local clock, for the worst case: the other
/// clock is as slow as tolerated, and the local clock is as fast as tolerated.
pub(crate) fn on_the_slowest_clock(time: Duration) -> Duration {
    time * (1_000 + CLOCK_RATE_TOLERANCE_PER_MILLE) / (1_000 - CLOCK_RATE_TOLERANCE_PER_MILLE)
}

/// The leader's table of lease deadlines. It is empty and inactive while this voter is not the
/// leader.
#[derive(Debug, Default)]
pub struct Lessor {
    /// The timings that the leader sends with each acknowledgement.
    timings: Timings,
    /// The longest lease that may still be running somewhere.
    longest: Duration,
    /// The log entry that set the current timings, and the time since which this leader has granted
    /// only leases of that length.
    granted_since: (Epoch, Duration),
    /// The ledger's members at the last call of `sync`.
    seen: OrdMap<MemberName, Member>,
    held: BTreeMap<MemberName, Deadline>,
    /// When the leader's process was last known to run.
    awake: Duration,
    /// Whether the leader hears no quorum.
    is_cut_off: bool,
    /// The lost or revoked members whose `Single` workloads may still be running, with the time at
    /// which those workloads have certainly stopped.
    unfenced: BTreeMap<MemberName, (Epoch, Duration)>,
    /// The lost members whose workloads with a hard stop may still run.
    not_hard_stopped: BTreeMap<MemberName, (Epoch, Duration)>,
    /// The lost members that may keep running workloads during their patience (`failover.after`).
    patient: BTreeMap<MemberName, patience::Wait>,
    /// The members that sent a heartbeat although their lease has expired.
    returned: BTreeSet<(MemberName, Epoch)>,
    /// The possibly healthy members that have sent no heartbeat in this term, and the time until
    /// which the leader waits for them.
    unheard: (BTreeSet<MemberName>, Duration),
    /// When each voter last relayed a heartbeat, including the heartbeats of its own member.
    relays: BTreeMap<MemberName, Duration>,
}

/// The member that was the leader before the current term.
#[derive(Debug, Clone, Copy)]
pub struct Predecessor<'a> {
    /// The member's name.
    pub name: &'a MemberName,
    /// Whether the member has a standby operator.
    pub has_standby: bool,
    /// When the new leader last received a message from the previous leader.
    pub heard: Option<Duration>,
}

#[derive(Debug)]
struct Deadline {
    epoch: Epoch,
    ends: Duration,
    pulse: FailureDetector,
    /// When the member last sent a heartbeat in this term.
    heard: Option<Duration>,
    /// If the member was the previous leader, the time of its last message as leader.
    led_until: Option<Duration>,
    /// Set once `Lessor::due` has reported the expiry. Later heartbeats are ignored, because the
    /// log entry that ends the lease may already have been proposed.
    due: bool,
    /// The other member whose voter relayed the last heartbeat.
    relay: Option<MemberName>,
}

impl Deadline {
    fn allow_for_relay(&mut self, relays: &BTreeMap<MemberName, Duration>, timings: Timings) {
        let heard = self.relay.as_ref().and_then(|relay| relays.get(relay));
        let heard = heard.filter(|_| !is_on(Mutation::ExcuseRelayed));
        self.pulse.allow_for_relay(heard.copied(), timings);
    }
}

impl Lessor {
    /// Starts a term as leader. `predecessor` is the previous leader, if known. Every member gets a
    /// full lease plus [`ACKNOWLEDGES_FOR`], the time for which the previous leader may have
    /// granted leases after this election. The lease is the longest that may still be running,
    /// because the previous leader may have granted that length. The predecessor is suspected from
    /// the start, because it was silent for an election timeout. Members that an earlier leader
    /// suspected also stay suspected until their heartbeats arrive.
    pub fn lead(&mut self, now: Duration, state: &State, predecessor: Option<Predecessor<'_>>) {
        *self = Self {
            granted_since: (state.timings_since, now),
            awake: now,
            ..Self::default()
        };
        self.sync(now, state);
        for deadline in self.held.values_mut() {
            deadline.ends += ACKNOWLEDGES_FOR;
            deadline.pulse = FailureDetector::new(now + ACKNOWLEDGES_FOR);
        }
        let well = self.held.keys().cloned().collect();
        self.unheard = (well, now + self.timings.acknowledged_within());
        let led = predecessor.filter(|it| !it.has_standby).map(|it| it.name);
        for name in state.covered().into_iter().chain(led) {
            if let Some(deadline) = self.held.get_mut(name) {
                deadline.pulse.suspect(now);
                self.unheard.0.remove(name);
            }
        }
        // If the predecessor has a standby, only one of its operators was silent. The leader waits
        // for the standby as it waits for the other members.
        let led = predecessor.filter(|it| it.has_standby).map(|it| it.name);
        if let Some(deadline) = led.and_then(|name| self.held.get_mut(name)) {
            deadline.pulse.suspect_until_heard(now);
        }
        if let Some(Predecessor { name, heard, .. }) = predecessor
            && let Some(deadline) = self.held.get_mut(name)
        {
            deadline.led_until = heard;
        }
    }

    /// Ends this voter's term as leader and discards all deadlines, which are not valid in a later
    /// term.
    pub fn follow(&mut self) {
        *self = Self::default();
    }

    /// Applies the leases that the ledger granted, renewed, ended or revoked since the last call.
    /// The cost is proportional to the number of changes.
    pub fn sync(&mut self, now: Duration, state: &State) {
        self.timings = state.timings;
        self.longest = state.longest_lease();
        if self.granted_since.0 != state.timings_since {
            self.granted_since = (state.timings_since, now);
        }
        let seen = mem::replace(&mut self.seen, OrdMap::clone(&state.members));
        for name in changed_keys(&seen, &state.members) {
            self.sync_member(now, state, name);
        }
    }

    fn sync_member(&mut self, now: Duration, state: &State, name: &MemberName) {
        let lease = state.members.get(name).map(|member| member.lease);
        let held = |deadline: &Deadline| Lease::Held {
            epoch: deadline.epoch,
        };
        if self.held.get(name).map(held) != lease {
            self.held.remove(name);
        }
        let is_over = |(epoch, _): &(Epoch, _)| !lease.is_some_and(|it| is_unfenced(it, *epoch));
        if self.unfenced.get(name).is_some_and(is_over) {
            self.unfenced.remove(name);
        }
        self.sync_hard_stop(now, state, name);
        self.sync_patience(now, state, name);
        let Some(lease) = lease else { return };
        let fence_after = match lease {
            Lease::Held { epoch } => {
                let granted = Deadline {
                    epoch,
                    ends: now + self.longest,
                    pulse: FailureDetector::new(now),
                    heard: None,
                    led_until: None,
                    due: false,
                    relay: None,
                };
                self.held.entry(name.clone()).or_insert(granted);
                return;
            }
            Lease::Lost { fenced: false, .. } => fence_after_loss,
            Lease::Revoked { fenced: false, .. } => fence_after_revocation,
            Lease::Lost { fenced: true, .. } | Lease::Revoked { fenced: true, .. } => return,
        };
        self.unfenced.entry(name.clone()).or_insert_with(|| {
            let grace = Duration::from_secs(state.longest_grace_in(name).into());
            (lease.epoch(), now + fence_after(self.longest, grace))
        });
    }

    fn sync_hard_stop(&mut self, now: Duration, state: &State, name: &MemberName) {
        let known = self.not_hard_stopped.remove(name);
        let Some(member) = state.members.get(name) else {
            return;
        };
        let epoch = member.lease.epoch();
        if !is_unfenced(member.lease, epoch)
            || member.hard_stopped == Some(epoch)
            || !state.has_hard_stops(name)
        {
            return;
        }
        // A revoked member's lease may just have been renewed.
        let running = if member.lease.is_revoked() {
            self.longest
        } else {
            Duration::ZERO
        };
        let deadline = known
            .filter(|(since, _)| *since == epoch)
            .unwrap_or_else(|| (epoch, now + running + hard_stop_after_loss(self.longest)));
        self.not_hard_stopped.insert(name.clone(), deadline);
    }

    /// Records a heartbeat of `member`, whose lease in the ledger is `lease`. Returns the timings
    /// for the acknowledgement, or `None` unless the heartbeat extended a lease that is not yet
    /// reported as expired. A heartbeat from any operator of a member renews the member's lease.
    pub fn heard(
        &mut self,
        member: &MemberName,
        lease: Lease,
        role: Role,
        now: Duration,
    ) -> Option<Timings> {
        match lease {
            Lease::Held { epoch } => {
                self.unheard.0.remove(member);
                match self.held.get_mut(member) {
                    Some(deadline) if deadline.epoch == epoch && !deadline.due => {
                        deadline.ends = deadline.ends.max(now + self.timings.lease());
                        deadline.allow_for_relay(&self.relays, self.timings);
                        deadline.pulse.heard(now, role, self.timings);
                        deadline.relay = None;
                        deadline.heard = Some(now);
                        Some(self.timings)
                    }
                    Some(_) | None => None,
                }
            }
            Lease::Lost { epoch, .. } => {
                self.returned.insert((member.clone(), epoch));
                None
            }
            Lease::Revoked { .. } => None,
        }
    }

    /// Records that the voter of the member `relay` relayed the heartbeat of `member` that was just
    /// passed to [`heard`](Self::heard).
    pub fn relayed(&mut self, member: &MemberName, relay: &MemberName, now: Duration) {
        self.relays.insert(relay.clone(), now);
        if let Some(deadline) = self.held.get_mut(member).filter(|_| member != relay) {
            deadline.relay = Some(relay.clone());
        }
    }

    /// Returns when the leader last heard from a member that holds a lease: by a heartbeat in this
    /// term, or else as the previous leader. Returns `None` if neither happened.
    #[must_use]
    pub fn last_heard(&self, member: &MemberName) -> Option<Duration> {
        let deadline = self.held.get(member)?;
        deadline.heard.or(deadline.led_until)
    }

    /// Detects pauses of the leader's process. A dedicated task must call this method every
    /// [`Timings::look_every`]. A late call means that the process was paused and received no
    /// heartbeats, so every deadline moves by the delay.
    pub fn awake(&mut self, now: Duration) {
        let elapsed = now.saturating_sub(mem::replace(&mut self.awake, now));
        let lateness = elapsed.saturating_sub(self.timings.look_every());
        if self.is_cut_off {
            self.postpone(elapsed);
        } else if lateness > self.timings.look_every() {
            // A shorter delay is normal timer jitter.
            self.postpone(lateness);
        }
    }

    /// Calls [`awake`](Self::awake), and records whether the leader hears a quorum. Without a
    /// quorum the leader acknowledges no heartbeat and admits no stream, so healthy members fall
    /// silent. That time does not count towards any deadline.
    #[doc(hidden)]
    pub fn note_quorum(&mut self, now: Duration, hears_quorum: bool) {
        self.awake(now);
        self.is_cut_off = !hears_quorum;
    }

    fn postpone(&mut self, delay: Duration) {
        for deadline in self.held.values_mut() {
            deadline.ends += delay;
            deadline.pulse.excuse(delay);
        }
    }

    /// Returns the members that hold a lease and have been silent for longer than usual.
    pub fn silent(&mut self, now: Duration) -> BTreeSet<MemberName> {
        // After a pause of the process, this method may run before the task that calls `awake`.
        self.awake(now);
        let timings = self.timings;
        let silent = self.held.iter_mut().filter_map(|(name, deadline)| {
            deadline.allow_for_relay(&self.relays, timings);
            deadline.pulse.look(now, timings).then_some(name)
        });
        silent.cloned().collect()
    }

    /// Whether possibly healthy members have not been heard in this term, so that their reports and
    /// capacities are unknown. Lasts no longer than a member needs to find the new leader.
    #[must_use]
    pub fn is_early(&self, now: Duration) -> bool {
        let (unheard, until) = &self.unheard;
        now < *until && unheard.iter().any(|name| self.held.contains_key(name))
    }

    /// The members that may be well and have not been heard yet in this term.
    #[must_use]
    pub fn unheard(&self) -> BTreeSet<MemberName> {
        let unheard = self.unheard.0.iter();
        let unheard = unheard.filter(|name| self.held.contains_key(*name));
        unheard.cloned().collect()
    }

    /// How many members hold a lease.
    #[must_use]
    pub fn holders(&self) -> usize {
        self.held.len()
    }

    /// Returns the next time after `now` at which a lease expires or a member becomes suspected, if
    /// no more heartbeats arrive.
    #[must_use]
    pub fn next_look(&self, now: Duration) -> Option<Duration> {
        let times = self
            .held
            .values()
            .flat_map(|deadline| [deadline.ends, deadline.pulse.next_look(self.timings)]);
        times.filter(|at| *at > now).min()
    }

    /// Whether any lease has expired.
    pub fn is_due(&mut self, now: Duration) -> bool {
        // After a pause of the process, this method may run before the task that calls `awake`.
        self.awake(now);
        let mut held = self.held.values();
        held.any(|deadline| deadline.ends <= now)
    }

    /// Returns the expired leases, at most [`MAX_DUE`]. Heartbeats no longer renew these leases. A
    /// leader that fails to commit their expiry must reset its deadlines with [`Lessor::lead`].
    pub fn due(&mut self, now: Duration) -> BTreeSet<(MemberName, Epoch)> {
        let over = self
            .held
            .iter_mut()
            .filter(|(_, deadline)| deadline.ends <= now)
            .take(MAX_DUE);
        over.map(|(name, deadline)| {
            deadline.due = true;
            (name.clone(), deadline.epoch)
        })
        .collect()
    }

    /// Returns the log entry that set the current timings, once all longer leases from before that
    /// entry have expired and the ledger has not recorded that fact yet. They have expired when
    /// this leader has granted only the current length for the duration of the longest lease,
    /// allowing for the tolerated clock drift.
    #[must_use]
    pub fn settled(&self, now: Duration) -> Option<Epoch> {
        let (since, at) = self.granted_since;
        let over = at + on_the_slowest_clock(self.longest);
        (self.longest > self.timings.lease() && now >= over).then_some(since)
    }

    /// Returns the lost members that have sent a heartbeat since the last call.
    pub fn take_returned(&mut self) -> BTreeSet<(MemberName, Epoch)> {
        mem::take(&mut self.returned)
    }

    /// Returns the members that have certainly stopped their `Single` workloads by now, even
    /// without their confirmation.
    #[must_use]
    pub fn fence_due(&self, now: Duration) -> BTreeSet<(MemberName, Epoch)> {
        overdue(&self.unfenced, now)
    }

    /// The lost members whose workloads with a hard stop have certainly stopped.
    #[must_use]
    pub fn hard_stops_due(&self, now: Duration) -> BTreeSet<(MemberName, Epoch)> {
        overdue(&self.not_hard_stopped, now)
    }
}

fn overdue(
    deadlines: &BTreeMap<MemberName, (Epoch, Duration)>,
    now: Duration,
) -> BTreeSet<(MemberName, Epoch)> {
    let over = deadlines.iter().filter(|(_, (_, until))| *until <= now);
    over.take(MAX_DUE)
        .map(|(name, (epoch, _))| (name.clone(), *epoch))
        .collect()
}

fn is_unfenced(lease: Lease, since: Epoch) -> bool {
    match lease {
        Lease::Lost { epoch, fenced } | Lease::Revoked { epoch, fenced } => {
            epoch == since && !fenced
        }
        Lease::Held { .. } => false,
    }
}
