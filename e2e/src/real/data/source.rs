//! Two clusters and a witness. A Helm release with a volume runs in bergen before it is federated,
//! fails over to lubeck, and moves back.

use std::{
    fs,
    io::{self, Write as _},
};

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use tokio::process::Command;

use super::{Clients, Drill, HOME, Outcomes, Store, as_of, copy_in, shop};
use crate::{
    Binaries,
    condition::{SOON, await_condition, hold_condition},
    process::Process,
    real::{RealFleet, install, resolver::RESOLVER},
    testbed::Testbed,
    workspace,
};

pub(super) const GUIDE: &str = include_str!("../../../../docs/guides/helm-releases.md");

pub(super) const SOURCE: &str = "bergen";

/// The release of `e2e/tests/federate/wiki`.
pub const WIKI: Store = Store {
    name: "wiki",
    kind: "files",
    address: "wiki:80",
};

const VALUES: &str =
    "--set gateway.enabled=true,gateway.replicas=1,rbac.sources=true,dns.zones={apps.example.com}";

const PODS: &str = "kubectl -n shop get pods -l app=wiki -o jsonpath='{range .items[*]}{.metadata.uid} {..restartCount}{end}'";
const PASSWORD: &str = "kubectl -n shop get secret wiki-login -o jsonpath={.data.password}";
const TITLE: &str =
    "kubectl -n shop get deployment wiki -o jsonpath='{..containers[0].env[0].value}'";

/// A pod of a hook that would migrate the files.
const RUN_A_HOOK: &str = r#"kubectl -n shop run hook --image=registry.example/pod:1 \
    --overrides='{"spec": {"volumes": [{"name": "pages", "persistentVolumeClaim": {"claimName": "wiki"}}]}}'"#;

/// Ten syncs as Flux makes them, and a sync of a new title. Without force, a field that Hanse had
/// changed would be a conflict.
const SYNC_TEN_TIMES: &str = "helm get manifest wiki -n shop > release.yaml
    sync='kubectl -n shop apply --server-side --field-manager=kustomize-controller'
    for round in $(seq 10); do $sync -f release.yaml; done
    sed s/second/third/ release.yaml | $sync --force-conflicts -f -";

/// Each change makes the controller try a pod, and each denial doubles its backoff: up to 16
/// minutes, as after a hold of hours.
const RAISE_THE_BACKOFF: &str = "for attempt in $(seq 25); do kubectl -n shop annotate replicasets -l app=wiki --overwrite attempt=$attempt; done";

/// Prints the directory of the application's volume on its node.
const FIND_VOLUME: &str = "kubectl get pv \"$(kubectl -n shop get pvc wiki -o jsonpath={.spec.volumeName})\" -o jsonpath={..path}";

/// A rule without a target only counts. Each copy is the answer of a gateway.
const COUNT_COPIES: &str = "iptables -t raw -I PREROUTING 1 -p tcp --sport 7445";
const COPIED_BYTES: &str = "iptables -t raw -nvxL PREROUTING 1 | awk '{print $2}'";

const LARGE_FILE_BYTES: u64 = 64 << 20;

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    let fleet = RealFleet::start("source", &[SOURCE, HOME]).await?;
    let _servers = Box::pin(install_with_a_witness(&fleet)).await?;
    let mut drill = Drill::new(fleet, &[WIKI], Clients::Outside);
    drill.shell(HOME, "kubectl create namespace shop").await?;
    let prepare = "kubectl create namespace shop; kubectl -n shop create secret generic mail --from-literal=key=outside";
    drill.shell(SOURCE, prepare).await?;
    drill.upgrade("first").await?;
    drill
        .shell(
            SOURCE,
            "kubectl -n shop rollout status deployment/wiki --timeout=2m",
        )
        .await?;
    drill
        .fleet
        .machine(SOURCE)?
        .assign_load_balancer("shop", "wiki")
        .await?;
    let password = drill.shell(SOURCE, PASSWORD).await?;

    Box::pin(drill.federate_under_load()).await?;
    let client = shop::start_client(&drill.fleet, WIKI).await?;
    drill.upgrade("second").await?;
    drill.await_output(HOME, TITLE, "second").await?;
    drill.await_copies(SOURCE, &[HOME], "Current").await?;
    drill.await_clients(&[shop::CUSTOMER]).await?;
    drill.judge("upgrade", &[shop::CUSTOMER], None).await?;

    drill.fleet.power_off(SOURCE).await?;
    drill.await_copies(HOME, &[], "").await?;
    drill
        .judge("power_loss", &[shop::CUSTOMER], Some(SOURCE))
        .await?;
    ensure!(
        drill.shell(HOME, PASSWORD).await? == password,
        "the password has changed"
    );

    drill.fleet.power_on(SOURCE).await?;
    Box::pin(drill.stay_held()).await?;
    drill
        .shell(HOME, "kubectl hanse promote shop/wiki bergen --yes")
        .await?;
    drill.await_copies(SOURCE, &[HOME], "Current").await?;
    drill.judge("return", &[shop::CUSTOMER], None).await?;
    drill.print_wait_for_the_pod().await?;

    Box::pin(drill.prove_a_failover_with_a_large_file()).await?;
    drill.judge("drill", &[shop::CUSTOMER], None).await?;

    let pods = drill.shell(SOURCE, PODS).await?;
    drill
        .shell(SOURCE, "kubectl -n shop delete fwl wiki --timeout=2m")
        .await?;
    let left = "kubectl -n shop get deployments,configmaps,pvc -l hanse.dev/workload -o name; kubectl -n shop get configmaps -l hanse.dev/hold -o name";
    drill.await_output(SOURCE, left, "").await?;
    ensure!(
        drill.shell(SOURCE, PODS).await? == pods,
        "the deletion has restarted the application"
    );
    drop(client);
    Box::pin(drill.try_fences_on_an_init_system()).await?;
    Box::pin(drill.wrap_with_data()).await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

/// Returns the witness and the name servers outside the clusters, which end when they are dropped.
pub(super) async fn install_with_a_witness(fleet: &RealFleet) -> Result<(Process, [Process; 2])> {
    install_with_values(fleet, "").await
}

/// The same with more flags for Helm.
pub(super) async fn install_with_values(
    fleet: &RealFleet,
    flags: &str,
) -> Result<(Process, [Process; 2])> {
    install::in_each_cluster(fleet, ["amber"; 3], &format!("{VALUES} {flags}")).await?;
    let founder = &fleet.machines[0];
    founder
        .shell("kubectl hanse invite --owner amber --witness > invitation.txt")
        .await?;
    let mut command = fleet
        .switch
        .namespace
        .command(Binaries::ready().await?.operator());
    command
        .args([
            "witness",
            "--name=tie",
            "--owner=amber",
            "--data-dir=witness",
            "--invitation-file=invitation.txt",
        ])
        .arg(format!("--peer-address={RESOLVER}:7443"))
        .current_dir(fleet.work.path());
    fleet.switch.ip("link set lo up").await?;
    let log = fleet.work.path().join("witness.log");
    let witness = Process::spawn(
        "the witness",
        command,
        &log,
        Testbed::ready().await?.reaper(),
    )?;
    install::await_three_voters(fleet).await?;
    for machine in &fleet.machines {
        machine.add_volumes(4).await?;
        machine
            .assign_load_balancer("hanse-system", "hanse-gateway")
            .await?;
    }
    let resolver = fleet.delegate_zone().await?;
    install::await_gateways(fleet, &format!("--wait --resolver {RESOLVER}")).await?;
    Ok((witness, resolver))
}

impl Drill {
    async fn upgrade(&self, title: &str) -> Result<()> {
        let chart = workspace::root().join("e2e/tests/federate/wiki");
        let upgrade = format!(
            "helm upgrade --install wiki '{}' -n shop --set title={title} --force-conflicts",
            chart.display()
        );
        self.shell(SOURCE, &upgrade).await.map(drop)
    }

    /// Prints the time from the end of the hold until the pod exists. A creation time has whole
    /// seconds.
    async fn print_wait_for_the_pod(&self) -> Result<()> {
        let get = r"kubectl -n shop get replicasets,pods -l app=wiki -o jsonpath='{..hanse\.dev/released} {.items[-1].metadata.creationTimestamp}'";
        let times = self.shell(SOURCE, get).await?;
        let mut times = times.split_whitespace();
        let created: Timestamp = times.next_back().unwrap_or_default().parse()?;
        let released_ms = times.filter_map(|time| time.parse::<i64>().ok()).max();
        let released_ms = released_ms.context("no ReplicaSet was released")?;
        let wait_s = created.as_second() - released_ms / 1_000;
        Ok(writeln!(
            io::stderr(),
            "the pod exists {wait_s} s after the hold"
        )?)
    }

    async fn prove_a_failover(&self, workload: &str) -> Result<()> {
        let fwl = format!("fwl -n {}", workload.replace('/', " "));
        let script = format!(
            "for condition in Ready Protected Survivable; do kubectl wait {fwl} --for=condition=$condition --timeout=3m; done
            kubectl hanse drill {workload} --hold=10s --timeout=2m --resolver={RESOLVER}"
        );
        let report = self.shell(SOURCE, &script).await?;
        writeln!(io::stderr(), "{report}")?;
        ensure!(!report.contains("not probed"), "{report}");
        Ok(())
    }

    /// A drill hands the data over twice, and sends only the changed chunks.
    async fn prove_a_failover_with_a_large_file(&self) -> Result<()> {
        let copied =
            async || -> Result<u64> { Ok(self.shell(SOURCE, COPIED_BYTES).await?.trim().parse()?) };
        self.shell(SOURCE, COUNT_COPIES).await?;
        let volume = self.shell(SOURCE, FIND_VOLUME).await?;
        let write = format!(
            "head -c {LARGE_FILE_BYTES} /dev/urandom > '{}/large'",
            volume.trim()
        );
        let source = self.fleet.machine(SOURCE)?;
        source.on_node(&["sh", "-c", &write]).await?;
        let written = Timestamp::now();
        await_condition("the follower has the large file", SOON, async || {
            let status = self.status(WIKI).await?;
            ensure!(as_of(copy_in(&status, HOME)?)? > written, "{status}");
            Ok(())
        })
        .await?;
        let first_copy = copied().await?;
        self.prove_a_failover("shop/wiki").await?;
        self.await_copies(SOURCE, &[HOME], "Current").await?;
        let in_drill = copied().await? - first_copy;
        writeln!(
            io::stderr(),
            "the first copy took {first_copy} bytes, and the drill {in_drill}"
        )?;
        ensure!(
            first_copy >= LARGE_FILE_BYTES && in_drill < LARGE_FILE_BYTES / 4,
            "the drill has sent unchanged chunks"
        );
        Ok(())
    }

    /// The application crashes in a shared process namespace, and runs again without a command.
    async fn try_fences_on_an_init_system(&self) -> Result<()> {
        self.upgrade("init").await?;
        let federate = "kubectl -n shop rollout status deployment/wiki --timeout=2m
            kubectl hanse federate init -n shop --helm-release wiki --restart | kubectl apply -f -";
        self.shell(SOURCE, federate).await?;
        await_condition("the status names the failed trial", SOON, async || {
            let status = self
                .shell(
                    SOURCE,
                    "kubectl -n shop get fwl init -o jsonpath={.status.conditions}",
                )
                .await?;
            ensure!(status.contains("kept crashing with its fence"), "{status}");
            Ok(())
        })
        .await?;
        let pods = "kubectl -n shop get pods -l app=wiki -o jsonpath='{..initContainers[*].name}{..containerStatuses[*].ready}'";
        self.await_output(SOURCE, pods, "true").await?;
        self.shell(SOURCE, "kubectl -n shop delete fwl init --timeout=2m")
            .await
            .map(drop)
    }

    /// The same chart with a second tier, rendered by `helm template`, which generates another
    /// password at each run.
    async fn wrap_with_data(&self) -> Result<()> {
        let chart = workspace::root().join("e2e/tests/federate/wiki");
        let pipeline = |title: &str| {
            format!(
                "{{ helm template notes '{}' --set front=true,title={title}; echo ---; kubectl create secret generic mail --dry-run=client -o yaml; }} |
                kubectl hanse wrap notes -n notes --data | kubectl apply --server-side -f -",
                chart.display()
            )
        };
        for member in [SOURCE, HOME] {
            self.shell(member, "kubectl create namespace notes").await?;
            let machine = self.fleet.machine(member)?;
            machine.add_named_volumes("notes", 2).await?;
        }
        self.shell(SOURCE, &pipeline("first")).await?;
        let (read_password, read_title) = (
            PASSWORD.replace("shop", "notes"),
            TITLE.replace("shop", "notes"),
        );
        let password = self.shell(SOURCE, &read_password).await?;
        self.prove_a_failover("notes/notes").await?;
        let upgrade = self.shell(SOURCE, &pipeline("second")).await;
        ensure!(
            upgrade
                .as_ref()
                .is_err_and(|error| format!("{error:#}").contains("field is immutable")),
            "{upgrade:?}"
        );
        for member in [SOURCE, HOME] {
            self.await_output(member, &read_title, "second").await?;
            self.await_output(member, &read_password, password.trim())
                .await?;
        }
        self.shell(
            SOURCE,
            "kubectl -n notes wait fwl --all --for=condition=Ready --timeout=2m",
        )
        .await
        .map(drop)
    }

    pub(super) async fn await_output(
        &self,
        member: &str,
        script: &str,
        expected: &str,
    ) -> Result<()> {
        let printed = await_condition(
            format!("`{script}` prints '{expected}' in {member}"),
            SOON,
            async || {
                let output = self.shell(member, script).await?;
                ensure!(output.trim() == expected, "{output}");
                Ok(())
            },
        );
        Ok(printed.await?)
    }

    /// The client has the load balancer's address, because the host name comes with the workload.
    async fn federate_under_load(&self) -> Result<()> {
        let address = format!("{}:80", self.fleet.machine(SOURCE)?.address());
        let (pod, log) = (
            Testbed::node_programs().await?.join("pod"),
            self.fleet.work.path().join("load.log"),
        );
        let client = |job: &str| -> Command {
            let mut command = self.fleet.switch.namespace.command(&pod);
            command.args([job, "files", &address]);
            command
        };
        await_condition("the application serves", SOON, async || {
            crate::tool::output_of("pod list", &mut client("list"), "").await
        })
        .await?;
        let load = Process::spawn(
            "the client",
            client("write"),
            &log,
            Testbed::ready().await?.reaper(),
        )?;
        let pods = self.shell(SOURCE, PODS).await?;
        self.shell(
            SOURCE,
            install::block(GUIDE, "kubectl hanse federate wiki")?,
        )
        .await?;
        self.await_copies(SOURCE, &[HOME], "Current").await?;
        drop(load);
        let log = fs::read_to_string(log)?;
        let failures: Vec<_> = log
            .lines()
            .filter(|line| !line.contains("acknowledged"))
            .collect();
        ensure!(failures.is_empty() && !log.is_empty(), "{failures:?}");
        ensure!(
            self.shell(SOURCE, PODS).await? == pods,
            "the application was restarted"
        );
        self.fleet
            .machine(HOME)?
            .assign_load_balancer("shop", "wiki")
            .await?;
        let faster = r#"kubectl -n shop patch fwl wiki --type=merge -p '{"spec": {"data": {"interval": "5s"}}}'"#;
        self.shell(SOURCE, faster).await.map(drop)
    }

    /// While lubeck is the primary, Helm is stopped in the source, no sync or hook starts a pod
    /// there, and a sync reaches lubeck.
    async fn stay_held(&self) -> Result<()> {
        self.await_copies(HOME, &[SOURCE], "Current").await?;
        let upgrade = self.upgrade("third").await;
        ensure!(
            upgrade
                .as_ref()
                .is_err_and(|error| format!("{error:#}").contains("--take-over")),
            "{upgrade:?}"
        );
        self.shell(SOURCE, SYNC_TEN_TIMES).await?;
        self.await_output(HOME, TITLE, "third").await?;
        self.shell(SOURCE, RAISE_THE_BACKOFF).await?;
        let hook = self.shell(SOURCE, RUN_A_HOOK).await;
        ensure!(
            hook.as_ref()
                .is_err_and(|error| format!("{error:#}").contains("Hanse holds")),
            "{hook:?}"
        );
        hold_condition(
            "the source has no pod",
            std::time::Duration::from_secs(5),
            async || {
                let pods = self.shell(SOURCE, PODS).await?;
                ensure!(pods.is_empty(), "{pods}");
                Ok(())
            },
        )
        .await?;
        self.await_copies(HOME, &[SOURCE], "Current").await?;
        self.shell(
            HOME,
            "kubectl -n shop wait fwl wiki --for=condition=Protected --timeout=2m",
        )
        .await
        .map(drop)
    }
}
