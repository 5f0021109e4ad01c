//! One member's stream on the leader.

use std::{collections::BTreeMap, sync::Arc};

use futures::{StreamExt, TryStreamExt as _, stream::BoxStream};
use hanse_core::{
    active::Role,
    capacity::Capacity,
    command::{Lane, SignedCommand},
    health::bounded,
    id::{MemberName, PublicKey, WorkloadKey},
    inquiry::{Answer, Reply},
    mutation::as_told_by,
    slice::{Known, PlacementReport, Standing, TableDifference},
    state::State,
    traffic::NameReport,
    trial::alike,
};
use hanse_operator_member::{
    environment::blocking,
    peer::{
        lease_key::LeaseKey,
        proto::federation::{
            self, Down, Proposal, ProposalOutcome, Question, Up, Welcome, down, up,
        },
    },
    uplink::{INSPECTIONS_AT_ONCE, LOOKUPS_AT_ONCE},
};
use serde::Serialize;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tracing::{debug, warn};

use super::{
    admission::admitted,
    hosts::{RelayedAs, RelayedStream},
    leader_state::LeaderState,
};
use crate::replicate::propose::ProposeError;

/// Messages buffered for a member. When the buffer is full the session waits; meanwhile several
/// updates of the slice are coalesced.
pub(super) const BUFFER: usize = 64;

/// The messages from the voter to the member.
pub(super) type DownStream = BoxStream<'static, Result<Down, Status>>;

/// Commands of one member waiting for the ledger. A member has one in flight, so a full queue shows
/// a broken client.
const COMMANDS: usize = 8;

/// Questions of one member waiting for an answer. One more question ends the stream, because a
/// well-behaved operator asks fewer at a time.
const QUESTIONS: usize = 8;

/// The operator that opens a stream.
pub(super) struct Attaching {
    /// The member's key.
    pub(super) key: PublicKey,
    /// Whether the operator is the member's active operator or a standby.
    pub(super) role: Role,
    /// The data that the operator already has from earlier streams.
    pub(super) known: Known,
    /// The voter that relays the stream, if that voter may send the stream's heartbeats separately
    /// in a batch.
    pub(super) relayed: Option<RelayedAs>,
}

pub(super) struct Session {
    pub(super) leader: Arc<LeaderState>,
    pub(super) key: PublicKey,
    pub(super) name: MemberName,
    role: Role,
    pub(super) term: u64,
    relayed: Option<RelayedAs>,
    lease_key: LeaseKey,
    replaced: CancellationToken,
    down: mpsc::Sender<Result<Down, Status>>,
}

/// Starts the session of a member and returns the stream of its messages to the member.
pub(super) fn start(
    leader: Arc<LeaderState>,
    attaching: Attaching,
    term: u64,
    up: ReceiverStream<Up>,
) -> DownStream {
    let (down, receiver) = mpsc::channel(BUFFER);
    tokio::spawn(async move {
        let end = run(leader, attaching, term, up, down.clone()).await;
        // The member may have closed the stream already; most sessions end that way.
        let _ = down.send(Err(end)).await;
    });
    ReceiverStream::new(receiver).boxed()
}

async fn run(
    leader: Arc<LeaderState>,
    Attaching {
        key,
        role,
        known,
        relayed,
    }: Attaching,
    term: u64,
    up: ReceiverStream<Up>,
    down: mpsc::Sender<Result<Down, Status>>,
) -> Status {
    // Everything committed before this term must be applied before a member receives a slice of the
    // state.
    if let Err(error) = leader.ledger.confirm_leadership().await {
        return unavailable(&error);
    }
    if !leader.leads_in(term).await {
        return Status::unavailable("this voter does not lead any more");
    }
    let found = leader.ledger.read(|state| {
        let (name, _) = state.member_of(&key)?;
        let sequence = state
            .issuers
            .get(&key)
            .map_or(0, |issuer| issuer.member.sequence);
        Some((name.clone(), sequence, state.timings))
    });
    let Some((name, sequence, timings)) = found else {
        return Status::permission_denied("this key is not a member of this federation");
    };
    let Some(mandate) = leader.ledger.mandate(term).await else {
        return Status::unavailable("too few voters confirm this leader");
    };
    let Some(lease_key) = LeaseKey::between(
        leader.ledger.ring().known(|it| *it == mandate.key),
        &key,
        term,
    ) else {
        return Status::permission_denied("this key is not usable");
    };
    let session = Session {
        lease_key,
        leader,
        key,
        name,
        role,
        term,
        relayed,
        replaced: CancellationToken::new(),
        down,
    };
    let welcome = Welcome {
        sequence,
        lease_ms: timings.lease_ms,
        heartbeat_ms: timings.heartbeat_ms,
        key: key.0.to_vec(),
        mandate: serde_json::to_vec(&*mandate).unwrap_or_default(),
    };
    if let Err(status) = session.send(down::Message::Welcome(welcome)).await {
        return status;
    }
    debug!(member = %session.name, ?role, "attached");
    session.begin();
    let end = session.serve(up, known).await;
    session.end();
    debug!(member = %session.name, reason = end.message(), "detached");
    end
}

impl Session {
    /// Serves the member until the stream has to end, and returns the reason.
    async fn serve(&self, up: ReceiverStream<Up>, known: Known) -> Status {
        let (commands_tx, commands_rx) = mpsc::channel(COMMANDS);
        let (questions_tx, questions_rx) = mpsc::channel(QUESTIONS);
        let (lookups_tx, lookups_rx) = mpsc::channel(QUESTIONS);
        let (inspections_tx, inspections_rx) = mpsc::channel(INSPECTIONS_AT_ONCE);
        let inspect = |request: Vec<u8>| self.inspect(request);
        let look_up = |lookup: Vec<u8>| self.look_up(lookup);
        tokio::select! {
            end = self.listen(up, commands_tx, questions_tx, lookups_tx, inspections_tx) => end,
            end = Box::pin(self.answer_each(inspections_rx, INSPECTIONS_AT_ONCE, inspect, down::Message::Inspected)) => end,
            end = Box::pin(self.answer_each(lookups_rx, LOOKUPS_AT_ONCE, look_up, down::Message::Found)) => end,
            end = self.execute(commands_rx) => end,
            end = self.answer(questions_rx) => end,
            end = self.push_slices(known) => end,
            end = self.push_proofs() => end,
            end = self.watch_over() => end,
            () = self.replaced.cancelled() => replaced(),
        }
    }

    pub(super) async fn send(&self, message: down::Message) -> Result<(), Status> {
        let sent = self
            .down
            .send(Ok(Down {
                message: Some(message),
            }))
            .await;
        sent.map_err(|_| Status::cancelled("the member closed its stream"))
    }

    fn begin(&self) {
        let (leader, name) = (&self.leader, &self.name);
        match self.role {
            Role::Active => leader.hosts.attach(name, self.down.clone()),
            Role::Standby => leader.change_standing(|it| it.stands_by(name, true)),
        }
        if let Some(relayed) = self.relayed {
            let stream = RelayedStream {
                member: name.clone(),
                lease_key: self.lease_key.clone(),
                role: self.role,
                down: self.down.clone(),
                replaced: self.replaced.clone(),
            };
            leader.relayed.lock().insert(relayed, stream);
        }
    }

    fn end(&self) {
        let (leader, name) = (&self.leader, &self.name);
        match self.role {
            Role::Active => leader.hosts.detach(name, &self.down),
            // The leader has already cleared its list of standbys at the end of the term.
            Role::Standby if leader.ledger.leadership().borrow().term != self.term => {}
            Role::Standby => leader.change_standing(|it| it.stands_by(name, false)),
        }
        if let Some(relayed) = &self.relayed {
            // A relay that has restarted reuses its stream numbers, so remove only this session's
            // entry.
            let mut streams = leader.relayed.lock();
            if streams
                .get(relayed)
                .is_some_and(|it| it.down.same_channel(&self.down))
            {
                streams.remove(relayed);
            }
        }
        leader.feed.leave(name);
    }

    /// Handles heartbeats and reports. Commands go to a task of their own, so that a slow ledger
    /// does not delay a heartbeat.
    async fn listen(
        &self,
        mut up: ReceiverStream<Up>,
        commands: mpsc::Sender<Proposal>,
        questions: mpsc::Sender<Question>,
        lookups: mpsc::Sender<Question>,
        inspections: mpsc::Sender<Question>,
    ) -> Status {
        self.change_reports(|standing| {
            standing.reports.remove_all_at(&self.name);
            standing.name_reports.remove_all_at(&self.name);
        });
        while let Some(message) = up.next().await {
            if self.role == Role::Active && !self.leader.hosts.is_attached(&self.name, &self.down) {
                return replaced();
            }
            let handled = match message.message {
                Some(up::Message::Heartbeat(beat)) => {
                    let (leader, relay) = (&self.leader, self.relayed.map(|(relay, _)| relay));
                    match leader.renew(&self.name, self.role, &self.lease_key, beat, relay) {
                        Some(granted) => self.send(down::Message::Acknowledgement(granted)).await,
                        None => Ok(()),
                    }
                }
                Some(up::Message::Reports(bytes)) => self.reports(&bytes),
                Some(up::Message::NameReports(bytes)) => self.name_reports(&bytes),
                Some(up::Message::Capacity(capacity)) if self.role == Role::Active => {
                    self.capacity(&capacity.measured);
                    Ok(())
                }
                Some(up::Message::Proposal(proposal)) => {
                    commands.try_send(proposal).map_err(|_| {
                        Status::resource_exhausted("too many commands in flight on one stream")
                    })
                }
                Some(up::Message::Question(question)) => {
                    questions.try_send(question).map_err(|_| {
                        Status::resource_exhausted("too many questions at once on one stream")
                    })
                }
                Some(up::Message::Lookup(lookup)) => {
                    // The member asks again after its timeout.
                    let _ = lookups.try_send(lookup);
                    Ok(())
                }
                Some(up::Message::Inspection(request)) => {
                    // The plugin asks again after the member's timeout.
                    let _ = inspections.try_send(request);
                    Ok(())
                }
                Some(up::Message::Tried(tried)) => {
                    self.leader.hosts.take(&self.name, tried);
                    Ok(())
                }
                Some(up::Message::Hello(_) | up::Message::Capacity(_)) | None => Ok(()),
            };
            if let Err(status) = handled {
                return status;
            }
        }
        Status::cancelled("the member ended the stream")
    }

    /// Changes this member's reports, if this is the newest stream of its active operator. That
    /// operator sends only differences, so a change by a standby or by a replaced stream would stay
    /// for good.
    fn change_reports(&self, change: impl FnOnce(&mut Standing)) {
        if self.role == Role::Standby {
            return;
        }
        self.leader.change_standing(|standing| {
            // Checked under the lock, because a newer stream runs on another thread.
            if self.leader.hosts.is_attached(&self.name, &self.down) {
                change(standing);
            }
        });
    }

    fn reports(&self, bytes: &[u8]) -> Result<(), Status> {
        let difference: TableDifference<WorkloadKey, PlacementReport> =
            serde_json::from_slice(bytes).map_err(|error| {
                Status::invalid_argument(format!("the reports are not readable: {error}"))
            })?;
        let state = self.leader.ledger.state();
        self.change_reports(|Standing { reports, .. }| {
            for workload in &difference.gone {
                reports.remove(workload, &self.name);
            }
            for (workload, report) in expected(&state, &self.name, difference.set) {
                reports.insert(workload, self.name.clone(), report.into());
            }
        });
        Ok(())
    }

    /// Stores this member's reports about the DNS names that it serves.
    fn name_reports(&self, bytes: &[u8]) -> Result<(), Status> {
        let difference: TableDifference<WorkloadKey, NameReport> = serde_json::from_slice(bytes)
            .map_err(|error| {
                Status::invalid_argument(format!("the name reports are not readable: {error}"))
            })?;
        let state = self.leader.ledger.state();
        let Some(server) = state.members.get(&self.name) else {
            return Ok(());
        };
        self.change_reports(|Standing { name_reports, .. }| {
            for workload in &difference.gone {
                name_reports.remove(workload, &self.name);
            }
            for (key, mut report) in difference.set {
                let Some(workload) = state.workloads.get(&key) else {
                    continue;
                };
                let routes = &workload.newest().traffic;
                report.restrict(|name| {
                    server.zones.serve(&key.owner, name)
                        && routes.iter().any(|route| route.host == name)
                });
                name_reports.insert(key, self.name.clone(), report.into());
            }
        });
        Ok(())
    }

    /// Stores a capacity report. After an invalid report the member counts as never full, because
    /// ending its stream would cost the member its lease.
    fn capacity(&self, measured: &[u8]) {
        let capacity = match measured {
            [] => None,
            bytes => match Capacity::read(bytes) {
                Ok(capacity) => Some(capacity),
                Err(reason) => {
                    warn!(member = %self.name, reason, "invalid capacity report from a member");
                    None
                }
            },
        };
        self.leader.set_capacity(&self.name, capacity);
    }

    /// Proposes one command after the other: a member's sequence numbers must reach the log in
    /// order.
    async fn execute(&self, mut commands: mpsc::Receiver<Proposal>) -> Status {
        while let Some(Proposal { ticket, command }) = commands.recv().await {
            let signed: SignedCommand = match serde_json::from_slice(&command) {
                Ok(signed) => signed,
                Err(error) => {
                    return Status::invalid_argument(format!(
                        "the command is not readable: {error}"
                    ));
                }
            };
            if signed.issuer != self.key || signed.lane != Lane::Member || signed.term != 0 {
                return Status::permission_denied(
                    "a member sends its own commands only, and no decisions",
                );
            }
            let Some(signed) = as_told_by(&self.leader.name, Some(signed)) else {
                continue;
            };
            let outcome = match self.leader.ledger.propose(signed).await {
                Ok(outcome) => serde_json::to_vec(&outcome).unwrap_or_default(),
                // Whether the command was committed is unknown. The member sends it again with the
                // same number.
                Err(error) => return unavailable(&error),
            };
            if let Err(status) = self
                .send(down::Message::Outcome(ProposalOutcome { ticket, outcome }))
                .await
            {
                return status;
            }
        }
        std::future::pending().await
    }

    /// Answers several requests at once until the stream ends, so that a slow request delays no
    /// other.
    async fn answer_each<A: Serialize, F: Future<Output = A>>(
        &self,
        requests: mpsc::Receiver<Question>,
        at_once: usize,
        handle: impl Fn(Vec<u8>) -> F,
        wrap: fn(federation::Answer) -> down::Message,
    ) -> Status {
        let answering = ReceiverStream::new(requests)
            .map(Ok)
            .try_for_each_concurrent(at_once, |Question { ticket, question }| {
                let handling = handle(question);
                async move {
                    let answer = serde_json::to_vec(&handling.await).unwrap_or_default();
                    self.send(wrap(federation::Answer { ticket, answer })).await
                }
            });
        answering
            .await
            .err()
            .unwrap_or_else(|| Status::cancelled("the member ended the stream"))
    }

    /// Answers one question after the other, in a task of its own: an answer may take as long as a
    /// full plan.
    async fn answer(&self, mut questions: mpsc::Receiver<Question>) -> Status {
        while let Some(Question { ticket, question }) = questions.recv().await {
            let (leader, asker) = (self.leader.clone(), self.name.clone());
            let replied = async {
                // The permit is released before the hosts are asked.
                let _turn = self.leader.answering.acquire().await;
                let reply = async move { blocking(|| leader.reply(&asker, &question)) };
                tokio::spawn(reply).await
            };
            let answer = match replied.await {
                Ok(Reply::Answer(answer)) => answer,
                Ok(Reply::Ask(parts)) => Answer::Tried {
                    members: alike(self.leader.hosts.ask(parts).await),
                },
                Err(_) => return Status::internal("the question could not be answered"),
            };
            // The types of hanse-core have string keys and no fallible serialisers.
            let answer = serde_json::to_vec(&answer).unwrap_or_default();
            if let Err(status) = self
                .send(down::Message::Answer(federation::Answer { ticket, answer }))
                .await
            {
                return status;
            }
        }
        std::future::pending().await
    }

    /// Ends the session with the term, or when its member is revoked.
    async fn watch_over(&self) -> Status {
        let mut leadership = self.leader.ledger.leadership();
        let mut news = self.leader.feed.news_for(&self.name);
        loop {
            {
                let now = leadership.borrow_and_update();
                if !now.is_self || now.term != self.term {
                    return Status::unavailable("this voter no longer leads");
                }
            }
            if let Err(status) = self.leader.ledger.read(|state| admitted(state, &self.key)) {
                warn!(member = %self.name, reason = status.message(), "ended a stream");
                return status;
            }
            let changed = tokio::select! {
                changed = leadership.changed() => changed,
                changed = news.changed() => changed,
            };
            if changed.is_err() {
                return Status::unavailable("the voter is stopping");
            }
        }
    }
}

/// Keeps only the reports about workloads that `member` has to run, keep ready or remove, and
/// truncates them as hosts do. Other reports would only fill the leader's memory.
fn expected(
    state: &State,
    member: &MemberName,
    reports: BTreeMap<WorkloadKey, PlacementReport>,
) -> impl Iterator<Item = (WorkloadKey, PlacementReport)> {
    let expected = reports.into_iter().filter(move |(workload, _)| {
        state.placements.get(workload, member).is_some()
            || state.prepared.get(workload, member).is_some()
            || state.removals.get(workload, member).is_some()
    });
    expected.map(|(workload, mut report)| {
        report.message = bounded(&report.message);
        report.endpoints.take_if(|it| !it.is_bounded());
        if let Some(copy) = &mut report.copy {
            copy.problem = copy.problem.as_deref().map(bounded);
            copy.older.truncate(hanse_core::data::MAX_OLDER_COPIES);
        }
        report.scaled_by = report.scaled_by.as_deref().map(bounded);
        report.unprepared = report.unprepared.as_deref().map(|why| bounded(why).into());
        (workload, report)
    })
}

fn replaced() -> Status {
    Status::aborted("another operator of this member is active")
}

/// The status that makes a caller try again.
pub(super) fn unavailable(error: &ProposeError) -> Status {
    Status::unavailable(error.to_string())
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        health::MAX_MESSAGE_CHARACTERS,
        id::{Epoch, Generation},
        slice::PlacementPhase,
    };

    use super::*;

    #[test]
    fn a_member_reports_only_about_what_it_has_and_in_few_words() {
        let long = "x".repeat(2 * MAX_MESSAGE_CHARACTERS);
        let report = PlacementReport {
            ready: 1,
            scaled_by: Some(long.clone()),
            message: long,
            ..PlacementReport::new(Epoch(1), Generation(1), PlacementPhase::Ready)
        };
        let [ready, elsewhere, unknown] = ["acme/shop/a", "acme/shop/b", "acme/shop/c"]
            .map(|key| key.parse::<WorkloadKey>().unwrap());
        let [member, other] = ["acme-1", "beta-1"].map(|name| name.parse().unwrap());
        let mut state = State::default();
        state.prepared.insert(ready.clone(), member, Epoch(1));
        state.prepared.insert(elsewhere.clone(), other, Epoch(1));
        let all = [&ready, &elsewhere, &unknown].map(|key| (key.clone(), report.clone()));
        let member = "acme-1".parse().unwrap();
        let taken: Vec<_> = expected(&state, &member, BTreeMap::from(all)).collect();
        let short = "x".repeat(MAX_MESSAGE_CHARACTERS);
        let cut = PlacementReport {
            scaled_by: Some(short.clone()),
            message: short,
            ..report
        };
        assert_eq!(taken, [(ready, cut)]);
    }
}
