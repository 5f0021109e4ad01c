//! Flux's kustomize-controller applies one repository in two clusters, with `wait: true`. The test
//! plays the source-controller: it serves each commit as an archive, and decides when each cluster
//! learns of it.

use std::{collections::BTreeMap, fs::File, path::PathBuf, time::Duration};

use anyhow::{Context as _, Result, ensure};
use flate2::{Compression, write::GzEncoder};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, await_condition, build_controller, hold_condition, workspace::WorkDir,
    yaml,
};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    process::{Child, Command},
};
use tokio_util::task::AbortOnDropHandle;

const HOME: &str = "bergen";
const SECOND: &str = "oslo";
/// Runs no Flux.
const HOST: &str = "riga";

/// The timeout is far above the test's waits, so a failure that the test sees was read from the
/// workload's conditions.
const SYNC: &str = "
{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: shop, namespace: shop}, spec: {interval: 1h, url: 'https://git.example/shop'}}
---
{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: shop, namespace: shop},
 spec: {interval: 3s, retryInterval: 3s, timeout: 30m, prune: true, wait: true, sourceRef: {kind: GitRepository, name: shop}}}
";

const IMAGE: &str = "{.spec.template.spec.containers[0].image}";

/// The image and the setting of each commit. The setting `bad` fails the workload's health rule,
/// and commit 3 reverts it.
const COMMITS: [(&str, &str); 5] = [
    ("app:1", "good"),
    ("app:2", "good"),
    ("app:3", "bad"),
    ("app:2", "good"),
    ("app:4", "good"),
];

/// The repository at a commit, as a `.tar.gz` file.
fn archive(commit: usize) -> Result<Vec<u8>> {
    let (image, setting) = COMMITS.get(commit).context("no such commit")?;
    let web = yaml::deployment("web", 3).replace(yaml::IMAGE, &format!("'{image}'"));
    let settings = format!(
        "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: web}}, data: {{value: {setting}}}}}"
    );
    let login =
        "{apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {password: unchanged}}";
    let manifests = [&web, &settings, login];
    let mut file = yaml::workload("web", "shop", "{mode: Divided}", &manifests).replace(
        "namespace: shop}",
        "namespace: shop, annotations: {hanse.dev/gitops: 'true'}}",
    );
    file += "  rollout: {soak: 5s, progressDeadline: 15s}\n";
    file += "  health: [{kind: ConfigMap, ready: \"object.data.value != 'bad'\"}]\n";

    let mut header = tar::Header::new_gnu();
    header.set_size(file.len().try_into()?);
    header.set_mode(0o644);
    let mut builder = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    builder.append_data(&mut header, "web.yaml", file.as_bytes())?;
    Ok(builder.into_inner()?.finish()?)
}

/// Answers `GET /COMMIT` with the archive of that commit.
async fn answer(socket: TcpStream) -> Result<()> {
    let mut lines = BufReader::new(socket).lines();
    let request = lines.next_line().await?.unwrap_or_default();
    while lines
        .next_line()
        .await?
        .is_some_and(|line| !line.is_empty())
    {}
    let path = request.split(' ').nth(1).context("no path")?;
    let body = archive(path.trim_start_matches('/').parse()?)?;
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    let response = [head.as_bytes(), &body].concat();
    Ok(lines.get_mut().write_all(&response).await?)
}

struct Story {
    fleet: Fleet,
    /// The port of the server of archives.
    port: u16,
    programs: PathBuf,
    logs: WorkDir,
    /// The Flux of each member. Dropping a process kills it.
    controllers: BTreeMap<&'static str, Child>,
}

impl Story {
    async fn start_flux(&mut self, member: &'static str) -> Result<()> {
        let (programs, logs) = (&self.programs, self.logs.path());
        let crds = format!("--filename={}", programs.join("crds.yaml").display());
        let apply = ["apply", "--server-side", &crds];
        self.fleet.kubectl(member, &apply).await?;
        let wait = ["wait", "--for=condition=Established", &crds];
        self.fleet.kubectl(member, &wait).await?;
        self.fleet.apply_yaml(member, SYNC).await?;
        let controller = Command::new(programs.join("controller"))
            .args(["--metrics-addr=0", "--health-addr=0"])
            .env("KUBECONFIG", self.fleet.kubeconfig(member)?)
            .env("RUNTIME_NAMESPACE", "shop")
            .stderr(File::create(logs.join(format!("{member}.log")))?)
            .kill_on_drop(true)
            .spawn()?;
        self.controllers.insert(member, controller);
        Ok(())
    }

    /// Tells the Flux of `member` about a commit.
    async fn fetch(&self, member: &str, commit: usize) -> Result<()> {
        let digest = hex::encode(Sha256::digest(archive(commit)?));
        let artifact = json!({
            "path": commit.to_string(), "url": format!("http://127.0.0.1:{}/{commit}", self.port),
            "revision": revision(commit), "digest": format!("sha256:{digest}"), "lastUpdateTime": "2026-01-01T00:00:00Z",
        });
        let patch = format!("--patch={}", json!({"status": {"artifact": artifact}}));
        let arguments = [
            "patch",
            "gitrepository/shop",
            "--namespace=shop",
            "--subresource=status",
            "--type=merge",
            &patch,
        ];
        self.fleet.kubectl(member, &arguments).await.map(drop)
    }

    /// The last commit that the Flux of `member` found healthy.
    async fn applied(&self, member: &str) -> Result<String> {
        let path = "{.status.lastAppliedRevision}";
        self.fleet
            .value(member, "kustomization/shop", "shop", path)
            .await
    }

    /// Waits until the Flux of `member` reports success for a commit. By then, each host must have
    /// the commit's image.
    async fn await_success(&self, member: &str, commit: usize) -> Result<()> {
        let has_succeeded = async || {
            let applied = self.applied(member).await?;
            let path = "{.status.conditions}";
            let conditions = self.fleet.value(member, "ks/shop", "shop", path).await?;
            ensure!(applied == revision(commit), "{conditions}");
            Ok(())
        };
        let title = format!("Flux in {member} has applied commit {commit}");
        await_condition(title, SOON, has_succeeded).await?;
        self.ensure_running(commit).await
    }

    async fn ensure_running(&self, commit: usize) -> Result<()> {
        let images = self.fleet.values("deploy/web", "shop", IMAGE).await?;
        let are_current = images.values().all(|image| image == COMMITS[commit].0);
        ensure!(images.len() >= 2 && are_current, "{images:?}");
        Ok(())
    }

    /// The number of times that the Flux of `member` has found the workload failed.
    async fn failures(&self, member: &str) -> Result<u32> {
        let path = r#"{.status.history[?(@.lastReconciledStatus=="HealthCheckFailed")].totalReconciliations}"#;
        let counts = self.fleet.value(member, "ks/shop", "shop", path).await?;
        let counts = counts.split_whitespace().map(str::parse::<u32>);
        Ok(counts.sum::<Result<_, _>>()?)
    }

    async fn await_failures(&self, member: &str, least: u32) -> Result<()> {
        let has_failed = async || {
            let failures = self.failures(member).await?;
            ensure!(failures >= least, "it has failed {failures} times");
            Ok(())
        };
        let title = format!("Flux in {member} has failed {least} times");
        Ok(await_condition(title, SOON, has_failed).await?)
    }

    async fn await_verdict(&self, member: &str, reason: &str) -> Result<()> {
        let path = r#"{.status.conditions[?(@.type=="Synced")].reason}"#;
        self.fleet
            .await_value(member, "fwl/web", "shop", path, reason)
            .await
    }

    async fn a_commit_waits_for_the_home(&self) -> Result<()> {
        self.fetch(SECOND, 1).await?;
        self.await_verdict(SECOND, "WaitingForHome").await?;
        let waits = async || {
            ensure!(self.applied(SECOND).await? == revision(0));
            self.ensure_running(0).await
        };
        hold_condition("Flux waits", Duration::from_secs(6), waits).await?;
        self.fetch(HOME, 1).await?;
        self.await_success(SECOND, 1).await?;
        self.await_success(HOME, 1).await
    }

    async fn a_failed_rollout_is_not_repeated_and_is_reverted(&self) -> Result<()> {
        for member in [HOME, SECOND] {
            ensure!(self.failures(member).await? == 0, "{member} saw a failure");
            self.fetch(member, 2).await?;
        }
        for member in [HOME, SECOND] {
            self.await_failures(member, 1).await?;
            ensure!(self.applied(member).await? == revision(1));
        }
        let is_rolled_back = async || self.ensure_running(1).await;
        await_condition("the rollout is rolled back", SOON, is_rolled_back).await?;

        let path = "{.metadata.generation}";
        let generations = self.fleet.values("deploy/web", "shop", path).await?;
        self.await_failures(HOME, self.failures(HOME).await? + 3)
            .await?;
        assert_eq!(
            self.fleet.values("deploy/web", "shop", path).await?,
            generations
        );

        for member in [HOME, SECOND] {
            self.fetch(member, 3).await?;
            self.await_success(member, 3).await?;
        }
        Ok(())
    }

    async fn the_second_takes_over_and_the_home_undoes_nothing(&mut self) -> Result<()> {
        self.controllers.remove(HOME);
        self.fleet.kill(HOME).await?;
        self.fetch(SECOND, 4).await?;
        self.await_success(SECOND, 4).await?;

        self.fleet.restart(HOME).await?;
        self.start_flux(HOME).await?;
        self.await_verdict(HOME, "Superseded").await?;
        let runs = async || self.ensure_running(4).await;
        await_condition("the former home has dropped its old pods", SOON, runs).await?;
        hold_condition("the new commit stays", Duration::from_secs(8), runs).await?;
        self.fetch(HOME, 4).await?;
        self.await_success(HOME, 4).await
    }
}

fn revision(commit: usize) -> String {
    format!("main@sha1:{commit:040}")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rollouts` runs it"]
async fn flux_follows_a_commit_a_failed_rollout_a_revert_and_the_loss_of_the_home() -> Result<()> {
    let programs = build_controller("flux").await?;
    let logs = WorkDir::create("flux-logs")?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    let _server = AbortOnDropHandle::new(tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(answer(socket));
        }
    }));

    let plans = [HOME, SECOND, HOST].map(|member| MemberPlan::new(member).owner("fjord"));
    let fleet = Fleet::federated("flux", plans).await?;
    let mut story = Story {
        fleet,
        port,
        programs,
        logs,
        controllers: BTreeMap::new(),
    };
    for member in [HOME, SECOND, HOST] {
        story.fleet.create_namespaces(member, &["shop"]).await?;
    }
    for member in [HOME, SECOND] {
        story.start_flux(member).await?;
        story.fetch(member, 0).await?;
        story.await_success(member, 0).await?;
    }

    story.a_commit_waits_for_the_home().await?;
    story
        .a_failed_rollout_is_not_repeated_and_is_reverted()
        .await?;
    story
        .the_second_takes_over_and_the_home_undoes_nothing()
        .await?;
    story.controllers.clear();
    story.fleet.end().await
}
