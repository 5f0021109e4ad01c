//! Asks the hosts of a workload through `Inspection` and `Session` objects, and decrypts their
//! responses with a key that never leaves this process.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read as _,
    time::Duration,
};

use age::pq::Identity;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use clap::Args;
use flate2::read::GzDecoder;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hanse_core::inspection::{Cursor, Denial, LogPage, MAX_CONTAINERS, Query, Response};
use hanse_crds::{Inspection, Session, SessionStatus};
use kube::{
    Api, Client, ResourceExt as _,
    api::{ApiResource, DynamicObject, PostParams},
};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{
    failure::{Asked, Failure},
    federation::{self, INSPECTIONS, SESSIONS},
    parsers::duration,
    question,
};

/// The hosts that are asked at once.
pub(crate) const HOSTS_AT_ONCE: usize = 16;

/// Longer than the operator waits for the leader.
const ANSWERED_WITHIN: Duration = Duration::from_secs(20);

const RETRY_AFTER: Duration = Duration::from_millis(300);

/// Bounds the decompression of another owner's response.
const MAX_RESPONSE_BYTES: u64 = 4 * 1024 * 1024;

/// Each request is three writes to the asker's API server, so a host that always has more lines is
/// read no faster than this.
const LEAST_TURN: Duration = Duration::from_millis(100);
const BYTES_PER_SECOND: u32 = 1024 * 1024;

/// The cursors after a page. A host whose operator is starting omits containers, so their cursors
/// stay while there is room.
pub(crate) fn advance(
    before: BTreeMap<String, Cursor>,
    page: &LogPage,
) -> BTreeMap<String, Cursor> {
    let streams = page.streams.iter().take(MAX_CONTAINERS);
    let mut cursors: BTreeMap<_, _> = streams
        .filter_map(|it| Some((it.name.clone(), it.cursor.clone()?)))
        .collect();
    let mut absent: Vec<_> = before
        .into_iter()
        .filter(|(name, _)| !cursors.contains_key(name))
        .collect();
    absent.sort_by_key(|(_, cursor)| std::cmp::Reverse(cursor.time));
    absent.truncate(MAX_CONTAINERS - cursors.len());
    cursors.extend(absent);
    cursors
}

/// The arguments that select a workload and its hosts.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Ask only these members. The default is all hosts of the workload.
    #[arg(long, value_name = "MEMBER", value_delimiter = ',')]
    member: Vec<String>,
    /// How long to retry while there is no leader, or a host is busy.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    timeout: Duration,
}

/// One host's response, or the reason for none.
pub(crate) type Outcome = Result<Response, Denial>;

/// The client for one workload.
pub(crate) struct Inspector {
    client: Client,
    namespace: String,
    workload: String,
    members: BTreeSet<String>,
    patience: Duration,
    identity: Identity,
}

impl Inspector {
    pub(crate) fn new(client: Client, namespace: Option<&str>, selection: &Selection) -> Self {
        let (namespace, workload) = question::workload(namespace, &selection.workload);
        Self {
            members: selection.member.iter().cloned().collect(),
            patience: selection.timeout,
            ..Self::of(client, &namespace, &workload)
        }
    }

    /// For all hosts of a workload, with few retries.
    pub(crate) fn of(client: Client, namespace: &str, workload: &str) -> Self {
        Self {
            client,
            namespace: namespace.to_owned(),
            workload: workload.to_owned(),
            members: BTreeSet::new(),
            patience: 3 * RETRY_AFTER,
            identity: Identity::generate(),
        }
    }

    /// The selected members, or else the current hosts and standbys of the workload.
    pub(crate) async fn hosts(&self) -> Result<BTreeSet<String>, Failure> {
        let workload = federation::workload(&self.client, &self.namespace, &self.workload).await?;
        if !self.members.is_empty() {
            return Ok(self.members.clone());
        }
        let status = workload.status.unwrap_or_default();
        let standbys = status.standbys.into_iter().map(|it| it.member);
        Ok(status
            .placements
            .into_iter()
            .map(|it| it.member)
            .chain(standbys)
            .collect())
    }

    /// Asks all hosts, in the order of their names.
    pub(crate) async fn ask_all(&self, query: &Query) -> Result<Vec<(String, Outcome)>, Failure> {
        let asked = stream::iter(self.hosts().await?).map(async |host| {
            let outcome = self.ask_patiently(&host, query).await?;
            Ok::<_, Failure>((host, outcome))
        });
        let mut outcomes: Vec<_> = asked.buffer_unordered(HOSTS_AT_ONCE).try_collect().await?;
        outcomes.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(outcomes)
    }

    /// Asks one host, and retries while the obstacle may pass.
    pub(crate) async fn ask_patiently(
        &self,
        host: &str,
        query: &Query,
    ) -> Result<Outcome, Failure> {
        Ok(self.ask_for_path(host, query).await?.0)
    }

    /// The same, with the path through which a session reaches the host.
    pub(crate) async fn ask_for_path(
        &self,
        host: &str,
        query: &Query,
    ) -> Result<(Outcome, Option<String>), Failure> {
        let deadline = Instant::now() + self.patience;
        loop {
            match self.exchange(host, query).await? {
                (Err(Denial::Unavailable(_)), _) if Instant::now() < deadline => {
                    sleep(RETRY_AFTER).await;
                }
                answer => return Ok(answer),
            }
        }
    }

    /// Asks one host once. The outer error is a failure of this cluster's API server.
    pub(crate) async fn ask(&self, host: &str, query: &Query) -> Result<Outcome, Failure> {
        Ok(self.exchange(host, query).await?.0)
    }

    async fn exchange(
        &self,
        host: &str,
        query: &Query,
    ) -> Result<(Outcome, Option<String>), Failure> {
        let (kind, resource) = if query.is_inspection() {
            (ApiResource::erase::<Inspection>(&()), INSPECTIONS)
        } else {
            (ApiResource::erase::<Session>(&()), SESSIONS)
        };
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &self.namespace, &kind);
        let asked = |verb| Asked::of(verb, resource).within(&self.namespace);
        let started = Instant::now();
        let spec = json!({
            "workload": self.workload, "member": host, "recipient": self.identity.to_public().to_string(), "query": json!(query).to_string(),
        });
        let mut object = DynamicObject::new("", &kind).data(json!({"spec": spec}));
        (object.metadata.name, object.metadata.generate_name) = (None, Some("inspect-".into()));
        let name = federation::answer(asked("create"), api.create(&PostParams::default(), &object))
            .await?
            .name_any();
        let answered = federation::watch(&api, &name, asked("watch"), |found| match found {
            Some(mut object) => {
                serde_json::from_value::<SessionStatus>(object.data["status"].take())
                    .ok()
                    .filter(|it| !it.conditions.is_empty())
                    .map(Some)
            }
            None => Some(None),
        });
        let status = timeout(ANSWERED_WITHIN, answered).await;
        federation::delete(&api, &name, asked("delete")).await?;
        Ok(match status.unwrap_or(Ok(None))? {
            Some(status) => {
                let bytes = status.response.as_ref().map_or(0, String::len);
                let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
                sleep_until(
                    started + LEAST_TURN.max(Duration::from_secs(1) * bytes / BYTES_PER_SECOND),
                )
                .await;
                let path = status.path.clone();
                (self.open(status), path)
            }
            None => {
                let cause =
                    "the operator of this cluster did not answer: see `kubectl hanse status`";
                (Err(Denial::Unavailable(cause.into())), None)
            }
        })
    }

    fn open(&self, mut status: SessionStatus) -> Outcome {
        if let Some(ciphertext) = status.response {
            return self.decrypt(&ciphertext).ok_or_else(|| {
                Denial::Refused("its response cannot be decrypted or parsed".into())
            });
        }
        let condition = status.conditions.swap_remove(0);
        Err(match condition.reason.as_str() {
            "Unavailable" => Denial::Unavailable(condition.message),
            "HostDown" => Denial::HostDown(condition.message),
            _ => Denial::Refused(condition.message),
        })
    }

    fn decrypt(&self, ciphertext: &str) -> Option<Response> {
        let packed =
            age::decrypt(&self.identity, &BASE64_STANDARD.decode(ciphertext).ok()?).ok()?;
        let mut json = Vec::new();
        GzDecoder::new(&packed[..])
            .take(MAX_RESPONSE_BYTES)
            .read_to_end(&mut json)
            .ok()?;
        serde_json::from_slice(&json).ok()
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::inspection::LogStream;

    use super::*;

    fn page(pods: std::ops::Range<i64>) -> LogPage {
        let stream = |time| LogStream {
            name: format!("web-{time}/web"),
            cursor: Some(Cursor {
                time,
                ..Cursor::default()
            }),
            ..LogStream::default()
        };
        LogPage {
            streams: pods.map(stream).collect(),
            ..LogPage::default()
        }
    }

    #[test]
    fn an_empty_page_keeps_the_cursors_and_new_pods_push_out_the_oldest() {
        let first = advance(BTreeMap::new(), &page(0..3));
        assert_eq!(advance(first.clone(), &page(0..0)), first);
        let full = advance(first, &page(100..163));
        assert_eq!(full.len(), MAX_CONTAINERS);
        assert!(full.contains_key("web-2/web") && !full.contains_key("web-1/web"));
    }
}
