//! A client of `/readyz` for `helm test`: the operator's image has no shell and no curl.

use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::time::{Instant, sleep};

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
