//! `kubectl hanse promote`, `accept-loss`, `resync` and `rewind`: the decisions about data that
//! only a user may make. Each is bound to an epoch of the status, so that it holds for no later
//! failure.

mod copies;
mod decision;
mod erase;
mod lost_host;
mod plan;
#[cfg(test)]
mod tests;

use std::time::Duration;

use clap::Args;
use hanse_crds::FederatedWorkloadStatus;
use k8s_openapi::jiff::Timestamp;
use kube::{Client, ResourceExt};

use self::plan::Plan;
pub(crate) use self::{
    copies::{Copies, copies},
    erase::{Erase, erase},
};
use crate::{
    confirm::confirm,
    failure::Failure,
    federation,
    output::Streams,
    parsers::{dns_label, duration},
    prose::{clean, first_few},
    request::Workload,
};

/// The workloads that a warning names.
const NAMED_PRIMARIES: usize = 10;

/// The longest wait for the copy that allows a handover. A former primary rejoins only after its
/// successor has stayed ready for half a minute.
const HANDOVER_WITHIN: Duration = Duration::from_mins(2);

/// The longest wait for a move that is under way, before a loss is accepted.
const MOVES_WITHIN: Duration = Duration::from_mins(1);

/// The time that the status may need to show the move for which the ledger has refused a handover.
const SHOWN_WITHIN: Duration = Duration::from_secs(3);

/// The arguments of each decision.
#[derive(Debug, Args)]
struct Common {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    /// How long to wait for the result.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    timeout: Duration,
}

/// Start the copy of a workload's data in one member as its primary.
///
/// A ready primary hands over to a current follower, and nothing is lost. Otherwise the command
/// names the writes that will be missing. Naming the primary itself starts its volumes as they are,
/// for example after you have restored them from a backup.
///
/// Without MEMBER, you declare that the lost host of a `Single` is off, and the failover goes on as
/// if it were automatic. That ends the wait of a pin or of `failover.after`.
#[derive(Debug, Args)]
pub(crate) struct Promote {
    #[command(flatten)]
    common: Common,
    /// The member with the copy.
    #[arg(value_parser = dns_label)]
    member: Option<String>,
}

/// Replace a lost primary by a copy that is older than `data.maxLoss`.
///
/// The writes since that copy are missing afterwards. If the lost member returns, it keeps its data
/// until `kubectl hanse resync`.
#[derive(Debug, Args)]
pub(crate) struct AcceptLoss {
    #[command(flatten)]
    common: Common,
}

/// Replace the data in one member by the primary's, so that it follows again.
///
/// Use it on a member whose data has diverged, after you have saved the writes that you need, or on
/// a follower that cannot catch up. The primary must be ready.
#[derive(Debug, Args)]
pub(crate) struct Resync {
    #[command(flatten)]
    common: Common,
    /// The member with the copy.
    #[arg(value_parser = dns_label)]
    member: String,
}

/// Return the volumes of a workload to an older copy.
///
/// The primary stops and keeps its files. The member with that copy, which may be the primary,
/// restores it and starts. `kubectl hanse copies` lists the copies.
#[derive(Debug, Args)]
pub(crate) struct Rewind {
    #[command(flatten)]
    common: Common,
    /// Use the newest copy that began at or before this time, such as 2026-03-01T14:00:00Z, or this
    /// long ago, such as 2h.
    #[arg(long, value_name = "TIME", value_parser = time)]
    to: Timestamp,
}

fn time(text: &str) -> Result<Timestamp, String> {
    let ago = || Timestamp::now().checked_sub(duration(text).ok()?).ok();
    let time = text.parse().ok().or_else(ago);
    time.ok_or_else(|| {
        "write a time with its zone, such as 2026-03-01T14:00:00Z, or an age, such as 2h".to_owned()
    })
}

pub(crate) async fn rewind(
    client: Client,
    namespace: Option<&str>,
    rewind: &Rewind,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let common = &rewind.common;
    let workload = Workload::read(client.clone(), namespace, &common.workload).await?;
    let plan = plan::rewind(&workload.status, rewind.to);
    let plan = confirmed(&workload, plan, common, streams)?;
    if !common.yes {
        // A user may take minutes to answer, and a mover keeps a dropped copy only for a short time.
        let present = Workload::read(client, namespace, &common.workload).await?;
        if let Some(missed) = plan.missed_copy(&present.status) {
            return Err(workload.refusal(&missed));
        }
    }
    streams.answer_line(&decision::decide(&workload, &plan, common.timeout).await?)
}

pub(crate) async fn promote(
    client: Client,
    namespace: Option<&str>,
    promote: &Promote,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut workload = Workload::read(client, namespace, &promote.common.workload).await?;
    let Some(member) = &promote.member else {
        return lost_host::declare_off(
            &workload,
            promote.common.yes,
            promote.common.timeout,
            streams,
        )
        .await;
    };
    let started = format!("{workload} has started in {member}.");
    let timeout = promote.common.timeout;
    if ends_move_in(&mut workload, member, timeout, streams).await? {
        return streams.answer_line(&started);
    }
    if plan::may_soon_hand_over(&workload.spec, &workload.status, member) {
        let within = HANDOVER_WITHIN.min(timeout);
        streams.explain(&format!(
            "waiting up to {} s for the next copy in {member}, so that no write is lost\n",
            within.as_secs()
        ))?;
        workload
            .follow_while(within, |status| plan::awaits_handover(status, member))
            .await?;
        if ends_move_in(&mut workload, member, timeout, streams).await? {
            return streams.answer_line(&started);
        }
    }
    let plan = plan::promote(&workload.status, member);
    let is_handover = plan.as_ref().is_ok_and(Plan::is_handover);
    match carry_out(&workload, plan, &promote.common, streams).await {
        // A deletion waits until the data is back in the source, and then takes the status with the
        // promotion's result away.
        Err(Failure::Unchanged { .. }) if workload.has_deletion_ended().await? => {
            streams.answer_line(&format!("The deletion of {workload} has ended."))
        }
        // Another request may have begun the same handover since the status was read.
        Err(refusal @ Failure::Unchanged { .. }) if is_handover => {
            let is_unmoved = |status: &FederatedWorkloadStatus| {
                !plan::is_moving(status, member) && !plan::is_ready_in(status, member)
            };
            workload.follow_while(SHOWN_WITHIN, is_unmoved).await?;
            ends_move_in(&mut workload, member, timeout, streams).await?;
            if !plan::is_ready_in(&workload.status, member) {
                return Err(refusal);
            }
            streams.answer_line(&started)
        }
        result => result,
    }
}

/// Waits for the end of a move that a return to the source, a deletion or another call has begun.
/// Returns whether there was such a move, and it has ended in `member`.
async fn ends_move_in(
    workload: &mut Workload,
    member: &str,
    timeout: Duration,
    streams: &mut Streams<'_>,
) -> Result<bool, Failure> {
    if !plan::is_moving(&workload.status, member) {
        return Ok(false);
    }
    let within = MOVES_WITHIN.min(timeout);
    streams.explain(&format!(
        "the primary is moving already: waiting up to {} s for its start\n",
        within.as_secs()
    ))?;
    workload
        .follow_while(within, |status| plan::is_moving(status, member))
        .await?;
    Ok(plan::has_started(&workload.status, member))
}

pub(crate) async fn accept_loss(
    client: Client,
    namespace: Option<&str>,
    accept: &AcceptLoss,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &accept.common.workload).await?;
    let plan = plan::accept_loss(&workload.status);
    carry_out(&workload, plan, &accept.common, streams).await
}

pub(crate) async fn resync(
    client: Client,
    namespace: Option<&str>,
    resync: &Resync,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, namespace, &resync.common.workload).await?;
    let plan = plan::resync(&workload.status, &resync.member);
    carry_out(&workload, plan, &resync.common, streams).await
}

/// Starts the copy in `member` without a question, because the primary has lost its data.
pub(crate) async fn start_copy(
    client: Client,
    (namespace, name): (&str, &str),
    member: &str,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let workload = Workload::read(client, Some(namespace), name).await?;
    let common = Common {
        workload: name.to_owned(),
        yes: true,
        timeout: Duration::from_mins(5),
    };
    carry_out(
        &workload,
        plan::promote(&workload.status, member),
        &common,
        streams,
    )
    .await
}

async fn carry_out(
    workload: &Workload,
    plan: Result<Plan, String>,
    common: &Common,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let plan = confirmed(workload, plan, common, streams)?;
    streams.answer_line(&decision::decide(workload, &plan, common.timeout).await?)
}

/// The plan, once the user has seen its consequence and agreed.
fn confirmed(
    workload: &Workload,
    plan: Result<Plan, String>,
    common: &Common,
    streams: &mut Streams<'_>,
) -> Result<Plan, Failure> {
    let plan = plan.map_err(|why| workload.refusal(&why))?;
    if let Some(warning) = lost_host::warning(&workload.status) {
        streams.explain(&format!("{warning}\n"))?;
    }
    confirm_with(
        &workload.named_in(&plan.consequence),
        "Continue? [y/N] ",
        common.yes,
        streams,
    )?;
    Ok(plan)
}

/// Shows `warning` even with `--yes`, and then asks `question`.
pub(crate) fn confirm_with(
    warning: &str,
    question: &str,
    yes: bool,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    if !warning.is_empty() {
        streams.explain(&format!("{warning}\n"))?;
    }
    confirm(question, yes, streams)
}

/// The warning about the workloads of this owner that would lose writes if `members` were revoked;
/// empty if there is none.
pub(crate) async fn primaries_in(client: &Client, members: &[String]) -> String {
    if members.is_empty() {
        return String::new();
    }
    let Ok(workloads) = federation::workloads(client, None).await else {
        return "The workloads cannot be listed. Each primary of `spec.data` in a revoked member loses its last writes.".to_owned();
    };
    let mut primaries = Vec::new();
    for workload in &workloads {
        let data = workload
            .status
            .as_ref()
            .and_then(|status| status.data.as_ref());
        if let Some(data) = data.filter(|data| members.contains(&data.primary)) {
            let (namespace, name) = (
                workload.namespace().unwrap_or_default(),
                workload.name_any(),
            );
            primaries.push(format!("{namespace}/{name} in {}", clean(&data.primary)));
        }
    }
    if primaries.is_empty() {
        return String::new();
    }
    let unlisted = primaries.len().saturating_sub(NAMED_PRIMARIES);
    primaries.truncate(NAMED_PRIMARIES);
    format!(
        "These primaries lose the writes since their last copy: {}. So do the primaries of other owners there.\n\
         To lose nothing, first drain the member, or move each primary with `kubectl hanse promote`.",
        first_few(&primaries, unlisted)
    )
}
