//! Two workloads of an honest owner that the hostile owner claims to have hosted, and tries to roll
//! back: a `Single` with data, and a workload with a host name. Each has a second version with one
//! more claim, which another cluster of that owner signs.

use hanse_core::{
    id::WorkloadKey,
    state::{Removal, State},
    statement::Statement,
};
use hanse_crds::{FederatedWorkload, names};
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{HOSTS, OWNER};
use crate::{clients::insist, member::SimulatedMember, world::LOOK_EVERY};

/// The cluster that signs the second versions. It has no vote, and the hostile owner has stolen its
/// first key.
pub const EDITOR: &str = "elm";

/// The names of the workloads.
pub const NAMES: [&str; 2] = ["single-orders", "duplicated-site"];

/// The key of one of these workloads.
#[must_use]
pub fn key_of(name: &str) -> Option<WorkloadKey> {
    format!("beta/shop/{name}").parse().ok()
}

/// The claim that only the second version of a workload has.
#[must_use]
pub fn later_claim(name: &str) -> String {
    format!("{name}-later")
}

fn claim(name: &str) -> Value {
    let spec = json!({"resources": {"requests": {"storage": "1Gi"}}});
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec})
}

/// The hostile owner is no allowed owner of the `Single`. It is an allowed owner of the site, but
/// outside its domicile.
fn spec(name: &str, claims: &[String]) -> Value {
    let mut manifests: Vec<Value> = claims.iter().map(|name| claim(name)).collect();
    if name == NAMES[1] {
        let service = json!({"type": "LoadBalancer", "ports": [{"port": 80}]});
        manifests.push(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": service}));
        let traffic =
            json!([{"host": "shop.example.com", "to": {"kind": "Service", "name": name}}]);
        return json!({"manifests": manifests, "placement": {"mode": "Duplicated", "domicile": ["FR"]}, "traffic": traffic});
    }
    let volume =
        |claim: &String| json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}});
    let pod = json!({"terminationGracePeriodSeconds": 1, "volumes": claims.iter().map(volume).collect::<Vec<_>>()});
    let deployment = json!({"replicas": 1, "template": {"spec": pod}});
    manifests.push(json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": deployment}));
    json!({"manifests": manifests, "placement": {"mode": "Single", "owners": []}, "failover": {"standby": 1}, "data": {"driver": "Volumes"}})
}

/// Applies the first versions in their home, and the second versions in the editor once the
/// simulation has noted the first.
pub async fn furnish(member: &SimulatedMember) {
    let is_editor = member.name == EDITOR;
    let siege = member.scene.siege();
    if siege.lie.is_some()
        || !is_editor && (member.name != HOSTS[0] || !siege.first_versions.is_empty())
    {
        return;
    }
    while is_editor && member.scene.siege().first_versions.is_empty() {
        sleep(LOOK_EVERY).await;
    }
    let workloads: Api<FederatedWorkload> = Api::namespaced(member.api.client(), "shop");
    for name in NAMES {
        let mut claims = vec![name.to_owned()];
        claims.extend(is_editor.then(|| later_claim(name)));
        let workload = json!({"apiVersion": names::API_VERSION, "kind": "FederatedWorkload", "metadata": {"name": name}, "spec": spec(name, &claims)});
        let apply = PatchParams::apply("kubectl");
        // The editor's object must be the operator's copy, which a merge patch waits for.
        let patch = if is_editor {
            Patch::Merge(&workload)
        } else {
            Patch::Apply(&workload)
        };
        insist(async || workloads.patch(name, &apply, &patch).await.map(drop)).await;
    }
}

/// No member of the hostile owner has a right of a host of these workloads.
pub fn check_hosts(state: &State) -> Result<(), String> {
    let hostile = state.members.iter();
    for (member, row) in hostile.filter(|(_, row)| row.owner.as_str() == OWNER) {
        for workload in NAMES.into_iter().filter_map(key_of) {
            let removal = state.removals.get(&workload, member);
            if removal.is_some_and(Removal::may_run_single) {
                return Err(format!("{member} can block the failover of {workload}"));
            }
            let (name, key) = (workload.to_string(), row.key);
            if (Statement::Hosts { workload, key }).holds(state) {
                return Err(format!("{member} is certified as a host of {name}"));
            }
        }
    }
    Ok(())
}
