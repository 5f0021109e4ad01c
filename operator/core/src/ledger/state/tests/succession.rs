//! A ledger that goes on without a majority of its voters.

use super::*;

#[test]
fn the_heir_votes_alone_under_numbers_that_nobody_has_seen_and_what_was_decided_stays() {
    let mut ledger = Ledger::of(3);
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["two", "three"]);
    let before = ledger.state.clone();

    let heir = key(2).public();
    let after = before.succeeded(&heir, "two.example:7443", 9, 0).unwrap();
    let index = before.index + AHEAD;
    let (by, lacks) = (heir, before.index + 1);
    assert_eq!(after.succession, Some(Succession { index, by, lacks }));
    // After another one that this replica knows nothing of.
    let later = before
        .succeeded(&heir, "two.example:7443", 9, index)
        .unwrap();
    let index = index + AHEAD;
    assert_eq!(later.succession, Some(Succession { index, by, lacks }));
    let index = after.index;
    assert_eq!(
        (after.index, &after.voters),
        (index, &[NodeId(index)].into())
    );
    assert_ne!(after.head, before.head);
    let seats = after
        .members
        .iter()
        .map(|(name, row)| (name.as_str(), row.seat.clone()));
    let seat = Seat {
        node: NodeId(index),
        address: "two.example:7443".into(),
    };
    assert_eq!(
        seats.collect::<Vec<_>>(),
        [("one", None), ("three", None), ("two", Some(seat))]
    );
    assert_eq!(
        (&after.workloads, &after.issuers),
        (&before.workloads, &before.issuers)
    );
    ledger.state = after;
    assert_eq!(
        ledger.hosts(),
        format!("three runs 1 since {index}; two runs 1 since {index}")
    );
}

#[test]
fn the_heir_decides_what_follows() {
    let mut ledger = Ledger::of(3);
    let heir = key(2).public();
    ledger.state = ledger
        .state
        .succeeded(&heir, "two.example:7443", 9, 0)
        .unwrap();
    let leases = ledger.leases(&["one"]);
    let expire = Command::ExpireLeases { leases };
    let decide = |state: &mut State, number: u8| {
        let id = LogId {
            index: state.index + 1,
            term: 10,
            leader: NodeId(state.succession.unwrap().index),
        };
        let command = &SignedCommand::sign_in(10, &FEDERATION, &key(number), 1, &expire);
        let time_ms = NOW_MS;
        state
            .apply(id, Entry::Command { time_ms, command })
            .unwrap()
    };
    assert_eq!(
        rejection(decide(&mut ledger.state, 3)),
        "a decision of term 10 may be asked only by its leader, in that term"
    );
    let index = accepted(decide(&mut ledger.state, 2));
    assert!(!ledger.member("one").lease.is_held());
    assert!(index > AHEAD);
}

#[test]
fn neither_a_stranger_nor_a_revoked_member_is_an_heir() {
    let mut ledger = Ledger::of(3);
    accepted(ledger.ask(1, &revoke("two")));
    for number in [2, 9] {
        assert_eq!(
            ledger.state.succeeded(&key(number).public(), "", 9, 0),
            None
        );
    }
}

#[test]
fn what_a_host_has_by_a_decision_that_is_lost_is_removed_unless_it_is_placed_there_or_unknown() {
    let mut ledger = Ledger::of(3);
    ledger.state.level = Level::SUCCESSIONS;
    ledger.put(spec(Mode::Divided, 1));
    let placed = ledger.place(&["one"]);
    let stray = |key: &str| Command::Stray {
        workload: workload(key),
    };
    accepted(ledger.ask(1, &stray(WEB)));
    accepted(ledger.ask(2, &stray("acme/shop/unknown")));
    assert_eq!(ledger.hosts(), format!("one runs 1 since {placed}"));
    let asked = accepted(ledger.ask(2, &stray(WEB)));
    accepted(ledger.ask(2, &stray(WEB)));
    let hosts = format!("one runs 1 since {placed}; two removes since {asked}");
    assert_eq!(ledger.hosts(), hosts);
}
