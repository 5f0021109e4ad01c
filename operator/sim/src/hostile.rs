//! An owner with one of three votes that tries to break the promise of `SECURITY.md`, and the two
//! honest owners.
//!
//! It has the voter `amber`, which leads in most seeds, and the plain member `dune`. Both forge
//! calls between voters ([`calls`]), and `amber` lies to members ([`lies`]).

pub mod calls;
pub mod lies;
pub mod targets;

use hanse_crds::{FederatedWorkload, Federation, HostingPolicy, names};
use hanse_operator::uplink::Uplink;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{
    clients::insist,
    member::SimulatedMember,
    world::{LEASE, LOOK_EVERY},
};

pub use crate::world::HOSTILE_OWNER as OWNER;

/// Its voter.
pub const VOTER: &str = "amber";

/// The home of the workload that it must neither read nor delete, and the other host.
pub const HOSTS: [&str; 2] = ["birch", "cedar"];

/// The name of that workload and of its objects.
pub const VAULT: &str = "duplicated-vault";

/// The value of its Secret, in Base64.
pub const SECRET: &str = "bWFya2VkLXNlY3JldC12YWx1ZQ==";

/// Grants all kinds of the vault to everybody, and applies the vault in its home.
pub async fn furnish(member: &SimulatedMember) {
    let (client, apply) = (member.api.client(), PatchParams::apply("kubectl"));
    let kinds = json!([{"group": "", "kind": "Secret"}, {"group": "", "kind": "PersistentVolumeClaim"}, {"group": "", "kind": "Service"}]);
    let grant = json!({"name": "all", "owner": "*", "namespaces": ["*"], "kinds": kinds, "podSecurity": "Privileged"});
    let policy = json!({"apiVersion": names::API_VERSION, "kind": "HostingPolicy", "metadata": {"name": VAULT}, "spec": {"grants": [grant]}});
    let policies: Api<HostingPolicy> = Api::all(client.clone());
    insist(async || {
        policies
            .patch(VAULT, &apply, &Patch::Apply(&policy))
            .await
            .map(drop)
    })
    .await;
    if member.name != HOSTS[0] || member.scene.siege().lie.is_some() {
        return;
    }
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": VAULT}, "data": {"password": SECRET}});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": VAULT}, "spec": {}});
    let spec = json!({"manifests": [secret, claim], "placement": {"mode": "Duplicated", "owners": ["gamma"]}});
    let vault = json!({"apiVersion": names::API_VERSION, "kind": "FederatedWorkload", "metadata": {"name": VAULT}, "spec": spec});
    let workloads: Api<FederatedWorkload> = Api::namespaced(client, "shop");
    insist(async || {
        workloads
            .patch(VAULT, &apply, &Patch::Apply(&vault))
            .await
            .map(drop)
    })
    .await;
}

/// Watches the lease of an honest member, and votes to expel when the time has come.
pub async fn defend(member: &SimulatedMember, uplink: &Uplink) {
    while !member.scene.siege().expels {
        if uplink.standing().borrow().lease_ends > Some(Instant::now() + LEASE) {
            member.scene.change_siege(|it| {
                it.breach = Some(format!(
                    "{} holds a lease that no leader granted",
                    member.name
                ));
            });
        }
        sleep(LOOK_EVERY).await;
    }
    let federations: Api<Federation> = Api::all(member.api.client());
    let vote = Patch::Merge(
        json!({"metadata": {"annotations": {format!("expel{}{OWNER}", names::VOTE_INFIX): names::TRUE}}}),
    );
    insist(async || {
        federations
            .patch(names::FEDERATION_NAME, &PatchParams::default(), &vote)
            .await
            .map(drop)
    })
    .await;
}
