//! The history that the ledger keeps of the placement decisions about a workload.

use super::*;

impl Ledger {
    /// The decisions about [`WEB`], such as `one 0>2 by one`.
    fn told(&self) -> String {
        let decisions = self.state.decisions(&workload(WEB)).iter();
        let total = |share: &Option<Share>| share.as_ref().map_or(0, Share::total);
        let words = decisions.map(|it| {
            let (from, to) = (total(&it.from), total(&it.to));
            format!("{} {from}>{to} by {}", it.member, it.leader)
        });
        words.collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn what_a_plan_changed_is_kept_from_its_level_on_until_the_workload_is_gone() {
    let mut ledger = Ledger::of(2);
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["one"]);
    assert_eq!(ledger.told(), "");
    ledger.state.level = Level::HISTORY;
    let before = ledger.state.clone();
    let placed = ledger.place(&["one", "two"]);
    let taken = ledger.take_away(&["one"]);
    // A row that changes nothing is no decision.
    ledger.place(&["two"]);
    assert_eq!(ledger.told(), "two 0>1 by one, one 1>0 by one");
    let decisions = ledger.state.decisions(&workload(WEB)).iter();
    let entries: Vec<_> = decisions
        .map(|it| (it.index, it.term, it.time_ms))
        .collect();
    assert_eq!(entries, [(placed, 1, NOW_MS), (taken, 1, NOW_MS)]);
    let first = ledger.state.decisions(&workload(WEB))[0].basis;
    let made_on = first.map(|it| (it.index, it.head));
    assert_eq!(made_on, Some((before.index, before.head)));

    accepted(ledger.ask(1, &remove(WEB)));
    assert_ne!(ledger.told(), "");
    for number in [1, 2] {
        let pending = ledger
            .state
            .removals
            .get(&workload(WEB), &member(MEMBERS[usize::from(number) - 1].0));
        if let Some(epoch) = pending.map(|it| it.epoch.0) {
            accepted(ledger.ask(number, &confirm(epoch)));
        }
    }
    assert!(ledger.state.workloads.is_empty() && ledger.state.history.is_empty());
}

#[test]
fn the_oldest_decisions_are_forgotten_first() {
    let mut ledger = Ledger::of(1);
    ledger.state.level = Level::HISTORY;
    ledger.put(spec(Mode::Divided, 1));
    for replicas in 1..=20 {
        let row = ledger.row("one", Some(replicas));
        ledger.assign(vec![row]);
    }
    let decisions = ledger.state.decisions(&workload(WEB));
    assert_eq!(decisions.len(), MAX_DECISIONS);
    let last = decisions.last().and_then(|it| it.to.clone());
    assert_eq!(last, Some(share(20)));
}
