//! The application of `examples/shop`, set up by the commands of its README, through a drain and a
//! power loss.
//!
//! The clients are outside all clusters. They ask a resolver for the host name, and write through
//! the web tier.

use std::{fs, path::PathBuf};

use anyhow::{Result, ensure};
use tokio::process::Command;

use super::{
    BLOG, Clients, Drill, FILES, HOME, ORDERS, Outcomes, PASSWORD_FILE, Store, namespace_in, setup,
    writes::Writes,
};
use crate::{
    condition::{SOON, await_condition},
    process::Process,
    real::{POD_IMAGE, RealFleet, install, resolver::RESOLVER},
    testbed::Testbed,
    tool::output_of,
    workspace,
};

const README: &str = include_str!("../../../../examples/shop/README.md");

pub(super) const HOST_NAME: &str = "shop.apps.example.com";

/// The name with which the ids of the clients' writes begin.
pub(super) const CUSTOMER: &str = "customer";

const STORES: [Store; 2] = [FILES, ORDERS];

/// Installs the shop, and waits until it serves. The parent zone and the resolver end when they are
/// dropped.
pub(super) async fn open(name: &str) -> Result<(Drill, [Process; 2])> {
    open_with(name, str::to_owned).await
}

/// The same after `edit` has changed the files of the example.
pub(super) async fn open_with(
    name: &str,
    edit: fn(&str) -> String,
) -> Result<(Drill, [Process; 2])> {
    let fleet = Box::pin(setup::boot(name, &STORES)).await?;
    copy_example(&fleet, edit)?;
    let resolver = Box::pin(install_example(&fleet)).await?;
    let drill = Drill::new(fleet, &STORES, Clients::Outside);
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    await_storefront(&drill.fleet).await?;
    Ok((drill, resolver))
}

/// Runs both events.
pub async fn run() -> Result<Outcomes> {
    let (mut drill, _resolver) = Box::pin(open("shop")).await?;
    await_guest_log(&drill.fleet).await?;
    let clients = start_clients(&drill.fleet).await?;
    drill.await_clients(&[CUSTOMER]).await?;

    drill.drain(&[CUSTOMER]).await?;

    drill.fleet.power_off("bergen").await?;
    drill.await_failover("riga").await?;
    drill
        .judge("power_loss", &[CUSTOMER], Some("bergen"))
        .await?;

    drop(clients);
    let log = fs::read_to_string(client_log(&drill.fleet, ORDERS))?;
    let refused = log.lines().find(|line| line.contains("read-only"));
    ensure!(
        refused.is_none(),
        "a pool has reached a replica: {refused:?}"
    );
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

/// Puts the example into the working directory of the machines, with the images that they have.
fn copy_example(fleet: &RealFleet, edit: fn(&str) -> String) -> Result<()> {
    let original = workspace::root().join("examples/shop");
    let copy = fleet.work.path().join("examples/shop");
    fs::create_dir_all(&copy)?;
    for file in ["values.yaml", "workloads.yaml"] {
        let text = fs::read_to_string(original.join(file))?
            .replace("registry.example/shop:1", POD_IMAGE)
            .replace("ghcr.io/cloudnative-pg/", "registry.example/");
        fs::write(copy.join(file), edit(&text))?;
    }
    Ok(())
}

/// Returns the parent zone and the resolver, which end when they are dropped.
async fn install_example(fleet: &RealFleet) -> Result<[Process; 2]> {
    // A cluster of one node gains nothing from a second gateway pod.
    let flags = "--values examples/shop/values.yaml --set gateway.replicas=1";
    install::federate(fleet, flags).await?;
    for machine in &fleet.machines {
        machine
            .assign_load_balancer("hanse-system", "hanse-gateway")
            .await?;
    }
    let resolver = fleet.delegate_zone().await?;
    install::await_gateways(fleet, &format!("--resolver {RESOLVER}")).await?;
    setup::await_database_operators(fleet).await?;
    let apply = install::block(README, "workloads.yaml")?;
    fleet.machine(HOME)?.shell(apply).await?;
    Ok(resolver)
}

/// Waits until each member has a ready web pod, and the host name has the addresses of all three.
async fn await_storefront(fleet: &RealFleet) -> Result<()> {
    let home = fleet.machine(HOME)?;
    // The planner may have placed the replicas before each member had the key of the login.
    home.shell("kubectl hanse rebalance storefront -n shop")
        .await?;
    let get = "kubectl get fwl storefront -n shop -o jsonpath='{.status.placements[*].ready} {.status.traffic[0].addresses[2]}'";
    await_condition("all members serve the storefront", SOON, async || {
        for machine in &fleet.machines {
            machine
                .assign_load_balancer(namespace_in(machine), "storefront")
                .await?;
        }
        let status = home.shell(get).await?;
        ensure!(status.starts_with("1 1 1 192."), "{status}");
        Ok(())
    })
    .await?;
    Ok(())
}

/// Does the job of the clouds' controllers for each Service of type `LoadBalancer` of the shop in
/// these members.
pub(super) async fn assign_load_balancers(fleet: &RealFleet, members: &[&str]) {
    let pending = r#"-o jsonpath='{range .items[?(@.spec.type=="LoadBalancer")]}{.metadata.name}{.status.loadBalancer.ingress[0].ip} {end}'"#;
    for machine in fleet
        .machines
        .iter()
        .filter(|machine| members.contains(&machine.name()))
    {
        let namespace = namespace_in(machine);
        let listed = machine
            .shell(&format!("kubectl -n {namespace} get services {pending}"))
            .await;
        // A name with a dot ends in its address.
        for service in listed
            .unwrap_or_default()
            .split_whitespace()
            .filter(|name| !name.contains('.'))
        {
            _ = machine.assign_load_balancer(namespace, service).await;
        }
    }
}

async fn await_guest_log(fleet: &RealFleet) -> Result<()> {
    let home = fleet.machine(HOME)?;
    let read = "kubectl hanse logs storefront -n shop --member riga --tail 1";
    await_condition("the owner reads a log in riga", SOON, async || {
        let log = home.shell(read).await?;
        ensure!(
            log.starts_with("[riga/storefront-") && log.contains("the shop is open"),
            "{log}"
        );
        Ok(())
    })
    .await?;
    Ok(())
}

/// Starts one client for each store. The clients end when they are dropped.
pub(super) async fn start_clients(fleet: &RealFleet) -> Result<Vec<Process>> {
    let mut clients = Vec::new();
    for store in STORES {
        clients.push(start_client(fleet, store).await?);
    }
    Ok(clients)
}

pub(super) async fn start_client(fleet: &RealFleet, store: Store) -> Result<Process> {
    start_client_every(fleet, store, "").await
}

/// The same with this time between two writes, such as `200ms`; empty for the client's default.
pub(super) async fn start_client_every(
    fleet: &RealFleet,
    store: Store,
    pause: &str,
) -> Result<Process> {
    start_client_with(fleet, store, &[("WRITE_EVERY", pause)]).await
}

/// The same with these environment variables.
pub(super) async fn start_client_with(
    fleet: &RealFleet,
    store: Store,
    variables: &[(&str, &str)],
) -> Result<Process> {
    let (mut command, testbed) = (
        client(fleet, "write", store).await?,
        Testbed::ready().await?,
    );
    command.envs(variables.iter().copied());
    Ok(Process::spawn(
        "the client",
        command,
        &client_log(fleet, store),
        testbed.reaper(),
    )?)
}

pub(super) fn read_log(fleet: &RealFleet, writes: &mut Writes) -> Result<()> {
    writes.read_log(&client_log(fleet, writes.store))
}

/// The ids in `store`, as the web tier lists them.
pub(super) async fn list(fleet: &RealFleet, store: Store) -> Result<String> {
    let mut command = client(fleet, "list", store).await?;
    output_of("pod list", &mut command, "").await
}

async fn client(fleet: &RealFleet, job: &str, store: Store) -> Result<Command> {
    let program = Testbed::node_programs().await?.join("pod");
    let url = if STORES.iter().any(|of_shop| of_shop.name == store.name) {
        format!("http://{HOST_NAME}/{}/", store.name)
    } else {
        let port = store.address.rsplit(':').next().unwrap_or_default();
        format!("http://{}.apps.example.com:{port}/", store.name).replace(":80/", "/")
    };
    let mut command = fleet.switch.namespace.command(program);
    let mut kind = "shop";
    if store.name == BLOG.name {
        kind = BLOG.kind;
        command.env(
            "WORDPRESS_PASSWORD",
            fs::read_to_string(fleet.work.path().join(PASSWORD_FILE))?,
        );
    }
    command
        .args([job, kind, &url, RESOLVER])
        .env("HOSTNAME", CUSTOMER);
    Ok(command)
}

pub(super) fn client_log(fleet: &RealFleet, store: Store) -> PathBuf {
    fleet.work.path().join(format!("client-{}.log", store.name))
}
