//! The time of the local API server's last response.

use std::time::Duration;

use futures::{StreamExt as _, stream::FuturesUnordered};
use hanse_crds::{Federation, names};
use kube::{Api, Client};
use tokio::{
    sync::watch,
    time::{Instant, MissedTickBehavior, interval},
};
use tokio_util::sync::CancellationToken;

use super::{call::bounded, error::CallError};

/// The interval of the requests: the default interval of heartbeats.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// When the local API server last answered. Clones share one value.
#[derive(Debug, Clone)]
pub struct Answers(watch::Receiver<Instant>);

impl Answers {
    /// How long ago that was.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.0.borrow().elapsed()
    }
}

/// The sending side of [`Answers`]: records when the local API server answers.
#[derive(Debug)]
pub struct AnswersKept(watch::Sender<Instant>);

/// Both sides. The count begins now.
#[must_use]
pub fn answers() -> (AnswersKept, Answers) {
    let (kept, answers) = watch::channel(Instant::now());
    (AnswersKept(kept), Answers(answers))
}

impl AnswersKept {
    /// Reads one small object from the API server repeatedly until `stop`. A plain read goes to
    /// etcd, so an API server that has lost etcd does not count as answering. An HTTP error such as
    /// 403 is an answer.
    ///
    /// No request waits for the previous request, and each has the timeout of every call. So
    /// neither a lost answer nor a busy API server looks like an outage.
    pub async fn keep(&self, client: &Client, stop: &CancellationToken) {
        let api: Api<Federation> = Api::all(client.clone());
        let mut ticks = interval(ASK_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut requests = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(answer) = requests.next() => {
                    if !matches!(answer, Err(CallError::Unavailable(_))) {
                        self.0.send_replace(Instant::now());
                    }
                }
                _ = ticks.tick() => requests.push(bounded(api.get(names::FEDERATION_NAME))),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use hyper::{Request, Response};
    use kube::client::Body;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// For how long an API server with this latency counts as silent after a minute.
    async fn silence(latency: Duration) -> Duration {
        let server = tower::service_fn(move |_: Request<Body>| async move {
            sleep(latency).await;
            Response::builder().status(404).body(Body::empty())
        });
        let (client, stop) = (Client::new(server, "default"), CancellationToken::new());
        let (kept, answers) = answers();
        let kept = timeout(Duration::from_mins(1), kept.keep(&client, &stop)).await;
        kept.unwrap_err();
        answers.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn an_api_server_is_silent_only_if_its_calls_time_out() {
        assert!(silence(Duration::from_secs(7)).await <= ASK_EVERY);
        assert_eq!(silence(Duration::from_secs(11)).await.as_secs(), 60);
    }
}
