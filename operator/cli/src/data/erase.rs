//! `kubectl hanse erase`: has a member delete the claims and Secrets that a deleted workload left
//! there.

use std::time::Duration;

use clap::Args;
use hanse_crds::names::ERASE_PREFIX;
use kube::Client;

use crate::{
    confirm::confirm,
    failure::Failure,
    federation,
    output::Streams,
    parsers::{dns_label, duration},
    question,
};

/// Delete the data that a deleted workload left in a member.
///
/// `kubectl hanse status` lists the kept copies, and the Event `CopiesStay` of the deletion names
/// each member that may have claims. The member deletes the workload's claims with all older
/// copies, and its kept Secrets.
#[derive(Debug, Args)]
pub(crate) struct Erase {
    /// Name of the deleted `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to
    /// --namespace, then to the context's.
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
    federation::request(&client, &annotation, &workload, erase.timeout).await?;
    streams.answer_line(&format!(
        "{member} has the order to delete the claims of {workload}"
    ))
}
