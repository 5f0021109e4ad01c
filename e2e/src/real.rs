//! Clusters that run real pods: kubelet, kube-proxy, containerd and `CoreDNS`, each cluster on a
//! [`Machine`] of its own.
//!
//! ```text
//!  lubeck 192.0.2.11     bergen 192.0.2.12     riga 192.0.2.13      one network namespace each; the same pod range
//!        └─────────────────────┼─────────────────────┘
//!                     Switch 192.0.2.1                              a fourth namespace, with the clients; no uplink
//! ```
//!
//! The machines have the packaged image of the operator and [`POD_IMAGE`]. Nothing is installed in
//! their clusters. Every namespace ends with its process, so the host's network and mounts never
//! change.

mod client;
pub mod data;
pub mod https;
pub mod install;
mod machine;
mod namespace;
pub mod resolver;
mod switch;

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result};
use flate2::read::GzDecoder;
use futures::future::try_join_all;

pub use self::{client::HttpClient, machine::Machine, switch::Switch};
use self::{machine::Software, switch::Family};
use crate::{
    binaries::Binaries,
    condition::hold_condition,
    fleet::all_turns,
    lock::FileLock,
    package::{Archive, Image, Packages, add_libraries},
    testbed::Testbed,
    tool::missing_program,
    workspace::WorkDir,
};

/// The image with `e2e/testbed/pod`, for applications and for the sandboxes of pods.
pub const POD_IMAGE: &str = "registry.example/pod:1";

/// The repository of the packaged operator.
pub const OPERATOR_REPOSITORY: &str = "registry.example/hanse-operator";

/// Why this machine cannot run real pods; `None` if it can.
#[must_use]
pub fn obstacle() -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("real pods need root".to_owned());
    }
    let missing = missing_program(&[
        "containerd",
        "ctr",
        "runc",
        "ip",
        "iptables",
        "nsenter",
        "pkill",
        "/usr/lib/cni/ptp",
    ])?;
    Some(format!(
        "real pods need {missing}, which `.ci/run pods` installs"
    ))
}

/// Several machines on one switch. Their logs stay unless [`end`](Self::end) is called.
pub struct RealFleet {
    /// In the order of their names.
    pub machines: Vec<Machine>,
    /// The network between them.
    pub switch: Switch,
    /// The packages of this checkout.
    pub packages: Packages,
    work: WorkDir,
    _turns: Vec<FileLock>,
}

impl RealFleet {
    /// Packages this checkout and boots the machines. Waits until no other fleet runs: these need
    /// all of two cores.
    pub async fn start(name: &str, machine_names: &[&str]) -> Result<Self> {
        Self::start_with(name, machine_names, Family::Ipv4, &[]).await
    }

    /// The machines in `with_two_nodes` need IPv4.
    async fn start_with(
        name: &str,
        machine_names: &[&str],
        family: Family,
        with_two_nodes: &[&str],
    ) -> Result<Self> {
        let testbed = Testbed::ready().await?;
        let node_programs = Testbed::node_programs().await?;
        let binaries = Binaries::ready().await?;
        let turns = all_turns().await?;
        let mut work = WorkDir::create(name)?;
        work.keep();
        eprintln!("the logs of {name} are in {}", work.path().display());

        let packages = Packages {
            directory: work.path().join("target/packages"),
            repository: OPERATOR_REPOSITORY.to_owned(),
        };
        packages.write(&binaries).await?;
        write_pod_image(&node_programs, &packages.directory)?;
        let tools = work.path().join("bin");
        tar::Archive::new(GzDecoder::new(fs::File::open(packages.plugin())?)).unpack(&tools)?;
        std::os::unix::fs::symlink(testbed.kubectl(), tools.join("kubectl"))?;

        let switch = Switch::start(&testbed, work.path(), family).await?;
        let software = Software {
            testbed,
            node_programs,
            tools,
            images: packages.directory.clone(),
            family,
        };
        let mut machines = Vec::new();
        for (number, machine) in (11..).zip(machine_names) {
            machines.push(Machine::create(
                machine,
                number,
                with_two_nodes.contains(machine),
                work.path(),
                software.clone(),
            )?);
        }
        try_join_all(machines.iter_mut().map(async |machine| {
            machine.power_on(&switch).await?;
            machine.prepare().await
        }))
        .await?;
        Ok(Self {
            machines,
            switch,
            packages,
            work,
            _turns: turns,
        })
    }

    /// The machine of this name.
    pub fn machine(&self, name: &str) -> Result<&Machine> {
        Ok(&self.machines[self.position(name)?])
    }

    /// Cuts the power of a machine. No peer is told: its connections just go silent.
    pub async fn power_off(&mut self, name: &str) -> Result<()> {
        let position = self.position(name)?;
        self.machines[position].power_off(&self.switch).await
    }

    /// Boots a machine again with its disk.
    pub async fn power_on(&mut self, name: &str) -> Result<()> {
        let position = self.position(name)?;
        self.machines[position].power_on(&self.switch).await
    }

    /// Gives each machine an image of a program of this host, with its shared libraries.
    pub async fn import_program(&self, image: &str, program: &str) -> Result<()> {
        self.import_programs(image, &[program]).await
    }

    /// The same with several programs, of which the first is the entrypoint.
    async fn import_programs(&self, image: &str, programs: &[&str]) -> Result<()> {
        let mut files = Archive::default();
        for program in programs {
            files.add_program(program, fs::read(program)?);
            add_libraries(&mut files, Path::new(program)).await?;
        }
        let image = Image {
            name: image,
            entrypoint: programs.first().context("an image needs a program")?,
            command: "--help",
            environment: &[],
            files,
        };
        let archive = self.work.path().join("program.tar");
        image.write(&archive)?;
        for machine in &self.machines {
            machine.import_image(&archive).await?;
        }
        Ok(())
    }

    /// Requests a page from `port` of each machine in turn until `work` ends, and fails with the
    /// first failed request. Returns the number of requests.
    pub async fn under_load(
        &self,
        port: u16,
        work: impl Future<Output = Result<()>>,
    ) -> Result<u64> {
        let mut client = self.switch.client().await?;
        let mut requests = 0;
        let load = hold_condition(
            "every request is answered",
            Duration::from_hours(1),
            async || {
                for machine in &self.machines {
                    client
                        .get(&format!("http://{}/", machine.socket(port)))
                        .await?;
                    requests += 1;
                }
                Ok(())
            },
        );
        tokio::select! {
            failed = load => failed?,
            ended = work => ended?,
        }
        Ok(requests)
    }

    /// Ends all machines and deletes their files. A test that gets here has succeeded.
    pub async fn end(mut self) -> Result<()> {
        for machine in &mut self.machines {
            machine.power_off(&self.switch).await?;
        }
        Ok(fs::remove_dir_all(self.work.path())?)
    }

    fn position(&self, name: &str) -> Result<usize> {
        self.machines
            .iter()
            .position(|machine| machine.name() == name)
            .with_context(|| format!("no machine is called {name}"))
    }
}

fn write_pod_image(node_programs: &Path, directory: &Path) -> Result<()> {
    let mut files = Archive::default();
    files.add_program("/pod", fs::read(node_programs.join("pod"))?);
    let image = Image {
        name: POD_IMAGE,
        entrypoint: "/pod",
        command: "pause",
        environment: &[],
        files,
    };
    image.write(&directory.join("pod.tar"))
}
