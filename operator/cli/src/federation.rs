//! Reading the objects of the federation from the API server.

use std::{fmt::Debug, pin::pin, time::Duration};

use futures::TryStreamExt;
use hanse_core::level::Level;
use hanse_crds::{
    Condition, FederatedWorkload, Federation, FederationStatus, Member,
    condition::{READY, REVOKED},
    names::{FEDERATION_NAME, MIRRORED_LABEL, VOTE_REJECTED},
};
use http::{Request, header::DATE};
use k8s_openapi::jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams},
    client::Body,
    runtime::watcher,
};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::timeout;

use crate::{
    failure::{Asked, Failure},
    prose::clean,
};

/// For one request. A working API server answers a list in a second.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) const FEDERATIONS: &str = "federations.hanse.dev";
pub(crate) const SESSIONS: &str = "sessions.hanse.dev";
pub(crate) const INSPECTIONS: &str = "inspections.hanse.dev";
pub(crate) const MEMBERS: &str = "members.hanse.dev";
pub(crate) const WORKLOADS: &str = "federatedworkloads.hanse.dev";

/// Whether the federation is known to lack `level`. A user who may edit workloads need not be
/// allowed to read the `Federation`.
pub(crate) async fn is_below(client: &Client, level: Level) -> bool {
    let found = federation(client)
        .await
        .ok()
        .and_then(|found| found.status?.level);
    found.is_some_and(|found| i64::from(found) < i64::from(level.0))
}

/// The federation as the operator of this cluster last reported it.
pub(crate) async fn federation(client: &Client) -> Result<Federation, Failure> {
    let federations = list(Api::all(client.clone()), Asked::of("list", FEDERATIONS)).await?;
    federations.into_iter().next().ok_or(Failure::NoFederation)
}

/// The status of the federation, if it is at level 3, which `command` needs.
pub(crate) async fn status_for(
    client: &Client,
    command: &str,
) -> Result<FederationStatus, Failure> {
    let status = federation(client).await?.status.unwrap_or_default();
    if status.level >= Some(3) {
        return Ok(status);
    }
    Err(Failure::Refused {
        reason: format!(
            "`{command}` needs level 3, which the federation gets an hour after all voters are upgraded"
        ),
    })
}

/// Sets or removes an annotation of the `Federation`.
pub(crate) async fn annotate(
    client: &Client,
    name: &str,
    value: Option<&str>,
) -> Result<(), Failure> {
    let api: Api<Federation> = Api::all(client.clone());
    let (parameters, patch) = (
        PatchParams::default(),
        Patch::Merge(json!({"metadata": {"annotations": {name: value}}})),
    );
    answer(
        Asked::of("patch", FEDERATIONS),
        api.patch_metadata(FEDERATION_NAME, &parameters, &patch),
    )
    .await
    .map(drop)
}

/// The time of the API server; that of this machine if it does not say.
pub(crate) async fn now(client: &Client) -> Timestamp {
    let told = async {
        let request = Request::get("/version").body(Body::empty()).ok()?;
        let answer = client.send(request).await.ok()?;
        let date = answer.headers().get(DATE)?.to_str().ok()?;
        DateTimeParser::new().parse_timestamp(date).ok()
    };
    let told = timeout(REQUEST_TIMEOUT, told).await;
    told.ok().flatten().unwrap_or_else(Timestamp::now)
}

/// The condition that says so if this member was revoked.
pub(crate) fn revocation(conditions: &[Condition]) -> Option<&Condition> {
    let mut conditions = conditions.iter();
    conditions.find(|it| it.type_ == READY && it.reason == REVOKED)
}

/// All members, by name.
pub(crate) async fn members(client: &Client) -> Result<Vec<Member>, Failure> {
    list(Api::all(client.clone()), Asked::of("list", MEMBERS)).await
}

/// One member, by name.
pub(crate) async fn member(client: &Client, name: &str) -> Result<Member, Failure> {
    named(&members(client).await?, name).cloned()
}

/// The member with this name.
pub(crate) fn named<'a>(members: &'a [Member], name: &str) -> Result<&'a Member, Failure> {
    let member = members.iter().find(|member| member.name_any() == name);
    member.ok_or_else(|| Failure::NoMember {
        member: name.to_owned(),
    })
}

/// Whether it is the member of the cluster that the client is connected to: only the rows of the
/// others are mirrored.
pub(crate) fn is_own(member: &Member) -> bool {
    !member.labels().contains_key(MIRRORED_LABEL)
}

/// The workloads of this cluster's owner, by namespace and name; those of one namespace if one is
/// given.
pub(crate) async fn workloads(
    client: &Client,
    namespace: Option<&str>,
) -> Result<Vec<FederatedWorkload>, Failure> {
    let asked = Asked::of("list", WORKLOADS);
    match namespace {
        None => list(Api::all(client.clone()), asked).await,
        Some(namespace) => {
            list(
                Api::namespaced(client.clone(), namespace),
                asked.within(namespace),
            )
            .await
        }
    }
}

/// One workload of this cluster's owner.
pub(crate) async fn workload(
    client: &Client,
    namespace: &str,
    name: &str,
) -> Result<FederatedWorkload, Failure> {
    let api: Api<FederatedWorkload> = Api::namespaced(client.clone(), namespace);
    let found = answer(
        Asked::of("get", WORKLOADS).within(namespace),
        api.get_opt(name),
    )
    .await?;
    found.ok_or_else(|| Failure::NoWorkload {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })
}

/// The answer to `request`, within the time one may take.
pub(crate) async fn answer<T>(
    asked: Asked,
    request: impl Future<Output = kube::Result<T>>,
) -> Result<T, Failure> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(answer) => answer.map_err(|error| asked.failed(error)),
        Err(_) => Err(Failure::TimedOut {
            what: format!("the API server did not answer ({} {})", asked.verb, asked.resource),
            after: REQUEST_TIMEOUT,
            hint: "Is the cluster up? Any other member of the same owner shows the same federation: try its --context."
                .into(),
        }),
    }
}

/// Watches one object until `found` returns something; it is given `None` while the object does not
/// exist. Waits without limit: the caller sets one.
pub(crate) async fn watch<K, T>(
    api: &Api<K>,
    name: &str,
    asked: Asked,
    mut found: impl FnMut(Option<K>) -> Option<T>,
) -> Result<T, Failure>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let mut seen = pin!(watcher::watch_object(api.clone(), name));
    loop {
        match seen.try_next().await {
            Ok(object) => {
                if let Some(answer) = found(object.flatten()) {
                    return Ok(answer);
                }
            }
            Err(error) => return Err(asked.failed_to_watch(error)),
        }
    }
}

/// Deletes an object. An object that is already gone counts as deleted.
pub(crate) async fn delete<K>(api: &Api<K>, name: &str, asked: Asked) -> Result<(), Failure>
where
    K: Clone + DeserializeOwned + Debug,
{
    let parameters = DeleteParams::default();
    let deletion = async {
        match api.delete(name, &parameters).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            other => other.map(drop),
        }
    };
    answer(asked, deletion).await
}

async fn list<K>(api: Api<K>, asked: Asked) -> Result<Vec<K>, Failure>
where
    K: Clone + DeserializeOwned + Debug,
{
    // Answered from the API server's cache, in the order of namespace and name.
    let parameters = ListParams::default().match_any();
    Ok(answer(asked, api.list(&parameters)).await?.items)
}

/// Sends a request about a deleted workload in an annotation of the `Federation`, and waits for the
/// ledger's answer.
pub(crate) async fn request(
    client: &Client,
    annotation: &str,
    value: &str,
    within: Duration,
) -> Result<(), Failure> {
    annotate(client, annotation, Some(value)).await?;
    let api: Api<Federation> = Api::all(client.clone());
    let answer = watch(
        &api,
        FEDERATION_NAME,
        Asked::of("watch", FEDERATIONS),
        |federation| match federation?.annotations().get(annotation) {
            Some(request) => request
                .strip_prefix(VOTE_REJECTED)
                .map(|why| Err(clean(why))),
            None => Some(Ok(())),
        },
    );
    let answer = timeout(within, answer).await;
    // An operator that returns later must not act on it.
    annotate(client, annotation, None).await?;
    let answer = answer.map_err(|_| Failure::TimedOut {
        what: "the ledger has not answered".into(),
        after: within,
        hint: "The request is withdrawn. Is there a quorum? kubectl hanse status".into(),
    })?;
    answer?.map_err(|reason| Failure::Refused { reason })
}
