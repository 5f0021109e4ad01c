//! Derives the current leader, and the voters that answer it, from the engine's metrics.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{election::LEADER_LEASE, id::NodeId};
use openraft::{
    RaftMetrics, ServerState, async_runtime::WatchReceiver as _, metrics::RaftServerMetrics,
};
use tokio::sync::watch;

use super::{engine::TypeConfig, machine::Raft};
pub use hanse_operator_member::uplink::Leadership;

/// Publishes the leader that the engine reports. Ends with the engine.
pub(super) fn watch(raft: &Raft) -> watch::Receiver<Leadership> {
    let mut metrics = raft.server_metrics();
    let (sender, receiver) = watch::channel(leadership_of(&metrics.borrow_watched()));
    tokio::spawn(async move {
        while metrics.changed().await.is_ok() {
            let now = leadership_of(&metrics.borrow_watched());
            sender.send_if_modified(|current| std::mem::replace(current, now) != now);
        }
    });
    receiver
}

fn leadership_of(metrics: &RaftServerMetrics<TypeConfig>) -> Leadership {
    Leadership {
        leader: metrics.current_leader.map(NodeId),
        term: metrics.vote.leader_id.term,
        is_self: metrics.state == ServerState::Leader && metrics.current_leader == Some(metrics.id),
    }
}

/// Returns the voters that have not answered this leader within `long`, or have never answered it.
pub(super) fn silent_voters(metrics: &RaftMetrics<TypeConfig>, long: Duration) -> BTreeSet<NodeId> {
    let answers = |voter: &u64| {
        let heard = metrics.heartbeat.as_ref();
        let last = heard.and_then(|nodes| nodes.get(voter).copied().flatten());
        last.is_some_and(|last| openraft::Instant::elapsed(&*last) <= long)
    };
    others(metrics)
        .filter(|voter| !answers(voter))
        .map(NodeId)
        .collect()
}

/// Whether this node leads and a quorum has answered it within the last `within`.
pub(super) fn hears_quorum(metrics: &RaftMetrics<TypeConfig>, within: Duration) -> bool {
    let heard = metrics.last_quorum_acked;
    let heard = heard.is_some_and(|acked| openraft::Instant::elapsed(&*acked) <= within);
    metrics.state == ServerState::Leader && (heard || others(metrics).next().is_none())
}

/// The voter with the longest log, if this node leads and is not the only voter.
pub(super) fn successor(metrics: &RaftMetrics<TypeConfig>) -> Option<NodeId> {
    let replication = metrics.replication.as_ref()?;
    let longest = others(metrics).max_by_key(|voter| replication.get(voter).copied().flatten());
    longest
        .filter(|_| metrics.state == ServerState::Leader)
        .map(NodeId)
}

/// The other voters that answer this leader and have its whole log; none if this node does not
/// lead.
pub(super) fn caught_up(metrics: &RaftMetrics<TypeConfig>) -> Vec<NodeId> {
    let silent = silent_voters(metrics, LEADER_LEASE);
    let last_index =
        |voter: NodeId| Some(metrics.replication.as_ref()?.get(&voter.0).copied()??.index);
    let voters = others(metrics).map(NodeId);
    let answering = voters.filter(|voter| !silent.contains(voter));
    answering
        .filter(|voter| last_index(*voter) >= metrics.last_log_index)
        .collect()
}

fn others(metrics: &RaftMetrics<TypeConfig>) -> impl Iterator<Item = u64> + '_ {
    let voters = metrics.membership_config.voter_ids();
    voters.filter(|voter| *voter != metrics.id)
}
