//! The chart's default rights: the applications that they run, the report of a missing right, and
//! the objects that they do not expose.

mod isolation;
mod viewer;

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, workspace,
    yaml::{deployment, workload},
};

const HOME: &str = "lubeck";

const ROLE: &str = "{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: elect}, rules: [{apiGroups: \
                    [coordination.k8s.io], resources: [leases], verbs: [get, update]}]}";
const POD: &str = "{apiVersion: v1, kind: Pod, metadata: {name: solo}, spec: {containers: [{name: app, image: app}]}}";

#[tokio::test(flavor = "multi_thread")]
async fn the_default_rights_run_usual_applications_and_name_the_value_for_others() -> Result<()> {
    let mut fleet = Fleet::federated("rights", [MemberPlan::new(HOME).owner("amber")]).await?;
    usual_shapes_become_ready(&fleet).await?;
    viewer::a_viewer_asks_without_a_right_to_config_maps(&fleet).await?;
    a_foreign_secret_is_neither_shown_nor_adopted_without_consent(&fleet).await?;
    a_secret_that_replaces_an_adopted_one_needs_its_own_consent(&mut fleet).await?;
    no_token_is_issued_for_a_foreign_account(&fleet).await?;
    isolation::the_applier_sends_manifests_and_is_bound_again(&fleet).await?;
    isolation::pod_security_is_lowered_only_from_an_allowed_namespace(&fleet).await?;
    missing_rights_are_named_and_heal_when_they_are_granted(&fleet).await?;
    isolation::a_role_escalates_only_in_an_allowed_namespace(&fleet).await?;
    fleet.end().await
}

async fn usual_shapes_become_ready(fleet: &Fleet) -> Result<()> {
    for shape in [
        "agent",
        "autoscaler-and-budget",
        "cron-and-config",
        "ingress-and-certificate",
        "web-worker-redis",
    ] {
        fleet.create_namespaces(HOME, &[shape]).await?;
        let file = workspace::root().join(format!("e2e/shapes/{shape}.yaml"));
        let wrapped = fleet
            .hanse(
                HOME,
                &["wrap", shape, "-n", shape, "-f", &file.to_string_lossy()],
            )
            .await?;
        fleet.apply_yaml(HOME, &wrapped).await?;
        fleet.await_ready(HOME, shape, shape).await?;
    }
    Ok(())
}

async fn a_foreign_secret_is_neither_shown_nor_adopted_without_consent(
    fleet: &Fleet,
) -> Result<()> {
    fleet
        .kubectl(
            HOME,
            &[
                "create",
                "secret",
                "generic",
                "login",
                "--from-literal=hidden-key=1",
            ],
        )
        .await?;
    let secret =
        "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {added: '2'}}";
    let greedy = format!(
        "{}  adopt: Always\n",
        workload("greedy", "default", "{}", &[secret])
    );
    let consent = "hanse.dev/adoptable-by=amber/default/greedy";

    let file = fleet.kubeconfig(HOME)?.with_file_name("greedy.yaml");
    std::fs::write(&file, &greedy)?;
    let diff = fleet
        .cli(HOME, &["diff", "-f", &file.to_string_lossy()])?
        .output()
        .await?;
    let shown = String::from_utf8([diff.stdout, diff.stderr].concat())?;
    ensure!(
        shown.contains(consent) && !shown.contains("hidden-key"),
        "{shown}"
    );

    fleet.apply_yaml(HOME, &greedy).await?;
    fleet
        .await_words(HOME, "greedy", "default", consent)
        .await?;
    assert_eq!(
        fleet
            .value(HOME, "secret/login", "default", "{.data}{.metadata.labels}")
            .await?,
        r#"{"hidden-key":"MQ=="}"#
    );
    fleet
        .kubectl(HOME, &["annotate", "secret/login", consent])
        .await?;
    fleet
        .await_value(HOME, "secret/login", "default", "{.data.added}", "Mg==")
        .await
}

async fn a_secret_that_replaces_an_adopted_one_needs_its_own_consent(
    fleet: &mut Fleet,
) -> Result<()> {
    fleet.await_ready(HOME, "greedy", "default").await?;
    fleet.operator(HOME)?.stop().await?;
    fleet.kubectl(HOME, &["delete", "secret", "login"]).await?;
    fleet
        .kubectl(HOME, &["create", "secret", "generic", "login"])
        .await?;
    fleet.operator(HOME)?.restart()?;
    fleet
        .await_words(HOME, "greedy", "default", "adoptable-by")
        .await?;
    assert_eq!(
        fleet
            .value(HOME, "secret/login", "default", "{.data}")
            .await?,
        ""
    );
    Ok(())
}

async fn no_token_is_issued_for_a_foreign_account(fleet: &Fleet) -> Result<()> {
    fleet
        .kubectl(HOME, &["create", "serviceaccount", "deployer"])
        .await?;
    let token = "{apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: {name: token, annotations: \
                 {kubernetes.io/service-account.name: deployer}}}";
    fleet
        .apply_yaml(HOME, &workload("token", "default", "{}", &[token]))
        .await?;
    fleet
        .await_words(
            HOME,
            "token",
            "default",
            "ServiceAccount 'deployer', which is not part of this workload",
        )
        .await?;
    assert_eq!(
        fleet
            .value(HOME, "secret/token", "default", "{.metadata.name}")
            .await?,
        ""
    );
    Ok(())
}

async fn missing_rights_are_named_and_heal_when_they_are_granted(fleet: &Fleet) -> Result<()> {
    let remedy = "its operator lacks RBAC rights for Role (set the chart value `rbac.sources=true`) and Pod (add to the chart value \
                  `rbac.extraKinds`)";
    fleet.create_namespaces(HOME, &["new", "edited"]).await?;
    let web = deployment("web", 1);
    fleet
        .apply_yaml(HOME, &workload("web", "edited", "{}", &[&web]))
        .await?;
    fleet.await_ready(HOME, "web", "edited").await?;
    for namespace in ["new", "edited"] {
        isolation::allow(fleet, namespace).await?;
        fleet
            .apply_yaml(HOME, &workload("web", namespace, "{}", &[ROLE, &web, POD]))
            .await?;
    }
    // The planner rules the member out for the new workload. The host refuses the edit, with the
    // kinds of all waves.
    let excluded = "{.status.excluded[0].reason}: {.status.excluded[0].message}";
    fleet
        .await_value(
            HOME,
            "fwl/web",
            "new",
            excluded,
            &format!("KindForbidden: {remedy}"),
        )
        .await?;
    fleet.await_words(HOME, "web", "edited", remedy).await?;

    let wider = fleet
        .plan(HOME)?
        .clone()
        .hosts_operators()
        .extra_kinds(&["pods"]);
    fleet.install_chart(&wider).await?;
    for namespace in ["new", "edited"] {
        fleet.await_ready(HOME, "web", namespace).await?;
    }
    Ok(())
}
