//! The file server with its fence, its movers and the gateways loses power in clusters as providers
//! make them.

use std::iter::zip;

use anyhow::{Result, ensure};

use super::{Clients, Drill, FILES, HOME, MEMBERS, Outcomes, setup};
use crate::{
    real::{RealFleet, switch::Family},
    yaml,
};

/// The only user of each member's pods, from ranges like those of `OpenShift`.
const USERS: [u64; 3] = [1_000_680_000, 1_001_230_000, 1_000_910_000];

/// Nodes, pods and Services have IPv6 addresses only.
pub async fn with_ipv6_only() -> Result<Outcomes> {
    let fleet = setup::boot_with("ipv6", &[FILES], Family::Ipv6, &[]).await?;
    lose_power(setup::install_with(fleet, &[FILES], setup::example).await?).await
}

/// Each cluster assigns another user to its pods, and refuses all other users. The application
/// names no user.
pub async fn with_assigned_users() -> Result<Outcomes> {
    let fleet = setup::boot("users", &[FILES]).await?;
    for (machine, user) in zip(&fleet.machines, USERS) {
        // The chart knows OpenShift by this API group.
        let api = yaml::foreign_definition("security.openshift.io", "Constraint");
        machine.apply(&api).await?;
        let policies = include_str!("assigned_users.yaml").replace("USER", &user.to_string());
        machine.apply(&policies).await?;
    }
    let without_user =
        |store| setup::example(store).replace("runAsUser: 1000, fsGroup: 1000, ", "");
    let fleet = setup::install_with(fleet, &[FILES], without_user).await?;
    for (machine, user) in zip(&fleet.machines, USERS) {
        let get = "kubectl -n hanse-system get pods -o jsonpath={..runAsUser}";
        let users = machine.shell(get).await?;
        ensure!(
            users == format!("{user} {user} {user}"),
            "the two operators and the gateway run as {users}"
        );
    }
    lose_power(fleet).await
}

async fn lose_power(fleet: RealFleet) -> Result<Outcomes> {
    let mut drill = Drill::new(fleet, &[FILES], Clients::InPods);
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    drill.start_clients().await?;
    drill.drain(&MEMBERS).await?;
    drill.fleet.power_off("bergen").await?;
    drill.await_failover("riga").await?;
    drill
        .judge("power_loss", &[HOME, "riga"], Some("bergen"))
        .await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}
