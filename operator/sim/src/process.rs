//! One process on a simulated machine: a runtime whose clock may run fast or slow, and which can be
//! stopped for a while.
//!
//! turmoil gives all its hosts the same time in each step. So operators have runtimes of their own,
//! and turmoil is their network ([`network`](crate::network)).

use std::time::Duration;

use hanse_core::lease::CLOCK_RATE_TOLERANCE_PER_MILLE;
use tokio::{
    runtime::{Builder, RngSeed, Runtime, UnhandledPanic},
    task::LocalSet,
    time::{Instant, advance, sleep},
};
use tracing::info_span;

use crate::{seeded::Seeded, world::elapsed};

/// The clock by which the processes of a machine measure time. Its reading does not depend on these
/// processes.
#[derive(Debug, Clone, Copy)]
pub struct MachineClock {
    per_mille: u64,
}

impl MachineClock {
    /// A clock that is as wrong as Hanse tolerates, at most.
    #[must_use]
    pub fn new(random: &Seeded) -> Self {
        let tolerated = u64::from(CLOCK_RATE_TOLERANCE_PER_MILLE);
        Self {
            per_mille: random.between(1_000 - tolerated, 1_000 + tolerated + 1),
        }
    }

    /// The present time, in whole milliseconds, as timers count.
    #[must_use]
    pub fn now(self) -> Duration {
        let millis = elapsed().as_millis() * u128::from(self.per_mille) / 1_000;
        Duration::from_millis(u64::try_from(millis).unwrap_or(u64::MAX))
    }
}

/// A running process. It ends when this is dropped.
pub struct Process {
    name: String,
    runtime: Runtime,
    tasks: LocalSet,
    clock: MachineClock,
    /// The clock's time when the process ran last.
    ran_until: Duration,
    /// How often it was stopped, less how often it was to go on.
    stops: u32,
    /// The simulated time until which it is paused.
    paused_until: Option<Duration>,
}

impl Process {
    /// Starts `software` on the machine `name` with this clock. `random` decides in which order its
    /// tasks run.
    ///
    /// # Panics
    ///
    /// If the runtime cannot be built. Without sockets it needs nothing of this machine.
    #[must_use]
    pub fn start(
        name: &str,
        software: impl Future<Output = ()> + 'static,
        clock: MachineClock,
        random: &Seeded,
    ) -> Self {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .rng_seed(RngSeed::from_bytes(&random.bytes()))
            .unhandled_panic(UnhandledPanic::ShutdownRuntime)
            .build()
            .expect("a runtime without sockets");
        let mut tasks = LocalSet::new();
        tasks.unhandled_panic(UnhandledPanic::ShutdownRuntime);
        tasks.spawn_local(software);
        Self {
            name: name.to_owned(),
            runtime,
            tasks,
            clock,
            ran_until: clock.now(),
            stops: 0,
            paused_until: None,
        }
    }

    /// Lets it run for as long as its clock advanced since it ran last.
    pub fn run(&mut self) {
        if self
            .paused_until
            .take_if(|until| *until <= elapsed())
            .is_some()
        {
            self.go_on();
        }
        if self.stops == 0 {
            let passed = self.passed();
            let _in = info_span!("node", name = self.name).entered();
            let step = async { sleep(passed).await };
            self.tasks.block_on(&self.runtime, step);
        }
    }

    /// Stops it for so long, as a full node or a slow disk does.
    pub fn pause(&mut self, pause: Duration) {
        if !pause.is_zero() {
            self.stop();
            self.paused_until = Some(elapsed() + pause);
        }
    }

    /// Whether a [`pause`](Self::pause) lasts.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.paused_until.is_some()
    }

    /// The time on the clock of its runtime.
    #[must_use]
    pub fn now(&self) -> Instant {
        let _in = self.runtime.enter();
        Instant::now()
    }

    /// Stops it as `SIGSTOP` does: nothing of it runs, and what is sent to it waits.
    pub fn stop(&mut self) {
        self.stops += 1;
    }

    /// Undoes one [`stop`](Self::stop). Returns whether it goes on: whatever was due meanwhile is
    /// due at once.
    pub fn go_on(&mut self) -> bool {
        if self.stops != 1 {
            self.stops = self.stops.saturating_sub(1);
            return false;
        }
        self.stops = 0;
        let passed = self.passed();
        self.tasks.block_on(&self.runtime, advance(passed));
        true
    }

    fn passed(&mut self) -> Duration {
        let now = self.clock.now();
        now.saturating_sub(std::mem::replace(&mut self.ran_until, now))
    }
}
