//! `kubectl hanse rotate-key`: has the operator of this cluster replace its member's key.

use std::time::Duration;

use clap::Args;
use hanse_crds::{Lease, Member, names::ROTATE_KEY_ANNOTATION};
use kube::{Api, Client, ResourceExt};
use tokio::time::timeout;

use crate::{
    failure::{Asked, Failure},
    federation::{self, MEMBERS},
    output::Streams,
    parsers::duration,
};

/// Rotate the key of this cluster's member.
///
/// The member keeps its name, lease and vote, and no pod restarts. The old key is no longer authorized.
#[derive(Debug, Args)]
pub(crate) struct RotateKey {
    /// Timeout for the federation to accept the new key.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    timeout: Duration,
}

pub(crate) async fn run(
    client: Client,
    rotate: &RotateKey,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let name = federation::status_for(&client, "rotate-key")
        .await?
        .member
        .unwrap_or_default();
    let members = federation::members(&client).await?;
    let is_old = |member: &&Member| {
        member
            .status
            .as_ref()
            .is_some_and(|it| it.lease == Some(Lease::Held) && it.level < Some(3))
    };
    if let Some(old) = members.iter().find(is_old) {
        return Err(Failure::Refused {
            reason: format!(
                "the operator of member {} would not recognize a new key: upgrade it first",
                old.name_any()
            ),
        });
    }
    let key_of = |member: &Member| member.status.as_ref()?.key.clone();
    let old = key_of(federation::named(&members, &name)?).ok_or(Failure::NoFederation)?;
    federation::annotate(&client, ROTATE_KEY_ANNOTATION, Some(&old)).await?;
    let api: Api<Member> = Api::all(client.clone());
    let watching = federation::watch(&api, &name, Asked::of("watch", MEMBERS), |it| {
        key_of(&it?).filter(|key| *key != old)
    });
    let new = timeout(rotate.timeout, watching)
        .await
        .map_err(|_| Failure::TimedOut {
            what: "the federation did not accept a new key".into(),
            after: rotate.timeout,
            hint:
                "The request stays, and is carried out when there is a quorum: kubectl hanse status"
                    .into(),
        })??;
    federation::annotate(&client, ROTATE_KEY_ANNOTATION, None).await?;
    streams.answer_line(&format!(
        "member {name} now has key {new}: take a new backup"
    ))
}
