//! An owner with one cluster rehearses in the follower of another owner, which enforces
//! `NetworkPolicies`. The workload then moves there.

use anyhow::{Result, ensure};
use serde_json::json;

use super::{Clients, Drill, FILES, HOME, Outcomes, setup};
use crate::{
    Binaries,
    condition::{SOON, await_condition},
    real::POD_IMAGE,
};

const HOST: &str = "bergen";
const NODE_PORT: u16 = 30_808;

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    setup::build_enforcer().await?;
    let binaries = Binaries::ready().await?;
    let published = format!(
        "type: NodePort\n        externalTrafficPolicy: Local\n        ports: [{{port: 8080, nodePort: {NODE_PORT}}}]"
    );
    let fleet = setup::start_with(&[FILES], |store| {
        setup::example(store).replace("ports: [{port: 8080}]", &published)
    })
    .await?;
    let image = fleet.packages.write_plugin_image(binaries.cli()).await?;
    fleet.machine(HOME)?.import_image(&image).await?;
    setup::enforce_policies(fleet.machine(HOST)?).await?;
    let mut drill = Drill::new(fleet, &[FILES], Clients::InPods);
    drill.await_copies(HOME, &[HOST, "riga"], "Current").await?;
    drill.start_clients().await?;
    Box::pin(drill.rehearse_as_a_guest()).await?;
    Box::pin(drill.work_in_the_host()).await?;
    drill.judge("rehearsal", &[HOME], None).await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

/// A Job that lists the files.
fn check(tolerations: &serde_json::Value) -> String {
    let security = json!({
        "runAsNonRoot": true, "runAsUser": 1000, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    let container = json!({"name": "check", "image": POD_IMAGE, "args": ["list", FILES.kind, "files.shop.svc:8080"], "securityContext": security});
    let pod = json!({"containers": [container], "tolerations": tolerations});
    json!({"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": pod}}})
        .to_string()
}

impl Drill {
    async fn rehearse_as_a_guest(&self) -> Result<()> {
        let rehearse = format!("kubectl hanse drill shop/files --rehearse={HOST}");
        self.refuses(HOME, &rehearse, "visibility: Exec").await?;
        let grant = r#"kubectl patch hostingpolicy guests --type=json -p '[{"op": "add", "path": "/spec/grants/0/visibility", "value": "Exec"}]'"#;
        self.shell(HOST, grant).await?;
        let (usual, intrusive) = (check(&json!([])), check(&json!([{"operator": "Exists"}])));
        self.shell(
            HOME,
            &format!("echo '{usual}' >blog-check.yaml; echo '{intrusive}' >intrusive.yaml"),
        )
        .await?;
        let intrude = format!("{rehearse} --check intrusive.yaml");
        let refused = await_condition("the check is refused", SOON, async || {
            self.refuses(HOME, &intrude, "control plane nodes").await
        });
        refused.await?;

        let weekly = include_str!("../../../../examples/weekly-rehearsal.yaml");
        let weekly = weekly.replace(
            "shop/blog, --rehearse",
            &format!("shop/files, --rehearse={HOST}"),
        );
        self.fleet.machine(HOME)?.apply(&weekly).await?;
        let run = "kubectl -n shop create configmap blog-check --from-file=blog-check.yaml
            kubectl -n shop create job now --from=cronjob/rehearsal
            kubectl -n shop wait job/now --for=jsonpath={.status.conditions[0].status}=True --timeout=4m
            kubectl -n shop logs job/now";
        let printed = self.show(HOME, run).await?;
        ensure!(printed.contains("in bergen has passed"), "{printed}");
        let result = "kubectl -n shop get fwl files -o jsonpath={.status.lastRehearsal.result}";
        self.await_output(HOME, result, "Passed").await
    }

    /// The owner opens a shell in the other owner's cluster, and its own node port forwards callers
    /// there.
    async fn work_in_the_host(&self) -> Result<()> {
        let chart = self.fleet.packages.chart();
        let allow = format!(
            "helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values --set rbac.exec=true",
            chart.display()
        );
        self.shell(HOST, &allow).await?;
        self.show(
            HOME,
            &format!("kubectl hanse promote shop/files {HOST} --yes"),
        )
        .await?;
        self.await_copies(HOST, &[HOME], "Current").await?;
        let list = "kubectl hanse exec files -n shop sts/files -it -c files -- /pod list files localhost:8080";
        let ids = self
            .shell(
                HOME,
                &format!("script --quiet --return --command '{list}' /dev/null"),
            )
            .await?;
        ensure!(
            ids.contains(HOME) && !ids.contains("Unable to use a TTY"),
            "{ids}"
        );
        let url = format!("http://{}/", self.fleet.machine(HOME)?.socket(NODE_PORT));
        self.await_page("the node port leads to the host", &url)
            .await
    }
}
