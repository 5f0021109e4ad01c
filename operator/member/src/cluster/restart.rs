//! Starts a detached task again after a panic. Nothing else would notice that it has ended.

use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;

use super::work_queue::backoff;

/// Runs `task` until it ends without a panic.
pub async fn restarting<F: Future<Output = ()>>(task: impl Fn() -> F) {
    let mut failures = 0;
    while AssertUnwindSafe(task()).catch_unwind().await.is_err() {
        tracing::error!("task panicked, restarting it");
        tokio::time::sleep(backoff(failures)).await;
        failures += 1;
    }
}

#[cfg(test)]
mod tests {
    #[tokio::test(start_paused = true)]
    async fn a_task_runs_again_after_each_panic() {
        let runs = std::cell::Cell::new(0);
        super::restarting(|| async { assert_eq!(runs.replace(runs.get() + 1), 2) }).await;
        assert_eq!(runs.get(), 3);
    }
}
