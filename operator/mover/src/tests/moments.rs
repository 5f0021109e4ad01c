//! Point-in-time copies. A thread simulates the application, and a lock pauses that thread.

use std::{
    fs,
    os::unix::fs::FileExt as _,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant, SystemTime},
};

use parking_lot::{Condvar, Mutex};

use super::{Site, noise};
use crate::{
    Pausable, Primary, base::problem, primary::pause::obey_pauses_up_to,
    schedule::until_common_start,
};

#[derive(Default)]
struct Pod {
    is_stopped: Mutex<bool>,
    resumed: Condvar,
    hangs: AtomicBool,
    has_ended: AtomicBool,
    steps: AtomicU64,
    stops: AtomicU64,
}

impl Pausable for Pod {
    fn stop(&self, _: Instant) -> bool {
        *self.is_stopped.lock() = true;
        self.stops.fetch_add(1, SeqCst);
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
    // The application has ended before a handover, so the last copy needs no pause.
    replica.copy_last(&source).unwrap();
    assert_eq!(replica.read("a"), "1");
}

#[test]
fn a_large_file_arrives_whole_after_writes_holes_growth_and_truncation() {
    let (primary, source, _pod) = paused_primary();
    primary.write("table", noise(3 << 20));
    fs::hard_link(primary.path("table"), primary.path("twin")).unwrap();
    let table = fs::File::options()
        .write(true)
        .open(primary.path("table"))
        .unwrap();
    let (replica, mut random) = (Site::new(), fastrand::Rng::with_seed(1));
    let mut follower = replica.follow(&source);
    for _ in 0..12 {
        table.set_len(random.u64(1 << 20..4 << 20)).unwrap();
        table
            .write_all_at(&noise(random.usize(..40_000)), random.u64(..4 << 20))
            .unwrap();
        table
            .write_all_at(&[0; 16_000], random.u64(..1 << 20))
            .unwrap();
        follower.copy_once().unwrap();
        assert_eq!(replica.listing(), primary.listing());
    }
    assert_eq!(
        fs::read_dir(primary.paths.store.join("shadows"))
            .unwrap()
            .count(),
        1
    );
}

#[test]
fn more_large_files_than_are_open_at_once_arrive_from_one_moment() {
    let (primary, source, pod) = paused_primary();
    let names: Vec<_> = (0..70).map(|number| format!("table-{number}")).collect();
    let create = |name| fs::File::create(primary.path(name)).unwrap();
    let tables: Vec<_> = names.iter().map(String::as_str).map(create).collect();
    let transaction = |step: u64| {
        for table in &tables {
            table.write_all_at(&step.to_le_bytes(), 1 << 20).unwrap();
        }
    };
    pod.step(transaction);
    let replica = Site::new();
    let copied = thread::scope(|scope| {
        scope.spawn(|| {
            while !pod.has_ended.load(SeqCst) {
                pod.step(transaction);
            }
        });
        let copied = replica.follow(&source).copy_once();
        pod.has_ended.store(true, SeqCst);
        copied
    });
    copied.unwrap();
    let step_in = |name: &String| fs::read(replica.path(name)).unwrap().split_off(1 << 20);
    assert!(names.iter().all(|name| step_in(name) == step_in(&names[0])));
}

#[test]
fn followers_that_ask_together_share_their_pauses() {
    let (primary, source, pod) = paused_primary();
    let replicas = [(); 3].map(|()| Site::new());
    let mut followers = replicas.each_ref().map(|replica| replica.follow(&source));
    for number in 0..5 {
        primary.write("a", number.to_string());
        thread::scope(|scope| {
            for follower in &mut followers {
                scope.spawn(|| follower.copy_once().unwrap());
            }
        });
        assert!(
            replicas
                .iter()
                .all(|replica| replica.read("a") == number.to_string())
        );
    }
    assert!(
        pod.stops.load(SeqCst) < 15,
        "each copy has had a pause of its own"
    );

    let (interval, early) = (Duration::from_mins(1), SystemTime::UNIX_EPOCH);
    let start = early + until_common_start("files:7446", interval, early);
    let late = start - Duration::from_millis(1);
    assert_eq!(
        late + until_common_start("files:7446", interval, late),
        start
    );
}

#[test]
fn a_pause_that_would_be_too_long_is_not_begun() {
    let primary = Site::new();
    primary.order("pause", "true");
    primary.write("table", noise(2 << 20));
    let address = ([127, 0, 0, 1], 0).into();
    let served = Primary::start_with(
        primary.paths.clone(),
        address,
        None,
        None,
        Duration::from_nanos(10),
    )
    .unwrap();
    let pod = Pod::beside(&primary);
    let replica = Site::new();
    let error = replica
        .follow(&served.address().to_string())
        .copy_once()
        .unwrap_err();
    let message = problem::message(&error);
    assert!(
        error.is::<problem::NoMoment>()
            && message.contains("is not paused")
            && message.contains("XFS or Btrfs"),
        "{message}"
    );
    assert_eq!(pod.stops.load(SeqCst), 0);
}
