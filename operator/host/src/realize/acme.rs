//! Accepts the DNS-01 challenges of ACME clients in this cluster, through the HTTP API of acme-dns,
//! which cert-manager and lego speak.
//!
//! Each operator of the member answers, and stores the challenge in an annotation of the route's
//! target. So a challenge outlives a restart, and the active operator's next round signs it into
//! the workload's report.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Json, Router,
    extract::{DefaultBodyLimit, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::post,
};
use hanse_core::{
    id::WorkloadKey,
    traffic::{CHALLENGES_ANNOTATION, StoredChallenges, is_challenge_value},
};
use hanse_operator_member::{
    cluster::{CallError, optional},
    environment::Clock,
};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt as _};
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tracing::info;

use super::objects::{Objects, id::ObjectId, inventory};

/// The key of the Secret `WORKLOAD-acme` that has the accounts, by host name.
const ACCOUNTS: &str = "acmedns.json";

const MIN_PASSWORD_BYTES: usize = 16;
const MAX_REQUEST_BYTES: usize = 1_024;

/// The body of a request.
#[derive(Deserialize)]
struct Update {
    /// The host name, without a wildcard label.
    subdomain: String,
    txt: String,
}

#[derive(Deserialize)]
struct Account {
    password: String,
}

/// The reason why a challenge was not stored.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("`txt` must be the 43 characters of a DNS-01 challenge")]
    NoChallenge,
    #[error(
        "`username` must be OWNER/NAMESPACE/NAME of a workload that this member hosts, and `subdomain` one of its host names without `acmeChallenge`"
    )]
    NotHosted,
    #[error(
        "`password` must have at least {MIN_PASSWORD_BYTES} characters, and must be the password of '{name}' in the key '{ACCOUNTS}' of the Secret '{secret}'"
    )]
    WrongPassword { name: String, secret: String },
    #[error("{0} does not exist yet: try again")]
    NoTarget(ObjectId),
    #[error("failed to store the challenge; try again: {0}")]
    Call(#[from] CallError),
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let code = match self {
            Self::NoChallenge => StatusCode::BAD_REQUEST,
            Self::NotHosted | Self::WrongPassword { .. } => StatusCode::FORBIDDEN,
            Self::NoTarget(_) | Self::Call(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        (code, format!("{self}\n")).into_response()
    }
}

struct Solver {
    objects: Objects,
    /// The operator's namespace, which has the inventories.
    namespace: String,
    clock: Clock,
    /// Any pod may call, so only one request at a time reaches the API server.
    turn: Mutex<()>,
}

/// The route `POST /acme-dns/update`. `namespace` is the operator's namespace.
pub fn acme_routes(client: Client, namespace: &str, clock: &Clock) -> Router {
    let solver = Solver {
        objects: Objects::new(client),
        namespace: namespace.to_owned(),
        clock: clock.clone(),
        turn: Mutex::new(()),
    };
    Router::new()
        .route("/acme-dns/update", post(update))
        .layer(DefaultBodyLimit::max(MAX_REQUEST_BYTES))
        .with_state(Arc::new(solver))
}

async fn update(
    State(solver): State<Arc<Solver>>,
    headers: HeaderMap,
    body: axum::body::Bytes,
) -> Result<Response, Refusal> {
    let header = |name: &str| headers.get(name)?.to_str().ok();
    // Some clients send no `Content-Type`.
    let update = serde_json::from_slice::<Update>(&body).ok();
    let update = update.filter(|update| is_challenge_value(&update.txt));
    let update = update.ok_or(Refusal::NoChallenge)?;
    let key = header("x-api-user").and_then(|user| user.parse().ok());
    let key = key.ok_or(Refusal::NotHosted)?;
    let password = header("x-api-key").unwrap_or_default();
    Box::pin(solver.present(&key, password, &update)).await?;
    info!(workload = %key, name = update.subdomain, "took an ACME challenge");
    Ok(Json(json!({"txt": update.txt})).into_response())
}

impl Solver {
    async fn present(
        &self,
        key: &WorkloadKey,
        password: &str,
        update: &Update,
    ) -> Result<(), Refusal> {
        let _turn = self.turn.lock().await;
        let maps = Api::namespaced(self.objects.client.clone(), &self.namespace);
        let found = inventory::find_in(&maps, key).await?;
        let store = found.and_then(|mut found| found.challenge_stores.remove(&update.subdomain));
        let store = store.ok_or(Refusal::NotHosted)?;
        let secret = format!("{}-acme", key.name);
        let secrets = Api::<Secret>::namespaced(self.objects.client.clone(), &store.namespace);
        let found = optional(secrets.get(&secret)).await?;
        if !found.is_some_and(|found| has_password(&found, &update.subdomain, password)) {
            let name = update.subdomain.clone();
            return Err(Refusal::WrongPassword { name, secret });
        }
        let Some(object) = self.objects.get(&store, "v1").await? else {
            return Err(Refusal::NoTarget(store));
        };
        let (annotation, now_ms) = (
            object.annotations().get(CHALLENGES_ANNOTATION),
            self.clock.now_ms(),
        );
        let mut stored = StoredChallenges::parse(annotation.map(String::as_str), now_ms);
        stored.add(&update.subdomain, &update.txt, now_ms);
        let annotations = json!({CHALLENGES_ANNOTATION: json!(stored).to_string()});
        let patch = json!({"metadata": {"resourceVersion": object.resource_version(), "annotations": annotations}});
        Ok(self.objects.merge(&store, "v1", &patch).await?)
    }
}

/// Whether `password` is the password of the account `name`. Compares hashes, so that the time of
/// the comparison tells nothing about the password.
fn has_password(secret: &Secret, name: &str, password: &str) -> bool {
    let file = secret.data.as_ref().and_then(|data| data.get(ACCOUNTS));
    let accounts: Option<BTreeMap<String, Account>> =
        file.and_then(|file| serde_json::from_slice(&file.0).ok());
    let account = accounts.as_ref().and_then(|accounts| accounts.get(name));
    password.len() >= MIN_PASSWORD_BYTES
        && account
            .is_some_and(|account| Sha256::digest(&account.password) == Sha256::digest(password))
}
