//! Three owners agree on rules, prove where a workload is, limit a team, and account for a guest.
//! Independent programs read the files.

mod usage;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, await_condition,
    workspace::{self, WorkDir},
    yaml,
};
use serde_json::{Value, json};
use tokio::process::Command;

/// The founder, which leads at first.
const LEADER: &str = "lubeck";
const HOME: &str = "bergen";
const HOST: &str = "riga";

/// A second cluster of the owner of `HOME`.
const SECOND_HOME: &str = "oslo";

const READY: &str = "{.status.conditions[?(@.type=='Ready')].reason}";
const HOSTS: &str = "{.status.placements[*].member}";

struct Story {
    fleet: Fleet,
    files: WorkDir,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSL, micromamba and Chromium: `.ci/run standards` runs it"]
async fn owners_prove_standards_share_a_quota_and_see_the_same_usage() -> Result<()> {
    let install = workspace::root().join("e2e/testbed/verifiers.sh");
    output_of(Command::new(install).arg(verifiers())).await?;
    let plans = [
        MemberPlan::new(LEADER).owner("amber"),
        MemberPlan::new(HOME).owner("fjord"),
        MemberPlan::new(HOST)
            .owner("daugava")
            .located("baltic", "riga-1"),
        MemberPlan::new(SECOND_HOME).owner("fjord").dials_out_only(),
    ];
    let fleet = Fleet::federated("standards", plans).await?;
    fleet.await_consent_of_all(HOME).await?;
    fleet
        .create_namespaces(HOME, &["vault", "lab", "guest"])
        .await?;
    fleet.create_namespaces(SECOND_HOME, &["lab"]).await?;
    let files = WorkDir::create("standards-files")?;
    let mut story = Story { fleet, files };
    story.rules_pass_with_two_votes().await?;
    story.a_workload_leaves_after_a_revocation().await?;
    story.a_report_verifies_offline().await?;
    story.two_clusters_race_for_the_last_gpu().await?;
    Box::pin(story.usage_survives_a_failover_and_a_new_leader()).await?;
    story.the_dashboard_shows_all_three().await?;
    story.fleet.end().await
}

fn verifiers() -> PathBuf {
    workspace::target_dir().join("testbed/verifiers")
}

async fn output_of(command: &mut Command) -> Result<String> {
    let output = command.output().await?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// A Deployment whose pods each ask for these resources.
fn requesting(name: &str, replicas: u32, resources: &str) -> String {
    let container = format!("name: app, resources: {{limits: {resources}}}");
    yaml::deployment(name, replicas).replace("name: app", &container)
}

/// The same for a guest, which has to meet the pod security level `Restricted`.
fn guest(name: &str, replicas: u32, resources: &str) -> String {
    let security = "securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}";
    requesting(name, replicas, resources).replace("name: app", &format!("name: app, {security}"))
}

impl Story {
    fn path(&self, name: &str) -> String {
        self.files.path().join(name).to_string_lossy().into_owned()
    }

    async fn hanse(&self, member: &str, line: &str) -> Result<String> {
        self.fleet
            .hanse(member, &line.split(' ').collect::<Vec<_>>())
            .await
    }

    /// Runs the plugin without a cluster.
    async fn offline(&self, line: &str) -> Result<String> {
        let mut command = self.fleet.cli(HOME, &line.split(' ').collect::<Vec<_>>())?;
        output_of(command.env("KUBECONFIG", self.path("missing"))).await
    }

    async fn rules_pass_with_two_votes(&self) -> Result<()> {
        let (fleet, key) = (&self.fleet, self.path("issuer.pem"));
        output_of(Command::new("openssl").args(["genpkey", "-algorithm", "ed25519", "-out", &key]))
            .await?;
        let public =
            output_of(Command::new("openssl").args(["pkey", "-pubout", "-in", &key])).await?;
        let rules = |public: &str| {
            let issuer =
                json!({"name": "office", "claims": ["iso27001", "hosting"], "publicKey": public});
            let spec = json!({"revision": 1, "issuers": [issuer], "guestHosts": {"matchLabels": {"hanse.dev/attested.hosting": "true"}}});
            json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "FederationRules", "metadata": {"name": "hanse"}, "spec": spec}).to_string()
        };
        // The second owner's editor has other line ends.
        let steps = [
            (HOME, "no key".to_owned(), "InvalidSpec"),
            (HOME, public.clone(), "Pending"),
            (HOST, public.replace('\n', "\r\n"), "InForce"),
        ];
        for (member, public, reason) in steps {
            fleet.apply_yaml(member, &rules(&public)).await?;
            fleet
                .await_value(member, "federationrules/hanse", "default", READY, reason)
                .await?;
        }
        let offers = self.hanse(HOME, "offers -n vault").await?;
        ensure!(
            offers.contains(SECOND_HOME) && !offers.contains(HOST),
            "{offers}"
        );
        Ok(())
    }

    /// Signs these claims, and returns the file.
    async fn sign(&self, member: &str, claims: &[&str]) -> Result<String> {
        let id = self.fleet.federation(HOME).await?.id.unwrap_or_default();
        let key = self.path("issuer.pem");
        let claims: Vec<_> = claims
            .iter()
            .map(|claim| format!("--claim={claim}=true"))
            .collect();
        let sign = format!(
            "attest sign --key {key} --federation {id} --member {member} {}",
            claims.join(" ")
        );
        let file = self.path(&format!("{member}-{}.json", claims.len()));
        fs::write(&file, self.offline(&sign).await?)?;
        Ok(file)
    }

    async fn submit(&self, file: &str) -> Result<String> {
        self.hanse(LEADER, &format!("attest submit {file}")).await
    }

    async fn a_workload_leaves_after_a_revocation(&self) -> Result<()> {
        let fleet = &self.fleet;
        let first = self.sign(LEADER, &["hosting", "iso27001"]).await?;
        self.submit(&first).await?;
        let placement = r#"{require: {matchLabels: {hanse.dev/attested.iso27001: "true"}}}"#;
        let workload = yaml::workload(
            "vault",
            "vault",
            placement,
            &[&guest("vault", 2, "{cpu: 10m}")],
        );
        fleet.apply_yaml(HOME, &workload).await?;
        fleet.await_ready(HOME, "vault", "vault").await?;

        self.submit(&self.sign(LEADER, &["hosting"]).await?).await?;
        ensure!(self.submit(&first).await.is_err(), "an old file counted");
        let compliant = "{.status.conditions[?(@.type=='Compliant')].reason} {.status.ready}";
        fleet
            .await_value(HOME, "fwl/vault", "vault", compliant, "NotAttested 2")
            .await?;

        let file = self.sign(HOST, &["hosting", "iso27001"]).await?;
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/standards/dsse.py");
        let mut python = Command::new(verifiers().join("bin/python"));
        fs::write(
            &file,
            output_of(python.arg(script).args([&self.path("issuer.pem"), &file])).await?,
        )?;
        self.submit(&file).await?;
        fleet
            .await_value(HOME, "fwl/vault", "vault", HOSTS, HOST)
            .await?;
        fleet.await_ready(HOME, "vault", "vault").await
    }

    async fn a_report_verifies_offline(&self) -> Result<()> {
        let (report, kept) = (self.path("report.json"), self.path("kept.json"));
        let checkpoint =
            await_condition("most voters have signed a checkpoint", SOON, async || {
                let status = self.fleet.federation(HOME).await?;
                let evidence = status
                    .checkpoint
                    .map_or_default(|checkpoint| checkpoint.evidence);
                ensure!(!evidence.is_empty(), "there is none");
                Ok(evidence)
            })
            .await?;
        fs::write(&kept, checkpoint)?;
        let text = self.hanse(HOME, "audit report vault/vault").await?;
        fs::write(&report, &text)?;
        let verify = format!("audit verify {report} --checkpoint {kept}");
        let printed = self.offline(&verify).await?;
        eprintln!("{printed}");
        let row = printed
            .lines()
            .find(|line| line.starts_with(HOST))
            .unwrap_or_default();
        ensure!(
            row.contains("Pods") && row.contains("iso27001=true"),
            "{printed}"
        );
        ensure!(
            self.offline(&format!("{verify} --strict")).await.is_err(),
            "every owner may host it"
        );
        ensure!(
            self.offline(&format!("audit verify {report}"))
                .await
                .is_err(),
            "the signers are unconfirmed"
        );
        fs::write(&report, text.replace("riga-1", "riga-2"))?;
        ensure!(
            self.offline(&verify).await.is_err(),
            "a changed report passed"
        );
        Ok(())
    }

    async fn two_clusters_race_for_the_last_gpu(&self) -> Result<()> {
        let fleet = &self.fleet;
        let gpus = json!({"nvidia.com/gpu": "4"});
        let patch = json!({"status": {"capacity": gpus, "allocatable": gpus}}).to_string();
        fleet
            .kubectl(
                HOST,
                &[
                    "patch",
                    "node",
                    "riga-1",
                    "--subresource=status",
                    "--type=merge",
                    "-p",
                    &patch,
                ],
            )
            .await?;
        let quota = "{apiVersion: hanse.dev/v1alpha1, kind: FederatedQuota, metadata: {name: limits, namespace: lab}, spec: {hard: {requests.nvidia.com/gpu: '1'}}}";
        fleet.apply_yaml(HOME, &format!("---\n{quota}")).await?;
        fleet
            .await_value(HOME, "fquota/limits", "lab", READY, "InForce")
            .await?;
        let workload = |name: &str| {
            yaml::workload(name, "lab", "{}", &[&guest(name, 1, "{nvidia.com/gpu: 1}")])
        };
        let (one, other) = (workload(HOME), workload(SECOND_HOME));
        tokio::try_join!(
            fleet.apply_yaml(HOME, &one),
            fleet.apply_yaml(SECOND_HOME, &other)
        )?;
        await_condition(
            "one workload runs, and the other is rejected",
            SOON,
            async || {
                let mut reasons = Vec::new();
                for home in [HOME, SECOND_HOME] {
                    reasons.push(
                        fleet
                            .value(home, &format!("fwl/{home}"), "lab", READY)
                            .await?,
                    );
                }
                reasons.sort();
                ensure!(
                    reasons == ["AllReplicasReady", "QuotaExceeded"],
                    "{reasons:?}"
                );
                Ok(())
            },
        )
        .await?;
        fleet
            .await_value(HOME, "fquota/limits", "lab", "{.status.used.*}", "1")
            .await?;
        await_condition("riga offers its other GPUs", SOON, async || {
            let offers: Value =
                serde_json::from_str(&self.hanse(HOME, "offers -n lab -o json").await?)?;
            let mut offers = offers.as_array().into_iter().flatten();
            let offer = offers.find(|offer| offer["member"] == HOST);
            ensure!(
                offer.is_some_and(|offer| offer["freeDevices"]["nvidia.com/gpu"] == 3),
                "{offer:?}"
            );
            Ok(())
        })
        .await?;
        eprintln!("{}", self.hanse(HOME, "offers -n lab").await?);
        Ok(())
    }

    async fn the_dashboard_shows_all_three(&self) -> Result<()> {
        let dashboard = self.fleet.dashboard(HOME, &["--no-browser"]).await?;
        let browser = self.fleet.browser().await?;
        browser.open(&dashboard.url).await?;
        browser.await_text("nav", "Standards").await?;
        browser.press("6").await?;
        for words in ["iso27001=true", "requests.nvidia.com/gpu", "fjord/guest"] {
            browser.await_text("main", words).await?;
        }
        browser.screenshot("standards").await?;
        assert_eq!(browser.errors().await?, [""; 0]);
        Ok(())
    }
}
