//! Keeps the board up to date from the API server.

use std::{fmt::Debug, pin::pin, sync::Mutex, time::Duration};

use futures::StreamExt as _;
use kube::{
    Api, Client, Resource,
    runtime::watcher::{self, Event},
};
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use super::board::{Board, Source, lock};
use crate::{failure::Asked, federation};

const POLL_EVERY: Duration = Duration::from_secs(1);

/// Between a failed watch and the next list.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// Bounds the time for which a connection that died without a FIN goes unnoticed.
const WATCH_SECONDS: u32 = 20;

/// Never returns.
pub(super) async fn run(client: &Client, namespace: Option<&str>, board: &Mutex<Board>) {
    let mut asked = Asked::of("watch", federation::WORKLOADS);
    let mut workloads = Api::all(client.clone());
    if let Some(namespace) = namespace {
        asked = asked.within(namespace);
        workloads = Api::namespaced(client.clone(), namespace);
    }
    let members = Watch {
        api: Api::all(client.clone()),
        asked: Asked::of("watch", federation::MEMBERS),
        source: Source::Members,
        apply: Board::apply_member,
    };
    let workloads = Watch {
        api: workloads,
        asked,
        source: Source::Workloads,
        apply: Board::apply_workload,
    };
    tokio::join!(
        poll_federation(client, board),
        members.run(board),
        workloads.run(board)
    );
}

/// Polled, not watched: each answer also proves that the API server is there.
async fn poll_federation(client: &Client, board: &Mutex<Board>) {
    loop {
        match tokio::join!(federation::federation(client), federation::now(client)) {
            (Ok(federation), now) => lock(board).set_federation(federation, now),
            (Err(failure), _) => lock(board).fail(Source::Federation, &failure),
        }
        sleep(POLL_EVERY).await;
    }
}

struct Watch<K> {
    api: Api<K>,
    asked: Asked,
    source: Source,
    apply: fn(&mut Board, Event<K>),
}

impl<K: Resource + Clone + DeserializeOwned + Debug + Send + 'static> Watch<K> {
    /// Starts with a new list after each error: a resumed watch would not say when it has caught
    /// up.
    async fn run(&self, board: &Mutex<Board>) {
        loop {
            let config = watcher::Config::default().timeout(WATCH_SECONDS);
            let mut events = pin!(watcher::watcher(self.api.clone(), config));
            while let Some(event) = events.next().await {
                match event {
                    Ok(event) => (self.apply)(&mut lock(board), event),
                    Err(error) => {
                        lock(board).fail(self.source, &self.asked.clone().failed_to_watch(error));
                        break;
                    }
                }
            }
            sleep(RETRY_AFTER).await;
        }
    }
}
