//! Answers the fences of this member, and gathers promises for them from the other gateways.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Query, State},
    http::StatusCode,
    routing::get,
};
use futures::future::join_all;
use hanse_core::{
    failsafe::{PROMISE, record::Petition, relay::Round},
    fence::{Extension, Question},
    gateway::Tenant,
    id::{MemberName, WorkloadKey},
};
use serde::Deserialize;
use tokio::time::timeout;
use tracing::debug;

use super::{
    promises::{FIRST_PROMISE, NEXT_PROMISE},
    router::Router,
};
use crate::peer::tunnel::Request;

/// The route at which fences ask. It answers at once, from the promises of earlier rounds.
pub(super) fn routes(router: Arc<Router>) -> axum::Router {
    axum::Router::new()
        .route("/promises", get(answer))
        .with_state(router)
}

/// The name of a fence has the UID of its pod, which other tenants cannot read.
#[derive(Deserialize)]
struct Asker {
    fence: String,
}

async fn answer(
    State(router): State<Arc<Router>>,
    Query(question): Query<Question>,
    Query(asker): Query<Asker>,
) -> Result<Json<Extension>, (StatusCode, &'static str)> {
    let refusal = |why| (StatusCode::FORBIDDEN, why);
    let identity = router.identity.borrow().clone();
    let identity = identity.ok_or_else(|| refusal("this gateway has no key yet\n"))?;
    let outlook = router
        .promises
        .note_question(&question.workload, &asker.fence)
        .ok_or_else(|| refusal("this gateway has no orders about this fence\n"))?;
    if let Some(round) = outlook.round {
        let gathering = gather(router.clone(), question.workload.clone(), round);
        tokio::spawn(timeout(PROMISE, gathering));
    }
    if outlook.left.is_zero() {
        return Err(refusal(
            "not every follower has promised, or a pod of the application is dead\n",
        ));
    }
    let (key, left) = (identity.signing_key(), Some(outlook.left));
    Ok(Json(Extension::sign(&key, &question, outlook.epoch, left)))
}

async fn gather(router: Arc<Router>, workload: WorkloadKey, round: Round) {
    let promises = &router.promises;
    let has_succeeded = match &round.successors {
        Some(successors) => {
            let calls = successors
                .iter()
                .map(|member| call(&router, &workload, member, round.is_running));
            join_all(calls).await.iter().all(Option::is_some)
        }
        None => {
            promises
                .recorder
                .ask(workload.clone(), Petition::Following)
                .await
        }
    };
    if !has_succeeded {
        return;
    }
    promises.note_success(&workload, &round);
    if round.successors.is_some() {
        promises.recorder.ask(workload, Petition::Running).await;
    }
}

/// Returns `Some` if `successor` has promised. Each call is a new TLS connection to a pinned key,
/// so no earlier promise can pass for its answer.
async fn call(
    router: &Router,
    workload: &WorkloadKey,
    successor: &MemberName,
    is_running: bool,
) -> Option<()> {
    let tenant = Tenant::of(workload);
    let table = router.tenants.lock().get(&tenant)?.current();
    let gateway = &table.view.peers.get(successor)?.gateway;
    let identity = router.identity.borrow().clone()?;
    let port = if is_running {
        NEXT_PROMISE
    } else {
        FIRST_PROMISE
    };
    let request = Request {
        tenant,
        service: workload.name.to_string(),
        port: Some(port.to_owned()),
        client: None,
    };
    let answer = Box::pin(identity.call(gateway, &request)).await;
    answer
        .inspect_err(|error| debug!(%workload, %successor, %error, "got no promise"))
        .ok()
        .map(drop)
}
