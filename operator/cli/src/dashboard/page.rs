//! The files of the page, embedded as they are in `operator/cli/page`.

use axum::response::{IntoResponse, Response};
use http::{StatusCode, Uri, header};

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        [$(($name, include_str!(concat!("../../page/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = &files![
    "index.html",
    "icon.svg",
    "style.css",
    "app.js",
    "client.js",
    "dom.js",
    "failovers.js",
    "logs.js",
    "members.js",
    "overview.js",
    "parts.js",
    "standards.js",
    "store.js",
    "what-if.js",
    "workload.js",
    "workloads.js",
];

pub(super) async fn file(uri: Uri) -> Response {
    let wanted = match uri.path().trim_start_matches('/') {
        "" => "index.html",
        name => name,
    };
    let Some((name, content)) = FILES.iter().find(|(name, _)| *name == wanted) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    ([(header::CONTENT_TYPE, media_type)], *content).into_response()
}
