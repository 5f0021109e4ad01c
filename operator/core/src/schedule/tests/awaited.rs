//! Parts that wait for lost members, in seconds of the leader's clock.

use super::*;

/// Three members with two replicas each, of a workload that waits for so many seconds; 0 is for
/// ever.
fn waiting(seconds: u32) -> Federation {
    let members = ["acme-1", "beta-1", "gamma-1"];
    let mut federation = Federation::of(&members).with(Mode::Divided, Some(6));
    let workload = federation.state.workloads.get_mut(&WEB.parse().unwrap());
    let workload = workload.unwrap();
    let mut spec = (*workload.spec).clone();
    spec.failover.after_seconds = Some(seconds);
    workload.spec = spec.into();
    federation.at(0);
    assert_eq!(federation.at(1), "");
    federation
}

#[test]
fn a_part_moves_when_its_member_was_lost_for_as_long_as_the_workload_waits() {
    let mut federation = waiting(30);
    federation.silent = ["beta-1".parse().unwrap()].into();
    assert_eq!(federation.at(5), "");
    federation.silent.clear();
    federation.lose("beta-1");
    assert_eq!(federation.at(10), "");
    assert_eq!(federation.at(39), "");
    let why = "beta-1 was lost";
    let moved = format!("beta-1 - ({why}); acme-1 3 ({why}); gamma-1 3 ({why})");
    assert_eq!(federation.at(40), moved);
    assert_eq!(federation.at(41), "");
}

#[test]
fn a_member_that_is_back_in_time_keeps_its_part_and_is_waited_for_anew() {
    let mut federation = waiting(30);
    let held = Lease::Held { epoch: Epoch(99) };
    federation.lose("beta-1");
    assert_eq!(federation.at(10), "");
    federation.change("beta-1", |row| row.lease = held);
    assert_eq!(federation.at(35), "");
    federation.lose("beta-1");
    assert_eq!([federation.at(50), federation.at(79)], ["", ""]);
    assert_ne!(federation.at(80), "");
}

#[test]
fn what_waits_for_ever_stays_and_what_is_added_goes_elsewhere() {
    let mut federation = waiting(0);
    federation.lose("beta-1");
    assert_eq!([federation.at(10), federation.at(1_000_000)], ["", ""]);
    let workload = federation.state.workloads.get_mut(&WEB.parse().unwrap());
    let workload = workload.unwrap();
    let mut spec = (*workload.spec).clone();
    spec.placement.replicas = Some(10);
    workload.spec = spec.into();
    federation.at(1_000_001);
    let shares = [("acme-1", 4), ("beta-1", 2), ("gamma-1", 4)];
    let shares = shares.map(|(name, replicas)| (name.to_owned(), replicas));
    assert_eq!(federation.shares(), shares.into());
}

#[test]
fn a_revoked_member_is_not_waited_for() {
    let mut federation = waiting(0);
    federation.change("beta-1", |row| {
        row.lease = Lease::Revoked {
            epoch: Epoch(99),
            fenced: true,
        };
    });
    assert_ne!(federation.at(10), "");
    assert!(!federation.shares().contains_key("beta-1"));
}
