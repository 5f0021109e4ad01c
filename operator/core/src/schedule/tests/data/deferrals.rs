//! A lost host keeps its placement while its followers hear its fences.

use std::collections::BTreeSet;

use super::{tenures::host, *};
use crate::{cause::Cause, lease::deferrals_due, rollout::Steering, tenure::Lapse};

impl Federation {
    /// Both followers report a copy that is `lag` seconds old, and the `hearing` followers also
    /// report the host's fences.
    fn hear_fences(&mut self, hearing: &[&str], lag: u64) {
        for name in ["acme-2", "acme-3"] {
            self.copy(name, lag);
            let member: MemberName = name.parse().unwrap();
            let mut report = self.reports.get(&key(), &member).unwrap().as_ref().clone();
            report
                .causes
                .extend(hearing.contains(&name).then_some(Cause::HearsFences));
            self.reports.insert(key(), member, report.into());
        }
    }

    /// Applies the leader's next decision about the host, and returns it.
    fn judge_fences(&mut self) -> Option<Lapse> {
        let due = deferrals_due(&self.state, &self.reports, [host()].iter());
        self.index += 1;
        self.state.lapse(self.index, &due);
        due.first().map(|(_, _, step)| *step)
    }

    /// Returns a federation whose host runs on promises, and the epoch of the host's loss.
    fn without_operators() -> (Self, Epoch) {
        let mut federation = Self::with_followers();
        federation.hear_fences(&["acme-2", "acme-3"], 1);
        assert_eq!(federation.judge_fences(), Some(Lapse::Deferred));
        let lost = federation.lose_host();
        federation.hear_fences(&["acme-2", "acme-3"], 1);
        assert_eq!(federation.judge_fences(), None);
        (federation, lost)
    }
}

#[test]
fn a_host_stays_until_a_follower_no_longer_hears_its_fences() {
    let (mut federation, _) = Federation::without_operators();
    assert_eq!(federation.planned_host(), "acme-1");
    assert!(federation.state.is_patient(&key(), &host()));
    let why = federation.unplaced().unwrap();
    assert!(why.starts_with("no operator of acme-1 answers"), "{why}");

    federation.hear_fences(&["acme-3"], 1);
    assert_eq!(federation.judge_fences(), Some(Lapse::Resumed));
    assert_eq!(federation.planned_host(), "acme-2");
}

#[test]
fn the_loss_of_a_failover_counts_until_the_end_of_the_promises() {
    let (mut federation, _) = Federation::without_operators();
    // The copies are as old as the loss of the lease, and `maxLoss` is 30 s.
    federation.state.time_ms += 300_000;
    federation.hear_fences(&[], 1);
    assert_eq!(federation.judge_fences(), Some(Lapse::Resumed));
    assert_eq!(federation.planned_host(), "acme-1");
    let why = federation.unplaced().unwrap();
    assert!(why.contains("maxLoss"), "{why}");
}

#[test]
fn a_person_overrules_the_followers() {
    let (mut federation, lost) = Federation::without_operators();
    assert!(federation.request(Steering::DeclareOff { lost }));
    assert_eq!(federation.planned_host(), "acme-2");
}

#[test]
fn a_deferral_ends_with_the_lease_that_it_names() {
    let (mut federation, lost) = Federation::without_operators();
    federation.in_ledger(|state| state.suppose_back(&host()));
    federation.lose_host();
    let late = BTreeSet::from([(key(), lost, Lapse::Deferred)]);
    federation.state.lapse(federation.index, &late);
    assert_eq!(federation.planned_host(), "acme-2");
}

#[test]
fn a_federation_of_an_earlier_level_defers_nothing() {
    let mut federation = Federation::with_followers();
    federation.state.level = Level::WHOLE_RELEASES;
    federation.hear_fences(&["acme-2", "acme-3"], 1);
    assert_eq!(federation.judge_fences(), None);
}
