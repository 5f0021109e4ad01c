//! A Job in parts on real clusters, in two steps: another story kills a member between them.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use hanse_e2e::{Fleet, SOON, await_condition, yaml::workload};

/// Three indexes in three parts. `more` is what its pods need besides.
fn job(name: &str, more: &str) -> String {
    let job = format!(
        "{{apiVersion: batch/v1, kind: Job, metadata: {{name: {name}, annotations: {{hanse.dev/parts: '3'}}}}, spec: {{parallelism: 3, \
         completions: 3, completionMode: Indexed, template: {{spec: {{restartPolicy: Never, {more} containers: [{{name: c, image: \
         registry.k8s.io/pause:3.10}}]}}}}}}}}"
    );
    workload(name, "parts", "{}", &[&job])
}

/// The members that have each part, with the id of its Job.
type Parts = [BTreeMap<String, String>; 3];

async fn parts(fleet: &Fleet, name: &str) -> Result<Parts> {
    let mut parts = Parts::default();
    for (number, part) in parts.iter_mut().enumerate() {
        let job = format!("job/{name}-{number}");
        *part = fleet.values(&job, "parts", "{.metadata.uid}").await?;
    }
    Ok(parts)
}

/// Each member runs one part of `render`, which ends at once, and one of `paint`, which never ends.
pub(super) async fn each_member_runs_a_part(fleet: &Fleet, home: &str) -> Result<Parts> {
    fleet.apply_yaml(home, &job("render", "")).await?;
    let stuck = job("paint", "nodeSelector: {no: node},");
    fleet.apply_yaml(home, &stuck).await?;
    fleet.await_ready(home, "render", "parts").await?;
    fleet
        .await_words(home, "paint", "parts", "has no node")
        .await?;
    for name in ["render", "paint"] {
        await_condition("each member has a part", SOON, async || {
            let found = parts(fleet, name).await?;
            let mut hosts: Vec<_> = found.iter().flat_map(BTreeMap::keys).collect();
            hosts.sort_unstable();
            ensure!(
                hosts == ["bergen", "lubeck", "riga"],
                "{name} has {found:?}"
            );
            Ok(())
        })
        .await?;
    }
    for number in ["0", "1", "2"] {
        let job = format!("job/render-{number}");
        await_condition("each part succeeds", SOON, async || {
            let done = fleet.values(&job, "parts", "{.status.succeeded}").await?;
            ensure!(
                done.len() == 1 && done.iter().all(|(_, it)| it == "1"),
                "{job}: {done:?}"
            );
            Ok(())
        })
        .await?;
        its_pod_knows_its_index(fleet, number).await?;
    }
    parts(fleet, "render").await
}

async fn its_pod_knows_its_index(fleet: &Fleet, number: &str) -> Result<()> {
    let label = format!("batch.kubernetes.io/job-name=render-{number}");
    let path = "jsonpath={range .items[*].spec.containers[0].env[*]}{.name}={.value} {end}";
    let mut found = String::new();
    for member in ["bergen", "lubeck", "riga"] {
        found += &fleet
            .kubectl(
                member,
                &["get", "pods", "-n", "parts", "-l", &label, "-o", path],
            )
            .await?;
    }
    let expected = format!("HANSE_FIRST_INDEX={number} JOB_COMPLETION_INDEX={number} ");
    ensure!(found == expected, "part {number} has '{found}'");
    Ok(())
}

/// After a member was killed: `before` is what [`each_member_runs_a_part`] returned.
pub(super) async fn only_what_has_not_ended_runs_again(
    fleet: &Fleet,
    mut before: Parts,
) -> Result<()> {
    await_condition(
        "the part of the lost member runs elsewhere",
        SOON,
        async || {
            let found = parts(fleet, "paint").await?;
            ensure!(found.iter().all(|part| part.len() == 1), "{found:?}");
            Ok(())
        },
    )
    .await?;
    for part in &mut before {
        part.remove("bergen");
    }
    let found = parts(fleet, "render").await?;
    ensure!(found == before, "{found:?} instead of {before:?}");
    Ok(())
}
