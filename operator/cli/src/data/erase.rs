//! `kubectl hanse erase`: has another owner's cluster delete the claims that a deleted workload left there.

use std::time::Duration;

use clap::Args;
use hanse_crds::{
    Federation,
    names::{ERASE_PREFIX, FEDERATION_NAME, VOTE_REJECTED},
};
use kube::{Api, Client, ResourceExt as _};
use tokio::time::timeout;

use crate::{
    confirm::confirm,
    failure::{Asked, Failure},
    federation::{self, FEDERATIONS},
    output::Streams,
    parsers::{dns_label, duration},
    prose::clean,
    question,
};

/// Delete the data that a deleted workload left in another owner's cluster.
///
/// The Event `CopiesStay` of the deletion names the members. The member deletes the workload's claims, with all older copies.
#[derive(Debug, Args)]
pub(crate) struct Erase {
    /// Name of the deleted `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace, then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// The member with the claims.
    #[arg(value_parser = dns_label)]
    member: String,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    /// How long to wait for the ledger's answer.
    #[arg(long, value_name = "DURATION", default_value = "45s", value_parser = duration)]
    timeout: Duration,
}

pub(crate) async fn erase(
    client: Client,
    namespace: Option<&str>,
    erase: &Erase,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let (namespace, name) = question::workload(namespace, &erase.workload);
    let (workload, member) = (format!("{namespace}/{name}"), &erase.member);
    let question = format!(
        "The data of {workload} in {member} is deleted permanently, even if it is the last copy.\nContinue? [y/N] "
    );
    confirm(&question, erase.yes, streams)?;
    let annotation = format!("{ERASE_PREFIX}{member}");
    federation::annotate(&client, &annotation, Some(&workload)).await?;
    let api: Api<Federation> = Api::all(client.clone());
    let answer = federation::watch(
        &api,
        FEDERATION_NAME,
        Asked::of("watch", FEDERATIONS),
        |federation| match federation?.annotations().get(&annotation) {
            Some(request) => request
                .strip_prefix(VOTE_REJECTED)
                .map(|why| Err(clean(why))),
            None => Some(Ok(())),
        },
    );
    let answer = timeout(erase.timeout, answer).await;
    // An operator that returns later must not act on it.
    federation::annotate(&client, &annotation, None).await?;
    let answer = answer.map_err(|_| Failure::TimedOut {
        what: "the ledger has not answered".into(),
        after: erase.timeout,
        hint: "The request is withdrawn. Is there a quorum? kubectl hanse status".into(),
    })?;
    answer?.map_err(|reason| Failure::Refused { reason })?;
    streams.answer_line(&format!(
        "{member} has the order to delete the claims of {workload}"
    ))
}
