//! Keeps other web pages and other users of this machine out.
//!
//! Data needs a bearer token, which the page gets in the fragment of its address. It is no cookie,
//! because a browser sends the cookies of 127.0.0.1 to every port there. A foreign `Host` is
//! refused, so a DNS name that is rebound to 127.0.0.1 gets nothing at all.

use std::sync::{Arc, Mutex};

use axum::{
    Json,
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse, Response},
};
use http::{HeaderMap, HeaderValue, StatusCode, header, uri::Authority};
use serde_json::json;
use sha2::{Digest as _, Sha256};

/// With Trusted Types, the browser itself refuses to parse a string as HTML.
const RESPONSE_HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
    ("cache-control", "no-store"),
];

/// The secrets of one run of the dashboard.
pub(super) struct Access {
    token: String,
    /// Can be exchanged for the token once. The browser is started with it, because every user can
    /// read a command line.
    ticket: Mutex<Option<String>>,
}

impl Access {
    pub(super) fn new() -> Self {
        Self {
            token: secret(),
            ticket: Mutex::default(),
        }
    }

    pub(super) fn token(&self) -> &str {
        &self.token
    }

    pub(super) fn issue_ticket(&self) -> String {
        let ticket = secret();
        if let Ok(mut slot) = self.ticket.lock() {
            *slot = Some(ticket.clone());
        }
        ticket
    }
}

fn secret() -> String {
    format!("{:032x}", rand::random::<u128>())
}

/// Compares hashes, so that the time of the comparison says nothing about the secret.
fn presents(headers: &HeaderMap, secret: &str) -> bool {
    let given = headers.get(header::AUTHORIZATION);
    given.is_some_and(|it| Sha256::digest(it) == Sha256::digest(format!("Bearer {secret}")))
}

/// Any port passes, because `ssh -L` may forward another port to this one.
fn is_loopback(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST);
    let authority = host.and_then(|it| Authority::try_from(it.as_bytes()).ok());
    authority.is_some_and(|it| matches!(it.host(), "127.0.0.1" | "localhost" | "[::1]"))
}

/// The middleware of all routes.
pub(super) async fn isolate(request: Request, next: Next) -> Response {
    let mut response = if is_loopback(request.headers()) {
        next.run(request).await
    } else {
        let reason = "the dashboard answers only as 127.0.0.1 or localhost";
        (StatusCode::MISDIRECTED_REQUEST, reason).into_response()
    };
    for (name, value) in RESPONSE_HEADERS {
        let value = HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}

/// The middleware of the routes with data.
pub(super) async fn authenticate(
    State(access): State<Arc<Access>>,
    request: Request,
    next: Next,
) -> Response {
    if presents(request.headers(), &access.token) {
        next.run(request).await
    } else {
        unauthorized()
    }
}

pub(super) async fn redeem_ticket(
    State(access): State<Arc<Access>>,
    headers: HeaderMap,
) -> Response {
    let slot = access.ticket.lock().ok();
    match slot.and_then(|mut slot| slot.take_if(|ticket| presents(&headers, ticket))) {
        Some(_) => Json(json!({"token": access.token})).into_response(),
        None => unauthorized(),
    }
}

fn unauthorized() -> Response {
    let problem = json!({
        "error": "this tab has no valid token",
        "hint": "Open the address that `kubectl hanse dashboard` printed.",
    });
    (StatusCode::UNAUTHORIZED, Json(problem)).into_response()
}
