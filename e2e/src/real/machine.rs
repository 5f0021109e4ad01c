//! One machine with a cluster of one or two real nodes. `e2e/testbed/node/boot.sh` is its PID 1.

use std::{
    env, fs, io,
    net::{IpAddr, SocketAddr},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use serde_json::json;
use tokio::process::Command;

use super::{
    POD_IMAGE,
    namespace::NetworkNamespace,
    switch::{Family, Switch},
};
use crate::{
    cluster::write_kubeconfig,
    condition::{SOON, await_condition},
    pki::Pki,
    process::Process,
    testbed::{FEWER_COLLECTIONS, Testbed},
    tool::output_of,
    workspace,
};

const API_PORT: u16 = 6443;

/// The CSI driver in `e2e/testbed/node/disks.go`.
const DISKS: &str = "disks.hanse.dev";

/// The programs, the images and the IP family that all machines share.
#[derive(Clone)]
pub(super) struct Software {
    pub(super) testbed: Testbed,
    pub(super) node_programs: PathBuf,
    /// A directory with kubectl and the plugin.
    pub(super) tools: PathBuf,
    /// A directory of OCI archives.
    pub(super) images: PathBuf,
    pub(super) family: Family,
}

/// A machine. It loses power when this is dropped.
pub struct Machine {
    name: String,
    port: u8,
    /// With a second node, its volumes are disks that only one node can use at a time.
    has_two_nodes: bool,
    directory: PathBuf,
    software: Software,
    running: Option<NetworkNamespace>,
}

impl Machine {
    pub(super) fn create(
        name: &str,
        port: u8,
        has_two_nodes: bool,
        parent: &Path,
        software: Software,
    ) -> Result<Self> {
        let directory = parent.join(name);
        let pki = Pki::create(
            &directory.join("pki"),
            &[software.family.address(port), software.family.api_service()],
        )?;
        for user in ["admin", "controller-manager", "scheduler"] {
            write_kubeconfig(&directory, &pki, user, user, API_PORT)?;
        }
        fs::create_dir_all(directory.join("logs"))?;
        Ok(Self {
            name: name.to_owned(),
            port,
            has_two_nodes,
            directory,
            software,
            running: None,
        })
    }

    /// Its name, which is also that of its first node. A second node has the suffix `-2`.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its address on the switch.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        self.software.family.address(self.port)
    }

    pub(super) fn socket(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.address(), port)
    }

    /// The directory with its disk, its logs and its kubeconfigs.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The kubelet's directory of logs: `NAMESPACE_POD_UID/CONTAINER/RESTARTS.log`.
    #[must_use]
    pub fn pod_logs(&self) -> PathBuf {
        self.directory.join("pod-logs")
    }

    /// Runs shell commands as the cluster's administrator, with kubectl, helm and the packaged
    /// plugin, and returns their output. All machines share the working directory. It works while
    /// the machine is cut off.
    pub async fn shell(&self, script: &str) -> Result<String> {
        self.shell_with_input(script, "").await
    }

    /// Applies manifests with `kubectl apply -f -`.
    pub async fn apply(&self, yaml: &str) -> Result<()> {
        self.shell_with_input("kubectl apply -f -", yaml)
            .await
            .map(drop)
    }

    /// Runs a program as root on the node, where it sees this machine's processes and containerd
    /// only.
    pub async fn on_node(&self, arguments: &[&str]) -> Result<String> {
        let namespaces = format!("/proc/{}/ns", self.namespace()?.process.id());
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net={namespaces}/net"))
            .arg(format!("--mount={namespaces}/mnt"))
            .arg(format!("--pid={namespaces}/pid_for_children"))
            .args(arguments);
        output_of(&format!("{arguments:?} on {}", self.name), &mut command, "").await
    }

    /// Gives each node the image in this archive.
    pub(super) async fn import_image(&self, archive: &Path) -> Result<()> {
        let archive = archive.to_string_lossy();
        let import = ["ctr", "--namespace=k8s.io", "images", "import", &archive];
        self.on_node(&import).await?;
        if self.has_two_nodes {
            let mounts = format!("--mount=/proc/{}/ns/mnt", self.second_node()?);
            self.on_node(&[&["nsenter", &mounts], &import[..]].concat())
                .await?;
        }
        Ok(())
    }

    /// Runs a shell script as root on each node, in the node's directory.
    pub(super) async fn on_each_node(&self, script: &str) -> Result<()> {
        let run = async |enter: &[&str], directory: &Path, name: &str| {
            let (directory, name) = (directory.to_string_lossy(), format!("NAME={name}"));
            let command = ["env", "--chdir", &directory, &name, "sh", "-ec", script];
            self.on_node(&[enter, &command].concat()).await
        };
        run(&[], &self.directory, &self.name).await?;
        if self.has_two_nodes {
            let enter = [
                "nsenter",
                "--net",
                "--mount",
                "--target",
                &self.second_node()?,
            ];
            run(
                &enter,
                &self.directory.join("second"),
                &format!("{}-2", self.name),
            )
            .await?;
        }
        Ok(())
    }

    /// The process whose child is the second node's PID 1, as the first node numbers it.
    fn second_node(&self) -> Result<String> {
        Ok(fs::read_to_string(self.directory.join("second/pid"))?
            .trim()
            .to_owned())
    }

    /// Cuts the power of the second node alone.
    pub(super) async fn kill_second_node(&self) -> Result<()> {
        self.on_node(&["kill", "-KILL", &self.second_node()?])
            .await
            .map(drop)
    }

    /// The directory of the volume of a claim.
    pub(super) async fn volume_of(&self, namespace: &str, claim: &str) -> Result<PathBuf> {
        let get =
            format!("kubectl -n {namespace} get pvc {claim} -o jsonpath={{.spec.volumeName}}");
        let volume = self.shell(&get).await?;
        let parent = if self.has_two_nodes { "disks" } else { "" };
        Ok(self.directory.join(parent).join(volume.trim()))
    }

    /// Does the job of a cloud's controller: gives a Service of type `LoadBalancer` this machine's
    /// address.
    pub async fn assign_load_balancer(&self, namespace: &str, service: &str) -> Result<()> {
        let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": self.address()}]}}});
        self.shell(&format!("kubectl -n {namespace} patch service {service} --subresource=status --type=merge -p '{status}'")).await.map(drop)
    }

    /// Takes its cable out of the switch, or puts it back.
    pub async fn set_connected(&self, switch: &Switch, is_connected: bool) -> Result<()> {
        switch.set_connected(self.port, is_connected).await
    }

    /// Makes each round trip to another machine longer by this time, until the processes are
    /// dropped. Only one machine of a switch can have a delay.
    pub(super) async fn delay(
        &self,
        switch: &Switch,
        round_trip: Duration,
    ) -> Result<[Process; 2]> {
        switch
            .delay(self.port, round_trip / 2, &self.directory)
            .await
    }

    /// Boots it, and waits until its API server is ready.
    pub(super) async fn power_on(&mut self, switch: &Switch) -> Result<()> {
        self.remove_cgroups().await?;
        let mut command = Command::new("unshare");
        command
            .args([
                "--net",
                "--pid",
                "--mount",
                "--uts",
                "--ipc",
                "--kill-child",
                "--mount-proc",
                "bash",
            ])
            .arg(workspace::root().join("e2e/testbed/node/boot.sh"))
            .current_dir(&self.directory)
            .env_clear()
            .envs([
                FEWER_COLLECTIONS,
                ("NAME", &self.name),
                ("POD_IMAGE", POD_IMAGE),
            ])
            .env("PATH", env::var("PATH")?)
            .env("HOME", &self.directory)
            .env("ADDRESS", self.address().to_string())
            .env("GATEWAY", self.software.family.address(1).to_string())
            .env("NODES", if self.has_two_nodes { "2" } else { "1" })
            .env("CGROUP", self.cgroup())
            .env("TESTBED", self.software.testbed.binary())
            .env("NODE", self.software.node_programs.join("node"))
            .env("IMAGES", &self.software.images);
        let log = self.directory.join("logs/boot.log");
        let namespace =
            NetworkNamespace::start(&self.name, command, &log, &self.software.testbed).await?;
        switch.plug(self.port, &namespace).await?;
        self.running = Some(namespace);
        self.await_success("kubectl get --raw=/readyz").await
    }

    /// After the first boot: waits for the node, and makes a default storage class with one volume.
    pub(super) async fn prepare(&mut self) -> Result<()> {
        self.await_success(&format!(
            "kubectl get serviceaccount default && kubectl wait --for=condition=Ready node/{}",
            self.name
        ))
        .await?;
        if self.has_two_nodes {
            return self.prepare_two_nodes().await;
        }
        let class = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        });
        let volume = self.volume("volume", "1Gi");
        self.apply(&format!("{class}\n{volume}")).await
    }

    /// Each cluster has other names for its default classes, as at different providers.
    async fn prepare_two_nodes(&mut self) -> Result<()> {
        let name = self.name.clone();
        self.await_success(&format!("kubectl wait --for=condition=Ready node/{name}-2"))
            .await?;
        let driver = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": DISKS}, "spec": {"fsGroupPolicy": "File"},
        });
        let storage = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": DISKS, "volumeBindingMode": "WaitForFirstConsumer",
            "metadata": {"name": format!("{name}-disks"), "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        });
        let ingress = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "spec": {"controller": "example.com/proxy"},
            "metadata": {"name": format!("{name}-proxy"), "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}},
        });
        self.apply(&format!("{driver}\n{storage}\n{ingress}")).await
    }

    /// Adds empty volumes of 2 GiB to the default storage class. A cluster with two nodes
    /// provisions its volumes.
    pub(super) async fn add_volumes(&self, count: usize) -> Result<()> {
        self.add_named_volumes("volume", count).await
    }

    /// The same with names that begin with `prefix`.
    pub(super) async fn add_named_volumes(&self, prefix: &str, count: usize) -> Result<()> {
        if self.has_two_nodes {
            return Ok(());
        }
        let mut volumes = Vec::new();
        for name in (0..count).map(|number| format!("{prefix}-{number}")) {
            let path = self.directory.join(&name);
            fs::create_dir(&path)?;
            fs::set_permissions(path, fs::Permissions::from_mode(0o777))?;
            volumes.push(self.volume(&name, "2Gi").to_string());
        }
        self.apply(&volumes.join("\n")).await
    }

    fn volume(&self, name: &str, size: &str) -> serde_json::Value {
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
            "spec": {
                "storageClassName": "local", "capacity": {"storage": size}, "accessModes": ["ReadWriteOnce"],
                "hostPath": {"path": self.directory.join(name)},
            },
        })
    }

    pub(super) async fn power_off(&mut self, switch: &Switch) -> Result<()> {
        if let Some(mut namespace) = self.running.take() {
            // The cable first, or the kernel would close the connections and so tell the peers.
            switch.unplug(self.port).await?;
            namespace.process.kill().await?;
        }
        self.remove_cgroups().await
    }

    /// Repeats a script until it succeeds. Fails at once if the boot script has ended.
    async fn await_success(&mut self, script: &str) -> Result<()> {
        await_condition(format!("{} has booted", self.name), SOON, async || {
            if let Some(Err(ended)) = self.running.as_mut().map(|it| it.process.ensure_running()) {
                return Ok(Err(ended));
            }
            self.shell(script).await.map(Ok)
        })
        .await??;
        Ok(())
    }

    async fn shell_with_input(&self, script: &str, input: &str) -> Result<String> {
        let mut command = self.namespace()?.command("bash");
        command
            .args(["-euo", "pipefail", "-c"])
            .arg(format!("helm() {{ \"$TESTBED\" helm \"$@\"; }}\n{script}"))
            .current_dir(self.directory.join(".."))
            .env("TESTBED", self.software.testbed.binary())
            .env(
                "PATH",
                format!("{}:{}", self.software.tools.display(), env::var("PATH")?),
            )
            .env("KUBECONFIG", self.directory.join("admin.kubeconfig"))
            .env("HOME", &self.directory);
        output_of(&format!("`{script}` in {}", self.name), &mut command, input).await
    }

    fn namespace(&self) -> Result<&NetworkNamespace> {
        self.running
            .as_ref()
            .with_context(|| format!("{} has no power", self.name))
    }

    /// The same in every run, so that a run removes the cgroups that a killed run has left.
    fn cgroup(&self) -> String {
        format!("hanse-e2e-{}", self.port)
    }

    /// Succeeds once the last process of the machine's pods has ended. A stale cgroup delays the
    /// next kubelet by seconds.
    async fn remove_cgroups(&self) -> Result<()> {
        let root = Path::new("/sys/fs/cgroup");
        await_condition(
            format!("the pods of {} have ended", self.name),
            SOON,
            async || {
                for suffix in ["", "-2", "-system", "-2-system"] {
                    let cgroup = format!("{}{suffix}", self.cgroup());
                    remove_cgroup(&root.join(&cgroup))?;
                    for controller in fs::read_dir(root)? {
                        remove_cgroup(&controller?.path().join(&cgroup))?;
                    }
                }
                Ok(())
            },
        )
        .await?;
        Ok(())
    }
}

/// Leaves first. The files of a cgroup go with it.
fn remove_cgroup(path: &Path) -> io::Result<()> {
    if !path.is_dir() {
        return Ok(());
    }
    for child in fs::read_dir(path)? {
        remove_cgroup(&child?.path())?;
    }
    fs::remove_dir(path)
}
