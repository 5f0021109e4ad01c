//! An application with copied volumes runs on any node that takes it, and its mover joins it there.

use anyhow::{Result, ensure};
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition};

pub(crate) const HOME: &str = "lubeck";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn an_application_that_does_not_fit_beside_its_mover_takes_another_node() -> Result<()> {
    let fleet = Fleet::federated("nodes", [MemberPlan::new(HOME)]).await?;
    let first = start_the_file_server(&fleet).await?;

    fleet.kubectl(HOME, &["cordon", &first]).await?;
    let delete = ["delete", "pod", "files-0", "-n", "shop"];
    fleet.kubectl(HOME, &delete).await?;
    await_shared_node(&fleet, &first).await?;
    fleet.await_ready(HOME, "files", "shop").await?;
    fleet.end().await
}

/// Applies the example with a volume, and returns the node of its pod.
pub(crate) async fn start_the_file_server(fleet: &Fleet) -> Result<String> {
    for name in ["data", "store"] {
        let volume = format!(
            "---\n{{apiVersion: v1, kind: PersistentVolume, metadata: {{name: {name}}}, spec: {{accessModes: [ReadWriteOnce], \
             capacity: {{storage: 9Gi}}, hostPath: {{path: /{name}}}}}}}"
        );
        fleet.apply_yaml(HOME, &volume).await?;
    }
    fleet.apply_example(HOME, "data-volumes.yaml").await?;
    await_shared_node(fleet, "").await
}

/// Waits until the application and its mover are on one node other than `former`, and returns that
/// node.
pub(crate) async fn await_shared_node(fleet: &Fleet, former: &str) -> Result<String> {
    await_condition("both pods share a node", SOON, async || {
        let path = "{.items[*].spec.nodeName}";
        let nodes = fleet.value(HOME, "pods", "shop", path).await?;
        let (one, other) = nodes.split_once(' ').unwrap_or_default();
        ensure!(one == other && ![former, ""].contains(&one), "{nodes}");
        Ok(one.to_owned())
    })
    .await
    .map_err(Into::into)
}
