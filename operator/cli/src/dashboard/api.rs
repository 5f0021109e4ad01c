//! The routes that the page calls. None changes a workload or a member.

use std::sync::{Arc, Mutex};

use axum::{
    Json, Router,
    extract::{Path, Query as Parameters, State},
    middleware,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use hanse_core::{
    id::{MemberName, Namespace, ObjectName},
    inspection::{self, LogQuery, Query},
};
use hanse_crds::{Loss, Question};
use http::StatusCode;
use kube::Client;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::{
    access::{self, Access},
    answers::{self, cleaned},
    board::{self, Board},
    page, summary,
};
use crate::{
    failure::Failure,
    federation,
    inspect::Inspector,
    prose::clean,
    question::{self, Asking},
    usage::this_month,
};

/// The questions to the leader and to hosts that may be open at once, of all tabs together.
const QUESTIONS_AT_ONCE: usize = 16;

/// The lines of each container with which the log view begins.
const FIRST_LINES: u32 = 200;

#[derive(Clone)]
pub(super) struct Backend {
    client: Client,
    asking: Asking,
    board: Arc<Mutex<Board>>,
    questions: Arc<Semaphore>,
}

pub(super) fn router(backend: Backend, access: Arc<Access>) -> Router {
    let workload = Router::new()
        .route("/", get(details))
        .route("/history", get(history))
        .route("/explain", get(explain))
        .route("/pods/{member}", get(pods))
        .route("/events/{member}", get(events))
        .route("/logs/{member}", post(logs));
    let authenticate = middleware::from_fn_with_state(access.clone(), access::authenticate);
    Router::new()
        .route("/api/update", get(update))
        .route("/api/outages", get(outages))
        .route("/api/standards", get(standards))
        .route("/api/usage/{side}", get(usage))
        .route("/api/simulate", post(simulate))
        .nest("/api/workloads/{namespace}/{name}", workload)
        .route_layer(authenticate)
        .with_state(backend)
        .route("/api/token", post(access::redeem_ticket).with_state(access))
        .fallback(get(page::file))
        .layer(middleware::from_fn(access::isolate))
}

/// An error for the page: `{error, hint}`.
struct Problem(StatusCode, Value);

type Reply = Result<Json<Value>, Problem>;

impl Problem {
    fn new(status: StatusCode, error: &str) -> Self {
        Self(status, json!({"error": clean(error)}))
    }

    fn other_answer() -> Self {
        question::other_answer().into()
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        Self(StatusCode::BAD_GATEWAY, board::describe(&failure))
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.0, Json(self.1)).into_response()
    }
}

/// The types refuse every name that would change the path of a request to the API server.
#[derive(Deserialize)]
struct Workload {
    namespace: Namespace,
    name: ObjectName,
}

#[derive(Deserialize)]
struct WorkloadInHost {
    namespace: Namespace,
    name: ObjectName,
    member: MemberName,
}

impl Backend {
    pub(super) fn new(client: Client, asking: Asking, board: Arc<Mutex<Board>>) -> Self {
        Self {
            client,
            asking,
            board,
            questions: Arc::new(Semaphore::new(QUESTIONS_AT_ONCE)),
        }
    }

    /// Runs a question in a task of its own, so that it deletes its object in the cluster even if
    /// the browser hangs up.
    async fn detached<T: Send + 'static>(
        &self,
        question: impl Future<Output = Result<T, Failure>> + Send + 'static,
    ) -> Result<T, Problem> {
        let busy = "too many questions are open: close some tabs of the dashboard";
        let permit = self.questions.clone().try_acquire_owned();
        let permit = permit.map_err(|_| Problem::new(StatusCode::TOO_MANY_REQUESTS, busy))?;
        let task = tokio::spawn(async move {
            let _permit = permit;
            question.await
        });
        match task.await {
            Ok(answer) => Ok(answer?),
            Err(error) => Err(Problem::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                &error.to_string(),
            )),
        }
    }

    async fn ask_leader(&self, question: Question) -> Reply {
        let (client, asking) = (self.client.clone(), self.asking.clone());
        let asked = async move { question::ask(client, &asking, &question).await };
        let answer = answers::of_leader(&self.detached(asked).await?);
        answer.map(Json).ok_or_else(Problem::other_answer)
    }

    async fn ask_host(
        &self,
        target: WorkloadInHost,
        query: Query,
    ) -> Result<inspection::Response, Problem> {
        let (namespace, name) = (target.namespace.as_str(), target.name.as_str());
        let inspector = Inspector::of(self.client.clone(), namespace, name);
        let asked = async move {
            inspector
                .ask_patiently(target.member.as_str(), &query)
                .await
        };
        let outcome = self.detached(asked).await?;
        outcome.map_err(|denial| Problem::new(StatusCode::BAD_GATEWAY, &denial.to_string()))
    }
}

#[derive(Deserialize)]
struct Since {
    since: u64,
}

async fn update(State(backend): State<Backend>, Parameters(asked): Parameters<Since>) -> Reply {
    Ok(Json(board::lock(&backend.board).update(asked.since)))
}

async fn outages(State(backend): State<Backend>) -> Reply {
    backend.ask_leader(Question::Outages {}).await
}

async fn standards(State(backend): State<Backend>) -> Reply {
    backend.ask_leader(Question::Standards {}).await
}

/// This month's usage of the owner's guests for the side `hosted`, or else of its own workloads.
async fn usage(State(backend): State<Backend>, Path(side): Path<String>) -> Reply {
    let (month, hosted) = (this_month().to_string(), side == "hosted");
    backend.ask_leader(Question::Usage { month, hosted }).await
}

async fn simulate(State(backend): State<Backend>, Json(lose): Json<Vec<Loss>>) -> Reply {
    let objects = Vec::new();
    let question = Question::Simulate { lose, objects };
    backend.ask_leader(question).await
}

async fn details(State(backend): State<Backend>, Path(it): Path<Workload>) -> Reply {
    let read = federation::workload(&backend.client, it.namespace.as_str(), it.name.as_str());
    Ok(Json(cleaned(summary::details(&read.await?))))
}

async fn history(State(backend): State<Backend>, Path(it): Path<Workload>) -> Reply {
    let (namespace, name) = (it.namespace.to_string(), it.name.to_string());
    let question = Question::History { namespace, name };
    backend.ask_leader(question).await
}

async fn explain(State(backend): State<Backend>, Path(it): Path<Workload>) -> Reply {
    let (namespace, name) = (it.namespace.to_string(), it.name.to_string());
    let question = Question::Explain { namespace, name };
    backend.ask_leader(question).await
}

async fn pods(State(backend): State<Backend>, Path(target): Path<WorkloadInHost>) -> Reply {
    match backend.ask_host(target, Query::Pods).await? {
        inspection::Response::Pods(rows, more) => {
            Ok(Json(cleaned(json!({"rows": rows, "more": more}))))
        }
        _ => Err(Problem::other_answer()),
    }
}

async fn events(State(backend): State<Backend>, Path(target): Path<WorkloadInHost>) -> Reply {
    match backend.ask_host(target, Query::Events).await? {
        inspection::Response::Events(rows, more) => {
            Ok(Json(cleaned(json!({"rows": rows, "more": more}))))
        }
        _ => Err(Problem::other_answer()),
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LogRequest {
    pod: Option<String>,
    all_containers: bool,
    previous: bool,
    /// From the last page; `None` at first.
    cursors: Option<String>,
}

async fn logs(
    State(backend): State<Backend>,
    Path(target): Path<WorkloadInHost>,
    Json(request): Json<LogRequest>,
) -> Reply {
    let cursors = serde_json::from_str(request.cursors.as_deref().unwrap_or("{}"));
    let query = LogQuery {
        pod: request.pod,
        all_containers: request.all_containers,
        previous: request.previous,
        follow: !request.previous,
        tail: Some(FIRST_LINES),
        cursors: cursors.map_err(|it| Problem::new(StatusCode::BAD_REQUEST, &it.to_string()))?,
        ..LogQuery::default()
    };
    let cursors = query.cursors.clone();
    match backend.ask_host(target, Query::Logs(query)).await? {
        inspection::Response::Logs(page) => Ok(Json(answers::log_page(page, cursors))),
        _ => Err(Problem::other_answer()),
    }
}
