//! Asks the gateways of the fence's member for promises while no operator renews the permit.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use anyhow::Context as _;
use futures::{StreamExt as _, stream::FuturesUnordered};
use hanse_core::fence::Extension;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};

use super::{ASK_EVERY, Addresses, LOOK_EVERY, Operators, read_answer};

/// A gateway counts a fence as dead after six of these pauses.
const ASK_GATEWAYS_EVERY: Duration = Duration::from_millis(500);

/// How long a gateway may take to answer. A late answer still has most of its promise, and a question
/// that is given up costs a new connection.
const ANSWERS_WITHIN: Duration = Duration::from_secs(3);

/// The time without a promise after which the fence warns. The first answer never has a promise.
const WARN_AFTER: Duration = Duration::from_secs(3);

/// Never ends.
pub(super) async fn keep_asking(operators: &Operators) {
    let found = Addresses::default();
    tokio::join!(keep_finding(operators, &found), ask_all(operators, &found));
}

/// Gateway pods may be replaced while the operators are away.
async fn keep_finding(operators: &Operators, found: &Addresses) {
    loop {
        sleep(ASK_EVERY).await;
        let now = operators.started.elapsed();
        let name = operators
            .fence
            .lock()
            .gateways_to_ask(now)
            .map(|it| it.name.clone());
        if let Some(name) = name {
            // The addresses from the operator need no DNS.
            _ = found.look_up_one(&name).await;
        }
    }
}

/// Asks every pod each time, because a pod gathers promises only while it hears all fences.
async fn ask_all(operators: &Operators, found: &Addresses) {
    let (mut open, mut next) = (FuturesUnordered::new(), Instant::now());
    // The start of the present attempt, or its last promise; and whether the log shows promises.
    let (mut heard_at, mut is_logged) = (Instant::now(), None);
    loop {
        let answer: anyhow::Result<()> = tokio::select! {
            Some(answer) = open.next() => answer,
            () = sleep_until(next) => {
                let addresses = addresses(operators, found);
                next = Instant::now() + ASK_GATEWAYS_EVERY;
                if addresses.is_empty() {
                    (heard_at, is_logged) = (Instant::now(), None);
                    next = Instant::now() + LOOK_EVERY;
                }
                open.extend(addresses.into_iter().map(|address| ask(operators, address)));
                continue;
            }
        };
        match answer {
            Ok(()) => {
                heard_at = Instant::now();
                if is_logged.replace(true) != Some(true) {
                    info!(
                        "no operator renews this pod's pass, so it runs on the promises of the followers"
                    );
                }
            }
            Err(error) if heard_at.elapsed() >= WARN_AFTER && is_logged != Some(false) => {
                is_logged = Some(false);
                warn!(
                    error = format!("{error:#}"),
                    "no gateway of this member has a promise for this pod"
                );
            }
            Err(_) => {}
        }
    }
}

/// The gateway pods; none while the operators' permit lasts.
fn addresses(operators: &Operators, found: &Addresses) -> BTreeSet<SocketAddr> {
    let fence = operators.fence.lock();
    let gateways = fence.gateways_to_ask(operators.started.elapsed());
    gateways.map_or_default(|gateways| gateways.pods.iter().copied().chain(found.known()).collect())
}

async fn ask(operators: &Operators, address: SocketAddr) -> anyhow::Result<()> {
    let name = operators.name.as_ref().context("this fence has no name")?;
    let question = operators.question();
    let url = format!(
        "http://{address}/promises?workload={}&nonce={}&fence={name}",
        question.workload, question.nonce
    );
    let asked = operators.started.elapsed();
    let request = operators.client.get(url).timeout(ANSWERS_WITHIN);
    let answer: Extension = read_answer(request.send().await?).await?;
    operators.fence.lock().prolong(asked, &question, &answer);
    Ok(())
}
