//! Copies that skip the directories in which nothing has changed.

use std::{
    fs::{self, File, Permissions},
    os::unix::fs::{FileExt, PermissionsExt},
    time::{Duration, Instant},
};

use fastrand::Rng;
use rustic_core::{FileType, repofile::SnapshotFile};

use super::Site;
use crate::{Cause, Follower};

const FOLDERS: [&str; 6] = ["a", "a/x", "a/y", "b", "b/x", "b/y"];

/// A primary with three files in each folder, and a follower whose next copy skips all folders.
fn quiet_pair() -> (Site, Site, Follower) {
    let (primary, replica) = (Site::new(), Site::new());
    for folder in FOLDERS {
        for name in 0..3 {
            primary.write(&format!("{folder}/{name}"), format!("{folder}{name}"));
        }
    }
    let mut follower = replica.follow(&primary.serve());
    copy_until_quiet(&mut follower, &replica);
    (primary, replica, follower)
}

/// Returns the number of entries that the primary passed to rustic for the last copy, not counting
/// the directories that it entered.
fn visited(replica: &Site) -> u64 {
    let store = replica.store();
    let id = store.state().good.unwrap().snapshot.into();
    let snapshot: SnapshotFile = store.repository().unwrap().get_file(&id).unwrap();
    snapshot.summary.unwrap().total_files_processed
}

/// Copies until the primary has skipped the whole volume twice. An entry counts as changed for two
/// ticks of the clock.
fn copy_until_quiet(follower: &mut Follower, replica: &Site) {
    let (began, mut quiet) = (Instant::now(), 0);
    while quiet < 2 {
        assert!(
            began.elapsed() < Duration::from_mins(1),
            "no copy skips the volume"
        );
        follower.copy_once().unwrap();
        quiet += usize::from(visited(replica) == 1);
    }
}

#[test]
fn a_copy_visits_only_the_directories_on_the_way_to_a_change() {
    let (primary, replica, mut follower) = quiet_pair();
    primary.write("a/x/1", "changed");
    follower.copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
    // The files of `a` and `a/x`, and the trees of `a/y` and `b`.
    assert_eq!(visited(&replica), 8);
    assert_eq!(replica.store().state().files, 18);
}

/// Makes one change, which keeps the sizes and the mtimes if it can.
fn change_quietly(site: &Site, random: &mut Rng) {
    let folder = FOLDERS[random.usize(..FOLDERS.len())];
    let file = site.path(&format!("{folder}/{}", random.u8(..3)));
    match random.u8(..4) {
        0 => {
            let file = File::options().write(true).open(file).unwrap();
            let mtime = file.metadata().unwrap().modified().unwrap();
            file.write_all_at(&[random.u8(..)], 0).unwrap();
            file.set_modified(mtime).unwrap();
        }
        1 => {
            fs::set_permissions(file, Permissions::from_mode(0o600 | random.u32(..0o100))).unwrap();
        }
        2 => {
            let [one, other] = [["a", "b"], ["a/x", "b/y"]][random.usize(..2)];
            for (from, to) in [(one, "aside"), (other, one), ("aside", other)] {
                fs::rename(site.path(from), site.path(to)).unwrap();
            }
        }
        _ => site.write(&format!("{folder}/new-{}", random.u32(..)), "new"),
    }
}

#[test]
fn each_change_of_the_primary_reaches_the_follower() {
    let (primary, replica, mut follower) = quiet_pair();
    let mut random = Rng::with_seed(1);
    for step in 0..16 {
        change_quietly(&primary, &mut random);
        follower.copy_once().unwrap();
        assert_eq!(replica.listing(), primary.listing(), "step {step}");
        copy_until_quiet(&mut follower, &replica);
        assert_eq!(replica.listing(), primary.listing(), "step {step}");
    }
}

#[test]
fn a_follower_repairs_its_volume_although_the_primary_has_no_change() {
    let (primary, replica, mut follower) = quiet_pair();
    let damages: [fn(&Site); 3] = [
        |site| fs::remove_file(site.path("a/x/1")).unwrap(),
        |site| site.write("b/y/2", "other"),
        |site| site.write("b/x/extra", ""),
    ];
    for damage in damages {
        damage(&replica);
        follower.copy_once().unwrap();
        assert_eq!(replica.listing(), primary.listing());
        copy_until_quiet(&mut follower, &replica);
    }
}

#[test]
fn a_new_name_of_an_unchanged_file_is_a_hard_link_in_the_follower() {
    let (primary, replica, mut follower) = quiet_pair();
    for link in ["b/y/link", "a/y/link"] {
        fs::hard_link(primary.path("a/x/0"), primary.path(link)).unwrap();
        for _ in 0..3 {
            follower.copy_once().unwrap();
            assert_eq!(replica.listing(), primary.listing());
        }
    }
}

#[test]
fn a_store_that_lost_its_index_is_noticed_although_the_primary_has_no_change() {
    let (primary, replica, mut follower) = quiet_pair();
    primary.write("a/0", "changed");
    let first = replica.files(FileType::Index);
    copy_until_quiet(&mut follower, &replica);
    for id in first.keys() {
        fs::remove_file(replica.store().files.path(FileType::Index, id)).unwrap();
    }
    assert_eq!(super::cause(follower.copy_once()), Some(Cause::Damaged));
    follower.copy_once().unwrap();
    replica.replace_volume();
    follower.resume().unwrap();
    assert_eq!(replica.listing(), primary.listing());
}
