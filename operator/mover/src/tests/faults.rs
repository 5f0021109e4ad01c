//! Copies that fail and leave the follower's data as it was.

use std::{
    fs,
    io::{self, Read},
    net::{Shutdown, TcpListener, TcpStream},
    thread,
};

use rustic_core::FileType;

use super::{Site, cause, noise, pair};
use crate::{Cause, Follower, Received, store::CHUNK_BYTES};

/// Forwards one connection and cuts it after `limit` bytes of the primary.
fn cutting_proxy(source: &str, limit: u64) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, primary) = (
        listener.local_addr().unwrap(),
        TcpStream::connect(source).unwrap(),
    );
    thread::spawn(move || {
        let follower = listener.accept().unwrap().0;
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &follower, &mut &primary));
            _ = io::copy(&mut (&primary).take(limit), &mut &follower);
            _ = follower.shutdown(Shutdown::Both);
        });
    });
    address.to_string()
}

/// Transfers a copy and flips a bit in the largest pack.
fn transfer_and_damage(follower: &mut Follower, site: &Site) -> Received {
    let copy = follower.transfer().unwrap();
    let (largest, _) = site
        .files(FileType::Pack)
        .into_iter()
        .max_by_key(|(_, size)| *size)
        .unwrap();
    let path = site.store().files.path(FileType::Pack, &largest);
    let mut pack = fs::read(&path).unwrap();
    pack[CHUNK_BYTES / 2] ^= 1;
    fs::write(path, pack).unwrap();
    copy
}

#[test]
fn a_wrong_secret_is_refused_until_it_is_corrected() {
    let (_primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    fs::write(&replica.paths.secret_file, "other").unwrap();
    assert_eq!(cause(follower.copy_once()), Some(Cause::WrongSecret));
    fs::write(&replica.paths.secret_file, "shared").unwrap();
    follower.copy_once().unwrap();
}

#[test]
fn an_empty_primary_wipes_neither_a_follower_nor_a_former_primary() {
    let (primary, _, replica) = pair();
    let empty = Site::new();
    let source = empty.serve();
    for site in [replica, primary] {
        let before = site.listing();
        assert_eq!(
            cause(site.follow(&source).copy_once()),
            Some(Cause::OtherDataset)
        );
        assert_eq!(site.listing(), before);
    }
}

#[test]
fn an_interrupted_transfer_keeps_the_last_good_copy() {
    let (primary, source, replica) = pair();
    let good = (replica.listing(), replica.follow(&source).as_of());
    primary.write("large", noise(10 * CHUNK_BYTES));
    let mut follower = replica.follow(&cutting_proxy(&source, 9 * CHUNK_BYTES as u64));
    assert_eq!(cause(follower.copy_once()), Some(Cause::Interrupted));
    assert_eq!((replica.listing(), follower.as_of()), good);
    replica.follow(&source).copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
}

#[test]
fn a_damaged_pack_is_rolled_back_and_fetched_again() {
    let (primary, source, replica) = pair();
    let mut follower = replica.follow(&source);
    let good = (replica.listing(), follower.as_of());
    fs::remove_file(primary.path("file")).unwrap();
    primary.write("large", noise(CHUNK_BYTES));
    let copy = transfer_and_damage(&mut follower, &replica);
    let outcome = follower.restore(copy);
    follower.tidy(&outcome);
    assert_eq!(cause(outcome), Some(Cause::Damaged));
    assert_eq!((replica.listing(), follower.as_of()), good);
    follower.copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
}

#[test]
fn a_damaged_copy_leaves_the_newer_files_of_a_former_primary() {
    let (primary, source, replica) = pair();
    replica.serve();
    replica.write("file", "newer");
    let newer = replica.listing();
    replica.order("discard", "7");
    primary.write("large", noise(CHUNK_BYTES));
    let mut follower = replica.follow(&source);
    let copy = transfer_and_damage(&mut follower, &replica);
    assert_eq!(cause(follower.restore(copy)), Some(Cause::Damaged));
    assert_eq!(replica.listing(), newer);
}
