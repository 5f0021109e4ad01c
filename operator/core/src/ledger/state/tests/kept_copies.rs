//! The copies that outlive the deletion of a workload with a source.

use super::{
    sources::{put, sourced, upgraded_to},
    *,
};
use crate::{data::Rewind, rollout::Steering};

const SOURCE: u8 = 4;

/// A workload that ran in "four" and was followed by "one", after its deletion. Returns the epoch
/// of the deletion too.
fn deleted_at(level: Level) -> (Ledger, u64) {
    let mut ledger = upgraded_to(level);
    accepted(ledger.ask(1, &put(&ledger, sourced("four"))));
    ledger.place(&["four"]);
    let follower = PlacementChange {
        prepared: true,
        ..ledger.row("one", None)
    };
    ledger.assign(vec![follower]);
    let epoch = accepted(ledger.ask(1, &remove(WEB)));
    (ledger, epoch)
}

fn steer(request: Steering) -> Command {
    Command::Steer {
        workload: workload(WEB),
        request,
    }
}

fn removal_in(ledger: &Ledger, host: &str) -> Removal {
    *ledger
        .state
        .removals
        .get(&workload(WEB), &member(host))
        .unwrap()
}

fn put_anew() -> Command {
    Command::PutWorkload {
        key: workload(WEB),
        base: Generation(0),
        spec: sourced("four"),
    }
}

#[test]
fn a_follower_keeps_its_copy_until_the_source_releases_it() {
    let (mut ledger, epoch) = deleted_at(Level::KEPT_COPIES);
    assert!(removal_in(&ledger, "one").keeps_copy() && !removal_in(&ledger, "four").keeps_copy());
    let release = |epoch| {
        steer(Steering::ReleaseCopies {
            removal: Epoch(epoch),
        })
    };
    assert!(
        ledger
            .refused(2, &release(epoch))
            .contains("members of owner 'acme'")
    );
    accepted(ledger.ask(SOURCE, &release(epoch - 1)));
    assert!(removal_in(&ledger, "one").keeps_copy());
    let released = accepted(ledger.ask(SOURCE, &release(epoch)));
    let removal = removal_in(&ledger, "one");
    assert_eq!(
        (removal.epoch, removal.keep, removal.keeps_copy()),
        (Epoch(released), Keep::Nothing, false)
    );
}

#[test]
fn level_5_keeps_no_copy_and_knows_no_restore() {
    let (mut ledger, _) = deleted_at(Level::SESSIONS);
    assert!(!removal_in(&ledger, "one").keeps_copy());
    assert!(rejection(ledger.ask(1, &steer(Steering::Restore))).contains("level 6"));
    accepted(ledger.ask(1, &put_anew()));
}

#[test]
fn a_new_workload_of_that_name_waits_until_the_copy_is_erased() {
    let (mut ledger, epoch) = deleted_at(Level::KEPT_COPIES);
    accepted(ledger.ask(SOURCE, &confirm(epoch)));
    assert_eq!(
        ledger.refused(1, &put_anew()),
        Rejection::BeingRemoved.to_string()
    );
    let erase = |host| Command::EraseCopy {
        workload: workload(WEB),
        member: member(host),
    };
    assert!(
        ledger
            .refused(1, &erase("four"))
            .contains("your own cluster")
    );
    accepted(ledger.ask(1, &erase("one")));
    assert!(removal_in(&ledger, "one").erases);
    accepted(ledger.ask(1, &put_anew()));
}

#[test]
fn a_restore_brings_the_workload_back_with_its_keeper_as_a_follower() {
    let (mut ledger, epoch) = deleted_at(Level::KEPT_COPIES);
    let (key, restore) = (workload(WEB), steer(Steering::Restore));
    assert!(ledger.refused(1, &restore).contains("still under way"));
    accepted(ledger.ask(SOURCE, &confirm(epoch)));
    let asked = Epoch(accepted(ledger.ask(1, &restore)));
    assert_eq!(
        ledger.state.prepared.get(&key, &member("one")),
        Some(&asked)
    );
    assert!(ledger.state.orders(&key, &member("four")).expects_data);
    let pending = |ledger: &Ledger| {
        ledger
            .slice("one")
            .unwrap()
            .workload(&key)
            .unwrap()
            .restore()
    };
    assert_eq!(pending(&ledger), Some(asked));
    accepted(ledger.ask(
        SOURCE,
        &steer(Steering::ConfirmRestore {
            asked,
            watermark: Box::default(),
        }),
    ));
    assert_eq!(pending(&ledger), None);
}

#[test]
fn a_restore_does_not_repeat_a_rewind_from_before_the_deletion() {
    let (mut ledger, epoch) = deleted_at(Level::KEPT_COPIES);
    let key = workload(WEB);
    let row = ledger.state.workloads.get_mut(&key).unwrap();
    row.lineage.as_mut().unwrap().consents.rewind = Some(Rewind {
        epoch: Epoch(epoch - 1),
        as_of: 1,
    });
    accepted(ledger.ask(SOURCE, &confirm(epoch)));
    accepted(ledger.ask(1, &steer(Steering::Restore)));
    assert_eq!(ledger.state.orders(&key, &member("four")).rewind, None);
}

#[test]
fn the_row_goes_when_its_keeper_gives_the_copy_up() {
    let (mut ledger, epoch) = deleted_at(Level::KEPT_COPIES);
    accepted(ledger.ask(SOURCE, &confirm(epoch)));
    assert!(ledger.state.workloads.contains_key(&workload(WEB)));
    accepted(ledger.ask(1, &confirm(epoch)));
    assert!(!ledger.state.workloads.contains_key(&workload(WEB)));
}
