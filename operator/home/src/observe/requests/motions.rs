//! This owner's votes: the annotations `endorse.hanse.dev/OWNER`, `expel.hanse.dev/OWNER` and
//! `readmit.hanse.dev/OWNER` on the `Federation`. The annotations `erase.hanse.dev/MEMBER` and
//! `hanse.dev/restore-workload`, with the value `NAMESPACE/NAME`, take the same way.
//!
//! An annotation is removed when the ledger has the vote, and replaced by the reason if the ledger
//! rejects it. A vote to expel stays until most voters confirm the expulsion, and goes to each
//! voter directly too: the leader may be of that owner. So its rejection goes into a second
//! annotation.

use std::time::Duration;

use hanse_core::{
    command::Command,
    governance::{Action, Motion},
    health::bounded,
    id::ParseIdError,
    rollout::Steering,
    state::Outcome,
    statement::Statement,
};
use hanse_crds::{Federation, names};
use hanse_operator_member::{
    cluster::{Cluster, merging, optional, watched::Watched},
    uplink::{PETITION_EVERY, Uplink},
};
use kube::{Api, ResourceExt, api::Patch};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::annotations::{Handler, Request, Verdict};

/// The height in the status is written every five seconds at least.
const STATUS_WITHIN: Duration = Duration::from_secs(8);

pub(super) struct Votes<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) uplink: &'a Uplink,
    pub(super) federations: &'a Watched<Federation>,
}

impl Handler for Votes<'_> {
    type Object = Federation;

    fn api(&self, _: &str) -> Api<Federation> {
        Api::all(self.cluster.client.clone())
    }

    fn is_request(&self, object: &Federation, annotation: &str, text: &str) -> bool {
        object.name_any() == names::FEDERATION_NAME && self.command(annotation, text).is_some()
    }

    async fn decide(&self, _: &Federation, Request { annotation, text }: &Request) -> Verdict {
        let again = Verdict::again_after(PETITION_EVERY / 2);
        let outcome = match self.command(annotation, text) {
            Some(Ok(command)) => vote(self.cluster, self.uplink, annotation, command).await,
            Some(Err(error)) => Some(Err(error.to_string())),
            None => None,
        };
        match outcome {
            Some(Ok(index)) if self.status_reaches(index).await => Verdict::Final(Ok(())),
            Some(Err(why)) => Verdict::Final(Err(why)),
            // The vote is cast again, which changes nothing.
            Some(Ok(_)) | None => again,
        }
    }

    fn companion(request: &Request) -> Option<String> {
        Some(objection_to(&request.annotation))
    }
}

impl Votes<'_> {
    fn command(&self, annotation: &str, text: &str) -> Option<Result<Command, ParseIdError>> {
        parse(annotation, text).or_else(|| parse_kept_copy(self.cluster, annotation, text))
    }

    /// Waits until the status has the entry at `index`, because the CLI reads the outcome from the
    /// status.
    async fn status_reaches(&self, index: u64) -> bool {
        let key = (String::new(), names::FEDERATION_NAME.to_owned());
        let height = || self.federations.get(&key)?.ok()?.status.as_ref()?.height;
        let mut changes = self.federations.version();
        let reached = changes.wait_for(|_| height() >= Some(index.cast_signed()));
        timeout(STATUS_WITHIN, reached).await.is_ok()
    }
}

/// The command that an annotation asks for; `None` if it is no vote.
fn parse(name: &str, value: &str) -> Option<Result<Command, ParseIdError>> {
    let (verb, owner) = name.split_once(names::VOTE_INFIX)?;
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

fn parse_kept_copy(
    cluster: &Cluster,
    name: &str,
    value: &str,
) -> Option<Result<Command, ParseIdError>> {
    let workload = format!("{}/{value}", cluster.owner).parse();
    if name == names::RESTORE_ANNOTATION {
        let request = Steering::Restore;
        return Some(workload.map(|workload| Command::Steer { workload, request }));
    }
    let member = name.strip_prefix(names::ERASE_PREFIX)?.parse();
    Some(member.and_then(|member| {
        Ok(Command::EraseCopy {
            workload: workload?,
            member,
        })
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

/// Tells the plugin why the leader rejects the vote in the annotation `name`. After a failure, the
/// next rejection writes it.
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
