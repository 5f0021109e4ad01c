//! The tasks of a member without a cluster: it describes itself, and passes the leadership on.

use std::time::Duration;

use anyhow::ensure;
use hanse_core::{command::Command, election::HEARTBEAT, state::Outcome};
use tokio::{sync::watch, time::sleep};
use tracing::{info, warn};

use super::Attachment;
use crate::replicate::ledger::Ledger;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The time after a proposal or a handover. Each handover gives a lost member another whole lease,
/// so a failover needs a longer pause.
const PAUSE: Duration = Duration::from_secs(30);

/// Runs until the witness stops. Fails if the ledger knows this member as a cluster.
pub(super) async fn run(
    member: Attachment,
    ledger: watch::Receiver<Option<Ledger>>,
) -> anyhow::Result<()> {
    tokio::select! {
        () = member.stop.cancelled() => Ok(()),
        () = pass_on_the_leadership(ledger) => Ok(()),
        ended = describe(&member) => ended,
    }
}

async fn describe(member: &Attachment) -> anyhow::Result<()> {
    let (settings, level) = (&member.settings, member.environment.build.level);
    let mut slices = member.uplink.slice();
    loop {
        let slice = slices.borrow_and_update().clone();
        if let Some(row) = slice
            .as_ref()
            .and_then(|slice| slice.members.get(&settings.name))
        {
            ensure!(
                row.is_witness,
                "the data directory {} holds the key of a cluster; give a witness a directory of its own",
                settings.data_dir.display()
            );
            if (&row.attributes, row.version.as_str(), row.level)
                != (&settings.attributes, VERSION, level)
            {
                let command = Command::Describe {
                    attributes: settings.attributes.clone(),
                    version: VERSION.to_owned(),
                    level,
                    memory: 0,
                };
                if let Ok(Outcome::Rejected { rejection }) = member.uplink.propose(command).await {
                    warn!(%rejection, "the ledger rejected this member's description");
                }
                sleep(PAUSE).await;
                continue;
            }
        }
        if slices.changed().await.is_err() {
            return Ok(());
        }
    }
}

/// A witness is elected only while no cluster can win, as when it alone has the last entries of the
/// log.
async fn pass_on_the_leadership(ledger: watch::Receiver<Option<Ledger>>) {
    let mut former = None;
    loop {
        sleep(HEARTBEAT).await;
        let Some(ledger) = ledger.borrow().clone() else {
            continue;
        };
        let leadership = *ledger.leadership().borrow();
        if !leadership.is_self {
            former = leadership.leader.or(former);
        } else if let Some(successor) = ledger.cluster_that_can_lead(former) {
            info!(%successor, "this witness passes the leadership on");
            _ = ledger.transfer_leadership(successor).await;
            drop(ledger);
            sleep(PAUSE).await;
        }
    }
}
