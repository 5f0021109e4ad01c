//! Files of unusual shapes.

use std::{
    fs::{self, File},
    io::Write as _,
    os::unix::fs::{FileExt, MetadataExt},
};

use rustix::fs::{Mode, OFlags, XattrFlags};

use super::{noise, pair};
use crate::{
    base::{problem, xattrs},
    files::survey,
    store::{CHUNK_BYTES, tree::MAX_DEPTH},
};

#[test]
fn holes_stay_holes_and_zeroed_blocks_become_holes() {
    let (primary, source, replica) = pair();
    let file = File::create(primary.path("image")).unwrap();
    for chunk in 0..8 {
        file.write_all_at(&noise(4 << 10), (chunk * CHUNK_BYTES) as u64)
            .unwrap();
    }
    primary.write("punched", noise(CHUNK_BYTES));
    replica.follow(&source).copy_once().unwrap();
    let punched = File::create(primary.path("punched")).unwrap();
    punched
        .write_all_at(b"end", CHUNK_BYTES as u64 - 3)
        .unwrap();
    replica.follow(&source).copy_once().unwrap();

    assert_eq!(replica.listing(), primary.listing());
    for name in ["image", "punched"] {
        let bytes = fs::metadata(replica.path(name)).unwrap().blocks() * 512;
        assert!(bytes <= 64 << 10, "{name} takes {bytes} bytes");
    }
}

#[test]
fn a_path_beyond_the_kernels_limit_is_copied_with_its_hard_link() {
    let (primary, source, replica) = pair();
    let name = "d".repeat(250);
    let mut directory = File::open(primary.path("")).unwrap();
    for _ in 0..40 {
        rustix::fs::mkdirat(&directory, &name, Mode::RWXU).unwrap();
        directory = survey::open(&directory, name.as_ref()).unwrap();
    }
    let flags = OFlags::CREATE | OFlags::WRONLY;
    let deep = rustix::fs::openat(&directory, "deep", flags, Mode::RWXU).unwrap();
    File::from(deep).write_all(b"deep").unwrap();
    let (cwd, flags) = (rustix::fs::CWD, rustix::fs::AtFlags::empty());
    rustix::fs::linkat(&directory, "deep", cwd, primary.path("twin"), flags).unwrap();

    replica.follow(&source).copy_once().unwrap();
    assert_eq!(replica.read("twin"), "deep");
    assert_eq!(fs::metadata(replica.path("twin")).unwrap().nlink(), 2);
    fs::remove_dir_all(primary.path(&name)).unwrap();
    replica.follow(&source).copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
}

#[test]
fn extended_attributes_are_copied_changed_and_removed() {
    let (primary, source, replica) = pair();
    let set = |name, value: &[u8]| {
        rustix::fs::setxattr(primary.path("file"), name, value, XattrFlags::empty()).unwrap();
    };
    let copied = || {
        replica.follow(&source).copy_once().unwrap();
        let file = File::open(replica.path("file")).unwrap();
        ["user.hash", "user.type"].map(|name| xattrs::get(&file, name).unwrap())
    };
    set("user.hash", b"\0\xff");
    set("user.type", b"");
    assert_eq!(copied(), [Some(b"\0\xff".to_vec()), Some(Vec::new())]);
    set("user.hash", b"other");
    rustix::fs::removexattr(primary.path("file"), "user.type").unwrap();
    assert_eq!(copied(), [Some(b"other".to_vec()), None]);
}

#[test]
fn an_entry_that_cannot_be_read_is_named_and_stops_only_a_handover() {
    let (primary, source, replica) = pair();
    fs::create_dir_all(primary.path(&"d/".repeat(MAX_DEPTH))).unwrap();
    primary.write("file", "second");
    let mut follower = replica.follow(&source);
    let before = follower.as_of();
    let message = problem::message(&follower.copy_once().unwrap_err());
    assert!(
        message.ends_with("d/d: the directory is nested too deeply"),
        "{message}"
    );
    assert_eq!(replica.read("file"), "second");
    assert!(follower.as_of() > before);
    assert!(replica.copy_last(&source).is_err());
}
