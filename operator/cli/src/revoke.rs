//! `kubectl hanse revoke`: removes a member from the federation, by an annotation that the operator
//! turns into a command.

use std::time::Duration;

use clap::Args;
use hanse_crds::{
    Lease, Member,
    condition::{REVOCATION_REJECTED, SYNCED},
    names::{REVOKE_ANNOTATION, TRUE},
};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::timeout;

use crate::{
    data,
    failure::{Asked, Failure},
    federation::{self, MEMBERS},
    output::Streams,
    parsers::{dns_label, duration},
    prose::{clean, count},
};

/// Revoke a member permanently: its name and key cannot be reused.
///
/// A member can be revoked by a member of the same owner or by the member that invited it. Revoking
/// another owner's voter requires `kubectl hanse expel`, unless this owner has a majority of the
/// voters. The member's replicas move to other members.
#[derive(Debug, Args)]
pub(crate) struct Revoke {
    /// Name of the member.
    #[arg(value_parser = dns_label)]
    member: String,
    /// Do not ask for confirmation.
    #[arg(short, long)]
    yes: bool,
    /// Timeout for the federation to accept the revocation.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    timeout: Duration,
}

/// Asks for confirmation, asks the operator, and waits until the federation has agreed. `namespace`
/// is the operator's.
pub(crate) async fn run(
    client: Client,
    namespace: &str,
    revoke: &Revoke,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let members = federation::members(&client).await?;
    let member = federation::named(&members, &revoke.member)?;
    if is_revoked(Some(member)) {
        return streams.answer_line(&format!("member {} was revoked before", revoke.member));
    }
    if federation::is_own(member) {
        return Err(Failure::OwnMember {
            member: revoke.member.clone(),
        });
    }
    let warning = data::primaries_in(&client, std::slice::from_ref(&revoke.member)).await;
    data::confirm_with(&warning, &question(member, &members), revoke.yes, streams)?;
    let api: Api<Member> = Api::all(client);
    if rejection(member).is_some() {
        clear_rejection(&api, revoke).await?;
    }
    request(&api, &revoke.member, Some(TRUE)).await?;
    agreement(&api, namespace, revoke).await?;
    streams.answer_line(&format!("member {} is revoked", revoke.member))
}

fn is_revoked(member: Option<&Member>) -> bool {
    let status = member.and_then(|member| member.status.as_ref());
    status.is_some_and(|status| status.lease == Some(Lease::Revoked))
}

/// Names the consequences and asks for confirmation.
fn question(member: &Member, members: &[Member]) -> String {
    let status = member.status.clone().unwrap_or_default();
    let owner = status.owner.as_deref().unwrap_or("unknown");
    let hosted = usize::try_from(status.workloads).unwrap_or_default();
    let owned = |it: &&Member| {
        let status = it.status.as_ref();
        status.is_some_and(|it| {
            it.owner.as_deref() == Some(owner) && it.lease != Some(Lease::Revoked) && !it.witness
        })
    };
    let last = if status.witness || members.iter().filter(owned).count() > 1 {
        String::new()
    } else {
        format!(
            "It is the last member of {owner}: after that no cluster can join as {owner}, or change or delete its workloads,\n\
             which keep running in other members. If {owner} is to stay, let another of its clusters join first.\n"
        )
    };
    format!(
        "Member {} of owner {owner} hosts {}. Revoking it removes it from the federation permanently: its share of\n\
         the workloads is moved to other members, and its name and key cannot be used again.\n{last}Revoke it? [y/N] ",
        member.name_any(),
        count(hosted, "workload"),
    )
}

/// Sets the annotation, or withdraws the request.
async fn request(api: &Api<Member>, name: &str, value: Option<&str>) -> Result<(), Failure> {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {REVOKE_ANNOTATION: value}}}));
    let parameters = PatchParams::default();
    let patched = api.patch_metadata(name, &parameters, &patch);
    federation::answer(Asked::of("patch", MEMBERS), patched)
        .await
        .map(drop)
}

/// Withdraws a request that was rejected earlier, so that its rejection is not taken for the answer
/// to the next request.
async fn clear_rejection(api: &Api<Member>, revoke: &Revoke) -> Result<(), Failure> {
    request(api, &revoke.member, None).await?;
    let cleared =
        |member: Option<Member>| member.as_ref().and_then(rejection).is_none().then_some(());
    let watching = federation::watch(api, &revoke.member, Asked::of("watch", MEMBERS), cleared);
    timeout(revoke.timeout, watching)
        .await
        .map_err(|_| Failure::TimedOut {
            what: "the operator did not answer".into(),
            after: revoke.timeout,
            hint: "No revocation is requested now. Does the operator run? kubectl hanse check"
                .into(),
        })?
}

/// Waits until the member's lease says that it is revoked, or the ledger rejects that.
async fn agreement(api: &Api<Member>, namespace: &str, revoke: &Revoke) -> Result<(), Failure> {
    let decided = |member: Option<Member>| {
        // No operator deletes a row. If somebody else does, the request is gone with it, and there
        // is nothing to wait for.
        if member.is_none() || is_revoked(member.as_ref()) {
            return Some(Ok(()));
        }
        member.as_ref().and_then(rejection).map(Err)
    };
    let watching = federation::watch(api, &revoke.member, Asked::of("watch", MEMBERS), decided);
    let watched = timeout(revoke.timeout, watching).await;
    let Err(reason) = watched.map_err(|_| unresolved(namespace, revoke))?? else {
        return Ok(());
    };
    // The operator would repeat the request, and revoke the member whenever the ledger comes to
    // allow it.
    request(api, &revoke.member, None).await?;
    Err(Failure::Rejected {
        reason,
        hint: "The request is withdrawn. Run the command in a cluster of the member's owner, or vote with `kubectl hanse expel`.".into(),
    })
}

fn unresolved(namespace: &str, revoke: &Revoke) -> Failure {
    Failure::TimedOut {
        what: format!("the federation did not revoke member {}", revoke.member),
        after: revoke.timeout,
        hint: format!(
            "The request stays and is carried out as soon as that is possible. A member can be revoked by a member of\n\
             the same owner and by the one that invited it, while there is a quorum: kubectl hanse status\n\
             The reason is in the log of the operator's StatefulSet. If that is not in namespace '{namespace}', name its\n\
             namespace with --namespace.\n  \
               kubectl -n {namespace} logs --selector app.kubernetes.io/name=hanse --tail=100"
        ),
    }
}

/// Why the ledger rejected the member's revocation, if it did.
fn rejection(member: &Member) -> Option<String> {
    let mut conditions = member.status.as_ref()?.conditions.iter();
    conditions
        .find(|condition| condition.type_ == SYNCED && condition.reason == REVOCATION_REJECTED)
        .map(|condition| clean(&condition.message))
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use hanse_crds::{Condition, names::MIRRORED_LABEL};

    use super::*;
    use crate::testing::{self, FakeApi, Reply, captured};

    fn revoke() -> Revoke {
        Revoke {
            member: "beta-us-1".into(),
            yes: true,
            timeout: Duration::from_secs(30),
        }
    }

    fn listed(member: &Member) -> Reply {
        Reply::Json(json!({
            "apiVersion": "hanse.dev/v1alpha1", "kind": "MemberList", "metadata": {"resourceVersion": "2"},
            "items": [member],
        }))
    }

    /// An API server that shows `before` until it is asked for the revocation, then `after`.
    fn api(before: Member, after: Member) -> FakeApi {
        let mut shown = before;
        FakeApi::new(move |method, path| match (method, path) {
            ("GET", "/apis/hanse.dev/v1alpha1/members") => listed(&shown),
            ("PATCH", "/apis/hanse.dev/v1alpha1/members/beta-us-1") => {
                shown = after.clone();
                Reply::Json(
                    json!({"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadata",
                                   "metadata": {"name": "beta-us-1"}}),
                )
            }
            ("GET", "/apis/hanse.dev/v1alpha1/federatedworkloads") => {
                Reply::Json(json!({"metadata": {}, "items": []}))
            }
            _ => Reply::Never,
        })
    }

    fn member(lease: Lease) -> Member {
        let mut member = testing::member("beta-us-1", "beta", lease);
        member.metadata.resource_version = Some("1".into());
        member
            .labels_mut()
            .insert(MIRRORED_LABEL.into(), "true".into());
        member.status.as_mut().unwrap().workloads = 2;
        member
    }

    async fn run_against(api: &FakeApi, revoke: &Revoke) -> (Result<(), Failure>, String, String) {
        captured(async |streams| run(api.client(), "edge", revoke, streams).await).await
    }

    #[tokio::test]
    async fn it_asks_by_an_annotation_and_waits_for_the_federation() {
        let api = api(member(Lease::Held), member(Lease::Revoked));
        let (result, answer, _) = run_against(&api, &revoke()).await;
        result.unwrap();
        assert_eq!(answer, "member beta-us-1 is revoked\n");
        let patch: Value = serde_json::from_str(&api.bodies()[0]).unwrap();
        assert_eq!(
            patch,
            json!({"metadata": {"annotations": {"hanse.dev/revoke": "true"}}})
        );
    }

    #[tokio::test]
    async fn nothing_is_asked_of_a_member_that_was_revoked_before() {
        let api = api(member(Lease::Revoked), member(Lease::Revoked));
        let (result, answer, _) = run_against(&api, &revoke()).await;
        result.unwrap();
        assert_eq!(answer, "member beta-us-1 was revoked before\n");
        assert_eq!(api.asked(), ["GET /apis/hanse.dev/v1alpha1/members"]);
    }

    #[tokio::test]
    async fn a_member_that_does_not_exist_is_said_to_be_missing() {
        let api = api(member(Lease::Held), member(Lease::Revoked));
        let (result, ..) = run_against(
            &api,
            &Revoke {
                member: "beta-2".into(),
                ..revoke()
            },
        )
        .await;
        assert_eq!(
            result.unwrap_err().chain(),
            "there is no member 'beta-2' in this federation"
        );
    }

    #[tokio::test]
    async fn a_cluster_does_not_revoke_itself() {
        let mut own = member(Lease::Held);
        own.labels_mut().clear();
        let api = api(own.clone(), own);
        let (result, ..) = run_against(&api, &revoke()).await;
        assert_eq!(
            result.unwrap_err().chain(),
            "member 'beta-us-1' is this cluster itself"
        );
        assert_eq!(api.asked(), ["GET /apis/hanse.dev/v1alpha1/members"]);
    }

    fn rejected() -> Member {
        let mut member = member(Lease::Held);
        let now = k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(testing::now());
        let rejection = Condition::new(SYNCED, false, REVOCATION_REJECTED, "not permitted", now);
        member.status.as_mut().unwrap().conditions = vec![rejection];
        member
    }

    /// The values that the annotation was given, in their order.
    fn requests(api: &FakeApi) -> Value {
        let value = |body: String| {
            let patch: Value = serde_json::from_str(&body).unwrap();
            patch["metadata"]["annotations"][REVOKE_ANNOTATION].clone()
        };
        api.bodies().into_iter().map(value).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejection_ends_the_wait_and_the_request() {
        let api = api(member(Lease::Held), rejected());
        let failure = run_against(&api, &revoke()).await.0.unwrap_err();
        assert_eq!(
            (failure.exit_code(), failure.chain().as_str()),
            (1, "not permitted")
        );
        assert_eq!(requests(&api), json!(["true", null]));
    }

    #[tokio::test(start_paused = true)]
    async fn an_earlier_rejection_is_cleared_before_the_request() {
        let api = api(rejected(), member(Lease::Revoked));
        run_against(&api, &revoke()).await.0.unwrap();
        assert_eq!(requests(&api), json!([null, "true"]));
    }

    #[tokio::test(start_paused = true)]
    async fn when_the_federation_does_not_agree_it_says_why_as_far_as_it_knows() {
        let api = api(member(Lease::Held), member(Lease::Held));
        let (result, ..) = run_against(&api, &revoke()).await;
        let failure = result.unwrap_err();
        insta::assert_snapshot!(format!(
            "{} | {}\n{}",
            failure.exit_code(),
            failure.chain(),
            failure.hint().unwrap()
        ));
    }

    #[test]
    fn the_question_says_what_it_means() {
        let others =
            [Lease::Held, Lease::Revoked].map(|lease| testing::member("beta-us-2", "beta", lease));
        let asked =
            others.map(|other| question(&member(Lease::Held), &[member(Lease::Held), other]));
        insta::assert_snapshot!(asked.join("\n\n"));
    }
}
