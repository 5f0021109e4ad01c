//! The one task that keeps a stream to a voter: attach, send and receive until the stream ends,
//! attach again.
//!
//! This file chooses and opens streams. [`conversation`] talks on the open stream.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::{
    StreamExt,
    future::{self, BoxFuture, FutureExt as _},
};
use hanse_core::{active::Role, lease::OwnLease, slice::Reports, timings::Timings};
use tokio::{
    sync::{Notify, Semaphore, watch},
    task::JoinHandle,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use self::conversation::Conversation;
use super::{
    attach::{Attached, StreamEnd, StreamVoter, UplinkSettings, attach, voters},
    commands::Commands,
    feed::Feed,
    handle::{LOOKUPS_AT_ONCE, Lanes, Own, OwnCapacity, OwnNameReports, Uplink},
    leader::StreamLeader,
    permits::Permits,
    proofs::Proofs,
    refusals::Refusals,
    route::Route,
    standing::StandingSender,
};
use crate::{environment::Suspends, peer::Peer};

mod conversation;

/// The pause before another voter is tried once all that answer say that this member was revoked.
const REVOKED_RETRY: Duration = Duration::from_secs(10);

/// Starts the task that keeps a stream open until `stop`, and returns its handle.
#[must_use]
pub fn start(settings: UplinkSettings, stop: CancellationToken) -> (Uplink, JoinHandle<()>) {
    let (federation, timings) = {
        let membership = settings.membership.borrow();
        (membership.federation, membership.timings)
    };
    // The lease of an earlier process may be over already.
    let started = settings
        .lease_ends
        .into_iter()
        .fold(Instant::now(), Instant::min);
    let (uplink, ends) = Uplink::new(Own {
        permits: Permits::new(started),
        unreported: watch::Sender::default(),
        membership: settings.membership.clone(),
        peers: settings.peers.clone(),
        local: settings.local.clone(),
        looking_up: Semaphore::new(LOOKUPS_AT_ONCE),
        doubt: Notify::new(),
    });
    let commands = Commands::new(
        federation,
        settings.key.clone(),
        ends.pending,
        settings.metrics.clone(),
    );
    let left = settings
        .lease_ends
        .and_then(|end| end.checked_duration_since(started));
    let task = Task {
        timings,
        commands,
        lanes: ends.lanes,
        own: uplink.own.clone(),
        leader: StreamLeader::default(),
        reports: ends.reports,
        name_reports: ends.name_reports,
        capacity: ends.capacity,
        feed: Feed::new(ends.slice),
        proofs: Proofs::new(ends.assurance, settings.checkpoint.clone()),
        standing: StandingSender(ends.standing),
        lease: OwnLease::of_earlier_process(left),
        started,
        next_beat: 0,
        suspends: Suspends::new(settings.boot.since.clone()),
        route: Route::default(),
        silent: None,
        named: Vec::new(),
        refusals: Refusals::default(),
        settings,
    };
    task.publish_end();
    (uplink, tokio::spawn(task.run(stop)))
}

struct Task {
    settings: UplinkSettings,
    /// The federation's timings, as last received.
    timings: Timings,
    commands: Commands,
    lanes: Lanes,
    own: Arc<Own>,
    leader: StreamLeader,
    reports: watch::Receiver<Reports>,
    name_reports: watch::Receiver<OwnNameReports>,
    capacity: watch::Receiver<OwnCapacity>,
    feed: Feed,
    proofs: Proofs,
    standing: StandingSender,
    lease: OwnLease,
    /// The origin of this member's monotonic clock.
    started: Instant,
    next_beat: u64,
    suspends: Suspends,
    route: Route,
    /// The stream that fell silent or gives way to the own voter, until another stream is open. A
    /// slow leader may answer it sooner than it opens a new stream, and over a long distance the
    /// opening takes long enough for a suspicion.
    silent: Option<Conversation>,
    /// The voters that the last refusal named, until a stream is open.
    named: Vec<Peer>,
    /// Why it was not attached since it last was.
    refusals: Refusals,
}

impl Task {
    async fn run(mut self, stop: CancellationToken) {
        loop {
            let Some(end) = stop.run_until_cancelled(self.attach_once()).await else {
                return;
            };
            self.standing.set_told_as(None);
            self.lanes.lookups.begin_stream();
            self.lanes.inspections.begin_stream();
            if end.is_intended() {
                debug!(reason = %end, "attaching again");
                continue;
            }
            if self.standing.is_attached() {
                warn!(reason = %end, "lost the stream to the federation; trying the next voter");
                self.refusals = Refusals::default();
            } else {
                self.refusals.note(&end);
            }
            match end {
                StreamEnd::Elsewhere { voters, .. } => self.named = voters,
                StreamEnd::Succeeded { offered, .. } => self.standing.offer(Some(offered)),
                _ => {}
            }
            self.standing.set_attached(false);
            let is_revoked = self.refusals.show_revocation();
            self.standing.set_revoked(is_revoked);
            let pause = if is_revoked {
                REVOKED_RETRY
            } else {
                self.timings.retry_after()
            };
            let pausing = self.keep_silent_stream(sleep(pause));
            if stop.run_until_cancelled(pausing).await.is_none() {
                return;
            }
        }
    }

    async fn attach_once(&mut self) -> StreamEnd {
        self.notice_suspend();
        let mut open = match self.next_stream().await {
            Ok(open) => open,
            Err(end) => return end,
        };
        let end = loop {
            if let Err(end) = self.step(&mut open).await {
                break end;
            }
        };
        self.note_end(&open.target, &end, open.is_answered);
        if let StreamEnd::Silent(_) | StreamEnd::OwnVoter = end {
            open.gives_way = matches!(end, StreamEnd::OwnVoter);
            self.silent = Some(open);
        }
        end
    }

    /// The silent stream if it answers again, or else a new stream through the next voter.
    async fn next_stream(&mut self) -> Result<Conversation, StreamEnd> {
        let resumes = |open: &mut Conversation| {
            !std::mem::take(&mut open.gives_way) && !open.is_silent(self.timings)
        };
        if let Some(open) = self.silent.take_if(resumes) {
            let has_slice = self.feed.has_slice_of_stream();
            self.standing.set_told_as(has_slice.then_some(open.role));
            return Ok(open);
        }
        let newest = self.feed.newest();
        let voters = voters(&self.settings, newest.as_deref(), &self.named);
        if !self.lease.holds(self.now()) {
            self.route.forgive();
        }
        let own = self.settings.local.borrow().clone();
        let target = self.route.choose(own, voters).ok_or(StreamEnd::NoVoter)?;
        let role = *self.settings.role.borrow_and_update();
        self.silent.take_if(|open| open.role != role);
        let opened = self.open(&target, role).await;
        let begun = opened.and_then(|attached| self.begin(attached, target.clone(), role));
        begun.inspect_err(|end| self.note_end(&target, end, false))
    }

    /// Tells the route that a stream through `target` has ended, or could not be opened.
    fn note_end(&mut self, target: &StreamVoter, end: &StreamEnd, was_answered: bool) {
        if let StreamEnd::Silent(_) | StreamEnd::AnotherLeads = end {
            let newest = self.feed.newest();
            let leader =
                newest.and_then(|slice| Some(slice.members.get(&slice.federation.leader)?.key));
            self.route.suspect_leader(leader);
        }
        if end.is_intended() {
            return;
        }
        self.route.failed(target, was_answered);
        if was_answered || matches!(end, StreamEnd::Silent(_)) {
            self.route.suspect(target);
        }
    }

    /// Waits for `future`. Meanwhile the silent stream is read, and carries heartbeats once it
    /// answers again: the leader must not go on hearing a member that cannot hear the leader.
    async fn keep_silent_stream<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        while let Some(mut open) = self.silent.take() {
            let stepped = tokio::select! {
                biased;
                output = &mut future => {
                    self.silent = Some(open);
                    return output;
                }
                _ = open.beat.tick() => if open.is_silent(self.timings) { Ok(()) } else { self.send_heartbeat(&open.up) },
                message = open.down.next() => self.receive(&mut open, message),
            };
            self.silent = stepped.is_ok().then_some(open);
        }
        future.await
    }

    /// Opens a stream, unless this member's own voter learns of another leader first.
    async fn open(&mut self, target: &StreamVoter, role: Role) -> Result<Attached, StreamEnd> {
        let (newest, another_leads) = (self.feed.newest(), self.another_leads());
        let opening = attach(
            &self.settings,
            target,
            newest.as_deref(),
            self.timings,
            role,
        );
        tokio::select! {
            biased;
            () = another_leads => {}
            opened = self.keep_silent_stream(opening) => return opened,
        }
        self.route.restart();
        Err(StreamEnd::AnotherLeads)
    }

    /// Ends when this member's own voter knows that another one leads; never without one.
    fn another_leads(&mut self) -> BoxFuture<'static, ()> {
        let own = self.settings.local.borrow_and_update().clone();
        own.map_or_else(|| future::pending().boxed(), |own| own.another_leads())
    }

    /// Ends the lease after a suspend, and forgets the heartbeats from before it.
    fn notice_suspend(&mut self) {
        if self.suspends.has_woken() {
            warn!("this machine was suspended, so its lease expired");
            self.lease = OwnLease::default();
            self.publish_end();
        }
    }

    fn now(&self) -> Duration {
        self.started.elapsed()
    }

    fn publish_lease(&self) {
        self.publish_end();
        self.standing.set_attached(true);
    }

    fn publish_end(&self) {
        let ends = self.lease.ends_at();
        self.standing.set_end(ends.map(|ends| self.started + ends));
    }
}
