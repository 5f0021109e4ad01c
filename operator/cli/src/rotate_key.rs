//! `kubectl hanse rotate-key`: has the operator of this cluster replace its member's key.

use std::{future::pending, time::Duration};

use clap::Args;
use hanse_crds::{
    Federation, Lease, Member,
    names::{FEDERATION_NAME, ROTATE_KEY_ANNOTATION, VOTE_REJECTED},
};
use kube::{Api, Client, ResourceExt};
use tokio::time::timeout;

use crate::{
    failure::{Asked, Failure},
    federation::{self, FEDERATIONS, MEMBERS},
    output::Streams,
    parsers::duration,
    prose::clean,
};

/// Rotate the key of this cluster's member.
///
/// The member keeps its name, lease and vote, and no pod restarts. The old key is no longer
/// authorized.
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
    let decided = async {
        tokio::select! {
            key = watching => key,
            rejected = Box::pin(rejection(&client)) => Err(rejected),
        }
    };
    let new = timeout(rotate.timeout, decided)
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

/// Waits until the operator replaces the request by the ledger's rejection.
async fn rejection(client: &Client) -> Failure {
    let api: Api<Federation> = Api::all(client.clone());
    let reason = |federation: Option<Federation>| {
        let federation = federation?;
        let request = federation.annotations().get(ROTATE_KEY_ANNOTATION)?;
        request.strip_prefix(VOTE_REJECTED).map(clean)
    };
    let asked = Asked::of("watch", FEDERATIONS);
    match federation::watch(&api, FEDERATION_NAME, asked, reason).await {
        Ok(why) => Failure::Rejected {
            reason: format!("the ledger rejected the new key: {why}"),
            hint: "The old key is still authorized, and the operator keeps proposing the new key. If the old key is stolen, revoke this member.".into(),
        },
        // A user who may not watch the Federation can still rotate the key.
        Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use hanse_crds::Quorum;
    use serde_json::json;

    use super::*;
    use crate::testing::{self, FakeApi, Reply, captured};

    #[tokio::test(start_paused = true)]
    async fn a_rejected_key_ends_the_wait() {
        let mut federation = testing::federation(Quorum::Lost, &["acme-1"]);
        federation.status.as_mut().unwrap().level = Some(3);
        let answer = format!("{VOTE_REJECTED}the key is used");
        federation
            .annotations_mut()
            .insert(ROTATE_KEY_ANNOTATION.into(), answer);
        let mut member = testing::member("acme-1", "acme", Lease::Held);
        member.status.as_mut().unwrap().level = Some(3);
        let api = FakeApi::new(move |method, path| {
            Reply::Json(match (method, path.ends_with("/members")) {
                ("GET", true) => json!({"metadata": {"resourceVersion": "1"}, "items": [member]}),
                ("GET", false) => {
                    json!({"metadata": {"resourceVersion": "1"}, "items": [federation]})
                }
                _ => {
                    json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata", "metadata": {}})
                }
            })
        });
        let rotate = RotateKey {
            timeout: Duration::from_secs(30),
        };
        let (result, ..) =
            captured(async |streams| run(api.client(), &rotate, streams).await).await;
        assert_eq!(
            result.unwrap_err().chain(),
            "the ledger rejected the new key: the key is used"
        );
    }
}
