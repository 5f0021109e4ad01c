//! A member finds out whether it is told what most voters have decided.

use std::sync::Arc;

use super::*;
use crate::{
    checkpoint::{Assignments, Checkpoint, CheckpointError, Proof, SignedCheckpoint, Told, told},
    slice::Slice,
};

/// The slice of `two`, as an honest leader sends it.
fn slice(ledger: &Ledger) -> Slice {
    ledger.slice("two").unwrap()
}

/// A checkpoint of the ledger, signed by `signers`, with the path to the assignment of `two`.
fn proof(ledger: &Ledger, signers: &[u8]) -> Proof {
    let state = Arc::new(ledger.state.clone());
    let tree = Assignments::default().of(&state);
    let checkpoint = Checkpoint::of(&state, &tree).unwrap();
    let message = checkpoint.message();
    let mut signed = checkpoint.sign(&key(signers[0]));
    for signer in &signers[1..] {
        let key = key(*signer);
        signed.add(key.public(), key.sign(&message));
    }
    let path = tree.path(&member("two")).unwrap();
    Proof {
        ancestry: crate::checkpoint::Ancestry::default(),
        signed,
        path,
    }
}

/// The result when member `two` compares these slices with the checkpoint in `proof`.
fn found(proof: &Proof, slices: &[&Slice]) -> Told {
    let slices: Vec<_> = slices.iter().map(|it| Arc::new((*it).clone())).collect();
    told(
        &proof.signed.checkpoint,
        &proof.path,
        &member("two"),
        &slices,
    )
}

/// Three members that vote, and [`WEB`] in two of them.
fn three() -> Ledger {
    let mut ledger = Ledger::of(3);
    let nodes = [2, 3].map(|number| {
        let volunteer = Command::Volunteer {
            address: format!("{number}:7443"),
            level: Level::FIRST,
        };
        NodeId(accepted(ledger.ask(number, &volunteer)))
    });
    ledger.elect(&[FOUNDER_NODE, nodes[0], nodes[1]]);
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["one", "two"]);
    ledger
}

#[test]
fn what_an_honest_leader_tells_is_what_was_decided() {
    let mut ledger = three();
    let before = slice(&ledger);
    let proof = proof(&ledger, &[1, 2]);
    assert_eq!(found(&proof, &[&before]), Told::AsDecided);
    ledger.take_away(&["two"]);
    let after = slice(&ledger);
    assert_eq!(found(&proof, &[&before, &after]), Told::AsDecided);
    // The slice from before the checkpoint was of another stream, and since then something was
    // decided.
    assert_eq!(found(&proof, &[&after]), Told::Unknown);
    assert_eq!(found(&proof, &[]), Told::Unknown);
}

#[test]
fn whatever_a_leader_makes_up_or_keeps_back_is_found() {
    let mut ledger = three();
    let early = slice(&ledger);
    ledger.take_away(&["two"]);
    let decided = slice(&ledger);
    let proof = proof(&ledger, &[1, 2]);
    let height = |slice: &Slice| Slice {
        federation: decided.federation.clone(),
        ..slice.clone()
    };
    let mut changed = decided.clone();
    Arc::make_mut(&mut changed.members[&member("three")]).key = key(7).public();
    let mut added = height(&early);
    added.removals = decided.removals.clone();
    let mut unremoved = decided.clone();
    unremoved.removals.clear();
    let lies = [
        (changed, Told::OtherMembers),
        (height(&early), Told::OtherAssignment),
        (added, Told::OtherAssignment),
        (unremoved, Told::OtherAssignment),
    ];
    for (lie, expected) in lies {
        assert_eq!(found(&proof, &[&early, &lie]), expected);
        assert_eq!(found(&proof, &[&lie]), expected);
    }
    assert_eq!(found(&proof, &[&early, &decided]), Told::AsDecided);
}

#[test]
fn only_a_majority_of_the_voters_is_believed() {
    let ledger = three();
    let refused = |signers: &[u8]| proof(&ledger, signers).signed.check(None).unwrap_err();
    assert_eq!(
        refused(&[1]).to_string(),
        "1 of 3 voters signed the ledger up to entry 11, which is no majority"
    );
    // The fourth does not vote.
    assert_eq!(refused(&[1, 4]), refused(&[1]));
    let mut signed = proof(&ledger, &[1, 3]).signed;
    assert_eq!(signed.check(None), Ok(()));
    signed.checkpoint.time_ms += 1;
    assert_eq!(signed.signers(), BTreeSet::new());
}

#[test]
fn who_signs_two_histories_is_named() {
    let (ledger, mut other) = (three(), three());
    other.state.head.0[0] ^= 1;
    let kept = proof(&ledger, &[1, 2]).signed;
    let offered = proof(&other, &[2, 3]).signed;
    let CheckpointError::Rewritten { both, .. } = offered.check(Some(&kept)).unwrap_err() else {
        panic!("it is a majority")
    };
    assert_eq!(both, [key(2).public()].into());
    assert_eq!(kept.check(Some(&kept)), Ok(()));
}

#[test]
fn voters_that_a_member_knows_connect_one_checkpoint_to_the_next() {
    let mut ledger = three();
    let kept = proof(&ledger, &[1, 2]).signed;
    ledger.elect(&[FOUNDER_NODE]);
    let next = proof(&ledger, &[1]).signed;
    assert_eq!(next.check(Some(&kept)), Ok(()));
    assert!(!next.follows(&kept), "one of three is no majority");
    assert!(kept.follows(&next));
}

#[test]
fn the_bytes_that_voters_sign_do_not_change() {
    let SignedCheckpoint { checkpoint, .. } = proof(&three(), &[1]).signed;
    insta::assert_snapshot!(hex::encode(checkpoint.message()));
}
