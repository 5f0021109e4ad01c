//! A volume is overwritten only by a newer copy of its data, and a primary does not serve replaced
//! volumes.

use std::{fs, path::Path, process::Command};

use super::{Site, cause, pair};
use crate::{Cause, base::problem, primary::source::check_served};

/// Copies a directory with its attributes, as a snapshot of a volume would.
fn snapshot(from: &Path, to: &Path) {
    _ = fs::remove_dir_all(to);
    assert!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()
            .unwrap()
            .success()
    );
}

/// Asserts that `site` refuses a copy from the primary at `source`, and keeps its files.
fn assert_refuses(site: &Site, source: &str) {
    let before = site.listing();
    assert_eq!(
        cause(site.follow(source).copy_once()),
        Some(Cause::OtherDataset)
    );
    assert_eq!(site.listing(), before);
}

#[test]
fn a_primary_with_a_replaced_volume_serves_nothing_and_starts_no_application() {
    let (primary, source, replica) = pair();
    check_served(&primary.paths).unwrap();
    primary.replace_volume();
    primary.write("file", "initialized anew");
    assert_eq!(
        cause(replica.follow(&source).copy_once()),
        Some(Cause::PrimaryFailed)
    );
    assert!(primary.refusal().contains("claim 'data' was replaced"));
    assert!(check_served(&primary.paths).is_err());
    assert_eq!(replica.read("file"), "first");
}

#[test]
fn a_primary_that_lost_its_store_too_starts_only_with_a_new_consent() {
    let (primary, _, replica) = pair();
    fs::remove_dir_all(&primary.paths.store).unwrap();
    primary.order("expect", "true");
    replica.follow(&primary.serve()).copy_once().unwrap();

    primary.replace_volume();
    fs::remove_dir_all(&primary.paths.store).unwrap();
    assert!(primary.refusal().contains("have lost their data"));
    primary.order("adopt", "9");
    assert_refuses(&replica, &primary.serve());
    primary.replace_volume();
    assert!(primary.refusal().contains("was replaced"));
}

#[test]
fn a_primary_whose_files_were_all_deleted_erases_no_copy_even_for_a_resync() {
    let (primary, source, replica) = pair();
    fs::remove_file(primary.path("file")).unwrap();
    replica.order("discard", "4");
    let error = replica.follow(&source).copy_once().unwrap_err();
    assert!(problem::message(&error).contains("'data' is empty in the primary"));
    assert_eq!(replica.read("file"), "first");
}

#[test]
fn an_older_volume_is_not_served_and_with_its_older_store_erases_nothing() {
    let (primary, source, replica) = pair();
    let backup = Site::new();
    snapshot(&primary.paths.volumes, &backup.paths.volumes);
    snapshot(&primary.paths.store, &backup.paths.store);
    primary.write("file", "second");
    replica.follow(&source).copy_once().unwrap();

    snapshot(&backup.paths.volumes, &primary.paths.volumes);
    assert!(primary.refusal().contains("older or other data"));
    // Further copies to a new follower do not let the restored volume catch up.
    let (restored, newcomer) = (backup.serve(), Site::new());
    for round in 0..3 {
        backup.write("file", round.to_string());
        newcomer.follow(&restored).copy_once().unwrap();
    }
    assert_refuses(&replica, &restored);
}

#[test]
fn a_follower_ahead_of_the_promoted_copy_keeps_its_files_until_one_resync() {
    let (primary, source, behind) = pair();
    let (ahead, further_behind) = (Site::new(), Site::new());
    further_behind.follow(&source).copy_once().unwrap();
    behind.follow(&source).copy_once().unwrap();
    primary.write("file", "second");
    ahead.follow(&source).copy_once().unwrap();

    let promoted = behind.serve();
    behind.write("file", "third");
    further_behind.follow(&promoted).copy_once().unwrap();
    assert_refuses(&ahead, &promoted);
    assert_refuses(&primary, &promoted);
    ahead.order("discard", "30");
    ahead.follow(&promoted).copy_once().unwrap();
    assert_eq!(ahead.listing(), behind.listing());
    assert_refuses(&ahead, &source);
}

#[test]
fn a_copy_from_an_earlier_transfer_does_not_replace_a_newer_copy() {
    let (primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    let older = follower.transfer().unwrap();
    primary.write("file", "second");
    let newer = follower.transfer().unwrap();
    follower.restore(newer).unwrap();
    assert_eq!(cause(follower.restore(older)), Some(Cause::OtherDataset));
    assert_eq!(replica.read("file"), "second");
}

#[test]
fn after_a_handover_the_old_primary_and_every_follower_go_on() {
    let (primary, source, first) = pair();
    let second = Site::new();
    // A tree is the same in two copies once its timestamps are older than a clock tick.
    while second.store().state().identity.map(|own| own.position)
        != first.store().state().identity.map(|own| own.position)
    {
        first.copy_last(&source).unwrap();
        second.copy_last(&source).unwrap();
    }
    let promoted = first.serve();
    first.write("file", "second");
    for site in [&primary, &second] {
        site.follow(&promoted).copy_once().unwrap();
        assert_eq!(site.read("file"), "second");
    }
}

#[test]
fn files_that_are_no_copy_or_were_written_without_a_mover_are_kept() {
    let (_primary, source, used) = pair();
    let foreign = Site::new();
    foreign.write("own", "from before spec.data");
    assert_refuses(&foreign, &source);

    fs::remove_dir_all(&used.paths.store).unwrap();
    used.follow(&source).copy_once().unwrap();
    used.write("file", "after a failover without spec.data");
    let later = std::time::SystemTime::now() + std::time::Duration::from_secs(1);
    fs::File::open(used.path("file"))
        .unwrap()
        .set_modified(later)
        .unwrap();
    assert_refuses(&used, &source);
    assert_eq!(used.follow(&source).as_of(), None);
}

#[test]
fn a_follower_with_a_replaced_volume_reports_no_copy_and_fills_it_from_its_store() {
    let (primary, source, replica) = pair();
    replica.replace_volume();
    assert_eq!(replica.follow(&source).as_of(), None);
    replica.serve();
    assert_eq!(replica.listing(), primary.listing());
}

#[test]
fn a_new_claim_joins_and_one_replaced_claim_of_two_stops_the_primary() {
    let (primary, _, replica) = pair();
    for site in [&primary, &replica] {
        fs::create_dir(site.paths.volumes.join("added")).unwrap();
    }
    fs::write(primary.paths.volumes.join("added/file"), "added").unwrap();
    replica.follow(&primary.serve()).copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
    primary.replace_volume();
    assert!(primary.refusal().contains("claim 'data' was replaced"));
}
