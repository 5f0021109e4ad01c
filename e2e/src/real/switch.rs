//! The network between machines: a bridge in a namespace without an uplink.

use std::{fs, net::IpAddr, path::Path, time::Duration};

use anyhow::Result;
use tokio::process::Command;

use super::{client::HttpClient, namespace::NetworkNamespace};
use crate::{
    condition::{SOON, await_condition},
    process::Process,
    testbed::Testbed,
    tool::output_of,
};

/// The only IP family of the switch, the machines, their pods and their Services.
#[derive(Clone, Copy)]
pub(super) enum Family {
    Ipv4,
    Ipv6,
}

impl Family {
    /// The address at a port, in a range that is reserved for documentation. The switch itself is
    /// port 1.
    pub(super) fn address(self, port: u8) -> IpAddr {
        match self {
            Self::Ipv4 => [192, 0, 2, port].into(),
            Self::Ipv6 => [0x2001, 0xdb8, 0, 0, 0, 0, 0, u16::from(port)].into(),
        }
    }

    /// The address of the Service `kubernetes`, in the range of `boot.sh`.
    pub(super) fn api_service(self) -> IpAddr {
        match self {
            Self::Ipv4 => [10, 96, 0, 1].into(),
            Self::Ipv6 => [0xfd00, 0x96, 0, 0, 0, 0, 0, 1].into(),
        }
    }
}

/// The bridge.
pub struct Switch {
    pub(super) namespace: NetworkNamespace,
}

impl Switch {
    pub(super) async fn start(testbed: &Testbed, directory: &Path, family: Family) -> Result<Self> {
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
        let prefix = match family {
            Family::Ipv4 => "24",
            Family::Ipv6 => "64 nodad",
        };
        switch
            .ip(&format!(
                "address add {}/{prefix} dev switch",
                family.address(1)
            ))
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

    /// Gives a namespace its `eth0`. The MAC address is the same after each boot, so no neighbour
    /// waits for its ARP cache.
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

    /// Delays each packet to and from `port` until the processes are dropped. `wirefilter` does
    /// that in user space, because not every kernel has netem.
    pub(super) async fn delay(
        &self,
        port: u8,
        one_way: Duration,
        directory: &Path,
    ) -> Result<[Process; 2]> {
        for arguments in [
            "tuntap add near mode tap",
            "tuntap add far mode tap",
            "link add delayed up type bridge",
            "link set near master delayed up",
            "link set far master switch up",
        ] {
            self.ip(arguments).await?;
        }
        let testbed = Testbed::ready().await?;
        let spawn = |script: String| {
            let mut command = self.namespace.command("bash");
            command.args(["-c", &script]).current_dir(directory);
            Process::spawn(
                "the delay",
                command,
                &directory.join("delay.log"),
                testbed.reaper(),
            )
        };
        // Both programs end at the end of their input, and a FIFO that is open for writing too has
        // no end.
        let hub = spawn(
            "mkfifo input; exec vde_switch --hub --tap near --sock $PWD/hub <>input".to_owned(),
        )?;
        await_condition("the hub listens", SOON, async || {
            Ok(fs::metadata(directory.join("hub/ctl"))?)
        })
        .await?;
        let filter = spawn(format!(
            "exec wirefilter -v $PWD/hub:tap://far -d {} <>input",
            one_way.as_millis()
        ))?;
        self.ip(&format!("link set port{port} master delayed"))
            .await?;
        Ok([hub, filter])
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
