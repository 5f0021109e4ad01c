//! Copies of one moment. A thread is the application, and a lock stops it.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
    time::Instant,
};

use parking_lot::{Condvar, Mutex};

use super::{Site, noise};
use crate::{Pausable, pause::obey_pauses_up_to, problem};

#[derive(Default)]
struct Pod {
    is_stopped: Mutex<bool>,
    resumed: Condvar,
    hangs: AtomicBool,
    has_ended: AtomicBool,
    steps: AtomicU64,
}

impl Pausable for Pod {
    fn stop(&self, _: Instant) -> bool {
        *self.is_stopped.lock() = true;
        !self.hangs.load(SeqCst)
    }

    fn resume(&self) {
        *self.is_stopped.lock() = false;
        self.resumed.notify_all();
    }
}

impl Pod {
    /// Starts a fence for the primary of `site`, and waits until it holds its lock.
    fn beside(site: &Site) -> Arc<Self> {
        let pod = Arc::new(Self::default());
        let (store, fenced) = (site.paths.store.clone(), pod.clone());
        thread::spawn(move || obey_pauses_up_to(super::MAX_PAUSE, &store, &*fenced));
        let running = site.paths.store.join("pause.running");
        while fs::File::open(&running).unwrap().try_lock().is_ok() {
            thread::yield_now();
        }
        pod
    }

    /// Runs one step of the application once it may run.
    fn step(&self, work: impl FnOnce(u64)) {
        let mut is_stopped = self.is_stopped.lock();
        self.resumed
            .wait_while(&mut is_stopped, |is_stopped| *is_stopped);
        work(self.steps.fetch_add(1, SeqCst));
        parking_lot::MutexGuard::unlock_fair(is_stopped);
    }
}

fn paused_primary() -> (Site, String, Arc<Pod>) {
    let primary = Site::new();
    primary.order("pause", "true");
    primary.write("a", "0");
    let source = primary.serve();
    let pod = Pod::beside(&primary);
    (primary, source, pod)
}

#[test]
fn files_that_change_together_arrive_together() {
    let (primary, source, pod) = paused_primary();
    primary.write("middle", noise(8 << 20));
    primary.write("even/inner", "moves");
    let replica = Site::new();
    let mut follower = replica.follow(&source);
    let transaction = |step: u64| {
        let [from, to] = if step.is_multiple_of(2) {
            ["even", "odd"]
        } else {
            ["odd", "even"]
        };
        primary.write("a", step.to_string());
        fs::rename(primary.path(from), primary.path(to)).unwrap();
        primary.write("z", step.to_string());
    };
    pod.step(transaction);
    let copies: Vec<_> = thread::scope(|scope| {
        scope.spawn(|| {
            while !pod.has_ended.load(SeqCst) {
                pod.step(transaction);
            }
        });
        let copy = |_| {
            let before = pod.steps.load(SeqCst);
            follower.copy_once()?;
            let step: u64 = fs::read_to_string(replica.path("a"))?.parse()?;
            let directory = if step.is_multiple_of(2) {
                "odd"
            } else {
                "even"
            };
            let inner = fs::read_to_string(replica.path(directory).join("inner"))?;
            anyhow::Ok((
                step + 1 >= before,
                fs::read_to_string(replica.path("z"))? == step.to_string(),
                inner,
            ))
        };
        let copies = (0..8).map(copy).collect();
        pod.has_ended.store(true, SeqCst);
        copies
    });
    for copy in copies {
        assert_eq!(copy.unwrap(), (true, true, "moves".to_owned()));
    }
    follower.copy_once().unwrap();
    assert_eq!(replica.listing(), primary.listing());
}

#[test]
fn a_pause_past_its_limit_ends_and_leaves_the_last_good_copy() {
    let (primary, source, pod) = paused_primary();
    let replica = Site::new();
    let mut follower = replica.follow(&source);
    follower.copy_once().unwrap();
    primary.write("a", "1");
    pod.hangs.store(true, SeqCst);
    for _ in 0..2 {
        let message = problem::message(&follower.copy_once().unwrap_err());
        assert!(
            message.contains("the pause failed: a process did not stop: it reached its limit"),
            "{message}"
        );
        pod.step(|_| {});
    }
    assert_eq!(replica.read("a"), "0");
    // The application has ended before a handover, so that needs no pause.
    replica.copy_last(&source).unwrap();
    assert_eq!(replica.read("a"), "1");
}
