//! A client that verifies certificates calls a host name through a power loss. Pebble is the
//! authority, lego takes the place of cert-manager, and `openssl s_server` that of an ingress
//! controller.

use std::{
    fs,
    io::{self, Write as _},
    os::unix::fs::PermissionsExt as _,
    time::{Duration, Instant},
};

use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};

use super::{Machine, RealFleet, install, obstacle, resolver::RESOLVER};
use crate::{
    condition::{SOON, await_condition, hold_condition},
    process::Process,
    testbed::Testbed,
    tool::output_of,
    yaml,
};

/// Debian's lego has no solver for acme-dns, so it runs this script, which makes the request of
/// cert-manager's solver.
pub const SOLVER: &str = r#"#!/bin/sh
[ "$1" = present ] || exit 0
exec curl --silent --show-error --fail --noproxy '*' "$OPERATOR/acme-dns/update" --header "X-Api-User: $USERNAME" --header "X-Api-Key: $PASSWORD" \
    --data "{\"subdomain\": \"$SUBDOMAIN\", \"txt\": \"$3\"}" 2>&1
"#;

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];
const NAME: &str = "portal.apps.example.com";
const PASSWORD: &str = "0123456789abcdef";
const SERVER_IMAGE: &str = "registry.example/openssl:1";
const VALUES: &str = "--set 'dns.zones={apps.example.com}'";

/// Runs the story. The home is the member that loses power.
pub async fn run() -> Result<()> {
    if let Some(obstacle) = obstacle() {
        bail!("not run: {obstacle}");
    }
    let mut fleet = RealFleet::start("https", &MEMBERS).await?;
    fleet
        .import_program(SERVER_IMAGE, "/usr/bin/openssl")
        .await?;
    install::in_each_cluster(&fleet, ["amber"; 3], VALUES).await?;
    install::await_three_voters(&fleet).await?;
    let _resolver = fleet.delegate_zone().await?;
    let _authority = start_pebble(&fleet).await?;
    apply_the_example(&fleet).await?;
    for machine in &fleet.machines {
        order_certificate(machine).await?;
    }
    for machine in &fleet.machines {
        await_condition(
            format!("the client reaches {}", machine.name()),
            SOON,
            async || {
                ensure!(
                    call(&fleet).await? == machine.address().to_string(),
                    "it reached another host"
                );
                Ok(())
            },
        )
        .await?;
    }

    let lost = fleet.machine(MEMBERS[0])?.address().to_string();
    fleet.power_off(MEMBERS[0]).await?;
    let since = Instant::now();
    await_condition("the resolver forgets the lost host", SOON, async || {
        let addresses = on_switch(&fleet, &format!("dig +short @{RESOLVER} {NAME}")).await?;
        ensure!(
            addresses.lines().count() == 2 && !addresses.contains(&lost),
            "{addresses}"
        );
        Ok(())
    })
    .await?;
    writeln!(
        io::stderr(),
        "the lost host left the answers after {:.1?}",
        since.elapsed()
    )?;
    let is_served = async || call(&fleet).await.map(drop);
    hold_condition("each request passes", Duration::from_secs(15), is_served).await?;
    fleet.end().await
}

async fn on_switch(fleet: &RealFleet, script: &str) -> Result<String> {
    let mut command = fleet.switch.namespace.command("bash");
    command
        .args(["-euo", "pipefail", "-c", script])
        .current_dir(fleet.work.path());
    output_of(script, &mut command, "").await
}

/// One request that trusts only Pebble's root, to any address of the name. Returns that address.
async fn call(fleet: &RealFleet) -> Result<String> {
    let script = format!(
        "address=$(dig +short @{RESOLVER} {NAME} | shuf -n 1)
        curl -sSf --noproxy '*' --max-time 5 --cacert root.crt --resolve {NAME}:443:$address -o /dev/null -w '%{{remote_ip}}' https://{NAME}/"
    );
    on_switch(fleet, &script).await
}

/// Starts Pebble on the switch, and saves its root certificate as `root.crt`.
async fn start_pebble(fleet: &RealFleet) -> Result<Process> {
    let directory = fleet.work.path();
    let listener = rcgen::generate_simple_self_signed([RESOLVER.to_owned()])?;
    let settings = json!({"pebble": {
        "listenAddress": format!("{RESOLVER}:14000"), "managementListenAddress": format!("{RESOLVER}:15000"),
        "certificate": "pebble.crt", "privateKey": "pebble.key",
    }});
    fs::write(directory.join("pebble.crt"), listener.cert.pem())?;
    fs::write(
        directory.join("pebble.key"),
        listener.signing_key.serialize_pem(),
    )?;
    fs::write(directory.join("pebble.json"), settings.to_string())?;
    fs::write(directory.join("solver"), SOLVER)?;
    fs::set_permissions(directory.join("solver"), fs::Permissions::from_mode(0o755))?;
    let mut command = fleet.switch.namespace.command("pebble");
    command
        .args(["-config=pebble.json", &format!("-dnsserver={RESOLVER}:53")])
        .env("PEBBLE_VA_NOSLEEP", "1")
        .current_dir(directory);
    let reaper = Testbed::ready().await?;
    let pebble = Process::spawn(
        "Pebble",
        command,
        &directory.join("pebble.log"),
        reaper.reaper(),
    )?;
    let save = format!("curl -sSfk --noproxy '*' -o root.crt https://{RESOLVER}:15000/roots/0");
    await_condition("Pebble has a root", SOON, async || {
        on_switch(fleet, &save).await
    })
    .await?;
    Ok(pebble)
}

/// Applies `examples/https.yaml` with a pod that serves TLS itself, behind a load balancer.
async fn apply_the_example(fleet: &RealFleet) -> Result<()> {
    for machine in &fleet.machines {
        for kind in ["Issuer", "Certificate"] {
            machine
                .apply(&yaml::foreign_definition("cert-manager.io", kind))
                .await?;
        }
    }
    let example = include_str!("../../../examples/https.yaml");
    let mut workload: Value =
        serde_yaml::from_str(example.rsplit("---\n").next().unwrap_or_default())?;
    let spec = &mut workload["spec"];
    spec["traffic"][0]["to"]["kind"] = json!("Service");
    let [issuer, certificate, mut service, mut deployment] =
        [0, 1, 3, 4].map(|index| spec["manifests"][index].take());
    service["spec"]["type"] = json!("LoadBalancer");
    service["spec"]["ports"][0]["port"] = json!(443);
    let pod = &mut deployment["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": "tls", "secret": {"secretName": "portal-tls"}}]);
    pod["containers"] = json!([{
        "name": "web", "image": SERVER_IMAGE, "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
        "args": ["s_server", "-accept=8080", "-www", "-cert=/tls/tls.crt", "-cert_chain=/tls/tls.crt", "-key=/tls/tls.key"],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
    }]);
    spec["manifests"] = json!([issuer, certificate, service, deployment]);

    let accounts =
        json!({NAME: {"username": "amber/shop/portal", "password": PASSWORD, "subdomain": NAME}});
    let home = fleet.machine(MEMBERS[0])?;
    home.shell(&format!(
        "kubectl create namespace shop
        kubectl -n shop create secret generic portal-acme --from-literal=acmedns.json='{accounts}'
        kubectl -n shop label secret portal-acme hanse.dev/shareable=true"
    ))
    .await?;
    home.apply(&workload.to_string()).await
}

/// Does the jobs of the cloud's controller and of cert-manager in one host.
async fn order_certificate(machine: &Machine) -> Result<()> {
    let member = machine.name();
    let assign = async || machine.assign_load_balancer("shop", "portal").await;
    await_condition(format!("{member} has the Service"), SOON, assign).await?;
    let order = format!(
        "export OPERATOR=http://$(kubectl -n hanse-system get pod hanse-0 -o jsonpath={{.status.podIP}}):7444
        export USERNAME=amber/shop/portal PASSWORD={PASSWORD} SUBDOMAIN={NAME} NO_PROXY='*'
        export EXEC_PATH=./solver EXEC_SEQUENCE_INTERVAL=1 LEGO_CA_CERTIFICATES=pebble.crt
        lego --server=https://{RESOLVER}:14000/dir --dns.resolvers={RESOLVER}:53 --path={member}/acme --domains={NAME} \
            --accept-tos --email=ops@example.com --dns=exec --dns.disable-cp run"
    );
    await_condition(format!("{member} gets a certificate"), SOON, async || {
        machine.shell(&order).await
    })
    .await?;
    let files = format!("{member}/acme/certificates/{NAME}");
    let ready = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    let store = format!(
        "kubectl -n shop create secret tls portal-tls --cert={files}.crt --key={files}.key
        kubectl -n shop patch issuer/portal certificate/portal --subresource=status --type=merge -p '{ready}'"
    );
    machine.shell(&store).await.map(drop)
}
