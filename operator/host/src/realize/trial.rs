//! Answers the leader's trials. A trial asks how this cluster would change under a placement that
//! nobody has decided.

use std::time::Duration;

use hanse_core::trial::{Trial, Tried};
use tokio::time::timeout;

use super::{
    apply::Host,
    build::{
        build,
        verify::{VerifyInputs, verify},
    },
    guests::Guests,
    inputs::Inputs,
    stores::Stores,
};

/// How long a trial may take; the leader waits a little longer.
const WITHIN: Duration = Duration::from_secs(15);

pub(super) struct Trials<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) inputs: &'a Inputs<'a>,
    pub(super) guests: &'a Guests<'a>,
    pub(super) host: &'a Host<'a>,
}

impl Trials<'_> {
    /// Answers one trial at a time. Runs until the future is dropped.
    pub(super) async fn answer_trials(&self) {
        loop {
            let asked = self.stores.uplink.next_trial().await;
            let tried = timeout(WITHIN, Box::pin(self.try_out(&asked.trial))).await;
            let tried = tried.unwrap_or_else(|_| {
                let within = WITHIN.as_secs();
                Err(format!("its API server timed out after {within} s"))
            });
            let tried = tried.unwrap_or_else(Tried::refused);
            self.stores.uplink.tried(&asked, tried).await;
        }
    }

    /// Dry-runs the placement of a trial. The error says why this host would refuse the whole
    /// workload.
    async fn try_out(&self, trial: &Trial) -> Result<Tried, String> {
        let ledger = self.stores.ledger;
        let Trial {
            workload,
            placement,
        } = trial;
        let slice = ledger.slice().ok_or("it has not joined a federation yet")?;
        let dereferenced = self.inputs.dereference(&slice, workload, placement).await;
        let dereferenced = dereferenced
            .ok_or("it has not read its own policies yet, or cannot verify your cluster yet")?;
        let verified = verify(VerifyInputs {
            is_trial: true,
            ..dereferenced
        });
        let verified = verified.map_err(|refusal| refusal.to_string())?;
        self.guests
            .would_admit(&verified)
            .map_err(|refusal| refusal.to_string())?;
        self.host.dry_run(build(verified)).await
    }
}
