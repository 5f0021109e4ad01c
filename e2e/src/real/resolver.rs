//! Other DNS software: unbound as the resolver and as the parent zone on the switch, and `CoreDNS`
//! to compare with.

use std::{fs, path::Path, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use tokio::{
    io::AsyncReadExt as _,
    process::{Child, Command},
};

use super::RealFleet;
use crate::{
    condition::{SOON, await_condition},
    dns::NameServer,
    port::free_ports,
    process::Process,
    testbed::Testbed,
};

/// The address of the resolver.
pub const RESOLVER: &str = "192.0.2.1";

const PARENT: &str = "192.0.2.2";

/// The start of the zone file of `example.com`.
const APEX: &str = "$TTL 300\nexample.com. SOA ns.example.com. hostmaster.example.com. 1 7200 1800 1209600 1\nexample.com. NS ns.example.com.\n";

impl RealFleet {
    /// Gives each name server an address and delegates the zone to all of them. Returns the parent
    /// zone and the resolver once `kubectl hanse check` passes. Both end when they are dropped.
    pub async fn delegate_zone(&self) -> Result<[Process; 2]> {
        let servers = self.start_resolver(&delegation(self).await?).await?;
        let check = format!("kubectl hanse check --resolver {RESOLVER}");
        for machine in &self.machines {
            await_condition("the delegation is verified", SOON, async || {
                machine.shell(&check).await
            })
            .await?;
        }
        Ok(servers)
    }

    /// Starts a server of `example.com` with `records`, and a resolver with default caching. Both
    /// end when they are dropped.
    async fn start_resolver(&self, records: &str) -> Result<[Process; 2]> {
        self.switch.ip("link set lo up").await?;
        self.switch
            .ip(&format!("address replace {PARENT}/24 dev switch"))
            .await?;
        let zone = self.work.path().join("example.com.zone");
        fs::write(
            &zone,
            format!("{APEX}ns.example.com. A {PARENT}\n{records}\n"),
        )?;
        let parent = format!(
            "auth-zone:\n name: example.com\n zonefile: \"{}\"\n",
            zone.display()
        );
        let resolver = format!("stub-zone:\n name: example.com\n stub-addr: {PARENT}\n");
        Ok([
            self.unbound(PARENT, &parent).await?,
            self.unbound(RESOLVER, &resolver).await?,
        ])
    }

    async fn unbound(&self, address: &str, zone: &str) -> Result<Process> {
        let file = self.work.path().join(format!("unbound-{address}.conf"));
        let plain = " username: \"\"\n chroot: \"\"\n pidfile: \"\"\n use-syslog: no\n do-ip6: no\n module-config: iterator\n";
        fs::write(
            &file,
            format!(
                "server:\n interface: {address}\n access-control: 192.0.2.0/24 allow\n{plain}{zone}"
            ),
        )?;
        let mut command = self.switch.namespace.command("unbound");
        command.arg("-dc").arg(&file);
        Ok(Process::spawn(
            "unbound",
            command,
            &file.with_extension("log"),
            Testbed::ready().await?.reaper(),
        )?)
    }

    /// Starts `pod load` on the switch, and waits until it has resolved `host`. It ends when its
    /// standard input is closed.
    pub async fn start_load(&self, host: &str) -> Result<Child> {
        self.start_load_at(host, "5ms").await
    }

    /// The same with one request in each `interval`, such as `50ms`.
    pub(crate) async fn start_load_at(&self, host: &str, interval: &str) -> Result<Child> {
        let mut command = self
            .switch
            .namespace
            .command(Testbed::node_programs().await?.join("pod"));
        command
            .args(["load", RESOLVER, host, interval])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        let mut load = command.spawn()?;
        let output = load.stdout.as_mut().context("no pipe from the client")?;
        output
            .read_u8()
            .await
            .context("the client could not resolve the name")?;
        Ok(load)
    }
}

/// The records that `kubectl hanse check` asks for.
async fn delegation(fleet: &RealFleet) -> Result<String> {
    let mut records = Vec::new();
    for machine in &fleet.machines {
        machine
            .assign_load_balancer("hanse-system", "hanse-dns")
            .await?;
        let printed = async || {
            let said = machine
                .shell(&format!(
                    "! kubectl hanse check --resolver {RESOLVER} -o json"
                ))
                .await?;
            let quoted: Vec<_> = said
                .split('`')
                .skip(1)
                .step_by(2)
                .filter(|quote| quote.contains("hanse-ns"))
                .collect();
            ensure!(quoted.len() == 2, "{said}");
            Ok(quoted.join("\n"))
        };
        records.push(await_condition("the check prints the delegation", SOON, printed).await?);
    }
    Ok(records.join("\n"))
}

/// Starts Knot on loopback, with one thread for UDP and `records` in a static zone `example.com`.
pub async fn start_knot(directory: &Path, records: &str) -> Result<(Process, NameServer)> {
    let [port] = free_ports().await?;
    let place = directory.display();
    fs::write(directory.join("zone"), format!("{APEX}{records}\n"))?;
    let settings = format!(
        "server:\n  listen: 127.0.0.1@{port}\n  rundir: {place}\n  udp-workers: 1\n  tcp-workers: 1\n\
         database:\n  storage: {place}\nzone:\n  - domain: example.com\n    file: {place}/zone\n"
    );
    fs::write(directory.join("knot.conf"), settings)?;
    let mut command = Command::new("knotd");
    command.arg("--config").arg(directory.join("knot.conf"));
    let (log, testbed) = (directory.join("knot.log"), Testbed::ready().await?);
    let process = Process::spawn("Knot", command, &log, testbed.reaper())?;
    Ok((process, NameServer(([127, 0, 0, 1], port).into())))
}

/// Starts `CoreDNS` on loopback, with one thread and `records` in a static zone `example.com`.
pub async fn start_coredns(directory: &Path, records: &str) -> Result<(Process, NameServer)> {
    let [port] = free_ports().await?;
    fs::write(directory.join("zone"), format!("{APEX}{records}\n"))?;
    fs::write(
        directory.join("Corefile"),
        format!("example.com:{port} {{\n bind 127.0.0.1\n file zone\n}}\n"),
    )?;
    let mut command = Command::new(Testbed::node_programs().await?.join("node"));
    command
        .arg("coredns")
        .current_dir(directory)
        .env("GOMAXPROCS", "1");
    let process = Process::spawn(
        "CoreDNS",
        command,
        &directory.join("coredns.log"),
        Testbed::ready().await?.reaper(),
    )?;
    Ok((process, NameServer(([127, 0, 0, 1], port).into())))
}
