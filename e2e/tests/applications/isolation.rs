//! A guest stays inside its namespace, also in a host with `rbac.operators`.

use anyhow::Result;
use hanse_e2e::{Fleet, yaml::workload};

use super::app::{App, HOST, NAME, object, only};

const NAMESPACE: &str = "amber--confined";

pub(super) async fn a_guest_gets_no_rights_of_its_host(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "confined").await?;
    let grants = "spec: {grants: [{owner: amber, namespaces: [confined], kinds: [{group: '', kind: ConfigMap}, \
                  {group: networking.k8s.io, kind: NetworkPolicy}, {group: rbac.authorization.k8s.io, kind: Role}, \
                  {group: rbac.authorization.k8s.io, kind: RoleBinding}]}]}";
    fleet
        .apply_yaml(
            HOST,
            &object("hanse.dev/v1alpha1/HostingPolicy", "confined", grants),
        )
        .await?;
    let settings = object("ConfigMap", "app", "data: {}");

    fleet.create_namespaces(HOST, &[NAMESPACE]).await?;
    app.apply(&only(HOST), &[&settings]).await?;
    app.says("was not made for a guest").await?;
    app.kubectl(
        HOST,
        &format!("label namespace {NAMESPACE} hanse.dev/guest=amber"),
    )
    .await?;
    app.ready().await?;

    let role = |name, rules| object("rbac.authorization.k8s.io/v1/Role", name, rules);
    let binding = |name, subject: &str| {
        let fields = format!(
            "roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}}, subjects: [{subject}]"
        );
        object("rbac.authorization.k8s.io/v1/RoleBinding", name, &fields)
    };
    for (manifest, words) in [
        (
            role(
                "author",
                "rules: [{apiGroups: [hanse.dev], resources: [federatedworkloads], verbs: [create]}]",
            ),
            "Role 'author': it grants rights",
        ),
        (
            binding("admin", "{kind: ServiceAccount, name: default}"),
            "RoleBinding 'admin': it grants rights",
        ),
        (
            binding("open", "{kind: User, name: stranger}"),
            "remove subject 'stranger'",
        ),
        (
            object(
                "networking.k8s.io/v1/NetworkPolicy",
                "hanse-guest",
                "spec: {podSelector: {}}",
            ),
            "the host's limits have this name",
        ),
    ] {
        app.apply(&only(HOST), &[&settings, &manifest]).await?;
        app.says(words).await?;
    }

    let planted = object("ConfigMap", "planted", "data: {}");
    fleet
        .apply_yaml(HOST, &workload("planted", NAMESPACE, "{}", &[&planted]))
        .await?;
    fleet
        .await_words(HOST, "planted", NAMESPACE, "belongs to a guest")
        .await?;
    fleet
        .await_value(HOST, "cm/planted", NAMESPACE, NAME, "")
        .await
}
