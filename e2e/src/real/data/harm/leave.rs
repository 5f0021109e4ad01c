//! The owner leaves Hanse, and its applications have to survive their next restart.

use anyhow::{Result, ensure};

use super::{Bench, PROTECTED, REMOTE};
use crate::real::data::HOME;

const DELETE: &str = "kubectl -n shop annotate fwl files orders hanse.dev/on-delete=Orphan
    kubectl -n shop delete fwl --all --timeout=3m";

/// The containers that Hanse has added to running pods.
const ADDED: &str = "kubectl -n shop get pods -o jsonpath='{..spec.initContainers[*].name} {..spec.containers[*].name}' | grep -oE 'hanse-[a-z]+|mover' || true";

const CLAIMS: &str = "kubectl -n amber--shop get pvc -o name";

impl Bench {
    pub(super) async fn leave(&mut self) -> Result<()> {
        let since_ms = self.begin().await?;
        self.has_remote_client = false;
        self.drill.shell(HOME, DELETE).await?;
        self.drill.await_output(HOME, ADDED, "").await?;
        self.await_writes().await?;
        self.measure("orphaned", since_ms, &[]).await?;
        self.erase_copies().await?;

        let since_ms = self.begin().await?;
        let restart = "helm uninstall hanse -n hanse-system --wait; kubectl -n shop delete pod plain-0 twin-0 fenced-0 files-0 orders-1";
        self.drill.shell(HOME, restart).await?;
        self.await_writes().await?;
        self.measure("uninstalled_and_restarted", since_ms, &[])
            .await
    }

    async fn erase_copies(&self) -> Result<()> {
        let events = self
            .drill
            .shell(
                HOME,
                "kubectl -n shop get events --field-selector reason=CopiesStay",
            )
            .await?;
        ensure!(
            events.matches(REMOTE).count() == PROTECTED.len(),
            "{events}"
        );
        let kept = self.drill.shell(REMOTE, CLAIMS).await?;
        ensure!(
            PROTECTED.iter().all(|store| kept.contains(store.name)),
            "{kept}"
        );
        for store in PROTECTED {
            self.drill
                .shell(
                    HOME,
                    &format!("kubectl hanse erase shop/{} {REMOTE} --yes", store.name),
                )
                .await?;
        }
        self.drill.await_output(REMOTE, CLAIMS, "").await
    }
}
