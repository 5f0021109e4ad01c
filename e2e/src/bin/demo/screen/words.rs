//! The sentences that explain the demo to a newcomer.

use std::time::Duration;

use hanse_e2e::workspace;

use crate::{FLEET, event::Summary, stage::Scene};

/// An effect with the time since its cause, and the places of the replicas if all are ready.
pub(super) fn effect(text: &str, took: Duration, scene: &Scene) -> String {
    let line = format!("{text}, after {:.1} s", took.as_secs_f64());
    if scene.ready() < scene.deployed() {
        return line;
    }
    let mut places = Vec::new();
    for member in &scene.members {
        if let Some(deployment) = &member.deployment {
            places.push(format!("{} in {}", deployment.ready, member.name));
        }
    }
    format!("{line} (ready replicas: {})", places.join(", "))
}

pub(super) fn summary(summary: Summary) -> String {
    let requests = summary.requests;
    let client = if requests.failed == 0 {
        format!("None of the client's {} requests failed.", requests.sent)
    } else {
        format!(
            "{} of the client's {} requests failed, all within {:.1} s of the kill.",
            requests.failed,
            requests.sent,
            requests.outage.as_secs_f64()
        )
    };
    format!(
        "The leader's cluster was killed. The clusters of the two other owners ran all replicas {:.1} s later, without a hub.\n\
         {client}\n\
         The killed cluster was a member again {:.1} s after its restart.",
        summary.ready.as_secs_f64(),
        summary.healed.as_secs_f64(),
    )
}

/// `kubeconfigs` has the name and the kubeconfig of each member that is left running.
pub(super) fn next_commands(kubeconfigs: &[(String, String)]) -> String {
    if kubeconfigs.is_empty() {
        return "Next, keep the clusters running and look around, or try real pods with data (docs/getting-started/kind.md):\n  \
                cargo demo --keep"
            .to_owned();
    }
    let programs = workspace::target_dir().join(FLEET);
    let mut lines = vec![
        "Next, choose one of the clusters, and look at the federation:".to_owned(),
        format!("  export PATH={}:$PATH", programs.display()),
    ];
    for (member, path) in kubeconfigs {
        lines.push(format!("  export KUBECONFIG={path}  # {member}"));
    }
    lines.push("  kubectl hanse status".to_owned());
    lines.push("To end the clusters, run `cargo demo --stop`.".to_owned());
    lines.join("\n")
}
