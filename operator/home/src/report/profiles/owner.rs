//! The owner of the profiles: the operator's `ServiceAccount`.
//!
//! `helm uninstall` deletes the account, whereas it keeps the CRDs and the `Federation`. Every
//! client may ask for its own name and UID, so this needs no permission.

use hanse_operator_member::cluster::{CallError, Cluster, bounded};
use k8s_openapi::{
    api::authentication::v1::{SelfSubjectReview, UserInfo},
    apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{Api, api::PostParams};

/// `None` if the operator does not run as an account of its own namespace.
pub(super) async fn find(cluster: &Cluster) -> Result<Option<OwnerReference>, CallError> {
    let api: Api<SelfSubjectReview> = Api::all(cluster.client.clone());
    match bounded(api.create(&PostParams::default(), &SelfSubjectReview::default())).await {
        Ok(review) => {
            let user = review.status.and_then(|it| it.user_info);
            Ok(user.and_then(|it| reference(it, &cluster.namespace)))
        }
        Err(error) if error.is_transient() => Err(error),
        // The cluster has disabled the review. Profiles without an owner are still correct.
        Err(_) => Ok(None),
    }
}

fn reference(user: UserInfo, namespace: &str) -> Option<OwnerReference> {
    let prefix = format!("system:serviceaccount:{namespace}:");
    Some(OwnerReference {
        api_version: "v1".to_owned(),
        kind: "ServiceAccount".to_owned(),
        name: user.username?.strip_prefix(&prefix)?.to_owned(),
        uid: user.uid.filter(|it| !it.is_empty())?,
        ..OwnerReference::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_account_of_the_same_namespace_owns_cluster_profiles() {
        let owner = |username: &str, uid: Option<&str>| {
            let user = UserInfo {
                username: Some(username.to_owned()),
                uid: uid.map(str::to_owned),
                ..UserInfo::default()
            };
            reference(user, "fleet").map(|it| format!("{} {} {}", it.kind, it.name, it.uid))
        };
        assert_eq!(
            [
                owner("system:serviceaccount:fleet:hanse", Some("7")),
                owner("system:serviceaccount:fleet:hanse", None),
                owner("system:serviceaccount:other:hanse", Some("7")),
                owner("admin", Some("7")),
            ],
            [Some("ServiceAccount hanse 7".to_owned()), None, None, None]
        );
    }
}
