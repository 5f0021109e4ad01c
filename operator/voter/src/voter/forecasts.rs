//! Simulates the loss of every failure domain on a copy of the state, again whenever something has
//! changed.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use hanse_core::{
    capacity::Capacities,
    id::NodeId,
    schedule::{Forecast, Observations, SoftState},
};
use hanse_operator_member::environment::blocking;
use tokio::time::{Instant, sleep};

use super::leader_state::LeaderState;

/// The minimum delay between two forecasts.
const PAUSE: Duration = Duration::from_secs(1);

/// The sleep after each simulated loss, as a multiple of the simulation's duration. So a forecast
/// takes at most a twentieth of one core.
const REST: u32 = 19;

/// The sleep before a forecast if only the members' reported capacities have changed, as they do
/// all the time. It is a multiple of the last forecast's duration, so such forecasts take a
/// two-hundredth of one core.
const REST_FOR_ROOM: u32 = 199;

/// The inputs of a forecast.
#[derive(PartialEq)]
struct Heard {
    decided: Decided,
    capacities: Capacities,
}

/// The inputs of a forecast other than the capacities.
#[derive(PartialEq)]
struct Decided {
    index: u64,
    observations: Arc<Observations>,
    silent_voters: BTreeSet<NodeId>,
}

/// Forecasts until it is aborted.
pub(super) async fn forecast(leader: Arc<LeaderState>) {
    let (mut last, mut took): (Option<Heard>, _) = (None, Duration::ZERO);
    let mut applied = leader.ledger.applied();
    loop {
        sleep(PAUSE).await;
        applied.mark_unchanged();
        let Some(mut heard) = Heard::by(&leader).filter(|heard| last.as_ref() != Some(heard))
        else {
            continue;
        };
        if last.is_some_and(|last| last.decided == heard.decided) {
            tokio::select! {
                () = sleep(took * REST_FOR_ROOM) => {}
                // A new log entry ends the sleep.
                _ = applied.changed() => {}
            }
            heard = Heard::by(&leader).unwrap_or(heard);
        }
        took = forecast_once(&leader, &heard).await;
        last = Some(heard);
    }
}

/// Runs one forecast, and returns its computing time without the sleeps.
async fn forecast_once(leader: &LeaderState, heard: &Heard) -> Duration {
    let state = leader.ledger.state();
    let Decided {
        observations,
        silent_voters,
        ..
    } = &heard.decided;
    let soft = SoftState {
        silent_voters,
        ..SoftState::of_all_heard(observations, &heard.capacities)
    };
    let (mut started, mut worked) = (Instant::now(), Duration::ZERO);
    let mut forecast = blocking(|| Forecast::new(&state, soft));
    loop {
        let took = started.elapsed();
        worked += took;
        sleep(took * REST).await;
        started = Instant::now();
        if !blocking(|| forecast.simulate_next(soft)) {
            break;
        }
    }
    leader.change_standing(|standing| {
        standing.drilled = state.index;
        standing.shortages = forecast.shortages().clone();
    });
    worked
}

impl Heard {
    /// Returns the current inputs, or `None` while members have not reported their capacities or
    /// nothing is planned.
    fn by(leader: &LeaderState) -> Option<Self> {
        let standing = leader.standing();
        let all = leader.lessor(|lessor| lessor.unheard().is_empty());
        (all && !standing.diagnoses.is_empty()).then(|| Self {
            decided: Decided {
                index: leader.ledger.read(|state| state.index),
                observations: leader.observations(),
                silent_voters: standing.silent_voters.clone(),
            },
            capacities: leader.capacities(),
        })
    }
}
