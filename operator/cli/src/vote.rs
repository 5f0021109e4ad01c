//! `kubectl hanse endorse`, `expel` and `readmit`: casts the vote of this cluster's owner, by an
//! annotation on the `Federation`.

use std::time::Duration;

use clap::Args;
use hanse_crds::{
    Federation, FederationStatus, Member, OwnerRequest,
    names::{
        FEDERATION_NAME, TRUE, VOTE_INFIX, VOTE_OBJECTION_PREFIX, VOTE_REJECTED, VOTE_WITHDRAWN,
    },
};
use kube::{Api, Client, ResourceExt};
use tokio::time::timeout;

use crate::{
    confirm::confirm,
    data,
    failure::{Asked, Failure},
    federation::{self, FEDERATIONS},
    output::Streams,
    parsers::{dns_label, duration},
    prose::clean,
};

/// Vote to let a new owner vote and host Secrets.
///
/// Requires a majority of the owners that have a voter. An invitation counts as the vote of its
/// sponsor.
#[derive(Debug, Args)]
pub(crate) struct Endorse {
    #[command(flatten)]
    vote: Vote,
}

/// Vote to revoke all members of an owner.
///
/// Requires a majority of the owners that have a voter. Works even while that owner's member is the
/// leader.
#[derive(Debug, Args)]
pub(crate) struct Expel {
    #[command(flatten)]
    vote: Vote,

    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
}

/// Vote to let an owner that lost its keys, or was expelled, join again under its name.
///
/// With a majority its old members are revoked, and the sponsor can invite one cluster for it.
#[derive(Debug, Args)]
pub(crate) struct Readmit {
    #[command(flatten)]
    vote: Vote,

    /// The member that will invite. Defaults to the sponsor of the pending request, or else to this
    /// member.
    #[arg(long, value_name = "MEMBER", value_parser = dns_label)]
    sponsor: Option<String>,

    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
}

#[derive(Debug, Args)]
struct Vote {
    /// Name of the owner.
    #[arg(value_parser = dns_label)]
    owner: String,

    /// Withdraw this owner's vote.
    #[arg(long)]
    withdraw: bool,

    /// Timeout for the ledger to record the vote.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    timeout: Duration,
}

pub(crate) async fn endorse(
    client: Client,
    Endorse { vote }: &Endorse,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let ballot = Ballot::new(client, "endorse", vote).await?;
    streams.answer_line(&ballot.cast(TRUE, "is endorsed").await?)
}

pub(crate) async fn expel(
    client: Client,
    Expel { vote, yes }: &Expel,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let ballot = Ballot::new(client.clone(), "expel", vote).await?;
    let mut members = federation::members(&client).await.unwrap_or_default();
    members.retain(|member| {
        let owner = member
            .status
            .as_ref()
            .and_then(|status| status.owner.as_ref());
        owner == Some(&vote.owner) && !vote.withdraw
    });
    let members: Vec<_> = members.iter().map(ResourceExt::name_any).collect();
    let warning = data::primaries_in(&client, &members).await;
    let question = format!(
        "With a majority all members of {} are revoked, and the workloads that they host move.\nVote to expel it? [y/N] ",
        vote.owner
    );
    data::confirm_with(&warning, &question, *yes || vote.withdraw, streams)?;
    streams.answer_line(
        &ballot
            .cast(
                TRUE,
                "is expelled: withdraw its grants, and change the Secrets that it could read",
            )
            .await?,
    )
}

pub(crate) async fn readmit(
    client: Client,
    Readmit { vote, sponsor, yes }: &Readmit,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let ballot = Ballot::new(client, "readmit", vote).await?;
    let pending = ballot
        .requests(&ballot.before)
        .find_map(|it| it.sponsor.clone());
    let sponsor = sponsor
        .clone()
        .or(pending)
        .or_else(|| ballot.before.member.clone())
        .unwrap_or_default();
    let owner = &vote.owner;
    let question = format!(
        "With a majority member {sponsor} can invite a cluster that controls all workloads of {owner}.\nVote to readmit it? [y/N] "
    );
    confirm(&question, *yes || vote.withdraw, streams)?;
    let done = format!(
        "is readmitted: run `kubectl hanse invite --owner {owner}` in the cluster of {sponsor}"
    );
    streams.answer_line(&ballot.cast(&sponsor, &done).await?)
}

/// A vote of this cluster's owner.
struct Ballot<'a> {
    client: Client,
    action: &'static str,
    vote: &'a Vote,
    own: String,
    before: FederationStatus,
}

impl<'a> Ballot<'a> {
    /// Refuses a vote that cannot count.
    async fn new(client: Client, action: &'static str, vote: &'a Vote) -> Result<Self, Failure> {
        let before = federation::status_for(&client, action).await?;
        let members = federation::members(&client).await?;
        let owner_of = |member: &Member| member.status.as_ref()?.owner.clone();
        let own = members
            .iter()
            .find(|it| federation::is_own(it))
            .and_then(owner_of)
            .unwrap_or_default();
        let votes: Vec<_> = members
            .iter()
            .filter(|it| before.voters.contains(&it.name_any()))
            .filter_map(owner_of)
            .collect();
        let owner = &vote.owner;
        let objection = if vote.withdraw {
            None
        } else if !members.iter().filter_map(owner_of).any(|it| it == *owner) {
            Some(format!(
                "the federation has no owner '{owner}': see `kubectl hanse members`"
            ))
        } else if !votes.contains(&own) {
            Some(format!("owner '{own}' has no voter, and so no vote"))
        } else if action != "endorse"
            && votes.iter().filter(|it| *it == owner).count() * 2 > votes.len()
        {
            Some(format!(
                "owner '{owner}' has most voters, and no quorum would be left: see `kubectl hanse recover`"
            ))
        } else {
            None
        };
        objection.map_or(
            Ok(Self {
                client,
                action,
                vote,
                own,
                before,
            }),
            |reason| Err(Failure::Refused { reason }),
        )
    }

    fn requests<'s>(&self, status: &'s FederationStatus) -> impl Iterator<Item = &'s OwnerRequest> {
        status
            .requests
            .iter()
            .filter(|it| it.action == self.action && it.owner == self.vote.owner)
    }

    /// Casts the vote, and returns the line that says its outcome.
    async fn cast(&self, value: &str, done: &str) -> Result<String, Failure> {
        let name = format!("{}{VOTE_INFIX}{}", self.action, self.vote.owner);
        let objection = format!("{VOTE_OBJECTION_PREFIX}{name}");
        if self.action == "expel" {
            // The rejection of an earlier vote is no answer to this vote.
            federation::annotate(&self.client, &objection, None).await?;
        }
        federation::annotate(
            &self.client,
            &name,
            Some(if self.vote.withdraw {
                VOTE_WITHDRAWN
            } else {
                value
            }),
        )
        .await?;
        let api: Api<Federation> = Api::all(self.client.clone());
        let watching = federation::watch(
            &api,
            FEDERATION_NAME,
            Asked::of("watch", FEDERATIONS),
            |federation| {
                let federation = federation?;
                let outcome = self.outcome(&federation, &name, done).map(Ok);
                outcome.or_else(|| self.objection(&federation, &objection).map(Err))
            },
        );
        let Ok(outcome) = timeout(self.vote.timeout, watching).await else {
            return Err(Failure::TimedOut {
                what: "the ledger has not counted the vote".into(),
                after: self.vote.timeout,
                hint: "The vote stands until it is counted, or taken back with --withdraw. Is there a quorum? kubectl hanse status\nA leader that holds up its own expulsion is deposed once a majority has voted.".into(),
            });
        };
        let outcome = outcome??;
        if outcome.is_err() {
            federation::annotate(&self.client, &name, None).await?;
        }
        outcome.map_err(|reason| Failure::Refused { reason })
    }

    /// The leader's rejection of a vote that still stands.
    fn objection(&self, federation: &Federation, annotation: &str) -> Option<Failure> {
        let why = federation.annotations().get(annotation);
        why.filter(|_| !self.vote.withdraw).map(|why| Failure::Rejected {
            reason: format!("the leader rejected the vote: {}", clean(why)),
            hint: "The vote stands, because a leader may reject its own expulsion: it is deposed once a majority has voted.\nTake the vote back with --withdraw.".into(),
        })
    }

    /// `None` until the vote is counted. The operator removes the annotation only after the status
    /// shows the vote.
    fn outcome(
        &self,
        federation: &Federation,
        annotation: &str,
        done: &str,
    ) -> Option<Result<String, String>> {
        let request = federation.annotations().get(annotation);
        if let Some(why) = request.and_then(|it| it.strip_prefix(VOTE_REJECTED)) {
            return Some(Err(clean(why)));
        }
        let owner = &self.vote.owner;
        if self.vote.withdraw {
            return request
                .is_none()
                .then(|| Ok(format!("the vote to {} {owner} is withdrawn", self.action)));
        }
        if let Some(pending) = self
            .requests(federation.status.as_ref()?)
            .find(|it| it.supporters.contains(&self.own))
        {
            return (request.is_none() || self.action == "expel").then(|| Ok(describe(pending)));
        }
        request
            .is_none()
            .then(|| Ok(format!("owner {owner} {done}")))
    }
}

/// A pending request, and the command that supports it.
pub(crate) fn describe(
    OwnerRequest {
        action,
        owner,
        sponsor,
        supporters,
        needed,
    }: &OwnerRequest,
) -> String {
    let sponsor = sponsor
        .as_ref()
        .map_or_default(|it| format!(" --sponsor {it}"));
    let names = if supporters.is_empty() {
        "none".to_owned()
    } else {
        supporters.join(", ")
    };
    clean(&format!(
        "{} of {needed} votes ({names}) for: kubectl hanse {action} {owner}{sponsor}",
        supporters.len()
    ))
}

#[cfg(test)]
mod tests {
    use hanse_crds::Quorum;
    use serde_json::json;

    use super::*;
    use crate::testing::{self, FakeApi, Reply};

    #[tokio::test(start_paused = true)]
    async fn a_rejected_vote_to_expel_ends_the_wait_and_stands() {
        let mut federation = testing::federation(Quorum::Lost, &["acme-1"]);
        federation.annotations_mut().extend([
            ("expel.hanse.dev/beta".to_owned(), TRUE.to_owned()),
            (
                "rejected.expel.hanse.dev/beta".to_owned(),
                "too many".to_owned(),
            ),
        ]);
        let api = FakeApi::new(move |method, _| {
            Reply::Json(if method == "GET" {
                json!({"metadata": {"resourceVersion": "1"}, "items": [federation]})
            } else {
                json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": {}})
            })
        });
        let vote = Vote {
            owner: "beta".into(),
            withdraw: false,
            timeout: Duration::from_secs(30),
        };
        let ballot = Ballot {
            client: api.client(),
            action: "expel",
            vote: &vote,
            own: "acme".into(),
            before: FederationStatus::default(),
        };
        let failure = ballot.cast(TRUE, "is expelled").await.unwrap_err();
        assert_eq!(failure.chain(), "the leader rejected the vote: too many");
        assert_eq!(
            api.bodies(),
            [
                r#"{"metadata":{"annotations":{"rejected.expel.hanse.dev/beta":null}}}"#,
                r#"{"metadata":{"annotations":{"expel.hanse.dev/beta":"true"}}}"#,
            ]
        );
    }
}
