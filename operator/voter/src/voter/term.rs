//! One term as leader: makes every decision that is due, in the order of urgency.

mod assignments;
mod raise;
mod tick;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use hanse_core::{
    command::{Command, Lane, PlacementChange, SignedCommand},
    id::{Epoch, FederationId, MemberName, NodeId},
    lease::{Lessor, deferrals_due},
    level::Level,
    schedule::{Observer, ObserverInput, Planner, Proposed, SoftState},
    slice::Slice,
    state::{Lease, Outcome, Rejection, State},
    suspicion::Suspects,
};
use tokio::sync::watch;
use tracing::{info, warn};

use super::{failovers::Failovers, leader_state::LeaderState, metrics::VoterMetrics};
use crate::replicate::{ledger::Ledger, membership::SILENT_VOTER_AFTER, propose::ProposeError};

/// The state that all terms of this voter as leader share.
pub(super) struct Leader {
    /// Leases and standings, shared with the sessions.
    pub(super) state: Arc<LeaderState>,

    /// For how long all voters must know a level before the federation is raised to it.
    pub(super) raises_after: Duration,
    /// The newest slice of this voter's own member, which may still be from the previous leader.
    pub(super) slice: watch::Receiver<Option<Arc<Slice>>>,
    /// The metrics of the voter.
    pub(super) metrics: VoterMetrics,
}

impl Leader {
    pub(super) fn ledger(&self) -> &Ledger {
        &self.state.ledger
    }

    /// Whether this voter's own member's newest slice lists a standby operator of the member that
    /// votes as `node`.
    pub(super) fn knew_standby(&self, node: NodeId) -> bool {
        let state = self.ledger().state();
        let Some((member, _)) = state.member_at(node) else {
            return false;
        };
        let slice = self.slice.borrow();
        slice
            .as_ref()
            .is_some_and(|it| it.heard_of(member).standbys > 0)
    }

    pub(super) fn look_every(&self) -> Duration {
        self.ledger().read(|state| state.timings.look_every())
    }
}

/// The leader's state for one term.
pub(super) struct Term<'a> {
    leader: &'a Leader,
    number: u64,
    /// When the term began, on this voter's monotonic clock.
    began: Duration,
    federation: FederationId,

    /// Whether a majority answered when this leader last asked.
    confirmed: bool,
    /// The plan last proposed.
    proposed: Proposed<Vec<PlacementChange>>,
    /// The decision that the ledger last rejected.
    rejected: Proposed<Command>,
    /// The planner, which remembers the inputs of its last plan.
    planner: Planner,
    /// Derives observations from the hosts' reports over time.
    observer: Observer,
    /// The silent members.
    suspects: Suspects,
    /// How long failovers take.
    failovers: Failovers,
    /// The level that all voters know, and since when.
    next_level: Option<(Level, Duration)>,
    /// The earliest time of the next tick.
    next_tick: Duration,
}

impl<'a> Term<'a> {
    pub(super) fn new(leader: &'a Leader, term: u64) -> Self {
        Self {
            leader,
            number: term,
            began: leader.state.now(),
            federation: leader.ledger().federation(),

            confirmed: true,
            proposed: Proposed::default(),
            rejected: Proposed::default(),
            planner: Planner::default(),
            observer: Observer::default(),
            suspects: Suspects::default(),
            failovers: leader.metrics.failovers(),
            next_level: None,
            next_tick: Duration::ZERO,
        }
    }

    /// Makes every decision that is due.
    pub(super) async fn decide(&mut self) -> Result<(), ProposeError> {
        self.expire().await?;
        self.renew().await?;
        self.fence().await?;
        self.settle().await?;
        self.raise().await?;
        // Early in a term, members have not yet reported their workloads and capacities, and a plan
        // would overfill them. `is_early` is read before the suspects, because the heartbeat that
        // ends the wait can also end a suspicion. That heartbeat starts another pass.
        let now = self.leader.state.now();
        let is_early = self.leader.state.lessor(|lessor| lessor.is_early(now));
        self.suspect().await;
        self.note_voters();
        if !is_early {
            self.plan().await?;
        }
        self.tick().await
    }

    async fn expire(&mut self) -> Result<(), ProposeError> {
        let now = self.leader.state.now();
        let is_due = self.leader.state.lessor(|lessor| {
            self.leader.ledger().read(|state| lessor.sync(now, state));
            lessor.is_due(now)
        });
        if !is_due {
            return Ok(());
        }
        // A deposed leader must not expire a lease, and this call fails on a deposed leader. If a
        // majority does not answer in time, the next pass retries: the deadlines stay as they are,
        // and a heartbeat that arrives meanwhile counts.
        let confirmed = self.leader.ledger().confirm_leadership().await;
        let was_confirmed = std::mem::replace(&mut self.confirmed, confirmed.is_ok());
        if let Err(error) = confirmed {
            if was_confirmed {
                warn!(%error, "a lease expired; waiting to be confirmed as the leader");
            }
            return Ok(());
        }
        // Use the time from before that call, because this process may have been paused during the
        // call.
        let due = self.leader.state.lessor(|lessor| lessor.due(now));
        if due.is_empty() {
            return Ok(());
        }
        for (member, _) in &due {
            warn!(member = %member, "member lost: its lease expired");
            self.note_away(member);
            self.failovers.lost(member, now);
            let heard = self.leader.state.lessor(|lessor| lessor.last_heard(member));
            self.leader
                .state
                .moves
                .lock()
                .lost(member, heard.unwrap_or(now), now);
        }
        self.defer(due.iter().map(|(member, _)| member.clone()).collect())
            .await?;
        self.propose(Command::ExpireLeases { leases: due })
            .await
            .map(drop)
    }

    /// Keeps those of `hosts` whose fences run on promises, and gives the other hosts up again.
    async fn defer(&mut self, hosts: Vec<MemberName>) -> Result<(), ProposeError> {
        let (state, standing) = (self.leader.ledger().state(), self.leader.state.standing());
        let tenures = deferrals_due(&state, &standing.reports, hosts.iter());
        if tenures.is_empty() {
            return Ok(());
        }
        self.propose(Command::Lapse { tenures }).await.map(drop)
    }

    fn note_away(&mut self, member: &MemberName) {
        let heard = self.leader.state.lessor(|lessor| lessor.last_heard(member));
        if let Some(heard) = heard {
            self.failovers.away(member, heard);
        }
    }

    async fn renew(&mut self) -> Result<(), ProposeError> {
        let returned = self.leader.state.lessor(Lessor::take_returned);
        let leases: BTreeSet<(MemberName, Epoch)> = self.leader.ledger().read(|state| {
            returned
                .into_iter()
                .filter(|row| is_lost(state, row))
                .collect()
        });
        if leases.is_empty() {
            return Ok(());
        }
        for (member, _) in &leases {
            info!(member = %member, "member returned: its lease is renewed");
        }
        self.propose(Command::RenewLeases { leases })
            .await
            .map(drop)
    }

    async fn fence(&mut self) -> Result<(), ProposeError> {
        let now = self.leader.state.now();
        // Early in a term, the followers have not yet reported the fences that they hear.
        if !self.leader.state.lessor(|lessor| lessor.is_early(now)) {
            let lost = self
                .leader
                .state
                .lessor(|lessor| lessor.lost().cloned().collect());
            self.defer(lost).await?;
        }
        let leases = self
            .leader
            .state
            .lessor(|lessor| lessor.hard_stops_due(now));
        if !leases.is_empty() {
            self.propose(Command::FenceHardStops { leases }).await?;
        }
        let state = self.leader.ledger().state();
        let tenures = self
            .leader
            .state
            .lessor(|lessor| lessor.lapses_due(now, &state));
        if !tenures.is_empty() {
            self.propose(Command::Lapse { tenures }).await?;
        }
        let due = self.leader.state.lessor(|lessor| lessor.fence_due(now));
        if due.is_empty() {
            Ok(())
        } else {
            self.propose(Command::Fence { leases: due }).await.map(drop)
        }
    }

    /// Proposes `SettleTimings` once no lease of the former, longer duration can still be held.
    /// From then on the federation computes with the shorter lease.
    async fn settle(&mut self) -> Result<(), ProposeError> {
        let now = self.leader.state.now();
        match self.leader.state.lessor(|lessor| lessor.settled(now)) {
            Some(since) => self
                .propose(Command::SettleTimings { since })
                .await
                .map(drop),
            None => Ok(()),
        }
    }

    /// Updates the set of silent members. A member is added only while a majority answers, because
    /// all members seem silent to a leader that is cut off.
    async fn suspect(&mut self) {
        let now = self.leader.state.now();
        let silent = self.leader.state.away(now);
        let members = self.leader.state.lessor(|lessor| lessor.holders());
        if silent == self.suspects.silent && !self.suspects.is_braked() {
            return;
        }
        if !silent.is_subset(&self.suspects.covered)
            && self.leader.ledger().confirm_leadership().await.is_err()
        {
            return;
        }
        let was_braked = self.suspects.is_braked();
        for member in &silent - &self.suspects.silent {
            self.note_away(&member);
            info!(member = %member, "member is silent for longer than usual, or its API server is down for too long");
        }
        for member in self.suspects.silent.difference(&silent) {
            info!(member = %member, "member is no longer silent: its heartbeats are steady, or it is lost");
        }
        if !self.suspects.update(silent, members) {
            return;
        }
        if self.suspects.is_braked() && !was_braked {
            warn!(
                members = self.suspects.silent.len(),
                "too many members are silent at once: their replicas stay until their leases expire"
            );
        }
        self.leader.metrics.show(&self.suspects);
        let suspects = self.suspects.clone();
        self.leader
            .state
            .change_standing(|standing| standing.suspects = suspects);
    }

    /// Records the voters whose replicas do not answer. Skips the start of a term, when no voter
    /// has answered yet.
    fn note_voters(&self) {
        let state = &self.leader.state;
        if state.now().saturating_sub(self.began) < SILENT_VOTER_AFTER {
            return;
        }
        state.note_voters(state.ledger.silent_voters(SILENT_VOTER_AFTER));
    }

    /// Whether a lease has expired, or the set of silent members has changed.
    fn has_urgent_decision(&self) -> bool {
        let now = self.leader.state.now();
        let state = &self.leader.state;
        state.lessor(|lessor| lessor.is_due(now)) || state.away(now) != self.suspects.silent
    }

    async fn plan(&mut self) -> Result<(), ProposeError> {
        let now = self.leader.state.now();
        let unheard = self.leader.state.lessor(|lessor| lessor.unheard());
        let (state, standing) = (self.leader.ledger().state(), self.leader.state.standing());
        let capacities = self.leader.state.capacities();
        let reports = &standing.reports;
        let time = self.leader.state.time();
        let observations = self.observer.observe(ObserverInput {
            now,
            time,
            state: &state,
            reports,
            capacities: &capacities,
            unsure: &(&self.suspects.silent | &standing.control_planes_down),
        });
        self.leader.state.set_observations(&observations);
        self.failovers.follow(now, &state, reports);
        let now_ms = self.leader.ledger().now_ms();
        self.leader
            .state
            .moves
            .lock()
            .follow(now, now_ms, &state, reports);
        self.note_costs(&state).await?;
        let soft = SoftState {
            observations: &observations,
            silent: &self.suspects.covered,
            unheard: &unheard,
            capacities: &capacities,
            reports: Some(reports),
            control_planes_down: &standing.control_planes_down,
            silent_voters: &standing.silent_voters,
            time,
        };
        let plan = self.planner.plan(&state, soft);
        let (diagnoses, findings) = (self.planner.diagnoses(), self.planner.findings());
        if standing.diagnoses != *diagnoses || standing.findings != *findings {
            self.leader.state.change_standing(|standing| {
                standing.diagnoses = diagnoses.clone();
                standing.findings = findings.clone();
            });
        }
        if plan.is_empty() || !self.proposed.is_due(&plan, now) {
            return Ok(());
        }
        self.proposed.note(&plan, now);
        for (number, changes) in assignments::of(&plan).enumerate() {
            // The rest of the plan is computed again after the more urgent decision.
            if number > 0 && self.has_urgent_decision() {
                return Ok(());
            }
            self.assign(&state, changes).await?;
        }
        Ok(())
    }

    /// Records the cost of each member's loss in the ledger, once that cost is final.
    async fn note_costs(&mut self, state: &State) -> Result<(), ProposeError> {
        if state.level < Level::HISTORY {
            return Ok(());
        }
        let lost = |name: &MemberName| match state.members.get(name)?.lease {
            Lease::Lost { epoch, .. } => Some(epoch),
            Lease::Held { .. } | Lease::Revoked { .. } => None,
        };
        for (member, lost, cost) in self.failovers.known_costs(lost) {
            self.propose(Command::NoteCost { member, lost, cost })
                .await?;
        }
        Ok(())
    }

    /// Proposes `changes`, which are rows of a plan that was computed from `state`.
    async fn assign(
        &mut self,
        state: &State,
        changes: &[PlacementChange],
    ) -> Result<(), ProposeError> {
        for row in changes {
            let share = row
                .share
                .as_ref()
                .map_or_else(|| "nothing".to_owned(), ToString::to_string);
            info!(workload = %row.workload, member = %row.member, share, is_standby = row.prepared, reason = %row.reason, "placing");
        }
        if self.propose(state.assignment(changes.to_vec())).await? {
            self.leader.metrics.count(changes);
            let now = self.leader.state.now();
            self.failovers.placed(now, state, changes);
            self.leader.state.moves.lock().placed(now, state, changes);
        }
        Ok(())
    }

    /// Proposes a decision, unless the ledger has just rejected the same one. Returns whether the
    /// ledger accepted it.
    async fn propose(&mut self, command: Command) -> Result<bool, ProposeError> {
        let now = self.leader.state.now();
        if !self.rejected.is_due(&command, now) {
            return Ok(false);
        }
        let key = &self.leader.ledger().own_key();
        let ledger = self.leader.ledger();
        let level = ledger.read(|state| state.level);
        let names_term = level >= Level::DECISIONS_OF_THE_LEADER;
        let term = if names_term { self.number } else { 0 };
        // Handovers also use sequence numbers of the leader's lane.
        let sequence = 1 + ledger.read(|state| {
            state
                .issuers
                .get(&key.public())
                .map_or(0, |it| it.lane(Lane::Leader).sequence)
        });
        let signed = SignedCommand::sign_in(term, &self.federation, key, sequence, &command);
        match ledger.propose_as_leader(self.number, signed).await? {
            Outcome::Accepted { .. } => Ok(true),
            Outcome::Rejected { rejection } => {
                warn!(reason = %rejection, "the ledger rejected a decision of the leader");

                // The rejected decision is an entry of the log and wakes this loop, which would
                // decide the same at once.
                if matches!(rejection, Rejection::OutOfSequence { .. }) {
                    self.proposed = Proposed::default();
                } else {
                    self.rejected.note(&command, now);
                }
                Ok(false)
            }
        }
    }
}

fn is_lost(state: &State, (member, epoch): &(MemberName, Epoch)) -> bool {
    let lease = state.members.get(member).map(|row| row.lease);
    matches!(lease, Some(Lease::Lost { epoch: current, .. }) if current == *epoch)
}
