//! Compatibility with the volumes and stores that the movers of earlier releases wrote
//! (`e2e/releases`).

use std::{fs, net::TcpListener, path::Path, sync::Arc, thread, time::Duration};

use flate2::read::GzDecoder;
use rustix::fs::XattrFlags;

use super::{MAX_PAUSE, Site};
use crate::{
    Primary,
    follower::{
        rewind::{Rewind, rewind},
        siblings::Siblings,
    },
};

const WITHOUT_MARKERS: &[u8] = include_bytes!("../../../../e2e/releases/0c3f3fe/movers.tar.gz");
const WITH_AN_OLDER_COPY: &[u8] = include_bytes!("../../../../e2e/releases/500bd83/movers.tar.gz");
const WITH_TWO_SETS: &[u8] = include_bytes!("../../../../e2e/releases/3a0b1f30/movers.tar.gz");

/// Unpacks `archive`, including the extended attributes, which hold the markers, and the mtimes of
/// the directories.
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

/// Unpacks the sites of the primary and its follower from `archive`.
fn released(archive: &[u8]) -> [Site; 2] {
    sites(archive, ["primary", "follower"])
}

fn sites(archive: &[u8], names: [&str; 2]) -> [Site; 2] {
    let directory = tempfile::tempdir().unwrap();
    unpack(archive, directory.path());
    names.map(|name| {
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
    for archive in [WITHOUT_MARKERS, WITH_AN_OLDER_COPY, WITH_TWO_SETS] {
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
    for archive in [WITHOUT_MARKERS, WITH_AN_OLDER_COPY, WITH_TWO_SETS] {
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
    for archive in [WITH_AN_OLDER_COPY, WITH_TWO_SETS] {
        let [_, replica] = released(archive);
        let as_of = replica.store().state().older[0].listed.as_of;
        rewind(&replica.paths, Rewind { epoch: 1, as_of }).unwrap();
        assert_eq!(replica.read("orders/1"), "draft\n");
    }
}

/// Starts the two movers of one member.
fn siblings(sets: &[Site; 2]) -> [Arc<Siblings>; 2] {
    let listeners = [0, 1].map(|set| (set, TcpListener::bind("127.0.0.1:0").unwrap()));
    let addresses = listeners
        .each_ref()
        .map(|(_, it)| it.local_addr().unwrap().to_string());
    listeners.map(|(set, listener)| {
        sets[set].order("sets", &addresses.join("\n"));
        Siblings::start(
            addresses[set].clone(),
            false,
            sets[set].paths.clone(),
            listener,
        )
        .unwrap()
    })
}

#[test]
fn the_released_sets_of_a_follower_keep_one_copy_and_make_the_next_copy_together() {
    let primaries = sites(WITH_TWO_SETS, ["primary", "primary-2"]);
    let replicas = sites(WITH_TWO_SETS, ["follower", "follower-2"]);
    let times = || {
        replicas
            .each_ref()
            .map(|set| set.follow("").as_of().unwrap())
    };
    let released = times();
    assert_eq!(released[0], released[1]);

    let (serving, following) = (siblings(&primaries), siblings(&replicas));
    let sources = [0, 1].map(|set| {
        let (paths, mover) = (primaries[set].paths.clone(), Some(serving[set].clone()));
        let primary =
            Primary::start_with(paths, ([127, 0, 0, 1], 0).into(), None, mover, MAX_PAUSE);
        primaries[set].write("orders/2", format!("second order of set {set}"));
        primary.unwrap().address().to_string()
    });
    thread::scope(|scope| {
        for ((replica, mover), source) in replicas.iter().zip(&following).zip(&sources) {
            scope.spawn(move || {
                let round = if mover.is_first() {
                    mover.begin(|| None).unwrap()
                } else {
                    mover.join(Duration::from_mins(1)).unwrap()
                };
                replica.follow(source).copy_with(mover, &round).unwrap();
            });
        }
    });
    for (replica, primary) in replicas.iter().zip(&primaries) {
        assert_eq!(replica.listing(), primary.listing());
    }
    let next = times();
    assert_eq!(next[0], next[1]);
    assert_ne!(next, released);
}
