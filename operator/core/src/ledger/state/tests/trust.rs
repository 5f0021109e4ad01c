//! The rules of level 3: votes of owners, key rotations, tombstones and circles.

use super::*;
use crate::{
    governance::{Action, Motion},
    grant::{GrantedNamespaces, Grantee, GuestLimits, PodSecurity},
    keyring::rotation_message,
    quorum::{self, Quorum, Step},
    statement::Statement,
    workload::HostOwners,
};

/// Members 1 to 3 of the owners acme, beta and gamma vote. The founder has invited the others.
pub(super) fn three_owners() -> Ledger {
    let mut ledger = Ledger::of(1);
    ledger.state.level = Level::TRUST;
    accepted(ledger.ask(
        1,
        &Command::ChangeAddress {
            node: FOUNDER_NODE,
            address: "one:7443".into(),
        },
    ));
    let seats = [
        FOUNDER_NODE,
        join(&mut ledger, 1, 2, "beta"),
        join(&mut ledger, 1, 3, "gamma"),
    ];
    ledger.elect(&seats);
    ledger
}

/// Admits member `m<number>`, which offers to vote and grants everything.
fn join(ledger: &mut Ledger, sponsor: u8, number: u8, owner: &str) -> NodeId {
    accepted(ledger.invite(sponsor, owner, NOW_MS + 1));
    accepted(ledger.admit(newcomer(&format!("m{number}"), owner, number), number));
    accepted(ledger.ask(
        number,
        &Command::PublishRecipient {
            recipient: "age1".into(),
        },
    ));
    let grant = Grant {
        grantee: Grantee::Any,
        namespaces: GrantedNamespaces::Any,
        kinds: BTreeSet::new(),
        host_namespace: None,
        pod_security: PodSecurity::Restricted,
        limits: GuestLimits::default(),
    };
    accepted(ledger.ask(
        number,
        &Command::PublishGrants {
            grants: vec![grant],
        },
    ));
    NodeId(accepted(ledger.ask(
        number,
        &Command::Volunteer {
            address: "host:7443".into(),
            level: Level::TRUST,
        },
    )))
}

fn motion(action: Action, owner: &str) -> Motion {
    Motion {
        action,
        owner: owner.parse().unwrap(),
    }
}

fn support(action: Action, owner: &str) -> Command {
    Command::Support {
        motion: motion(action, owner),
    }
}

fn next_step(ledger: &Ledger) -> Step {
    quorum::next_step(
        &ledger.state,
        &Quorum {
            voters: ledger.state.voters.clone(),
            leader: FOUNDER_NODE,
            ..Quorum::default()
        },
    )
}

#[test]
fn invited_owners_vote_only_after_a_majority_has_endorsed_them() {
    let mut ledger = three_owners();
    let seats = [
        join(&mut ledger, 3, 4, "delta"),
        join(&mut ledger, 3, 5, "omega"),
    ];
    assert_eq!(next_step(&ledger), Step::Nothing);
    assert!(
        ledger
            .refused(4, &support(Action::Endorse, "omega"))
            .contains("owners that have a voter")
    );
    accepted(ledger.ask(3, &support(Action::Endorse, "delta")));
    assert_eq!(ledger.state.pending_motions().len(), 2);

    for owner in ["delta", "omega"] {
        accepted(ledger.ask(2, &support(Action::Endorse, owner)));
    }
    assert_eq!(ledger.state.pending_motions(), []);
    assert_eq!(next_step(&ledger), Step::AddLearners(seats.into()));
}

#[test]
fn one_owner_cannot_make_itself_the_majority() {
    let mut ledger = three_owners();
    let mut five = ledger.state.voter_keys();
    for number in [4, 5] {
        five.insert(join(&mut ledger, 3, number, "gamma"), key(number).public());
    }
    assert_eq!(next_step(&ledger), Step::Nothing);
    assert!(!quorum::consents(&ledger.state, &five));
    assert!(!quorum::consents(
        &ledger.state,
        &[(FOUNDER_NODE, key(1).public())].into()
    ));
    assert!(
        ledger
            .refused(1, &revoke("m2"))
            .contains("kubectl hanse expel")
    );
}

#[test]
fn a_majority_expels_the_founder_and_a_withdrawn_vote_does_not_count() {
    let mut ledger = three_owners();
    accepted(ledger.ask(2, &support(Action::Expel, "acme")));
    accepted(ledger.ask(
        2,
        &Command::Withdraw {
            motion: motion(Action::Expel, "acme"),
        },
    ));
    accepted(ledger.ask(3, &support(Action::Expel, "acme")));
    assert!(ledger.member("one").lease.is_held());
    accepted(ledger.ask(2, &support(Action::Expel, "acme")));
    assert!(ledger.member("one").lease.is_revoked());
}

#[test]
fn only_the_chosen_sponsor_brings_a_readmitted_owner_back_and_only_once() {
    let mut ledger = three_owners();
    let readmit = support(Action::Readmit(member("m2")), "gamma");
    assert!(ledger.refused(1, &readmit).contains("is alive"));
    ledger.expire(&["m3"]);
    for voter in [1, 2] {
        accepted(ledger.ask(voter, &readmit));
    }
    assert!(ledger.member("m3").lease.is_revoked());
    rejection(ledger.invite(1, "gamma", NOW_MS + 1));
    join(&mut ledger, 2, 4, "gamma");
    assert!(!ledger.member("m4").trust.unendorsed);
    rejection(ledger.invite(2, "gamma", NOW_MS + 1));
}

#[test]
fn a_rotated_key_commands_nothing() {
    let mut ledger = three_owners();
    let message = rotation_message(&key(2).public(), &key(20).public());
    let next = NextKey {
        key: key(20).public(),
        by_old: key(2).sign(&message),
        by_new: key(20).sign(&message),
        recipient: "age1".into(),
    };
    assert!(
        ledger
            .refused(3, &Command::RotateKey { next: next.clone() })
            .contains("both keys")
    );
    accepted(ledger.ask(2, &Command::RotateKey { next }));

    assert!(
        ledger
            .refused(2, &remove("beta/shop/web"))
            .contains("not a member")
    );
    accepted(ledger.ask(20, &remove("beta/shop/web")));
    let speaks = |number| {
        Statement::Author {
            owner: "beta".parse().unwrap(),
            key: key(number).public(),
        }
        .holds(&ledger.state)
    };
    assert_eq!([speaks(2), speaks(20), speaks(3)], [false, true, false]);
}

#[test]
fn only_the_command_of_its_owner_proves_a_deletion() {
    let mut ledger = three_owners();
    let deleted = |ledger: &Ledger, after| {
        Statement::Deleted {
            workload: workload(WEB),
            after: Generation(after),
        }
        .holds(&ledger.state)
    };
    assert!(!deleted(&ledger, 1));
    let generation = ledger.put(spec(Mode::Divided, 1));
    assert!(!deleted(&ledger, generation));
    accepted(ledger.ask(1, &remove(WEB)));
    assert!(deleted(&ledger, generation));
    ledger.put(spec(Mode::Divided, 2));
    assert!(!deleted(&ledger, generation));
}

#[test]
fn keys_go_to_named_or_endorsed_owners_only() {
    let mut ledger = three_owners();
    join(&mut ledger, 3, 4, "delta");
    let circle = |owners: Option<&[&str]>| {
        let mut spec = spec(Mode::Divided, 1);
        spec.placement.owners =
            HostOwners(owners.map(|it| it.iter().map(ToString::to_string).collect()));
        CircleRef {
            id: Digest([1; 32]),
            owner: "beta".parse().unwrap(),
            audience: spec.audience(&"shop".parse().unwrap()),
        }
    };
    let due = |owners| {
        ledger
            .state
            .readers(&circle(owners))
            .unwrap()
            .missing
            .keys()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(due(None), ["m2", "m3"]);
    assert_eq!(due(Some(&[])), ["m2"]);
    assert_eq!(due(Some(&["delta"])), ["m2", "m4"]);

    let share = KeyShare {
        key: key(3).public(),
        ciphertext: String::new(),
    };
    let command = Command::ShareKey {
        circle: circle(None),
        shares: [(member("m3"), share)].into(),
    };
    assert!(
        ledger
            .refused(3, &command)
            .contains("members of owner 'beta'")
    );
    accepted(ledger.ask(2, &command));
    assert_eq!(ledger.state.readers(&circle(Some(&["delta"]))), None);
    accepted(ledger.ask(3, &Command::PublishGrants { grants: Vec::new() }));
    assert_eq!(
        ledger.state.readers(&circle(None)).unwrap().retired,
        [member("m3")].into()
    );
}

#[test]
fn an_owner_that_vacates_a_seat_is_still_expelled() {
    let mut ledger = three_owners();
    let mut seats: Vec<_> = ledger.state.voters.iter().copied().collect();
    seats.extend([
        join(&mut ledger, 1, 4, "acme"),
        join(&mut ledger, 2, 5, "beta"),
    ]);
    ledger.elect(&seats);
    accepted(ledger.ask(1, &revoke("m4")));
    for voter in [2, 3] {
        accepted(ledger.ask(voter, &support(Action::Expel, "acme")));
    }
    assert!(ledger.member("one").lease.is_revoked());
}

#[test]
fn of_two_owners_the_minority_cannot_take_the_majority() {
    let mut ledger = Ledger::of(1);
    ledger.state.level = Level::TRUST;
    let seats = [
        FOUNDER_NODE,
        join(&mut ledger, 1, 2, "acme"),
        join(&mut ledger, 1, 3, "beta"),
    ];
    ledger.elect(&seats);
    let mut next = ledger.state.voter_keys();
    next.remove(&seats[1]);
    next.insert(join(&mut ledger, 3, 4, "beta"), key(4).public());
    assert!(!quorum::consents(&ledger.state, &next));
}
