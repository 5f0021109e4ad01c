//! The shapes of public charts: large, with hooks, with several tiers, as a guest.

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, SOON,
    yaml::{definition, deployment, workload},
};

use super::app::{App, HOME, HOST, IDENTITY, NAME, REPLICAS, SECOND, object, only, service};

const NAMES: &str = "{.items[*].metadata.name}";

pub(super) async fn a_large_chart_is_installed_upgraded_and_deleted(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "stack").await?;
    let chart = |sizes: [usize; 5]| {
        let mut objects = vec![
            deployment("web", 1),
            object("hanse.example/v1/Gauge0", "one", ""),
            object("ConfigMap", "stack, namespace: kube-system", ""),
        ];
        for (index, kib) in sizes.into_iter().enumerate() {
            let kind = definition(
                &format!("Gauge{index}"),
                &format!("gauge{index}s"),
                &["name: v1, storage: true"],
            );
            objects.push(kind.replace(
                "type: object",
                &format!("type: object, description: {}", "x".repeat(kib << 10)),
            ));
        }
        objects.extend((0..123).map(|it| object("ConfigMap", &format!("board-{it}"), "")));
        objects
    };
    app.wrap(&chart([600, 500, 500, 500, 400])).await?;
    // Its 130 objects take 40 s beside the other steps on two busy cores.
    let ready = async || fleet.await_ready_within(SOON, HOME, "stack", "stack").await;
    ready().await?;
    let host = app.value(HOME, "fwl/stack", "{.status.hosts}").await?;
    let hosts = fleet.values("cm/stack", "kube-system", NAME).await?;
    ensure!(hosts.keys().eq([&host]), "the companion is in {hosts:?}");
    let identities = async || {
        let names = (0..5)
            .map(|it| format!("gauge{it}s.hanse.example"))
            .collect::<Vec<_>>()
            .join(" ");
        app.kubectl(
            &host,
            &format!("get crd {names} --ignore-not-found -o jsonpath={{.items[*].metadata.uid}}"),
        )
        .await
    };
    let before = identities().await?;
    // Objects change their workload in both directions, and companions go.
    app.wrap(&chart([1, 1, 300, 1, 700])).await?;
    ready().await?;
    app.has(HOME, "fwl", NAMES, "stack stack.part-1").await?;
    ensure!(identities().await? == before, "a CRD was made again");
    app.kubectl(HOME, "delete fwl stack --timeout=180s").await?;
    app.has(HOME, "fwl", NAMES, "").await?;
    ensure!(identities().await?.is_empty(), "a CRD is left");
    fleet
        .await_value(&host, "cm/stack", "kube-system", NAME, "")
        .await
}

pub(super) async fn hooks_run_in_order_and_say_why_they_wait(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "hooked").await?;
    let chart = |image: &str| {
        let hook = |name: &str, events: &str, weight: i32, account: &str| {
            let metadata = format!(
                "{name}, annotations: {{helm.sh/hook: '{events}', helm.sh/hook-weight: '{weight}'}}"
            );
            let pod = format!(
                "restartPolicy: Never, serviceAccountName: {account}, containers: [{{name: a, image: {image}}}]"
            );
            object(
                "batch/v1/Job",
                &metadata,
                &format!("spec: {{template: {{spec: {{{pod}}}}}}}"),
            )
        };
        [
            deployment("web", 1),
            hook("admin", "post-install", 10, "default"),
            hook("backup", "pre-upgrade", 0, "default"),
            hook("schema", "post-install,post-upgrade", 9, "late"),
        ]
    };
    app.wrap(&chart("one")).await?;
    app.says(r#"serviceaccount "late" not found"#).await?;
    let host = app.value(HOME, "fwl/hooked", "{.status.hosts}").await?;
    app.has(&host, "jobs", NAMES, "schema").await?;
    app.kubectl(&host, "create serviceaccount late").await?;
    app.ready().await?;
    let admin = app.value(&host, "job/admin", IDENTITY).await?;
    app.wrap(&chart("two")).await?;
    app.ready().await?;
    app.has(&host, "jobs", "{.items[*].spec..image}", "one two two")
        .await?;
    app.has(&host, "job/admin", IDENTITY, &admin).await?;
    let next = if host == HOME { SECOND } else { HOME };
    app.set(&format!("placement: {}", only(next))).await?;
    app.ready().await?;
    app.has(next, "deploy,jobs", NAMES, "web").await
}

pub(super) async fn a_web_tier_runs_beside_its_cache_without_a_load_balancer(
    fleet: &Fleet,
) -> Result<()> {
    let app = App::new(fleet, "tiers").await?;
    let budget = object(
        "policy/v1/PodDisruptionBudget",
        "none",
        "spec: {minAvailable: 1, selector: {matchLabels: {app: none}}}",
    );
    app.run(
        "{}",
        &[
            &deployment("web", 3),
            &service("web", "type: LoadBalancer"),
            &deployment("cache", 1),
            &service("cache", ""),
            &budget,
        ],
    )
    .await?;
    app.says("Service 'web' has no address").await?;
    let shares = fleet.values("deploy/web", app.name, REPLICAS).await?;
    ensure!(shares.values().eq(["3"]), "the web tier is in {shares:?}");
    Ok(())
}

pub(super) async fn the_longest_name_works(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "long").await?;
    let name = "n".repeat(253);
    fleet
        .apply_yaml(
            HOME,
            &workload(
                &name,
                app.name,
                &only(HOME),
                &[&object("ConfigMap", &name, "")],
            ),
        )
        .await?;
    fleet.await_ready(HOME, &name, app.name).await?;
    app.has(HOME, "events", "{.items[*].reason}", "Placed")
        .await
}

pub(super) async fn a_guest_finds_itself(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "visit").await?;
    let grants = "spec: {grants: [{owner: amber, namespaces: [visit], podSecurity: Baseline, quota: {limits.cpu: '4', limits.memory: 4Gi}, \
                  kinds: [{group: apps, kind: Deployment}, {group: rbac.authorization.k8s.io, kind: Role}, \
                  {group: rbac.authorization.k8s.io, kind: RoleBinding}]}]}";
    fleet
        .apply_yaml(
            HOST,
            &object("hanse.dev/v1alpha1/HostingPolicy", "guests", grants),
        )
        .await?;
    let binding = "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}, \
                   subjects: [{kind: ServiceAccount, name: default, namespace: visit}]";
    let web = deployment("web", 1).replace(
        "image:",
        "args: ['db.visit.svc:5432'], resources: {requests: {memory: 1Gi}}, image:",
    );
    app.run(
        &only(HOST),
        &[
            &object("rbac.authorization.k8s.io/v1/RoleBinding", "web", binding),
            &object(
                "rbac.authorization.k8s.io/v1/Role",
                "reader",
                "rules: [{apiGroups: [''], resources: [configmaps], verbs: [get]}]",
            ),
            &web,
        ],
    )
    .await?;
    app.says("a Service address in Deployment 'web' names namespace 'visit', which is 'amber--visit' here").await?;
    app.kubectl(
        HOST,
        "auth can-i get configmaps -n amber--visit --as system:serviceaccount:amber--visit:default",
    )
    .await
    .map(drop)
}
