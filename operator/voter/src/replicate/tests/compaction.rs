//! Compaction and erasure remove old entries from the log.

use std::time::Duration;

use super::testbed::{Pipes, Voter, describe, three};
use crate::replicate::{
    compaction::keep_compacting, engine::LogId, erasure::all_voters_are_current,
};

#[tokio::test(flavor = "multi_thread")]
async fn each_voter_cuts_its_log_after_so_many_bytes() {
    let pipes = Pipes::default();
    let voters = three(&pipes).await;
    let compacting = voters
        .each_ref()
        .map(|voter| tokio::spawn(keep_compacting(voter.ledger.clone(), 10_000)));
    let begun = voters[0].asks(describe("region-0")).await;
    let mut last = begun;
    for number in 1..150 {
        last = voters[0].asks(describe(&format!("region-{number}"))).await;
    }
    for voter in &voters {
        voter.has_applied(last).await;
        let waiting = voter.ledger.raft().wait(Some(Duration::from_secs(10)));
        let is_cut = |at: Option<LogId>| at.is_some_and(|id| id.index() > begun);
        let cut = waiting.metrics(|it| is_cut(it.purged), "the log to be cut");
        cut.await.unwrap();
    }
    for task in compacting {
        task.abort();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn overlapping_cuts_under_writes_all_succeed_and_stop_no_engine() {
    let pipes = Pipes::default();
    let voters = three(&pipes).await;
    let compacting = voters
        .each_ref()
        .map(|voter| tokio::spawn(keep_compacting(voter.ledger.clone(), 1)));
    for number in 0..300 {
        let last = voters[0].asks(describe(&format!("region-{number}"))).await;
        for voter in voters.iter().filter(|_| number % 100 == 99) {
            voter.has_applied(last).await;
            crate::replicate::compaction::cut(&voter.ledger)
                .await
                .unwrap();
        }
    }
    compacting.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_value_is_in_no_file() {
    let voter = Voter::found(&Pipes::default()).await;
    let files_with_it = || {
        let files = std::fs::read_dir(voter.directory.path())
            .unwrap()
            .map(|it| it.unwrap().path());
        files
            .filter(|path| {
                String::from_utf8_lossy(&std::fs::read(path).unwrap()).contains("marked-value")
            })
            .collect::<Vec<_>>()
    };
    for round in 0..3 {
        for number in 0..40 {
            voter
                .asks(describe(&format!("marked-value-{round}-{number}")))
                .await;
        }
        crate::replicate::compaction::cut(&voter.ledger)
            .await
            .unwrap();
    }
    voter.asks(describe("harmless")).await;
    assert!(files_with_it().len() >= 2);

    crate::replicate::erasure::erase(&voter.ledger)
        .await
        .unwrap();
    assert!(files_with_it().is_empty(), "{:?}", files_with_it());
    voter.asks(describe("goes-on")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_waits_for_a_voter_that_lacks_entries() {
    let pipes = Pipes::default();
    let [leader, _follower, absent] = three(&pipes).await;
    absent.has_applied(leader.asks(describe("all")).await).await;
    assert!(all_voters_are_current(&leader.ledger).await);
    absent.killed().await;
    leader.asks(describe("two")).await;
    assert!(!all_voters_are_current(&leader.ledger).await);
}
