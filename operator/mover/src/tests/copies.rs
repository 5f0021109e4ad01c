//! Copies that succeed, and promotions.

use std::{
    ffi::OsStr,
    fs::{self, File, Permissions},
    os::unix::{
        ffi::OsStrExt,
        fs::{FileExt, PermissionsExt, lchown, symlink},
    },
};

use rustic_core::FileType;

use super::{Site, cause, noise, pair};
use crate::{
    Cause, Received,
    base::{gaps::Gaps, identity::Content},
    files::volume,
    store::{
        CHUNK_BYTES,
        state::{PendingRestore, State},
    },
};

#[test]
fn a_copy_has_the_owners_modes_links_and_deletions_of_the_primary() {
    let (primary, source, replica) = pair();
    primary.write("deep/er/program", "text");
    primary.write("empty", "");
    primary.write("zeros", vec![0; CHUNK_BYTES + 1]);
    fs::write(
        primary.path("").join(OsStr::from_bytes(b"odd \\\"\n\xff")),
        "name",
    )
    .unwrap();
    symlink("/nowhere", primary.path("link")).unwrap();
    fs::hard_link(primary.path("file"), primary.path("twin")).unwrap();
    if rustix::process::geteuid().is_root() {
        for name in ["", "link", "deep/er/program"] {
            lchown(primary.path(name), Some(1234), Some(5678)).unwrap();
        }
    }
    fs::set_permissions(
        primary.path("deep/er/program"),
        Permissions::from_mode(0o4551),
    )
    .unwrap();
    fs::set_permissions(primary.path("deep"), Permissions::from_mode(0o1770)).unwrap();
    let mut follower = replica.follow(&source);
    follower.copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());

    fs::remove_dir_all(primary.path("deep")).unwrap();
    primary.write("deep", "a file now");
    fs::remove_file(primary.path("twin")).unwrap();
    primary.write("twin", "first");
    primary.write("file", "apart");
    primary.write("zeros", [0]);
    replica.write("extra/file", "stale");
    follower.copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
    assert_eq!(replica.files(FileType::Snapshot).len(), 1);
}

#[test]
fn a_change_that_keeps_size_and_mtime_transfers_one_chunk() {
    let (primary, source, replica) = pair();
    let stored = || replica.files(FileType::Pack).values().sum::<u32>() as usize;
    primary.write("large", noise(4 * CHUNK_BYTES));
    replica.follow(&source).copy_once().unwrap();
    let before = stored();

    let file = File::options()
        .write(true)
        .open(primary.path("large"))
        .unwrap();
    let mtime = file.metadata().unwrap().modified().unwrap();
    file.write_all_at(b"changed", 2 * CHUNK_BYTES as u64)
        .unwrap();
    file.set_modified(mtime).unwrap();
    replica.follow(&source).copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
    assert_eq!((stored() - before) / CHUNK_BYTES, 1);
}

#[test]
fn lost_and_found_is_neither_copied_nor_deleted() {
    let (primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    follower.copy_once().unwrap();
    primary.write("lost+found/theirs", "");
    replica.write("lost+found/ours", "");
    follower.copy_once().unwrap();
    assert_eq!(
        ["lost+found/theirs", "lost+found/ours"].map(|name| replica.path(name).exists()),
        [false, true]
    );
}

#[test]
fn the_store_stays_bounded() {
    let (primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    for round in 0..20 {
        primary.write("file", round.to_string());
        follower.copy_once().unwrap();
    }
    assert_eq!(replica.listing(), primary.listing());
    let packs = replica.files(FileType::Pack).len();
    assert!(packs <= 12, "{packs} packs");
}

/// Leaves `site` as a crash in the restore of a handover's last copy would.
fn interrupt_restore(site: &Site, source: &str) -> Received {
    let before = site.store().state();
    let mut follower = site.follow(source);
    let copy = follower.fetch(true).unwrap();
    follower.restore(copy).unwrap();
    let identity = site.store().state().identity.unwrap();
    volume::mark_all(&site.paths.volumes, &identity.with(Content::Partial)).unwrap();
    let interrupted = State {
        pending: Some(copy),
        arriving: Some(PendingRestore {
            identity,
            gaps: Gaps::default(),
            files: 1,
        }),
        ..before
    };
    site.store().update(|state| *state = interrupted).unwrap();
    site.write("file", "sec");
    copy
}

#[test]
fn a_promotion_finishes_a_pending_restore_and_keeps_later_writes() {
    let (primary, source, replica) = pair();
    primary.write("file", "second");
    interrupt_restore(&replica, &source);
    let promoted = replica.serve();
    assert_eq!(replica.listing(), primary.listing());

    replica.write("file", "newer");
    let newer = replica.listing();
    replica.serve();
    let mut demoted = replica.follow(&source);
    demoted.resume().unwrap();
    assert_eq!((demoted.as_of(), replica.listing()), (None, newer.clone()));

    primary.follow(&promoted).copy_once().unwrap();
    assert_eq!(primary.listing(), newer);
}

#[test]
fn a_promotion_falls_back_to_the_last_good_copy() {
    let (primary, source, replica) = pair();
    let good = replica.listing();
    primary.write("file", "second");
    let copy = interrupt_restore(&replica, &source);
    fs::remove_file(
        replica
            .store()
            .files
            .path(FileType::Snapshot, &copy.snapshot),
    )
    .unwrap();
    replica.serve();
    assert_eq!(replica.listing(), good);
}

#[test]
fn an_empty_follower_adopts_the_dataset_only_with_a_complete_copy() {
    let (_primary, source, _) = pair();
    let (other, replica) = (Site::new(), Site::new());
    replica.follow(&other.serve()).transfer().unwrap();
    replica.follow(&source).copy_once().unwrap();
    assert_eq!(fs::read(replica.path("file")).unwrap(), b"first");
}

#[test]
fn a_former_primary_is_not_sent_its_own_files() {
    for is_handover in [true, false] {
        let (former, source, successor) = pair();
        former.write("large", noise(4 << 20));
        if is_handover {
            successor.copy_last(&source).unwrap();
        } else {
            successor.follow(&source).copy_once().unwrap();
            former.order("discard", "9");
            former.order("save", "9");
        }
        // No primary listens there, so the store receives no data over the network.
        let attempt = former.follow("127.0.0.1:1").copy_once();
        assert_eq!(cause(attempt), Some(Cause::Unreachable));
        let pack_bytes = || -> u32 { former.files(FileType::Pack).values().sum() };
        let seeded = pack_bytes();

        let promoted = successor.serve();
        successor.write("file", "second");
        let mut follower = former.follow(&promoted);
        let copy = follower.transfer().unwrap();
        assert!(pack_bytes() - seeded < 1 << 20, "{is_handover}");
        follower.restore(copy).unwrap();
        assert_eq!(former.listing(), successor.listing());
    }
}

#[test]
fn a_small_volume_sends_small_chunks_until_it_has_grown() {
    let (primary, replica) = (Site::new(), Site::new());
    primary.write("table", noise(4 * CHUNK_BYTES));
    let table = File::options()
        .write(true)
        .open(primary.path("table"))
        .unwrap();
    let mut follower = replica.follow(&primary.serve());
    let mut kibibytes_of_a_page = |volume_bytes: u64| {
        replica.order("bytes", &volume_bytes.to_string());
        let mut before = 0;
        for _ in 0..2 {
            table.write_all_at(&noise(8 << 10), 0).unwrap();
            before = follower.meter.transferred;
            follower.copy_once().unwrap();
        }
        assert_eq!(replica.listing(), primary.listing());
        (follower.meter.transferred - before) >> 10
    };
    let sent = [10 << 30, 64 << 30, 1 << 40].map(&mut kibibytes_of_a_page);
    assert_eq!(sent.map(|kibibytes| kibibytes / 64), [1, 1, 16], "{sent:?}");
}
