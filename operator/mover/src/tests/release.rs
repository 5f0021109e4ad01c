//! The volumes and stores that the movers of the releases left (`e2e/releases`).

use std::{fs, path::Path};

use flate2::read::GzDecoder;
use rustix::fs::XattrFlags;

use super::Site;
use crate::rewind::{Rewind, rewind};

const WITHOUT_MARKERS: &[u8] = include_bytes!("../../../../e2e/releases/0c3f3fe/movers.tar.gz");
const WITH_AN_OLDER_COPY: &[u8] = include_bytes!("../../../../e2e/releases/500bd83/movers.tar.gz");

/// Also sets the extended attributes, which hold the markers, and the times of the directories.
fn unpack(archive: &[u8], directory: &Path) {
    let open = || tar::Archive::new(GzDecoder::new(archive));
    open().unpack(directory).unwrap();
    for mut entry in open().entries().unwrap().map(Result::unwrap) {
        let path = directory.join(entry.path().unwrap());
        if path.is_dir() {
            fs::File::open(&path)
                .unwrap()
                .set_modified(std::time::UNIX_EPOCH)
                .unwrap();
        }
        for field in entry
            .pax_extensions()
            .unwrap()
            .into_iter()
            .flatten()
            .map(Result::unwrap)
        {
            if let Some(name) = field.key().unwrap().strip_prefix("SCHILY.xattr.") {
                rustix::fs::setxattr(&path, name, field.value_bytes(), XattrFlags::empty())
                    .unwrap();
            }
        }
    }
}

/// The primary and its follower.
fn released(archive: &[u8]) -> [Site; 2] {
    let directory = tempfile::tempdir().unwrap();
    unpack(archive, directory.path());
    ["primary", "follower"].map(|name| {
        let site = Site::new();
        fs::remove_dir_all(&site.paths.volumes).unwrap();
        for part in ["volumes", "store"] {
            fs::rename(
                directory.path().join(name).join(part),
                site.root.path().join(part),
            )
            .unwrap();
        }
        site.order("expect", "true");
        site
    })
}

#[test]
fn a_released_follower_keeps_its_copy_and_follows_a_released_primary() {
    for archive in [WITHOUT_MARKERS, WITH_AN_OLDER_COPY] {
        let [primary, replica] = released(archive);
        let source = primary.serve();
        let mut follower = replica.follow(&source);
        assert!(follower.as_of().is_some());
        primary.write("orders/2", "second order");
        follower.copy_once().unwrap();
        assert_eq!(replica.listing(), primary.listing());
    }
}

#[test]
fn a_released_store_restores_its_whole_copy() {
    for archive in [WITHOUT_MARKERS, WITH_AN_OLDER_COPY] {
        let [_, replica] = released(archive);
        replica.replace_volume();
        replica.serve();
        let files = ["orders/1", "latest", "large", "twin"].map(|name| replica.read(name));
        let (order, large) = ("first order\n".to_owned(), "x".repeat(3_000));
        assert_eq!(files, [order.clone(), order, large.clone(), large]);
    }
}

#[test]
fn a_released_primary_that_lost_its_volume_erases_no_copy() {
    let [primary, replica] = released(WITHOUT_MARKERS);
    primary.replace_volume();
    assert!(replica.follow(&primary.serve()).copy_once().is_err());
    assert_eq!(replica.read("orders/1"), "first order\n");
}

#[test]
fn a_released_store_rewinds_to_its_older_copy() {
    let [_, replica] = released(WITH_AN_OLDER_COPY);
    let as_of = replica.store().state().older[0].listed.as_of;
    rewind(&replica.paths, Rewind { epoch: 1, as_of }).unwrap();
    assert_eq!(replica.read("orders/1"), "draft\n");
}
