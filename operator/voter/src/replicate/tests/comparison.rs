//! A replica whose state differs from the other replicas is detected, whichever field was changed.

use std::time::Duration;

use hanse_core::{fingerprint::Comparison, level::Level, state::State};
use hanse_operator_member::environment::FileDirectory;

use super::testbed::{Pipes, Voter, describe, newcomer, nobody, three};
use crate::replicate::{
    comparison::{all_know, compare_once, keep_comparing},
    engine::Snapshot,
    state_store::StateStore,
    unfit::Unfit,
};

/// A corruption of the state on a voter's disk.
type Damage = fn(&mut State);

const DAMAGES: [(&str, Damage); 5] = [
    ("head", |state| state.head.0[0] ^= 1),
    ("region", |state| {
        let row = state.members.get_mut(&newcomer(2).name).unwrap();
        row.attributes.region.push('x');
    }),
    ("key", |state| {
        state.members.get_mut(&newcomer(3).name).unwrap().key.0[31] ^= 1;
    }),
    ("lease", |state| state.timings.lease_ms += 1),
    ("number", |state| {
        let issuers = state.issuers.clone();
        let (key, mut issuer) = issuers.into_iter().last().unwrap();
        issuer.member.sequence += 1;
        state.issuers.insert(key, issuer);
    }),
];

/// Applies `change` to the newest snapshot in `directory`.
fn damage(directory: &tempfile::TempDir, change: Damage) {
    let files = FileDirectory(directory.path().to_owned());
    let store = StateStore::open(&files, false).unwrap();
    let Snapshot { meta, snapshot } = store.newest().unwrap().unwrap();
    let mut state = State::decode(&snapshot, Level::NEWEST).unwrap();
    change(&mut state);
    let state = state.encode().unwrap();
    store.save(&meta, &state).unwrap();
    store.close();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_differs_from_a_majority_is_found_by_its_own_voter() {
    for (what, change) in DAMAGES {
        let pipes = Pipes::default();
        let voters = three(&pipes).await;
        let index = voters[0].asks(describe("north")).await;
        for voter in &voters {
            voter.has_applied(index).await;
            let found = compare_once(&voter.ledger, index).await;
            assert_eq!(found, Some(Comparison::Same));
            let proven = voter.ledger.proven().borrow().clone().unwrap();
            let signed = proven.signed();
            assert_eq!(
                (signed.checkpoint.index, signed.signers().len()),
                (index, 3)
            );
        }
        // Kill all voters, because connections within one process outlive a voter.
        let mut disks = Vec::new();
        for voter in voters {
            disks.push((voter.ledger.node(), voter.killed().await));
        }
        damage(&disks[2].1, change);
        let mut voters = Vec::new();
        for (number, (node, disk)) in (1..).zip(disks) {
            voters.push(Voter::open(&pipes, number, node, disk, nobody()).await);
        }
        for voter in &voters {
            voter.has_applied(index + 1).await;
        }
        let applied = voters.iter().map(|voter| *voter.ledger.applied().borrow());
        let index = applied.min().unwrap();
        let found = compare_once(&voters[0].ledger, index).await;
        assert_eq!(found, Some(Comparison::OthersDiffer), "{what}");
        let wrong = voters[2].ledger.clone();
        let why = keep_comparing(wrong, Duration::from_millis(1)).await;
        let Err(Unfit::Differs { after }) = why else {
            panic!("{what}: {why:?}")
        };
        assert!(after >= index, "{what}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_level_is_known_to_all_only_if_each_voter_says_so() {
    let pipes = Pipes::default();
    let [first, second, third] = three(&pipes).await;
    let above = Level(Level::NEWEST.0 + 1);
    let known = [
        all_know(&first.ledger, Level::NEWEST).await,
        all_know(&second.ledger, Level::NEWEST).await,
        all_know(&first.ledger, above).await,
    ];
    assert_eq!(known, [true, true, false]);
    let _disk = third.stopped().await;
    assert!(!all_know(&first.ledger, Level::NEWEST).await);
}
