use clap::Parser;
use hanse_crds::{ConditionStatus, FederatedWorkload, Survives, names::ROLLOUT_ANNOTATION};
use serde_json::{Value, json};

use super::{Failure, Rollout, run};
use crate::testing::{self, FakeApi, Reply, captured, rolling_out};

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    rollout: Rollout,
}

/// Answers each `get` with the next workload, and then with the last. A watch sees the last.
fn api(workloads: Vec<FederatedWorkload>) -> FakeApi {
    let mut reads = 0;
    FakeApi::new(move |_, path| {
        let last = workloads.last().unwrap();
        if path.ends_with("/federatedworkloads") {
            return Reply::Json(json!({"metadata": {"resourceVersion": "1"}, "items": [last]}));
        }
        reads += 1;
        Reply::Json(json!(workloads.get(reads - 1).unwrap_or(last)))
    })
}

async fn rollout(api: &FakeApi, words: &str) -> (Result<(), Failure>, String, String) {
    let line = Line::parse_from(["rollout"].into_iter().chain(words.split(' ')));
    Box::pin(captured(async |streams| {
        run(api.client(), Some("shop"), &line.rollout, streams).await
    }))
    .await
}

fn sent(api: &FakeApi) -> Value {
    let patch: Value = serde_json::from_str(&api.bodies()[0]).unwrap();
    let request = &patch["metadata"]["annotations"][ROLLOUT_ANNOTATION];
    serde_json::from_str(request.as_str().unwrap()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn status_waits_through_an_outdated_status_and_an_open_stage() {
    let mut outdated = rolling_out("RolledBack");
    outdated.metadata.generation = Some(2);
    testing::status(&mut outdated).observed_generation = Some(1);
    let api = api(vec![
        outdated,
        rolling_out("RollingOut"),
        rolling_out("Settled"),
    ]);
    let (result, answer, explanation) = rollout(&api, "status web").await;
    result.unwrap();
    assert!(answer.starts_with("Settled: "), "{answer}");
    assert_eq!(explanation.lines().count(), 2, "{explanation}");
}

#[tokio::test(start_paused = true)]
async fn the_exit_code_of_status_follows_the_phase() {
    for (phase, words, code) in [
        ("AwaitingApproval", "status web", None),
        ("Paused", "status web", Some(1)),
        ("RolledBack", "status web", Some(1)),
        ("RollingOut", "status web --watch=false", None),
        ("RollingOut", "status web --timeout 5s", Some(124)),
    ] {
        let (result, answer, _) = rollout(&api(vec![rolling_out(phase)]), words).await;
        assert_eq!(result.err().map(|failure| failure.exit_code()), code);
        assert!(
            answer.starts_with(&format!("{phase}, stage 2: ")),
            "{answer}"
        );
        assert!(answer.contains("Failed   3 restarts"), "{answer}");
    }
}

#[tokio::test]
async fn a_rejected_edit_is_no_settled_rollout() {
    let mut web = rolling_out("Settled");
    testing::condition(
        &mut web,
        "Stalled",
        ConditionStatus::True,
        "InvalidSpec",
        "no such port",
    );
    let (result, ..) = rollout(&api(vec![web]), "status web").await;
    assert_eq!(
        result.unwrap_err().chain(),
        "the last edit of shop/web was rejected: no such port"
    );
}

#[tokio::test]
async fn a_workload_without_a_rollout_gets_the_remedy() {
    let api = api(vec![testing::workload(
        "shop",
        "web",
        1,
        1,
        Survives::Owner,
    )]);
    for words in ["status web", "history web", "undo web"] {
        let (result, ..) = rollout(&api, words).await;
        assert!(
            result
                .unwrap_err()
                .hint()
                .unwrap()
                .contains("`rollout: {}`")
        );
    }
    assert!(api.bodies().is_empty());
}

#[tokio::test]
async fn history_marks_the_stable_revision_and_that_of_the_spec() {
    let (_, answer, _) = rollout(&api(vec![rolling_out("Paused")]), "history web").await;
    assert_eq!(
        answer,
        "REVISION   ROLE          IMAGES   CHANGED\n\
         4          in the spec   web:4    Deployment/web\n\
         3          stable        web:3    -\n"
    );
}

#[tokio::test(start_paused = true)]
async fn a_request_names_the_rollout_that_was_read() {
    let mut later = rolling_out("RolledBack");
    testing::status(&mut later)
        .rollout
        .as_mut()
        .unwrap()
        .attempt = 71;
    for (words, request) in [
        ("pause web", json!({"pause": {"attempt": 70}})),
        (
            "promote web",
            json!({"promote": {"attempt": 70, "stage": 2}}),
        ),
        (
            "promote web --full",
            json!({"promoteFully": {"attempt": 70}}),
        ),
        ("retry web", json!({"retry": {"attempt": 70}})),
        (
            "undo web --to-revision 3",
            json!({"undo": {"attempt": 70, "revision": 3}}),
        ),
    ] {
        let api = api(vec![rolling_out("Paused"), later.clone()]);
        let (result, answer, _) = rollout(&api, words).await;
        result.unwrap();
        assert_eq!(sent(&api), request);
        assert_eq!(answer.contains("no drift"), words.starts_with("undo"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_promotion_is_not_done_while_the_status_shows_the_pause() {
    let (result, ..) = rollout(&api(vec![rolling_out("Paused")]), "promote web").await;
    assert_eq!(result.unwrap_err().exit_code(), 124);
}
