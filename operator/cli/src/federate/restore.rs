//! `kubectl hanse federate --restore`: brings a source back from its last capture, and from the
//! copy of its data.

use std::time::Duration;

use hanse_core::workload::SOURCE_LABEL;
use hanse_crds::{
    Condition, ConditionStatus, FederatedWorkload, FederatedWorkloadStatus, FederationStatus,
    condition::{COPY_KEPT, DATA_LOST, PROTECTED, READY, RESTORING, SOURCE_NOT_CAPTURED},
    names::{RESTORE_ANNOTATION, ROLLOUT_ANNOTATION},
};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client, ResourceExt as _,
    api::{DeleteParams, Patch, PatchParams},
};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::take_over::explain_missing_records;
use crate::{
    data,
    failure::{Asked, Failure},
    federation::{self, WORKLOADS},
    output::{Progress, Streams},
    prose::clean,
    request::Workload,
};

const ANSWERED_WITHIN: Duration = Duration::from_secs(45);
const DONE_WITHIN: Duration = Duration::from_mins(5);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How long `Protected` may still advise this very command: two looks at the source. A message that
/// lasts longer names a real obstacle.
const OUTDATED_FOR: Duration = Duration::from_secs(20);

fn condition<'a>(status: &'a FederatedWorkloadStatus, kind: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|row| row.type_ == kind)
}

/// The condition `Protected`, while it says that the source lacks its objects.
fn unfinished_restore(status: &FederatedWorkloadStatus) -> Option<&Condition> {
    condition(status, PROTECTED).filter(|row| {
        row.status == ConditionStatus::False
            && [RESTORING, SOURCE_NOT_CAPTURED].contains(&row.reason.as_str())
    })
}

/// The next thing to do.
#[derive(Debug, PartialEq)]
enum RestoreStep {
    Wait(String),
    /// The source has lost its data, and this member has the newest copy.
    Promote(String),
    Done,
}

/// A workload whose deletion waits is never `Ready`.
fn step_of(status: &FederatedWorkloadStatus, is_deleted: bool) -> RestoreStep {
    let protected = condition(status, PROTECTED).filter(|row| row.status == ConditionStatus::False);
    if protected.is_some_and(|row| row.reason == DATA_LOST) {
        let copies = status.data.iter().flat_map(|data| &data.copies);
        let newest = copies
            .filter_map(|copy| Some((copy.as_of.as_ref()?, &copy.member)))
            .max();
        return newest.map_or_else(
            || RestoreStep::Wait("a member that reports a copy of the data".to_owned()),
            |(_, member)| RestoreStep::Promote(member.clone()),
        );
    }
    let unfinished = unfinished_restore(status);
    if is_deleted && unfinished.is_none() {
        return RestoreStep::Done;
    }
    match unfinished.or_else(|| condition(status, READY)) {
        Some(row) if row.status == ConditionStatus::True => RestoreStep::Done,
        Some(row) => RestoreStep::Wait(clean(&row.message)),
        None => RestoreStep::Wait("the ledger".to_owned()),
    }
}

pub(super) async fn run(
    client: Client,
    (namespace, name): (&str, &str),
    federation: &FederationStatus,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let here = federation.member.as_deref().ok_or(Failure::NoFederation)?;
    let found = find(&client, (namespace, name)).await?;
    let is_in_ledger = |object: &FederatedWorkload| {
        let ready = object
            .status
            .as_ref()
            .and_then(|status| condition(status, READY));
        ready.is_none_or(|row| row.reason != COPY_KEPT)
    };
    let living = found.as_ref().filter(|object| is_in_ledger(object));
    let is_deleted = living.is_some_and(|object| object.metadata.deletion_timestamp.is_some());
    if living.is_some() {
        ask_for_a_living_workload(&client, (namespace, name), here).await?;
    } else {
        // A new object of this name has only waited, and the ledger's version takes its place.
        if found.is_some() {
            let api = Api::<FederatedWorkload>::namespaced(client.clone(), namespace);
            let asked = Asked::of("delete", WORKLOADS).within(namespace);
            federation::answer(asked, api.delete(name, &DeleteParams::default())).await?;
        }
        let workload = format!("{namespace}/{name}");
        federation::request(&client, RESTORE_ANNOTATION, &workload, ANSWERED_WITHIN).await?;
    }
    let promoted = await_restore(&client, (namespace, name), is_deleted, streams).await?;
    streams.answer_line(&format!("{namespace}/{name} is restored"))?;
    let restored = find(&client, (namespace, name)).await?;
    let source = restored.and_then(|object| object.spec.source);
    if let Some(release) = source.and_then(|source| source.helm_release) {
        explain_missing_records(client.clone(), namespace, &release, streams).await?;
    }
    match promoted {
        Some(member) => streams.explain(&format!(
            "It runs in {}, and {here} copies its data. Without a host name it returns by itself, and otherwise after \
             `kubectl hanse promote {namespace}/{name} {here}`.\n",
            clean(&member)
        )),
        None => Ok(()),
    }
}

async fn find(
    client: &Client,
    (namespace, name): (&str, &str),
) -> Result<Option<FederatedWorkload>, Failure> {
    let api = Api::namespaced(client.clone(), namespace);
    let asked = Asked::of("get", WORKLOADS).within(namespace);
    federation::answer(asked, api.get_opt(name)).await
}

/// Waits until the workload is restored. Returns the member whose copy it has started, if the source
/// has lost its data.
async fn await_restore(
    client: &Client,
    (namespace, name): (&str, &str),
    is_deleted: bool,
    streams: &mut Streams<'_>,
) -> Result<Option<String>, Failure> {
    let began = Instant::now();
    let mut progress = Progress::default();
    let mut is_labelled = false;
    let mut promoted = None;
    loop {
        let found = find(client, (namespace, name)).await?;
        if found.is_some() && !is_labelled {
            allow_sources(client, namespace).await?;
            is_labelled = true;
        }
        let status = found.and_then(|object| object.status).unwrap_or_default();
        let step = match step_of(&status, is_deleted) {
            RestoreStep::Done => return Ok(promoted),
            RestoreStep::Promote(member) if promoted.is_none() => {
                data::start_copy(client.clone(), (namespace, name), &member, streams).await?;
                promoted = Some(member);
                continue;
            }
            RestoreStep::Promote(member) => format!("the start in {member}"),
            RestoreStep::Wait(step) => step,
        };
        if unfinished_restore(&status).is_some() && began.elapsed() < OUTDATED_FOR {
            progress.show("the source's objects", streams);
        } else {
            progress.show(&step, streams);
        }
        if began.elapsed() > DONE_WITHIN {
            return Err(Failure::TimedOut {
                what: format!("{namespace}/{name} is not restored"),
                after: DONE_WITHIN,
                hint: format!("The decision stands: {step}"),
            });
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn ask_for_a_living_workload(
    client: &Client,
    (namespace, name): (&str, &str),
    here: &str,
) -> Result<(), Failure> {
    let workload = Workload::read(client.clone(), Some(namespace), name).await?;
    match &workload.spec.source {
        Some(source) if source.member == here => {}
        Some(source) => {
            return Err(workload.refusal(&format!(
                "run the command in its source, {}",
                clean(&source.member)
            )));
        }
        None => {
            return Err(workload.refusal(
                "it has no source, and its hosts make each deleted object again by themselves",
            ));
        }
    }
    workload.send(ROLLOUT_ANNOTATION, &json!("restore")).await?;
    workload
        .await_result(ROLLOUT_ANNOTATION, ANSWERED_WITHIN, |_| Some(Ok(())))
        .await
}

/// A namespace that the operator has made again lacks its administrator's consent. Only that
/// administrator may give it.
async fn allow_sources(client: &Client, namespace: &str) -> Result<(), Failure> {
    let api = Api::<Namespace>::all(client.clone());
    let found = federation::answer(Asked::of("get", "namespaces"), api.get(namespace)).await;
    if found.is_err() || found.is_ok_and(|found| found.labels().contains_key(SOURCE_LABEL)) {
        return Ok(());
    }
    let label = Patch::Merge(json!({"metadata": {"labels": {SOURCE_LABEL: "allowed"}}}));
    let how = PatchParams::default();
    federation::answer(
        Asked::of("patch", "namespaces"),
        api.patch(namespace, &how, &label),
    )
    .await
    .map(drop)
}
