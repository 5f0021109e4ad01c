use std::time::Duration;

use hanse_crds::{
    ConditionStatus::{False, True},
    CopyState, FederatedWorkload, FederatedWorkloadStatus, PlacementState,
    names::{DATA_REQUEST_ANNOTATION, VOTE_REJECTED},
};
use serde_json::{Value, json};

use super::{Common, Promote, plan, primaries_in, promote};
use crate::{
    output::Streams,
    testing::{self, FakeApi, Reply},
};

/// The primary in `a` has this state. The copy in `b` is an hour newer than the copy in `c`.
fn workload(primary: PlacementState, copies: &str) -> FederatedWorkload {
    let copy = |member, time| json!({"member": member, "state": copies, "epoch": 5, "asOf": time});
    let data = json!({
        "primary": "a", "epoch": 9, "consistency": "Live",
        "copies": [copy("b", "2026-01-01T11:00:00Z"), copy("c", "2026-01-01T10:00:00Z")],
    });
    let mut workload = FederatedWorkload::new(
        "files",
        serde_json::from_value(json!({"manifests": []})).unwrap(),
    );
    workload.metadata.namespace = Some("shop".into());
    let placement = testing::placement("a", 1, 1, primary);
    workload.status =
        serde_json::from_value(json!({"data": data, "placements": [placement]})).unwrap();
    workload
}

fn status(mut workload: FederatedWorkload) -> FederatedWorkloadStatus {
    testing::status(&mut workload).clone()
}

fn decision(plan: Result<plan::Plan, String>) -> Value {
    json!(plan.unwrap().decision)
}

#[test]
fn accept_loss_names_the_copy_that_starts_and_the_newer_copy_that_cannot() {
    let mut workload = workload(PlacementState::Lost, "Behind");
    testing::condition(
        &mut workload,
        "Placed",
        False,
        "Unplaced",
        "or `kubectl hanse accept-loss`",
    );
    let mut status = status(workload);
    status.excluded = vec![testing::exclusion("b", "Cordoned", "it is cordoned")];
    let plan = plan::accept_loss(&status).unwrap();
    assert_eq!(
        plan.consequence,
        "The copy in c replaces the primary: the writes after 2026-01-01T10:00:00Z in a may be lost.\n\
         b has a newer copy, of 2026-01-01T11:00:00Z, which it keeps until you resync it."
    );
    assert_eq!(
        json!(plan.decision),
        json!({"promote": {"epoch": 9, "member": "c", "afterMs": 1_767_261_599_000_u64}})
    );
}

#[test]
fn promote_hands_over_only_while_the_data_is_being_copied() {
    for (is_protected, verb) in [(True, "handOver"), (False, "promote")] {
        let mut workload = workload(PlacementState::Ready, "Current");
        testing::condition(&mut workload, "Protected", is_protected, "CopyFailing", "");
        assert_eq!(
            decision(plan::promote(&status(workload), "b"))[verb]["member"],
            "b"
        );
    }
}

fn with_rejoin(mut workload: FederatedWorkload, rejoin: &str) -> FederatedWorkload {
    let data = json!({"driver": "Volumes", "rejoin": rejoin});
    workload.spec.data = serde_json::from_value(data).unwrap();
    workload
}

#[test]
fn promote_waits_for_a_handover_only_from_a_ready_primary_to_a_copy_that_catches_up() {
    use PlacementState::{Lost, Ready};
    for (primary, copy, rejoin, reason, waits) in [
        (Ready, "Current", "Manual", "CopyFailing", true),
        (Ready, "Current", "Manual", "RehearsalFailed", false),
        (Ready, "Pending", "Manual", "FirstCopy", true),
        (Ready, "Behind", "Automatic", "CopyFailing", false),
        (Ready, "Diverged", "Automatic", "NoFollower", true),
        (Ready, "Diverged", "Automatic", "WritesSetAside", false),
        (Ready, "Diverged", "Manual", "NoFollower", false),
        (Lost, "Diverged", "Automatic", "NoFollower", false),
        (Lost, "Current", "Manual", "CopyFailing", false),
    ] {
        let mut workload = with_rejoin(workload(primary, copy), rejoin);
        testing::condition(&mut workload, "Protected", False, reason, "");
        assert_eq!(
            plan::may_soon_hand_over(&workload.spec.clone(), &status(workload), "b"),
            waits,
            "{primary:?} {copy} {rejoin} {reason}"
        );
    }
}

#[test]
fn promote_accepts_no_volumes_of_a_primary_that_is_still_starting() {
    for (primary, reason, is_starting, has_started) in [
        (PlacementState::Pending, "Deleting", true, false),
        (PlacementState::Applied, "CopyBehind", true, false),
        (PlacementState::Applied, "DataLost", false, false),
        (PlacementState::Failed, "CopyBehind", false, false),
        (PlacementState::Ready, "CopyBehind", false, true),
        (PlacementState::Removing, "Deleting", false, true),
    ] {
        let mut workload = workload(primary, "Current");
        testing::condition(&mut workload, "Protected", False, reason, "");
        let status = status(workload);
        assert_eq!(
            (
                plan::is_starting(&status, "a"),
                plan::has_started(&status, "a")
            ),
            (is_starting, has_started),
            "{primary:?} {reason}"
        );
        assert!(!plan::is_starting(&status, "b"));
    }
    assert!(plan::has_started(&FederatedWorkloadStatus::default(), "a"));
}

/// The primary is ready in `member`, and the copies are current.
fn ready_in(member: &str) -> FederatedWorkload {
    let mut workload = workload(PlacementState::Ready, "Current");
    testing::condition(&mut workload, "Protected", True, "CopyCurrent", "");
    let status = testing::status(&mut workload);
    status.placements[0].member = member.to_owned();
    status.data.as_mut().unwrap().primary = member.to_owned();
    workload
}

/// The primary in `a` has stopped, and `Progressing` has this reason.
fn stopped(reason: &str) -> FederatedWorkload {
    let mut workload = workload(PlacementState::Removing, "Current");
    testing::status(&mut workload).placements.clear();
    testing::condition(&mut workload, "Progressing", True, reason, "");
    workload
}

fn rejected(mut workload: FederatedWorkload) -> FederatedWorkload {
    let answer = format!("{VOTE_REJECTED}no running primary");
    workload.metadata.annotations = Some([(DATA_REQUEST_ANNOTATION.to_owned(), answer)].into());
    workload
}

/// Runs `promote b --yes`. Each read of the workload gets the next of `states`, or else the last.
/// Returns the answer or the error, and the decisions that were sent.
async fn promote_b(states: Vec<FederatedWorkload>) -> (String, Vec<String>) {
    let mut reads = 0;
    let api = FakeApi::new(move |method, path| {
        let state = json!(states[reads.min(states.len() - 1)]);
        if path.ends_with("/federations") {
            return Reply::Status(403, "forbidden");
        }
        reads += usize::from(method == "GET");
        if path.ends_with("/files") {
            return Reply::Json(state);
        }
        Reply::Json(json!({"metadata": {"resourceVersion": "1"}, "items": [state]}))
    });
    let arguments = Promote {
        common: Common {
            workload: "shop/files".to_owned(),
            yes: true,
            timeout: Duration::from_mins(5),
        },
        member: Some("b".to_owned()),
    };
    let command =
        async |streams: &mut Streams<'_>| promote(api.client(), None, &arguments, streams).await;
    let (result, answer, _) = testing::captured(command).await;
    let decisions = api.bodies().into_iter().map(|body| {
        let patch: Value = serde_json::from_str(&body).unwrap();
        let request = &patch["metadata"]["annotations"][DATA_REQUEST_ANNOTATION];
        let decision: Value = serde_json::from_str(request.as_str().unwrap()).unwrap();
        decision.as_object().unwrap().keys().cloned().collect()
    });
    let outcome = result.map_or_else(|failure| failure.to_string(), |()| answer);
    (outcome, decisions.collect())
}

#[tokio::test(start_paused = true)]
async fn promote_accepts_no_loss_in_the_middle_of_a_handover() {
    let (answer, decisions) = promote_b(vec![stopped("Moving"), ready_in("b")]).await;
    assert_eq!(answer, "shop/files has started in b.\n");
    assert_eq!(decisions, [""; 0]);

    // The handover is stuck, or the primary is lost.
    for reason in ["Moving", "Recovering"] {
        let states = vec![stopped(reason), stopped(reason), rejected(stopped(reason))];
        assert_eq!(promote_b(states).await.1, ["promote"], "{reason}");
    }
}

/// A third member's copy makes `Protected` true while the former primary has not rejoined yet.
#[tokio::test(start_paused = true)]
async fn promote_loses_no_write_to_a_former_primary_that_is_about_to_rejoin() {
    let mut diverged = with_rejoin(ready_in("a"), "Automatic");
    let data = testing::status(&mut diverged).data.as_mut().unwrap();
    data.copies[0].state = CopyState::Diverged;

    let rejoined = vec![diverged.clone(), ready_in("a"), rejected(ready_in("a"))];
    assert_eq!(promote_b(rejoined).await.1, ["handOver"]);

    let has_returned_by_itself = vec![diverged, stopped("Moving"), ready_in("b")];
    let (answer, decisions) = promote_b(has_returned_by_itself).await;
    assert_eq!(answer, "shop/files has started in b.\n");
    assert_eq!(decisions, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn promote_succeeds_if_another_request_has_begun_the_same_handover() {
    for (later, expected) in [
        (
            vec![stopped("Moving"), ready_in("b")],
            "shop/files has started in b.\n",
        ),
        (vec![ready_in("b")], "shop/files has started in b.\n"),
        (vec![stopped("Moving"), ready_in("c")], "no running primary"),
        (vec![ready_in("a")], "no running primary"),
    ] {
        let mut states = vec![ready_in("a"), rejected(ready_in("a"))];
        states.extend(later);
        let (answer, decisions) = promote_b(states).await;
        assert!(answer.ends_with(expected), "{answer}");
        assert_eq!(decisions, ["handOver"]);
    }
}

#[test]
fn a_handover_has_failed_once_the_old_primary_has_a_new_epoch() {
    let mut workload = workload(PlacementState::Ready, "Current");
    testing::condition(&mut workload, "Protected", True, "Any", "");
    let mut status = status(workload);
    let plan = plan::promote(&status, "b").unwrap();
    assert_eq!(plan.lapse(&status), None);
    status.data.as_mut().unwrap().epoch = 12;
    assert_eq!(
        plan.lapse(&status).unwrap(),
        "b did not take over, and the primary is in a: run the command again once the copy in b is Current"
    );
    status.data.as_mut().unwrap().primary = "b".into();
    assert_eq!(plan.lapse(&status), None);
}

#[test]
fn resync_needs_a_ready_primary() {
    let ready = status(workload(PlacementState::Ready, "Behind"));
    assert_eq!(
        decision(plan::resync(&ready, "b")),
        json!({"resync": {"epoch": 5, "member": "b"}})
    );
    for state in [PlacementState::Lost, PlacementState::Applied] {
        let refusal = plan::resync(&status(workload(state, "Behind")), "b").unwrap_err();
        assert!(
            refusal.contains("b may have the last good copy"),
            "{refusal}"
        );
    }
}

#[tokio::test]
async fn a_revocation_names_the_primaries_in_that_member() {
    let list = json!({"metadata": {}, "items": [workload(PlacementState::Ready, "Current")]});
    let api = FakeApi::new(move |_, _| Reply::Json(list.clone()));
    let warning = primaries_in(&api.client(), &["a".to_owned()]).await;
    assert!(
        warning.contains("their last copy: shop/files in a."),
        "{warning}"
    );
    assert_eq!(primaries_in(&api.client(), &["b".to_owned()]).await, "");
}

#[test]
fn rewind_chooses_the_newest_copy_of_that_time_in_a_member_that_can_start() {
    let mut status = status(workload(PlacementState::Ready, "Current"));
    let older = |hour: u8, reason| json!({"asOf": format!("2026-01-01T0{hour}:00:00Z"), "files": 7, "reason": reason});
    let lists = [
        json!([older(3, "Schedule"), older(6, "Replaced")]),
        json!([older(4, "BeforeRemoval"), older(8, "Schedule")]),
    ];
    for (copy, list) in status.data.as_mut().unwrap().copies.iter_mut().zip(lists) {
        copy.older = serde_json::from_value(list).unwrap();
    }
    let chosen = |status: &FederatedWorkloadStatus, hour: u8| {
        let plan = plan::rewind(
            status,
            format!("2026-01-01T0{hour}:00:00Z").parse().unwrap(),
        );
        plan.map_or_else(|refusal| refusal, |plan| plan.consequence)
    };
    assert!(
        chosen(&status, 7)
            .contains("c starts with its copy of 2026-01-01T04:00:00Z, which has 7 files")
    );
    assert!(chosen(&status, 6).contains("b starts with its copy of 2026-01-01T06:00:00Z"));
    assert!(chosen(&status, 2).contains("see `kubectl hanse copies WORKLOAD`"));
    let mut unready = status.clone();
    unready.standbys =
        serde_json::from_value(json!([{"member": "c", "state": "Applied"}])).unwrap();
    assert!(chosen(&unready, 7).contains("b starts with its copy of 2026-01-01T03:00:00Z"));
    status.excluded = vec![testing::exclusion("c", "Cordoned", "it is cordoned")];
    assert!(chosen(&status, 7).contains("b starts with its copy of 2026-01-01T03:00:00Z"));

    status.data.as_mut().unwrap().older =
        serde_json::from_value(json!([older(5, "Schedule")])).unwrap();
    assert!(chosen(&status, 7).contains("a starts with its copy of 2026-01-01T05:00:00Z"));
    let in_place = plan::rewind(&status, "2026-01-01T05:00:00Z".parse().unwrap()).unwrap();
    assert_eq!(in_place.result(&status), None);
    status.data.as_mut().unwrap().epoch += 1;
    assert_eq!(
        in_place.result(&status).unwrap(),
        "the primary is ready in a"
    );
}

#[test]
fn a_rewind_is_refused_if_its_copy_leaves_the_list_before_the_confirmation() {
    let listing = |time: &str| {
        let mut status = status(workload(PlacementState::Ready, "Current"));
        let older = json!([{"asOf": time, "files": 7, "reason": "Schedule"}]);
        status.data.as_mut().unwrap().copies[0].older = serde_json::from_value(older).unwrap();
        status
    };
    let (chosen, next) = ("2026-01-01T03:00:00Z", "2026-01-01T04:00:00Z");
    let plan = plan::rewind(&listing(chosen), chosen.parse().unwrap()).unwrap();
    assert_eq!(plan.missed_copy(&listing(chosen)), None);
    assert_eq!(
        plan.missed_copy(&listing(next)).unwrap(),
        "b no longer lists that copy: choose another from `kubectl hanse copies WORKLOAD`"
    );
}

#[test]
fn resync_promises_no_new_database_to_a_drained_member() {
    let mut status = status(workload(PlacementState::Ready, "Diverged"));
    status.excluded = vec![testing::exclusion("b", "Drained", "its owner drains it")];
    assert_eq!(
        plan::resync(&status, "b").unwrap().consequence,
        "The diverged data in b is deleted permanently, and replaced by the data in a."
    );
    status.data.as_mut().unwrap().consistency = "Transactional".into();
    assert_eq!(
        plan::resync(&status, "b").unwrap().consequence,
        "The diverged data in b is deleted permanently. \
         b gets no new copy while it cannot host the workload: its owner drains it."
    );
}

#[test]
fn promote_loses_no_write_for_a_busy_file_or_an_object_that_stays_behind() {
    for (state, reason, is_busy) in [
        ("Current", "LeftBehind", false),
        ("Current", "Unprepared", false),
        ("Current", "RehearsalFailed", false),
        ("Current", "NamespaceRenamed", false),
        ("Behind", "CopyFailing", true),
        ("Pending", "CopyFailing", true),
    ] {
        let mut workload = workload(PlacementState::Ready, state);
        testing::condition(&mut workload, "Protected", False, reason, "");
        let mut status = status(workload);
        status.data.as_mut().unwrap().copies[0].busy = is_busy;
        assert_eq!(
            decision(plan::promote(&status, "b")),
            json!({"handOver": {"epoch": 9, "member": "b"}})
        );
    }
}

#[test]
fn a_handover_has_not_ended_while_commits_wait() {
    let mut workload = workload(PlacementState::Ready, "Current");
    testing::condition(&mut workload, "Protected", True, "Any", "");
    let plan = plan::promote(&status(workload.clone()), "b").unwrap();
    let moved = testing::status(&mut workload);
    moved.data.as_mut().unwrap().primary = "b".into();
    moved.placements[0].member = "b".into();
    assert_eq!(plan.result(moved).unwrap(), "the primary is ready in b");
    testing::condition(&mut workload, "Ready", False, "CommitsWait", "");
    assert_eq!(plan.result(&status(workload)), None);
}

#[test]
fn a_handover_has_ended_once_the_deletion_that_waited_for_it_goes_on() {
    let mut workload = workload(PlacementState::Ready, "Current");
    testing::condition(&mut workload, "Protected", True, "Any", "");
    let plan = plan::promote(&status(workload.clone()), "b").unwrap();
    let moved = testing::status(&mut workload);
    moved.data.as_mut().unwrap().primary = "b".into();
    moved.placements = vec![testing::placement("b", 0, 0, PlacementState::Removing)];
    moved.placements[0].message = "a budget forbids an eviction".into();
    assert_eq!(plan.result(moved), None);
    testing::condition(&mut workload, "Ready", False, "Deleting", "");
    assert_eq!(
        plan.result(&status(workload)).unwrap(),
        "the data is in b, and the deletion goes on: a budget forbids an eviction"
    );
}
