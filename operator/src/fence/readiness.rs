//! The port of the fence's readiness probe. It is closed while the pod is about to stop in a
//! handover, so that the pod has left its Services before the application gets SIGTERM.

use std::{env, net::Ipv6Addr, time::Duration};

use hanse_core::workload::FENCE_PORT_VARIABLE;
use hanse_mover::listen::available;
use parking_lot::Mutex;
use tokio::{
    net::TcpListener,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use super::LOOK_EVERY;

/// The port stays closed for this long after an operator's last word, because only the acting
/// operator knows of the stop.
const CLOSED_FOR: Duration = Duration::from_secs(3);

/// The time between two attempts to open a port that is in use.
const BIND_AGAIN: Duration = Duration::from_secs(10);

/// Runs until the pod ends. A fence without a readiness probe opens no port.
pub(super) async fn serve(told_to_leave: &Mutex<Option<Instant>>) {
    let port = env::var(FENCE_PORT_VARIABLE).ok();
    let Some(port) = port.and_then(|port| port.parse::<u16>().ok()) else {
        return;
    };
    let leaves = || {
        told_to_leave
            .lock()
            .is_some_and(|told| told.elapsed() < CLOSED_FOR)
    };
    loop {
        let listener =
            match TcpListener::bind(available((Ipv6Addr::UNSPECIFIED, port).into())).await {
                Ok(listener) => listener,
                Err(error) => {
                    warn!(port, %error, "cannot open the port of the readiness probe, retrying");
                    sleep(BIND_AGAIN).await;
                    continue;
                }
            };
        while !leaves() {
            if let Ok(Err(_)) = timeout(LOOK_EVERY, listener.accept()).await {
                sleep(LOOK_EVERY).await;
            }
        }
        drop(listener);
        info!("the pod leaves its Services, because its workload moves");
        while leaves() {
            sleep(LOOK_EVERY).await;
        }
    }
}
