use std::sync::Arc;

use hanse_core::{
    id::NodeId,
    level::Level,
    state::{AHEAD, Succession},
};
use hanse_operator_member::environment::FileDirectory;

use super::testbed::{FEDERATION, Pipes, Voter, describe, nobody, three};
use crate::replicate::{
    engine::VoterNode,
    succession::{Heir, succeed},
};

#[tokio::test(flavor = "multi_thread")]
async fn one_of_three_replicas_goes_on_alone_with_all_that_it_has() {
    let pipes = Pipes::default();
    let [first, second, third] = three(&pipes).await;
    let described = first.key.public();
    let index = first.asks(describe("north")).await;
    second.has_applied(index).await;
    let (node, key) = (second.ledger.node(), second.key.public());
    let before = second.replica();
    drop((first.killed().await, third.killed().await));
    let old = second.killed().await;

    let new = tempfile::tempdir().unwrap();
    let heir = Heir {
        directory: Arc::new(FileDirectory(old.path().to_owned())),
        federation: FEDERATION,
        node,
        level: Level::NEWEST,
        voter: VoterNode::new("member-2:7443", key),
        since: 0,
    };
    let go_on = || {
        succeed(&heir, |_| {
            Ok(Arc::new(FileDirectory(new.path().to_owned())))
        })
        .unwrap()
    };
    let succession = go_on();
    // Repeat the recovery, as after a crash before the first attempt was recorded as complete.
    assert_eq!(go_on(), succession);
    assert_eq!(succession.by, key);
    assert!(succession.index >= before.0 + AHEAD);

    let seat = NodeId(succession.index);
    let heir = Voter::open(&pipes, 2, seat, new, nobody()).await;
    heir.leads().await;
    heir.has_voters(&[seat]).await;
    let (region, found) = heir.ledger.read(|state| {
        let (_, member) = state.member_of(&described).unwrap();
        (member.attributes.region.clone(), state.succession)
    });
    assert_eq!(
        (region.as_str(), found),
        ("north", Some::<Succession>(succession))
    );
    // The member's sequence numbers continue too: it used two for its admission and its
    // `Volunteer`.
    for _ in 0..2 {
        heir.sign(&describe("north"));
    }
    assert!(heir.asks(describe("south")).await > succession.index);
}
