//! Lets the starts of workloads go before the writes of their statuses.
//!
//! When a cluster is lost, the other clusters get hundreds of workloads at once, and as many
//! statuses change several times meanwhile. An API server that writes both at once starts the last
//! workload twice as late. So statuses and Events of workloads wait while many workloads are
//! queued, and are then written once.

use std::{sync::Arc, time::Duration};

use tokio::{sync::watch, time::timeout};

/// From so many waiting workloads on, statuses wait for them. Fewer delay one another by
/// milliseconds.
const MANY: usize = 16;

/// The longest that statuses wait: people look at them, most of all while something happens.
const PATIENCE: Duration = Duration::from_secs(15);

/// How many workloads wait for their turn to be applied or stopped in this cluster. Clones share
/// it.
#[derive(Debug, Clone, Default)]
pub struct Backlog(Arc<watch::Sender<usize>>);

impl Backlog {
    /// So many wait now.
    pub fn is(&self, waiting: usize) {
        let change = |known: &mut usize| std::mem::replace(known, waiting) != waiting;
        self.0.send_if_modified(change);
    }

    /// Waits until only a few do, but not for long.
    pub async fn is_short(&self) {
        let mut waiting = self.0.subscribe();
        let _ = timeout(PATIENCE, waiting.wait_for(|waiting| *waiting < MANY)).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn statuses_wait_for_many_workloads_and_not_for_long() {
        let backlog = Backlog::default();
        let waited = async || {
            let start = Instant::now();
            backlog.is_short().await;
            start.elapsed()
        };
        assert_eq!(waited().await, Duration::ZERO);
        backlog.is(MANY - 1);
        assert_eq!(waited().await, Duration::ZERO);
        backlog.is(MANY);
        assert_eq!(waited().await, PATIENCE);
        let served = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            backlog.is(0);
        };
        assert_eq!(tokio::join!(waited(), served).0, Duration::from_secs(1));
    }
}
