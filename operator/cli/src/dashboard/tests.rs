use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Router, body::Body};
use hanse_core::inspection::{Cursor, LogPage, LogStream};
use hanse_crds::{FederatedWorkload, Lease, Quorum, Survives};
use http::{Request, StatusCode};
use kube::runtime::watcher::Event;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::{
    access::Access,
    answers, api,
    board::{Board, Source},
    summary,
};
use crate::{
    failure::Failure,
    question::Asking,
    testing::{FakeApi, Reply, federation, member, now, workload},
};

fn shop(name: &str, ready: i32) -> FederatedWorkload {
    workload("shop", name, ready, 2, Survives::Cluster)
}

fn list(board: &mut Board, workloads: impl IntoIterator<Item = FederatedWorkload>) {
    board.apply_workload(Event::Init);
    for workload in workloads {
        board.apply_workload(Event::InitApply(workload));
    }
    board.apply_workload(Event::InitDone);
}

/// A board that has everything but its workloads.
fn board() -> Board {
    let mut board = Board::new(None);
    board.set_federation(federation(Quorum::Healthy, &["a", "b", "c"]), now());
    board.apply_member(Event::InitApply(member("a", "acme", Lease::Held)));
    board.apply_member(Event::InitDone);
    board
}

fn version(board: &Board) -> u64 {
    board.update(0)["snapshot"]["version"].as_u64().unwrap()
}

#[tokio::test]
async fn no_verdict_is_given_before_all_workloads_are_listed() {
    let mut board = board();
    board.apply_workload(Event::InitApply(shop("web", 2)));
    assert_eq!(board.update(0), json!({"stale": null}));
    board.apply_workload(Event::InitDone);
    let snapshot = &board.update(0)["snapshot"];
    assert_eq!(snapshot["report"]["safety"], "Safe");
    assert_eq!(snapshot["workloads"]["shop/web"]["safety"], "Safe");
}

#[tokio::test]
async fn a_poll_gets_only_the_changed_and_the_deleted_workloads() {
    let mut board = board();
    list(&mut board, ["same", "sick", "gone"].map(|it| shop(it, 2)));
    let since = version(&board);
    // A new list, as after a broken watch.
    list(&mut board, [shop("same", 2), shop("sick", 1)]);
    let snapshot = &board.update(since)["snapshot"];
    let changes = snapshot["workloads"].as_object().unwrap();
    assert_eq!(snapshot["isComplete"], false);
    assert_eq!(changes.len(), 2);
    assert_eq!(changes["shop/gone"], Value::Null);
    assert_eq!(changes["shop/sick"]["safety"], "Failing");
    let next = board.update(version(&board));
    assert_eq!(next["snapshot"]["workloads"], json!({}));
}

#[tokio::test]
async fn a_page_that_missed_forgotten_deletions_gets_all_workloads() {
    let mut board = board();
    let many = (0..=10_001).map(|number| shop(&format!("w{number}"), 2));
    list(&mut board, many);
    let since = version(&board);
    list(&mut board, [shop("w0", 2)]);
    let snapshot = &board.update(since)["snapshot"];
    assert_eq!(snapshot["isComplete"], true);
    assert_eq!(snapshot["workloads"].as_object().unwrap().len(), 1);
    let next = board.update(version(&board));
    assert_eq!(next["snapshot"]["isComplete"], false);
}

#[tokio::test(start_paused = true)]
async fn silence_and_a_broken_watch_make_the_board_stale() {
    let mut board = board();
    list(&mut board, []);
    tokio::time::advance(Duration::from_secs(7)).await;
    let silence = json!({"error": "the API server does not answer", "seconds": 7});
    assert_eq!(board.update(0)["stale"], silence);
    board.set_federation(federation(Quorum::Healthy, &["a"]), now());
    board.fail(Source::Workloads, &Failure::Interrupted);
    assert_eq!(board.update(0)["stale"]["error"], "interrupted");
    list(&mut board, []);
    assert_eq!(board.update(0)["stale"], Value::Null);
}

#[test]
fn details_name_a_secret_and_omit_its_values() {
    let mut workload = shop("web", 2);
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": "hunter2"}});
    workload.spec.manifests = serde_json::from_value(json!([secret])).unwrap();
    let details = summary::details(&workload);
    assert_eq!(
        details["objects"],
        json!([{"kind": "Secret", "name": "db"}])
    );
    assert!(!details.to_string().contains("hunter2"));
}

#[test]
fn a_log_page_has_no_control_characters_and_an_exact_cursor() {
    let cursor = Cursor {
        time: 1_800_000_000_123_456_789,
        ..Cursor::default()
    };
    let stream = LogStream {
        name: "web-1/web".into(),
        lines: vec!["2027-01-15T08:00:00Z \u{1b}[31mred\u{202e}  <b>".into()],
        cursor: Some(cursor),
        problem: None,
    };
    let page = answers::log_page(
        LogPage {
            streams: vec![stream],
            ..LogPage::default()
        },
        [].into(),
    );
    assert_eq!(page["lines"][0]["text"], "red\u{fffd}  <b>");
    let cursors = page["cursors"].as_str().unwrap();
    assert!(cursors.contains("1800000000123456789"), "{cursors}");
}

struct Server {
    router: Router,
    access: Arc<Access>,
    api: FakeApi,
}

impl Server {
    fn new() -> Self {
        let (api, access) = (FakeApi::new(|_, _| Reply::Never), Arc::new(Access::new()));
        let asking = Asking::within("hanse-system", Duration::from_secs(1));
        let backend = api::Backend::new(api.client(), asking, Arc::new(Mutex::new(board())));
        let router = api::router(backend, access.clone());
        Self {
            router,
            access,
            api,
        }
    }

    /// `line` is a method and a path.
    async fn status(&self, host: &str, line: &str, secret: &str) -> StatusCode {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path);
        let request = request
            .header("host", host)
            .header("authorization", format!("Bearer {secret}"));
        let request = request.body(Body::empty()).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        assert!(response.headers().contains_key("content-security-policy"));
        assert!(
            !response
                .headers()
                .contains_key("access-control-allow-origin")
        );
        response.status()
    }
}

const HOST: &str = "127.0.0.1:8080";

#[tokio::test]
async fn data_needs_the_token_and_a_loopback_host() {
    let server = Server::new();
    let (token, update) = (server.access.token(), "GET /api/update?since=0");
    for line in [
        update,
        "OPTIONS /api/update",
        "GET /api/outages",
        "POST /api/simulate",
        "GET /api/workloads/shop/web",
        "POST /api/workloads/shop/web/logs/a",
    ] {
        assert_eq!(server.status(HOST, line, "guess").await, 401, "{line}");
    }
    for host in ["rebound.example:8080", "127.0.0.1.example", ""] {
        assert_eq!(server.status(host, update, token).await, 421, "{host}");
        assert_eq!(server.status(host, "GET /", token).await, 421, "{host}");
    }
    assert_eq!(server.status("localhost:9", update, token).await, 200);
    assert_eq!(server.status(HOST, "GET /", "").await, 200);
    let climbing = "GET /api/workloads/shop/..%2F..%2Fsecrets";
    assert_eq!(server.status(HOST, climbing, token).await, 400);
    assert_eq!(server.api.asked(), Vec::<String>::new());
}

#[tokio::test]
async fn a_ticket_works_once_and_only_for_the_token() {
    let server = Server::new();
    let (ticket, redeem) = (server.access.issue_ticket(), "POST /api/token");
    assert_eq!(server.status(HOST, "GET /api/outages", &ticket).await, 401);
    assert_eq!(server.status(HOST, redeem, "guess").await, 401);
    assert_eq!(server.status(HOST, redeem, &ticket).await, 200);
    assert_eq!(server.status(HOST, redeem, &ticket).await, 401);
}
