//! Two clusters of two nodes, and a witness. The commands of `docs/guides/helm-releases.md` protect
//! a whole Helm release: the blog with two web pods and its database on the other node, a Redis of
//! three pods, a `CronJob` and a Role, in a namespace that enforces `Restricted`.

mod moves;

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;
use tokio::process::Command;

pub use self::moves::{Moves, move_often};
use super::{
    BLOG, Clients, Drill, HOME, Outcomes, PASSWORD_FILE,
    blog::{DATABASE_CLAIM, script},
    shop::{self, CUSTOMER},
    source::{GUIDE, SOURCE, install_with_a_witness},
};
use crate::{
    condition::{SOON, await_condition},
    process::Process,
    real::{RealFleet, install, switch::Family},
    tool::output_of,
    workspace,
};

/// Two of `WordPress`, `MariaDB`, and three of Redis.
pub(super) const PODS: u32 = 6;

/// The pods of Redis, with their leader first.
const REDIS: [&str; 3] = ["redis-0", "redis-1", "redis-2"];

/// The client for the leader of Redis.
const REDIS_CLI: &str =
    "redis-cli -h $(kubectl -n shop get service redis-leader -o jsonpath={.spec.clusterIP})";

const NAMESPACE: &str = "kubectl create namespace shop; kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted";

/// Selects the application's pods without the pods of its `CronJob`.
const APPLICATION: &str =
    "kubectl -n shop get pods -l '!hanse.dev/data,!batch.kubernetes.io/job-name'";

/// Prints the name of each mover's pod, and the restarts of its container.
const MOVERS: &str = "kubectl -n shop get pods -l hanse.dev/data -o jsonpath='{range .items[*]}{.metadata.name} {..restartCount},{end}'";

/// Starts the clusters, and protects the release. The servers outside the clusters end when they
/// are dropped.
pub(super) async fn open(name: &str) -> Result<(Drill, (Process, [Process; 2]))> {
    let (drill, servers) = Box::pin(open_as_federated(name)).await?;
    let fixed = r#"kubectl -n shop patch fwl blog --type=merge -p '{"spec": {"data": {"interval": "5s", "maxLoss": "2m"}}}'"#;
    drill.shell(SOURCE, fixed).await?;
    Ok((drill, servers))
}

/// The same with the automatic interval that `federate` writes.
async fn open_as_federated(name: &str) -> Result<(Drill, (Process, [Process; 2]))> {
    let images = workspace::target_dir().join("testbed/blog");
    script("build.sh", &images).await?;
    let members = [SOURCE, HOME];
    let fleet = RealFleet::start_with(name, &members, Family::Ipv4, &members).await?;
    let servers = Box::pin(install_with_a_witness(&fleet)).await?;
    fleet
        .import_program("registry.example/redis:7", "/usr/bin/redis-server")
        .await?;
    for machine in &fleet.machines {
        machine.import_image(&images.join("wordpress.tar")).await?;
        machine.import_image(&images.join("mariadb.tar")).await?;
        machine.shell(NAMESPACE).await?;
    }
    let drill = Drill::new(fleet, &[BLOG], Clients::Outside);
    Box::pin(drill.protect_the_release()).await?;
    Ok((drill, servers))
}

/// Runs the story with so many `copies`. With `goes_on`, it also drains a node, returns to the
/// source, kills a node and leaves Hanse.
pub async fn run(copies: usize, goes_on: bool) -> Result<Outcomes> {
    let (mut drill, _servers) = Box::pin(open("whole")).await?;
    let client = shop::start_client(&drill.fleet, BLOG).await?;
    drill.await_clients(&[CUSTOMER]).await?;
    Box::pin(drill.open_copies(copies)).await?;
    drill.await_pulled_images().await?;
    Box::pin(drill.lose_the_source()).await?;
    if goes_on {
        Box::pin(drill.drain_the_node_of_the_database()).await?;
        Box::pin(drill.return_to_the_source()).await?;
        Box::pin(drill.lose_a_node()).await?;
        Box::pin(drill.leave_the_source_plain()).await?;
    }
    drop(client);
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

/// The counter in a copy of a Redis directory, as Redis reads it.
async fn counter_in(directory: &Path) -> Result<u64> {
    let open = "redis-server --dir . --appendonly yes --save '' --port 0 --unixsocket socket >log & trap 'kill $!' EXIT
        until count=$(redis-cli -e -s socket get counter 2>/dev/null); do kill -0 $!; sleep 0.02; done
        echo ${count:-0}";
    let mut command = Command::new("timeout");
    command
        .args(["60", "bash", "-ec", open])
        .current_dir(directory);
    Ok(output_of("redis-server", &mut command, "")
        .await?
        .trim()
        .parse()?)
}

impl Drill {
    async fn protect_the_release(&self) -> Result<()> {
        let root = workspace::root();
        let install = format!(
            "cp -r '{chart}' blog; cp '{more}/redis.yaml' blog/templates; cp '{more}/values.yaml' .
            helm install blog ./blog -n shop -f values.yaml
            kubectl -n shop rollout status deployment/blog-wordpress statefulset/redis --timeout=3m
            kubectl -n shop get secret blog-passwords -o jsonpath={{.data.wordpress-password}} | base64 -d > {PASSWORD_FILE}",
            chart = root.join("examples/blog").display(),
            more = root.join("e2e/src/real/data/whole").display()
        );
        self.shell(SOURCE, &install).await?;
        let balancers = async {
            for machine in &self.fleet.machines {
                let assign = async || machine.assign_load_balancer("shop", "blog-wordpress").await;
                await_condition("the Service exists", SOON, assign).await?;
            }
            Ok(())
        };
        let commands = format!("exec 2>&1\n{}", install::block(GUIDE, "--restart")?);
        let (printed, ()) = tokio::try_join!(self.shell(SOURCE, &commands), balancers)?;
        writeln!(io::stderr(), "{printed}")?;
        ensure!(!printed.contains("Obstacles"), "{printed}");
        let status = self.shell(HOME, "kubectl hanse status --wait").await?;
        ensure!(status.starts_with("SAFE"), "{status}");
        self.ensure_fences_and_two_nodes(SOURCE).await
    }

    /// The follower's kubelets have been asked for each image, and the Jobs are gone again.
    async fn await_pulled_images(&self) -> Result<()> {
        let check = "pulled=$(kubectl -n shop get events --field-selector reason=Pulled | grep pod/hanse-pull-)
            for image in wordpress mariadb redis; do grep -q /$image <<<$pulled; done
            [ -z \"$(kubectl -n shop get jobs -o name | grep hanse-pull-)\" ]";
        await_condition("the images are pulled", 2 * SOON, async || {
            self.shell(HOME, check).await
        })
        .await?;
        Ok(())
    }

    async fn application_pods(&self, member: &str) -> Result<Vec<Value>> {
        let mut listed: Value = serde_json::from_str(
            &self
                .shell(member, &format!("{APPLICATION} -o json"))
                .await?,
        )?;
        Ok(serde_json::from_value(listed["items"].take())?)
    }

    async fn node_of(&self, member: &str, component: &str) -> Result<String> {
        let get = format!(
            "kubectl -n shop get pods -l app.kubernetes.io/component={component} -o jsonpath={{.items[0].spec.nodeName}}"
        );
        self.shell(member, &get).await
    }

    async fn ensure_fences_and_two_nodes(&self, member: &str) -> Result<()> {
        let pods = self.application_pods(member).await?;
        let fenced = pods
            .iter()
            .filter(|pod| pod["spec"]["initContainers"][0]["name"] == "hanse-fence");
        ensure!((pods.len(), fenced.count()) == (6, 6), "{pods:?}");
        let (web, database) = (
            self.node_of(member, "wordpress").await?,
            self.node_of(member, "mariadb").await?,
        );
        ensure!(web != database, "both volumes are on {web}");
        Ok(())
    }

    /// Each copy opens, and no replica of Redis is ahead of its leader in it.
    async fn open_copies(&self, copies: usize) -> Result<()> {
        let (home, work) = (self.fleet.machine(HOME)?, self.fleet.work.path());
        let mut states = vec![self.state_file_of("blog-mariadb-0").await?];
        let database = home.volume_of("shop", DATABASE_CLAIM).await?;
        let mut take = format!(
            "rm -rf copy; mkdir copy; cp -r '{}/data' copy/mariadb",
            database.display()
        );
        for pod in REDIS {
            states.push(self.state_file_of(pod).await?);
            let volume = home.volume_of("shop", &format!("data-{pod}")).await?;
            take = format!("{take}; cp -r '{}' copy/{pod}", volume.display());
        }
        // A replica without a connection could never be ahead of its leader.
        let online = format!("[ $({REDIS_CLI} info replication | grep -c state=online) = 2 ]");
        await_condition("both replicas follow their leader", SOON, async || {
            self.shell(SOURCE, &online).await
        })
        .await?;
        let count = format!("{REDIS_CLI} -r 1000 -i 0.02 incr counter >/dev/null");
        // A command of the shell has a timeout, so the writer consists of many commands.
        let write = async {
            loop {
                self.shell(SOURCE, &count).await?;
            }
        };
        let open_all = async {
            let (mut last, mut counted) = (Value::Null, 0);
            for number in 1..=copies {
                last = await_condition("all sets have the next copy", SOON, async || {
                    let before = common_copy(&states)?;
                    ensure!(before != last, "it is the same copy");
                    self.shell(HOME, &take).await?;
                    ensure!(
                        common_copy(&states)? == before,
                        "the next copy has arrived meanwhile"
                    );
                    Ok(before)
                })
                .await?;
                let posts = script("check-copy.sh", &work.join("copy/mariadb")).await?;
                let mut counters = Vec::new();
                for pod in REDIS {
                    counters.push(counter_in(&work.join("copy").join(pod)).await?);
                }
                writeln!(
                    io::stderr(),
                    "copy {number} opens: {} posts, and the counters {counters:?}",
                    posts.trim()
                )?;
                ensure!(
                    counters.iter().all(|counter| *counter <= counters[0]),
                    "a replica is ahead of its leader"
                );
                counted = counters[0];
            }
            ensure!(counted > 0, "no write has reached Redis");
            Ok(())
        };
        tokio::select! {
            opened = open_all => opened,
            failed = write => failed,
        }
    }

    async fn lose_the_source(&mut self) -> Result<()> {
        let movers = self.shell(HOME, MOVERS).await?;
        let lost = Timestamp::now();
        self.fleet.power_off(SOURCE).await?;
        self.await_copies_of(HOME, PODS, &[], "").await?;
        let pods = self.application_pods(HOME).await?;
        let starts = pods.iter().filter_map(|pod| {
            pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"].as_str()
        });
        let last: Timestamp = starts.max().context("no container runs")?.parse()?;
        writeln!(
            io::stderr(),
            "all containers have started {} s after the power loss",
            last.as_second() - lost.as_second()
        )?;
        self.check_tables(HOME).await?;
        self.judge("power_loss", &[CUSTOMER], Some(SOURCE)).await?;
        self.ensure_fences_and_two_nodes(HOME).await?;
        // The scheduler weighs the spread of Redis against the nodes of its movers, so a mover of
        // Redis may have followed its pod.
        let now = self.shell(HOME, MOVERS).await?;
        let kept = movers
            .split_terminator(',')
            .filter(|mover| now.contains(mover));
        ensure!(
            kept.count() >= 2,
            "the movers have restarted for their new role: {movers} became {now}"
        );
        self.shell(
            HOME,
            "kubectl -n shop auth can-i list pods --as=system:serviceaccount:shop:redis",
        )
        .await?;
        self.await_output(
            HOME,
            "kubectl -n shop get cronjob blog-cron -o jsonpath={.spec.suspend}",
            "false",
        )
        .await
    }

    /// The pods and their movers take their disks to the other node.
    async fn drain_the_node_of_the_database(&mut self) -> Result<()> {
        let node = self.node_of(HOME, "mariadb").await?;
        let drain = format!(
            "kubectl drain {node} --pod-selector=hanse.dev/data-node --delete-emptydir-data --timeout=3m"
        );
        self.shell(HOME, &drain).await?;
        self.await_movers_and_pods(HOME).await?;
        self.shell(HOME, &format!("kubectl uncordon {node}"))
            .await?;
        self.judge("node_drain", &[CUSTOMER], None).await
    }

    async fn await_movers_and_pods(&self, member: &str) -> Result<()> {
        let ready = "kubectl -n shop get deployments,statefulsets -o jsonpath='{range .items[*]}{.status.readyReplicas}{end}'";
        self.await_output(member, ready, "21111113").await
    }

    async fn return_to_the_source(&mut self) -> Result<()> {
        self.fleet.power_on(SOURCE).await?;
        self.give_up_late_writes().await?;
        self.await_copies_of(HOME, PODS, &[SOURCE], "Current")
            .await?;
        self.shell(HOME, "kubectl hanse promote shop/blog bergen --yes")
            .await?;
        self.await_copies_of(SOURCE, PODS, &[HOME], "Current")
            .await?;
        self.judge("return", &[CUSTOMER], None).await
    }

    /// The administrator declares the dead node off, as without Hanse.
    async fn lose_a_node(&mut self) -> Result<()> {
        let node = format!("{SOURCE}-2");
        let evict = format!(
            "kubectl drain {node} --pod-selector=app.kubernetes.io/name=hanse --delete-emptydir-data --timeout=3m"
        );
        self.shell(SOURCE, &evict).await?;
        self.await_copies_of(SOURCE, PODS, &[HOME], "Current")
            .await?;
        self.fleet.machine(SOURCE)?.kill_second_node().await?;
        let declare = format!(
            "kubectl wait node/{node} --for=condition=Ready=Unknown --timeout=2m
            kubectl taint node {node} node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"
        );
        self.shell(SOURCE, &declare).await?;
        self.await_movers_and_pods(SOURCE).await?;
        self.await_copies_of(SOURCE, PODS, &[HOME], "Current")
            .await?;
        self.judge("node_loss", &[CUSTOMER], None).await
    }

    async fn leave_the_source_plain(&mut self) -> Result<()> {
        self.shell(SOURCE, "kubectl -n shop delete fwl blog --timeout=5m")
            .await?;
        let added = "kubectl -n shop get pods --field-selector=status.phase=Running -o jsonpath='{..spec.initContainers[*].name}'
            kubectl -n shop get configmaps -l hanse.dev/hold -o name";
        self.await_output(SOURCE, added, "").await?;
        self.shell(SOURCE, "kubectl -n shop rollout status deployment/blog-wordpress statefulset/blog-mariadb --timeout=2m").await?;
        self.check_tables(SOURCE).await
    }
}

/// The time of the copy that the volumes of all these movers hold.
fn common_copy(states: &[PathBuf]) -> Result<Value> {
    let mut times = Vec::new();
    for file in states {
        let mut state: Value = serde_json::from_slice(&fs::read(file)?)?;
        ensure!(
            state["pending"].is_null() && !state["good"].is_null(),
            "{state}"
        );
        times.push(state["good"]["as_of"].take());
    }
    times.dedup();
    ensure!(times.len() == 1, "{times:?}");
    times.pop().context("there is no mover")
}
