//! One application: a workload in a namespace of the same name.

use anyhow::{Context, Result};
use hanse_e2e::{Fleet, yaml::workload};

pub(super) const HOME: &str = "lubeck";
/// Another cluster of the same owner.
pub(super) const SECOND: &str = "bergen";
/// A cluster of another owner.
pub(super) const HOST: &str = "riga";

pub(super) const NAME: &str = "{.metadata.name}";
pub(super) const REPLICAS: &str = "{.spec.replicas}";
pub(super) const IMAGE: &str = "{.spec.template.spec.containers[0].image}";
/// Changes when the object is replaced or being deleted.
pub(super) const IDENTITY: &str = "{.metadata.uid}{.metadata.deletionTimestamp}";

pub(super) struct App<'a> {
    pub(super) fleet: &'a Fleet,
    pub(super) name: &'a str,
}

/// A placement in one member.
pub(super) fn only(member: &str) -> String {
    format!("{{require: {{matchLabels: {{site: {member}}}}}}}")
}

/// An object; `metadata` begins with its name.
pub(super) fn object(kind: &str, metadata: &str, fields: &str) -> String {
    let (version, kind) = kind.rsplit_once('/').unwrap_or(("v1", kind));
    format!("{{apiVersion: {version}, kind: {kind}, metadata: {{name: {metadata}}}, {fields}}}")
}

/// A Service for the pods of this name.
pub(super) fn service(name: &str, fields: &str) -> String {
    object(
        "Service",
        name,
        &format!("spec: {{selector: {{app: {name}}}, ports: [{{port: 80}}], {fields}}}"),
    )
}

impl<'a> App<'a> {
    pub(super) async fn new(fleet: &'a Fleet, name: &'a str) -> Result<Self> {
        fleet.create_namespaces(HOME, &[name]).await?;
        Ok(Self { fleet, name })
    }

    pub(super) async fn apply(&self, placement: &str, manifests: &[&str]) -> Result<()> {
        self.fleet
            .apply_yaml(HOME, &workload(self.name, self.name, placement, manifests))
            .await
            .map(drop)
    }

    /// Applies, and waits until it is ready.
    pub(super) async fn run(&self, placement: &str, manifests: &[&str]) -> Result<()> {
        self.apply(placement, manifests).await?;
        self.ready().await
    }

    /// `kubectl hanse wrap | kubectl apply --server-side`.
    pub(super) async fn wrap(&self, objects: &[String]) -> Result<()> {
        let file = self.file(&objects.join("\n---\n"))?;
        let wrapped = self
            .fleet
            .hanse(HOME, &["wrap", self.name, "-n", self.name, "-f", &file])
            .await?;
        self.fleet
            .kubectl(
                HOME,
                &["apply", "--server-side", "-f", &self.file(&wrapped)?],
            )
            .await
            .map(drop)
    }

    pub(super) fn file(&self, text: &str) -> Result<String> {
        let path = self
            .fleet
            .kubeconfig(HOME)?
            .with_file_name(format!("{}.yaml", self.name));
        std::fs::write(&path, text)?;
        Ok(path.display().to_string())
    }

    /// Runs kubectl in its namespace, with arguments that have no spaces.
    pub(super) async fn kubectl(&self, member: &str, line: &str) -> Result<String> {
        self.fleet
            .kubectl(
                member,
                &["-n", self.name]
                    .into_iter()
                    .chain(line.split(' '))
                    .collect::<Vec<_>>(),
            )
            .await
    }

    pub(super) async fn set(&self, fields: &str) -> Result<()> {
        self.fleet
            .merge(
                HOME,
                &format!("fwl/{}", self.name),
                self.name,
                "kubectl-patch",
                &format!("spec: {{{fields}}}"),
            )
            .await
    }

    pub(super) async fn ready(&self) -> Result<()> {
        self.fleet.await_ready(HOME, self.name, self.name).await
    }

    pub(super) async fn says(&self, words: &str) -> Result<()> {
        self.fleet
            .await_words(HOME, self.name, self.name, words)
            .await
    }

    pub(super) async fn value(&self, member: &str, object: &str, path: &str) -> Result<String> {
        self.fleet.value(member, object, self.name, path).await
    }

    /// Waits for a value.
    pub(super) async fn has(
        &self,
        member: &str,
        object: &str,
        path: &str,
        expected: &str,
    ) -> Result<()> {
        self.fleet
            .await_value(member, object, self.name, path, expected)
            .await
            .with_context(|| self.name.to_owned())
    }
}
