//! A web tier in three clusters with the same pod range, and a real Redis in one of them.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    SOON, await_condition, hold_condition,
    real::{self, HttpClient, Machine, POD_IMAGE, RealFleet, install},
};
use serde_json::json;

use super::{MEMBERS, others};

/// The only cluster of the workloads' owner, `amber`.
const HOME: &str = "lubeck";
const REDIS_IMAGE: &str = "registry.example/redis:1";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and Redis: `.ci/run gateways` runs it"]
async fn a_divided_web_tier_follows_its_redis_and_other_tenants_are_refused() -> Result<()> {
    if let Some(obstacle) = real::obstacle() {
        anyhow::bail!("not run: {obstacle}");
    }
    let mut fleet = RealFleet::start("gateways", &MEMBERS).await?;
    fleet
        .import_program(REDIS_IMAGE, "/usr/bin/redis-server")
        .await?;
    install::with_gateways(&fleet).await?;
    let home = fleet.machine(HOME)?;
    home.shell("kubectl create namespace shop").await?;
    home.apply(include_str!("counter.yaml")).await?;
    await_one_counter(&fleet, &MEMBERS, "redis").await?;
    home.shell("kubectl wait fwl counter -n shop --for=condition=Ready")
        .await?;
    assert_eq!(host_of(&fleet, &MEMBERS, "redis").await?, HOME);

    outside_callers_are_answered_while_a_pod_is_replaced(&fleet).await?;
    a_pod_of_another_namespace_is_refused(&fleet).await?;
    the_pods_of_a_stateful_set_are_reached_by_their_names(&fleet).await?;
    a_single_of_another_workload_is_reached_wherever_it_runs(&fleet).await?;
    rotations_restarts_and_a_drain_fail_no_request(&fleet).await?;

    let lost = host_of(&fleet, &MEMBERS, "redis").await?;
    let since = Instant::now();
    fleet.power_off(lost).await?;
    await_one_counter(&fleet, &others(lost), "redis").await?;
    eprintln!(
        "power loss: the web tier reached another Redis after {:.1?}",
        since.elapsed()
    );

    a_blocked_path_is_reported_and_a_missing_gateway_gathers(&fleet, &others(lost)).await?;
    fleet.end().await
}

/// The node port of a member without a web pod leads to its gateway.
async fn outside_callers_are_answered_while_a_pod_is_replaced(fleet: &RealFleet) -> Result<()> {
    const KUBE_PROXY: &str = "kube-proxy --kubeconfi[g]";
    let (host, mut client) = (fleet.machine("bergen")?, fleet.switch.client().await?);
    let mut answers = async || count(&mut client, host, "redis").await.map(drop);
    let slice = "endpointslice/web.hanse-gateway -n amber--shop";
    host.shell(&format!(
        "kubectl cordon $(kubectl get nodes -o name)
        kubectl delete pods -n amber--shop -l app=web
        kubectl wait {slice} --for=create"
    ))
    .await?;
    await_condition("the node port leads to the gateway", SOON, &mut answers).await?;

    change_the_block_of_voters(fleet, "-A").await?;
    restart_the_operators(host).await?;
    let period = Duration::from_secs(5);
    hold_condition("the gateway answers without a quorum", period, &mut answers).await?;
    change_the_block_of_voters(fleet, "-D").await?;

    // kube-proxy learns late that a local pod has replaced the gateway. Stopping it widens that gap.
    host.on_node(&["pkill", "-STOP", "-f", KUBE_PROXY]).await?;
    host.shell(&format!(
        "kubectl uncordon $(kubectl get nodes -o name)
        kubectl wait {slice} --for=delete --timeout=1m"
    ))
    .await?;
    hold_condition("the gateway answers late callers", period, answers).await?;
    host.on_node(&["pkill", "-CONT", "-f", KUBE_PROXY]).await?;
    let is_ready = "kubectl wait fwl counter -n shop --for=condition=Ready --timeout=1m";
    fleet.machine(HOME)?.shell(is_ready).await.map(drop)
}

/// Adds (`-A`) or deletes (`-D`) a rule in each machine by which no operator reaches a voter.
async fn change_the_block_of_voters(fleet: &RealFleet, action: &str) -> Result<()> {
    let rule = format!("iptables -t raw {action} PREROUTING -p tcp --dport 7443 -j DROP");
    for machine in &fleet.machines {
        machine.on_node(&["sh", "-c", &rule]).await?;
    }
    Ok(())
}

/// Ends when a new process is the active operator.
async fn restart_the_operators(host: &Machine) -> Result<()> {
    let since = host.shell("date --utc +%FT%TZ").await?;
    host.on_node(&["pkill", "-KILL", "-f", "hanse-operator ru[n]"])
        .await?;
    let is_active = format!(
        r#"for it in statefulset/hanse deployment/hanse-standby; do
            kubectl -n hanse-system logs $it --since-time={}; done | grep '"role":"Active"'"#,
        since.trim()
    );
    let acts = async || host.shell(&is_active).await;
    await_condition("a new operator is active", SOON, acts).await?;
    Ok(())
}

async fn a_pod_of_another_namespace_is_refused(fleet: &RealFleet) -> Result<()> {
    let host = fleet.machine("bergen")?;
    let run = format!("kubectl run stranger --image={POD_IMAGE} --port=8080 -- count");
    host.shell(&format!(
        "{run} && kubectl expose pod stranger && kubectl wait pod stranger --for=condition=Ready"
    ))
    .await?;
    let address = host
        .shell("kubectl get pod stranger -o jsonpath={.status.podIP}")
        .await?;
    host.shell(r#"kubectl patch service stranger -p '{"spec": {"type": "NodePort", "ports": [{"port": 8080, "nodePort": 30081}]}}'"#).await?;
    let url = format!("http://{}:30081/redis.amber--shop", host.address());
    let mut client = fleet.switch.client().await?;
    await_condition("the gateway refuses the stranger", SOON, async || {
        let answer = client.get(&url).await;
        assert!(answer.is_err(), "{answer:?}");
        let log = host
            .shell("kubectl logs -n hanse-system --selector hanse.dev/gateway")
            .await?;
        ensure!(log.contains(&format!("refused {address}, ")), "{log}");
        Ok(())
    })
    .await?;
    Ok(())
}

async fn a_single_of_another_workload_is_reached_wherever_it_runs(fleet: &RealFleet) -> Result<()> {
    let home = fleet.machine(HOME)?;
    let riga = fleet.machine("riga")?;
    riga.shell("kubectl -n amber--shop create service clusterip sessions --tcp=1234")
        .await?;
    let example = include_str!("../../../examples/gateway.yaml")
        .replace("docker.io/library/redis:7.4", REDIS_IMAGE);
    home.apply(
        example
            .split("\n---\n")
            .nth(1)
            .context("the example has no second object")?,
    )
    .await?;
    a_service_that_no_workload_made_is_left_alone(riga).await?;
    await_one_counter(fleet, &MEMBERS, "sessions").await?;
    let before = cluster_ips(fleet).await?;
    for member in ["riga", "bergen"] {
        let patch = json!({"spec": {"placement": {"require": {"matchLabels": {"hanse.dev/member": member}}}}});
        home.shell(&format!(
            "kubectl patch fwl sessions -n shop --type=merge -p '{patch}'"
        ))
        .await?;
        await_condition(format!("the Single runs in {member}"), SOON, async || {
            ensure!(host_of(fleet, &MEMBERS, "sessions").await? == member);
            Ok(())
        })
        .await?;
        await_one_counter(fleet, &MEMBERS, "sessions").await?;
    }
    assert_eq!(cluster_ips(fleet).await?, before);
    a_deleted_stand_in_returns_with_its_cluster_ip(home).await?;

    home.shell("kubectl delete fwl sessions -n shop").await?;
    await_condition("the stand-ins are gone", SOON, async || {
        let left = cluster_ips(fleet).await?.concat();
        ensure!(left.is_empty(), "{left}");
        Ok(())
    })
    .await?;
    Ok(())
}

/// The API server frees a cluster IP only after it has announced the deletion of the Service. A
/// finalizer widens that gap.
async fn a_deleted_stand_in_returns_with_its_cluster_ip(member: &Machine) -> Result<()> {
    let get = "kubectl get service sessions -n shop -o jsonpath={.spec.clusterIP}";
    let before = member.shell(get).await?;
    member
        .shell(&format!(
            r#"kubectl patch ipaddress {before} --type=merge -p '{{"metadata": {{"finalizers": ["example.com/slow"]}}}}' &&
            kubectl delete service sessions -n shop --wait=false &&
            kubectl patch ipaddress {before} --type=merge -p '{{"metadata": {{"finalizers": null}}}}'"#
        ))
        .await?;
    let after = await_condition("the stand-in is back", SOON, async || {
        member.shell(get).await
    })
    .await?;
    assert_eq!(after, before);
    Ok(())
}

async fn the_pods_of_a_stateful_set_are_reached_by_their_names(fleet: &RealFleet) -> Result<()> {
    let (home, mut client) = (fleet.machine(HOME)?, fleet.switch.client().await?);
    let grant = r#"kubectl patch hostingpolicy guests --type=json -p '[{"op": "add", "path": "/spec/grants/0/kinds/-", "value": {"group": "apps", "kind": "StatefulSet"}}]'"#;
    fleet.machine("riga")?.shell(grant).await?;
    for host in ["riga", HOME] {
        let workload = include_str!("shards.yaml").replace("riga", host);
        home.apply(&workload).await?;
        let wait = "kubectl wait pods -A -l app=shard --for=condition=Ready --timeout=1s";
        let runs = async || fleet.machine(host)?.shell(wait).await;
        await_condition(format!("the shards run in {host}"), SOON, runs).await?;
        for pod in ["shard-0.shards", "shard-1.shards"] {
            await_one_counter(fleet, &MEMBERS, pod).await?;
        }
        let before = count(&mut client, fleet.machine("bergen")?, "shard-0.shards").await?;
        for _ in 0..10 {
            count(&mut client, fleet.machine("bergen")?, "shard-1.shards").await?;
        }
        let after = count(&mut client, fleet.machine("bergen")?, "shard-0.shards").await?;
        assert_eq!(after, before + 1, "both names lead to one pod");
        count(&mut client, fleet.machine("bergen")?, "shards").await?;
    }

    home.shell("kubectl delete fwl shards -n shop").await?;
    let are_gone = async || {
        for machine in &fleet.machines {
            let list = "kubectl get services,endpointslices -A -o name";
            let left = machine.shell(list).await?;
            ensure!(!left.contains("shard"), "{left}");
        }
        Ok(())
    };
    Ok(await_condition("the proxies are gone", SOON, are_gone).await?)
}

async fn a_service_that_no_workload_made_is_left_alone(host: &Machine) -> Result<()> {
    let get_ports = "kubectl -n amber--shop get service sessions -o jsonpath={.spec.ports[*].port}";
    let routes =
        "kubectl -n hanse-system get configmap hanse-gateway.amber--shop -o yaml | grep sessions";
    await_condition("the gateway knows the Service", SOON, async || {
        host.shell(routes).await
    })
    .await?;
    let has_port = async |expected: &str| {
        let ports = host.shell(get_ports).await?;
        ensure!(ports == expected, "{ports}");
        Ok(())
    };
    hold_condition("it keeps its port", Duration::from_secs(2), async || {
        has_port("1234").await
    })
    .await?;
    host.shell("kubectl -n amber--shop delete service sessions")
        .await?;
    Ok(
        await_condition("a stand-in takes its place", SOON, async || {
            has_port("6379").await
        })
        .await?,
    )
}

async fn rotations_restarts_and_a_drain_fail_no_request(fleet: &RealFleet) -> Result<()> {
    let (mut client, mut requests) = (fleet.switch.client().await?, 0);
    let load = hold_condition(
        "every request is answered",
        Duration::from_hours(1),
        async || {
            for member in others(HOME) {
                count(&mut client, fleet.machine(member)?, "redis").await?;
                requests += 1;
            }
            Ok(())
        },
    );
    let changes = async {
        for member in [HOME, "bergen"] {
            fleet
                .machine(member)?
                .shell("kubectl hanse rotate-key")
                .await?;
        }
        let restart = "kubectl -n hanse-system rollout restart deployment/hanse-gateway
            kubectl -n hanse-system rollout status deployment/hanse-gateway
            until [ $(kubectl -n hanse-system get pods -l hanse.dev/gateway -o name | wc -l) = 1 ]; do sleep 1; done";
        futures::future::try_join_all(fleet.machines.iter().map(|it| it.shell(restart))).await?;
        fleet
            .machine(HOME)?
            .shell("kubectl hanse drain lubeck --wait && kubectl hanse uncordon lubeck")
            .await
    };
    tokio::select! {
        failed = load => failed?,
        changed = changes => drop(changed?),
    }
    eprintln!("key rotations, gateway restarts and a drain: {requests} requests, none failed");
    fleet
        .machine(HOME)?
        .shell("kubectl hanse rebalance counter -n shop")
        .await?;
    await_one_counter(fleet, &MEMBERS, "redis").await
}

async fn a_blocked_path_is_reported_and_a_missing_gateway_gathers(
    fleet: &RealFleet,
    members: &[&'static str],
) -> Result<()> {
    let server = host_of(fleet, members, "redis").await?;
    let caller = members
        .iter()
        .find(|it| **it != server)
        .context("no caller")?;
    let (server, caller) = (fleet.machine(server)?, fleet.machine(caller)?);
    server
        .on_node(&[
            "iptables",
            "-t",
            "raw",
            "-A",
            "PREROUTING",
            "-p",
            "tcp",
            "--dport",
            "7445",
            "-j",
            "DROP",
        ])
        .await?;
    let said = format!(
        "Service 'redis' is out of reach: the gateway of {} at {}:7445 cannot be called",
        server.name(),
        server.address()
    );
    await_condition("the status names the path", SOON, async || {
        let status = fleet
            .machine(HOME)?
            .shell("kubectl get fwl counter -n shop -o jsonpath={.status}")
            .await?;
        ensure!(status.contains(&said), "{status}");
        Ok(())
    })
    .await?;

    let chart = fleet.packages.chart();
    caller.shell(&format!("helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values --set gateway.enabled=false", chart.display())).await?;
    await_condition("the web tier is beside its Redis", SOON, async || {
        let left = caller.shell("kubectl get pods,services,endpointslices -A -l hanse.dev/workload -o name").await?;
        ensure!(left.is_empty(), "{left}");
        let pods = server.shell("kubectl get deployments -A --field-selector metadata.name=web -o jsonpath={..readyReplicas}").await?;
        ensure!(pods == "3", "{pods}");
        Ok(())
    })
    .await?;
    Ok(())
}

/// Waits until the web pods of `members` increment one counter in turn.
async fn await_one_counter(fleet: &RealFleet, members: &[&str], redis: &str) -> Result<()> {
    let mut client = fleet.switch.client().await?;
    await_condition(format!("{members:?} share '{redis}'"), SOON, async || {
        let mut counts = Vec::new();
        for member in members.iter().chain(members) {
            counts.push(count(&mut client, fleet.machine(member)?, redis).await?);
        }
        ensure!(counts.windows(2).all(|it| it[1] == it[0] + 1), "{counts:?}");
        Ok(())
    })
    .await?;
    Ok(())
}

async fn count(client: &mut HttpClient, machine: &Machine, redis: &str) -> Result<u64> {
    let page = client
        .get(&format!("http://{}:30080/{redis}", machine.address()))
        .await?;
    page.parse().with_context(|| page.clone())
}

/// The only member among `members` with a pod of `app`.
async fn host_of(fleet: &RealFleet, members: &[&'static str], app: &str) -> Result<&'static str> {
    Ok(
        await_condition(format!("one member runs '{app}'"), SOON, async || {
            let mut hosts = Vec::new();
            for member in members {
                let pods = fleet
                    .machine(member)?
                    .shell(&format!("kubectl get pods -A -l app={app} -o name"))
                    .await?;
                hosts.extend(pods.lines().map(|_| *member));
            }
            ensure!(hosts.len() == 1, "{hosts:?}");
            Ok(hosts[0])
        })
        .await?,
    )
}

/// The cluster IP of Service `sessions` in each member.
async fn cluster_ips(fleet: &RealFleet) -> Result<Vec<String>> {
    let get =
        "kubectl get services -A --field-selector metadata.name=sessions -o jsonpath={..clusterIP}";
    futures::future::try_join_all(fleet.machines.iter().map(|it| it.shell(get))).await
}
