//! The loop that turns annotations into commands. Each kind of request has a [`Handler`].
//!
//! A running operator decides each request once, however often the answer meets a conflict: a
//! second proposal could restart pods again, or undo a newer request of another cluster.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use hanse_core::health::bounded;
use hanse_crds::names;
use hanse_operator_member::cluster::{
    CallError, merging, optional,
    watched::{Held, ObjectKey, Watched},
    work_queue::{Next, WorkQueue},
};
use kube::{Api, Resource, ResourceExt as _, api::Patch};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The tries to write an answer in one round. Each status update in between is a conflict.
const ANSWER_TRIES: usize = 8;

/// The objects whose requests are decided at once, so that a slow API call holds up no other
/// request.
const AT_ONCE: usize = 4;

/// One annotation.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Request {
    pub(super) annotation: String,
    pub(super) text: String,
}

pub(super) enum Verdict {
    /// The annotation is removed, or its value is replaced by the reason for the rejection.
    Final(Result<(), String>),
    /// The annotation stays, and is decided again at this time.
    Open(Instant),
}

impl Verdict {
    pub(super) fn again_after(wait: Duration) -> Self {
        Self::Open(Instant::now() + wait)
    }
}

pub(super) trait Handler {
    type Object: Resource + Clone + Debug + DeserializeOwned;

    fn api(&self, namespace: &str) -> Api<Self::Object>;

    fn is_request(&self, object: &Self::Object, annotation: &str, text: &str) -> bool;

    async fn decide(&self, object: &Self::Object, request: &Request) -> Verdict;

    /// Clears the problem of the object `name`, whose request is gone.
    fn forget(&self, _name: &str) {}

    /// Another annotation that the answer removes.
    fn companion(_request: &Request) -> Option<String> {
        None
    }
}

/// The last verdict on each request of one object that has no answer yet.
type Verdicts = BTreeMap<Request, Verdict>;

/// Handles the requests in `objects` until `stop`.
pub(super) async fn serve<H: Handler>(
    handler: H,
    objects: &Watched<H::Object, impl Held<H::Object>>,
    stop: &CancellationToken,
) {
    let (handler, work_queue) = (&handler, WorkQueue::new());
    let unanswered = &Mutex::new(BTreeMap::<ObjectKey, Verdicts>::new());
    objects.tell(&work_queue);
    let remembering = |key: ObjectKey| async move {
        let mut verdicts = unanswered.lock().remove(&key).unwrap_or_default();
        let next = round(handler, objects, &key, &mut verdicts).await;
        if !verdicts.is_empty() {
            unanswered.lock().insert(key, verdicts);
        }
        next
    };
    work_queue.work(AT_ONCE, stop, remembering).await;
}

async fn round<H: Handler>(
    handler: &H,
    objects: &Watched<H::Object, impl Held<H::Object>>,
    key: &ObjectKey,
    verdicts: &mut Verdicts,
) -> Next {
    let object = objects.get(key).and_then(Result::ok);
    let requests = object.as_ref().map(|it| requests_in(handler, it));
    let requests = requests.unwrap_or_default();
    if verdicts.keys().any(|known| !requests.contains(known)) {
        verdicts.retain(|known, _| requests.contains(known));
        handler.forget(&key.1);
    }
    let Some(object) = object else {
        return Next::Done;
    };
    let (mut open, mut failed) = (Next::Done, Next::Done);
    for request in requests {
        let verdict = match verdicts.remove(&request) {
            Some(Verdict::Open(due)) if due <= Instant::now() => {
                handler.decide(&object, &request).await
            }
            Some(verdict) => verdict,
            None => match with_request(handler, key, &request).await {
                Ok(Some(_)) => handler.decide(&object, &request).await,
                Ok(None) => continue,
                Err(_) => {
                    failed = Next::Retry;
                    continue;
                }
            },
        };
        match &verdict {
            Verdict::Open(due) => open = open.sooner(Next::After(*due - Instant::now())),
            Verdict::Final(outcome) => match answer(handler, key, &request, outcome).await {
                Ok(()) => continue,
                Err(_) => failed = Next::Retry,
            },
        }
        verdicts.insert(request, verdict);
    }
    // The growing wait after a failure must not slow the petitions of an open vote.
    open.or(failed)
}

fn requests_in<H: Handler>(handler: &H, object: &H::Object) -> Vec<Request> {
    let mut requests = Vec::new();
    for (annotation, text) in object.annotations() {
        if !text.starts_with(names::VOTE_REJECTED) && handler.is_request(object, annotation, text) {
            let (annotation, text) = (annotation.clone(), text.clone());
            requests.push(Request { annotation, text });
        }
    }
    requests
}

/// The object, if it still has the request. Asks the API server, because the watch can show a
/// request that is answered or withdrawn.
async fn with_request<H: Handler>(
    handler: &H,
    (namespace, name): &ObjectKey,
    request: &Request,
) -> Result<Option<H::Object>, CallError> {
    let object = optional(handler.api(namespace).get(name)).await?;
    Ok(object.filter(|it| it.annotations().get(&request.annotation) == Some(&request.text)))
}

/// Removes the annotation or writes the rejection into it, unless its user has changed it
/// meanwhile.
async fn answer<H: Handler>(
    handler: &H,
    key: &ObjectKey,
    request: &Request,
    outcome: &Result<(), String>,
) -> Result<(), CallError> {
    let rejection = outcome.as_ref().err();
    let value = rejection.map(|why| format!("{}{}", names::VOTE_REJECTED, bounded(why)));
    let mut annotations = json!({&request.annotation: value});
    if let Some(companion) = H::companion(request) {
        annotations[companion] = Value::Null;
    }
    for _ in 0..ANSWER_TRIES {
        let Some(object) = with_request(handler, key, request).await? else {
            return Ok(());
        };
        let metadata =
            json!({"resourceVersion": object.resource_version(), "annotations": annotations});
        let patch = Patch::Merge(json!({"metadata": metadata}));
        match optional(handler.api(&key.0).patch(&key.1, &merging(), &patch)).await {
            Err(CallError::Conflict) => {}
            written => return written.map(drop),
        }
    }
    Err(CallError::Conflict)
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, convert::Infallible, future::ready, sync::Arc};

    use hanse_crds::FederatedWorkload;
    use http::{Method, Response};
    use kube::{Client, client::Body};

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

    /// Counts its calls, and accepts each request unless it `stays_open`.
    struct Counter {
        client: Client,
        stays_open: bool,
        proposals: Cell<usize>,
        has_forgotten: Cell<bool>,
        objects: Watched<FederatedWorkload>,
    }

    impl Handler for Counter {
        type Object = FederatedWorkload;

        fn api(&self, namespace: &str) -> Api<FederatedWorkload> {
            Api::namespaced(self.client.clone(), namespace)
        }

        fn is_request(&self, _: &FederatedWorkload, annotation: &str, _: &str) -> bool {
            annotation == names::ROLLOUT_ANNOTATION
        }

        async fn decide(&self, _: &FederatedWorkload, _: &Request) -> Verdict {
            self.proposals.set(self.proposals.get() + 1);
            if self.stays_open {
                Verdict::again_after(Duration::from_mins(1))
            } else {
                Verdict::Final(Ok(()))
            }
        }

        fn forget(&self, _: &str) {
            self.has_forgotten.set(true);
        }
    }

    impl Counter {
        fn new(server: Arc<Mutex<Server>>, stays_open: bool) -> Self {
            Self {
                client: client(server),
                stays_open,
                proposals: Cell::new(0),
                has_forgotten: Cell::new(false),
                objects: Watched::default(),
            }
        }

        /// One round, in which the cache has the request or lacks it.
        async fn look(&self, has_request: bool, verdicts: &mut Verdicts) -> Next {
            self.objects
                .put(serde_json::from_value(workload(has_request)).unwrap());
            round(
                self,
                &self.objects,
                &("shop".into(), "web".into()),
                verdicts,
            )
            .await
        }
    }

    /// The number of proposals in five looks at a cache that has the request. No request is left in
    /// the server.
    async fn proposals(server: Server) -> usize {
        let server = Arc::new(Mutex::new(server));
        let (counter, mut verdicts) = (Counter::new(server.clone(), false), Verdicts::new());
        for _ in 0..5 {
            counter.look(true, &mut verdicts).await;
        }
        assert!(verdicts.is_empty() && !server.lock().has_request);
        counter.proposals.get()
    }

    #[tokio::test(start_paused = true)]
    async fn an_open_request_is_proposed_again_after_its_wait_and_forgotten_when_it_is_withdrawn() {
        let server = Server {
            has_request: true,
            conflicts: 0,
        };
        let counter = Counter::new(Arc::new(Mutex::new(server)), true);
        let mut verdicts = Verdicts::new();
        for (passed, wait, proposals) in [(0, 60, 1), (20, 40, 1), (40, 60, 2)] {
            tokio::time::advance(Duration::from_secs(passed)).await;
            assert_eq!(
                counter.look(true, &mut verdicts).await,
                Next::After(Duration::from_secs(wait))
            );
            assert_eq!(
                (counter.proposals.get(), counter.has_forgotten.get()),
                (proposals, false)
            );
        }
        assert_eq!(counter.look(false, &mut verdicts).await, Next::Done);
        assert!(counter.has_forgotten.get() && verdicts.is_empty());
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
