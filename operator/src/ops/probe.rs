//! The clients for `helm test` and for the pods of a rehearsal: the operator's image has no shell
//! and no curl.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::join_all;
use tokio::{
    net::{TcpStream, lookup_host},
    time::{Instant, sleep, timeout},
};

use crate::environment::http_builder;

/// Twice the time for which cluster DNS usually caches the address of a replaced pod.
const READY_WITHIN: Duration = Duration::from_mins(1);

/// The timeout of a request, and the pause after a failed one.
const ATTEMPT: Duration = Duration::from_secs(2);

/// Waits until the operator at each address is ready. The error has the operator's own reason.
#[allow(clippy::print_stdout, reason = "`helm test --logs` shows it")]
pub async fn await_ready(addresses: &[String]) -> anyhow::Result<()> {
    let client = http_builder().no_proxy().timeout(ATTEMPT).build()?;
    let deadline = Instant::now() + READY_WITHIN;
    for address in addresses {
        while let Err(error) = ready(&client, address).await {
            if Instant::now() >= deadline {
                return Err(error).context(format!(
                    "the operator at {address} is not ready; run `kubectl hanse check`"
                ));
            }
            sleep(ATTEMPT).await;
        }
        println!("the operator at {address} is ready");
    }
    Ok(())
}

/// The time for an enforcer of `NetworkPolicies` to learn of a new pod.
const ISOLATED_WITHIN: Duration = Duration::from_secs(30);

/// Waits until no address takes a connection, twice in a row. A name has to resolve first, which
/// shows that the pod's network works.
pub async fn await_isolation(addresses: &[String]) -> anyhow::Result<()> {
    let (deadline, mut blocked) = (Instant::now() + ISOLATED_WITHIN, 0);
    while blocked < 2 {
        let mut results = join_all(addresses.iter().map(|address| is_blocked(address)))
            .await
            .into_iter();
        match results.find_map(Result::err) {
            None => blocked += 1,
            Some(error) if Instant::now() >= deadline => return Err(error),
            Some(_) => blocked = 0,
        }
        sleep(ATTEMPT / 8).await;
    }
    Ok(())
}

async fn is_blocked(address: &str) -> anyhow::Result<()> {
    let resolved = lookup_host(address)
        .await
        .with_context(|| format!("cannot resolve {address}"))?;
    let resolved: Vec<_> = resolved.collect();
    let connected = timeout(ATTEMPT / 2, TcpStream::connect(&resolved[..])).await;
    ensure!(
        !matches!(connected, Ok(Ok(_))),
        "the pod reaches {address}, which its NetworkPolicy forbids"
    );
    Ok(())
}

async fn ready(client: &reqwest::Client, address: &str) -> anyhow::Result<()> {
    let answer = client
        .get(format!("http://{address}/readyz"))
        .send()
        .await?;
    ensure!(
        answer.status().is_success(),
        "{}",
        answer.text().await?.trim()
    );
    Ok(())
}
