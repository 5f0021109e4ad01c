//! Copies from snapshots. The test does the job of the operator, and `cp` does the job of the
//! storage.

use std::{net::TcpListener, process::Command, sync::Arc, thread};

use super::*;
use crate::{
    SnapshotAnswer,
    primary::snapshot::{Snapshots, reader},
};

struct Source {
    site: Site,
    address: String,
    snapshots: Arc<Snapshots>,
}

impl Source {
    fn new() -> Self {
        let (site, snapshots) = (Site::new(), Arc::<Snapshots>::default());
        site.write("file", "first");
        let listen = ([127, 0, 0, 1], 0).into();
        let primary = Primary::start_with(
            site.paths.clone(),
            listen,
            Some(snapshots.clone()),
            None,
            MAX_PAUSE,
        );
        Self {
            address: primary.unwrap().address().to_string(),
            site,
            snapshots,
        }
    }

    /// Makes one copy to `follower`, and answers the snapshot order with the result of `answer`.
    fn copy(&self, follower: &Site, answer: impl FnOnce() -> SnapshotAnswer) -> Result<()> {
        let outcome = thread::scope(|scope| {
            let copy = scope.spawn(|| follower.follow(&self.address).copy_once());
            let order = loop {
                match self.snapshots.orders().pop() {
                    Some(order) => break order,
                    None => assert!(!copy.is_finished(), "the primary ordered no snapshot"),
                }
                thread::yield_now();
            };
            self.snapshots.answer(order.id, Some(answer()));
            copy.join().unwrap()
        });
        assert!(self.snapshots.orders().is_empty());
        outcome
    }

    fn snapshot_into(&self, clone: &Site) {
        let mut copy = Command::new("cp");
        copy.arg("-a")
            .arg(self.site.path(""))
            .arg(&clone.paths.volumes);
        assert!(copy.status().unwrap().success());
    }
}

fn start_reader(clone: &Site) -> std::net::SocketAddr {
    let (listener, paths) = (
        TcpListener::bind("127.0.0.1:0").unwrap(),
        clone.paths.clone(),
    );
    let address = listener.local_addr().unwrap();
    thread::spawn(move || reader::serve(paths, &listener));
    address
}

#[test]
fn a_copy_has_the_files_of_its_snapshot_and_no_later_write() {
    let (source, follower) = (Source::new(), Site::new());
    for content in ["second", "third"] {
        let clone = Site::new();
        source.site.write("directory/file", content);
        let copied = source.copy(&follower, || {
            source.snapshot_into(&clone);
            source.site.write("directory/file", "later");
            Ok(start_reader(&clone))
        });
        copied.unwrap();
        assert_eq!(follower.read("directory/file"), content);
        assert_eq!(follower.listing(), clone.listing());
    }
}

#[test]
fn a_failed_snapshot_and_an_empty_clone_leave_the_last_copy_and_allow_a_handover() {
    let (source, follower) = (Source::new(), Site::new());
    follower.copy_last(&source.address).unwrap();
    source.site.write("file", "second");
    let empty = Site::new();
    for (answer, cause) in [
        (Err("no class".to_owned()), "the snapshot failed: no class"),
        (Ok(start_reader(&empty)), "lacks the data"),
    ] {
        let error = source.copy(&follower, || answer).unwrap_err();
        let message = problem::message(&error);
        assert!(message.contains(cause), "{message}");
        assert_eq!(follower.read("file"), "first");
    }
    follower.copy_last(&source.address).unwrap();
    assert_eq!(follower.read("file"), "second");
}
