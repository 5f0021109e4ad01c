//! The network between machines: a bridge in a namespace without an uplink.

use std::{net::Ipv4Addr, path::Path};

use anyhow::Result;
use tokio::process::Command;

use super::{client::HttpClient, namespace::NetworkNamespace};
use crate::{testbed::Testbed, tool::output_of};

/// The address at a port, in a range that is reserved for documentation. The switch itself is port 1.
pub(super) fn address(port: u8) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, port)
}

/// The bridge.
pub struct Switch {
    pub(super) namespace: NetworkNamespace,
}

impl Switch {
    pub(super) async fn start(testbed: &Testbed, directory: &Path) -> Result<Self> {
        let mut command = Command::new("unshare");
        command.args(["--net", "sleep", "infinity"]);
        let namespace = NetworkNamespace::start(
            "the switch",
            command,
            &directory.join("switch.log"),
            testbed,
        )
        .await?;
        let switch = Self { namespace };
        switch
            .ip("link add switch address 02:00:00:00:00:01 up type bridge")
            .await?;
        switch
            .ip(&format!("address add {}/24 dev switch", address(1)))
            .await?;
        Ok(switch)
    }

    /// A client outside all clusters.
    pub async fn client(&self) -> Result<HttpClient> {
        HttpClient::start(
            self.namespace
                .command(Testbed::node_programs().await?.join("pod")),
        )
    }

    /// Gives a namespace its `eth0`. The MAC address is the same after each boot, so no neighbour waits for its ARP cache.
    pub(super) async fn plug(&self, port: u8, machine: &NetworkNamespace) -> Result<()> {
        let process = machine.process.id();
        self.ip(&format!("link add port{port} type veth peer name eth0 address 02:00:00:00:00:{port:02x} netns {process}")).await?;
        self.set_connected(port, true).await
    }

    pub(super) async fn unplug(&self, port: u8) -> Result<()> {
        self.ip(&format!("link delete port{port}")).await
    }

    pub(super) async fn set_connected(&self, port: u8, is_connected: bool) -> Result<()> {
        let master = if is_connected {
            "master switch"
        } else {
            "nomaster"
        };
        self.ip(&format!("link set port{port} {master} up")).await
    }

    pub(super) async fn ip(&self, arguments: &str) -> Result<()> {
        let mut command = self.namespace.command("ip");
        output_of(
            &format!("ip {arguments}"),
            command.args(arguments.split(' ')),
            "",
        )
        .await
        .map(drop)
    }
}
