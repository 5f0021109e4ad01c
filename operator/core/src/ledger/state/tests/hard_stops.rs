//! A `Single` with a hard stop starts elsewhere before its host is fenced, and no other `Single`
//! does.

use super::*;
use crate::workload::FencedBy;

fn hard() -> WorkloadSpec {
    let mut spec = spec(Mode::Single, 1);
    (spec.failover.fencing, spec.failover.hard_stop) = (FencedBy::Sidecar, true);
    spec
}

impl Ledger {
    fn fence_hard_stops(&mut self, host: &str) {
        let leases = self.leases(&[host]);
        accepted(self.ask(1, &Command::FenceHardStops { leases }));
    }

    fn may_start_in_one(&self) -> bool {
        self.state
            .may_run_elsewhere(&workload(WEB), &member("one"))
            .is_none()
    }

    /// Loses `host`, and returns whether the successor may start once the hard stops there are
    /// certain.
    fn fails_over_early(&mut self, host: &str) -> bool {
        self.expire(&[host]);
        self.take_away(&[host]);
        assert!(!self.may_start_in_one());
        self.fence_hard_stops(host);
        self.may_start_in_one()
    }
}

#[test]
fn only_a_workload_whose_every_version_stops_hard_starts_early() {
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": {"terminationGracePeriodSeconds": 0}});
    let rules = PlacementRules::new(Mode::Single);
    let no_grace = WorkloadSpec::new(vec![pod], rules, &"shop".parse().unwrap()).unwrap();
    for (first, second, is_early) in [
        (hard(), hard(), true),
        (spec(Mode::Single, 1), hard(), false),
        (no_grace.clone(), hard(), false),
        (hard(), no_grace, false),
    ] {
        let mut ledger = Ledger::of_the_newest_level();
        ledger.put(first);
        ledger.place(&["two"]);
        ledger.put(second);
        assert_eq!(ledger.fails_over_early("two"), is_early);
    }
}

#[test]
fn a_hard_stop_that_was_added_counts_after_a_confirmed_move() {
    let mut ledger = Ledger::of_the_newest_level();
    ledger.put(spec(Mode::Single, 1));
    ledger.place(&["two"]);
    ledger.put(hard());
    let removal = ledger.take_away(&["two"]);
    accepted(ledger.ask(2, &confirm(removal)));
    ledger.place(&["three"]);
    assert!(ledger.fails_over_early("three"));
}

#[test]
fn a_hard_stop_is_certain_for_one_lost_lease_only() {
    let mut ledger = Ledger::of_the_newest_level();
    ledger.put(hard());
    ledger.place(&["two"]);
    ledger.fence_hard_stops("two");
    assert_eq!(ledger.member("two").hard_stopped, None);
    assert!(ledger.fails_over_early("two"));
    ledger.renew(&["two"]);
    assert!(!ledger.may_start_in_one());
    ledger.expire(&["two"]);
    assert!(!ledger.may_start_in_one());
}

/// A source in `four`, whose pod has `label`.
fn fenced_source(label: &str) -> WorkloadSpec {
    let template =
        json!({"metadata": {"labels": {"app": label}}, "spec": {"containers": [{"name": "web"}]}});
    let pods = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": template}});
    let mut spec = sources::sourced("four");
    spec.manifests.push(Manifest::try_from(pods).unwrap());
    (spec.failover.fencing, spec.failover.hard_stop) = (FencedBy::Sidecar, true);
    spec.choose_edition(None, Level::NEWEST);
    spec
}

impl Ledger {
    /// Loses `host`, and returns whether its pods count as stopped once the hard stops there are
    /// certain.
    fn has_stopped_early(&mut self, host: &str) -> bool {
        self.expire(&[host]);
        self.fence_hard_stops(host);
        self.state.has_stopped(&workload(WEB), &member(host))
    }

    fn confirm_fences(&mut self, sender: u8, generation: Generation) {
        let workload = workload(WEB);
        accepted(self.ask(
            sender,
            &Command::ConfirmFences {
                workload,
                generation,
            },
        ));
    }
}

#[test]
fn a_source_stops_hard_only_after_its_own_member_has_confirmed_the_fences() {
    for (sender, is_early) in [(None, false), (Some(1), false), (Some(4), true)] {
        let mut ledger = sources::upgraded_to(Level::NEWEST);
        ledger.put(fenced_source("web"));
        ledger.place(&["four"]);
        if let Some(sender) = sender {
            ledger.confirm_fences(sender, ledger.generation(WEB));
        }
        assert_eq!(ledger.has_stopped_early("four"), is_early, "{sender:?}");
    }
}

#[test]
fn a_version_with_other_pods_needs_a_confirmation_of_its_own() {
    let mut ledger = sources::upgraded_to(Level::NEWEST);
    ledger.put(fenced_source("web"));
    ledger.place(&["four"]);
    let first = ledger.generation(WEB);
    ledger.confirm_fences(4, first);
    ledger.put(fenced_source("other"));
    ledger.confirm_fences(4, first);
    assert!(!ledger.has_stopped_early("four"));
}
