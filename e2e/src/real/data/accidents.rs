//! A primary loses its claims, a follower loses its claim, and a workload is deleted and created
//! again. No copy may be erased.

use anyhow::{Result, ensure};
use k8s_openapi::jiff::Timestamp;

use super::{
    Clients, Drill, FILES, HOME, MEMBERS, ORDERS, Outcomes, as_of, copy_in, setup, writes,
};
use crate::condition::{SOON, await_condition};

/// Deletes the claim of the file server. The claim goes once its pods have gone, and Kubernetes or
/// Hanse makes it again.
const LOSE_CLAIM: &str = "kubectl -n amber--shop delete pvc data-files-0 --wait=false && \
     uid=$(kubectl -n amber--shop get pvc data-files-0 -o jsonpath={.metadata.uid}) && \
     kubectl -n amber--shop delete pod -l hanse.dev/data-node --wait=false && \
     kubectl -n amber--shop wait pvc data-files-0 --for=delete --timeout=1m || \
     [ \"$(kubectl -n amber--shop get pvc data-files-0 -o jsonpath={.metadata.uid})\" != \"$uid\" ]";

/// Runs all accidents.
pub async fn run() -> Result<Outcomes> {
    let stores = [FILES, ORDERS];
    let mut drill = Drill::new(setup::start(&stores).await?, &stores, Clients::InPods);
    drill
        .await_copies(HOME, &["bergen", "riga"], "Current")
        .await?;
    drill.start_clients().await?;
    drill.hand_over("bergen", &[HOME, "riga"]).await?;
    drill.lose_the_primarys_claims().await?;
    drill.resync("riga", "bergen").await?;

    drill.shell("bergen", LOSE_CLAIM).await?;
    drill.await_new_copy("bergen").await?;
    drill.await_copies("riga", &["bergen"], "Current").await?;
    drill.hand_over("bergen", &[HOME, "riga"]).await?;

    drill
        .shell(HOME, "kubectl delete fwl files -n shop")
        .await?;
    let home = drill.fleet.machine(HOME)?;
    home.apply(&setup::example(FILES)).await?;
    drill
        .await_copies("bergen", &[HOME, "riga"], "Current")
        .await?;
    drill.judge("created_again", &MEMBERS, None).await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

impl Drill {
    /// Waits for a copy of the files that began after this call. The status shows the copy of a
    /// lost claim for a few seconds more.
    async fn await_new_copy(&self, member: &str) -> Result<()> {
        let began = Timestamp::now();
        await_condition(&format!("{member} has a new copy"), SOON, async || {
            let status = self.status(FILES).await?;
            ensure!(as_of(copy_in(&status, member)?)? > began, "{status}");
            Ok(())
        })
        .await?;
        Ok(())
    }

    async fn promote(&self, member: &str) -> Result<()> {
        for writes in &self.writes {
            let name = writes.store.name;
            let promote = format!("kubectl hanse promote shop/{name} {member} --yes");
            let said = self.shell(HOME, &promote).await?;
            ensure!(said.contains(&format!("ready in {member}")), "{said}");
        }
        Ok(())
    }

    pub(super) async fn hand_over(&mut self, member: &str, followers: &[&str]) -> Result<()> {
        self.promote(member).await?;
        self.await_copies(member, followers, "Current").await?;
        self.judge("handover", &MEMBERS, None).await
    }

    /// The primaries in bergen must take no write, and riga's copies must start with every write
    /// before their time.
    async fn lose_the_primarys_claims(&mut self) -> Result<()> {
        self.shell("bergen", LOSE_CLAIM).await?;
        let delete = "kubectl -n amber--shop delete clusters.postgresql.cnpg.io orders --cascade=foreground --wait=false";
        self.shell("bergen", delete).await?;
        self.await_message("Protected", "bergen: ").await?;
        self.await_copies_of("bergen", 0, &[HOME, "riga"], "Behind")
            .await?;
        let lost_ms = writes::now_ms()? - 10_000;
        self.read_logs()?;
        let mut bounds = Vec::new();
        for writes in &self.writes {
            let name = writes.store.name;
            for member in MEMBERS {
                let wrote = writes.ensure_clients_wrote(&[member], lost_ms);
                ensure!(wrote.is_err(), "{name} takes writes without its data");
            }
            let resync = format!("! kubectl hanse resync shop/{name} riga --yes 2>&1");
            let said = self.shell(HOME, &resync).await?;
            ensure!(said.contains("last good copy"), "{said}");
            let status = self.status(writes.store).await?;
            let copied = as_of(copy_in(&status, "riga")?)?;
            bounds.push(Some(copied.as_millisecond().try_into()?));
        }
        self.promote("riga").await?;
        self.await_failover("riga").await?;
        self.await_clients(&MEMBERS).await?;
        self.judge_by("lost_claims", &bounds).await
    }
}
