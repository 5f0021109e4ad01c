//! `kubectl hanse federate --take-over`: makes this cluster the source of a workload that it hosts
//! or follows.

use std::time::Duration;

use hanse_core::{
    health::{self, Health},
    source::helm::OF_HELM,
};
use hanse_crds::{
    FederatedWorkloadStatus, FederationStatus,
    condition::{PROTECTED, TAKING_OVER},
};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout_at};

use super::advice::Setting;
use crate::{
    failure::{Asked, Failure},
    federation,
    output::{Progress, Streams},
    prose::clean,
    request::Workload,
};

const DONE_WITHIN: Duration = Duration::from_mins(3);
const RESTARTED_WITHIN: Duration = Duration::from_mins(2);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The reasons of a workload whose edit the ledger does not have.
const REFUSALS: [&str; 4] = ["InvalidSpec", "NotSealed", "Rejected", "EditConflict"];

pub(super) async fn run(
    client: Client,
    (namespace, name): (&str, &str),
    federation: &FederationStatus,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let read = async || Workload::read(client.clone(), Some(namespace), name).await;
    let workload = read().await?;
    let source = workload.spec.source.as_ref().ok_or_else(|| {
        workload.refusal("it has no source: apply its changes in any of your clusters")
    })?;
    let here = federation.member.as_deref().ok_or(Failure::NoFederation)?;
    if source.member != here {
        let setting = Setting::read(&client, namespace, federation).await?;
        if let Some(obstacle) = obstacle(&workload, here)
            .or_else(|| setting.lack_of_a_source(workload.spec.data.is_some()))
        {
            return Err(workload.refusal(&obstacle));
        }
        let mut placement = json!(workload.spec.placement);
        prefer(&mut placement["prefer"], &source.member, here);
        let moved = json!({"member": here, "takeovers": source.takeovers.unwrap_or(0) + 1});
        workload
            .patch(json!({"spec": {"source": moved, "placement": {"prefer": placement["prefer"]}}}))
            .await?;
    }
    let (deadline, mut progress) = (Instant::now() + DONE_WITHIN, Progress::default());
    let status = loop {
        let now = read().await?;
        let step = match step_of(&now.status, here).map_err(|why| workload.refusal(&why))? {
            None if now.is_observed => break now.status,
            step => step.unwrap_or_else(|| "the ledger".to_owned()),
        };
        progress.show(&step, streams);
        if Instant::now() > deadline {
            let what = format!("{here} has not become the source of {workload}");
            return Err(Failure::TimedOut {
                what,
                after: DONE_WITHIN,
                hint: format!("The decision stands: {step}"),
            });
        }
        sleep(LOOK_EVERY).await;
    };
    if status
        .data
        .as_ref()
        .is_some_and(|data| data.primary == here)
    {
        await_restart(&client, namespace, &workload.spec.manifests, streams).await?;
    }
    streams.answer_line(&format!(
        "{here} is the source of {workload}: point your pipeline to this cluster."
    ))?;
    if let Some(data) = status.data.filter(|data| data.primary != here) {
        streams.explain(&format!(
            "It runs in {}, so Helm works here after `kubectl hanse promote {workload} {here}`.\n",
            clean(&data.primary)
        ))?;
    }
    if !workload.spec.overrides.is_empty() {
        streams.explain("The overrides for this cluster are now a part of the captured version: check `spec.overrides` for the other clusters.\n")?;
    }
    match &source.helm_release {
        Some(release) => explain_missing_records(client, namespace, release, streams).await,
        None => Ok(()),
    }
}

/// The takeover restarts the pods once, and a hook of the next upgrade may need them. An
/// application that stays unready needs that upgrade.
async fn await_restart(
    client: &Client,
    namespace: &str,
    manifests: &[Value],
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let (deadline, mut progress) = (Instant::now() + RESTARTED_WITHIN, Progress::default());
    for manifest in manifests {
        let (Some(kind @ ("Deployment" | "StatefulSet")), Some(name)) = (
            manifest["kind"].as_str(),
            manifest["metadata"]["name"].as_str(),
        ) else {
            continue;
        };
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", kind));
        let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);
        while let Ok(Ok(live)) = timeout_at(deadline, api.get(name)).await
            && health::assess(&json!(live)) != Health::Ready
        {
            progress.show(&format!("the restart of {kind} '{}'", clean(name)), streams);
            sleep(LOOK_EVERY).await;
            if Instant::now() > deadline {
                return streams.explain(&format!("{kind} '{}' is not ready yet.\n", clean(name)));
            }
        }
    }
    Ok(())
}

fn obstacle(workload: &Workload, here: &str) -> Option<String> {
    let (hosts, standbys) = (&workload.status.placements, &workload.status.standbys);
    let is_stranger =
        hosts.iter().all(|row| row.member != here) && standbys.iter().all(|row| row.member != here);
    is_stranger.then(|| {
        format!(
            "{here} is neither a host nor a follower of it: run the command in a cluster that is"
        )
    })
}

/// Moves the preference that `federate` has written for the former source.
fn prefer(preferences: &mut Value, former: &str, here: &str) {
    for preference in preferences.as_array_mut().into_iter().flatten() {
        let member = preference.pointer_mut("/members/matchLabels/hanse.dev~1member");
        if let Some(member) = member.filter(|member| **member == former) {
            *member = json!(here);
        }
    }
}

/// The step that is left, or the ledger's refusal.
fn step_of(status: &FederatedWorkloadStatus, here: &str) -> Result<Option<String>, String> {
    if let Some(refusal) = status
        .conditions
        .iter()
        .find(|row| REFUSALS.contains(&row.reason.as_str()))
    {
        return Err(clean(&refusal.message));
    }
    let taking_over = status
        .conditions
        .iter()
        .find(|row| row.type_ == PROTECTED && row.reason == TAKING_OVER);
    let is_decided = status.home.as_deref() == Some(here);
    Ok(taking_over
        .map(|row| clean(&row.message))
        .or_else(|| (!is_decided).then(|| "the ledger".to_owned())))
}

pub(super) async fn explain_missing_records(
    client: Client,
    namespace: &str,
    release: &str,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let (api, which) = (
        Api::<Secret>::namespaced(client, namespace),
        ListParams::default().labels(&format!("owner={OF_HELM},name={release}")),
    );
    let listed = federation::answer(Asked::of("list", "secrets"), api.list_metadata(&which)).await;
    if !listed.is_ok_and(|records| records.items.is_empty()) {
        return Ok(());
    }
    streams.explain(&format!("This cluster has no record of Helm: `helm upgrade --install {release}` with your values adopts the objects.\n"))
}
