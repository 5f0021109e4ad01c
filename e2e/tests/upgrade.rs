//! Upgrades from the released commits, with their own programs, charts and examples.
//!
//! With `RECORD_FIXTURES` set, a story writes the fixtures of its release (`e2e/releases`) instead
//! of upgrading.

use std::{collections::BTreeSet, env, fs, time::Duration};

use anyhow::{Result, ensure};
use hanse_core::level::Level;
use hanse_e2e::{
    Fleet, Links, MemberPlan, Release, SOON, Workload, await_condition, workspace, yaml,
};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::{
    interface::interface_of,
    trust::{MARK_64, is_under},
};

/// The founder, which hosts the workloads as a guest's.
const HOST: &str = "riga";
const HOME: &str = "lubeck";
const MEMBERS: [&str; 3] = [HOST, HOME, "bergen"];

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

/// Longer than the restart of an operator: these members have no standby.
const LEASE: &str = "--lease=30s";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run upgrades` runs it"]
async fn members_of_0c3f3fe_are_upgraded_one_at_a_time_and_data_stays() -> Result<()> {
    let fleet = federation_with_data("0c3f3fe").await?;
    if env::var_os("RECORD_FIXTURES").is_some() {
        return record(fleet, "0c3f3fe").await;
    }
    upgrade_with_data(fleet, &["files", "login"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run upgrades` runs it"]
async fn members_of_500bd83_are_upgraded_one_at_a_time_with_a_source_and_a_database() -> Result<()>
{
    let mut fleet = federation_with_data("500bd83").await?;
    let brief = json!({"spec": {"rollout": {"soak": "1s"}}});
    fleet.patch_workload(HOME, &WEB, &brief).await?;
    run_a_source(&mut fleet).await?;
    run_a_database_with_a_quorum(&fleet, "500bd83").await?;
    meter_the_guests(&fleet).await?;
    if env::var_os("RECORD_FIXTURES").is_some() {
        return record(fleet, "500bd83").await;
    }
    upgrade_with_data(fleet, &["files", "login", "wiki", "orders"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run upgrades` runs it"]
async fn members_of_3a0b1f30_are_upgraded_one_at_a_time_with_fences_a_pin_and_a_takeover()
-> Result<()> {
    let mut fleet = federation_with_data("3a0b1f30").await?;
    let brief = json!({"spec": {"rollout": {"soak": "1s"}}});
    fleet.patch_workload(HOME, &WEB, &brief).await?;
    serve_the_webhook(&mut fleet, "3a0b1f30").await?;
    run_a_fenced_source(&mut fleet).await?;
    run_a_source(&mut fleet).await?;
    take_the_source_over(&fleet).await?;
    run_with_a_pin(&fleet).await?;
    run_a_database_with_a_quorum(&fleet, "3a0b1f30").await?;
    meter_the_guests(&fleet).await?;
    if env::var_os("RECORD_FIXTURES").is_some() {
        return record(fleet, "3a0b1f30").await;
    }
    let workloads = ["files", "login", "wiki", "orders", "queue", "till"];
    upgrade_with_data(fleet, &workloads).await
}

async fn federation_with_data(commit: &str) -> Result<Fleet> {
    let fleet = federation_of(commit, &[LEASE]).await?;
    let secret = format!(
        "{{apiVersion: v1, kind: Secret, metadata: {{name: login}}, data: {{password: {MARK_64}}}}}"
    );
    let login = yaml::workload("login", "shop", "{mode: Duplicated}", &[&secret]);
    fleet.apply_yaml(HOME, &login).await?;
    fleet.await_ready(HOME, "login", "shop").await?;
    run_with_data(&fleet, commit).await?;
    Ok(fleet)
}

async fn kubectl(fleet: &Fleet, member: &str, line: &str) -> Result<String> {
    let arguments: Vec<_> = line.split(' ').collect();
    fleet.kubectl(member, &arguments).await
}

async fn run_a_source(fleet: &mut Fleet) -> Result<()> {
    kubectl(fleet, HOME, "label namespace shop hanse.dev/source=allowed").await?;
    kubectl(
        fleet,
        HOME,
        "-n shop create secret generic mail --from-literal=key=outside",
    )
    .await?;
    let chart = workspace::root().join("e2e/tests/federate/wiki");
    let install = [
        "install",
        "wiki",
        &chart.to_string_lossy(),
        "--namespace=shop",
        "--set=volume=false",
    ];
    fleet.cluster(HOME)?.helm(&install).await?;
    let federate = ["federate", "wiki", "-n", "shop", "--helm-release=wiki"];
    let workload = fleet.hanse(HOME, &federate).await?;
    fleet.apply_yaml(HOME, &workload).await?;
    kubectl(
        fleet,
        HOME,
        r#"-n shop patch fwl/wiki --type=merge -p {"spec":{"failover":{"surge":"Never"}}}"#,
    )
    .await?;
    fleet.await_ready(HOME, "wiki", "shop").await
}

/// Installs the release's hold and webhook in the home. The operator is no pod here, so the
/// webhook's Service names this machine.
async fn serve_the_webhook(fleet: &mut Fleet, commit: &str) -> Result<()> {
    let chart = Release::of_commit(commit).await?.chart();
    let template = [
        "template",
        "hanse",
        &chart,
        "--namespace=hanse-system",
        "--set=member.name=any,member.owner=any,federation.found=true,rbac.sources=true",
        "--show-only=templates/hold.yaml",
        "--show-only=templates/webhook.yaml",
    ];
    let objects = fleet.cluster(HOME)?.helm(&template).await?;
    fleet
        .apply_yaml(HOME, &objects.replace("port: 443", "port: 7449"))
        .await?;
    let service =
        "-n hanse-system create service externalname hanse-fence --external-name=localhost";
    kubectl(fleet, HOME, service).await?;
    let name = "get mutatingwebhookconfigurations -o jsonpath={.items[0].metadata.name}";
    let flag = format!("--admission-webhook={}", kubectl(fleet, HOME, name).await?);
    fleet.operator(HOME)?.restart_with(&flag).await?;
    fleet.await_admission(HOME, HOME).await
}

/// Runs the Helm release `queue`, which has two sets of volumes, and waits until both of its pods
/// have fences.
async fn run_a_fenced_source(fleet: &mut Fleet) -> Result<()> {
    add_volumes(fleet, &["set-0", "set-1", "store-0", "store-1"]).await?;
    kubectl(fleet, HOME, "label namespace shop hanse.dev/source=allowed").await?;
    let chart = workspace::root().join("e2e/tests/upgrade/queue");
    let chart = chart.to_string_lossy();
    let install = ["install", "queue", &chart, "--namespace=shop", "--wait"];
    fleet.cluster(HOME)?.helm(&install).await?;
    let federate = "federate queue -n shop --helm-release=queue --restart";
    let federate: Vec<_> = federate.split(' ').collect();
    let workload = fleet.hanse(HOME, &federate).await?;
    fleet.apply_yaml(HOME, &workload).await?;
    await_condition("both pods have a fence", SOON, async || {
        let get = "-n shop get pods -l app=queue -o jsonpath={.items[*].spec..name}";
        let names = kubectl(fleet, HOME, get).await?;
        let fences = names.split(' ').filter(|name| *name == "hanse-fence");
        ensure!(fences.count() == 2, "{names}");
        Ok(())
    })
    .await?;
    fleet.await_ready(HOME, "queue", "shop").await
}

/// Makes the standby of `wiki` its source.
async fn take_the_source_over(fleet: &Fleet) -> Result<()> {
    let label = "label namespace shop hanse.dev/source=allowed";
    kubectl(fleet, "bergen", label).await?;
    let standbys = "{.status.standbys[*].member}";
    fleet
        .await_value("bergen", "fwl/wiki", "shop", standbys, "bergen")
        .await?;
    let take_over = ["federate", "wiki", "-n", "shop", "--take-over"];
    fleet.hanse("bergen", &take_over).await?;
    fleet.await_ready("bergen", "wiki", "shop").await
}

/// The `Single` has no fence, because no fence of a simulated pod would confirm the pin.
async fn run_with_a_pin(fleet: &Fleet) -> Result<()> {
    let placement = "{mode: Single, require: {matchLabels: {hanse.dev/member: lubeck}}}";
    let till = yaml::workload("till", "shop", placement, &[&yaml::deployment("till", 1)]);
    fleet.apply_yaml(HOME, &till).await?;
    fleet.await_ready(HOME, "till", "shop").await?;
    fleet.hanse(HOME, &["pin", "shop/till"]).await.map(drop)
}

/// No operator of `CloudNativePG` runs, so the story writes the status of the `Cluster`. The
/// workload `files` gets `data.keep`.
async fn run_a_database_with_a_quorum(fleet: &Fleet, commit: &str) -> Result<()> {
    let definition = yaml::foreign_definition("postgresql.cnpg.io", "Cluster");
    fleet.apply_yaml(HOME, &definition).await?;
    let release = Release::of_commit(commit).await?;
    let example = fs::read_to_string(release.sources.join("examples/data-postgresql.yaml"))?;
    fleet
        .apply_yaml(HOME, &example.replace("maxLoss: 30s", "commit: Quorum"))
        .await?;
    fleet
        .await_value(HOME, "cluster/orders", "shop", "{.kind}", "Cluster")
        .await?;
    let healthy = json!({"status": {"phase": "Cluster in healthy state"}}).to_string();
    let patch = [
        "patch",
        "cluster/orders",
        "--namespace=shop",
        "--subresource=status",
        "--type=merge",
        "-p",
        &healthy,
    ];
    fleet.kubectl(HOME, &patch).await?;
    kubectl(
        fleet,
        HOME,
        r#"-n shop patch fwl/files --type=merge -p {"spec":{"data":{"keep":{"last":2}}}}"#,
    )
    .await?;
    fleet.await_ready(HOME, "orders", "shop").await
}

/// A host reports its totals when a guest arrives, so a new guest comes until the totals are above
/// zero.
async fn meter_the_guests(fleet: &Fleet) -> Result<()> {
    fleet
        .patch_member(HOST, &json!({"spec": {"prices": {"cpu": 36_000_000}}}))
        .await?;
    let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: notes}}";
    let mut guests = 0;
    let reported = await_condition("the ledger has the usage of guests", SOON, async || {
        guests += 1;
        let namespace = format!("team-{guests}");
        fleet.create_namespaces(HOME, &[&namespace]).await?;
        let guest = yaml::workload(
            "notes",
            &namespace,
            "{require: {matchLabels: {own: daugava}}}",
            &[map],
        );
        fleet.apply_yaml(HOME, &guest).await?;
        fleet.await_ready(HOME, "notes", &namespace).await?;
        let usage = fleet.hanse(HOME, &["usage"]).await?;
        ensure!(usage.contains(HOST), "{usage}");
        Ok(())
    });
    Ok(reported.await?)
}

/// Upgrades the members one at a time. No pod of an application restarts, and the `workloads` are
/// ready at the newest level.
async fn upgrade_with_data(mut fleet: Fleet, workloads: &[&str]) -> Result<()> {
    let no_surge = json!({"spec": {"failover": {"surge": "Never"}}});
    fleet.patch_workload(HOME, &WEB, &no_surge).await?;
    fleet.await_ready(HOME, "web", "shop").await?;
    // The mover runs the operator's image, so each upgrade replaces it.
    let applications = async |fleet: &Fleet| {
        let mut all = pods(fleet).await?;
        all.retain(|pod| !pod.starts_with("hanse-data-"));
        anyhow::Ok(all)
    };
    let before = applications(&fleet).await?;
    fleet.use_release(Release::current().await?);
    for member in MEMBERS {
        fleet.upgrade(&[member]).await?;
        let operator = fleet.operator(member)?;
        operator
            .restart_with("--fence-image=hanse-operator:next")
            .await?;
        operator.restart_with("--raise-level-after=1s").await?;
        fleet.await_admission(member, member).await?;
        an_edit_reaches_every_host(&fleet, member).await?;
        fleet.await_ready(HOME, "files", "shop").await?;
        assert_eq!(applications(&fleet).await?, before, "after {member}");
    }
    let newest = Level::NEWEST.to_string();
    fleet
        .await_value(
            HOME,
            "federation/hanse",
            "default",
            "{.status.level}",
            &newest,
        )
        .await?;
    an_edit_reaches_every_host(&fleet, "raised").await?;
    for workload in workloads {
        fleet.await_ready(HOME, workload, "shop").await?;
    }
    let primary = fleet.value(HOME, "fwl/files", "shop", "{.status.data.primary}");
    assert_eq!(primary.await?, HOME);
    assert_eq!(applications(&fleet).await?, before, "at level {newest}");
    fleet.end().await
}

/// The home has no provisioner.
async fn add_volumes(fleet: &Fleet, names: &[&str]) -> Result<()> {
    for name in names {
        let volume = format!(
            "{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{accessModes: [ReadWriteOnce], \
             capacity: {{storage: 9Gi}}, hostPath: {{path: /{name}}}}}}}"
        );
        fleet.apply_yaml(HOME, &format!("---\n{volume}")).await?;
    }
    Ok(())
}

/// Runs the release's example of `spec.data` in the home. Simulated nodes run no gateway, so it has
/// no follower.
async fn run_with_data(fleet: &Fleet, commit: &str) -> Result<()> {
    add_volumes(fleet, &["first", "second"]).await?;
    let release = Release::of_commit(commit).await?;
    let example = fs::read_to_string(release.sources.join("examples/data-volumes.yaml"))?;
    let at_home = format!("mode: Single, require: {{matchLabels: {{hanse.dev/member: {HOME}}}}}");
    fleet
        .apply_yaml(HOME, &example.replace("mode: Single", &at_home))
        .await?;
    fleet.await_ready(HOME, "files", "shop").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run upgrades` runs it"]
async fn members_of_85c7827_are_upgraded_one_at_a_time_and_no_pod_restarts() -> Result<()> {
    let mut fleet = federation_of("85c7827", &[LEASE]).await?;
    let fenced = yaml::workload(
        "fenced",
        "shop",
        "{mode: Single, require: {matchLabels: {hanse.dev/member: bergen}}}",
        &[&yaml::deployment("fenced", 1)],
    );
    fleet
        .apply_yaml(HOME, &yaml::with_failover(&fenced, "{fencing: Sidecar}"))
        .await?;
    fleet.await_ready(HOME, "fenced", "shop").await?;
    if env::var_os("RECORD_FIXTURES").is_some() {
        return record(fleet, "85c7827").await;
    }
    // Without a standby a member is silent during its restart, and others would add pods for it.
    fleet
        .patch_workload(
            HOME,
            &WEB,
            &json!({"spec": {"failover": {"surge": "Never"}}}),
        )
        .await?;
    fleet.await_ready(HOME, "web", "shop").await?;
    // The chart of that release grants no rights for Secrets by default.
    for member in MEMBERS {
        for line in [
            "create clusterrole secrets --verb=* --resource=secrets",
            "create clusterrolebinding secrets --clusterrole=secrets --serviceaccount=hanse-system:hanse",
        ] {
            kubectl(&fleet, member, line).await?;
        }
    }
    let secret = format!(
        "{{apiVersion: v1, kind: Secret, metadata: {{name: login}}, data: {{password: {MARK_64}}}}}"
    );
    fleet
        .apply_yaml(
            HOME,
            &yaml::workload(
                "login",
                "shop",
                "{require: {matchLabels: {own: amber}}}",
                &[&secret],
            ),
        )
        .await?;
    fleet.await_ready(HOME, "login", "shop").await?;
    let before = pods(&fleet).await?;
    fleet.use_release(Release::current().await?);
    for member in MEMBERS {
        fleet.upgrade(&[member]).await?;
        let operator = fleet.operator(member)?;
        operator
            .restart_with("--fence-image=hanse-operator:next")
            .await?;
        fleet.await_admission(member, member).await?;
        an_edit_reaches_every_host(&fleet, member).await?;
        assert_eq!(pods(&fleet).await?, before, "after the upgrade of {member}");
    }
    old_secrets_are_sealed_and_erased(&mut fleet).await?;
    assert_eq!(pods(&fleet).await?, before, "at level 3");
    objects_are_found_by_label_and_removed(&fleet).await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run upgrades` runs it"]
async fn members_of_e9f10fb_are_upgraded_at_once_and_take_edits() -> Result<()> {
    let flags = [
        "--raft-heartbeat=300ms",
        "--election-min=1s",
        "--election-max=1500ms",
    ];
    let mut fleet = federation_of("e9f10fb", &flags).await?;
    // That release gave `replicas` to every Deployment. Today's rules ask which one is meant.
    let both = [yaml::deployment("front", 3), yaml::deployment("back", 3)];
    fleet
        .apply_yaml(
            HOME,
            &yaml::workload(
                "pair",
                "default",
                "{replicas: 3, require: {matchLabels: {own: amber}}}",
                &[&both[0], &both[1]],
            ),
        )
        .await?;
    fleet.await_ready(HOME, "pair", "default").await?;
    if env::var_os("RECORD_FIXTURES").is_some() {
        return record(fleet, "e9f10fb").await;
    }
    let before = pods(&fleet).await?;
    fleet.use_release(Release::current().await?);
    fleet.upgrade(&MEMBERS).await?;
    an_edit_reaches_every_host(&fleet, "upgraded").await?;
    fleet
        .await_words(HOME, "pair", "default", "`placement.scales`")
        .await?;
    fleet
        .merge(
            HOME,
            "fwl/pair",
            "default",
            "kubectl-edit",
            r#"{"spec": {"placement": {"replicas": null}}}"#,
        )
        .await?;
    fleet.await_ready(HOME, "pair", "default").await?;
    // A `Single` stops until its member holds a lease again: that release stored none.
    let after = pods(&fleet).await?;
    let restarted = before
        .difference(&after)
        .filter(|pod| !pod.contains("collector"));
    assert_eq!(restarted.collect::<Vec<_>>(), [""; 0]);
    let log = fs::read_to_string(fleet.operator_of(HOME)?.log())?;
    assert_eq!(log.matches("this flag is ignored").count(), flags.len());

    objects_are_found_by_label_and_removed(&fleet).await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run upgrades` runs it"]
async fn the_chart_of_each_release_is_upgraded_with_its_values_and_takes_its_examples() -> Result<()>
{
    let mut fleet = Fleet::start("upgrade-chart", [MemberPlan::new(HOME)], Links::Direct).await?;
    let cluster = fleet.cluster(HOME)?;
    let today = Release::current().await?.chart();
    for commit in ["e9f10fb", "85c7827", "0c3f3fe", "500bd83", "3a0b1f30"] {
        let release = Release::of_commit(commit).await?;
        let values = format!("--values={}/values.yaml", release.chart());
        let member = "--set=member.name=lubeck,member.owner=amber,federation.found=true";
        cluster
            .helm(&["install", "hanse", &release.chart(), &values, member])
            .await?;
        for reuse in ["--reuse-values", "--reset-then-reuse-values"] {
            let notes = cluster.helm(&["upgrade", "hanse", &today, reuse]).await?;
            assert_eq!(
                notes.contains("timings.electionMin is ignored"),
                commit == "e9f10fb",
                "{notes}"
            );
        }
        let examples = release.sources.join("examples");
        cluster
            .kubectl(&["apply", "-f", &examples.to_string_lossy()])
            .await?;
        cluster.helm(&["uninstall", "hanse"]).await?;
    }
    fleet.end().await
}

async fn old_secrets_are_sealed_and_erased(fleet: &mut Fleet) -> Result<()> {
    ensure!(
        is_under(fleet.operator_of(HOST)?.data_dir()),
        "the release stored no value in clear"
    );
    for member in MEMBERS {
        fleet
            .operator(member)?
            .restart_with("--raise-level-after=1s")
            .await?;
        fleet.await_admission(member, member).await?;
    }
    await_condition(
        "no volume and no copy has the value",
        Duration::from_secs(90),
        async || {
            let events = fleet
                .kubectl(
                    HOME,
                    &[
                        "get",
                        "events",
                        "-n",
                        "shop",
                        "--field-selector=reason=RotateSecrets",
                    ],
                )
                .await?;
            ensure!(
                events.contains("change their values"),
                "no Event says to rotate"
            );
            let copy = fleet
                .kubectl("bergen", &["get", "fwl/login", "-n", "shop", "-o", "yaml"])
                .await?;
            ensure!(!copy.contains(MARK_64), "the copy has it");
            for member in MEMBERS {
                ensure!(
                    !is_under(fleet.operator_of(member)?.data_dir()),
                    "{member} has it"
                );
            }
            Ok(())
        },
    )
    .await?;
    fleet.await_ready(HOME, "login", "shop").await
}

/// Three members of two owners that run the release's examples.
async fn federation_of(commit: &str, flags: &[&str]) -> Result<Fleet> {
    let release = Release::of_commit(commit).await?;
    let plans = MEMBERS.map(|name| {
        let owner = if name == HOST { "daugava" } else { WEB.owner };
        let operator_flags = flags.iter().map(ToString::to_string).collect();
        let mut plan = MemberPlan::new(name).owner(owner).label("own", owner);
        if commit == "500bd83" {
            plan = plan.extra_kinds(&["clusters.postgresql.cnpg.io"]);
        }
        if commit == "3a0b1f30" {
            plan.chart_values.push("rbac.sources=true".to_owned());
        }
        MemberPlan {
            operator_flags,
            // On one node, a ReplicaSet that shrinks after a surge deletes its newest pods.
            nodes: 1,
            ..plan
        }
    });
    let mut fleet = Fleet::start(&format!("upgrade-{commit}"), plans, Links::Direct).await?;
    fleet.use_release(release);
    fleet.federate().await?;
    fleet.await_consent_of_all(HOME).await?;
    fleet.create_namespaces("bergen", &["shop"]).await?;
    for example in ["web.yaml", "single.yaml"] {
        fleet.apply_example(HOME, example).await?;
    }
    fleet.await_ready(HOME, "web", "shop").await?;
    fleet.await_ready(HOME, "collector", "billing").await?;
    Ok(fleet)
}

/// The name and UID of every pod in every member.
async fn pods(fleet: &Fleet) -> Result<BTreeSet<String>> {
    let columns = "--output=custom-columns=:.metadata.name,:.metadata.uid";
    let mut all = BTreeSet::new();
    for member in MEMBERS {
        let listed = fleet
            .kubectl(
                member,
                &["get", "pods", "--all-namespaces", "--no-headers", columns],
            )
            .await?;
        all.extend(
            listed
                .lines()
                .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")),
        );
    }
    Ok(all)
}

/// It edits the Service, because with `rollout` an edit of the `ConfigMap` replaces the pods.
async fn an_edit_reaches_every_host(fleet: &Fleet, text: &str) -> Result<()> {
    let patch =
        json!([{"op": "add", "path": "/spec/manifests/2/metadata/annotations", "value": {"edit": text}}]).to_string();
    fleet
        .kubectl(
            HOME,
            &[
                "patch",
                "fwl/web",
                "-n",
                "shop",
                "--type=json",
                "-p",
                &patch,
            ],
        )
        .await?;
    for member in MEMBERS {
        let namespace = fleet.namespace_in(member, WEB.owner, WEB.namespace)?;
        fleet
            .await_value(
                member,
                "service/web",
                &namespace,
                "{.metadata.annotations.edit}",
                text,
            )
            .await?;
    }
    fleet.await_ready(HOME, "web", "shop").await?;
    fleet.await_ready(HOME, "collector", "billing").await
}

async fn objects_are_found_by_label_and_removed(fleet: &Fleet) -> Result<()> {
    let selector = "--selector=hanse.dev/owner=amber,hanse.dev/workload-namespace=shop,hanse.dev/workload-name=web";
    let get = [
        "get",
        "configmap,service,deployment",
        "--all-namespaces",
        "--output=name",
        selector,
    ];
    for member in MEMBERS {
        assert_eq!(
            fleet.kubectl(member, &get).await?,
            "configmap/web\nservice/web\ndeployment.apps/web\n"
        );
    }
    fleet.delete_workload(HOME, &WEB).await?;
    await_condition("its objects are gone", SOON, async || {
        for member in MEMBERS {
            let left = fleet.kubectl(member, &get).await?;
            ensure!(left.is_empty(), "{member} has {left}");
        }
        Ok(())
    })
    .await?;
    fleet
        .await_value(
            HOST,
            "namespace/amber--shop",
            "default",
            "{.metadata.name}",
            "",
        )
        .await
}

/// Saves the release's interface, all inventories, and the founder's backup and data directory.
async fn record(mut fleet: Fleet, commit: &str) -> Result<()> {
    let release = Release::of_commit(commit).await?;
    let directory = workspace::root().join("e2e/releases").join(commit);
    fs::create_dir_all(&directory)?;
    let interface = interface_of(&release)?;
    let has_backups = interface.contains("flag hanse-operator backup --data-dir");
    fs::write(
        directory.join("interface.txt"),
        Vec::from_iter(interface).join("\n") + "\n",
    )?;

    let mut inventories = Vec::new();
    for member in MEMBERS {
        let get = [
            "get",
            "configmaps",
            "-n",
            "hanse-system",
            "-l",
            "hanse.dev/inventory",
            "-o",
            "jsonpath={.items}",
        ];
        inventories.extend(serde_json::from_str::<Vec<Value>>(
            &fleet.kubectl(member, &get).await?,
        )?);
    }
    fs::write(
        directory.join("inventories.json"),
        serde_json::to_string_pretty(&inventories)? + "\n",
    )?;

    // So that no table of the ledger is empty: an edit, a cordon, a lost member with pending
    // removals, open invitations.
    an_edit_reaches_every_host(&fleet, "recorded").await?;
    fleet
        .patch_member(HOME, &json!({"spec": {"scheduling": "Cordoned"}}))
        .await?;
    fleet.kill("bergen").await?;
    fleet
        .await_value(HOST, "member/bergen", "default", "{.status.lease}", "Lost")
        .await?;
    await_condition("the founder takes over replicas", SOON, async || {
        ensure!(fleet.replicas(HOST, &WEB).await? > Some(2), "it runs two");
        Ok(())
    })
    .await?;
    for owner in ["fjord", "vistula"] {
        fleet.invite(HOST, owner, &[]).await?;
    }
    let operator = fleet.operator(HOST)?;
    if has_backups {
        let mut backup = Command::new(release.binaries.operator());
        backup
            .args(["backup", "--data-dir"])
            .arg(operator.data_dir())
            .stdout(fs::File::create(directory.join("backup"))?);
        ensure!(backup.status().await?.success(), "the backup failed");
    }
    operator.stop().await?;
    let mut tar = Command::new("tar");
    tar.arg("-czf")
        .arg(directory.join("data.tar.gz"))
        .arg(".")
        .current_dir(operator.data_dir());
    ensure!(tar.status().await?.success(), "tar failed");
    fleet.end().await
}
