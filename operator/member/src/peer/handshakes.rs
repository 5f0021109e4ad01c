//! The TLS handshakes that are under way. When there are too many, the oldest handshake is dropped,
//! so silent callers cannot lock other callers out. A handshake is dropped only after the time that
//! an honest caller needs, so of thousands of simultaneous callers, the first callers are served
//! first.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Handshakes at once. Each costs one signature and one verification, well under a millisecond, so
/// this many are reached only when callers connect and send nothing.
pub(super) const MAX_HANDSHAKES: usize = 512;

/// The time that each handshake may take at least: a few round trips over a long distance.
const GIVES_WAY_AFTER: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Handshakes(Mutex<Open>);

#[derive(Default)]
struct Open {
    last: u64,
    stops: BTreeMap<u64, (Instant, CancellationToken)>,
}

impl Handshakes {
    /// Runs one of them. `None` if it gave way to a newer one, or none gave way to it.
    pub async fn run<T>(&self, handshake: impl Future<Output = T>) -> Option<T> {
        let stop = CancellationToken::new();
        let number = self.begin(&stop)?;
        let done = stop.run_until_cancelled(handshake).await;
        self.0.lock().stops.remove(&number);
        done
    }

    fn begin(&self, stop: &CancellationToken) -> Option<u64> {
        let mut open = self.0.lock();
        if open.stops.len() >= MAX_HANDSHAKES {
            let oldest = open.stops.first_entry()?;
            if oldest.get().0.elapsed() < GIVES_WAY_AFTER {
                return None;
            }
            oldest.remove().1.cancel();
        }
        open.last += 1;
        let number = open.last;
        open.stops.insert(number, (Instant::now(), stop.clone()));
        Some(number)
    }
}

#[cfg(test)]
mod tests {
    use std::{future, pin::pin, task::Poll};

    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_oldest_handshake_gives_way_and_the_newest_goes_on() {
        let handshakes = Handshakes::default();
        let mut silent: Vec<_> = (0..MAX_HANDSHAKES)
            .map(|_| Box::pin(handshakes.run(future::pending::<()>())))
            .collect();
        for handshake in &mut silent {
            assert_eq!(futures::poll!(handshake), Poll::Pending);
        }
        // When very many call at once, the first of them come through.
        assert_eq!(handshakes.run(async { 7 }).await, None);
        advance(GIVES_WAY_AFTER).await;
        assert_eq!(handshakes.run(async { 7 }).await, Some(7));
        let mut silent = silent.into_iter();
        let (first, second) = (silent.next().unwrap(), pin!(silent.next().unwrap()));
        assert_eq!(first.await, None);
        assert_eq!(futures::poll!(second), Poll::Pending);
    }
}
