//! Older copies, and rewinds to an older copy.

use std::{fs, time::SystemTime};

use rustic_core::{FileType, Id};
use serde_json::{Value, json};

use super::{Site, cause, pair};
use crate::{
    Cause,
    base::{
        gaps::Gaps,
        older::{self, Listed, Older, Reason, Retention},
        problem,
    },
    follower::rewind::{Rewind, rewind},
    status::{self, Status},
};

fn kept(site: &Site) -> Vec<(Reason, u64)> {
    let older = site.store().state().older.into_iter();
    older
        .map(|copy| (copy.listed.reason, copy.listed.files))
        .collect()
}

/// Gives the older copies the times 1, 2 and so on: a test makes them all within one second.
fn number_copies(site: &Site) {
    let numbered = site.store().update(|state| {
        for (copy, second) in state.older.iter_mut().zip(1..) {
            copy.listed.as_of = second;
        }
    });
    numbered.unwrap();
}

#[test]
fn the_schedule_keeps_the_last_copy_of_each_period() {
    const HOUR: u64 = 3_600;
    let copy = |as_of| Older {
        listed: Listed {
            as_of,
            files: 1,
            reason: if as_of == HOUR {
                Reason::BeforeRemoval
            } else {
                Reason::Schedule
            },
        },
        snapshot: Id::default(),
        gaps: Gaps::default(),
    };
    let retention = Retention {
        last: 2,
        hourly: 3,
        daily: 2,
        is_spaced: false,
    };
    let mut copies = Vec::new();
    let half_hours = |copies: &[Older]| -> Vec<_> {
        copies
            .iter()
            .map(|copy| copy.listed.as_of * 2 / HOUR)
            .collect()
    };
    for now in (0..=101).map(|half_hour| half_hour * HOUR / 2) {
        copies.push(copy(now));
        older::thin_out(&mut copies, retention, now);
    }
    assert_eq!(half_hours(&copies), [2, 95, 97, 99, 100, 101]);
    older::give_way(&mut copies, None);
    assert_eq!(half_hours(&copies), [2, 97, 99, 100, 101]);
    older::thin_out(&mut copies, Retention::default(), 8 * 24 * HOUR);
    assert_eq!(copies, []);
}

#[test]
fn the_copy_before_a_removal_is_kept_and_a_rewind_returns_to_it() {
    let (primary, source, replica) = pair();
    for name in ["a", "b", "c"] {
        primary.write(&format!("photos/{name}"), name);
    }
    let mut follower = replica.follow(&source);
    follower.copy_once().unwrap();
    let (before, other) = (primary.listing(), Site::new());
    assert_eq!(kept(&replica), []);
    fs::remove_dir_all(primary.path("photos")).unwrap();
    for content in ["second", "third"] {
        primary.write("file", content);
        other.follow(&source).copy_once().unwrap();
        follower.copy_once().unwrap();
    }
    assert_eq!(kept(&replica), [(Reason::BeforeRemoval, 4)]);
    assert_eq!(replica.files(FileType::Snapshot).len(), 2);

    number_copies(&replica);
    let gone = rewind(&replica.paths, Rewind { epoch: 7, as_of: 2 });
    assert!(problem::message(&gone.unwrap_err()).contains("no longer has the copy"));
    assert_eq!(replica.read("file"), "third");
    let order = Rewind { epoch: 7, as_of: 1 };
    rewind(&replica.paths, order).unwrap();
    assert_eq!(replica.listing(), before);
    assert_eq!(
        kept(&replica),
        [(Reason::BeforeRemoval, 4), (Reason::Replaced, 1)]
    );

    // The rewind order applies only once, and another follower accepts the result as its next copy.
    let source = replica.serve();
    replica.write("file", "fourth");
    rewind(&replica.paths, order).unwrap();
    other.follow(&source).copy_once().unwrap();
    assert_eq!(
        [other.read("file"), other.read("photos/a")],
        ["fourth", "a"]
    );
}

#[test]
fn a_rewind_reaches_a_copy_that_has_just_left_the_list() {
    let (primary, source, replica) = pair();
    replica.order("keep", r#"{"last": 1}"#);
    let mut follower = replica.follow(&source);
    for content in ["chosen", "second"] {
        primary.write("file", content);
        follower.copy_once().unwrap();
    }
    number_copies(&replica);
    let chosen = replica.store().state().listed()[0];
    primary.write("file", "third");
    let mut follower = replica.follow(&source);
    follower.copy_once().unwrap();
    let mut status = Status::default();
    status.list_copies(follower.state());
    assert!(!status.older.contains(&chosen));
    let metrics = status::metrics(&status);
    let (_, last) = metrics.rsplit_once("# KEPT ").unwrap();
    assert_eq!(
        serde_json::from_str::<Value>(last).unwrap(),
        json!({"asOf": 1, "files": chosen.files, "reason": "Schedule", "isWithdrawn": true})
    );
    for withdrawn in &mut status.withdrawn {
        withdrawn.since -= 60;
    }
    assert!(!status::metrics(&status).contains("isWithdrawn"));

    let mut later = replica.store().state();
    later.thin_out(
        Retention::default(),
        older::seconds(SystemTime::now()) + 120,
    );
    assert_eq!(later.withdrawn, []);
    rewind(
        &replica.paths,
        Rewind {
            epoch: 7,
            as_of: chosen.as_of,
        },
    )
    .unwrap();
    assert_eq!(replica.read("file"), "chosen");
}

#[test]
fn a_setting_that_cannot_be_read_drops_no_copy() {
    let (_primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    for (keep, count) in [
        (r#"{"last": 2}"#, 1),
        ("{", 2),
        ("{", 3),
        (r#"{"last": 2}"#, 2),
    ] {
        replica.order("keep", keep);
        follower.copy_once().unwrap();
        assert_eq!(kept(&replica).len(), count);
    }
}

#[test]
fn a_former_primary_saves_its_own_writes_before_it_follows() {
    let (former, _, promoted) = pair();
    former.write("only-here", "unreplicated");
    let source = promoted.serve();
    former.order("save", "9");
    let mut follower = former.follow(&source);
    assert_eq!(cause(follower.copy_once()), Some(Cause::OtherDataset));
    former.order("discard", "9");
    follower.copy_once().unwrap();
    follower.copy_once().unwrap();
    assert_eq!(former.listing(), promoted.listing());
    assert_eq!(kept(&former), [(Reason::Replaced, 2)]);

    number_copies(&former);
    rewind(
        &former.paths,
        Rewind {
            epoch: 12,
            as_of: 1,
        },
    )
    .unwrap();
    assert_eq!(former.read("only-here"), "unreplicated");
    // A new store must know that the order is used, also after the mover's next start.
    fs::remove_dir_all(&former.paths.store).unwrap();
    for _ in 0..2 {
        rewind(
            &former.paths,
            Rewind {
                epoch: 12,
                as_of: 1,
            },
        )
        .unwrap();
        former.serve();
    }
}

#[test]
fn writes_after_the_start_of_the_successor_wait_for_a_resync() {
    let (former, _, promoted) = pair();
    former.write("only-here", "acknowledged");
    let source = promoted.serve();
    for (order, value) in [("save", "9"), ("discard", "9"), ("replaced", "1000")] {
        former.order(order, value);
    }
    let mut follower = former.follow(&source);
    assert!(
        follower
            .copy_once()
            .unwrap_err()
            .is::<crate::follower::overwrite::AwaitsOwner>()
    );
    assert_eq!(former.read("only-here"), "acknowledged");
    former.order("discard", "10");
    follower.copy_once().unwrap();
    assert_eq!(former.listing(), promoted.listing());
}

#[test]
fn no_automatic_rejoin_replaces_files_that_never_were_a_copy() {
    let ((_primary, source, _), leftover) = (pair(), Site::new());
    leftover.write("other", "application");
    leftover.order("save", "9");
    leftover.order("discard", "9");
    assert!(
        leftover
            .follow(&source)
            .copy_once()
            .unwrap_err()
            .is::<crate::follower::overwrite::AwaitsOwner>()
    );
    assert_eq!(leftover.read("other"), "application");
}

#[test]
fn a_member_that_has_saved_its_files_follows_an_empty_claim() {
    let (primary, source, replica) = pair();
    fs::remove_file(primary.path("file")).unwrap();
    replica.order("save", "9");
    replica.order("discard", "9");
    replica.follow(&source).copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
    assert_eq!(kept(&replica), [(Reason::Replaced, 1)]);
}

#[test]
fn only_a_resync_replaces_leftover_files_with_an_empty_claim() {
    let ((primary, source, _), leftover) = (pair(), Site::new());
    fs::remove_file(primary.path("file")).unwrap();
    leftover.write("other", "application");
    let mut follower = leftover.follow(&source);
    follower.copy_once().unwrap_err();
    assert_eq!(leftover.read("other"), "application");
    leftover.order("discard", "9");
    follower.copy_once().unwrap();
    assert_eq!(leftover.listing(), primary.listing());
}

#[test]
fn a_resync_frees_the_saved_files() {
    let (_primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    replica.order("save", "9");
    for (epoch, expected) in [("9", vec![(Reason::Replaced, 1)]), ("10", vec![])] {
        replica.order("discard", epoch);
        follower.copy_once().unwrap();
        assert_eq!(kept(&replica), expected);
    }
}

#[test]
fn a_database_is_saved_once_for_each_order_and_the_last_three_copies_stay() {
    let site = Site::new();
    assert!(crate::save_database(&site.paths, 1).is_err());
    for epoch in [1, 2, 2, 3, 4, 4] {
        site.write(&format!("pgdata/{epoch}"), "rows");
        crate::save_database(&site.paths, epoch).unwrap();
    }
    let older = site.store().state().older;
    let files: Vec<_> = older.iter().map(|copy| copy.listed.files).collect();
    assert_eq!(files, [2, 3, 4]);
    assert_eq!(site.files(FileType::Snapshot).len(), 3);
}

#[test]
fn a_primary_returns_to_each_copy_that_it_took_as_a_follower_and_saves_its_own_writes() {
    let (primary, source, successor) = pair();
    successor.order("keep", r#"{"last": 4}"#);
    primary.write("file", "second");
    successor.follow(&source).copy_once().unwrap();
    successor.serve();
    successor.write("file", "third");
    let attempts = [
        (1, "first"),
        (2, "second"),
        (1, "first"),
        (2, "second"),
        (3, "third"),
    ];
    for (epoch, (as_of, expected)) in (10..).zip(attempts) {
        number_copies(&successor);
        rewind(&successor.paths, Rewind { epoch, as_of }).unwrap();
        successor.serve();
        assert_eq!(successor.read("file"), expected);
    }
}
