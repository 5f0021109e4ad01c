//! `kubectl hanse accept-loss` and `resync`: the two decisions about data that only a user may make. Each is bound to an epoch of the
//! status, so that it holds for no later failure.

use clap::Args;
use hanse_crds::{
    CopyState, DataStatus, FederatedWorkload, FederatedWorkloadStatus, PlacementState,
    condition::PLACED,
};
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::{Map, Value, json};

use crate::{
    confirm::confirm,
    failure::{Asked, Failure},
    federation::{self, WORKLOADS},
    output::Streams,
    parsers::dns_label,
    prose::clean,
    question,
};

/// Replace a lost primary by a copy that is older than `data.maxLoss`.
///
/// The writes since that copy are missing afterwards. If the lost member returns, it keeps its data until `kubectl hanse resync`.
#[derive(Debug, Args)]
pub(crate) struct AcceptLoss {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace, then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
}

/// Delete the copy of a workload's data in one member, so that it can follow the primary again.
///
/// Use it on a former primary whose data has diverged, after you have saved the writes that you need, or on a follower that cannot catch up.
#[derive(Debug, Args)]
pub(crate) struct Resync {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace, then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// The member with the copy.
    #[arg(value_parser = dns_label)]
    member: String,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
}

pub(crate) async fn accept_loss(
    client: Client,
    namespace: Option<&str>,
    accept: &AcceptLoss,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &accept.workload).await?;
    let data = workload.data()?;
    let primary = clean(&data.primary);
    let mut conditions = workload.status.conditions.iter();
    if !conditions.any(|it| it.type_ == PLACED && it.message.contains("kubectl hanse accept-loss"))
    {
        return Err(workload
            .refusal("it does not wait for a loss to be accepted: see its condition Placed"));
    }
    let newest = data.copies.iter().filter_map(|it| it.as_of.as_ref()).max();
    let lost = newest.map_or_else(
        || "All its data".to_owned(),
        |it| format!("Writes after {}", it.0),
    );
    let question = format!("{lost} in {primary} may be lost. Replace that primary? [y/N] ");
    confirm(&question, accept.yes, streams)?;
    workload.patch(json!({"acceptLoss": data.epoch})).await?;
    streams.answer_line(&format!(
        "the loss is accepted, and another member replaces {primary}"
    ))
}

pub(crate) async fn resync(
    client: Client,
    namespace: Option<&str>,
    resync: &Resync,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &resync.workload).await?;
    let member = &resync.member;
    let Some(copy) = workload
        .data()?
        .copies
        .iter()
        .find(|it| it.member == *member)
    else {
        return Err(workload.refusal(&format!(
            "{member} has no copy of its data: see `status.data.copies`"
        )));
    };
    let mut standbys = workload.status.standbys.iter();
    if standbys.any(|it| it.member == *member && it.state == PlacementState::Lost) {
        return Err(workload.refusal(&format!("{member} is lost: wait until it is back")));
    }
    let kind = match copy.state {
        CopyState::Diverged => "the diverged data",
        _ => "the copy",
    };
    confirm(
        &format!("Delete {kind} in {member} permanently? [y/N] "),
        resync.yes,
        streams,
    )?;
    // Earlier entries are used up.
    let mut entries: Map<_, _> = workload
        .resyncs
        .iter()
        .map(|it| (it.clone(), Value::Null))
        .collect();
    entries.insert(member.clone(), json!(copy.epoch));
    workload.patch(json!({"resync": entries})).await?;
    streams.answer_line(&format!(
        "{member} deletes {kind}, and follows again if a follower is missing"
    ))
}

/// A workload as it was read.
struct Workload {
    api: Api<FederatedWorkload>,
    namespace: String,
    name: String,
    status: FederatedWorkloadStatus,
    /// The members in `spec.data.resync`.
    resyncs: Vec<String>,
}

impl Workload {
    async fn read(client: Client, namespace: Option<&str>, written: &str) -> Result<Self, Failure> {
        let (namespace, name) = question::workload(namespace, written);
        let api: Api<FederatedWorkload> = Api::namespaced(client, &namespace);
        let asked = Asked::of("get", WORKLOADS).within(&namespace);
        let object = federation::answer(asked, api.get(&name)).await?;
        let resyncs = object
            .spec
            .data
            .into_iter()
            .flat_map(|it| it.resync.into_keys());
        Ok(Self {
            api,
            namespace,
            name,
            status: object.status.unwrap_or_default(),
            resyncs: resyncs.collect(),
        })
    }

    fn data(&self) -> Result<&DataStatus, Failure> {
        let data = self.status.data.as_ref();
        data.ok_or_else(|| self.refusal("it has no `spec.data`, or has not run yet"))
    }

    fn refusal(&self, why: &str) -> Failure {
        Failure::Data {
            workload: format!("{}/{}", self.namespace, self.name),
            why: why.to_owned(),
        }
    }

    async fn patch(&self, data: Value) -> Result<(), Failure> {
        let patch = Patch::Merge(json!({"spec": {"data": data}}));
        let asked = Asked::of("patch", WORKLOADS).within(&self.namespace);
        let parameters = PatchParams::default();
        federation::answer(asked, self.api.patch(&self.name, &parameters, &patch))
            .await
            .map(drop)
    }
}
