//! What simulated federations go through, and that a broken promise would be noticed.
//!
//! Each test runs the binary, because a panic in an operator ends its process; the binary tells the seed first.

use std::{
    process::{Command, Output},
    thread,
};

use hanse_core::mutation::Mutation;

fn simulate(arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hanse-sim"));
    let Output { status, stdout, .. } = command
        .args(arguments)
        .output()
        .expect("the binary was built");
    (
        status.success(),
        String::from_utf8_lossy(&stdout).into_owned(),
    )
}

#[test]
fn no_promise_is_broken_whatever_fails() {
    let (passed, said) = simulate(&["--seeds", "0..16"]);
    assert!(passed, "{said}");
}

/// More: `cargo run --release -p hanse-sim -- --seeds 0..10000`.
#[test]
#[ignore = "`.ci/run nightly` runs it"]
fn no_promise_is_broken_in_hundreds_of_seeds() {
    let (passed, said) = simulate(&["--seeds", "16..400"]);
    assert!(passed, "{said}");
}

#[test]
fn a_seed_repeats_itself() {
    // Each takes longer while the others run.
    let seeds = ["7..9", "7..9", "8..10"];
    let [first, again, others] = thread::scope(|scope| {
        let all = seeds.map(|seeds| scope.spawn(move || simulate(&["--seeds", seeds])));
        all.map(|it| it.join().expect("it was run"))
    });
    assert!(first.0, "{}", first.1);
    assert_eq!(first, again);
    assert_ne!(first, others);
}

/// The seed with which it was found last. To begin there saves minutes; after a change of the code it may be a later one.
const fn first_seen(mutation: Mutation) -> u64 {
    match mutation {
        Mutation::HearQuorum => 30,
        Mutation::CheckGeneration => 80,
        Mutation::EndLease | Mutation::StopSingles => 5,
        Mutation::Sync | Mutation::StoreVote | Mutation::FreshSeat => 1,
        _ => 0,
    }
}

#[test]
#[ignore = "`.ci/run nightly` runs it"]
fn a_fault_in_the_code_is_found_within_a_thousand_seeds() {
    for mutation in Mutation::ALL {
        let first = first_seen(mutation);
        let (seeds, mutation) = (format!("{first}..1000"), format!("{mutation:?}"));
        let arguments = ["--seeds", &seeds, "--first", "--mutation", &mutation];
        let (passed, said) = simulate(&arguments);
        assert!(!passed, "no simulation fails without {mutation}");
        eprintln!("{mutation}: {said}");
    }
}

#[test]
fn data_has_one_primary_in_each_epoch_and_loses_only_reported_writes() {
    let (passed, said) = simulate(&["--data", "--seeds", "0..2"]);
    assert!(passed && said.contains(" promotions; "), "{said}");
}

#[test]
#[ignore = "`.ci/run nightly` runs it"]
fn data_is_kept_in_a_hundred_seeds() {
    let (passed, said) = simulate(&["--data", "--seeds", "2..100"]);
    assert!(passed, "{said}");
}

#[test]
fn a_hostile_owner_reads_and_deletes_nothing_and_is_expelled() {
    let (passed, said) = simulate(&["--hostile", "--seeds", "0..10"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run nightly` runs it"]
fn a_hostile_owner_fails_in_five_hundred_seeds() {
    let (passed, said) = simulate(&["--hostile", "--seeds", "0..500"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run nightly` runs it"]
fn without_a_guard_a_hostile_owner_succeeds_within_five_hundred_seeds() {
    for mutation in Mutation::OF_TRUST.map(|it| format!("{it:?}")) {
        let (passed, said) = simulate(&[
            "--hostile",
            "--seeds",
            "0..500",
            "--first",
            "--mutation",
            &mutation,
        ]);
        assert!(!passed, "no simulation fails without {mutation}");
        eprintln!("{mutation}: {said}");
    }
}
