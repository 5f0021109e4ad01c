//! No member replaces a host that may still count on its terms.

use std::time::Duration;

use super::*;
use crate::{lease::Lessor, rollout::Steering, tenure::Lapse};

pub(super) fn host() -> MemberName {
    "acme-1".parse().unwrap()
}

impl Federation {
    fn set_patience(&mut self, after_seconds: Option<u32>) {
        let mut spec = spec();
        spec.failover.after_seconds = after_seconds;
        self.in_ledger(|state| state.suppose_put(host(), &key(), &spec).unwrap());
    }

    pub(super) fn request(&mut self, request: Steering) -> bool {
        self.index += 1;
        self.state.steer(self.index, &key(), request).is_ok()
    }

    /// The host has been lost for long enough to stop a workload without patience. Returns the
    /// epoch of the loss.
    pub(super) fn lose_host(&mut self) -> Epoch {
        self.copy("acme-2", 1);
        self.in_ledger(|state| state.suppose_expired(&host()));
        let epoch = Epoch(self.index);
        self.change("acme-1", |row| {
            row.lease = Lease::Lost {
                epoch,
                fenced: true,
            }
        });
        epoch
    }

    /// The host after the two plans of a failover.
    pub(super) fn planned_host(&mut self) -> String {
        self.step();
        self.step();
        self.state
            .placements
            .of(&key())
            .map(|(name, _)| name.as_str())
            .collect()
    }

    fn assert_waits_for_a_person(&mut self, lost: Epoch, cause: &str) {
        assert_eq!(self.planned_host(), "acme-1");
        let why = self.unplaced().unwrap();
        assert!(
            why.contains(cause) && why.contains("`kubectl hanse promote shop/web`"),
            "{why}"
        );
        assert!(!self.request(Steering::DeclareOff {
            lost: Epoch(lost.0 - 1)
        }));
        assert!(self.request(Steering::DeclareOff { lost }));
        assert_eq!(self.planned_host(), "acme-2");
    }
}

#[test]
fn a_pin_and_never_wait_for_a_person() {
    let mut pinned = Federation::with_followers();
    assert!(pinned.request(Steering::Pin));
    let lost = pinned.lose_host();
    pinned.assert_waits_for_a_person(lost, "it is pinned");

    let mut manual = Federation::with_followers();
    manual.set_patience(Some(0));
    let lost = manual.lose_host();
    manual.assert_waits_for_a_person(lost, "is Never");
}

#[test]
fn a_shorter_patience_holds_once_the_host_has_confirmed_it() {
    let unpinned = || {
        let mut federation = Federation::with_followers();
        assert!(federation.request(Steering::Pin) && federation.request(Steering::Unpin));
        federation
    };
    let mut late = unpinned();
    let lost = late.lose_host();
    late.confirm_terms();
    late.assert_waits_for_a_person(lost, "has not confirmed the shorter patience");

    let mut confirmed = unpinned();
    confirmed.confirm_terms();
    confirmed.lose_host();
    assert_eq!(confirmed.planned_host(), "acme-2");
}

#[test]
fn a_follower_of_which_the_host_may_not_know_does_not_start() {
    let mut federation = Federation::with_unconfirmed_followers();
    let lost = federation.lose_host();
    federation.assert_waits_for_a_person(lost, "has not confirmed its new follower");
}

#[test]
fn an_unfenced_primary_stays_while_a_follower_reaches_it() {
    let mut federation = Federation::with_followers();
    let (lost, follower) = (federation.lose_host(), "acme-2".parse().unwrap());
    let mut report = federation
        .reports
        .get(&key(), &follower)
        .unwrap()
        .as_ref()
        .clone();
    report.copy.as_mut().unwrap().reaches_primary = true;
    federation.reports.insert(key(), follower, report.into());
    federation.assert_waits_for_a_person(lost, "acme-2 still reaches its volumes");
}

#[test]
fn a_source_counts_as_unfenced_until_it_has_confirmed_its_fences() {
    let federation = Federation::with_followers();
    let mut row = federation.state.workloads.get(&key()).unwrap().clone();
    let mut spec = row.spec.as_ref().clone();
    spec.source = serde_json::from_value(serde_json::json!({"member": host()})).unwrap();
    (spec.failover.fencing, spec.failover.hard_stop) = (crate::workload::FencedBy::Sidecar, true);
    (row.spec, row.longest_grace) = (spec.into(), 30);
    assert!(!row.is_fenced_in(&host()) && row.is_fenced_in(&"acme-2".parse().unwrap()));
    row.longest_grace = 0;
    assert!(row.is_fenced_in(&host()));
}

#[test]
fn the_successor_waits_for_the_patience_and_then_for_the_stop() {
    let mut federation = Federation::with_followers();
    federation.set_patience(Some(9));
    federation.lose_host();
    // An edit does not reach a lost host.
    federation.set_patience(None);
    let mut lessor = Lessor::default();
    lessor.lead(Duration::ZERO, &federation.state, None);
    // On clocks that are 10 % off, 9 s take 11 s. The lease and the calls that stop the pods take
    // 7.3 s more.
    for (second, lapse, host) in [
        (10, None, "acme-1"),
        (11, Some(Lapse::Patience), "acme-1"),
        (18, None, "acme-1"),
        (19, Some(Lapse::Stop), "acme-2"),
    ] {
        let due = lessor.lapses_due(Duration::from_secs(second), &federation.state);
        assert_eq!(due.first().map(|(_, _, lapse)| *lapse), lapse, "{second}");
        federation.state.lapse(federation.index, &due);
        assert_eq!(federation.planned_host(), host, "{second}");
    }
    assert_eq!(
        federation.state.tenure(&key()).unwrap().predecessors,
        [host()].into()
    );
}

#[test]
fn a_host_that_returns_before_its_successor_can_start_keeps_its_placement() {
    let mut federation = Federation::with_followers();
    federation.copy("acme-2", 1);
    federation.in_ledger(|state| state.suppose_expired(&host()));
    assert_eq!(federation.step(), "");
    federation.in_ledger(|state| state.suppose_back(&host()));
    assert_eq!(
        (federation.step(), federation.role("acme-1")),
        (String::new(), Some(Role::Primary))
    );
}
