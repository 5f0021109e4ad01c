//! The database has three instances in each member and `rejoin: Automatic`, without a quorum. A
//! primary that was cut off follows again without a command, and restic finds its lost rows in the
//! saved copy.

use anyhow::{Context as _, Result};

use super::{Clients, Drill, HOME, MEMBERS, ORDERS, Outcomes, setup};

/// Prints the directory of the saved copy's volume on its node.
const FIND_STORE: &str = "kubectl get pv -o jsonpath='{range .items[*]}{.spec.claimRef.name} {..path}{\"\\n\"}{end}' | \
    sed -n 's/^hanse-data-[^ ]* //p'";

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    let manifest = |store| {
        setup::example(store)
            .replace("maxLoss: 30s", "maxLoss: 30s, rejoin: Automatic")
            .replace("instances: 1", "instances: 3")
    };
    let fleet = setup::start_with(&[ORDERS], manifest).await?;
    let mut drill = Drill::new(fleet, &[ORDERS], Clients::InPods);
    for member in MEMBERS {
        drill.await_instances(member).await?;
    }
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    drill.start_clients().await?;
    drill.drain(&MEMBERS).await?;
    for member in MEMBERS {
        drill.await_instances(member).await?;
    }

    drill.connect("bergen", false).await?;
    drill.await_copies("riga", &[HOME], "Current").await?;
    drill.connect("bergen", true).await?;
    drill.await_copies("riga", &["bergen"], "Diverged").await?;
    drill.await_copies("riga", &["bergen"], "Pending").await?;
    drill.await_copies("riga", &["bergen"], "Current").await?;
    drill.judge("partition", &MEMBERS, Some("bergen")).await?;
    for member in MEMBERS {
        drill.await_instances(member).await?;
    }

    let lost = drill.writes[0].a_lost_write().context("no row was lost")?;
    let search = format!(
        "RESTIC_PASSWORD=hanse restic --no-lock --no-cache --repo \"$({FIND_STORE})/repository\" dump latest / | grep -caF '{lost}'"
    );
    drill.shell("bergen", &search).await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

impl Drill {
    async fn await_instances(&self, member: &str) -> Result<()> {
        let namespace = super::namespace_in(self.fleet.machine(member)?);
        let wait = format!(
            "kubectl -n {namespace} wait clusters.postgresql.cnpg.io/orders --timeout=4m --for"
        );
        let script = format!("{wait}=create; {wait}=jsonpath={{.status.readyInstances}}=3");
        self.shell(member, &script).await.map(drop)
    }
}
