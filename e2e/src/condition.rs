//! Waits until a condition is true. This crate waits in no other way.
//!
//! A condition is an async closure that checks once. `Ok` means that it is met, `Err` contains what
//! was found instead. So conditions are written with `?` and `ensure!`, and a request that fails
//! means that the condition is not met yet:
//!
//! ```no_run
//! # async fn example(fleet: &hanse_e2e::Fleet) -> anyhow::Result<()> {
//! use anyhow::ensure;
//! use hanse_e2e::{SOON, await_condition};
//!
//! await_condition("lubeck leads", SOON, async || {
//!     let leader = fleet.leader().await?;
//!     ensure!(leader == "lubeck", "{leader} leads");
//!     Ok(())
//! })
//! .await?;
//! # Ok(())
//! # }
//! ```

use std::time::Duration;

use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout_at};

/// The shortest time between two checks. It is far below every timing that is tested (heartbeats of
/// 300 ms and more). A check is one request or two, so waiting takes a few percent of a core.
const POLL: Duration = Duration::from_millis(50);

/// A check that takes longer is followed by a pause of so many times that, up to [`LONGEST_REST`]:
/// kubectl takes a fifth of a second of a core, and what a test waits for needs that core.
const REST: u32 = 2;

/// The longest pause between two checks.
const LONGEST_REST: Duration = Duration::from_secs(1);

/// Several times what any step of a test takes on a loaded machine. Only a failure takes that long.
pub const SOON: Duration = Duration::from_mins(3);

/// A condition was not met in time.
#[derive(Debug, thiserror::Error)]
#[error("not within {} s: {description}; last seen: {last}", timeout.as_secs_f64())]
pub struct ConditionError {
    description: String,
    timeout: Duration,
    last: String,
}

/// Calls `look` until it returns `Ok`, at most for `timeout`. `description` completes the sentence
/// "wait until …".
///
/// A call that does not return is cancelled at the end of `timeout`.
///
/// # Errors
/// When the time is over. The error contains `description` and the last error that `look` returned.
pub async fn await_condition<T>(
    description: impl Into<String>,
    timeout: Duration,
    mut look: impl AsyncFnMut() -> anyhow::Result<T>,
) -> Result<T, ConditionError> {
    let deadline = Instant::now() + timeout;
    let mut last = "nothing: the first check did not end".to_owned();
    loop {
        let began = Instant::now();
        match timeout_at(deadline, look()).await {
            Ok(Ok(seen)) => return Ok(seen),
            Ok(Err(unmet)) => last = format!("{unmet:#}"),
            Err(_elapsed) => {}
        }
        let rest = (began.elapsed() * REST).clamp(POLL, LONGEST_REST);
        sleep_until(deadline.min(Instant::now() + rest)).await;
        if Instant::now() >= deadline {
            return Err(ConditionError {
                description: description.into(),
                timeout,
                last,
            });
        }
    }
}

/// Checks for `duration` that `look` returns `Ok` every time: for things that must not happen.
///
/// # Errors
/// The first error that `look` returned.
pub async fn hold_condition(
    description: impl Into<String>,
    duration: Duration,
    mut look: impl AsyncFnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let description = description.into();
    let deadline = Instant::now() + duration;
    let mut ticks = interval(POLL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while Instant::now() < deadline {
        ticks.tick().await;
        look()
            .await
            .map_err(|seen| seen.context(format!("it did not stay true that {description}")))?;
    }
    Ok(())
}
