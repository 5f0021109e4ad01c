//! Detects that this member's identity was copied from another cluster.
//!
//! A backup of the operator's namespace that is restored elsewhere, or a copied volume, makes a
//! second cluster that is the same member. The federation would accept both clusters, and both
//! would run the member's workloads. So a membership names its cluster: by the uid of the namespace
//! `kube-system`, which a restored backup does not bring along. A cluster whose own database was
//! restored is the same cluster.

use std::time::Duration;

use anyhow::bail;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};
use tokio::time::timeout;
use tracing::warn;

use crate::{cluster::optional, identity::Membership};

/// The namespace that every cluster has from its beginning.
const CLUSTER: &str = "kube-system";

/// How long a start may wait for an API server that does not answer: the lease goes on meanwhile.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// Ties `membership` to this cluster. An error if it belongs to another one, unless that is the
/// cluster that this one `replaces`.
///
/// If the API server does not answer, this start goes on without: an unreachable API server is no
/// lost cluster.
pub(super) async fn claim(
    client: &Client,
    replaces: Option<&str>,
    membership: &mut Membership,
) -> anyhow::Result<()> {
    let namespaces: Api<Namespace> = Api::all(client.clone());
    let found = timeout(ANSWERS_WITHIN, optional(namespaces.get(CLUSTER))).await;
    let namespace = found.ok().and_then(Result::ok).flatten();
    let Some(uid) = namespace.and_then(|it| it.metadata.uid) else {
        warn!(
            "cannot read the UID of namespace {CLUSTER}; the cluster identity check is retried at the next start"
        );
        return Ok(());
    };
    match &membership.cluster {
        Some(other) if *other != uid && replaces != Some(other) => bail!(
            "member '{}' belongs to another cluster, and this one has a copy of its key: nothing is started here. To make this cluster a \
             member of its own, delete the copied Secret and volume, and join with an invitation and a new --name. If the other cluster is \
             permanently lost and this cluster replaces it: --replaces-cluster={other}",
            membership.name
        ),
        _ => membership.cluster = Some(uid),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, convert::Infallible};

    use hanse_core::{id::FederationId, timings::Timings, voucher::KnownOwners};
    use http::{Request, Response};
    use kube::client::Body;
    use tower::service_fn;

    use super::*;

    /// A cluster whose namespace `kube-system` has this uid; without one, its API server fails.
    fn cluster(uid: Option<&'static str>) -> Client {
        let answer = move |request: Request<Body>| async move {
            assert_eq!(request.uri().path(), "/api/v1/namespaces/kube-system");
            let (status, body) = match uid {
                Some(uid) => (200, format!(r#"{{"metadata": {{"uid": "{uid}"}}}}"#)),
                None => (500, String::new()),
            };
            let response = Response::builder().status(status);
            Ok::<_, Infallible>(response.body(Body::from(body.into_bytes())).unwrap())
        };
        Client::new(service_fn(answer), "default")
    }

    fn member(cluster: Option<&str>) -> Membership {
        Membership {
            federation: FederationId([7; 16]),
            name: "acme-1".parse().unwrap(),
            owner: "acme".parse().unwrap(),
            cluster: cluster.map(Into::into),
            founding: false,
            timings: Timings::default(),
            voters: BTreeSet::new(),
            succession: None,
            heir: None,
            begun: None,
            owners: KnownOwners::default(),
        }
    }

    /// The cluster that a member belongs to once it was started in `client`'s.
    async fn claimed(
        client: Client,
        replaces: Option<&str>,
        before: Option<&str>,
    ) -> Result<Option<String>, String> {
        let mut membership = member(before);
        match claim(&client, replaces, &mut membership).await {
            Ok(()) => Ok(membership.cluster),
            Err(why) => Err(why.to_string()),
        }
    }

    #[tokio::test]
    async fn a_member_is_used_only_in_the_cluster_that_it_belongs_to() {
        let here = || cluster(Some("here"));
        let found = Ok(Some("here".to_owned()));
        assert_eq!(claimed(here(), None, None).await, found);
        assert_eq!(claimed(here(), None, Some("here")).await, found);
        assert_eq!(claimed(here(), Some("there"), Some("there")).await, found);
        assert_eq!(claimed(here(), Some("there"), Some("here")).await, found);

        let refused = claimed(here(), None, Some("there")).await.unwrap_err();
        assert!(refused.ends_with("--replaces-cluster=there"), "{refused}");
        let refused = claimed(here(), Some("elsewhere"), Some("there")).await;
        assert!(refused.is_err(), "{refused:?}");
    }

    #[tokio::test]
    async fn an_api_server_that_fails_is_no_other_cluster() {
        let there = Some("there".to_owned());
        assert_eq!(claimed(cluster(None), None, Some("there")).await, Ok(there));
    }
}
