//! The one task that keeps a stream to a voter: attach, send and receive until the stream ends, attach again.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::{
    StreamExt,
    future::{self, BoxFuture, FutureExt as _},
};
use hanse_core::{
    active::Role,
    lease::OwnLease,
    slice::{Reports, TableDifference},
    timings::Timings,
};
use tokio::{
    sync::{Notify, Semaphore, watch},
    task::JoinHandle,
    time::{Instant, Interval, MissedTickBehavior, interval, sleep},
};
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::{debug, warn};

use super::{
    attach::{
        Attached, DownStream, StreamEnd, Target, UpStream, UplinkSettings, attach, usable, voters,
    },
    commands::Commands,
    feed::Feed,
    handle::{LOOKUPS_AT_ONCE, Lanes, Own, OwnCapacity, Uplink},
    leader::StreamLeader,
    proofs::Proofs,
    refusals::Refusals,
    route::Route,
    standing::Standing,
};
use crate::{
    cluster::Answers,
    environment::Suspends,
    peer::{
        Peer,
        proto::federation::{Acknowledgement, Capacity, Down, Heartbeat, down, up},
    },
};

/// The pause before another voter is tried once all that answer say that this member was revoked.
const REVOKED_RETRY: Duration = Duration::from_secs(10);

/// Starts the task that keeps a stream open until `stop`, and returns its handle.
#[must_use]
pub fn start(settings: UplinkSettings, stop: CancellationToken) -> (Uplink, JoinHandle<()>) {
    let (federation, timings) = {
        let membership = settings.membership.borrow();
        (membership.federation, membership.timings)
    };
    let (uplink, ends) = Uplink::new(Own {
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
    let started = Instant::now();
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
        capacity: ends.capacity,
        feed: Feed::new(ends.slice),
        proofs: Proofs::new(ends.assurance, settings.checkpoint.clone()),
        standing: Standing(ends.standing),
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
    capacity: watch::Receiver<OwnCapacity>,
    feed: Feed,
    proofs: Proofs,
    standing: Standing,
    lease: OwnLease,
    /// The origin of this member's monotonic clock.
    started: Instant,
    next_beat: u64,
    suspends: Suspends,
    route: Route,
    /// The stream that fell silent, until another stream is open. A slow leader may answer it sooner than it opens a new stream.
    silent: Option<Conversation>,
    /// The voters that the last refusal named, until a stream is open.
    named: Vec<Peer>,
    /// Why it was not attached since it last was.
    refusals: Refusals,
}

/// The state of the open stream.
struct Conversation {
    target: Target,
    up: UpStream,
    down: DownStream,
    beat: Interval,
    /// The reports that were sent on this stream.
    reported: Reports,
    /// When a heartbeat was last acknowledged, to detect a leader that no longer answers.
    last_answer: Instant,
    /// Whether any was.
    is_answered: bool,
    /// Ends when this member's own voter knows that another one leads; never if there is none.
    another_leads: BoxFuture<'static, ()>,
    role: Role,
}

impl Conversation {
    fn is_silent(&self, timings: Timings) -> bool {
        self.last_answer.elapsed() > timings.acknowledged_within()
    }

    /// Whether the stream goes through this member's own voter.
    fn is_own(&self) -> bool {
        matches!(self.target, Target::Own(_))
    }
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
        if let StreamEnd::Silent(_) = end {
            self.silent = Some(open);
        }
        end
    }

    /// The silent stream if it answers again, or else a new stream through the next voter.
    async fn next_stream(&mut self) -> Result<Conversation, StreamEnd> {
        if let Some(open) = self.silent.take_if(|open| !open.is_silent(self.timings)) {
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
    fn note_end(&mut self, target: &Target, end: &StreamEnd, was_answered: bool) {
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

    /// Waits for `future`. Meanwhile the silent stream is read, and carries heartbeats once it answers again: the leader must not go on
    /// hearing a member that cannot hear the leader.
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
    async fn open(&mut self, target: &Target, role: Role) -> Result<Attached, StreamEnd> {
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

    /// Makes a stream that has just been opened this member's only stream.
    fn begin(
        &mut self,
        attached: Attached,
        target: Target,
        role: Role,
    ) -> Result<Conversation, StreamEnd> {
        self.silent = None;
        self.standing.set_told_as(None);
        let Attached { up, down, welcome } = attached;
        let own = self.settings.membership.borrow().clone();
        let key = self
            .settings
            .peers
            .credentials()
            .ring()
            .known(|it| welcome.key == it.0)
            .clone();
        self.leader
            .begin(&welcome, &own, &key, self.proofs.roster(&own))?;
        self.commands.sign_with(key);
        self.named.clear();
        self.feed.ledger = Some((own.federation, own.succession.map(|it| it.index)));
        self.feed.begin_stream();
        self.proofs.begin_stream();
        self.lanes.questions.begin_stream();
        self.lanes.trials.begin_stream();
        self.lanes.to_inspect.begin_stream();
        // The leader hears how full this member is before anything that may make it place more here.
        self.send_capacity(&up)?;
        self.commands.resume(&up, welcome.sequence)?;
        self.reports.mark_changed();
        let timings = usable(welcome.lease_ms, welcome.heartbeat_ms)?;
        self.follow(timings);
        Ok(Conversation {
            target,
            up,
            down,
            beat: beat(self.timings),
            reported: Reports::default(),
            last_answer: Instant::now(),
            is_answered: false,
            another_leads: self.another_leads(),
            role,
        })
    }

    /// Handles the next event of the open stream.
    async fn step(&mut self, open: &mut Conversation) -> Result<(), StreamEnd> {
        tokio::select! {
            _ = open.beat.tick() => self.check_stream(open).and_then(|()| self.send_heartbeat(&open.up)),
            message = open.down.next() => self.receive(open, message),
            Ok(()) = self.settings.role.changed() => Err(StreamEnd::Role(*self.settings.role.borrow())),
            Ok(()) = self.settings.local.changed() => {
                open.another_leads = self.another_leads();
                Ok(())
            }
            () = &mut open.another_leads => {
                // This member's own voter knows it, and is asked first.
                self.route.restart();
                Err(StreamEnd::AnotherLeads)
            }
            Ok(()) = self.reports.changed() => self.send_reports(open),
            Ok(()) = self.capacity.changed() => self.send_capacity(&open.up),
            pending = self.commands.next() => self.commands.send(&open.up, pending),
            asked = self.lanes.questions.next() => self.lanes.questions.send(&open.up, asked),
            asked = self.lanes.lookups.next() => self.lanes.lookups.send(&open.up, asked),
            () = self.own.doubt.notified() => Err(StreamEnd::Unproven("that most voters follow it")),
            tried = self.lanes.trials.next() => self.lanes.trials.send(&open.up, tried),
            asked = self.lanes.inspections.next() => self.lanes.inspections.send(&open.up, asked),
            reply = self.lanes.to_inspect.next() => self.lanes.to_inspect.send(&open.up, reply),
        }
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

    /// Fails if the stream is silent, or if this member's own voter can take it.
    fn check_stream(&mut self, open: &Conversation) -> Result<(), StreamEnd> {
        if open.is_silent(self.timings) {
            return Err(StreamEnd::Silent(self.timings.acknowledged_within()));
        }
        if !open.is_answered {
            return Ok(());
        }
        self.route.forgive();
        let own = self.settings.local.borrow().clone();
        if !open.is_own() && own.is_some_and(|own| self.route.prefers(&*own)) {
            return Err(StreamEnd::OwnVoter);
        }
        Ok(())
    }

    fn send_heartbeat(&mut self, up: &UpStream) -> Result<(), StreamEnd> {
        self.notice_suspend();
        self.next_beat += 1;
        let number = self.next_beat;
        self.lease.sent(number, self.now());
        let unanswered = self.settings.answers.as_ref().map(Answers::elapsed);
        let unanswered_seconds = unanswered.map_or(0, |it| it.as_secs());
        up.send(up::Message::Heartbeat(Heartbeat {
            number,
            challenge: self.leader.challenge(number),
            unanswered_seconds: u32::try_from(unanswered_seconds).unwrap_or(u32::MAX),
        }))
    }

    fn send_reports(&mut self, open: &mut Conversation) -> Result<(), StreamEnd> {
        let reports = self.reports.borrow_and_update().clone();
        let difference = TableDifference::between(&open.reported.placements, &reports.placements);
        open.reported = reports;
        if difference.is_empty() {
            return Ok(());
        }
        // The types of hanse-core have string keys and no fallible serialisers.
        let bytes = serde_json::to_vec(&difference).unwrap_or_default();
        open.up.send(up::Message::Reports(bytes))
    }

    fn send_capacity(&mut self, up: &UpStream) -> Result<(), StreamEnd> {
        let measured = match &*self.capacity.borrow_and_update() {
            OwnCapacity::NotMeasured => return Ok(()),
            OwnCapacity::Elastic => Vec::new(),
            OwnCapacity::Measured(capacity) => serde_json::to_vec(capacity).unwrap_or_default(),
        };
        up.send(up::Message::Capacity(Capacity { measured }))
    }

    fn receive(
        &mut self,
        open: &mut Conversation,
        message: Option<Result<Down, Status>>,
    ) -> Result<(), StreamEnd> {
        let down = match message {
            // Only a voter that was heard before is asked again at once.
            None if open.is_answered => return Err(StreamEnd::AnotherLeads),
            None => return Err(StreamEnd::Closed("it ended the stream".into())),
            Some(Err(status)) => return Err(StreamEnd::of(&status)),
            Some(Ok(down)) => down.message,
        };
        match down {
            Some(down::Message::Acknowledgement(answer)) => self.acknowledged(open, answer)?,
            Some(down::Message::SlicePart(bytes)) => self.feed.take_part(&bytes)?,
            Some(down::Message::Slice(bytes)) => {
                let first = !self.feed.has_slice_of_stream();
                let began = Instant::now();
                let slice = self.feed.take(&bytes)?;
                let name = self.settings.membership.borrow().name.clone();
                self.proofs.take_slice(&name, slice);
                // What this operator needs to read a large slice is no silence of the leader: its answers wait behind it.
                open.last_answer += began.elapsed();
                if first {
                    self.standing.set_told_as(Some(open.role));
                    self.publish_lease();
                }
            }
            Some(down::Message::Outcome(outcome)) => {
                self.commands.take_outcome(&open.up, &outcome)?;
            }
            Some(down::Message::Answer(answer)) => self.lanes.questions.take_answer(&answer)?,
            Some(down::Message::Found(found)) => self.lanes.lookups.take_answer(&found)?,
            Some(down::Message::Trial(asked)) => self.lanes.trials.take(&open.up, &asked)?,
            Some(down::Message::Inspect(asked)) => self.lanes.to_inspect.take(&open.up, &asked)?,
            Some(down::Message::Inspected(reply)) => self.lanes.inspections.take_answer(&reply)?,
            Some(down::Message::Proof(bytes)) => self.take_proof(&bytes)?,
            Some(down::Message::Welcome(_)) | None => {}
        }
        Ok(())
    }

    /// A proof that this version cannot read proves nothing, and nothing else depends on it.
    fn take_proof(&mut self, bytes: &[u8]) -> Result<(), StreamEnd> {
        let Ok(proof) = serde_json::from_slice(bytes) else {
            return Ok(());
        };
        Ok(self
            .proofs
            .take(&self.settings.membership.borrow(), proof)?)
    }

    fn acknowledged(
        &mut self,
        open: &mut Conversation,
        answer: Acknowledgement,
    ) -> Result<(), StreamEnd> {
        self.notice_suspend();
        self.leader.check(&answer)?;
        (open.last_answer, open.is_answered) = (Instant::now(), true);
        let timings = usable(answer.lease_ms, answer.heartbeat_ms)?;
        let voter = self.settings.local.borrow().clone();
        if let Some(sent) = self.lease.acknowledged(answer.number, timings.lease()) {
            let round_trip = self.now().saturating_sub(sent);
            self.settings.metrics.observe_heartbeat(round_trip);
            match &voter {
                Some(own) if open.is_own() => own.renewed(round_trip, timings),
                Some(own) => own.renewed_elsewhere(timings),
                None => {}
            }
        }
        if self.timings.heartbeat_ms != timings.heartbeat_ms {
            open.beat = beat(timings);
        }
        self.follow(timings);
        self.standing.set_alone(answer.alone);
        let timeout = voter.and_then(|voter| voter.election_timeout());
        self.standing.set_election_timeout(timeout);
        // Work that was stopped without a lease starts again from the newest slice, not from the one before.
        if self.feed.has_slice_of_stream() {
            self.publish_lease();
        } else if self.standing.holds_lease() {
            self.publish_end();
        }
        Ok(())
    }

    /// Takes over the federation's timings, also for connections opened from now on.
    fn follow(&mut self, timings: Timings) {
        if self.timings != timings {
            self.timings = timings;
            self.settings.peers.follow(timings);
        }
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

/// Ticks at once and then at every heartbeat interval; missed ticks are not repeated.
fn beat(timings: Timings) -> Interval {
    let mut beat = interval(timings.heartbeat());
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    beat
}
