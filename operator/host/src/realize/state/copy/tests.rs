use hanse_core::id::WorkloadKey;

use super::*;
use crate::realize::state::Workloads;

fn target(driver: DataDriver, role: Role) -> CopyTarget {
    CopyTarget {
        epoch: Epoch(1),
        role,
        driver,
        probe: &driver.declaration().probe,
        namespace: String::new(),
        selectors: Vec::new(),
        rules: Box::new(DataRules {
            max_loss: Some("30s".to_owned()),
            ..DataRules::default()
        }),
        reached_for: REACHED_FOR,
        quorum: None,
        completed: 0,
        is_host_frozen: false,
        has_barrier: false,
        cluster: None,
        delays_edit: false,
    }
}

fn follower(driver: DataDriver, handover: Option<Epoch>) -> CopyState {
    CopyState::new(target(driver, Role::Follower { handover }))
}

fn aged(seconds: u64) -> Sample {
    Sample {
        age: Some(Duration::from_secs(seconds)),
        ..Sample::default()
    }
}

/// The state after a poll `second`s after the role began.
fn poll(watched: &mut CopyState, second: u64, sample: Sample) -> CopyReport {
    watched.note(Polled {
        began: watched.since + Duration::from_secs(second),
        began_ms: 100_000 + second * 1_000,
        answer: Ok((vec![[10, 0, 0, 1].into()], sample)),
    });
    watched.copy.clone()
}

#[tokio::test]
async fn a_movers_copy_is_complete_only_for_the_handover_that_it_names() {
    let mut watched = follower(DataDriver::Volumes, Some(Epoch(9)));
    for (named, expected) in [(None, None), (Some(8), None), (Some(9), Some(Epoch(9)))] {
        let sample = Sample {
            handover: named.map(Epoch),
            ..aged(0)
        };
        assert_eq!(poll(&mut watched, 4, sample).complete_for, expected);
    }
}

#[tokio::test]
async fn a_slow_mover_is_busy_in_a_handover_until_it_fails_or_has_had_time_for_two_copies() {
    let mut watched = follower(DataDriver::Volumes, Some(Epoch(9)));
    let slow = poll(&mut watched, 12, aged(40));
    assert!(slow.is_busy && !slow.is_current);
    let failing = Sample {
        problem: Some("the primary is unreachable".to_owned()),
        ..aged(41)
    };
    assert!(!poll(&mut watched, 13, failing).is_busy);
    assert!(!poll(&mut watched, 63, aged(91)).is_busy);
    let mut outside_a_handover = follower(DataDriver::Volumes, None);
    assert!(!poll(&mut outside_a_handover, 12, aged(40)).is_busy);
}

#[tokio::test]
async fn a_copy_keeps_its_time_and_falls_behind_when_its_source_is_gone() {
    let mut watched = follower(DataDriver::CloudNativePG, None);
    assert!(poll(&mut watched, 2, aged(1)).is_current);
    // The last commit of a source whose clock was ahead seems recent by now.
    let by_the_sources_clock = Sample {
        is_disconnected: true,
        ..aged(0)
    };
    for sample in [Sample::default(), by_the_sources_clock] {
        let late = poll(&mut watched, 32, sample);
        assert_eq!((late.as_of_ms, late.is_current), (Some(101_000), false));
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_pod_gets_one_request_at_a_time_and_a_rest_after_it() {
    let mut watched = follower(DataDriver::CloudNativePG, None);
    watched.is_asked = true;
    tokio::time::advance(Duration::from_secs(15)).await;
    assert!(!watched.is_due());
    assert!(poll(&mut watched, 0, aged(1)).is_current);
    assert_eq!(watched.due, Instant::now() + MAX_REST);
}

#[tokio::test]
async fn a_promoted_database_is_unwritable_until_it_says_otherwise() {
    let workloads = Workloads::default();
    let key = "acme/shop/db".parse().unwrap();
    let answer = |is_writable| {
        let sample = Sample {
            is_writable: Some(is_writable),
            ..Sample::default()
        };
        workloads.update(&key, |state| {
            poll(state.copies.first_mut().unwrap(), 1, sample)
        });
    };
    let replica = target(DataDriver::CloudNativePG, Role::Follower { handover: None });
    workloads.learn_copy(&key, vec![replica.clone()]);
    answer(false);
    let promoted = CopyTarget {
        epoch: Epoch(2),
        role: Role::Primary,
        ..replica
    };
    workloads.learn_copy(&key, vec![promoted]);
    assert_eq!(
        workloads.why_unwritable(&key, Epoch(2)).as_deref(),
        Some("its database takes no writes yet")
    );
    answer(true);
    assert_eq!(workloads.why_unwritable(&key, Epoch(2)), None);
}

#[tokio::test]
async fn an_answer_without_gauges_leaves_the_position_of_a_promotion() {
    let mut watched = CopyState::new(target(DataDriver::CloudNativePG, Role::Primary));
    let promoted = |position| Sample {
        position,
        timeline: 2,
        ..Sample::default()
    };
    let samples = [promoted(900), Sample::default(), promoted(0)];
    let positions = samples.map(|sample| poll(&mut watched, 1, sample).position);
    assert_eq!(positions, [900, 900, 0]);
}

#[tokio::test]
async fn commits_still_wait_in_a_primary_that_has_no_connection_left_for_the_query() {
    let mut watched = CopyState::new(target(DataDriver::CloudNativePG, Role::Primary));
    let probe = watched.target.probe;
    let waiting = |flag| {
        probe.read(&format!(
            "cnpg_hanse_timeline 1\ncnpg_hanse_commits_wait {flag}\n"
        ))
    };
    assert!(poll(&mut watched, 2, waiting(1)).commits_wait);
    assert!(poll(&mut watched, 4, probe.read("cnpg_collector_up 0\n")).commits_wait);
    assert!(!poll(&mut watched, 6, waiting(0)).commits_wait);
}

#[tokio::test]
async fn a_primary_that_is_down_does_not_count_as_waiting_for_a_follower() {
    let mut watched = CopyState::new(target(DataDriver::CloudNativePG, Role::Primary));
    let probe = watched.target.probe;
    let waiting = probe.read("cnpg_hanse_timeline 1\ncnpg_hanse_commits_wait 1\n");
    watched.is_ready = false;
    assert!(poll(&mut watched, 2, waiting).commits_wait);
    assert!(!poll(&mut watched, 4, probe.read("cnpg_collector_up 0\n")).commits_wait);
}

#[tokio::test]
async fn a_busy_file_is_a_problem_only_once_the_last_whole_copy_is_too_old() {
    let mut watched = follower(DataDriver::Volumes, None);
    let problem = Some("the copy lacks the log".to_owned());
    let busy = |age| Sample {
        is_busy: true,
        problem: problem.clone(),
        ..aged(age)
    };
    assert_eq!(poll(&mut watched, 2, busy(29)).problem, None);
    assert_eq!(poll(&mut watched, 4, busy(31)).problem, problem);
}

#[tokio::test]
async fn a_database_with_volumes_is_as_old_as_its_older_part_and_needs_their_last_copy() {
    let (workloads, key) = (Workloads::default(), "acme/shop/web".parse().unwrap());
    let role = Role::Follower {
        handover: Some(Epoch(9)),
    };
    let drivers = [DataDriver::CloudNativePG, DataDriver::Volumes];
    workloads.learn_copy(&key, drivers.map(|driver| target(driver, role)).into());
    let note = |driver, second, sample| {
        workloads.with_part(&key, Epoch(1), driver, |part| poll(part, second, sample));
        let copy = workloads.copy_report(&key, Epoch(1)).unwrap();
        (
            copy.as_of_ms,
            copy.is_current,
            copy.position,
            copy.complete_for,
        )
    };
    let streaming = Sample {
        position: 70,
        ..aged(0)
    };
    assert_eq!(note(drivers[0], 20, streaming), (None, false, 70, None));
    assert_eq!(
        note(drivers[1], 20, aged(8)),
        (Some(112_000), true, 70, None)
    );
    let last = Sample {
        handover: Some(Epoch(9)),
        ..aged(0)
    };
    assert_eq!(
        note(drivers[1], 21, last),
        (Some(120_000), true, 70, Some(Epoch(9)))
    );
}

fn follower_in(namespace: &str, selectors: &[&str]) -> CopyTarget {
    CopyTarget {
        namespace: namespace.to_owned(),
        selectors: selectors.iter().map(|it| (*it).to_owned()).collect(),
        ..target(DataDriver::Volumes, Role::Follower { handover: None })
    }
}

/// Notes that the pods of `asked` have a new copy, and returns whether the report calls the
/// workload's copy current.
fn is_current_after_answer(workloads: &Workloads, key: &WorkloadKey, asked: &CopyTarget) -> bool {
    let polled = Polled {
        began: Instant::now(),
        began_ms: 100_000,
        answer: Ok((vec![[10, 0, 0, 1].into()], aged(0))),
    };
    workloads.note_poll(key, asked, polled);
    workloads.copy_report(key, Epoch(1)).unwrap().is_current
}

#[tokio::test]
async fn a_follower_that_changes_its_namespace_has_no_copy_until_its_new_mover_says_so() {
    let (workloads, key) = (Workloads::default(), "acme/shop/web".parse().unwrap());
    let (old, new) = (
        follower_in("acme--shop", &["a"]),
        follower_in("shop", &["a"]),
    );
    workloads.learn_copy(&key, vec![old.clone()]);
    workloads.forget_copy_outside(&key, "acme--shop");
    assert!(is_current_after_answer(&workloads, &key, &old));
    workloads.forget_copy_outside(&key, "shop");
    assert_eq!(workloads.copy_report(&key, Epoch(1)), None);
    workloads.learn_copy(&key, vec![new.clone()]);
    assert!(!is_current_after_answer(&workloads, &key, &old));
    assert!(is_current_after_answer(&workloads, &key, &new));
}

#[tokio::test]
async fn a_late_answer_of_the_former_movers_says_nothing_about_a_new_set_of_volumes() {
    let (workloads, key) = (Workloads::default(), "acme/shop/web".parse().unwrap());
    let (old, new) = (
        follower_in("shop", &["a"]),
        follower_in("shop", &["a", "b"]),
    );
    workloads.learn_copy(&key, vec![old.clone()]);
    assert!(is_current_after_answer(&workloads, &key, &old));
    workloads.learn_copy(&key, vec![new.clone()]);
    assert!(!is_current_after_answer(&workloads, &key, &old));
    assert!(is_current_after_answer(&workloads, &key, &new));
}
