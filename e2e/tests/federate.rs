//! Two clusters, a witness, and a Helm release without volumes that runs before it is federated.

mod mistakes;

use std::{fs, path::Path, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use hanse_crds::{Lease, Quorum};
use hanse_e2e::{
    Binaries, Fleet, Links, MemberPlan, SOON, await_condition, free_ports,
    workspace::{self, WorkDir},
};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

const SOURCE: &str = "bergen";
const OTHER: &str = "lubeck";
const WITNESS: &str = "tie";
const TITLE: &str = "{.spec.template.spec.containers[0].env[0].value}";
const CAPTURED_TITLE: &str =
    "{.spec.manifests[?(@.kind=='Deployment')].spec.template.spec.containers[0].env[0].value}";

/// The fields that show a write to the application's objects.
const TRACES: &str = "jsonpath={range .items[*]}{.metadata.uid} {.metadata.generation} {.metadata.labels} {.metadata.managedFields[*].manager}{'\\n'}{end}";

async fn start_witness(directory: &Path, [peer, admin]: [u16; 2]) -> Result<Child> {
    let log = fs::File::options()
        .create(true)
        .append(true)
        .open(directory.join("witness.log"))?;
    let mut command = Command::new(Binaries::ready().await?.operator());
    command
        .args([
            "witness",
            "--name",
            WITNESS,
            "--owner=amber",
            "--provider=attic",
        ])
        .args(["--data-dir=data", "--invitation-file=invitation.txt"])
        .args(["--peer-address", "--peer-listen"].map(|flag| format!("{flag}=127.0.0.1:{peer}")))
        .arg(format!("--admin-listen=127.0.0.1:{admin}"))
        .current_dir(directory)
        .stdout(Stdio::from(log.try_clone()?))
        .stderr(log);
    Ok(command.kill_on_drop(true).spawn()?)
}

async fn await_quorum(fleet: &Fleet, member: &str, quorum: Quorum) -> Result<()> {
    let reached = await_condition(
        format!("the quorum in {member} is {quorum:?}"),
        SOON,
        async || {
            let status = fleet.federation(member).await?;
            let is_led_by_a_cluster = status
                .leader
                .as_ref()
                .is_some_and(|leader| leader != WITNESS);
            ensure!(
                status.voters.len() == 3 && status.quorum == Some(quorum) && is_led_by_a_cluster,
                "{status:?}"
            );
            Ok(())
        },
    );
    Ok(reached.await?)
}

async fn helm(fleet: &mut Fleet, arguments: &[&str]) -> Result<String> {
    let chart = workspace::root().join("e2e/tests/federate/wiki");
    let chart = chart.to_string_lossy();
    let usual = [
        "upgrade",
        "--install",
        "wiki",
        &chart,
        "-n",
        "shop",
        "--set=volume=false,replicas=2",
    ];
    fleet
        .cluster(SOURCE)?
        .helm(&[&usual, arguments].concat())
        .await
}

async fn traces(fleet: &Fleet) -> Result<String> {
    let get = [
        "get",
        "deployments,services,secrets,pods",
        "-n",
        "shop",
        "--show-managed-fields",
        "-o",
        TRACES,
    ];
    fleet.kubectl(SOURCE, &get).await
}

async fn federate(fleet: &Fleet) -> Result<()> {
    let workload = fleet
        .hanse(
            SOURCE,
            &["federate", "wiki", "-n", "shop", "--helm-release=wiki"],
        )
        .await?;
    fleet.apply_yaml(SOURCE, &workload).await?;
    fleet
        .await_value(
            SOURCE,
            "fwl/wiki",
            "shop",
            "{.status.ready} {.status.hosts}",
            "2 bergen",
        )
        .await
}

async fn prepare_the_source(fleet: &Fleet) -> Result<()> {
    fleet.create_namespaces(SOURCE, &["shop"]).await?;
    fleet
        .kubectl(
            SOURCE,
            &["label", "namespace", "shop", "hanse.dev/source=allowed"],
        )
        .await?;
    fleet
        .kubectl(
            SOURCE,
            &[
                "create",
                "secret",
                "generic",
                "mail",
                "-n",
                "shop",
                "--from-literal=key=outside",
            ],
        )
        .await
        .map(drop)
}

async fn join_and_leave_without_a_trace(fleet: &mut Fleet) -> Result<()> {
    fleet.create_namespaces(OTHER, &["shop"]).await?;
    prepare_the_source(fleet).await?;
    helm(fleet, &[]).await?;
    fleet
        .await_value(
            SOURCE,
            "deployment/wiki",
            "shop",
            "{.status.availableReplicas}",
            "2",
        )
        .await?;
    let before = traces(fleet).await?;
    federate(fleet).await?;
    fleet
        .kubectl(SOURCE, &["delete", "fwl/wiki", "-n", "shop"])
        .await?;
    assert_eq!(traces(fleet).await?, before);
    Ok(())
}

/// The second drill is killed, and the workload returns all the same.
async fn drill(fleet: &Fleet) -> Result<()> {
    let wait = [
        "wait",
        "fwl/wiki",
        "-n",
        "shop",
        "--for=condition=Survivable",
        "--timeout=2m",
    ];
    fleet.kubectl(SOURCE, &wait).await?;
    let report = fleet
        .hanse(OTHER, &["drill", "shop/wiki", "--hold=1s", "-o", "json"])
        .await?;
    let report: Value = serde_json::from_str(&report)?;
    assert_eq!(
        (&report["passed"], &report["member"]),
        (&json!(true), &json!(SOURCE)),
        "{report}"
    );
    let result = "{.status.lastDrill.member} {.status.lastDrill.result}";
    fleet
        .await_value(SOURCE, "fwl/wiki", "shop", result, "bergen Passed")
        .await?;

    fleet.kubectl(SOURCE, &wait).await?;
    let mut killed = fleet
        .cli(
            SOURCE,
            &["drill", "shop/wiki", "--hold=10s", "--timeout=10s"],
        )?
        .spawn()?;
    let hosts = "{.status.ready} {.status.hosts}";
    fleet
        .await_value(SOURCE, "fwl/wiki", "shop", hosts, "2 lubeck")
        .await?;
    killed.kill().await?;
    fleet
        .await_value(SOURCE, "fwl/wiki", "shop", hosts, "2 bergen")
        .await
}

async fn lose_the_source(fleet: &mut Fleet) -> Result<()> {
    let password = fleet
        .value(SOURCE, "secret/wiki-login", "shop", "{.data.password}")
        .await?;
    let object = fleet
        .kubectl(SOURCE, &["get", "fwl/wiki", "-n", "shop", "-o", "yaml"])
        .await?;
    ensure!(
        !object.contains(&password),
        "the workload shows the password"
    );

    fleet.kill(SOURCE).await?;
    let running = format!("{{.status.readyReplicas}} {TITLE}");
    fleet
        .await_value(OTHER, "deployment/wiki", "shop", &running, "2 second")
        .await?;
    fleet
        .await_value(
            OTHER,
            "secret/wiki-login",
            "shop",
            "{.data.password}",
            &password,
        )
        .await?;
    fleet
        .await_value(OTHER, "secret/mail", "shop", "{.data.key}", "b3V0c2lkZQ==")
        .await?;
    await_condition("the source is lost", SOON, async || {
        ensure!(
            fleet.lease(OTHER, SOURCE).await? == Some(Lease::Lost),
            "its lease holds"
        );
        Ok(())
    })
    .await?;
    await_quorum(fleet, OTHER, Quorum::Degraded).await?;
    let row = fleet.row(OTHER, WITNESS).await?.status.unwrap_or_default();
    assert!(row.witness && row.workloads == 0, "{row:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn two_clusters_and_a_witness_keep_a_running_release_through_the_loss_of_each() -> Result<()>
{
    let plans = [SOURCE, OTHER].map(|name| MemberPlan::new(name).owner("amber"));
    let mut fleet = Fleet::start("federate", plans, Links::Direct).await?;
    fleet.federate().await?;
    let status = fleet.hanse(SOURCE, &["status"]).await?;
    ensure!(status.contains("--witness"), "{status}");
    let (directory, ports) = (WorkDir::create("witness")?, free_ports().await?);
    let invitation = directory.path().join("invitation.txt");
    fs::write(
        &invitation,
        fleet.invite(SOURCE, "amber", &["--witness"]).await?,
    )?;
    let mut witness = start_witness(directory.path(), ports).await?;
    await_quorum(&fleet, OTHER, Quorum::Healthy).await?;
    fs::remove_file(invitation)?;

    join_and_leave_without_a_trace(&mut fleet).await?;

    witness.kill().await?;
    await_quorum(&fleet, OTHER, Quorum::Degraded).await?;
    federate(&fleet).await?;
    let witness = start_witness(directory.path(), ports).await?;
    helm(&mut fleet, &["--set=title=second"]).await?;
    fleet
        .await_value(OTHER, "fwl/wiki", "shop", CAPTURED_TITLE, "second")
        .await?;
    await_quorum(&fleet, OTHER, Quorum::Healthy).await?;
    drill(&fleet).await?;
    lose_the_source(&mut fleet).await?;

    fleet.restart(SOURCE).await?;
    await_quorum(&fleet, SOURCE, Quorum::Healthy).await?;
    fleet.kill(OTHER).await?;
    fleet
        .await_value(
            SOURCE,
            "fwl/wiki",
            "shop",
            "{.status.ready} {.status.hosts}",
            "2 bergen",
        )
        .await?;
    fleet
        .cluster(SOURCE)?
        .helm(&["uninstall", "wiki", "-n", "shop"])
        .await?;
    fleet
        .await_words(SOURCE, "wiki", "shop", "the source is empty")
        .await?;
    assert_eq!(
        fleet
            .value(SOURCE, "deployment/wiki", "shop", "{.kind}")
            .await?,
        ""
    );

    let memory = fs::read_to_string(format!(
        "/proc/{}/status",
        witness.id().context("the witness has ended")?
    ))?;
    eprintln!(
        "the witness: {:?}",
        memory
            .lines()
            .filter(|line| line.starts_with("Rss"))
            .collect::<Vec<_>>()
    );
    fleet.end().await
}

/// The chart's admission policy, and two volumes that bind only when the scheduler has chosen a
/// node.
async fn install_hold_and_volumes(fleet: &mut Fleet) -> Result<()> {
    let chart = workspace::root().join("charts/hanse");
    let template = [
        "template",
        "hanse",
        &chart.to_string_lossy(),
        "--set=member.name=any,member.owner=any,federation.found=true,rbac.sources=true",
        "--show-only=templates/hold.yaml",
    ];
    let policy = fleet.cluster(SOURCE)?.helm(&template).await?;
    fleet.apply_yaml(SOURCE, &policy).await?;
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
        "metadata": {"name": "disks", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    fleet.apply_yaml(SOURCE, &class.to_string()).await?;
    for name in ["first", "second"] {
        let spec = json!({"storageClassName": "disks", "capacity": {"storage": "2Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/disk"}});
        let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec});
        fleet.apply_yaml(SOURCE, &volume.to_string()).await?;
    }
    Ok(())
}

/// Waits until the application's pod and the mover are the only pods, and run on one node. Returns
/// that node.
async fn await_common_node(fleet: &Fleet) -> Result<String> {
    let places = "jsonpath={range .items[*]}{.status.phase} {.spec.nodeName}{'\\n'}{end}";
    let common = await_condition("the mover runs beside the application", SOON, async || {
        let get = ["get", "pods", "-n", "shop", "-o", places];
        let listed = fleet.kubectl(SOURCE, &get).await?;
        let pods: Vec<_> = listed.lines().collect();
        ensure!(pods.len() == 2 && pods[0] == pods[1], "{pods:?}");
        let node = pods[0].strip_prefix("Running ");
        node.map(str::to_owned).context(listed.clone())
    });
    Ok(common.await?)
}

async fn source_with_a_volume(name: &str) -> Result<Fleet> {
    let mut plan = MemberPlan::new(SOURCE);
    plan.chart_values.push("rbac.sources=true".to_owned());
    let mut fleet = Fleet::federated(name, [plan]).await?;
    install_hold_and_volumes(&mut fleet).await?;
    prepare_the_source(&fleet).await?;
    helm(&mut fleet, &["--set=volume=true,replicas=1", "--wait"]).await?;
    let federate = ["federate", "wiki", "-n", "shop", "--helm-release=wiki"];
    let workload = fleet.hanse(SOURCE, &federate).await?;
    fleet.apply_yaml(SOURCE, &workload).await?;
    Ok(fleet)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_stopped_capture_is_in_the_status_and_an_unchanged_secret_stops_none() -> Result<()> {
    let mut fleet = source_with_a_volume("stopped-capture").await?;
    fleet.await_ready(SOURCE, "wiki", "shop").await?;
    let kubectl = async |fleet: &Fleet, line: &str| {
        fleet
            .kubectl(SOURCE, &line.split(' ').collect::<Vec<_>>())
            .await
    };
    let await_protection = async |fleet: &Fleet, words: &str| {
        await_condition(format!("Protected says {words}"), SOON, async || {
            let message = fleet
                .value(
                    SOURCE,
                    "fwl/wiki",
                    "shop",
                    "{.status.conditions[?(@.type=='Protected')].message}",
                )
                .await?;
            ensure!(message.contains(words), "{message}");
            Ok(())
        })
        .await
    };
    for value in ["outside", "another"] {
        kubectl(&fleet, "-n shop delete secret mail").await?;
        kubectl(
            &fleet,
            &format!("-n shop create secret generic mail --from-literal=key={value}"),
        )
        .await?;
        helm(
            &mut fleet,
            &[&format!("--set=volume=true,replicas=1,title={value}")],
        )
        .await?;
        if value == "another" {
            let remedy = "-n shop annotate fwl wiki hanse.dev/source-secrets-";
            await_protection(&fleet, remedy).await?;
            kubectl(&fleet, remedy).await?;
        }
        fleet
            .await_value(SOURCE, "fwl/wiki", "shop", CAPTURED_TITLE, value)
            .await?;
    }
    // A killed upgrade leaves its pending record behind the next revision.
    kubectl(
        &fleet,
        "-n shop label secret sh.helm.release.v1.wiki.v1 status=pending-upgrade --overwrite",
    )
    .await?;
    helm(&mut fleet, &["--set=volume=true,replicas=2"]).await?;
    fleet
        .await_value(SOURCE, "fwl/wiki", "shop", "{.status.desired}", "2")
        .await?;

    kubectl(
        &fleet,
        "-n shop create cronjob report --image=any --schedule=@yearly",
    )
    .await?;
    kubectl(
        &fleet,
        r#"-n shop patch fwl wiki --type=merge -p {"spec":{"source":{"helmRelease":null}}}"#,
    )
    .await?;
    let cron_jobs = "{.spec.manifests[?(@.kind=='CronJob')].metadata.name}";
    fleet
        .await_value(SOURCE, "fwl/wiki", "shop", cron_jobs, "report")
        .await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn the_mover_follows_the_application_off_a_drained_node() -> Result<()> {
    let fleet = source_with_a_volume("drained-source").await?;
    let mut node = await_common_node(&fleet).await?;
    // The first drain has two nodes to choose from, and the second drain leaves one node.
    for _ in 0..2 {
        fleet.kubectl(SOURCE, &["drain", &node]).await?;
        let next = await_common_node(&fleet).await?;
        assert_ne!(next, node);
        node = next;
    }
    let phases = "jsonpath={.items[*].status.phase}";
    let get = ["get", "pvc", "-n", "shop", "-o", phases];
    assert_eq!(fleet.kubectl(SOURCE, &get).await?, "Bound Bound");
    fleet.await_ready(SOURCE, "wiki", "shop").await?;
    let second = fleet
        .cli(SOURCE, &["federate", "pages", "-n", "shop"])?
        .output()
        .await?;
    let refusal = String::from_utf8(second.stderr)?;
    ensure!(
        refusal.contains("workload 'wiki' copies PersistentVolumeClaim"),
        "{refusal}"
    );
    fleet.end().await
}

/// Pod security refuses the pod here, as an open hold does when the webhook times out.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_refused_pod_does_not_wait_for_the_backoff_of_a_long_hold() -> Result<()> {
    let fleet = source_with_a_volume("refused-pod").await?;
    fleet.await_ready(SOURCE, "wiki", "shop").await?;
    let kubectl = async |line: &str| {
        let arguments: Vec<_> = line.split(' ').collect();
        fleet.kubectl(SOURCE, &arguments).await
    };
    kubectl("label namespace shop pod-security.kubernetes.io/enforce=restricted").await?;
    kubectl("-n shop delete pods -l app=wiki").await?;
    // Each change makes the controller try a pod, and each refusal doubles its backoff, up to 16
    // minutes.
    for attempt in 0..25 {
        let change = format!("-n shop annotate rs -l app=wiki --overwrite attempt={attempt}");
        kubectl(&change).await?;
    }
    assert_eq!(kubectl("-n shop get pods -l app=wiki -o name").await?, "");
    kubectl("label namespace shop pod-security.kubernetes.io/enforce-").await?;
    await_common_node(&fleet).await?;
    let woken = r"-n shop get rs -l app=wiki -o jsonpath={..annotations.hanse\.dev/released}";
    assert_ne!(kubectl(woken).await?, "");
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn an_uninstalled_release_loses_its_claim_and_can_leave() -> Result<()> {
    let mut fleet = source_with_a_volume("uninstalled-source").await?;
    await_common_node(&fleet).await?;
    // Helm waits for the end of the claim, which the mover has mounted.
    let uninstall = ["uninstall", "wiki", "-n", "shop", "--wait", "--timeout=1m"];
    fleet.cluster(SOURCE)?.helm(&uninstall).await?;
    let delete = ["delete", "fwl/wiki", "-n", "shop", "--timeout=1m"];
    fleet.kubectl(SOURCE, &delete).await?;
    // The cluster has no provisioner, and binds no released volume by itself.
    let unbind = r#"--patch={"spec": {"claimRef": null}}"#;
    fleet
        .kubectl(SOURCE, &["patch", "pv", "first", "second", unbind])
        .await?;
    helm(&mut fleet, &["--set=volume=true,replicas=1", "--wait"]).await?;
    fleet.end().await
}

/// A default class for Ingresses, whose name only this cluster has.
fn ingress_class(member: &str) -> String {
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "spec": {"controller": "example.com/proxy"},
        "metadata": {"name": member, "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}},
    })
    .to_string()
}

/// Helm installs the release `api`. The release `rendered` has the same chart, applied as Argo CD
/// applies it. Both use one `ConfigMap`.
async fn deploy_two_releases(fleet: &mut Fleet) -> Result<()> {
    let chart = workspace::root().join("e2e/tests/federate/api");
    let chart = chart.to_string_lossy();
    fleet
        .kubectl(
            SOURCE,
            &[
                "create",
                "configmap",
                "common",
                "-n",
                "shop",
                "--from-literal=zone=north",
            ],
        )
        .await?;
    fleet
        .cluster(SOURCE)?
        .helm(&[
            "install",
            "api",
            &chart,
            "-n",
            "shop",
            "--set=hasExtras=true",
        ])
        .await?;
    let rendered = fleet
        .cluster(SOURCE)?
        .helm(&["template", "rendered", &chart, "-n", "shop"])
        .await?;
    fleet.apply_yaml(SOURCE, &rendered).await?;
    fleet
        .kubectl(
            SOURCE,
            &["scale", "deployment/api", "-n", "shop", "--replicas=6"],
        )
        .await?;
    for name in ["api", "rendered"] {
        let workload = fleet
            .hanse(
                SOURCE,
                &["federate", name, "-n", "shop", "--helm-release", name],
            )
            .await?;
        fleet.apply_yaml(SOURCE, &workload).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_standby_names_its_missing_prerequisites_and_then_runs_the_whole_release() -> Result<()> {
    let plans = [SOURCE, OTHER].map(|name| {
        let mut plan = MemberPlan::new(name).owner("amber");
        plan.chart_values.push("rbac.sources=true".to_owned());
        plan
    });
    let mut fleet = Fleet::federated("prerequisites", plans).await?;
    fleet.create_namespaces(OTHER, &["shop"]).await?;
    prepare_the_source(&fleet).await?;
    for member in [SOURCE, OTHER] {
        fleet.apply_yaml(member, &ingress_class(member)).await?;
    }
    deploy_two_releases(&mut fleet).await?;
    let protected = "{.status.conditions[?(@.type=='Protected')].message}";
    let missing = "lubeck: it lacks IngressClass 'bergen': `kubectl annotate ingressclass OWN_CLASS hanse.dev/aliases=bergen`; \
        it lacks ClusterRole 'api': create ClusterRole 'api'";
    fleet
        .await_value(SOURCE, "fwl/api", "shop", protected, missing)
        .await?;
    fleet
        .kubectl(
            OTHER,
            &[
                "annotate",
                "ingressclass",
                OTHER,
                "hanse.dev/aliases=bergen",
            ],
        )
        .await?;
    fleet
        .kubectl(
            OTHER,
            &[
                "create",
                "clusterrole",
                "api",
                "--verb=list",
                "--resource=nodes",
            ],
        )
        .await?;
    fleet
        .await_value(SOURCE, "fwl/api", "shop", protected, "")
        .await?;

    fleet.hanse(SOURCE, &["drain", SOURCE, "--wait"]).await?;
    for (object, field, value) in [
        ("deployment/api", "{.status.readyReplicas}", "6"),
        ("deployment/rendered", "{.status.readyReplicas}", "2"),
        ("hpa/api", "{.spec.minReplicas} {.spec.maxReplicas}", "2 10"),
        ("ingress/defaulted", "{.spec.ingressClassName}", OTHER),
        ("ingress/named", "{.spec.ingressClassName}", OTHER),
        ("cronjob/api", "{.spec.suspend}", "false"),
        ("configmap/common", "{.data.zone}", "north"),
    ] {
        fleet
            .await_value(OTHER, object, "shop", field, value)
            .await?;
    }
    fleet
        .kubectl(
            OTHER,
            &[
                "auth",
                "can-i",
                "list",
                "pods",
                "-n",
                "shop",
                "--as=system:serviceaccount:shop:api",
            ],
        )
        .await?;
    fleet.await_ready(SOURCE, "rendered", "shop").await?;
    fleet.end().await
}
