//! Simulated federations keep their promises under faults, and a broken promise is noticed.
//!
//! Each test runs the binary, because a panic in an operator ends its process; the binary tells the
//! seed first.

use std::{
    ops::Range,
    process::{Command, Output},
    thread,
};

use hanse_core::mutation::Mutation;

fn simulate(arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_hanse-sim"));
    let Output { status, stdout, .. } = command
        .args(arguments)
        .env("RUST_LOG", "info,hanse=debug")
        .output()
        .expect("the binary was built");
    (
        status.success(),
        String::from_utf8_lossy(&stdout).into_owned(),
    )
}

#[test]
fn no_promise_is_broken_whatever_fails() {
    let (passed, said) = simulate(&["--seeds", "0..2"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn no_promise_is_broken_in_fourteen_more_seeds() {
    let (passed, said) = simulate(&["--seeds", "2..16"]);
    assert!(passed, "{said}");
}

/// Each range of seeds is a nightly job of less than 20 minutes. More:
/// `cargo run --release -p hanse-sim -- --seeds 0..10000`.
#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn no_promise_is_broken_in_seeds_16_to_199() {
    let (passed, said) = simulate(&["--seeds", "16..200"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn no_promise_is_broken_in_seeds_200_to_399() {
    let (passed, said) = simulate(&["--seeds", "200..400"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_seed_repeats_itself_in_every_mode_whatever_is_logged() {
    for mode in [
        "--jobs=1",
        "--data",
        "--quorum",
        "--patience",
        "--fences",
        "--hostile",
        "--rollout",
        "--gray",
        "--clock",
    ] {
        let (quiet, logged) = thread::scope(|scope| {
            let quiet = scope.spawn(|| simulate(&[mode, "--seeds", "20..21"]));
            let logged = simulate(&[mode, "--seed", "20", "--trace"]);
            (quiet.join().expect("it was run"), logged)
        });
        assert!(quiet.0 && quiet.1.contains("; trace "), "{}", quiet.1);
        assert_eq!(quiet, logged, "{mode}");
    }
}

/// The seed with which it was found last. To begin there saves minutes; after a change of the code
/// it may be a later one.
const fn first_seen(mutation: Mutation) -> u64 {
    match mutation {
        Mutation::HearQuorum => 58,
        Mutation::CheckGeneration => 115,
        Mutation::Sync => 8,
        Mutation::EndLease | Mutation::StopSingles => 5,
        Mutation::StoreVote | Mutation::FreshSeat => 1,
        _ => 0,
    }
}

/// The simulator's words for the violations that `docs/development/robustness.md` names for a
/// guard.
const fn violations(guard: Mutation) -> &'static [&'static str] {
    match guard {
        // A panic of the engine names its file. A replica that is not open, or that gets no log,
        // stays behind the others.
        Mutation::Sync => &[
            "have another history",
            "/openraft",
            "the replica of ",
            "has no slice",
            "the slice of ",
        ],
        Mutation::FreshSeat => &["have another history", "/openraft", "the replica of "],
        Mutation::StoreVote => &[" was in term "],
        Mutation::CheckSequence => &["are free again"],
        Mutation::CheckGeneration => &["outside its domicile", "is placed and not wanted"],
        // The oracle sees the two copies in the clusters, or earlier in the ledger.
        Mutation::HearQuorum
        | Mutation::EndLease
        | Mutation::WaitForFence
        | Mutation::WaitForStop
        | Mutation::StopSingles
        | Mutation::KeepPromise
        | Mutation::SeeRemoval => &[" and on ", "while it may run on"],
        Mutation::RequireRemoval => &["and not to be removed there"],
        Mutation::AwaitTurn => &["act at once"],
        Mutation::CheckLeader => &["leads without an election", "has used up the terms"],
        Mutation::CheckSnapshot => &["has installed a forged snapshot"],
        Mutation::CheckStatement => &["runs a forged workload", "was deleted without its owner"],
        Mutation::CheckVoters => &["believes that the liar is the only voter"],
        Mutation::CheckLease => &["holds a lease that no leader granted"],
        Mutation::CheckStray => &["can block the failover", "is certified as a host"],
        Mutation::CheckVersion => &["an older version"],
        Mutation::CheckRetired => &["runs a forged workload"],
        Mutation::CheckRevision => &["without an assignment"],
        Mutation::CheckSeal => &["lacks the acknowledged write"],
        Mutation::ReplaceSlowLeader => &["is healthy and has lost its lease"],
        Mutation::ExcuseRelayed => &["is healthy and is suspected"],
    }
}

/// The seed and the report of each failure. A report begins with `seed N`, and the report of a
/// panic has several lines.
fn failures(said: &str) -> Vec<(u64, String)> {
    let mut failures: Vec<(u64, String)> = Vec::new();
    for line in said.lines() {
        let seed = line
            .strip_prefix("seed ")
            .and_then(|rest| rest.split([',', ':']).next()?.parse().ok());
        if let Some(seed) = seed {
            failures.push((seed, line.to_owned()));
        } else if let Some((_, report)) = failures.last_mut() {
            report.push('\n');
            report.push_str(line);
        }
    }
    failures
}

/// A missing guard can break another promise first, so the search goes on after such a seed. It
/// ends after ten of them, because the table in `docs/development/robustness.md` then names a rare
/// violation instead of the usual violation.
const OTHER_FAILURES: usize = 10;

/// Asserts that a seed shows the violation of `guard` while the guard is off, and that this seed
/// passes while the guard is on.
fn assert_is_needed(guard: Mutation, flags: &[&str], mut seeds: Range<u64>) {
    let name = format!("{guard:?}");
    let wanted = violations(guard);
    let mut others = Vec::new();
    loop {
        let range = format!("{seeds:?}");
        let search = ["--seeds", &range, "--first", "--mutation", &name];
        let (passed, said) = simulate(&[flags, &search[..]].concat());
        let failures = failures(&said);
        assert!(
            !passed && !failures.is_empty() && others.len() < OTHER_FAILURES,
            "no seed shows one of {wanted:?} without {name}: {said}; earlier failures: {others:#?}"
        );
        for (seed, report) in failures {
            if wanted.iter().any(|&words| report.contains(words)) {
                eprintln!("{name}: {report}");
                let number = seed.to_string();
                let (passed, said) = simulate(&[flags, &["--seed", number.as_str()][..]].concat());
                assert!(passed, "the seed also fails with {name}: {said}");
                return;
            }
            seeds.start = seeds.start.max(seed + 1);
            others.push(report);
        }
    }
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn a_fault_in_the_code_is_found_within_a_thousand_seeds() {
    for guard in Mutation::ALL {
        assert_is_needed(guard, &[], first_seen(guard)..1000);
    }
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn data_has_one_primary_in_each_epoch_and_loses_only_reported_writes() {
    let (passed, said) = simulate(&["--data", "--seeds", "0..2"]);
    assert!(passed && said.contains(" promotions; "), "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn data_is_kept_in_seeds_2_to_169() {
    let (passed, said) = simulate(&["--data", "--seeds", "2..170"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn data_is_kept_in_seeds_170_to_339() {
    let (passed, said) = simulate(&["--data", "--seeds", "170..340"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn data_is_kept_in_seeds_340_to_499() {
    let (passed, said) = simulate(&["--data", "--seeds", "340..500"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn each_acknowledged_commit_is_in_every_later_primary() {
    let (passed, said) = simulate(&["--quorum", "--seeds", "0..2"]);
    assert!(passed && said.contains(" promotions; "), "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn commits_are_kept_in_fifty_seeds_and_only_with_the_seal() {
    let (passed, said) = simulate(&["--quorum", "--seeds", "2..50"]);
    assert!(passed, "{said}");
    for guard in Mutation::OF_QUORUMS {
        assert_is_needed(guard, &["--quorum"], 0..50);
    }
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_primary_outlasts_its_lease_and_has_no_second_copy() {
    let (passed, said) = simulate(&["--patience", "--seeds", "0..4"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn three_hundred_seeds_have_two_writers_only_if_a_follower_forgets_its_promise() {
    let (passed, said) = simulate(&["--patience", "--seeds", "4..300"]);
    assert!(passed, "{said}");
    for guard in Mutation::OF_TENURES {
        assert_is_needed(guard, &["--patience"], 0..50);
    }
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_fenced_primary_outlasts_its_operators_and_has_no_second_copy() {
    let (passed, said) = simulate(&["--fences", "--seeds", "0..4"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn two_hundred_seeds_of_fences_have_two_writers_only_without_a_rule_of_the_promises() {
    let (passed, said) = simulate(&["--fences", "--seeds", "4..204"]);
    assert!(passed, "{said}");
    assert_is_needed(Mutation::KeepPromise, &["--fences"], 0..100);
    for flaw in [
        "promise-after-start",
        "old-promise",
        "start-in-follower",
        "start-before-release",
    ] {
        let (passed, said) = simulate(&["--fences", "--seeds", "0..16", "--flaw", flaw]);
        assert!(!passed && said.contains(" and on "), "{flaw}: {said}");
    }
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_hostile_owner_reads_and_deletes_nothing_and_is_expelled() {
    let (passed, said) = simulate(&["--hostile", "--seeds", "0..10"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn a_hostile_owner_fails_in_five_hundred_seeds() {
    let (passed, said) = simulate(&["--hostile", "--seeds", "0..500"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn without_a_guard_a_hostile_owner_succeeds_within_five_hundred_seeds() {
    for guard in Mutation::OF_TRUST.into_iter().chain(Mutation::OF_HOSTING) {
        assert_is_needed(guard, &["--hostile"], 0..500);
    }
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_lying_leader_switches_no_host_to_another_revision() {
    let (passed, said) = simulate(&["--rollout", "--seeds", "0..4"]);
    assert!(passed && said.contains(" lies; "), "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn a_rollout_withstands_a_lying_leader_in_a_hundred_seeds() {
    let (passed, said) = simulate(&["--rollout", "--seeds", "4..100"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn without_a_guard_a_leader_switches_a_revision_within_twenty_seeds() {
    for guard in Mutation::OF_ROLLOUTS {
        assert_is_needed(guard, &["--rollout"], 0..20);
    }
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_leader_with_a_wrong_clock_lets_no_attestation_expire() {
    let (passed, said) = simulate(&["--clock", "--seeds", "0..2"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run seeds` runs it"]
fn a_slow_or_dead_member_costs_no_other_member_its_lease() {
    let (passed, said) = simulate(&["--gray", "--seeds", "0..8"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn gray_failures_harm_no_other_member_in_three_hundred_seeds() {
    let (passed, said) = simulate(&["--gray", "--seeds", "8..300"]);
    assert!(passed, "{said}");
}

#[test]
#[ignore = "`.ci/run simulations` runs it"]
fn without_a_guard_a_gray_failure_spreads_within_three_hundred_seeds() {
    for guard in Mutation::OF_SLOWNESS {
        assert_is_needed(guard, &["--gray"], 0..300);
    }
}
