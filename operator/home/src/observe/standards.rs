//! Keeps this cluster's `FederationRules` and `FederatedQuota`s equal to its vote and its quotas in
//! the ledger, and writes their status.
//!
//! No slice carries these rows. The leader is asked once at the start, and again only while this
//! cluster has such an object.

mod quotas;
mod rules;

use std::{fmt::Debug, sync::Arc, time::Duration};

use hanse_core::{
    command::Command,
    inquiry::{Answer, Question},
    level::Level,
    offers::Overview,
    state::Outcome,
};
use hanse_crds::{FederatedQuota, FederationRules, names};
use hanse_operator_member::{
    cluster::{CallError, Cluster, Failures, applying, optional, watched::Watched, watching},
    uplink::Uplink,
};
use kube::{Api, Resource, ResourceExt as _, api::Patch};
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{PROPOSE_AGAIN, level::level};

/// The least time between two rounds, each of which costs the leader a question.
const PACE: Duration = Duration::from_secs(2);

/// The reason and the message of a condition that does not hold.
type Obstacle = (&'static str, String);

/// Observes until `stop`.
pub(super) async fn run(cluster: &Cluster, uplink: &Uplink, stop: &CancellationToken) {
    let observer = Observer {
        cluster,
        uplink,
        rules: Watched::default(),
        quotas: Watched::default(),
        rejected: Mutex::default(),
    };
    let client = || cluster.client.clone();
    tokio::join!(
        observer.rules.keep(Api::all(client()), watching(), stop),
        observer.quotas.keep(Api::all(client()), watching(), stop),
        stop.run_until_cancelled(Box::pin(observer.keep())),
    );
}

struct Observer<'a> {
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    rules: Watched<FederationRules>,
    quotas: Watched<FederatedQuota>,
    /// The commands that the ledger has rejected within the last minute, each with the time and the
    /// reason.
    rejected: Mutex<Vec<(Command, Instant, String)>>,
}

impl Observer<'_> {
    async fn keep(&self) {
        tokio::join!(self.rules.completed(), self.quotas.completed());
        let (mut rules, mut quotas) = (self.rules.version(), self.quotas.version());
        let (mut slices, mut failures) = (self.uplink.slice(), Failures::default());
        while slices.wait_for(Option::is_some).await.is_ok() {
            rules.mark_unchanged();
            quotas.mark_unchanged();
            let is_too_old = level(slices.borrow_and_update().as_deref()) < Level::STANDARDS;
            let overview = if is_too_old {
                None
            } else {
                self.overview().await
            };
            if overview.is_none() && !is_too_old {
                sleep(PACE).await;
                continue;
            }
            let written = Box::pin(self.round(overview.as_deref())).await;
            if let Some(error) = failures.first(&written) {
                tracing::warn!(%error, "cannot write the status of rules or quotas, retrying");
            }
            sleep(PACE).await;
            let is_used = !self.rules.keys().is_empty() || !self.quotas.keys().is_empty();
            if written.is_ok() {
                tokio::select! {
                    _ = rules.changed() => {}
                    _ = quotas.changed() => {}
                    changed = slices.changed(), if is_used || is_too_old => if changed.is_err() { return },
                    () = sleep(PROPOSE_AGAIN), if is_used => {}
                }
            }
        }
    }

    async fn overview(&self) -> Option<Box<Overview>> {
        let question = Question::Standards { all_members: false };
        match self.uplink.ask(question).await {
            Ok(Answer::Standards { overview }) => Some(overview),
            Ok(_) | Err(_) => None,
        }
    }

    /// `overview` is `None` below the level of rules and quotas.
    async fn round(&self, overview: Option<&Overview>) -> Result<(), CallError> {
        let rules = self.keep_vote(overview).await;
        self.keep_quotas(overview).await.and(rules)
    }

    /// Proposes a command, unless the ledger has just rejected it. Returns the obstacle until the
    /// next round has seen the result.
    async fn propose(&self, command: Command) -> Obstacle {
        let known = {
            let mut rejected = self.rejected.lock();
            rejected.retain(|(_, time, _)| time.elapsed() < PROPOSE_AGAIN);
            let found = rejected.iter().find(|(known, ..)| *known == command);
            found.map(|(.., why)| why.clone())
        };
        if let Some(why) = known {
            return ("Rejected", why);
        }
        if let Ok(Outcome::Rejected { rejection }) = self.uplink.propose(command.clone()).await {
            let why = rejection.to_string();
            self.rejected
                .lock()
                .push((command, Instant::now(), why.clone()));
            return ("Rejected", why);
        }
        (
            "Replicating",
            "the ledger is taking this object in".to_owned(),
        )
    }
}

fn too_old() -> Obstacle {
    let message = "the federation is below level 4: upgrade all voters";
    ("LevelTooLow", message.to_owned())
}

async fn write_status<K>(
    api: &Api<K>,
    object: &Arc<K>,
    status: &impl Serialize,
) -> Result<(), CallError>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let name = object.name_any();
    let patch = json!({"apiVersion": K::api_version(&()), "kind": K::kind(&()), "metadata": {"name": name}, "status": status});
    optional(api.patch_status(&name, &applying(), &Patch::Apply(&patch)))
        .await
        .map(drop)
}

fn rules_key() -> (String, String) {
    (String::new(), names::FEDERATION_NAME.to_owned())
}
