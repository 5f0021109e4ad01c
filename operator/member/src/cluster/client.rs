//! A client that notices dead connections and obeys `Retry-After`.

use std::{
    task::{Context, Poll},
    time::Duration,
};

use futures::future::BoxFuture;
use hanse_crds::names;
use hyper::{Method, Request, Response, StatusCode, header::RETRY_AFTER};
use kube::{
    Client, Config,
    client::{Body, ClientBuilder},
    runtime::watcher,
};
use tower::{Service, layer::layer_fn};

/// A connection that is opened before kube-proxy has written its rules, as after a power cut, never
/// gets an answer. Only a new one does. Two seconds allow for one lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The API server ends each watch after so many seconds, and the watch resumes without a list. So a
/// healthy connection is never silent for [`READ_TIMEOUT`].
const WATCH_SECONDS: u32 = 25;

/// A connection that is silent for so long is closed: an API server that loses power sends no FIN.
/// It bounds lists too.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest pause after a 429. It has to end within the timeout of a call.
const LONGEST_PAUSE: Duration = Duration::from_secs(8);

/// The settings of every watch.
pub fn watching() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}

/// A client of the local API server.
pub fn connect(mut config: Config) -> Result<Client, kube::Error> {
    // The callers retry by themselves, with the current state. Retries in the client would send an
    // outdated request.
    config.default_retry = false;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(READ_TIMEOUT);
    config.reset_reader_on_write = true;
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&layer_fn(Pausing))
        .build())
}

/// Hands a 429 to its caller only after `Retry-After`, so that no retry comes earlier. The probe
/// gets it at once: it is an answer.
struct Pausing<S>(S);

impl<S, B> Service<Request<Body>> for Pausing<S>
where
    S: Service<Request<Body>, Response = Response<B>, Future: Send + 'static>,
    B: Send,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let collection = request.uri().path().strip_suffix(names::FEDERATION_NAME);
        let is_probe = request.method() == Method::GET
            && collection.is_some_and(|it| it.ends_with("/federations/"));
        let answer = self.0.call(request);
        Box::pin(async move {
            let response = answer.await?;
            if response.status() == StatusCode::TOO_MANY_REQUESTS && !is_probe {
                let seconds = response
                    .headers()
                    .get(RETRY_AFTER)
                    .and_then(|it| it.to_str().ok()?.parse().ok());
                tokio::time::sleep(Duration::from_secs(seconds.unwrap_or(1)).min(LONGEST_PAUSE))
                    .await;
            }
            Ok(response)
        })
    }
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
        let busy = tower::service_fn(|_: Request<Body>| async {
            Response::builder()
                .status(429)
                .header(RETRY_AFTER, "3")
                .body(Body::from(b"Too many requests".to_vec()))
        });
        let client = Client::new(Pausing(busy), "default");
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
