//! Asks the other voters whether they would elect this voter, without raising any term.

use std::collections::BTreeSet;

use hanse_core::{election::LEADER_LEASE, id::NodeId};
use openraft::{RaftNetworkV2 as _, network::RPCOption, raft::VoteRequest};
use tokio::task::JoinSet;

use super::Network;
use crate::replicate::engine::{Membership, TypeConfig};

impl Network {
    /// The highest term among a majority of `voters` that grants `request` as a pre-vote; `None`
    /// without such a majority. Takes at most [`LEADER_LEASE`].
    pub(in crate::replicate) async fn would_elect(
        &self,
        voters: &Membership,
        request: &VoteRequest<TypeConfig>,
    ) -> Option<u64> {
        let seats: BTreeSet<u64> = voters.voter_ids().collect();
        if !seats.contains(&self.from.0) {
            return None;
        }
        let mut calls = JoinSet::new();
        for seat in seats.into_iter().filter(|seat| *seat != self.from.0) {
            let node = voters.get_node(&seat).cloned().unwrap_or_default();
            let (mut line, request) = (self.line(NodeId(seat), node), request.clone());
            calls.spawn(async move {
                let answer = line.pre_vote(request, RPCOption::new(LEADER_LEASE)).await;
                let answer = answer.ok().filter(|answer| answer.vote_granted)?;
                Some((seat, answer.vote.leader_id.term))
            });
        }
        let (mut granted, mut highest) = (BTreeSet::from([self.from.0]), 0);
        while let Some(answer) = calls.join_next().await {
            let Ok(Some((seat, term))) = answer else {
                continue;
            };
            granted.insert(seat);
            highest = highest.max(term);
            let mut configurations = voters.get_joint_config().iter();
            if configurations.all(|seats| seats.intersection(&granted).count() * 2 > seats.len()) {
                // HTTP/2 servers close a connection on which many calls are cancelled. Each call
                // has its timeout.
                calls.detach_all();
                return Some(highest);
            }
        }
        None
    }
}
