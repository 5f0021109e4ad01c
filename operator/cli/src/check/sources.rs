//! The checks of a cluster that may be a source: whether its pods get fences, and start again with
//! them.

use k8s_openapi::api::{
    admissionregistration::v1::MutatingWebhookConfiguration,
    core::v1::{ConfigMap, Node},
};
use kube::{
    Api, Client, ResourceExt as _,
    api::{ListParams, PostParams},
};

use super::line::Line;
use crate::{
    failure::{Asked, Failure},
    federation::answer,
};

/// The chart's webhook for this check, and the label that selects it.
const WEBHOOK: &str = "check.hanse.dev";
const LABEL: &str = "hanse.dev/webhook-check";

const SAMPLED_NODES: u32 = 500;

/// No lines without the chart value `rbac.sources`, or for a user who may not list webhooks.
pub(super) async fn lines(client: &Client, namespace: &str) -> Vec<Line> {
    if !has_webhook(client, namespace).await {
        return Vec::new();
    }
    let mut lines = vec![webhook(client, namespace).await];
    lines.extend(kubelets(client).await);
    lines
}

async fn has_webhook(client: &Client, namespace: &str) -> bool {
    let api = Api::<MutatingWebhookConfiguration>::all(client.clone());
    let asked = Asked::of("list", "mutatingwebhookconfigurations");
    let listed = answer(asked, api.list(&ListParams::default())).await;
    let mut webhooks = listed
        .into_iter()
        .flatten()
        .flat_map(|it| it.webhooks.unwrap_or_default());
    webhooks.any(|it| {
        it.name == WEBHOOK
            && it
                .client_config
                .service
                .is_some_and(|service| service.namespace == namespace)
    })
}

async fn webhook(client: &Client, namespace: &str) -> Line {
    let mut probe = ConfigMap::default();
    probe.metadata.generate_name = Some("hanse-check-".to_owned());
    probe
        .labels_mut()
        .insert(LABEL.to_owned(), "true".to_owned());
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let api = Api::namespaced(client.clone(), namespace);
    let asked = Asked::of("create", "configmaps").within(namespace);
    match answer(asked, api.create(&dry_run, &probe)).await {
        Ok(_) => Line::passed("webhook", "the API server reaches the operators"),
        Err(failure @ Failure::Forbidden { .. }) => Line::skipped("webhook", &failure),
        // Only `federate --restart` needs it, so a script that waits for the check goes on.
        Err(failure) => Line::warning(
            "webhook",
            &format!("the pods of a source get no fences: {}", failure.chain()),
            "let the control plane reach the operators' pods on the port of the chart value `webhook.port`",
        ),
    }
}

async fn kubelets(client: &Client) -> Option<Line> {
    let (api, some) = (
        Api::<Node>::all(client.clone()),
        ListParams::default().limit(SAMPLED_NODES),
    );
    let nodes = answer(Asked::of("list", "nodes"), api.list(&some))
        .await
        .ok()?;
    let mut versions = nodes.iter().filter_map(|node| {
        Some((
            node,
            &node.status.as_ref()?.node_info.as_ref()?.kubelet_version,
        ))
    });
    let (node, version) = versions.find(|(_, version)| forgets_containers(version))?;
    let message = format!(
        "node {} has {version}, which restarts no crashed container of a pod with a fence after its own restart",
        node.name_any()
    );
    Some(Line::warning(
        "kubelet",
        &message,
        "upgrade the nodes to 1.35.4 or newer",
    ))
}

/// Whether a kubelet of this version lacks the fix of Kubernetes pull request 137885.
fn forgets_containers(version: &str) -> bool {
    let patch = version
        .strip_prefix("v1.35.")
        .and_then(|rest| rest.split(['-', '+']).next());
    matches!(patch, Some("0" | "1" | "2" | "3"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_four_patches_of_1_35_get_a_warning() {
        let versions = ["v1.35.3-eks-1", "v1.35.0", "v1.35.4", "v1.35.10", "v1.36.1"];
        assert_eq!(
            versions.map(forgets_containers),
            [true, true, false, false, false]
        );
    }
}
