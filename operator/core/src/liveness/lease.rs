//! Leases: members' deadlines on the leader's clock, and a member's own deadline on its own clock.
//!
//! All times are [`Duration`]s since some fixed moment of the caller's monotonic clock; two clocks are never compared.
//!
//! ```text
//!  member   sent ─────────────────────── sent + lease: I stop                 (OwnLease)
//!              \        ▲ acknowledged
//!  leader     received ───────────────────── received + lease: it is lost     (Lessor)
//! ```
//!
//! Guarantee: with equally fast clocks, a member's own lease ends before the leader declares it lost. The member counts from sending a
//! heartbeat and the leader from receiving it, and the leader acknowledges only heartbeats that extended the deadline. [`fence_after`]
//! allows for clock drift.
//!
//! The shape is that of etcd's lessor (server/lease/lessor.go): renewals are soft state of the leader, grants and
//! expiries go through the log, and a new leader starts all deadlines afresh.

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
    suspicion::Pulse,
    timings::Timings,
};

mod own;
mod patience;
#[cfg(test)]
mod tests;

pub use own::OwnLease;

/// The largest difference in rate between two members' clocks that the promise for `Single` workloads covers, in parts
/// per thousand. Quartz clocks stay within 0.1 and NTP slews by at most 0.5; a hundred leaves room for virtual machines whose
/// hypervisor holds them up.
pub const CLOCK_RATE_TOLERANCE_PER_MILLE: u32 = 100;

/// How long a host may take to ask for the end of a `Single` workload's pods once its lease is over: one call to its API server
/// that gets no answer, the pause after it, and one that does.
pub const STOP_CALLS: Duration = Duration::from_secs(5);

/// The most leases that expire in one command, so that its entry does not delay the next.
pub const MAX_DUE: usize = 1_000;

/// How long after a lease was taken away a member that keeps the rules has certainly stopped its `Single` workloads, if their
/// pods end within `grace`: `(lease + calls + grace) × (1 + ρ) / (1 − ρ)`, with ρ the tolerated error of a clock's rate
/// (DESIGN, section 7). The sum is measured in the member's cluster from sending a heartbeat on, and here on the leader's
/// clock.
#[must_use]
pub fn fence_after_revocation(lease: Duration, grace: Duration) -> Duration {
    on_the_slowest_clock(lease + STOP_CALLS + grace)
}

/// The wait after a lease that expired. The leader has already waited one lease.
#[must_use]
pub fn fence_after_loss(lease: Duration, grace: Duration) -> Duration {
    if is_on(Mutation::WaitForFence) {
        return Duration::ZERO;
    }
    fence_after_revocation(lease, grace).saturating_sub(lease)
}

/// The wait after a loss for a workload with a hard stop. Its fence needs no API server, but may have restarted just before the lease
/// ended.
#[must_use]
pub fn hard_stop_after_loss(lease: Duration) -> Duration {
    on_the_slowest_clock(lease + FIRST_ANSWER_WITHIN).saturating_sub(lease)
}

/// How long after its last lease or promise began a host has certainly stopped a workload. `grace` is `None` for a hard stop.
#[must_use]
pub fn stopped_after(lease: Duration, grace: Option<u32>) -> Duration {
    match grace {
        Some(grace) => fence_after_revocation(lease, Duration::from_secs(grace.into())),
        None => lease + hard_stop_after_loss(lease),
    }
}

/// How long `time` may take on this clock when it is measured on one that is as slow as tolerated, and this one as fast.
pub(crate) fn on_the_slowest_clock(time: Duration) -> Duration {
    time * (1_000 + CLOCK_RATE_TOLERANCE_PER_MILLE) / (1_000 - CLOCK_RATE_TOLERANCE_PER_MILLE)
}

/// The leader's table of deadlines. Empty and inert while this node does not lead.
#[derive(Debug, Default)]
pub struct Lessor {
    /// The timings in each acknowledgement.
    timings: Timings,
    /// The longest lease that may still be running somewhere.
    longest: Duration,
    /// The entry that set the current timings, and when this leader began to grant only leases of that length.
    granted_since: (Epoch, Duration),
    /// The members at the last look.
    seen: OrdMap<MemberName, Member>,
    held: BTreeMap<MemberName, Deadline>,
    /// When the leader's process was last known to run.
    awake: Duration,
    /// Members out of reach whose `Single` workloads may still be running, and until when.
    unfenced: BTreeMap<MemberName, (Epoch, Duration)>,
    /// The lost members whose workloads with a hard stop may still run.
    not_hard_stopped: BTreeMap<MemberName, (Epoch, Duration)>,
    /// The lost members that may run workloads on.
    patient: BTreeMap<MemberName, patience::Wait>,
    /// Members heard from although their lease is lost.
    returned: BTreeSet<(MemberName, Epoch)>,
    /// The members that may be well and have not been heard in this term, and until when that matters.
    unheard: (BTreeSet<MemberName>, Duration),
    /// When each voter last relayed a heartbeat, which may be that of its own member.
    relays: BTreeMap<MemberName, Duration>,
}

/// The member that led before a term.
#[derive(Debug, Clone, Copy)]
pub struct Predecessor<'a> {
    /// Its name.
    pub name: &'a MemberName,
    /// Whether another operator of it stands by.
    pub has_standby: bool,
    /// When the new leader last heard it lead.
    pub heard: Option<Duration>,
}

#[derive(Debug)]
struct Deadline {
    epoch: Epoch,
    ends: Duration,
    pulse: Pulse,
    /// Whether the member was heard in this term.
    heard: bool,
    /// When it was last heard as the leader before.
    led_until: Option<Duration>,
    /// Set once the end was reported: from then on no heartbeat counts, because the entry that takes the lease may be
    /// on its way through the log.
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
    /// Starts a term after `predecessor`, if the last leader is known. Every member gets a whole lease plus [`ACKNOWLEDGES_FOR`], the time
    /// for which the last leader may have granted leases after this election. The lease is the longest that this federation ever had,
    /// because the last leader may have granted it. The predecessor is suspected from the start: it was silent for an election timeout. So
    /// are members that an earlier leader suspected, until they are heard.
    pub fn lead(&mut self, now: Duration, state: &State, predecessor: Option<Predecessor<'_>>) {
        *self = Self {
            granted_since: (state.timings_since, now),
            awake: now,
            ..Self::default()
        };
        self.sync(now, state);
        for deadline in self.held.values_mut() {
            deadline.ends += ACKNOWLEDGES_FOR;
            deadline.pulse = Pulse::new(now + ACKNOWLEDGES_FOR);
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
        // Of one with a standby only one operator was silent. The other is waited for, as the other members are.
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

    /// Ends a term: its deadlines mean nothing for the next.
    pub fn follow(&mut self) {
        *self = Self::default();
    }

    /// Applies the leases that the ledger granted, renewed, ended or revoked since the last call. Costs only the changes.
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
                    pulse: Pulse::new(now),
                    heard: false,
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

    /// A heartbeat of `member`, whose lease in the ledger is `lease`, arrived. Returns the timings to acknowledge it with:
    /// only if it extended one that is not about to be ended. Each operator of a member holds the lease of all.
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
                        deadline.heard = true;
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

    /// The heartbeat of `member` that was just [`heard`](Self::heard) came through the voter of `relay`.
    pub fn relayed(&mut self, member: &MemberName, relay: &MemberName, now: Duration) {
        self.relays.insert(relay.clone(), now);
        if let Some(deadline) = self.held.get_mut(member).filter(|_| member != relay) {
            deadline.relay = Some(relay.clone());
        }
    }

    /// When a member that holds its lease was last heard: in this term, or as the leader of the one before. `None` if it was not.
    #[must_use]
    pub fn last_heard(&self, member: &MemberName) -> Option<Duration> {
        let deadline = self.held.get(member)?;
        let heard = deadline.heard.then(|| deadline.pulse.last_heard());
        heard.or(deadline.led_until)
    }

    /// To be called every [`Timings::look_every`], by a task that does nothing else. If that is late, the leader's process stood
    /// still and received no heartbeats, and every deadline moves by as much.
    pub fn awake(&mut self, now: Duration) {
        let lateness = now.saturating_sub(self.awake + self.timings.look_every());
        self.awake = now;
        // Less is how late any timer is.
        if lateness > self.timings.look_every() {
            for deadline in self.held.values_mut() {
                deadline.ends += lateness;
                deadline.pulse.excuse(lateness);
            }
        }
    }

    /// The members that hold a lease and have been silent for longer than they usually are.
    pub fn silent(&mut self, now: Duration) -> BTreeSet<MemberName> {
        // After a standstill this may be asked before that task runs again.
        self.awake(now);
        let timings = self.timings;
        let silent = self.held.iter_mut().filter_map(|(name, deadline)| {
            deadline.allow_for_relay(&self.relays, timings);
            deadline.pulse.look(now, timings).then_some(name)
        });
        silent.cloned().collect()
    }

    /// Whether possibly healthy members have not been heard in this term, so that their reports and capacities are unknown. Lasts no longer
    /// than a member needs to find the new leader.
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

    /// When a lease ends or a member becomes suspect next, after `now` and if no more heartbeats arrive.
    #[must_use]
    pub fn next_look(&self, now: Duration) -> Option<Duration> {
        let times = self
            .held
            .values()
            .flat_map(|deadline| [deadline.ends, deadline.pulse.next_look(self.timings)]);
        times.filter(|at| *at > now).min()
    }

    /// Whether a lease is over.
    pub fn is_due(&mut self, now: Duration) -> bool {
        // After a standstill this may be asked before that task runs again.
        self.awake(now);
        let mut held = self.held.values();
        held.any(|deadline| deadline.ends <= now)
    }

    /// The leases that are over, at most [`MAX_DUE`]. From here on a heartbeat no longer saves them. A leader that cannot
    /// get them taken leads anew, with [`Lessor::lead`].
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

    /// The entry that set the timings, once no lease granted before it can be running any more and the ledger does not have
    /// that yet: the longest lease has passed since this leader grants no other, on clocks that differ as much as tolerated.
    #[must_use]
    pub fn settled(&self, now: Duration) -> Option<Epoch> {
        let (since, at) = self.granted_since;
        let over = at + on_the_slowest_clock(self.longest);
        (self.longest > self.timings.lease() && now >= over).then_some(since)
    }

    /// The lost members heard from since the last call.
    pub fn take_returned(&mut self) -> BTreeSet<(MemberName, Epoch)> {
        mem::take(&mut self.returned)
    }

    /// The members of which it is now certain, without their confirmation, that they have stopped their `Single` workloads.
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
