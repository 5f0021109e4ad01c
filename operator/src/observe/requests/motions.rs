//! This owner's votes: the annotations `endorse.hanse.dev/OWNER`, `expel.hanse.dev/OWNER` and `readmit.hanse.dev/OWNER` on the
//! `Federation`. The annotation `erase.hanse.dev/MEMBER`, with the value `NAMESPACE/NAME`, takes the same way.
//!
//! An annotation is removed when the ledger has the vote, and replaced by the reason if the ledger rejects it. A vote to expel stays
//! until most voters confirm the expulsion, and goes to each voter directly too: the leader may be of that owner. So its rejection
//! goes into a second annotation.

use std::time::Duration;

use hanse_core::{
    command::Command,
    governance::{Action, Motion},
    health::bounded,
    id::ParseIdError,
    state::Outcome,
    statement::Statement,
};
use hanse_crds::{Federation, names};
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    cluster::{Cluster, merging, optional, watched::Watched},
    replicate::shunned::PETITION_EVERY,
    uplink::Uplink,
};

/// The height in the status is written every five seconds at least.
const STATUS_WITHIN: Duration = Duration::from_secs(8);

/// Observes until `stop`.
pub(in crate::observe) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    federations: &Watched<Federation>,
    stop: &CancellationToken,
) {
    let mut changes = federations.version();
    let voting = async {
        loop {
            changes.mark_unchanged();
            let Some(Ok(object)) =
                federations.get(&(String::new(), names::FEDERATION_NAME.to_owned()))
            else {
                let _ = changes.changed().await;
                continue;
            };
            let again = Instant::now() + PETITION_EVERY / 2;
            let mut is_open = false;
            for (name, value) in object.annotations() {
                let Some(request) =
                    parse(name, value).or_else(|| parse_erasure(cluster, name, value))
                else {
                    continue;
                };
                is_open = true;
                let outcome = match request {
                    Ok(command) => vote(cluster, uplink, name, command).await,
                    Err(error) => Some(Err(error.to_string())),
                };
                if let Some(outcome) = outcome {
                    answer(cluster, federations, name, value, outcome).await;
                }
            }
            if is_open {
                sleep_until(again).await;
            } else {
                let _ = changes.changed().await;
            }
        }
    };
    stop.run_until_cancelled(voting).await;
}

/// The command that an annotation asks for; `None` if it is no open vote.
fn parse(name: &str, value: &str) -> Option<Result<Command, ParseIdError>> {
    let (verb, owner) = name
        .split_once(names::VOTE_INFIX)
        .filter(|_| !value.starts_with(names::VOTE_REJECTED))?;
    let withdraws = value == names::VOTE_WITHDRAWN;
    let action = match verb {
        "endorse" if withdraws || value == names::TRUE => Ok(Action::Endorse),
        "expel" if withdraws || value == names::TRUE => Ok(Action::Expel),
        // A withdrawal holds for any sponsor.
        "readmit" => value.parse().map(Action::Readmit),
        _ => return None,
    };
    Some(action.and_then(|action| {
        let motion = Motion {
            action,
            owner: owner.parse()?,
        };
        Ok(if withdraws {
            Command::Withdraw { motion }
        } else {
            Command::Support { motion }
        })
    }))
}

fn parse_erasure(
    cluster: &Cluster,
    name: &str,
    value: &str,
) -> Option<Result<Command, ParseIdError>> {
    let member = name
        .strip_prefix(names::ERASE_PREFIX)
        .filter(|_| !value.starts_with(names::VOTE_REJECTED))?;
    Some(member.parse().and_then(|member| {
        let workload = format!("{}/{value}", cluster.owner).parse()?;
        Ok(Command::EraseCopy { workload, member })
    }))
}

/// Casts a vote, and returns the index of its entry. `None` while the request has to stay.
async fn vote(
    cluster: &Cluster,
    uplink: &Uplink,
    name: &str,
    command: Command,
) -> Option<Result<u64, String>> {
    let expulsion = match &command {
        Command::Support { motion } if motion.action == Action::Expel && uplink.is_strict() => {
            motion.clone()
        }
        _ => return propose(uplink, command).await,
    };
    let slice = uplink.slice().borrow().clone();
    let is_counted = slice
        .iter()
        .flat_map(|slice| &slice.federation.motions)
        .any(|open| open.motion == expulsion && open.supporters.contains(&cluster.owner));
    let counting = async {
        if is_counted {
            None
        } else {
            propose(uplink, command).await
        }
    };
    let ((), outcome) = tokio::join!(uplink.petition(&expulsion.owner), counting);
    let done = Statement::Expelled {
        owner: expulsion.owner.clone(),
    };
    let is_done = timeout(PETITION_EVERY, uplink.certify(done)).await == Ok(Ok(()));
    match outcome? {
        Ok(index) => is_done.then_some(Ok(index)),
        // The rejection may come from that owner's leader, so it ends no petition.
        Err(why) if !is_done => {
            tracing::warn!(motion = %expulsion, why, "the leader rejects this owner's vote; it stands until it is withdrawn");
            note_objection(cluster, name, &why).await;
            sleep(5 * PETITION_EVERY).await;
            None
        }
        rejected => Some(rejected),
    }
}

fn objection_to(vote: &str) -> String {
    format!("{}{vote}", names::VOTE_OBJECTION_PREFIX)
}

/// Tells the plugin why the leader rejects the vote in the annotation `name`. After a failure, the next rejection writes it.
async fn note_objection(cluster: &Cluster, name: &str, why: &str) {
    let api: Api<Federation> = Api::all(cluster.client.clone());
    let objection = objection_to(name);
    let patch = Patch::Merge(json!({"metadata": {"annotations": {objection: bounded(why)}}}));
    if let Err(error) = optional(api.patch(names::FEDERATION_NAME, &merging(), &patch)).await {
        tracing::debug!(%error, "cannot note the rejection of a vote");
    }
}

async fn propose(uplink: &Uplink, command: Command) -> Option<Result<u64, String>> {
    match timeout(PETITION_EVERY, uplink.propose(command))
        .await
        .ok()?
        .ok()?
    {
        Outcome::Accepted { index } => Some(Ok(index)),
        Outcome::Rejected { rejection } => Some(Err(rejection.to_string())),
    }
}

/// Removes the annotation `name` or writes the rejection into it, unless its user has changed it meanwhile.
async fn answer(
    cluster: &Cluster,
    federations: &Watched<Federation>,
    name: &str,
    asked: &str,
    outcome: Result<u64, String>,
) {
    // The CLI reads the outcome from the status.
    let shows_outcome = |object: &Federation| {
        object
            .status
            .as_ref()
            .and_then(|status| status.height)
            .map(i64::cast_unsigned)
            >= outcome.as_ref().ok().copied()
    };
    let mut changes = federations.version();
    if timeout(
        STATUS_WITHIN,
        changes.wait_for(|_| {
            federations
                .all()
                .iter()
                .flat_map(|(_, read)| read)
                .any(|object| shows_outcome(object))
        }),
    )
    .await
    .is_err()
    {
        return;
    }
    let api: Api<Federation> = Api::all(cluster.client.clone());
    let Ok(Some(object)) = optional(api.get(names::FEDERATION_NAME)).await else {
        return;
    };
    if object
        .annotations()
        .get(name)
        .is_none_or(|value| value != asked)
    {
        return;
    }
    let value = outcome
        .err()
        .map(|why| format!("{}{}", names::VOTE_REJECTED, bounded(&why)));
    let objection = objection_to(name);
    let patch = Patch::Merge(
        json!({"metadata": {"resourceVersion": object.resource_version(), "annotations": {name: value, objection: null}}}),
    );
    // After a failure the vote is cast again, which changes nothing.
    if let Ok(Some(answered)) =
        optional(api.patch(names::FEDERATION_NAME, &merging(), &patch)).await
    {
        federations.put(answered);
    }
}
