//! The charts of etcd and `RabbitMQ` in `e2e/testbed/charts` fail over to another owner, from
//! namespaces with a quota and a `LimitRange`. Both programs have their namespace in their
//! addresses and in their data.

use std::{
    convert::Infallible,
    fs,
    io::{self, Write as _},
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use tokio::{
    process::Command,
    time::{MissedTickBehavior, interval},
};

use super::{Clients, Drill, HOME, as_of, copy_in, setup};
use crate::{
    condition::{SOON, await_condition},
    real::install,
    tool::output_of,
    workspace,
};

/// The cluster of the owner `fjord`.
const HOST: &str = "bergen";

/// The follower uses up volumes under both names of its namespaces, and in the rehearsals.
const VOLUMES: usize = 24;

const WRITE_EVERY: Duration = Duration::from_secs(2);

/// A release in a namespace of the same name.
struct Release {
    name: &'static str,
    chart: &'static str,
    image: &'static str,
    /// The commands that write the text `$0` to the server `$1`, and that list all texts there.
    put: &'static str,
    list: &'static str,
    class: &'static str,
}

const RELEASES: [Release; 2] = [
    Release {
        name: "kv",
        chart: "etcd",
        image: "registry.example/etcd:3.4",
        put: "etcdctl --endpoints=$1:2379 put $0 $0",
        list: "etcdctl --endpoints=$1:2379 get --prefix write- --keys-only",
        class: "Burstable",
    },
    Release {
        name: "mq",
        chart: "rabbitmq",
        image: "registry.example/rabbitmq:3.10",
        put: "queue $1 put $0",
        list: "queue $1 list",
        class: "Guaranteed",
    },
];

/// The text of each acknowledged write, with the time of the acknowledgement.
type Written = Vec<(String, Timestamp)>;

/// Runs the story.
pub async fn run() -> Result<()> {
    let mut drill = Box::pin(start()).await?;
    let mut grants = String::new();
    for release in &RELEASES {
        grants.push_str(&drill.federate_chart(release).await?);
    }
    let mut written = Vec::new();
    for release in &RELEASES {
        written.push(vec![drill.write_soon(release).await?]);
    }
    Box::pin(drill.follow_under_another_name(&grants)).await?;
    Box::pin(drill.give_the_printed_grants(&grants)).await?;
    for (release, written) in RELEASES.iter().zip(&mut written) {
        Box::pin(drill.rehearse_chart(release, &written[0].0)).await?;
        Box::pin(drill.drill_chart(release, written)).await?;
    }
    Box::pin(drill.lose_the_charts_source(&mut written)).await?;
    drill.fleet.end().await
}

async fn start() -> Result<Drill> {
    let charts = workspace::root().join("e2e/testbed/charts");
    let images = workspace::target_dir().join("testbed/charts");
    let mut build = Command::new(charts.join("build.sh"));
    output_of("the build of the images", build.arg(&images), "").await?;
    setup::build_enforcer().await?;
    let fleet = setup::boot("charts", &[]).await?;
    for member in [HOME, HOST] {
        let machine = fleet.machine(member)?;
        machine.add_named_volumes("more", VOLUMES).await?;
        for image in ["etcd.tar", "rabbitmq.tar"] {
            machine.import_image(&images.join(image)).await?;
        }
    }
    install::federate(
        &fleet,
        "--set rbac.sources=true,gateway.enabled=true,gateway.replicas=1",
    )
    .await?;
    for machine in &fleet.machines {
        machine
            .assign_load_balancer("hanse-system", "hanse-gateway")
            .await?;
    }
    install::await_gateways(&fleet, "").await?;
    setup::enforce_policies(fleet.machine(HOST)?).await?;
    let drill = Drill::new(fleet, &[], Clients::Outside);
    let checks = drill.show(HOME, "kubectl hanse check").await?;
    ensure!(
        checks.contains("the API server reaches the operators"),
        "{checks}"
    );
    for Release { name, chart, .. } in &RELEASES {
        let charts = charts.display();
        let install = format!(
            "kubectl create namespace {name}
            kubectl apply -n {name} -f '{charts}/limits.yaml'
            helm install {name} '{charts}/{chart}' -n {name} --wait --timeout=3m"
        );
        drill.show(HOME, &install).await?;
    }
    Ok(drill)
}

impl Drill {
    /// Does as `federate` says, and returns the printed grant.
    async fn federate_chart(&self, Release { name, .. }: &Release) -> Result<String> {
        let federate = format!(
            "kubectl hanse federate {name} -n {name} --helm-release {name} --restart --owners fjord >{name}.yaml"
        );
        let advice = self.show(HOME, &federate).await?;
        ensure!(
            advice.contains("renames the namespace") && !advice.contains("refuses"),
            "{advice}"
        );
        let label = advice
            .lines()
            .find_map(|line| line.split_once("this label: "));
        self.shell(HOME, label.context("no command labels the namespace")?.1)
            .await?;
        self.shell(HOME, &format!("kubectl apply -f {name}.yaml"))
            .await?;
        let after = advice
            .lines()
            .skip_while(|line| line.trim() != "grants:")
            .skip(1);
        Ok(after
            .take_while(|line| !line.is_empty())
            .flat_map(|line| [line, "\n"])
            .collect())
    }

    async fn follow_under_another_name(&self, grants: &str) -> Result<()> {
        let renaming: Vec<_> = grants
            .lines()
            .filter(|line| !line.contains("keepNamespaces"))
            .collect();
        let policy = format!(
            "apiVersion: hanse.dev/v1alpha1\nkind: HostingPolicy\nmetadata: {{name: renaming}}\nspec:\n  grants:\n{}",
            renaming.join("\n")
        );
        self.fleet.machine(HOST)?.apply(&policy).await?;
        for release in &RELEASES {
            self.await_protected(release, "False", "NamespaceRenamed")
                .await?;
        }
        // The status fails while the last pod restarts for its fence.
        let status = await_condition("no workload fails", SOON, async || {
            self.shell(HOME, "kubectl hanse status").await
        });
        let status = status.await?;
        ensure!(status.starts_with("AT RISK"), "{status}");
        let rehearse = "kubectl hanse drill mq/mq --rehearse --timeout=3m";
        self.refuses(HOME, rehearse, "has started, but this host renames")
            .await
    }

    /// The host adds a quota of its own. The followers change their namespaces.
    async fn give_the_printed_grants(&self, grants: &str) -> Result<()> {
        let quota = "gateway: true\n        quota: {limits.cpu: '4', limits.memory: 4Gi}";
        let values = format!(
            "hostingPolicy:\n  grants:\n{}",
            grants.replace("gateway: true", quota)
        );
        fs::write(self.fleet.work.path().join("grants.yaml"), values)?;
        let upgrade = format!(
            "helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values -f grants.yaml --wait --timeout=3m",
            self.fleet.packages.chart().display()
        );
        self.show(HOST, &upgrade).await?;
        for release in &RELEASES {
            self.await_protected(release, "True", "CopyCurrent").await?;
            let Release { name, class, .. } = release;
            let get = format!(
                "kubectl -n {name} get pod {name}-0 -o jsonpath='{{.spec.initContainers[0].name}} {{.status.qosClass}}'"
            );
            self.await_output(HOME, &get, &format!("hanse-fence {class}"))
                .await?;
        }
        self.shell(HOST, "kubectl delete hostingpolicy renaming; kubectl delete namespace amber--kv amber--mq --wait=false").await?;
        Ok(())
    }

    /// The check calls the first pod by its full name, and looks for a write of production.
    async fn rehearse_chart(&self, release: &Release, write: &str) -> Result<()> {
        let name = release.name;
        let command = [
            "sh",
            "-c",
            &format!("{} | grep -x $0", release.list),
            write,
            &format!("{name}-0.{name}-headless.{name}.svc.cluster.local"),
        ];
        let security = json!({
            "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        });
        let container = json!({"name": "check", "image": release.image, "command": command, "securityContext": security});
        let check = json!({"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": {"containers": [container]}}}});
        fs::write(self.fleet.work.path().join("check.json"), check.to_string())?;
        let rehearse =
            format!("kubectl hanse drill {name}/{name} --rehearse --check check.json --timeout=3m");
        self.show(HOME, &rehearse).await.map(drop)
    }

    async fn drill_chart(&self, release: &Release, written: &mut Written) -> Result<()> {
        let name = release.name;
        let drill = format!("kubectl hanse drill {name}/{name} --hold=10s --timeout=100s");
        tokio::select! {
            report = self.show(HOME, &drill) => drop(report?),
            never = self.keep_writing(release, written) => match never {},
        }
        self.has_writes(HOME, release, written, Timestamp::now())
            .await
    }

    async fn lose_the_charts_source(&mut self, written: &mut [Written]) -> Result<()> {
        let mut copied = Vec::new();
        for (release, written) in RELEASES.iter().zip(written.iter_mut()) {
            written.push(self.write_soon(release).await?);
        }
        let began = Timestamp::now();
        for (release, written) in RELEASES.iter().zip(written.iter_mut()) {
            let newer = await_condition("the follower has a newer copy", SOON, async || {
                let time = as_of(copy_in(&self.chart_status(release).await?, HOST)?)?;
                ensure!(time > began, "its copy is of {time}");
                Ok(time)
            });
            tokio::select! {
                time = newer => copied.push(time?),
                never = self.keep_writing(release, written) => match never {},
            }
            self.await_protected(release, "True", "CopyCurrent").await?;
        }
        self.fleet.power_off(HOME).await?;
        for ((release, written), time) in RELEASES.iter().zip(written).zip(copied) {
            self.has_writes(HOST, release, written, time).await?;
        }
        Ok(())
    }

    async fn chart_status(&self, Release { name, .. }: &Release) -> Result<Value> {
        let get = format!("kubectl get fwl {name} -n {name} -o jsonpath={{.status}}");
        Ok(serde_json::from_str(&self.shell(HOME, &get).await?)?)
    }

    async fn await_protected(&self, release: &Release, holds: &str, reason: &str) -> Result<()> {
        let wanted = format!("{} has Protected={holds} with {reason}", release.name);
        let message = await_condition(wanted, 2 * SOON, async || {
            let status = self.chart_status(release).await?;
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            let found = conditions.find(|it| {
                it["type"] == "Protected" && it["status"] == holds && it["reason"] == reason
            });
            Ok(found.with_context(|| status.to_string())?["message"].to_string())
        });
        Ok(writeln!(
            io::stderr(),
            "{}: {}",
            release.name,
            message.await?
        )?)
    }

    /// Runs a command of the release in its first pod.
    async fn call(
        &self,
        member: &str,
        release: &Release,
        command: &str,
        text: &str,
    ) -> Result<String> {
        let Release { name, chart, .. } = release;
        let exec = format!(
            "timeout 20 kubectl -n {name} exec {name}-0 -c {chart} -- sh -c '{command}' {text} localhost"
        );
        self.shell(member, &exec).await
    }

    /// Writes a new text in the cluster that runs the release.
    async fn write(&self, release: &Release) -> Result<(String, Timestamp)> {
        static WRITES: AtomicU32 = AtomicU32::new(0);
        let text = format!("write-{}", WRITES.fetch_add(1, Ordering::Relaxed));
        if self.call(HOME, release, release.put, &text).await.is_err() {
            self.call(HOST, release, release.put, &text).await?;
        }
        Ok((text, Timestamp::now()))
    }

    async fn write_soon(&self, release: &Release) -> Result<(String, Timestamp)> {
        Ok(await_condition("a write succeeds", SOON, async || self.write(release).await).await?)
    }

    async fn keep_writing(&self, release: &Release, written: &mut Written) -> Infallible {
        let mut writes = interval(WRITE_EVERY);
        writes.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            writes.tick().await;
            written.extend(self.write(release).await.ok());
        }
    }

    /// The release in `member` has each write that was acknowledged before `until`.
    async fn has_writes(
        &self,
        member: &str,
        release: &Release,
        written: &Written,
        until: Timestamp,
    ) -> Result<()> {
        let wanted = format!("{} answers in {member}", release.name);
        let list = async || self.call(member, release, release.list, "list").await;
        let listed = await_condition(wanted, SOON, list).await?;
        let due: Vec<_> = written.iter().filter(|(_, time)| *time < until).collect();
        let lost: Vec<_> = due
            .iter()
            .filter(|(text, _)| listed.lines().all(|line| line != text))
            .collect();
        ensure!(lost.is_empty(), "{} has lost {lost:?}", release.name);
        Ok(writeln!(
            io::stderr(),
            "{} has all {} writes in {member}",
            release.name,
            due.len()
        )?)
    }
}
