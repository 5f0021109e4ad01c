//! Other controllers change the objects of a workload: jobs end, autoscalers scale, a namespace
//! is deleted, a rollout takes its time. One fleet of three members of one owner; each story has a
//! namespace of its own.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, await_condition, hold_condition,
    yaml::{deployment, with_failover, workload},
};

use crate::parts;

/// The home of every workload here.
const HOME: &str = "lubeck";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run stories` runs it"]
async fn what_other_controllers_decide_is_left_to_them() -> Result<()> {
    let plans = ["lubeck", "bergen", "riga"].map(|name| {
        MemberPlan::new(name)
            .owner("amber")
            .label("site", name)
            .hosts_operators()
    });
    let mut fleet = Fleet::federated("controllers", plans).await?;
    let namespaces = [
        "autoscaled",
        "divided",
        "evicted",
        "jobs",
        "parts",
        "rollout",
    ];
    fleet.create_namespaces(HOME, &namespaces).await?;
    an_autoscaler_decides_the_count(&fleet).await?;
    an_autoscaler_in_the_workload_is_divided(&fleet).await?;
    a_namespace_deleted_in_one_cluster_deletes_no_workload(&fleet).await?;
    what_another_controller_changes_again_and_again_is_named(&fleet).await?;
    a_definition_deleted_in_one_cluster_deletes_no_workload(&fleet).await?;
    a_workload_is_not_ready_in_the_middle_of_a_rollout(&fleet).await?;
    a_job_that_failed_is_not_tried_elsewhere(&fleet).await?;
    let before = parts::each_member_runs_a_part(&fleet, HOME).await?;
    a_job_that_succeeded_never_runs_again(&mut fleet).await?;
    parts::only_what_has_not_ended_runs_again(&fleet, before).await?;
    a_name_is_free_although_a_dead_member_still_owes_its_removal(&fleet).await?;
    fleet.end().await
}

/// No metrics are needed: below its minimum an autoscaler scales at once.
async fn an_autoscaler_decides_the_count(fleet: &Fleet) -> Result<()> {
    let web = deployment("web", 3);
    let placement = "{mode: Duplicated}";
    fleet
        .apply_yaml(HOME, &workload("web", "autoscaled", placement, &[&web]))
        .await?;
    fleet.await_ready(HOME, "web", "autoscaled").await?;
    let autoscaler = "{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web, namespace: \
                      autoscaled}, spec: {minReplicas: 5, maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: \
                      Deployment, name: web}, metrics: [{type: Resource, resource: {name: cpu, target: {type: \
                      Utilization, averageUtilization: 50}}}]}}";
    fleet.apply_yaml("bergen", autoscaler).await?;
    let replicas = async || {
        fleet
            .value("bergen", "deploy/web", "autoscaled", "{.spec.replicas}")
            .await
    };
    fleet
        .await_value(
            "bergen",
            "deploy/web",
            "autoscaled",
            "{.spec.replicas}",
            "5",
        )
        .await?;
    // Twice the period of the autoscaler's controller.
    hold_condition(
        "the count is the autoscaler's",
        Duration::from_secs(31),
        async || {
            let found = replicas().await?;
            ensure!(found == "5", "there are {found}");
            Ok(())
        },
    )
    .await?;
    fleet
        .await_words(HOME, "web", "autoscaled", "11 of 11 replicas are ready")
        .await?;
    fleet
        .await_words(
            HOME,
            "web",
            "autoscaled",
            "(decided by 'kube-controller-manager')",
        )
        .await?;
    let others = fleet
        .value("riga", "deploy/web", "autoscaled", "{.spec.replicas}")
        .await?;
    ensure!(others == "3", "without an autoscaler there are {others}");
    fleet
        .kubectl(HOME, &["delete", "fwl", "web", "-n", "autoscaled"])
        .await?;
    Ok(())
}

/// Its limits are divided like replicas, and a Deployment starts with its part of the minimum.
/// Where it needs more, others give some away.
async fn an_autoscaler_in_the_workload_is_divided(fleet: &Fleet) -> Result<()> {
    let web = deployment("web", 1);
    let autoscaler = "{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: web}, spec: \
                      {minReplicas: 6, maxReplicas: 21, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: \
                      web}, metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, \
                      averageUtilization: 50}}}]}}";
    fleet
        .apply_yaml(HOME, &workload("web", "divided", "{}", &[autoscaler, &web]))
        .await?;
    fleet.await_ready(HOME, "web", "divided").await?;
    let limits = fleet
        .values(
            "hpa/web",
            "divided",
            "{.spec.minReplicas}-{.spec.maxReplicas}",
        )
        .await?;
    ensure!(
        limits.len() == 3 && limits.values().all(|limits| limits == "2-7"),
        "the limits are {limits:?}"
    );
    // As its controller would in a peak; without metrics it decides nothing between the limits.
    let peak = [
        "patch",
        "deploy",
        "web",
        "-n",
        "divided",
        "--subresource=scale",
        "--field-manager=kube-controller-manager",
        "-p",
        r#"{"spec": {"replicas": 7}}"#,
    ];
    fleet.kubectl("riga", &peak).await?;
    let generations = "{.metadata.generation} {.spec.replicas}";
    let before = fleet.values("deploy/web", "divided", generations).await?;
    ensure!(
        before
            .iter()
            .all(|(member, it)| it.ends_with(if member == "riga" { " 7" } else { " 2" })),
        "they are {before:?}"
    );
    hold_condition(
        "nobody changes the count",
        Duration::from_secs(16),
        async || {
            let now = fleet.values("deploy/web", "divided", generations).await?;
            ensure!(now == before, "they were {before:?} and are {now:?}");
            Ok(())
        },
    )
    .await?;
    let most = "{.spec.maxReplicas}";
    await_condition("the limits follow the use", SOON, async || {
        let limits = fleet.values("hpa/web", "divided", most).await?;
        let limits: Vec<_> = limits.values().map(String::as_str).collect();
        ensure!(limits == ["5", "5", "11"], "the limits are {limits:?}");
        Ok(())
    })
    .await?;
    fleet
        .kubectl(HOME, &["delete", "fwl", "web", "-n", "divided"])
        .await?;
    Ok(())
}

async fn a_namespace_deleted_in_one_cluster_deletes_no_workload(fleet: &Fleet) -> Result<()> {
    fleet
        .apply_yaml(
            HOME,
            &workload("web", "evicted", "{}", &[&deployment("web", 6)]),
        )
        .await?;
    fleet.await_ready(HOME, "web", "evicted").await?;
    fleet
        .kubectl("riga", &["delete", "namespace", "evicted", "--timeout=60s"])
        .await?;
    await_condition("its share and its copy are back", SOON, async || {
        let copy = fleet
            .value("riga", "fwl/web", "evicted", "{.metadata.name}")
            .await?;
        let share = fleet
            .value("riga", "deploy/web", "evicted", "{.spec.replicas}")
            .await?;
        ensure!(
            (copy.as_str(), share.as_str()) == ("web", "2"),
            "there are '{copy}' and '{share}'"
        );
        Ok(())
    })
    .await?;
    fleet.await_ready(HOME, "web", "evicted").await?;
    await_condition("an Event says what happened", SOON, async || {
        let events = fleet
            .kubectl(
                "riga",
                &[
                    "get",
                    "events",
                    "-n",
                    "evicted",
                    "-o",
                    "jsonpath={.items[*].reason}",
                ],
            )
            .await?;
        ensure!(events.contains("NamespaceDeleted"), "there are {events}");
        Ok(())
    })
    .await?;
    fleet
        .kubectl(
            "riga",
            &["delete", "fwl", "web", "-n", "evicted", "--timeout=60s"],
        )
        .await?;
    await_condition(
        "an explicit deletion is for the whole federation",
        SOON,
        async || {
            let left = fleet
                .values("deploy/web", "evicted", "{.metadata.name}")
                .await?;
            ensure!(left.is_empty(), "it is left in {left:?}");
            Ok(())
        },
    )
    .await?;
    Ok(())
}

/// The object has no namespace, like most of those that several controllers write.
async fn what_another_controller_changes_again_and_again_is_named(fleet: &Fleet) -> Result<()> {
    let role = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: contested, labels: {by: hanse}}}";
    let rules = "{require: {matchLabels: {site: bergen}}}";
    let workload = workload("contested", "evicted", rules, &[role]);
    let forced = format!("{workload}  conflicts: Force\n");
    fleet.apply_yaml(HOME, &forced).await?;
    fleet.await_ready(HOME, "contested", "evicted").await?;
    let words = "ClusterRole 'contested' is repeatedly changed by 'other-controller'";
    let relabel = [
        "label",
        "clusterrole",
        "contested",
        "by=other",
        "--overwrite",
        "--field-manager=other-controller",
    ];
    await_condition("the workload says who changes it", SOON, async || {
        fleet.kubectl("bergen", &relabel).await?;
        let said = "{.status.placements[*].message}";
        let said = fleet.value(HOME, "fwl/contested", "evicted", said).await?;
        ensure!(said.contains(words), "it says '{said}'");
        Ok(())
    })
    .await?;
    let label = "{.metadata.labels.by}";
    fleet
        .await_value("bergen", "clusterrole/contested", "", label, "hanse")
        .await?;
    let delete = [
        "delete",
        "fwl",
        "contested",
        "-n",
        "evicted",
        "--timeout=60s",
    ];
    fleet.kubectl(HOME, &delete).await?;
    Ok(())
}

/// Also in the home of the workload. All objects of the kind are deleted with it.
async fn a_definition_deleted_in_one_cluster_deletes_no_workload(fleet: &Fleet) -> Result<()> {
    let web = workload("web", "evicted", "{}", &[&deployment("web", 6)]);
    fleet.apply_yaml(HOME, &web).await?;
    fleet.await_ready(HOME, "web", "evicted").await?;
    let pods = "{.metadata.uid} {.spec.replicas}";
    let before = fleet.values("deploy/web", "evicted", pods).await?;
    let definition = "federatedworkloads.hanse.dev";
    for member in ["riga", HOME] {
        let delete = ["delete", "crd", definition, "--timeout=60s"];
        fleet.kubectl(member, &delete).await?;
    }
    let manifests = concat!(env!("CARGO_MANIFEST_DIR"), "/../crds/manifests");
    let file = format!("{manifests}/hanse.dev_federatedworkloads.yaml");
    for member in ["riga", HOME] {
        fleet
            .kubectl(member, &["apply", "--server-side", "-f", &file])
            .await?;
    }
    await_condition("the objects are back", SOON, async || {
        let found = fleet
            .values("fwl/web", "evicted", "{.metadata.name}")
            .await?;
        ensure!(found.len() == 3, "they are in {found:?}");
        Ok(())
    })
    .await?;
    fleet.await_ready(HOME, "web", "evicted").await?;
    let after = fleet.values("deploy/web", "evicted", pods).await?;
    ensure!(
        before == after,
        "it ran as {before:?}, and runs as {after:?}"
    );
    let delete = ["delete", "fwl", "web", "-n", "evicted", "--timeout=60s"];
    fleet.kubectl(HOME, &delete).await?;
    Ok(())
}

async fn a_workload_is_not_ready_in_the_middle_of_a_rollout(fleet: &Fleet) -> Result<()> {
    let set = |image: &str| {
        let set = format!(
            "{{apiVersion: apps/v1, kind: StatefulSet, metadata: {{name: db}}, spec: {{replicas: 3, serviceName: db, \
             minReadySeconds: 1, selector: {{matchLabels: {{app: db}}}}, template: {{metadata: {{labels: {{app: db}}}}, \
             spec: {{terminationGracePeriodSeconds: 1, containers: [{{name: c, image: 'example/{image}'}}]}}}}}}}}"
        );
        let at = "{require: {matchLabels: {site: bergen}}}";
        workload("db", "rollout", at, &[&set])
    };
    fleet.apply_yaml(HOME, &set("db:1")).await?;
    fleet.await_ready(HOME, "db", "rollout").await?;
    fleet.apply_yaml(HOME, &set("db:2")).await?;
    // Wait as a script would: `kubectl wait` must not return before the rollout is over.
    fleet
        .kubectl(
            HOME,
            &[
                "wait",
                "--for=condition=Ready",
                "fwl/db",
                "-n",
                "rollout",
                "--timeout=60s",
            ],
        )
        .await?;
    let revisions = "{.status.updatedReplicas} {.status.availableReplicas} {.spec.template.spec.containers[0].image}";
    let found = fleet
        .value("bergen", "sts/db", "rollout", revisions)
        .await?;
    ensure!(
        found == "3 3 example/db:2",
        "kubectl wait returned at {found}"
    );
    fleet
        .kubectl(HOME, &["delete", "fwl", "db", "-n", "rollout"])
        .await?;
    Ok(())
}

/// The workload `kept` was in `bergen`, which is dead.
async fn a_name_is_free_although_a_dead_member_still_owes_its_removal(fleet: &Fleet) -> Result<()> {
    fleet
        .kubectl(
            HOME,
            &["delete", "fwl", "kept", "-n", "jobs", "--timeout=60s"],
        )
        .await?;
    fleet
        .apply_yaml(
            HOME,
            &workload("kept", "jobs", "{}", &[&deployment("web", 2)]),
        )
        .await?;
    fleet.await_ready(HOME, "kept", "jobs").await?;
    let shares = fleet
        .values("deploy/web", "jobs", "{.spec.replicas}")
        .await?;
    ensure!(shares.len() == 2, "it runs in {shares:?}");
    Ok(())
}

/// A job whose pods find no node.
fn stuck_job(name: &str, rules: &str) -> String {
    format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {{{rules}, template: {{spec: {{restartPolicy: \
         Never, nodeSelector: {{no: node}}, containers: [{{name: c, image: registry.k8s.io/pause:3.10}}]}}}}}}}}"
    )
}

/// Nor is it tried again once Kubernetes has deleted it.
async fn a_job_that_failed_is_not_tried_elsewhere(fleet: &Fleet) -> Result<()> {
    let rules = "activeDeadlineSeconds: 1, ttlSecondsAfterFinished: 1";
    let late = workload("late", "jobs", "{}", &[&stuck_job("late", rules)]);
    let late = with_failover(&late, "{unhealthyAfter: 1s}");
    fleet.apply_yaml(HOME, &late).await?;
    let failed = "Job 'late' failed (DeadlineExceeded)";
    fleet.await_words(HOME, "late", "jobs", failed).await?;
    await_condition("its time to live is over", SOON, async || {
        let found = fleet.values("job/late", "jobs", "{.metadata.uid}").await?;
        ensure!(found.is_empty(), "it is in {found:?}");
        Ok(())
    })
    .await?;
    hold_condition(
        "nobody tries it again",
        Duration::from_secs(5),
        async || {
            let found = fleet.values("job/late", "jobs", "{.metadata.uid}").await?;
            ensure!(found.is_empty(), "it runs again in {found:?}");
            Ok(())
        },
    )
    .await?;
    fleet.await_words(HOME, "late", "jobs", failed).await?;
    let longer = late.replace("activeDeadlineSeconds: 1", "activeDeadlineSeconds: 600");
    fleet.apply_yaml(HOME, &longer).await?;
    await_condition("another manifest is another job", SOON, async || {
        let found = fleet.values("job/late", "jobs", "{.metadata.uid}").await?;
        ensure!(found.len() == 1, "it runs in {found:?}");
        Ok(())
    })
    .await?;
    fleet
        .kubectl(
            HOME,
            &["delete", "fwl", "late", "-n", "jobs", "--timeout=60s"],
        )
        .await?;
    Ok(())
}

/// Kills a member.
async fn a_job_that_succeeded_never_runs_again(fleet: &mut Fleet) -> Result<()> {
    let job = |name: &str, ttl: &str| {
        let job = format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}}}, spec: {{{ttl} template: {{spec: \
             {{restartPolicy: Never, containers: [{{name: c, image: registry.k8s.io/pause:3.10}}]}}}}}}}}"
        );
        workload(
            name,
            "jobs",
            "{require: {matchLabels: {site: bergen}}}",
            &[&job],
        )
    };
    fleet
        .apply_yaml(HOME, &job("once", "ttlSecondsAfterFinished: 1,"))
        .await?;
    let mut runs = BTreeSet::new();
    await_condition("the job has run and is gone", SOON, async || {
        let uid = fleet
            .value("bergen", "job/once", "jobs", "{.metadata.uid}")
            .await?;
        if !uid.is_empty() {
            runs.insert(uid);
            anyhow::bail!("it is still there");
        }
        ensure!(!runs.is_empty(), "it was not there yet");
        Ok(())
    })
    .await?;
    fleet.operator("bergen")?.kill().await?;
    fleet.operator("bergen")?.restart()?;
    fleet.apply_yaml(HOME, &job("kept", "")).await?;
    fleet.await_ready(HOME, "kept", "jobs").await?;
    fleet
        .await_value("bergen", "job/kept", "jobs", "{.status.succeeded}", "1")
        .await?;
    ensure!(runs.len() == 1, "the first job ran as {runs:?}");
    let again = fleet
        .value("bergen", "job/once", "jobs", "{.metadata.uid}")
        .await?;
    ensure!(again.is_empty(), "the first job ran again after a restart");
    fleet.await_ready(HOME, "once", "jobs").await?;

    let pinned = "{require: {matchLabels: {site: bergen}}}";
    let job = stuck_job("pay", "backoffLimit: 0");
    fleet
        .apply_yaml(HOME, &workload("pay", "jobs", pinned, &[&job]))
        .await?;
    fleet
        .await_words(HOME, "pay", "jobs", "has no node")
        .await?;

    let anywhere = r#"{"spec":{"placement":{"require":{"matchLabels":null}}}}"#;
    for name in ["kept", "pay"] {
        let patch = [
            "patch",
            "fwl",
            name,
            "-n",
            "jobs",
            "--type=merge",
            "-p",
            anywhere,
        ];
        fleet.kubectl(HOME, &patch).await?;
        let hosts = "{.status.placements[*].member}";
        let name = format!("fwl/{name}");
        fleet
            .await_value(HOME, &name, "jobs", hosts, "bergen")
            .await?;
    }
    fleet.kill("bergen").await?;
    await_condition("another member has the workload", SOON, async || {
        let hosts = fleet
            .value(HOME, "fwl/kept", "jobs", "{.status.hosts}")
            .await?;
        ensure!(
            !hosts.is_empty() && !hosts.contains("bergen"),
            "it is in '{hosts}'"
        );
        Ok(())
    })
    .await?;
    fleet.await_ready(HOME, "kept", "jobs").await?;
    let lost = "Job 'pay' may have started in bergen, and its `backoffLimit` of 0 allows no second try: bergen was lost";
    fleet.await_words(HOME, "pay", "jobs", lost).await?;
    hold_condition(
        "no other member runs the jobs again",
        Duration::from_secs(3),
        async || {
            for job in ["job/kept", "job/pay"] {
                let found = fleet.values(job, "jobs", "{.metadata.uid}").await?;
                ensure!(found.is_empty(), "{job} runs in {found:?}");
            }
            Ok(())
        },
    )
    .await
}
