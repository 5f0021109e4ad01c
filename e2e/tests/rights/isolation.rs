//! An owner's workload stays inside its namespace unless the administrator allows more.

use std::time::Duration;

use anyhow::{Result, ensure};
use hanse_e2e::{Fleet, await_condition, yaml::workload};

use super::{HOME, ROLE};

const ENFORCE: &str = r"{.metadata.labels.pod-security\.kubernetes\.io/enforce}";
const REMEDY: &str = "`hanse.dev/cluster-scoped=allowed`";

/// Refuses every `ConfigMap` in one namespace, with the name of the requesting user.
const NAMING_POLICY: &str = r#"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: naming}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [configmaps]}]
  validations: [{expression: "request.namespace != 'named'", messageExpression: "'sent by ' + request.userInfo.username"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: naming}
spec: {policyName: naming, validationActions: [Deny]}
"#;

fn settings(value: &str) -> String {
    format!(
        "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: app}}, data: {{value: {value}}}}}"
    )
}

async fn apply(fleet: &Fleet, namespace: &str, manifests: &[&str]) -> Result<()> {
    fleet
        .apply_yaml(HOME, &workload("app", namespace, "{}", manifests))
        .await
        .map(drop)
}

pub(super) async fn allow(fleet: &Fleet, namespace: &str) -> Result<()> {
    fleet
        .kubectl(
            HOME,
            &[
                "label",
                "namespace",
                namespace,
                "hanse.dev/cluster-scoped=allowed",
            ],
        )
        .await
        .map(drop)
}

pub(super) async fn the_applier_sends_manifests_and_is_bound_again(fleet: &Fleet) -> Result<()> {
    fleet.apply_yaml(HOME, NAMING_POLICY).await?;
    fleet.create_namespaces(HOME, &["bound", "named"]).await?;
    for value in ["first", "second"] {
        apply(fleet, "bound", &[&settings(value)]).await?;
        fleet
            .await_value(HOME, "cm/app", "bound", "{.data.value}", value)
            .await?;
        fleet
            .kubectl(
                HOME,
                &["delete", "rolebinding/hanse-applier", "-n", "bound"],
            )
            .await?;
    }
    fleet
        .kubectl(HOME, &["delete", "fwl/app", "-n", "bound", "--timeout=60s"])
        .await?;
    fleet
        .await_value(HOME, "cm/app", "bound", "{.metadata.name}", "")
        .await?;

    await_condition(
        "the policy is in force",
        Duration::from_secs(30),
        async || {
            let tried = fleet
                .kubectl(
                    HOME,
                    &[
                        "create",
                        "configmap",
                        "probe",
                        "-n",
                        "named",
                        "--dry-run=server",
                    ],
                )
                .await;
            ensure!(tried.is_err(), "a ConfigMap is admitted");
            Ok(())
        },
    )
    .await?;
    apply(fleet, "named", &[&settings("first")]).await?;
    fleet
        .await_words(
            HOME,
            "app",
            "named",
            "sent by system:serviceaccount:named:hanse-applier",
        )
        .await?;

    let account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: hanse-applier}}";
    apply(fleet, "named", &[account]).await?;
    fleet
        .await_words(HOME, "app", "named", "Hanse reserves this name")
        .await
}

pub(super) async fn pod_security_is_lowered_only_from_an_allowed_namespace(
    fleet: &Fleet,
) -> Result<()> {
    const PRIVILEGED: &str = "pod-security.kubernetes.io/enforce: privileged";
    let bring = async |name: &str, labels: &str| {
        let namespace = format!(
            "{{apiVersion: v1, kind: Namespace, metadata: {{name: {name}, labels: {{{labels}}}}}}}"
        );
        apply(fleet, "tenant", &[&namespace, &settings("any")]).await
    };
    fleet
        .create_namespaces(HOME, &["tenant", "neighbour"])
        .await?;
    for labels in ["pod-security.kubernetes.io/enforce: restricted", "team: a"] {
        bring("tenant", labels).await?;
        fleet.await_ready(HOME, "app", "tenant").await?;
    }
    for (name, labels, words) in [
        ("tenant", PRIVILEGED, "may lower pod security"),
        (
            "tenant",
            "hanse.dev/cluster-scoped: allowed",
            "only the host's administrator",
        ),
        ("neighbour", PRIVILEGED, "it is cluster-scoped"),
    ] {
        bring(name, labels).await?;
        fleet.await_words(HOME, "app", "tenant", words).await?;
    }
    for (object, level) in [("ns/tenant", "restricted"), ("ns/neighbour", "")] {
        assert_eq!(fleet.value(HOME, object, "tenant", ENFORCE).await?, level);
    }
    allow(fleet, "tenant").await?;
    fleet
        .await_value(HOME, "ns/neighbour", "tenant", ENFORCE, "privileged")
        .await
}

/// Needs the chart value `rbac.operators`.
pub(super) async fn a_role_escalates_only_in_an_allowed_namespace(fleet: &Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["elected"]).await?;
    apply(fleet, "elected", &[ROLE]).await?;
    fleet.await_words(HOME, "app", "elected", REMEDY).await?;
    allow(fleet, "elected").await?;
    fleet.await_ready(HOME, "app", "elected").await
}
