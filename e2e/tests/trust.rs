//! Three owners that do not trust one another, on three control planes.

use std::{fs, path::Path, time::Duration};

use age::pq;
use anyhow::{Context, Result, ensure};
use hanse_e2e::{Fleet, MemberPlan, await_condition, shared};

/// Founds and leads. It grants everything, and the tenant does not name it.
const STRANGER: &str = "lubeck";
const HOME: &str = "bergen";
const HOST: &str = "riga";
const GUEST_NAMESPACE: &str = "bergen--vault";

/// Every Secret value begins with this text, or in Base64 with `MARK_64`.
const MARK: &str = "marked-value";
pub(crate) const MARK_64: &str = "bWFya2VkLXZhbHVl";

const PASSWORD: &str = "{.data.password}";

const POLICY: &str = r#"
apiVersion: hanse.dev/v1alpha1
kind: HostingPolicy
metadata: {name: all}
spec:
  grants:
    - {name: all, owner: "*", namespaces: ["*"], podSecurity: Baseline, kinds: [{group: apps, kind: Deployment}, {group: "", kind: Secret}]}
"#;

const WORKLOAD: &str = "
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: vault, namespace: vault}
spec:
  placement: {owners: [riga]}
  references: [{kind: Secret, name: outside}]
  manifests:
    - {apiVersion: v1, kind: Secret, metadata: {name: inside}, stringData: {password: marked-value-in}}
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: vault}
      spec:
        selector: {matchLabels: {app: vault}}
        template: {metadata: {labels: {app: vault}}, spec: {containers: [{name: app, image: app}]}}
";

/// A companion that would allow both other owners. It is applied before its main workload, as in
/// the output of `wrap`.
const BUNDLE: &str = "
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: app.chart, namespace: jobs}
spec:
  bundle: {revision: first, main: {name: app, namespace: chart}}
  placement: {mode: Duplicated, owners: [lubeck, riga]}
  manifests: [{apiVersion: v1, kind: Secret, metadata: {name: far}, stringData: {password: far}}]
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: app, namespace: chart}
spec:
  bundle: {revision: first, companions: [{workload: {name: app.chart, namespace: jobs}, awaited: true}]}
  placement: {mode: Duplicated, owners: [riga]}
  manifests: [{apiVersion: v1, kind: Secret, metadata: {name: near}, stringData: {password: near}}]
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run stories` runs it"]
async fn secrets_stay_secret_and_two_owners_expel_the_leader() -> Result<()> {
    let mut plans = [STRANGER, HOME, HOST].map(MemberPlan::new);
    plans[2].operator_flags = shared();
    let mut fleet = Fleet::federated("trust", plans).await?;
    a_reference_needs_the_label_and_only_named_owners_read(&fleet).await?;
    a_companion_has_the_readers_of_its_main_workload(&fleet).await?;
    both_readers_rotate_their_keys(&fleet).await?;
    the_secrets_fail_over_without_the_home(&mut fleet).await?;
    the_stranger_has_no_value(&mut fleet).await?;
    two_owners_expel_the_leader_and_readmit_it(&fleet).await?;
    fleet.end().await
}

async fn kubectl(fleet: &Fleet, member: &str, line: &str) -> Result<String> {
    fleet
        .kubectl(member, &line.split(' ').collect::<Vec<_>>())
        .await
}

async fn a_reference_needs_the_label_and_only_named_owners_read(fleet: &Fleet) -> Result<()> {
    fleet.create_namespaces(HOME, &["vault"]).await?;
    fleet.apply_yaml(STRANGER, POLICY).await?;
    kubectl(
        fleet,
        HOME,
        "-n vault create secret generic outside --from-literal=password=marked-value-v1",
    )
    .await?;
    fleet.apply_yaml(HOME, WORKLOAD).await?;
    fleet
        .await_words(
            HOME,
            "vault",
            "vault",
            "label secret outside hanse.dev/shareable=true",
        )
        .await?;
    kubectl(
        fleet,
        HOME,
        "-n vault label secret outside hanse.dev/shareable=true",
    )
    .await?;
    fleet.await_ready(HOME, "vault", "vault").await?;
    let shows = async |path: &str, value: &str| {
        fleet
            .await_value(HOME, "fwl/vault", "vault", path, value)
            .await
    };
    shows("{.status.secretReaders[*]}", HOME).await?;
    fleet.apply_yaml(HOST, POLICY).await?;
    shows("{.status.secretReaders[*]}", "bergen riga").await?;
    shows("{.status.excluded[*].reason}", "OwnerNotAllowed").await?;

    let file = fleet.kubeconfig(HOME)?.with_file_name("vault.yaml");
    fs::write(&file, WORKLOAD.replace("value-in", "value-diff"))?;
    let diff = fleet
        .cli(HOME, &["diff", "-f", &file.to_string_lossy()])?
        .output()
        .await?;
    let said = String::from_utf8_lossy(&diff.stdout);
    ensure!(
        said.contains("*** (after)") && !has_mark(&diff.stdout),
        "{diff:?}"
    );
    kubectl(
        fleet,
        HOME,
        r#"-n vault patch secret outside -p {"stringData":{"password":"marked-value-v2"}}"#,
    )
    .await
    .map(drop)
}

async fn a_companion_has_the_readers_of_its_main_workload(fleet: &Fleet) -> Result<()> {
    let shows = async |path: &str, value: &str| {
        fleet
            .await_value(HOME, "fwl/app.chart", "jobs", path, value)
            .await
    };
    let allow = async |owners: &str| {
        let patch = format!(r#"{{"spec":{{"placement":{{"owners":{owners}}}}}}}"#);
        let line = format!("-n chart patch fwl app --type=merge -p {patch}");
        kubectl(fleet, HOME, &line).await
    };
    fleet.create_namespaces(HOME, &["chart", "jobs"]).await?;
    fleet.apply_yaml(HOME, BUNDLE).await?;
    shows("{.status.secretReaders[*]}", "bergen riga").await?;

    allow("[]").await?;
    shows("{.status.secretReaders[*]}", HOME).await?;
    let warned = "the Event names the only former reader";
    await_condition(warned, Duration::from_mins(1), async || {
        let line = "-n jobs get events --field-selector=reason=RotateSecrets";
        let events = kubectl(fleet, HOME, line).await?;
        ensure!(
            events.contains(HOST) && !events.contains(STRANGER),
            "the Events are {events}"
        );
        Ok(())
    })
    .await?;

    allow(r#"["riga"]"#).await?;
    shows("{.status.secretReaders[*]}", "bergen riga").await?;
    shows("{.spec.placement.owners[*]}", "lubeck riga").await?;
    kubectl(fleet, HOME, "-n chart delete fwl app --timeout=90s").await?;
    shows("{.metadata.name}", "").await
}

async fn both_readers_rotate_their_keys(fleet: &Fleet) -> Result<()> {
    for member in [HOST, HOME] {
        let before = fleet
            .row(STRANGER, member)
            .await?
            .status
            .context("it has a status")?;
        let said = fleet.hanse(member, &["rotate-key"]).await?;
        let key = said
            .split([' ', ':'])
            .find(|it| it.len() == 64)
            .context("it names the key")?;
        fleet
            .await_value(
                STRANGER,
                &format!("members.hanse.dev/{member}"),
                "default",
                "{.status.key}",
                key,
            )
            .await?;
        let after = fleet
            .row(STRANGER, member)
            .await?
            .status
            .context("it has a status")?;
        ensure!(
            after.key != before.key && after.lease_transition_time == before.lease_transition_time,
            "{before:?} became {after:?}"
        );
        await_condition(
            "the Secrets have a new key",
            Duration::from_mins(1),
            async || {
                let events = kubectl(
                    fleet,
                    HOME,
                    "-n vault get events --field-selector=reason=RotateSecrets",
                )
                .await?;
                ensure!(events.contains(member), "the Events are {events}");
                Ok(())
            },
        )
        .await?;
    }
    fleet.await_quorum().await
}

async fn the_secrets_fail_over_without_the_home(fleet: &mut Fleet) -> Result<()> {
    fleet
        .await_value(HOME, "fwl/vault", "vault", "{.status.hosts}", HOME)
        .await?;
    fleet.kill(HOME).await?;
    fleet
        .await_value(
            HOST,
            "deployment/vault",
            GUEST_NAMESPACE,
            "{.status.readyReplicas}",
            "1",
        )
        .await?;
    // "-in" and "-v2" in Base64.
    fleet
        .await_value(
            HOST,
            "secret/inside",
            GUEST_NAMESPACE,
            PASSWORD,
            &format!("{MARK_64}LWlu"),
        )
        .await?;
    fleet
        .await_value(
            HOST,
            "secret/outside",
            GUEST_NAMESPACE,
            PASSWORD,
            &format!("{MARK_64}LXYy"),
        )
        .await?;
    fleet.restart(HOME).await?;
    fleet.await_quorum().await
}

fn has_mark(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    text.contains(MARK) || text.contains(MARK_64)
}

/// Whether a file under `path` has a value.
pub(crate) fn is_under(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|it| is_under(&it.path())),
        Err(_) => path.is_file() && fs::read(path).is_ok_and(|bytes| has_mark(&bytes)),
    }
}

async fn the_stranger_has_no_value(fleet: &mut Fleet) -> Result<()> {
    // A member's folder has the operator's volume, all logs, and etcd with every API object.
    let folder = |member| anyhow::Ok(fleet.operator_of(member)?.data_dir().join(".."));
    ensure!(
        is_under(&folder(HOST)?),
        "the search misses the Secret in the etcd of its host"
    );
    ensure!(!is_under(&folder(STRANGER)?), "the stranger has a value");
    for member in [HOME, HOST] {
        let operator = fleet.operator_of(member)?;
        ensure!(
            !is_under(operator.data_dir()) && !is_under(operator.log()),
            "the volume or log of {member} has a value"
        );
    }

    fleet.create_pod(STRANGER).await?;
    let (key, file) = (
        pq::Identity::generate(),
        fleet.kubeconfig(STRANGER)?.with_file_name("ledger.age"),
    );
    fleet
        .hanse(
            STRANGER,
            &[
                "backup",
                &file.to_string_lossy(),
                "--recipient",
                &key.to_public().to_string(),
            ],
        )
        .await?;
    let backup = age::decrypt(&key, &fs::read(file)?)?;
    ensure!(
        String::from_utf8_lossy(&backup).contains("Secret/inside") && !has_mark(&backup),
        "the backup lacks the workload, or has a value"
    );
    Ok(())
}

async fn two_owners_expel_the_leader_and_readmit_it(fleet: &Fleet) -> Result<()> {
    let leader = fleet.leader().await?;
    let others: Vec<_> = fleet.members().filter(|it| *it != leader).collect();
    let pending = format!(
        "1 of 2 votes ({}) for: kubectl hanse expel {leader}",
        others[0]
    );
    let said = fleet.hanse(others[0], &["expel", &leader, "--yes"]).await?;
    ensure!(said.trim() == pending, "{said}");
    fleet
        .await_value(
            others[1],
            "federation/hanse",
            "default",
            "{.status.requests[*].owner}",
            &leader,
        )
        .await?;
    let status = fleet.cli(others[1], &["status"])?.output().await?;
    ensure!(
        String::from_utf8_lossy(&status.stdout).contains(&pending),
        "{status:?}"
    );

    let said = fleet.hanse(others[1], &["expel", &leader, "--yes"]).await?;
    ensure!(said.contains("is expelled"), "{said}");
    for member in &others {
        fleet
            .await_value(
                member,
                &format!("members.hanse.dev/{leader}"),
                "default",
                "{.status.lease}",
                "Revoked",
            )
            .await?;
        fleet
            .await_value(
                member,
                "federation/hanse",
                "default",
                "{.status.quorum} {.status.voterCount}",
                "Healthy 1",
            )
            .await?;
    }

    let voter = fleet
        .federation(others[0])
        .await?
        .voters
        .pop_first()
        .context("a member votes")?;
    ensure!(
        fleet.invite(&voter, &leader, &[]).await.is_err(),
        "an expelled owner was invited"
    );
    let said = fleet.hanse(&voter, &["readmit", &leader, "--yes"]).await?;
    ensure!(said.contains("is readmitted"), "{said}");
    fleet.invite(&voter, &leader, &[]).await.map(drop)
}
