//! Checks a message of another owner before the engine gets it. The engine follows any sender with
//! a higher term, and asserts that a leader never contradicts the committed log.

use std::collections::BTreeSet;

use hanse_core::{
    certificate::{Roster, Voters},
    id::{NodeId, PublicKey},
    level::Level,
    mutation::{Mutation, is_on},
    state::State,
    statement::Mandate,
};
use hanse_operator_member::environment::blocking;
use openraft::{EntryPayload, async_runtime::WatchReceiver as _, raft::AppendEntriesRequest};
use tonic::Status;
use tracing::warn;

use super::{RaftService, stopped};
use crate::replicate::{
    engine::{LogId, Membership, Snapshot, TypeConfig, Vote},
    facts::snapshot_message,
};

/// Returns the key of each seat in `nodes`, from `state`. A seat that `state` lacks gets a zero
/// key, so it counts as a voter but cannot sign. The keys in a configuration are not used, because
/// a leader may write any key there.
fn with_keys(nodes: &BTreeSet<u64>, state: &State) -> Voters {
    let key = |node| {
        state
            .member_at(node)
            .map_or(PublicKey([0; 32]), |(_, row)| row.key)
    };
    nodes
        .iter()
        .map(|it| (NodeId(*it), key(NodeId(*it))))
        .collect()
}

impl RaftService {
    /// The voters of this replica's configurations. `None` below [`Level::TRUST`], where voters
    /// sign nothing.
    fn own_roster(&self) -> Option<Roster> {
        let state = self.state.latest();
        if state.level < Level::TRUST {
            return None;
        }
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let index = metrics
            .committed_membership_config
            .log_id()
            .map_or(0, |it| it.index());
        let mut sets = Vec::new();
        for stored in [
            &metrics.committed_membership_config,
            &metrics.membership_config,
        ] {
            sets.extend(
                stored
                    .get_joint_config()
                    .iter()
                    .map(|nodes| with_keys(nodes, &state)),
            );
        }
        // The ledger has verified the last handover, with the keys that were valid then.
        sets.extend(
            state
                .trust
                .handovers
                .last()
                .filter(|it| it.after >= index)
                .map(|it| it.voters.clone()),
        );
        Some(Roster::of_replica(self.federation, index, sets))
    }

    fn is_empty(&self) -> bool {
        self.state.latest().federation.is_none()
    }

    /// The voters whose signatures count here.
    fn roster(&self) -> Option<Roster> {
        if self.is_empty() {
            self.notary.member.roster()
        } else {
            self.own_roster()
        }
    }

    pub(super) async fn own_vote(&self) -> Result<Vote, Status> {
        self.raft
            .with_raft_state(|state| *state.vote_ref())
            .await
            .map_err(stopped)
    }

    /// Parses the mandate in a message with `vote`. Fails if the sender is not a voter.
    fn mandate(&self, vote: &Vote, sent: &[u8]) -> Result<Option<Mandate>, Status> {
        let node = NodeId(vote.leader_id.node_id);
        let mandate = serde_json::from_slice::<Mandate>(sent)
            .ok()
            .filter(|it| (it.term, it.node) == (vote.leader_id.term, node));
        let handovers = mandate
            .as_ref()
            .map_or(&[][..], |it| &it.certificate.handovers);
        if self
            .own_roster()
            .is_some_and(|roster| !roster.follow(handovers).has_voter(node))
        {
            return Err(Status::permission_denied(format!(
                "node {node} has no vote"
            )));
        }
        Ok(mandate)
    }

    fn check_term(&self, own: &Vote, asked: &Vote) -> Result<(), Status> {
        let (own, asked) = (own.leader_id.term, asked.leader_id.term);
        if self.elections.admits(own, asked) {
            return Ok(());
        }
        Err(Status::out_of_range(format!(
            "term {asked} is too far ahead of term {own}"
        )))
    }

    /// Checks a request for a vote. Returns the mandate to sign if the vote is granted.
    pub(super) async fn check_candidate(
        &self,
        vote: &Vote,
        sent: &[u8],
    ) -> Result<Option<Mandate>, Status> {
        if vote.committed {
            return Err(Status::invalid_argument("a candidate is not elected yet"));
        }
        if !is_on(Mutation::CheckLeader) {
            self.check_term(&self.own_vote().await?, vote)?;
        }
        self.mandate(vote, sent)
    }

    /// Checks that the sender of `vote` was elected. Returns whether it is the newest leader; the
    /// engine refuses an older leader.
    pub(super) async fn check_leader(&self, vote: &Vote, sent: &[u8]) -> Result<bool, Status> {
        if !vote.committed {
            return Err(Status::invalid_argument(
                "only an elected voter sends entries",
            ));
        }
        let followed = self.raft.server_metrics().borrow_watched().vote;
        if *vote == followed || is_on(Mutation::CheckLeader) {
            return Ok(true);
        }
        let own = self.own_vote().await?;
        if *vote <= own {
            return Ok(*vote == own);
        }
        match self.roster() {
            Some(roster) => {
                let mandate = self.mandate(vote, sent)?;
                if !mandate.is_some_and(|it| {
                    roster.certifies(&it.certificate, &it.message(&self.federation))
                }) {
                    return Err(Status::permission_denied(
                        "the sender shows no votes of a majority",
                    ));
                }
            }
            None if self.is_empty() => {}
            None => self.check_term(&own, vote)?,
        }
        Ok(true)
    }

    /// Checks the entries of the newest leader.
    pub(super) async fn check_entries(
        &self,
        rpc: &mut AppendEntriesRequest<TypeConfig>,
        mandate: &[u8],
    ) -> Result<(), Status> {
        if !rpc.entries.is_empty()
            && rpc.prev_log_id.is_none()
            && self.roster().is_some()
            && self.is_empty()
        {
            return Err(Status::failed_precondition(
                "a new replica begins with a snapshot",
            ));
        }
        let applied = self.raft.data_metrics().borrow_watched().last_applied;
        let ids: Vec<LogId> = rpc
            .prev_log_id
            .into_iter()
            .chain(rpc.entries.iter().map(|it| it.log_id))
            .collect();
        let contradicts =
            |id: &LogId| applied.is_some_and(|it| id.cmp(&it) != id.index().cmp(&it.index()));
        if !ids.is_sorted()
            || ids
                .iter()
                .any(|id| *id.committed_leader_id() > rpc.vote.leader_id || contradicts(id))
        {
            return Err(self.offence(&rpc.vote, "the entries contradict the committed log"));
        }
        for entry in rpc.entries.iter().filter(|it| Some(it.log_id) > applied) {
            if let EntryPayload::Membership(membership) = &entry.payload
                && !self.is_handed_over(entry.log_id, membership, mandate)
            {
                return Err(self.offence(
                    &rpc.vote,
                    "most voters have not signed this change of the voters",
                ));
            }
        }
        // The engine commits up to the smaller of `leader_commit` and the last entry, without
        // checking that `leader_commit` is in the log.
        if let Some(commit) = rpc
            .leader_commit
            .filter(|it| Some(*it) > applied && Some(it) < ids.last() && !ids.contains(it))
        {
            let found = self
                .raft
                .with_raft_state(move |state| state.log_ids.get(commit.index()))
                .await
                .map_err(stopped)?;
            rpc.leader_commit = found.filter(|it| *it == commit && it.index() < ids[0].index());
        }
        Ok(())
    }

    fn is_handed_over(&self, id: LogId, membership: &Membership, mandate: &[u8]) -> bool {
        let committed = *self
            .raft
            .server_metrics()
            .borrow_watched()
            .committed_membership_config
            .log_id();
        let Some(roster) = self
            .own_roster()
            .filter(|_| Some(id) > committed && !is_on(Mutation::CheckSnapshot))
        else {
            return true;
        };
        let handovers =
            serde_json::from_slice(mandate).map_or_default(|it: Mandate| it.certificate.handovers);
        let roster = roster.follow(&handovers);
        let seats = |nodes: &BTreeSet<u64>| nodes.iter().copied().map(NodeId).collect();
        membership
            .get_joint_config()
            .iter()
            .all(|nodes| roster.has_set(&seats(nodes)))
    }

    /// Refuses the leader for a while, heartbeats included, so that another voter is elected.
    pub(super) fn offence(&self, vote: &Vote, why: &str) -> Status {
        let leader = NodeId(vote.leader_id.node_id);
        warn!(%leader, why, "no longer following this leader");
        self.notary.shunned.offend(leader);
        Status::permission_denied(why)
    }

    /// Checks that a majority of the trusted voters has signed `snapshot`.
    pub(super) fn check_certificate(
        &self,
        snapshot: &Snapshot,
        certificate: &[u8],
    ) -> Result<(), Status> {
        let Some(roster) = self.roster().filter(|_| !is_on(Mutation::CheckSnapshot)) else {
            return Ok(());
        };
        let message = blocking(|| snapshot_message(&self.federation, snapshot));
        if serde_json::from_slice(certificate).is_ok_and(|it| roster.certifies(&it, &message)) {
            return Ok(());
        }
        Err(Status::permission_denied(
            "most voters have not signed this snapshot",
        ))
    }
}
