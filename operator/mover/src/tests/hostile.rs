//! Trees that would write outside the volumes.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    time::SystemTime,
};

use rustic_core::{
    BackupOptions, ReadSource, ReadSourceEntry, RusticResult,
    repofile::{Node, NodeType, SnapshotFile},
};

use super::{Site, cause, describe, pair};
use crate::{Cause, Received};

/// A forged tree. Each entry has its path in the tree, its stored name and its type.
struct Forged(Vec<(&'static str, &'static str, NodeType)>);

impl ReadSource for Forged {
    type Open = &'static [u8];
    type Iter = std::vec::IntoIter<RusticResult<ReadSourceEntry<Self::Open>>>;

    fn size(&self) -> RusticResult<Option<u64>> {
        Ok(None)
    }

    fn entries(&self) -> Self::Iter {
        let entries = self.0.iter().cloned().map(|(path, name, node_type)| {
            let node = Node {
                name: name.to_owned(),
                node_type,
                ..Node::default()
            };
            Ok(ReadSourceEntry {
                path: path.into(),
                node,
                open: Some(b"forged".as_slice()),
            })
        });
        entries.collect::<Vec<_>>().into_iter()
    }
}

/// Stores `tree` as a copy. Also orders the follower to discard its files, so that only the
/// validation of the tree can reject the copy.
fn forge(site: &Site, tree: &Forged) -> Received {
    site.order("discard", "1");
    let (store, options) = (site.store(), BackupOptions::default());
    let snapshot = store
        .indexed()
        .unwrap()
        .archive(
            &options,
            tree,
            SnapshotFile::default(),
            &[PathBuf::from("/")],
        )
        .unwrap();
    Received {
        dataset: store.state().dataset.unwrap(),
        snapshot: *snapshot.id,
        as_of: SystemTime::now(),
    }
}

#[test]
fn a_hostile_tree_is_refused_before_the_first_write() {
    let (_primary, source, replica) = pair();
    let good = replica.listing();
    let link = || NodeType::from_link(Path::new("../.."));
    let trees = [
        vec![
            ("data/x", "..", NodeType::Dir),
            ("data/x/escape", "escape", NodeType::File),
        ],
        vec![("data/x", ".", NodeType::Dir)],
        vec![("data/x", "", NodeType::File)],
        vec![("data/x", "../../escape", NodeType::File)],
        vec![("data/x", r"..\x2f..\x2fescape", NodeType::File)],
        vec![
            ("data/x", "x", link()),
            ("data/x", "x", NodeType::Dir),
            ("data/x/escape", "escape", NodeType::File),
        ],
        vec![("data", "data", link())],
        vec![("other", "other", NodeType::Dir)],
    ];
    for tree in trees.map(Forged) {
        let copy = forge(&replica, &tree);
        assert_eq!(
            cause(replica.follow(&source).restore(copy)),
            Some(Cause::Invalid),
            "{:?}",
            tree.0
        );
        assert_eq!(
            (
                replica.listing(),
                replica.root.path().join("escape").exists()
            ),
            (good.clone(), false)
        );
    }
}

#[test]
fn a_device_node_is_skipped() {
    let (_primary, source, replica) = pair();
    let copy = forge(
        &replica,
        &Forged(vec![
            ("data/device", "device", NodeType::Chardev { device: 0 }),
            ("data/plain", "plain", NodeType::File),
        ]),
    );
    replica.follow(&source).restore(copy).unwrap();
    assert_eq!(
        replica.listing().into_keys().collect::<Vec<_>>(),
        ["data", "data/plain"].map(PathBuf::from)
    );
}

#[test]
fn the_symlinks_of_an_earlier_copy_are_replaced_and_not_followed() {
    let (primary, source, replica) = pair();
    let outside = replica.root.path().join("outside");
    let victim = outside.join("victim");
    fs::create_dir(&outside).unwrap();
    fs::write(&victim, "untouched").unwrap();
    let before = [describe(&outside), describe(&victim)];
    symlink(&outside, primary.path("directory")).unwrap();
    symlink(&victim, primary.path("plain")).unwrap();
    replica.follow(&source).copy_once().unwrap();

    fs::remove_file(primary.path("directory")).unwrap();
    fs::remove_file(primary.path("plain")).unwrap();
    primary.write("directory/victim", "overwritten");
    primary.write("plain", "overwritten");
    replica.follow(&source).copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
    assert_eq!([describe(&outside), describe(&victim)], before);
}
