//! `kubectl exec` and `kubectl logs` for fake pods, with programs and files of this machine.

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use k8s_openapi::api::core::v1::Node;
use kube::{
    Api,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use super::{Cluster, Component};
use crate::port::free_ports;

/// Where the simulated kubelets answer, and where the programs are that they run.
#[derive(Clone, Debug)]
pub(super) struct Exec {
    port: u16,
    programs: PathBuf,
}

impl Exec {
    /// The flags of kwok for it.
    pub(super) fn flags(&self) -> [String; 2] {
        let port = self.port;
        [
            format!("--node-port={port}"),
            format!("--server-address=127.0.0.1:{port}"),
        ]
    }

    /// Where kwok looks for programs.
    pub(super) fn programs(&self) -> &Path {
        &self.programs
    }
}

impl Cluster {
    /// Lets `kubectl exec` run the programs in `programs`, in every pod, with one environment
    /// variable. Their standard input stays open.
    ///
    /// The simulated kubelets ask nobody for credentials: until the cluster ends, every user of
    /// this machine can run a program as the user who runs the tests.
    pub async fn allow_exec(
        &mut self,
        programs: &Path,
        variable: (&str, &Path),
    ) -> anyhow::Result<()> {
        let (name, value) = variable;
        let rule = json!({
            "apiVersion": "kwok.x-k8s.io/v1alpha1",
            "kind": "ClusterExec",
            "metadata": {"name": "programs"},
            "spec": {"execs": [{"local": {"envs": [{"name": name, "value": value}]}}]},
        });
        self.serve_kubelets(&rule, programs).await
    }

    /// Makes `file`, in the format of a container runtime's logs, the log of every container.
    pub async fn serve_log(&mut self, file: &Path) -> anyhow::Result<()> {
        let rule = json!({
            "apiVersion": "kwok.x-k8s.io/v1alpha1",
            "kind": "ClusterLogs",
            "metadata": {"name": "file"},
            "spec": {"logs": [{"logsFile": file}]},
        });
        let programs = self.exec.take().map_or_default(|it| it.programs);
        self.serve_kubelets(&rule, &programs).await
    }

    /// Restarts kwok with its server and one more rule.
    async fn serve_kubelets(&mut self, rule: &Value, programs: &Path) -> anyhow::Result<()> {
        let configuration = self.directory.join("kwok.yaml");
        let others = fs::read_to_string(&configuration)?;
        fs::write(&configuration, format!("{others}---\n{rule}\n"))?;

        let [port] = free_ports().await?;
        let programs = programs.to_owned();
        self.exec = Some(Exec { port, programs });
        if let Some(mut kwok) = self.running.remove(&Component::Kwok) {
            kwok.kill().await?;
        }
        self.spawn(Component::Kwok)?;
        self.announce_kubelets(port).await?;
        let answers = async |_: &Self| {
            let connected = TcpStream::connect(("127.0.0.1", port)).await;
            connected.context("kwok does not listen").map(drop)
        };
        self.await_ready("the simulated kubelets answer", answers)
            .await?;
        Ok(())
    }

    /// kwok itself does that only for nodes that are not ready.
    async fn announce_kubelets(&self, port: u16) -> anyhow::Result<()> {
        let nodes: Api<Node> = Api::all(self.client());
        let endpoint = json!({"status": {"daemonEndpoints": {"kubeletEndpoint": {"Port": port}}}});
        for node in nodes.list_metadata(&ListParams::default()).await? {
            let name = node.metadata.name.unwrap_or_default();
            let patch = Patch::Merge(&endpoint);
            nodes
                .patch_status(&name, &PatchParams::default(), &patch)
                .await?;
        }
        Ok(())
    }
}
