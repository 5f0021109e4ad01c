//! The task's work on one open stream: the messages that it sends and receives.

use futures::{StreamExt as _, future::BoxFuture};
use hanse_core::{
    active::Role,
    slice::{Reports, TableDifference},
    timings::Timings,
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};
use tonic::Status;

use super::Task;
use crate::{
    cluster::Answers,
    peer::proto::federation::{Acknowledgement, Capacity, Down, Heartbeat, down, up},
    uplink::{
        attach::{Attached, DownStream, StreamEnd, StreamVoter, UpStream, usable},
        handle::{OwnCapacity, OwnNameReports},
    },
};

/// The state of the open stream.
pub(super) struct Conversation {
    pub(super) target: StreamVoter,
    pub(super) up: UpStream,
    pub(super) down: DownStream,
    pub(super) beat: Interval,
    /// The reports that were sent on this stream.
    reported: Reports,
    reported_names: OwnNameReports,
    /// When a heartbeat was last acknowledged, to detect a leader that no longer answers.
    last_answer: Instant,
    /// Whether any heartbeat was acknowledged.
    pub(super) is_answered: bool,
    /// Ends when this member's own voter knows that another voter leads; never if this member does
    /// not vote.
    another_leads: BoxFuture<'static, ()>,
    pub(super) role: Role,
    /// Whether the own voter gets one attempt before this stream is used again.
    pub(super) gives_way: bool,
}

impl Conversation {
    pub(super) fn is_silent(&self, timings: Timings) -> bool {
        self.last_answer.elapsed() > timings.acknowledged_within()
    }

    /// Whether the stream goes through this member's own voter.
    fn is_own(&self) -> bool {
        matches!(self.target, StreamVoter::Own(_))
    }
}

impl Task {
    /// Makes a stream that has just been opened this member's only stream.
    pub(super) fn begin(
        &mut self,
        attached: Attached,
        target: StreamVoter,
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
            .known(|key| welcome.key == key.0)
            .clone();
        self.leader
            .begin(&welcome, &own, &key, self.proofs.roster(&own))?;
        self.commands.sign_with(key);
        self.named.clear();
        self.feed.ledger = Some((
            own.federation,
            own.succession.map(|succession| succession.index),
        ));
        self.feed.begin_stream();
        self.proofs.begin_stream();
        self.lanes.questions.begin_stream();
        self.lanes.trials.begin_stream();
        self.lanes.to_inspect.begin_stream();
        // The leader hears how full this member is before anything that may make it place more
        // here.
        self.send_capacity(&up)?;
        self.commands.resume(&up, welcome.sequence)?;
        self.reports.mark_changed();
        self.name_reports.mark_changed();
        let timings = usable(welcome.lease_ms, welcome.heartbeat_ms)?;
        self.follow(timings);
        Ok(Conversation {
            target,
            up,
            down,
            beat: beat(self.timings),
            reported: Reports::default(),
            reported_names: OwnNameReports::new(),
            last_answer: Instant::now(),
            is_answered: false,
            another_leads: self.another_leads(),
            role,
            gives_way: false,
        })
    }

    /// Handles the next event of the open stream.
    pub(super) async fn step(&mut self, open: &mut Conversation) -> Result<(), StreamEnd> {
        tokio::select! {
            _ = open.beat.tick() => self.tick(open),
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
            Ok(()) = self.name_reports.changed() => self.send_name_reports(open),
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

    /// Sends a heartbeat. Fails if the stream is silent, or if this member's own voter can take it.
    fn tick(&mut self, open: &Conversation) -> Result<(), StreamEnd> {
        if open.is_silent(self.timings) {
            return Err(StreamEnd::Silent(self.timings.acknowledged_within()));
        }
        self.send_heartbeat(&open.up)?;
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

    pub(super) fn send_heartbeat(&mut self, up: &UpStream) -> Result<(), StreamEnd> {
        self.notice_suspend();
        self.next_beat += 1;
        let number = self.next_beat;
        self.lease.sent(number, self.now());
        let unanswered = self.settings.answers.as_ref().map(Answers::elapsed);
        let unanswered_seconds = unanswered.map_or(0, |elapsed| elapsed.as_secs());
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

    fn send_name_reports(&mut self, open: &mut Conversation) -> Result<(), StreamEnd> {
        let reports = self.name_reports.borrow_and_update().clone();
        let difference = TableDifference::between(&open.reported_names, &reports);
        open.reported_names = reports;
        if difference.is_empty() {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&difference).unwrap_or_default();
        open.up.send(up::Message::NameReports(bytes))
    }

    fn send_capacity(&mut self, up: &UpStream) -> Result<(), StreamEnd> {
        let measured = match &*self.capacity.borrow_and_update() {
            OwnCapacity::NotMeasured => return Ok(()),
            OwnCapacity::Elastic => Vec::new(),
            OwnCapacity::Measured(capacity) => serde_json::to_vec(capacity).unwrap_or_default(),
        };
        up.send(up::Message::Capacity(Capacity { measured }))
    }

    pub(super) fn receive(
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
                // The time to read a large slice is no silence of the leader: the leader's answers
                // wait behind the slice.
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
        // Work that was stopped without a lease starts again from the newest slice, not from the
        // one before.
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
}

/// Ticks at once and then at every heartbeat interval; missed ticks are not repeated.
fn beat(timings: Timings) -> Interval {
    let mut beat = interval(timings.heartbeat());
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    beat
}
