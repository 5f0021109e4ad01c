//! Which members were lost last.

use super::*;

#[test]
fn a_loss_is_kept_with_what_ran_there_what_it_cost_and_when_it_ended() {
    let mut ledger = Ledger::of(3);
    ledger.state.level = Level::HISTORY;
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["two", "three"]);
    let index = ledger.expire(&["two"]);
    let cost = OutageCost {
        lost_ms: 4_800,
        ready_ms: 2_600,
        replicas: 1,
    };
    let note = |index| Command::NoteCost {
        member: member("two"),
        lost: Epoch(index),
        cost,
    };
    accepted(ledger.ask(1, &note(index)));
    // Of another loss, which is not kept: ignored.
    accepted(ledger.ask(1, &note(index - 1)));
    ledger.renew(&["two"]);
    let outage = Outage {
        member: member("two"),
        index,
        time_ms: NOW_MS,
        leader: member("one"),
        workloads: 1,
        replicas: 1,
        cost: Some(cost),
        back_ms: Some(NOW_MS),
        data: Vec::new(),
    };
    assert_eq!(ledger.state.outages, [outage].into());
}

#[test]
fn the_oldest_losses_are_forgotten_first() {
    let mut ledger = Ledger::of(2);
    ledger.state.level = Level::HISTORY;
    let mut last = 0;
    for _ in 0..=MAX_OUTAGES {
        last = ledger.expire(&["two"]);
        ledger.renew(&["two"]);
    }
    let outages = &ledger.state.outages;
    assert_eq!(
        (outages.len(), outages[MAX_OUTAGES - 1].index),
        (MAX_OUTAGES, last)
    );
}
