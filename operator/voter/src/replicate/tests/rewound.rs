//! A replica whose volume was restored from an older copy never answers another voter.

use std::{fs, path::Path, sync::Arc};

use hanse_operator_member::environment::Clock;

use super::testbed::{
    NOW_MS, PATIENCE, PipeDialer, Pipes, Voter, describe, nobody, settings, three,
};
use crate::replicate::{
    ledger::{Ledger, Settings},
    unfit::Unfit,
};

/// Copies the files in `from` to `to`.
fn copy(from: &Path, to: &Path) {
    for file in fs::read_dir(from).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_lacks_what_it_acknowledged_is_found_by_itself_and_the_leader_goes_on() {
    let pipes = Pipes::default();
    let [founder, second, third] = three(&pipes).await;
    let term = founder.leads().await.term;
    let before = founder.asks(describe("north")).await;
    third.has_applied(before).await;

    let node = third.ledger.node();
    let disk = third.killed().await;
    let snapshot = tempfile::tempdir().unwrap();
    copy(disk.path(), snapshot.path());
    let third = Voter::open(&pipes, 3, node, disk, nobody()).await;
    let acknowledged = founder.asks(describe("south")).await;
    third.has_applied(acknowledged).await;
    // The voter gets the next entry only after the leader has received its acknowledgement of this
    // entry.
    let next = founder.asks(describe("west")).await;
    third.has_applied(next).await;
    let disk = third.killed().await;
    copy(snapshot.path(), disk.path());

    let third = Voter::open(&pipes, 3, node, disk, nobody()).await;
    let why = tokio::time::timeout(PATIENCE, third.ledger.rewound()).await;
    let Ok(Unfit::Rewound {
        last,
        acknowledged: seen,
    }) = why
    else {
        panic!("{why:?}")
    };
    assert!(last < acknowledged && seen >= acknowledged, "{why:?}");
    let after = founder.asks(describe("east")).await;
    second.has_applied(after).await;
    assert_eq!(founder.leads().await.term, term);
    assert!(*third.ledger.applied().borrow() < acknowledged);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_copy_is_not_opened_where_something_else_remembers_how_far_it_was() {
    let pipes = Pipes::default();
    let founder = Voter::found(&pipes).await;
    let (node, key) = (founder.ledger.node(), founder.key.clone());
    let disk = founder.killed().await;
    let snapshot = tempfile::tempdir().unwrap();
    copy(disk.path(), snapshot.path());

    let founder = Voter::open(&pipes, 1, node, disk, nobody()).await;
    founder.leads().await;
    let was = founder.ledger.mark().await.unwrap();
    let disk = founder.killed().await;
    let open = async |disk| {
        let settings = Settings {
            was: Some(was),
            ..settings(disk, &key, node, nobody())
        };
        let dialer = Arc::new(PipeDialer {
            pipes: pipes.clone(),
            caller: key.public(),
        });
        Ledger::open(settings, dialer, Clock::fixed(NOW_MS)).await
    };
    open(&disk).await.unwrap().close().await.unwrap();
    let refused = open(&snapshot).await.map(drop).unwrap_err();
    assert!(refused.is_loss(), "{refused}");
}
