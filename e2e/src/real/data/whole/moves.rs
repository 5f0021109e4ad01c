//! Planned moves of the release, as two clients see them that wait for a minute. One client is a pod
//! in the source, and the other client calls the host name from outside.

use std::{
    fs,
    io::{self, Write as _},
};

use anyhow::{Result, ensure};
use k8s_openapi::jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use super::{APPLICATION, PODS, open_as_federated};
use crate::{
    condition::{SOON, await_condition},
    real::data::{
        BLOG, Drill, HOME, PASSWORD_FILE, as_of, copy_in, setup,
        shop::{self, CUSTOMER},
        source::SOURCE,
    },
};

/// The two clients together write ten times a second.
const CLIENT: [(&str, &str); 2] = [("WAIT_FOR", "60s"), ("WRITE_EVERY", "200ms")];

/// The longest time in which one of the clients got no answer, in seconds.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct Moves {
    /// All pods of the application are deleted, and start again in the same cluster.
    pub restart_s: f64,
    /// Each planned move to the other cluster.
    pub moves_s: Vec<f64>,
    /// The requests that have failed in the restart. No request may fail in a move.
    pub failed_in_restart: usize,
    /// The time from the first to the last write that a power loss has cost.
    pub lost_s: f64,
}

/// Restarts the release under writes, moves it there and back `round_trips` times, and switches its
/// cluster off. Fails if a move loses an acknowledged write, or fails a request.
pub async fn move_often(round_trips: usize) -> Result<Moves> {
    let (mut drill, _servers) = Box::pin(open_as_federated("moves")).await?;
    let outside = shop::start_client_with(&drill.fleet, BLOG, &CLIENT).await?;
    drill.start_client_in_source().await?;
    drill.await_pulled_images().await?;
    drill.settle("start", SOURCE, HOME).await?;
    drill
        .shell(
            SOURCE,
            &APPLICATION
                .replace(" get ", " delete ")
                .replace("job-name", "job-name,!client"),
        )
        .await?;
    // The client inside may wait for its whole timeout on the address of a deleted pod.
    let [_, restart_s] = drill.settle("restart", SOURCE, HOME).await?;
    let known = drill.writes[0].unanswered.clone();
    let mut moves_s = Vec::new();
    for (to, from) in [(HOME, SOURCE), (SOURCE, HOME)].repeat(round_trips) {
        if moves_s.len() == 1 {
            Box::pin(drill.return_past_a_policy()).await?;
        } else {
            drill
                .shell(HOME, &format!("kubectl hanse promote shop/blog {to} --yes"))
                .await?;
        }
        let [inside, outside] = drill.settle("move", to, from).await?;
        moves_s.push(inside.max(outside));
    }
    let figures = "kubectl hanse outages --steps; kubectl -n shop get fwl blog -o jsonpath='{.status.conditions[?(@.type==\"Protected\")].message}'";
    drill.show(HOME, figures).await?;
    drill.check_tables(SOURCE).await?;
    let failed = &drill.writes[0].unanswered - &known;
    drill
        .shell(SOURCE, "kubectl -n shop delete pod -l client --now")
        .await?;
    Box::pin(drill.lose_the_source()).await?;
    ensure!(
        failed.is_empty(),
        "{} requests have failed in the moves: {failed:#?}",
        failed.len()
    );
    drop(outside);
    drill.fleet.end().await?;
    Ok(Moves {
        restart_s,
        moves_s,
        failed_in_restart: known.len(),
        lost_s: drill.outcomes[BLOG.name]["power_loss"].lost_s,
    })
}

/// An obstacle that the planner cannot foresee.
const DENY_WORDPRESS: &str = r#"kubectl apply -f - <<END
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: obstacle}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
  validations: [{expression: "object.spec.containers[0].name != 'wordpress'", message: no WordPress here}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: obstacle}
spec: {policyName: obstacle, validationActions: [Deny]}
END
    until kubectl run wordpress --image=wordpress --dry-run=server 2>&1 | grep 'no WordPress' || [ ${PIPESTATUS[1]} = 0 ]; do :; done"#;

/// Creates a hook, and a pod of the application without a controller, as dry runs.
const TRY_OTHER_PODS: &str = r#"try() { kubectl -n shop run other --image=registry.example/pod:1 --dry-run=server "$@" --overrides='{"spec": {
        "securityContext": {"runAsNonRoot": true, "runAsUser": 1, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{"name": "other", "image": "other", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}]}}' 2>&1 || true; }
    try --annotations=helm.sh/hook=pre-upgrade
    try --labels=$(kubectl -n shop get deployment blog-wordpress -o wide --no-headers | awk '{print $NF}')
    kubectl -n shop create job other --from=cronjob/blog-cron --dry-run=client -o json | sed 's/"name": "other"/"name": "blog-cron-1"/' |
        kubectl create --dry-run=server -f - 2>&1 || true"#;

impl Drill {
    /// The blog keeps running while a policy denies its pods in the source, and moves once the policy
    /// is gone. The hold admits no other pod meanwhile.
    async fn return_past_a_policy(&mut self) -> Result<()> {
        self.shell(SOURCE, DENY_WORDPRESS).await?;
        self.shell(
            HOME,
            "kubectl hanse promote shop/blog bergen --yes --timeout=2s || true",
        )
        .await?;
        self.await_reason("Placed", "Moving", "no WordPress here")
            .await?;
        let answers = self.shell(SOURCE, TRY_OTHER_PODS).await?;
        ensure!(
            answers.matches("Hanse holds this pod").count() == 3,
            "{answers}"
        );
        self.await_clients(&[CUSTOMER]).await?;
        ensure!(
            self.status(BLOG).await?["data"]["primary"] == HOME,
            "the blog has moved"
        );
        self.shell(
            SOURCE,
            "kubectl delete validatingadmissionpolicybinding obstacle",
        )
        .await
        .map(drop)
    }

    async fn start_client_in_source(&self) -> Result<()> {
        let machine = self.fleet.machine(SOURCE)?;
        let password = fs::read_to_string(self.fleet.work.path().join(PASSWORD_FILE))?;
        let variables = CLIENT
            .into_iter()
            .chain([("WORDPRESS_PASSWORD", password.as_str())]);
        let mut pod: Value = serde_json::from_str(&setup::client(machine, BLOG))?;
        pod["metadata"]["namespace"] = json!("shop");
        pod["metadata"]["labels"] = json!({"client": "true"});
        // Only the logs of the first node are read.
        pod["spec"]["nodeName"] = json!(SOURCE);
        let container = &mut pod["spec"]["containers"][0];
        container["args"][2] = json!(format!("http://{}/", BLOG.address));
        container["env"] = variables
            .map(|(name, value)| json!({"name": name, "value": value}))
            .collect();
        machine.apply(&pod.to_string()).await
    }

    /// Returns the longest gap inside and outside, once the follower has a copy from after that gap.
    /// Without such a copy, the next `promote --yes` would accept a loss.
    async fn settle(
        &mut self,
        event: &'static str,
        primary: &str,
        follower: &str,
    ) -> Result<[f64; 2]> {
        let since_ms = self.writes[0].judged_ms;
        self.await_copies_of(primary, PODS, &[follower], "Current")
            .await?;
        let ready_ms = crate::real::data::writes::now_ms()?;
        await_condition("the client in the source writes", SOON, async || {
            self.writes[0].read_logs(&self.fleet)?;
            self.writes[0].ensure_clients_wrote(&[SOURCE], ready_ms)
        })
        .await?;
        self.judge(event, &[CUSTOMER], None).await?;
        let writes = &self.writes[0];
        let [inside, outside] =
            [SOURCE, CUSTOMER].map(|client| writes.longest_gap_of(client, since_ms));
        let failed = writes.unanswered.len();
        writeln!(
            io::stderr(),
            "{event} in {primary}: gaps of {inside} s inside and {outside} s outside, {failed} failed requests so far"
        )?;
        let served = Timestamp::now();
        await_condition("the follower has a new copy", SOON, async || {
            let status = self.status(BLOG).await?;
            ensure!(
                as_of(copy_in(&status, follower)?)? > served && status["ready"] == PODS,
                "{status}"
            );
            Ok(())
        })
        .await?;
        self.shell(
            HOME,
            "kubectl -n shop wait fwl blog --for=condition=Protected --timeout=2m",
        )
        .await?;
        Ok([inside, outside])
    }
}
