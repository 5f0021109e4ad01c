//! The loop of a follower.

use std::{
    sync::mpsc::Receiver,
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;
use parking_lot::Mutex;

use crate::{Follower, problem, status::Status};

/// The wait after a first failure. It doubles with each further failure.
const FIRST_RETRY: Duration = Duration::from_secs(1);
/// The longest wait after a failure, so that a returning primary is noticed soon.
const MAX_RETRY: Duration = Duration::from_secs(10);
/// The time between two starts, so that requests cannot keep a primary scanning.
const MIN_SPACING: Duration = Duration::from_millis(250);

/// Copies once per interval and at each request.
pub(crate) fn follow(
    mut follower: Follower,
    interval: Duration,
    requests: &Receiver<()>,
    status: &Mutex<Status>,
) -> ! {
    let resumed = follower.resume();
    publish(&follower, &resumed, status);
    let mut retry = FIRST_RETRY;
    loop {
        // This copy serves every request so far.
        _ = requests.try_recv();
        let start = Instant::now();
        let outcome = follower.transfer().and_then(|copy| follower.restore(copy));
        publish(&follower, &outcome, status);
        follower.tidy(&outcome);
        let wait = if outcome.is_ok() {
            interval.saturating_sub(start.elapsed())
        } else {
            retry.min(interval)
        };
        retry = if outcome.is_ok() {
            FIRST_RETRY
        } else {
            (retry * 2).min(MAX_RETRY)
        };
        _ = requests.recv_timeout(wait);
        thread::sleep(MIN_SPACING.saturating_sub(start.elapsed()));
    }
}

fn publish(follower: &Follower, outcome: &Result<()>, status: &Mutex<Status>) {
    let problem = outcome.as_ref().err().map(problem::message);
    let previous = {
        let mut status = status.lock();
        status.as_of = follower.as_of();
        std::mem::replace(&mut status.problem, problem.clone())
    };
    match problem {
        Some(problem) if previous.as_ref() != Some(&problem) => {
            tracing::warn!(problem, "the copy failed");
        }
        None if previous.is_some() => tracing::info!("copies succeed again"),
        _ => {}
    }
}
