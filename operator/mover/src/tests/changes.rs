//! A tree that changes while it is copied.

use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    io::Write as _,
    os::unix::fs::FileExt,
    thread,
};

use fastrand::Rng;

use super::{Site, pair};
use crate::{
    base::gaps::Gaps,
    follower::{
        apply::{Memory, apply},
        transfer::{Meter, transfer},
    },
};

const FILES: usize = 8;
const FOLDERS: [&str; 3] = ["a", "m", "z"];
const COPIES: usize = 8;
/// A log grows by records of this length.
const RECORD_BYTES: usize = 64;
/// A file of several pages that is overwritten in place.
const TABLE_BYTES: usize = 96 << 10;

/// Returns random file content that starts with its own length and then repeats one byte.
fn version(random: &mut Rng) -> Vec<u8> {
    let length = random.u32(1..100_000);
    let mut content = length.to_be_bytes().to_vec();
    content.resize(4 + length as usize, random.u8(..));
    content
}

fn is_version(content: &[u8]) -> bool {
    content.split_first_chunk().is_some_and(|(length, rest)| {
        u32::from_be_bytes(*length) as usize == rest.len() && is_uniform(rest)
    })
}

fn is_uniform(bytes: &[u8]) -> bool {
    bytes
        .first()
        .is_none_or(|first| bytes == vec![*first; bytes.len()])
}

/// Replaces, moves, overwrites or extends a file. `places` has the folder of each file that moves.
fn change(site: &Site, places: &mut [&str; FILES], random: &mut Rng) {
    let number = random.usize(..FILES);
    let open = |name: &str, appends| {
        OpenOptions::new()
            .write(true)
            .append(appends)
            .open(site.path(name))
            .unwrap()
    };
    match random.u8(..4) {
        0 => {
            let draft = site.root.path().join("draft");
            fs::write(&draft, version(random)).unwrap();
            fs::rename(draft, site.path(&format!("saved/{number}"))).unwrap();
        }
        1 => {
            let (from, to) = (places[number], FOLDERS[random.usize(..FOLDERS.len())]);
            let path = |folder| site.path(&format!("{folder}/{number}"));
            fs::rename(path(from), path(to)).unwrap();
            places[number] = to;
        }
        2 => {
            let content = vec![random.u8(..); TABLE_BYTES];
            open("table", false).write_all_at(&content, 0).unwrap();
        }
        _ => open("log", true).write_all(&[b'r'; RECORD_BYTES]).unwrap(),
    }
    // Simulate computation between writes. Without this delay, no copy of the table could ever be
    // consistent.
    thread::sleep(std::time::Duration::from_micros(random.u64(..1_500)));
}

/// Asserts that each file is a version that existed, and that no file is missing.
fn check(site: &Site, seed: u64) {
    let mut moving = BTreeSet::new();
    for folder in FOLDERS.into_iter().chain(["saved"]) {
        for entry in fs::read_dir(site.path(folder)).unwrap() {
            let path = entry.unwrap().path();
            assert!(
                is_version(&fs::read(&path).unwrap()),
                "seed {seed}: {path:?} is torn"
            );
            moving.extend(
                path.file_name()
                    .filter(|_| folder != "saved")
                    .map(ToOwned::to_owned),
            );
        }
    }
    let table = fs::read(site.path("table")).unwrap();
    assert!(
        table.len() == TABLE_BYTES && is_uniform(&table),
        "seed {seed}: the table is torn"
    );
    assert_eq!(site.read("log").len() % RECORD_BYTES, 0, "seed {seed}");
    assert_eq!(
        fs::read_dir(site.path("saved")).unwrap().count(),
        FILES,
        "seed {seed}"
    );
    assert_eq!(moving.len(), FILES, "seed {seed}");
}

#[test]
fn every_file_of_a_copy_is_a_version_that_existed() {
    let mut complete = 0;
    for seed in 0..3 {
        let (primary, replica, mut random) = (Site::new(), Site::new(), Rng::with_seed(seed));
        for number in 0..FILES {
            primary.write(&format!("saved/{number}"), version(&mut random));
            primary.write(&format!("a/{number}"), version(&mut random));
        }
        for folder in FOLDERS {
            fs::create_dir_all(primary.path(folder)).unwrap();
        }
        primary.write("table", vec![0; TABLE_BYTES]);
        primary.write("log", "");
        let source = primary.serve();
        let mut follower = replica.follow(&source);
        follower.copy_once().unwrap();
        thread::scope(|scope| {
            let copying = scope.spawn(|| {
                for _ in 0..COPIES {
                    let (before, files) = (follower.as_of(), replica.listing());
                    let gaps = follower
                        .copy_once()
                        .err()
                        .map(|error| error.downcast::<Gaps>().unwrap());
                    assert_eq!(
                        follower.as_of() > before,
                        gaps.is_none(),
                        "seed {seed}: {gaps:?}"
                    );
                    check(&replica, seed);
                    assert!(gaps.is_none() || replica.listing() == files, "seed {seed}");
                    complete += usize::from(gaps.is_none());
                }
            });
            let mut places = ["a"; FILES];
            while !copying.is_finished() {
                change(&primary, &mut places, &mut random);
            }
        });
        replica.copy_last(&source).unwrap();
        assert_eq!(replica.listing(), primary.listing(), "seed {seed}");
    }
    assert!(complete > 0, "no copy was complete");
}

#[test]
fn a_checkpoint_that_rotates_during_a_copy_is_replaced_by_its_successor() {
    let (primary, replica) = (Site::new(), Site::new());
    // These files sort before the checkpoints, so a scan reaches a checkpoint long after it has
    // listed the directory.
    for number in 0..300 {
        primary.write(&format!("a-{number}"), "sample");
    }
    primary.write("checkpoint-0", "weights");
    let source = primary.serve();
    let mut follower = replica.follow(&source);
    for step in 1..=20 {
        thread::scope(|scope| {
            let copying = scope.spawn(|| follower.copy_once());
            // Each step rotates at another moment of the copy.
            thread::sleep(std::time::Duration::from_millis(step * 2));
            primary.write(&format!("checkpoint-{step}"), "weights");
            fs::remove_file(primary.path(&format!("checkpoint-{}", step - 1))).unwrap();
            copying.join().unwrap().unwrap();
        });
        let is_whole = |step| {
            fs::read(replica.path(&format!("checkpoint-{step}")))
                .is_ok_and(|content| content == b"weights")
        };
        assert!(is_whole(step - 1) || is_whole(step), "step {step}");
    }
}

#[test]
fn a_copy_that_lacks_the_log_never_joins_the_log_of_an_earlier_copy() {
    let (mut busy, mut moving, mut unreadable) = <(Gaps, Gaps, Gaps)>::default();
    busy.add_changing("data/log".as_ref());
    moving.add_moving("data/renamed".as_ref());
    unreadable.add("data/log".as_ref(), "permission denied");
    for gaps in [busy, moving, unreadable] {
        let (primary, source, replica) = pair();
        primary.write("log", "first");
        replica.follow(&source).copy_once().unwrap();
        let whole = (replica.listing(), replica.follow(&source).as_of());

        primary.write("file", "second");
        fs::remove_file(primary.path("log")).unwrap();
        let mut store = replica.store();
        let mut delivery = transfer(
            &store,
            &source,
            &replica.paths,
            false,
            None,
            &mut Meter::default(),
        )
        .unwrap();
        delivery.gaps = gaps.clone();
        let lacking = apply(
            &mut store,
            &replica.paths.volumes,
            delivery,
            &mut Memory::default(),
        );
        assert_eq!(lacking.unwrap(), gaps);
        assert_eq!((replica.listing(), replica.follow(&source).as_of()), whole);

        primary.write("log", "second");
        replica.follow(&source).copy_once().unwrap();
        assert_eq!(replica.listing(), primary.listing());
    }
}

#[test]
fn volumes_that_an_earlier_release_has_mixed_are_no_copy() {
    let (_primary, source, replica) = pair();
    let path = replica.paths.store.join("state.json");
    let mut state: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    state["gaps"]["is_busy"] = true.into();
    state["whole_as_of"] = state["good"]["as_of"].clone();
    fs::write(path, state.to_string()).unwrap();
    let mut follower = replica.follow(&source);
    assert_eq!(follower.as_of(), None);
    follower.copy_once().unwrap();
    assert!(follower.as_of().is_some());
}
