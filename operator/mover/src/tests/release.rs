//! The volumes and stores that the movers of `0c3f3fe` left (`e2e/releases`).

use std::fs;

use flate2::read::GzDecoder;

use super::Site;

/// The primary and its follower.
fn released() -> [Site; 2] {
    let directory = tempfile::tempdir().unwrap();
    let archive = include_bytes!("../../../../e2e/releases/0c3f3fe/movers.tar.gz");
    let mut archive = tar::Archive::new(GzDecoder::new(&archive[..]));
    archive.unpack(directory.path()).unwrap();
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
    let [primary, replica] = released();
    let source = primary.serve();
    let mut follower = replica.follow(&source);
    assert!(follower.as_of().is_some());
    primary.write("orders/2", "second order");
    follower.copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
}

#[test]
fn a_released_store_restores_its_whole_copy() {
    let [_, replica] = released();
    replica.replace_volume();
    replica.serve();
    let files = ["orders/1", "latest", "large", "twin"].map(|name| replica.read(name));
    let (order, large) = ("first order\n".to_owned(), "x".repeat(3_000));
    assert_eq!(files, [order.clone(), order, large.clone(), large]);
}

#[test]
fn a_released_primary_that_lost_its_volume_erases_no_copy() {
    let [primary, replica] = released();
    primary.replace_volume();
    assert!(replica.follow(&primary.serve()).copy_once().is_err());
    assert_eq!(replica.read("orders/1"), "first order\n");
}
