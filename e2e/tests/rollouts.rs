//! `spec.rollout` on real API servers, after the public reports of outages and of faults in other
//! tools. A health rule that reads a `ConfigMap` stands in for a crash, because these pods run no
//! containers.

use std::{collections::BTreeMap, fs, time::Duration};

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{
    Component, Fleet, MemberPlan, SOON, Workload, await_condition, free_ports, hold_condition,
    workspace::WorkDir, yaml,
};
use tokio::{process::Command, time::Instant};

/// The order in which stages take them.
const FIRST: &str = "bergen";
const HOME: &str = "lubeck";
const LAST: &str = "riga";

const WEB: Workload = Workload {
    owner: "amber",
    namespace: "shop",
    name: "web",
};

const QUICK: &str = "{soak: 5s, progressDeadline: 15s}";
const APPROVED: &str = "{soak: 5s, stages: [{}, {approval: true}]}";

const IMAGE: &str = "{.spec.template.spec.containers[0].image}";
const GENERATION: &str = "{.metadata.generation}";

/// The file that the owner applies.
#[derive(Clone)]
struct File {
    rollout: String,
    image: &'static str,
    setting: &'static str,
    placement: &'static str,
    overrides: &'static str,
}

impl File {
    fn new(rollout: &str) -> Self {
        Self {
            rollout: rollout.to_owned(),
            image: "app:1",
            setting: "good",
            placement: "{mode: Duplicated}",
            overrides: "[]",
        }
    }

    fn with(&self, image: &'static str, setting: &'static str) -> Self {
        Self {
            image,
            setting,
            ..self.clone()
        }
    }

    async fn apply(&self, fleet: &Fleet, member: &str) -> Result<()> {
        let Self {
            rollout,
            image,
            setting,
            placement,
            overrides,
        } = self;
        let sources = "envFrom: [{configMapRef: {name: flags}}, {configMapRef: {name: rates}}, {secretRef: {name: login}}]";
        let web = yaml::deployment("web", 1).replace(yaml::IMAGE, &format!("'{image}', {sources}"));
        let rates = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: rates}}, data: {{value: {setting}}}}}"
        );
        let login = format!(
            "{{apiVersion: v1, kind: Secret, metadata: {{name: login}}, stringData: {{value: {setting}}}}}"
        );
        let workload = yaml::workload("web", "shop", placement, &[&web, &rates, &login]);
        let health = r#"[{kind: ConfigMap, ready: "object.data.value != 'bad'"}]"#;
        let references = "[{kind: ConfigMap, name: flags}]";
        let fields = format!(
            "  rollout: {rollout}\n  overrides: {overrides}\n  health: {health}\n  references: {references}\n"
        );
        fleet
            .apply_yaml(member, &(workload + &fields))
            .await
            .map(drop)
    }
}

async fn start(name: &str, flags: &[String], file: &File) -> Result<Fleet> {
    let plans = [HOME, FIRST, LAST].map(|member| {
        let mut plan = MemberPlan::new(member).owner(WEB.owner);
        plan.operator_flags.extend_from_slice(flags);
        plan
    });
    let fleet = Fleet::federated(name, plans).await?;
    for member in [HOME, FIRST, LAST] {
        fleet.create_namespaces(member, &["shop"]).await?;
    }
    set_flag(&fleet, "good").await?;
    file.apply(&fleet, HOME).await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:1"; 3]).await?;
    fleet.await_ready(HOME, "web", "shop").await?;
    Ok(fleet)
}

/// Changes the referenced `ConfigMap`, as a generator would.
async fn set_flag(fleet: &Fleet, value: &str) -> Result<()> {
    let metadata = "{name: flags, namespace: shop, labels: {hanse.dev/shareable: 'true'}}";
    let flags = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {metadata}\ndata: {{value: {value}}}\n"
    );
    fleet.apply_yaml(HOME, &flags).await.map(drop)
}

/// Waits for a value in each running member, in the order of their names.
async fn await_all<const N: usize>(
    fleet: &Fleet,
    object: &str,
    path: &str,
    expected: [&str; N],
) -> Result<()> {
    await_condition(
        format!("{path} of {object} is {expected:?}"),
        SOON,
        async || {
            let found = fleet.values(object, "shop", path).await?;
            ensure!(found.values().eq(expected), "{found:?}");
            Ok(())
        },
    )
    .await?;
    Ok(())
}

/// Waits for a phase, and for words in the message of `Ready`.
async fn await_phase(fleet: &Fleet, witness: &str, phase: &str, words: &str) -> Result<()> {
    let path = r#"{.status.rollout.phase} {.status.conditions[?(@.type=="Ready")].message}"#;
    await_condition(
        format!("the rollout is {phase}: {words}"),
        SOON,
        async || {
            let found = fleet.value(witness, "fwl/web", "shop", path).await?;
            ensure!(found.starts_with(phase) && found.contains(words), "{found}");
            Ok(())
        },
    )
    .await?;
    Ok(())
}

async fn steer(fleet: &Fleet, member: &str, request: &[&str]) -> Result<String> {
    let arguments = [&["rollout"], request, &["web", "-n", "shop"]].concat();
    fleet.hanse(member, &arguments).await
}

async fn generations(fleet: &Fleet) -> Result<BTreeMap<String, String>> {
    fleet.values("deploy/web", "shop", GENERATION).await
}

/// Asserts that only these members have changed the Deployment since `before`.
async fn ensure_touched(
    fleet: &Fleet,
    before: &BTreeMap<String, String>,
    members: &[&str],
) -> Result<()> {
    let now = generations(fleet).await?;
    let changed = now
        .iter()
        .filter(|(member, generation)| before[*member] != **generation);
    ensure!(
        changed.map(|(member, _)| member).eq(members),
        "{before:?} became {now:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rollouts` runs it"]
async fn bad_settings_reach_one_host_and_are_not_tried_again_by_git() -> Result<()> {
    let fleet = start("rollout-settings", &[], &File::new("null")).await?;
    let (good, before) = (File::new(QUICK), generations(&fleet).await?);
    good.apply(&fleet, HOME).await?;
    await_phase(&fleet, HOME, "Settled", "3 of 3").await?;
    ensure_touched(&fleet, &before, &[]).await?;

    set_flag(&fleet, "bad").await?;
    await_phase(
        &fleet,
        LAST,
        "RolledBack",
        "bergen: not healthy within 15 s",
    )
    .await?;
    fleet
        .await_value(FIRST, "cm/flags", "shop", "{.data.value}", "good")
        .await?;
    set_flag(&fleet, "good").await?;
    await_phase(&fleet, HOME, "Settled", "3 of 3").await?;

    let overrides = "[{manifests: {name: rates}, merge: {data: {value: bad, member: '$(member:hanse.dev/member)'}}}]";
    let bad = File {
        overrides,
        ..good.clone()
    };
    bad.apply(&fleet, HOME).await?;
    await_all(&fleet, "cm/rates", "{.data.member}", [FIRST]).await?;
    await_phase(
        &fleet,
        HOME,
        "RolledBack",
        "revision 3 was rolled back to revision 1",
    )
    .await?;
    await_all(&fleet, "cm/rates", "{.data.value}", ["good"; 3]).await?;
    ensure!(
        steer(&fleet, HOME, &["status"]).await.is_err(),
        "`rollout status` reports a success"
    );
    ensure_touched(&fleet, &before, &[FIRST]).await?;

    let template = "{.spec.template.metadata.annotations}";
    await_all(&fleet, "deploy/web", template, []).await?;
    let rolled_back = generations(&fleet).await?;
    for _ in 0..10 {
        bad.apply(&fleet, HOME).await?;
    }
    ensure_touched(&fleet, &rolled_back, &[]).await?;
    steer(&fleet, LAST, &["retry"]).await?;
    await_phase(&fleet, HOME, "RollingOut", "revision 3 is in stage 1").await?;
    good.apply(&fleet, HOME).await?;
    await_phase(&fleet, HOME, "Settled", "3 of 3").await?;
    ensure_touched(&fleet, &before, &[FIRST]).await?;

    File::new("{stages: [{hosts: 0}]}")
        .with("app:2", "good")
        .apply(&fleet, HOME)
        .await?;
    await_phase(
        &fleet,
        HOME,
        "Settled",
        "`rollout.stages[0]` must have a number from 1",
    )
    .await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:1"; 3]).await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rollouts` runs it"]
async fn each_edit_gets_its_whole_soak_and_all_parts_of_a_revision_return_together() -> Result<()> {
    const SOAK: Duration = Duration::from_secs(15);
    let first = File::new("{soak: 5s, stages: [{soak: 15s}]}");
    let mut fleet = start("rollout-history", &[], &first).await?;
    first.with("app:2", "good").apply(&fleet, HOME).await?;
    first.with("app:3", "good").apply(&fleet, HOME).await?;
    await_phase(&fleet, HOME, "RollingOut", "bergen soaks").await?;
    let edited = Instant::now();
    first.with("app:4", "four").apply(&fleet, HOME).await?;
    fleet
        .await_value(LAST, "deploy/web", "shop", IMAGE, "app:4")
        .await?;
    ensure!(
        edited.elapsed() >= SOAK,
        "the second stage began after {:?}",
        edited.elapsed()
    );
    steer(&fleet, HOME, &["status"]).await?;

    fleet.hanse(LAST, &["rotate-key"]).await?;
    File::new(APPROVED)
        .with("app:5", "five")
        .apply(&fleet, HOME)
        .await?;
    await_phase(&fleet, HOME, "AwaitingApproval", "stage 2").await?;
    steer(&fleet, FIRST, &["promote"]).await?;
    await_phase(&fleet, LAST, "Settled", "3 of 3").await?;
    await_all(&fleet, "secret/login", "{.data.value}", ["Zml2ZQ=="; 3]).await?;
    let history = steer(&fleet, LAST, &["history"]).await?;
    ensure!(
        history.contains("app:4") && !history.contains("app:3"),
        "{history}"
    );

    fleet.kill(HOME).await?;
    await_phase(&fleet, LAST, "Settled", "2 of 3").await?;
    steer(&fleet, LAST, &["undo", "--to-revision", "1"]).await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:1"; 2]).await?;
    await_all(&fleet, "cm/rates", "{.data.value}", ["good"; 2]).await?;
    await_all(&fleet, "secret/login", "{.data.value}", ["Z29vZA=="; 2]).await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rollouts` runs it"]
async fn lost_hosts_get_no_second_host_updated_and_block_no_failover() -> Result<()> {
    let divided = |rollout: &str, placement| File {
        placement,
        ..File::new(rollout)
    };
    let slow = divided("{soak: 1h}", "{replicas: 3}");
    let mut fleet = start("rollout-losses", &[], &slow).await?;
    slow.with("app:2", "good").apply(&fleet, HOME).await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:2", "app:1", "app:1"]).await?;
    let server = fleet.cluster(FIRST)?.component(Component::ApiServer);
    server.context("the cluster runs")?.kill().await?;
    await_phase(&fleet, LAST, "RollingOut", "its pods cannot be listed").await?;
    fleet.kill(FIRST).await?;
    await_phase(&fleet, LAST, "Paused", "bergen was lost during its soak").await?;
    fleet
        .await_shares("the others take over", &WEB, &[(HOME, 2), (LAST, 1)])
        .await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:1"; 2]).await?;
    steer(&fleet, LAST, &["undo"]).await?;
    await_phase(&fleet, HOME, "RolledBack", "undone by its owner").await?;

    // A member that was lost before an edit holds nothing up.
    divided(APPROVED, "{replicas: 4}")
        .with("app:3", "good")
        .apply(&fleet, HOME)
        .await?;
    await_phase(&fleet, HOME, "AwaitingApproval", "stage 2").await?;
    divided(APPROVED, "{replicas: 6}")
        .with("app:3", "good")
        .apply(&fleet, HOME)
        .await?;
    fleet
        .await_shares("scaling goes on", &WEB, &[(HOME, 3), (LAST, 3)])
        .await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:1", "app:3"]).await?;
    fleet.restart(FIRST).await?;
    fleet.await_quorum().await?;
    fleet.kill(LAST).await?;
    fleet
        .await_shares("the new host takes over", &WEB, &[(FIRST, 3), (HOME, 3)])
        .await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:1"; 2]).await?;
    steer(&fleet, HOME, &["promote"]).await?;
    await_phase(&fleet, HOME, "Settled", "6 of 6").await?;
    await_all(&fleet, "deploy/web", IMAGE, ["app:3"; 2]).await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus: `.ci/run rollouts` runs it"]
async fn a_query_without_a_number_pauses_and_says_why() -> Result<()> {
    let (directory, [port]) = (WorkDir::create("rollout-prometheus")?, free_ports().await?);
    fs::write(directory.path().join("prometheus.yml"), "{}")?;
    let mut prometheus = Command::new("prometheus")
        .args([
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            "--log.level=warn",
        ])
        .arg(format!("--web.listen-address=127.0.0.1:{port}"))
        .current_dir(directory.path())
        .kill_on_drop(true)
        .spawn()
        .context("failed to start prometheus: install Debian's package of that name")?;
    let gated = |query: &str| {
        File::new(&format!(
            "{{soak: 5s, progressDeadline: 15s, gates: {{prometheus: [{{query: '{query}', max: '0.5'}}]}}}}"
        ))
    };
    let flags = [format!("--prometheus-url=http://127.0.0.1:{port}")];
    let fleet = start("rollout-queries", &flags, &gated("0")).await?;
    gated("0").with("app:0", "good").apply(&fleet, HOME).await?;
    await_phase(&fleet, HOME, "Paused", "hanse.dev/metrics=allowed").await?;
    for member in [HOME, FIRST, LAST] {
        fleet
            .kubectl(
                member,
                &["label", "namespace", "shop", "hanse.dev/metrics=allowed"],
            )
            .await?;
    }
    for (query, image, phase, words) in [
        (
            "errors{namespace=\"$namespace\"}",
            "app:2",
            "Paused",
            "returned no series",
        ),
        ("vector(0) / 0", "app:3", "Paused", "NaN"),
        ("vector(3) / 4", "app:4", "RolledBack", "is 0.75, above 0.5"),
        ("vector(0.5)", "app:5", "Settled", "3 of 3"),
    ] {
        gated(query).with(image, "good").apply(&fleet, HOME).await?;
        await_phase(&fleet, HOME, phase, words).await?;
    }
    prometheus.kill().await?;
    gated("0").with("app:6", "good").apply(&fleet, HOME).await?;
    await_phase(&fleet, HOME, "Paused", "Prometheus gave no connection").await?;
    hold_condition(
        "no second host gets the revision",
        Duration::from_secs(6),
        async || await_all(&fleet, "deploy/web", IMAGE, ["app:6", "app:5", "app:5"]).await,
    )
    .await?;
    fleet.end().await
}
