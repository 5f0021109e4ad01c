//! A client that notices dead connections and obeys `Retry-After`.

use std::time::Duration;

use hanse_crds::names;
use hyper::{Method, Request, StatusCode, header::RETRY_AFTER};
use kube::{Client, Config, client::Body, runtime::watcher};
use tower::service_fn;

/// A connection that is opened before kube-proxy has written its rules, as after a power cut, never gets an answer. Only a new one
/// does. Two seconds allow for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The API server ends each watch after so many seconds, and the watch resumes without a list. So a healthy connection is never
/// silent for [`READ_TIMEOUT`].
const WATCH_SECONDS: u32 = 25;

/// A connection that is silent for so long is closed: an API server that loses power sends no FIN. It bounds lists too.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest pause after a 429. It has to end within the timeout of a call.
const LONGEST_PAUSE: Duration = Duration::from_secs(8);

/// The settings of every watch.
pub(crate) fn watching() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}

/// A client of the local API server.
pub fn connect(mut config: Config) -> Result<Client, kube::Error> {
    // The callers retry by themselves, with the current state. Retries in the client would send an outdated request.
    config.default_retry = false;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(READ_TIMEOUT);
    config.reset_reader_on_write = true;
    Client::try_from(config).map(pausing)
}

/// Hands a 429 to its caller only after `Retry-After`, so that no retry comes earlier. The probe gets it at once: it is an answer.
fn pausing(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let probe = format!("/federations/{}", names::FEDERATION_NAME);
    let service = service_fn(move |request: Request<Body>| {
        let client = client.clone();
        let is_probe = request.method() == Method::GET && request.uri().path().ends_with(&probe);
        async move {
            let response = client.send(request).await?;
            if response.status() == StatusCode::TOO_MANY_REQUESTS && !is_probe {
                let seconds = response
                    .headers()
                    .get(RETRY_AFTER)
                    .and_then(|it| it.to_str().ok()?.parse().ok());
                tokio::time::sleep(Duration::from_secs(seconds.unwrap_or(1)).min(LONGEST_PAUSE))
                    .await;
            }
            Ok::<_, kube::Error>(response)
        }
    });
    Client::new(service, namespace)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use kube::Api;
    use tokio::time::{Instant, timeout};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::cluster::{CallError, answers, bounded};

    #[tokio::test(start_paused = true)]
    async fn a_429_delays_the_retry_and_counts_as_an_answer() {
        let busy = service_fn(|_: Request<Body>| async {
            hyper::Response::builder()
                .status(429)
                .header(RETRY_AFTER, "3")
                .body(Body::from(b"Too many requests".to_vec()))
        });
        let client = pausing(Client::new(busy, "default"));
        let began = Instant::now();
        let answer = bounded(Api::<Pod>::default_namespaced(client.clone()).get("web")).await;
        assert!(matches!(answer, Err(CallError::Throttled)), "{answer:?}");
        assert_eq!(began.elapsed().as_secs(), 3);
        let (kept, answers) = answers();
        timeout(
            Duration::from_secs(20),
            kept.keep(&client, &CancellationToken::new()),
        )
        .await
        .unwrap_err();
        assert!(answers.elapsed() <= Duration::from_secs(1));
    }
}
