//! Signs each `Inspection` and each `Session` as a request of this member's owner, sends it to its
//! host, and writes the encrypted response into its status.
//!
//! The API server's RBAC has authorized the object, so it can name only workloads of its own
//! namespace. An `Inspection` with the label of a question goes to [`questions`] instead.

use std::{fmt::Debug, time::Duration};

use hanse_core::{
    health::bounded,
    id::{Digest, MemberName, ParseIdError},
    inspection::{Denial, Meeting, Query, Request, SignedRequest},
    level::Level,
    slice::Slice,
};
use hanse_crds::{
    Condition, ConditionStatus, Inspection, InspectionStatus, Session, inspection::ANSWERED, names,
};
use hanse_operator_member::{
    cluster::{
        CallError, Cluster, merging, optional,
        watched::{ObjectKey, Watched},
        watching,
        work_queue::{Next, WorkQueue},
    },
    uplink::{INSPECTIONS_AT_ONCE, Uplink},
};
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Api, Resource, ResourceExt as _,
    api::{DeleteParams, Patch, Preconditions},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::json;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use super::questions;

/// The lifetime of an object that its plugin did not delete.
const KEPT_FOR: Duration = Duration::from_mins(1);

/// A kind with the fields of an `Inspection`.
trait Kind:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// Whether the right to create it is the right to more than pods, Events and logs.
    const IS_SESSION: bool;
}

impl Kind for Inspection {
    const IS_SESSION: bool = false;
}

impl Kind for Session {
    const IS_SESSION: bool = true;
}

fn as_inspection(object: &impl Kind) -> Option<Inspection> {
    let mut fields = json!(object);
    Some(Inspection {
        metadata: object.meta().clone(),
        spec: serde_json::from_value(fields["spec"].take()).ok()?,
        status: serde_json::from_value(fields["status"].take()).ok()?,
    })
}

/// Answers until `stop`.
pub(in crate::observe) async fn run(cluster: &Cluster, uplink: &Uplink, stop: &CancellationToken) {
    tokio::join!(
        Box::pin(answer_all::<Inspection>(cluster, uplink, stop)),
        Box::pin(answer_all::<Session>(cluster, uplink, stop)),
    );
}

async fn answer_all<K: Kind>(cluster: &Cluster, uplink: &Uplink, stop: &CancellationToken) {
    let objects = Watched::<K>::default();
    let work_queue = WorkQueue::new();
    objects.tell(&work_queue);
    // The leader answers one question at a time, and the uplink queues only a few.
    let asking = Mutex::new(());
    tokio::join!(
        objects.keep(Api::all(cluster.client.clone()), watching(), stop),
        work_queue.work(INSPECTIONS_AT_ONCE, stop, async |key| {
            round(cluster, uplink, &objects, &asking, key)
                .await
                .unwrap_or_else(|error| {
                    tracing::warn!(%error, kind = %K::kind(&()), "cannot answer a request of the plugin, retrying");
                    Next::Retry
                })
        }),
    );
}

async fn round<K: Kind>(
    cluster: &Cluster,
    uplink: &Uplink,
    objects: &Watched<K>,
    asking: &Mutex<()>,
    key: ObjectKey,
) -> Result<Next, CallError> {
    let Some(object) = objects
        .get(&key)
        .and_then(|found| as_inspection(found.ok()?.as_ref()))
    else {
        return Ok(Next::Done);
    };
    let (namespace, name) = key;
    let api: Api<K> = Api::namespaced(cluster.client.clone(), &namespace);
    if let Some(answered) = object
        .status
        .as_ref()
        .and_then(|status| status.conditions.first())
    {
        let age = cluster
            .clock
            .now()
            .0
            .duration_since(answered.last_transition_time.0)
            .unsigned_abs();
        if let Some(left) = KEPT_FOR.checked_sub(age) {
            return Ok(Next::After(left + Duration::from_secs(1)));
        }
        let same = Preconditions {
            uid: object.uid(),
            resource_version: None,
        };
        optional(api.delete(&name, &DeleteParams::default().preconditions(same))).await?;
        return Ok(Next::Done);
    }
    let mut path = None;
    let (answer, success) = if !K::IS_SESSION && object.labels().contains_key(names::QUESTION_LABEL)
    {
        let _turn = asking.lock().await;
        (
            Ok(questions::answer_viewer(cluster, uplink, &object).await),
            "the operator answered",
        )
    } else {
        let asked = ask(cluster, uplink, &object, K::IS_SESSION).await;
        let response = asked.map(|(response, meeting)| {
            path = meeting.and_then(|meeting| path_to(cluster, uplink, &meeting));
            response
        });
        (response, "the host answered")
    };
    let (status, reason, message) = match &answer {
        Ok(_) => (ConditionStatus::True, ANSWERED, success),
        Err(Denial::Refused(message)) => (ConditionStatus::False, "Refused", message.as_str()),
        Err(Denial::HostDown(message)) => (ConditionStatus::False, "HostDown", message.as_str()),
        Err(Denial::Unavailable(message)) => {
            (ConditionStatus::False, "Unavailable", message.as_str())
        }
    };
    let status = InspectionStatus {
        observed_generation: object.metadata.generation,
        conditions: vec![Condition::new(
            ANSWERED,
            status,
            reason,
            bounded(message),
            cluster.clock.now(),
        )],
        response: answer.ok(),
    };
    let mut patch = json!({"metadata": {"uid": object.uid()}, "status": status});
    if let Some(path) = path {
        patch["status"]["path"] = json!(path);
    }
    let patch = Patch::Merge(patch);
    if let Some(answered) = optional(api.patch_status(&name, &merging(), &patch)).await? {
        objects.replace(answered);
    }
    Ok(Next::After(KEPT_FOR))
}

/// The path at which the API server passes the plugin on to an operator, by the first Service that
/// fences ask.
fn path_to(cluster: &Cluster, uplink: &Uplink, meeting: &Meeting) -> Option<String> {
    let (host, port) = cluster
        .fence
        .as_ref()?
        .ask
        .split(',')
        .next()?
        .rsplit_once(':')?;
    let (namespace, service) = (&cluster.namespace, host.split('.').next()?);
    let (voter, id, ticket) = (&meeting.voter, meeting.id, meeting.ticket(&uplink.key()));
    Some(format!(
        "/api/v1/namespaces/{namespace}/services/{service}:{port}/proxy/sessions/{voter}/{id}/{ticket}"
    ))
}

/// A meeting at one of the two sides spares a third member the traffic.
fn choose_meeting(cluster: &Cluster, slice: &Slice, host: &MemberName) -> Meeting {
    let has_address = |name: &&MemberName| {
        let seat = slice.members.get(*name).and_then(|row| row.seat.as_ref());
        slice.federation.voters.contains(*name) && seat.is_some_and(|seat| !seat.address.is_empty())
    };
    let voter = [&cluster.member, host].into_iter().find(has_address);
    Meeting::new(
        voter.unwrap_or(&slice.federation.leader).clone(),
        Digest(cluster.entropy.bytes()),
    )
}

/// The host's encrypted response, and the meeting of a shell or a tunnel.
async fn ask(
    cluster: &Cluster,
    uplink: &Uplink,
    object: &Inspection,
    is_session: bool,
) -> Result<(String, Option<Meeting>), Denial> {
    let mut slices = uplink.slice().clone();
    let slice = slices
        .borrow()
        .clone()
        .filter(|_| uplink.standing().borrow().attached);
    let slice = slice.ok_or_else(|| {
        Denial::Unavailable("this member reaches no leader: see `kubectl hanse status`".into())
    })?;
    let mut request = request_of(cluster, object)?;
    let is_allowed = if is_session {
        request.query.is_session()
    } else {
        request.query.is_inspection()
    };
    if !is_allowed {
        return Err(Denial::Refused("an Inspection asks for pods, Events and logs, and a Session for a shell, a tunnel or a rehearsal".into()));
    }
    let mut chosen = None;
    if let Query::Connect { meeting, .. } = &mut request.query {
        chosen = Some(choose_meeting(cluster, &slice, &request.host));
        meeting.clone_from(&chosen);
    }
    let host = &request.host;
    let row = slice
        .members
        .get(host)
        .ok_or_else(|| Denial::Refused("it is no member of this federation".into()))?;
    let needed = if is_session {
        Level::SESSIONS
    } else {
        Level::INSPECTIONS
    };
    if slice.federation.level.min(row.level) < needed {
        return Err(Denial::Refused(format!(
            "it and the federation must be at level {needed}: upgrade their operators"
        )));
    }
    let signed = SignedRequest::sign(&slice.federation.id, &request, &uplink.key());
    let until_down = async {
        loop {
            let down = slices
                .borrow_and_update()
                .as_ref()
                .and_then(|slice| outage(slice, host));
            match down {
                Some(message) => return Denial::HostDown(message.into()),
                None if slices.changed().await.is_err() => return std::future::pending().await,
                None => {}
            }
        }
    };
    let reply = tokio::select! {
        biased;
        denial = until_down => return Err(denial),
        reply = uplink.inspect(signed.clone()) => reply?,
    };
    // A retry succeeds if the host has just rotated its key.
    signed
        .accept(reply, &row.key)
        .map(|response| (response, chosen))
        .ok_or_else(|| Denial::Unavailable("the response lacks the host's signature".into()))
}

fn request_of(cluster: &Cluster, object: &Inspection) -> Result<Request, Denial> {
    let spec = &object.spec;
    let namespace = object.namespace().unwrap_or_default();
    let invalid = |error: ParseIdError| Denial::Refused(error.to_string());
    Ok(Request {
        workload: hanse_core::id::WorkloadKey {
            owner: cluster.owner.clone(),
            namespace: namespace.parse().map_err(invalid)?,
            name: spec.workload.parse().map_err(invalid)?,
        },
        host: spec.member.parse().map_err(invalid)?,
        recipient: spec.recipient.clone(),
        query: serde_json::from_str(&spec.query)
            .map_err(|error| Denial::Refused(format!("cannot parse `spec.query`: {error}")))?,
    })
}

/// Why a member cannot answer now.
fn outage(slice: &Slice, host: &MemberName) -> Option<&'static str> {
    if !slice.members.get(host)?.lease.is_held() {
        return Some("it is lost: its lease has ended");
    }
    let heard = slice.heard.get(host)?;
    if heard.control_plane_down {
        return Some("its API server does not respond");
    }
    heard
        .silent
        .then_some("it is silent: its heartbeats do not arrive")
}
