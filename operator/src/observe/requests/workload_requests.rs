//! This owner's requests about one `FederatedWorkload`: the annotations `hanse.dev/data-request` and `hanse.dev/rollout`.
//!
//! An annotation is no part of the specification, so it works in every cluster of the owner and under `GitOps`. It is removed when the
//! ledger has the decision, and replaced by the reason if the decision is rejected. A running operator proposes each request once:
//! a second proposal would restart the pods again, or be rejected as stale although the first proposal took effect.

use std::{collections::BTreeMap, mem, time::Duration};

use hanse_core::{
    command::Command, data::DataDecision, health::bounded, id::WorkloadKey, slice::OwnedWorkload,
    state::Outcome,
};
use hanse_crds::{FederatedWorkload, names};
use kube::{Api, Client, ResourceExt, api::Patch};
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::{
    cluster::{Cluster, local::WatchedWorkloads, merging, optional, watched::ObjectKey},
    uplink::Uplink,
};

/// The time between two looks at all workloads, whose statuses change all the time.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A request that no leader answers in this time is not kept for later.
const DECIDED_WITHIN: Duration = Duration::from_secs(20);

/// Tries to write an answer. Each status update in between is a conflict.
const ANSWER_TRIES: usize = 5;

/// The value of one annotation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Request {
    at: ObjectKey,
    annotation: &'static str,
    text: String,
}

impl Request {
    fn api(&self, client: &Client) -> Api<FederatedWorkload> {
        Api::namespaced(client.clone(), &self.at.0)
    }

    fn is_in(&self, object: &FederatedWorkload) -> bool {
        object.annotations().get(self.annotation) == Some(&self.text)
    }

    /// Asks the API server, because a late event of the watch can show a request that is answered or withdrawn.
    async fn is_open(&self, client: &Client) -> bool {
        let object = optional(self.api(client).get(&self.at.1)).await;
        object.is_ok_and(|object| object.is_some_and(|object| self.is_in(&object)))
    }
}

/// The outcomes that the API server has not taken yet.
type Unanswered = BTreeMap<Request, Result<(), String>>;

/// Observes until it is dropped.
pub(in crate::observe) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    objects: &WatchedWorkloads,
) {
    let mut changes = objects.version();
    let mut unanswered = Unanswered::new();
    loop {
        changes.mark_unchanged();
        let decide = |request| decide(cluster, uplink, request);
        if look(&cluster.client, objects, &mut unanswered, decide).await {
            changes.mark_changed();
        }
        sleep(LOOK_EVERY).await;
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Decides and answers the requests in `objects`. Returns whether there was any request.
async fn look<Deciding: Future<Output = Result<(), String>>>(
    client: &Client,
    objects: &WatchedWorkloads,
    unanswered: &mut Unanswered,
    decide: impl Fn(Request) -> Deciding,
) -> bool {
    let requests = requests_in(objects);
    let mut decided = mem::take(unanswered);
    for request in &requests {
        let outcome = match decided.remove(request) {
            Some(outcome) => outcome,
            None if request.is_open(client).await => decide(request.clone()).await,
            None => continue,
        };
        match answer(client, request, &outcome).await {
            Some(answered) => objects.put(answered),
            None => _ = unanswered.insert(request.clone(), outcome),
        }
    }
    !requests.is_empty()
}

fn requests_in(objects: &WatchedWorkloads) -> Vec<Request> {
    let mut requests = Vec::new();
    for (at, object) in objects.all() {
        let Ok(object) = object else { continue };
        for annotation in [names::DATA_REQUEST_ANNOTATION, names::ROLLOUT_ANNOTATION] {
            let text = object.annotations().get(annotation);
            if let Some(text) = text.filter(|text| !text.starts_with(names::VOTE_REJECTED)) {
                requests.push(Request {
                    at: at.clone(),
                    annotation,
                    text: text.clone(),
                });
            }
        }
    }
    requests
}

async fn decide(cluster: &Cluster, uplink: &Uplink, request: Request) -> Result<(), String> {
    let (namespace, name) = request.at;
    let workload: WorkloadKey = format!("{}/{namespace}/{name}", cluster.owner)
        .parse()
        .map_err(|error| format!("{error}"))?;
    let unreadable = |error| format!("it is no request of `kubectl hanse`: {error}");
    let command = if request.annotation == names::ROLLOUT_ANNOTATION {
        let request = serde_json::from_str(&request.text).map_err(unreadable)?;
        Command::Steer { workload, request }
    } else {
        let decision = serde_json::from_str(&request.text).map_err(unreadable)?;
        data_command(uplink, workload, decision)?
    };
    match timeout(DECIDED_WITHIN, uplink.propose(command)).await {
        Ok(Ok(Outcome::Accepted { .. })) => Ok(()),
        Ok(Ok(Outcome::Rejected { rejection })) => Err(rejection.to_string()),
        Ok(Err(_)) | Err(_) => Err(
            "no leader has answered: see the workload's status once the federation has a quorum"
                .to_owned(),
        ),
    }
}

fn data_command(
    uplink: &Uplink,
    workload: WorkloadKey,
    decision: DataDecision,
) -> Result<Command, String> {
    let slice = uplink.slice().borrow().clone();
    let owned = slice.as_ref().and_then(|slice| slice.workload(&workload));
    if matches!(
        decision,
        DataDecision::Resync { .. } | DataDecision::Rejoin { .. }
    ) && !owned.is_some_and(OwnedWorkload::has_sound_primary)
    {
        return Err(
            "its primary is not ready, so that member may have the last good copy".to_owned(),
        );
    }
    Ok(Command::DecideData { workload, decision })
}

/// Removes the annotation or writes the rejection into it, unless its user has changed it meanwhile.
async fn answer(
    client: &Client,
    request: &Request,
    outcome: &Result<(), String>,
) -> Option<FederatedWorkload> {
    let (api, name) = (request.api(client), &request.at.1);
    let rejection = outcome.as_ref().err();
    let value = rejection.map(|why| format!("{}{}", names::VOTE_REJECTED, bounded(why)));
    for _ in 0..ANSWER_TRIES {
        let object = optional(api.get(name)).await.ok()??;
        if !request.is_in(&object) {
            return Some(object);
        }
        let annotations = json!({request.annotation: value});
        let metadata =
            json!({"resourceVersion": object.resource_version(), "annotations": annotations});
        let patch = Patch::Merge(json!({"metadata": metadata}));
        if let Ok(answered) = optional(api.patch(name, &merging(), &patch)).await {
            return answered;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, convert::Infallible, future::ready, sync::Arc};

    use http::{Method, Response};
    use kube::client::Body;
    use parking_lot::Mutex;
    use serde_json::Value;

    use super::*;

    /// The workload in an API server that answers the next `conflicts` patches with a conflict.
    struct Server {
        has_request: bool,
        conflicts: usize,
    }

    fn workload(has_request: bool) -> Value {
        let (annotations, version) = if has_request {
            (json!({names::ROLLOUT_ANNOTATION: "\"restart\""}), "1")
        } else {
            (json!({}), "2")
        };
        json!({
            "apiVersion": "hanse.dev/v1alpha1", "kind": "FederatedWorkload",
            "metadata": {"namespace": "shop", "name": "web", "resourceVersion": version, "annotations": annotations},
            "spec": {"manifests": [], "placement": {"mode": "Single"}},
        })
    }

    fn client(server: Arc<Mutex<Server>>) -> Client {
        let respond = move |call: http::Request<Body>| {
            let mut server = server.lock();
            let is_patch = call.method() == Method::PATCH;
            let (code, body) = if is_patch && server.conflicts > 0 {
                server.conflicts -= 1;
                (
                    409,
                    json!({"status": "Failure", "reason": "Conflict", "code": 409}),
                )
            } else {
                server.has_request &= !is_patch;
                (200, workload(server.has_request))
            };
            let body = Body::from(body.to_string().into_bytes());
            let response = Response::builder().status(code).body(body).unwrap();
            ready(Ok::<_, Infallible>(response))
        };
        Client::new(tower::service_fn(respond), "default")
    }

    /// The number of proposals in five looks at a cache that has the request. No request is left in the server.
    async fn proposals(server: Server) -> usize {
        let server = Arc::new(Mutex::new(server));
        let (client, objects) = (client(server.clone()), WatchedWorkloads::default());
        objects.put(serde_json::from_value(workload(true)).unwrap());
        let (mut unanswered, proposals) = (Unanswered::new(), Cell::new(0));
        for _ in 0..5 {
            let decide = |_| {
                proposals.set(proposals.get() + 1);
                ready(Ok(()))
            };
            look(&client, &objects, &mut unanswered, decide).await;
        }
        assert!(unanswered.is_empty() && !server.lock().has_request);
        proposals.get()
    }

    #[tokio::test]
    async fn a_request_is_proposed_once_although_its_answer_meets_many_conflicts() {
        let server = Server {
            has_request: true,
            conflicts: 2 * ANSWER_TRIES + 1,
        };
        assert_eq!(proposals(server).await, 1);
    }

    #[tokio::test]
    async fn a_request_that_only_the_cache_still_has_is_not_proposed() {
        let server = Server {
            has_request: false,
            conflicts: 0,
        };
        assert_eq!(proposals(server).await, 0);
    }
}
