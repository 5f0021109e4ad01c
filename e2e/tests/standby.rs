//! `failover.standby`: another member has the objects of a workload before the one that runs it is
//! lost.

use anyhow::{Result, ensure};
use hanse_crds::PlacementState;
use hanse_e2e::{Fleet, SOON, Workload, await_condition, yaml};

const MEMBERS: [&str; 3] = ["bergen", "lubeck", "riga"];

const LEDGER: Workload = Workload {
    owner: "amber",
    namespace: "billing",
    name: "ledger",
};

/// Where it runs at first.
const HOST: &str = "riga";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_member_that_has_the_objects_ready_takes_over_with_them() -> Result<()> {
    let mut fleet = Fleet::of_one_owner("standby", LEDGER.owner, MEMBERS, "billing").await?;
    let placement = format!(
        "{{mode: Single, prefer: [{{members: {{matchLabels: {{hanse.dev/member: {HOST}}}}}}}]}}"
    );
    let backup = "{apiVersion: batch/v1, kind: CronJob, metadata: {name: backup}, spec: {schedule: '0 0 1 1 *', jobTemplate: {spec: \
                  {template: {spec: {restartPolicy: Never, containers: [{name: app, image: app}]}}}}}}";
    let manifests = [
        &yaml::deployment("ledger", 1),
        backup,
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: rates}, data: {eur: '1'}}",
    ];
    let ledger = yaml::workload("ledger", "billing", &placement, &manifests);
    let ledger = yaml::with_failover(&ledger, "{standby: 1}");
    fleet.apply_yaml("lubeck", &ledger).await?;

    let first = await_standby(&fleet, "lubeck", HOST).await?;
    let (id, idle) = objects(&fleet, &first).await?;
    ensure!(idle == "0 true 1", "{first} has {idle}");

    fleet.kill(HOST).await?;
    let next = await_standby(&fleet, &first, &first).await?;
    ensure!(next != HOST && next != first, "{next} has it ready");
    let (same, runs) = objects(&fleet, &first).await?;
    ensure!(
        same == id && runs == "1 false 1",
        "{first} had {id} {idle}, and has {same} {runs}"
    );
    fleet.end().await
}

/// The id of the Deployment in a member, and what the objects there say: the replicas, whether the
/// `CronJob` is suspended, a rate.
async fn objects(fleet: &Fleet, member: &str) -> Result<(String, String)> {
    let value = |object, path| fleet.value(member, object, "billing", path);
    let id = value("deployment/ledger", "{.metadata.uid}").await?;
    let replicas = value("deployment/ledger", "{.spec.replicas}").await?;
    let suspended = value("cronjob/backup", "{.spec.suspend}").await?;
    let rate = value("configmap/rates", "{.data.eur}").await?;
    Ok((id, format!("{replicas} {suspended} {rate}")))
}

/// Waits until only `host` runs it and another member has it ready. Returns that member.
async fn await_standby(fleet: &Fleet, witness: &str, host: &str) -> Result<String> {
    let description = format!("{host} runs it, and another member has it ready");
    let ready = await_condition(description, SOON, async || {
        let status = fleet.workload_status(witness, &LEDGER).await?;
        let hosts = status.hosts.as_deref();
        let [standby] = status.standbys.as_slice() else {
            anyhow::bail!("it runs in {hosts:?}, and has ready {:?}", status.standbys);
        };
        ensure!(
            hosts == Some(host) && status.ready == 1 && standby.state == PlacementState::Ready,
            "it runs in {hosts:?}, and {standby:?}"
        );
        let mut placements = status.placements.iter();
        ensure!(
            placements.any(|share| share.member == host && share.state == PlacementState::Ready),
            "{host} has not applied all objects"
        );
        Ok(standby.member.clone())
    });
    Ok(ready.await?)
}
