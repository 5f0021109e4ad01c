//! `kubectl hanse recover`: goes on without the voters that are gone for good, by an annotation
//! that the operator carries out.

use std::time::Duration;

use clap::Args;
use hanse_crds::{
    Federation, FederationStatus, Quorum,
    names::{FEDERATION_NAME, RECOVER_ANNOTATION},
};
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::timeout;

use crate::{
    confirm::confirm,
    failure::{Asked, Failure},
    federation::{self, FEDERATIONS},
    output::Streams,
    parsers::{dns_label, duration},
};

/// Recover the federation after a majority of voters is permanently lost.
///
/// Run it first against the cluster with the greatest ledger height, with the name of that
/// cluster's member. Then run it against every other remaining cluster, with the same name. Each
/// owner decides for their own clusters.
///
/// Never use it for a temporary outage: the quorum recovers automatically when the voters return.
#[derive(Debug, Args)]
pub(crate) struct Recover {
    /// Name of the member whose ledger to recover from.
    #[arg(value_parser = dns_label)]
    member: String,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    /// Timeout for this cluster to rejoin the federation.
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration)]
    timeout: Duration,
}

/// Asks for confirmation, asks the operator, and waits until this cluster takes part again.
pub(crate) async fn run(
    client: Client,
    recover: &Recover,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let federation = federation::federation(&client).await?;
    let status = federation.status.unwrap_or_default();
    if federation::revocation(&status.conditions).is_some() {
        return Err(Failure::Revoked);
    }
    if status.quorum != Some(Quorum::Lost) {
        return Err(Failure::HasQuorum);
    }
    let member = federation::member(&client, &recover.member).await?;
    let is_own = federation::is_own(&member);
    let key = member.status.and_then(|status| status.key);
    let key = key.ok_or(Failure::NoFederation)?;
    confirm(
        &question(&status, &recover.member, is_own),
        recover.yes,
        streams,
    )?;
    let api: Api<Federation> = Api::all(client);
    request(&api, &key, status.succession).await?;
    let entry = taking_part(&api, recover, status.succession).await?;
    let name = &recover.member;
    let next = if is_own {
        format!("\nIn every other cluster that is left: kubectl hanse recover {name}")
    } else {
        String::new()
    };
    streams.answer_line(&format!(
        "this cluster takes part in the ledger that {name} went on with, from entry {entry}{next}"
    ))
}

/// Names the consequences and asks for confirmation.
fn question(status: &FederationStatus, member: &str, is_own: bool) -> String {
    let voters: Vec<&str> = status.voters.iter().map(String::as_str).collect();
    let what = if is_own {
        let height = status.height.unwrap_or_default();
        format!(
            "{member} goes on alone, with the ledger as this cluster has it (entry {height}). Later decisions are lost."
        )
    } else {
        format!("This cluster follows the ledger that {member} went on with.")
    };
    format!(
        "No majority of the voters answers ({}).\n{what}\nTheir workloads start elsewhere. If these voters still run, even a Single \
         runs twice, and the federation is split\npermanently. If one of them can come back, bring it back instead.\n\
         Are they permanently lost? [y/N] ",
        voters.join(", ")
    )
}

async fn request(api: &Api<Federation>, key: &str, succession: Option<i64>) -> Result<(), Failure> {
    let wanted = format!("{key}/{}", succession.unwrap_or_default());
    let patch = Patch::Merge(json!({"metadata": {"annotations": {RECOVER_ANNOTATION: wanted}}}));
    let parameters = PatchParams::default();
    let patched = api.patch_metadata(FEDERATION_NAME, &parameters, &patch);
    federation::answer(Asked::of("patch", FEDERATIONS), patched)
        .await
        .map(drop)
}

/// Waits until there is a quorum again. Returns the entry at which its ledger went on.
async fn taking_part(
    api: &Api<Federation>,
    recover: &Recover,
    before: Option<i64>,
) -> Result<i64, Failure> {
    let found = |federation: Option<Federation>| {
        let status = federation?.status?;
        let goes_on = status.quorum != Some(Quorum::Lost) && status.succession != before;
        status.succession.filter(|_| goes_on)
    };
    let asked = Asked::of("watch", FEDERATIONS);
    let watching = federation::watch(api, FEDERATION_NAME, asked, found);
    match timeout(recover.timeout, watching).await {
        Ok(watched) => watched,
        Err(_) => Err(Failure::TimedOut {
            what: "this cluster did not take part again".into(),
            after: recover.timeout,
            hint: format!(
                "The request stays and is carried out as soon as that is possible, unless a majority returns before. A member goes on\n\
                 alone only if it was a voter; the others follow once they reach {}: kubectl hanse status",
                recover.member
            ),
        }),
    }
}

#[cfg(test)]
mod tests {
    use hanse_crds::{
        Condition, ConditionStatus, Lease,
        condition::{READY, REVOKED},
    };
    use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
    use serde_json::Value;

    use super::*;
    use crate::testing::{self, FakeApi, Reply, captured};

    fn recover() -> Recover {
        Recover {
            member: "acme-1".into(),
            yes: true,
            timeout: Duration::from_mins(1),
        }
    }

    fn federation(quorum: Quorum) -> Federation {
        testing::federation(quorum, &["acme-1", "beta-1", "gamma-1"])
    }

    /// An API server that shows this until it is asked to recover, then a quorum in a ledger that
    /// went on.
    fn api(mut shown: Federation) -> FakeApi {
        shown.metadata.resource_version = Some("1".into());
        FakeApi::new(move |method, path| match (method, path) {
            ("GET", "/apis/hanse.dev/v1alpha1/federations") => Reply::Json(json!({
                "apiVersion": "hanse.dev/v1alpha1", "kind": "FederationList", "metadata": {"resourceVersion": "2"},
                "items": [shown],
            })),
            ("GET", "/apis/hanse.dev/v1alpha1/members") => Reply::Json(json!({
                "apiVersion": "hanse.dev/v1alpha1", "kind": "MemberList", "metadata": {"resourceVersion": "2"},
                "items": [testing::member("acme-1", "acme", Lease::Held)],
            })),
            ("PATCH", "/apis/hanse.dev/v1alpha1/federations/hanse") => {
                let status = shown.status.as_mut().unwrap();
                status.quorum = Some(Quorum::Healthy);
                status.succession = Some(1_000_001_204);
                Reply::Json(
                    json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata",
                                   "metadata": {"name": "hanse"}}),
                )
            }
            _ => Reply::Never,
        })
    }

    #[tokio::test]
    async fn it_asks_by_an_annotation_and_waits_until_there_is_a_quorum() {
        let api = api(federation(Quorum::Lost));
        let recover = recover();
        let run = async |streams: &mut Streams<'_>| run(api.client(), &recover, streams).await;
        let (result, answer, _) = captured(run).await;
        result.unwrap();
        insta::assert_snapshot!(answer);
        let patch: Value = serde_json::from_str(&api.bodies()[0]).unwrap();
        let value = format!("{}/0", "0a".repeat(32));
        let expected = json!({"metadata": {"annotations": {"hanse.dev/recover": value}}});
        assert_eq!(patch, expected);
    }

    #[tokio::test]
    async fn with_a_quorum_there_is_nothing_to_recover() {
        let api = api(federation(Quorum::Degraded));
        let recover = recover();
        let run = async |streams: &mut Streams<'_>| run(api.client(), &recover, streams).await;
        let (result, ..) = captured(run).await;
        assert_eq!(
            result.unwrap_err().chain(),
            "a majority of the voters answers: there is nothing to recover"
        );
        assert_eq!(api.asked(), ["GET /apis/hanse.dev/v1alpha1/federations"]);
    }

    #[tokio::test]
    async fn a_revoked_member_does_not_go_on_beside_its_federation() {
        let mut revoked = federation(Quorum::Lost);
        let condition = Condition::new(
            READY,
            ConditionStatus::False,
            REVOKED,
            String::new(),
            Time(Timestamp::UNIX_EPOCH),
        );
        revoked.status.as_mut().unwrap().conditions = vec![condition];
        let api = api(revoked);
        let recover = recover();
        let run = async |streams: &mut Streams<'_>| run(api.client(), &recover, streams).await;
        let (result, ..) = captured(run).await;
        assert_eq!(
            result.unwrap_err().chain(),
            "this member was revoked: its federation goes on without it"
        );
        assert_eq!(api.asked(), ["GET /apis/hanse.dev/v1alpha1/federations"]);
    }

    #[test]
    fn the_question_says_what_it_means() {
        let status = federation(Quorum::Lost).status.unwrap();
        let asked = [("acme-1", true), ("beta-1", false)];
        let asked = asked.map(|(member, is_own)| question(&status, member, is_own));
        insta::assert_snapshot!(asked.join("\n\n"));
    }
}
