//! Checks that this replica's state equals the state of the other replicas.
//!
//! Replicas apply the same entries by the same rules, so their states are equal unless a disk, the
//! memory or the code has a fault. Once a minute, each voter asks the other voters for the
//! fingerprint of their state after the same entry ([`hanse_core::fingerprint`]). If a majority
//! agrees on a different fingerprint, the voter gives up its replica. Each voter makes this check
//! itself, so a lying leader cannot take a replica away.
//!
//! Only voters of the same version are compared, because another build may serialize the same state
//! differently. Each answer also has the voter's signature of its checkpoint
//! ([`hanse_core::checkpoint`]), which is the same in all versions.

use std::time::Duration;

use futures::future::join_all;
use hanse_core::{
    checkpoint::Ancestry,
    fingerprint::{Comparison, compare},
    id::{Digest, NodeId},
    level::Level,
};
use openraft::{RaftNetworkFactory as _, async_runtime::WatchReceiver as _};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::{ledger::Ledger, network::Held, unfit::Unfit};

/// Compares until this replica is known to be wrong, or the ledger is closed.
pub async fn keep_comparing(ledger: Ledger, every: Duration) -> Result<(), Unfit> {
    let mut compared = 0;
    loop {
        sleep(every).await;
        if ledger.leadership().has_changed().is_err() {
            return Ok(());
        }
        let index = *ledger.applied().borrow();
        if index == compared {
            continue;
        }
        match compare_once(&ledger, index).await {
            Some(Comparison::Differs) => return Err(Unfit::Differs { after: index }),
            Some(Comparison::Undecided) => warn!(
                index,
                "voter states diverge at the same entry, with no majority: compare their versions and disks"
            ),
            Some(Comparison::OthersDiffer) => warn!(
                index,
                "another voter's state diverges from the majority; it will detect this and request a new seat"
            ),
            Some(Comparison::Same) => compared = index,
            None => {}
        }
    }
}

/// The number of first members that get a new checkpoint when they join. Later members wait for the
/// next regular checkpoint, and use the checkpoint in their invitation.
const FIRST_MEMBERS: usize = 16;

/// Collects a checkpoint at once when the voters change: members check every certificate against
/// the voters of their last checkpoint. Returns when the ledger is closed.
pub async fn keep_voters_proven(ledger: Ledger) {
    let (mut applied, mut failures) = (ledger.applied(), 0);
    let mut proven_members = 0;
    while applied.has_changed().is_ok() {
        applied.mark_unchanged();
        let state = ledger.state();
        let members = state.members.len().min(FIRST_MEMBERS);
        let is_proven = members == proven_members
            && ledger.proven().borrow().as_ref().is_some_and(|proven| {
                let checkpoint = &proven.signed().checkpoint;
                state.is_strict_at(checkpoint.index)
                    && checkpoint.voters == state.voter_keys().into_values().collect()
            });
        if is_proven || state.level < Level::TRUST || !state.voters.contains(&ledger.node()) {
            failures = 0;
            let _ = applied.changed().await;
        } else {
            if compare_once(&ledger, state.index).await.is_some() {
                proven_members = members;
            }
            sleep(Duration::from_millis(100 << failures)).await;
            failures = (failures + 1).min(4);
        }
    }
}

/// Compares this replica's state after the entry at `index` with all other voters, and publishes
/// the checkpoint at that entry if a majority signs it. Returns `None` if no voter answered, or if
/// the state after that entry is no longer in memory.
pub(super) async fn compare_once(ledger: &Ledger, index: u64) -> Option<Comparison> {
    let state = ledger.network().state.after(index)?;
    let own = ledger.fingerprint(index)?;
    let (mut signed, tree) = ledger.checkpoint(index)?;
    let (voters, answers) = ask_others(ledger, index).await;
    for (node, held) in &answers {
        if let Some(((_, voter), signature)) = state.member_at(*node).zip(held.signature) {
            signed.add(voter.key, signature);
        }
    }
    ledger.publish(signed, tree, Ancestry::of(&state));
    let fingerprints = answers.iter().filter_map(|(_, held)| held.fingerprint);
    let fingerprints: Vec<Digest> = fingerprints.collect();
    let is_answered = !fingerprints.is_empty() || voters <= 1;
    is_answered.then(|| compare(own, &fingerprints, voters))
}

/// Whether all voters answer within a second, and their builds know `level`.
///
/// The ledger records the level that a member's active operator reports. If a member has two
/// operators, the operator that votes may have an older build.
pub async fn all_know(ledger: &Ledger, level: Level) -> bool {
    let index = *ledger.applied().borrow();
    let asked = timeout(Duration::from_secs(1), ask_others(ledger, index));
    asked.await.is_ok_and(|(voters, answers)| {
        answers.len() + 1 == voters && answers.iter().all(|(_, held)| held.level >= level)
    })
}

/// Asks all other voters for their fingerprint, checkpoint signature and level after the entry at
/// `index`. Returns the number of voters, and each answer with its sender.
pub(super) async fn ask_others(ledger: &Ledger, index: u64) -> (usize, Vec<(NodeId, Held)>) {
    let voters = {
        let metrics = ledger.raft().server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = &metrics.membership_config;
        let voters = membership.voter_ids();
        voters
            .filter_map(|node| Some((node, membership.get_node(&node)?.clone())))
            .collect::<Vec<_>>()
    };
    let others = voters
        .iter()
        .filter(|(node, _)| NodeId(*node) != ledger.node());
    let answers = others.map(async |(node, voter)| {
        let mut line = ledger.network().new_client(*node, voter).await;
        match line.held(index).await {
            Ok(held) => Some((NodeId(*node), held)),
            Err(error) => {
                debug!(node, %error, "a voter did not report its state");
                None
            }
        }
    });
    let answers = join_all(answers).await.into_iter().flatten().collect();
    (voters.len(), answers)
}
