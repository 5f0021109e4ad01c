//! A host finds the keys that sign for an owner, from the slices and vouchers of a leader that
//! may lie.

use super::*;
use crate::{
    slice::Slice,
    voucher::{KnownOwners, Voucher},
};

impl Ledger {
    /// `acme` has one cluster, `beta` the one that this host is.
    fn with_vouchers() -> Self {
        let mut ledger = Self::founded();
        ledger.elect(&[FOUNDER_NODE]);
        ledger.state.level = Level::VOUCHERS;
        ledger.enters("two", "beta", (1, 2));
        ledger
    }

    /// A cluster enters that the member `sponsor` has invited.
    fn enters(&mut self, name: &str, owner: &str, (sponsor, number): (u8, u8)) {
        accepted(self.invite(sponsor, owner, NOW_MS + 1));
        accepted(self.admit(newcomer(name, owner, number), number));
    }

    /// The slice that the leader sends to the host `two`.
    fn shown(&self) -> Slice {
        self.slice("two").unwrap()
    }

    /// The host's verdict on the vouchers for the member `name`, whose owner is said to be `acme`:
    /// `accepted`, or the error.
    fn accept(&self, owners: &mut KnownOwners, name: &str) -> String {
        said(owners, &self.state.vouchers_for(&member(name)))
    }
}

fn said(owners: &mut KnownOwners, vouchers: &[Voucher]) -> String {
    let accepted = owners.accept(&FEDERATION, &"acme".parse().unwrap(), vouchers);
    accepted.map_or_else(|error| error.to_string(), |()| "accepted".to_owned())
}

/// The papers with which number 66 claims that `sponsor` has invited it for `acme`, and that it
/// holds the invitation. In truth `holder` signs.
fn forged(sponsor: u8, holder: u8) -> Voucher {
    let (newcomer, invitation) = (newcomer("evil", "acme", 66), key(99).public());
    let invite = Command::Invite {
        invitation,
        owner: newcomer.owner.clone(),
        expires_ms: NOW_MS,
    };
    let proof = key(holder).sign(&admission_message(&FEDERATION, &newcomer));
    let admit = Command::Admit {
        invitation,
        newcomer,
        proof,
    };
    Voucher {
        invite: SignedCommand::sign(&FEDERATION, &key(sponsor), 1, &invite),
        admit: SignedCommand::sign(&FEDERATION, &key(66), 1, &admit),
    }
}

fn knows(owners: &KnownOwners, number: u8) -> bool {
    owners.know(&"acme".parse().unwrap(), &key(number).public())
}

#[test]
fn a_later_cluster_of_an_owner_is_known_by_the_vouchers_that_lead_to_its_first() {
    let mut ledger = Ledger::with_vouchers();
    let mut owners = KnownOwners::default();
    owners.meet(&ledger.shown());
    ledger.enters("three", "acme", (1, 3));
    ledger.enters("four", "acme", (3, 4));
    owners.meet(&ledger.shown());
    assert_eq!([1, 3, 4].map(|it| knows(&owners, it)), [true, false, false]);

    assert_eq!(ledger.accept(&mut owners, "four"), "accepted");
    assert_eq!([1, 3, 4].map(|it| knows(&owners, it)), [true, true, true]);
    assert_eq!(ledger.state.vouchers_for(&member("one")), []);
}

#[test]
fn a_leader_that_makes_up_a_cluster_of_a_known_owner_is_not_believed() {
    let mut ledger = Ledger::with_vouchers();
    let mut owners = KnownOwners::default();
    owners.meet(&ledger.shown());
    ledger.enters("three", "acme", (1, 3));
    let true_voucher = ledger.state.vouchers_for(&member("three")).remove(0);

    // As a first cluster, without vouchers.
    let mut lie = ledger.member("three").clone();
    lie.key = key(66).public();
    lie.voucher = None;
    ledger.state.members.insert(member("evil"), lie);
    owners.meet(&ledger.shown());
    assert!(!knows(&owners, 66));

    // With vouchers: of a stranger, of a cluster of another owner, without the invitation, and
    // those of another cluster.
    let mut stolen = true_voucher.clone();
    stolen.admit.issuer = key(66).public();
    let forged = [forged(55, 99), forged(2, 99), forged(1, 66), stolen];
    let refused = forged.map(|voucher| said(&mut owners, &[voucher]));
    insta::assert_snapshot!(refused.join("\n"));
    assert_eq!(
        [1, 3, 66].map(|it| knows(&owners, it)),
        [true, false, false]
    );
    assert_eq!(said(&mut owners, &[true_voucher]), "accepted");
}

#[test]
fn whoever_is_there_when_vouchers_begin_needs_none() {
    let mut ledger = Ledger::of(4);
    let mut owners = KnownOwners::default();
    owners.meet(&ledger.shown());
    assert_eq!([1, 4].map(|it| knows(&owners, it)), [true, true]);
    ledger.enters("five", "acme", (1, 5));
    ledger.state.level = Level::VOUCHERS;
    owners.meet(&ledger.shown());
    assert!(knows(&owners, 5));
    ledger.enters("six", "acme", (1, 6));
    owners.meet(&ledger.shown());
    assert!(!knows(&owners, 6));
    assert_eq!(ledger.accept(&mut owners, "six"), "accepted");
}
