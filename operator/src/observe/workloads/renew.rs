//! Puts a workload again that no user has edited: a referenced object has changed, a key is retired, or its Secrets are still in clear.

use std::time::Duration;

use hanse_core::{
    command::Command,
    id::Generation,
    level::Level,
    per_host::changed_keys,
    slice::{OwnedWorkload, Slice},
    state::Outcome,
};
use kube::runtime::events::{Event, EventType};

use super::{Observer, object_key};
use crate::{
    cluster::{
        agenda::{Agenda, Next},
        watched::ObjectKey,
    },
    observe::{
        answered::PROPOSE_AGAIN,
        edit::Synced,
        round::{Round, RoundError, Step},
    },
};

const WERE_IN_CLEAR: &str = "its Secrets are sealed now. Until now every voter could read them, and older backups still hold them: change their values";

impl Observer<'_> {
    /// Marks the workloads of a namespace whose shareable objects change.
    pub(super) async fn mark_shareable(&self, agenda: &Agenda<ObjectKey>) {
        let changed = Agenda::new();
        self.sealing.shareable.tell(&changed);
        loop {
            let objects = changed.gather(Duration::ZERO).await;
            agenda.mark_all(
                self.objects
                    .keys()
                    .into_iter()
                    .filter(|(namespace, _)| objects.iter().any(|it| it.0 == *namespace)),
            );
        }
    }

    /// Marks the workloads whose readers change.
    pub(super) async fn mark_readers(&self, agenda: &Agenda<ObjectKey>) {
        let mut changes = self.readers.changes();
        let mut last = changes.borrow_and_update().clone();
        while changes.changed().await.is_ok() {
            let newest = changes.borrow_and_update().clone();
            agenda.mark_all(changed_keys(&last, &newest).map(object_key));
            last = newest;
        }
    }

    /// Whether this cluster looks after the workload: as its home, or as the first living cluster after the home was revoked.
    fn is_steward(&self, slice: &Slice, owned: &OwnedWorkload) -> bool {
        let here = &self.cluster.member;
        let first = || {
            slice
                .members
                .iter()
                .find(|(_, row)| row.owner == self.cluster.owner && row.lease.is_held())
                .map(|(name, _)| name)
        };
        owned.home == *here
            || slice
                .members
                .get(&owned.home)
                .is_some_and(|row| row.lease.is_revoked())
                && first() == Some(here)
    }

    /// The warning for its users if the workload needs a new key.
    fn exposure(&self, round: &Round<'_>, owned: &OwnedWorkload) -> Option<String> {
        let Some(sealed) = &owned.spec.sealed else {
            return owned
                .spec
                .has_clear_values()
                .then(|| WERE_IN_CLEAR.to_owned());
        };
        let noted = self
            .readers
            .of(round.key)
            .filter(|it| it.circle == sealed.circle)?;
        let retired: Vec<_> = noted
            .readers
            .retired
            .iter()
            .take(8)
            .map(ToString::to_string)
            .collect();
        (!retired.is_empty()).then(|| format!("its Secrets are sealed with a new key. The old key is known to {}, which may no longer host it or has rotated its own key: change the values", retired.join(", ")))
    }

    /// Renews a workload. `None` if nothing is due. `synced` is the mark of an object that equals the ledger.
    pub(super) async fn renew(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        synced: Option<Synced>,
    ) -> Result<Option<Step>, RoundError> {
        let Some(owned) = round.owned.filter(|_| self.uplink.is_strict()) else {
            return Ok(None);
        };
        let is_home = owned.home == self.cluster.member;
        let exposure = self
            .is_steward(slice, owned)
            .then(|| self.exposure(round, owned))
            .flatten();
        let has_old_signature = is_home
            && slice
                .members
                .get(&owned.home)
                .is_some_and(|row| row.key != owned.proof.issuer);
        let reads_here = owned
            .spec
            .manifests
            .iter()
            .any(|it| it.reference_source() == Some(self.cluster.member.as_str()));
        if exposure.is_none() && !has_old_signature && !reads_here {
            return Ok(None);
        }
        // Sealing would move the workload away from a host that cannot open it.
        if owned.spec.has_clear_values()
            && owned.hosts.keys().any(|host| {
                slice
                    .members
                    .get(host)
                    .is_some_and(|row| row.lease.is_held() && row.level < Level::TRUST)
            })
        {
            return Ok(Some(Step::Finished(Next::After(PROPOSE_AGAIN))));
        }
        if !self.is_genuine(slice, round.key, owned).await {
            return Ok(Some(Step::Finished(Next::Retry)));
        }
        let spec = match self
            .sealing
            .renewed(round.key, &owned.spec, exposure.is_some())
            .await
        {
            Ok(spec) if spec == *owned.spec && !has_old_signature => return Ok(None),
            Ok(spec) => spec,
            Err(error) => return Ok(Some(round.unsealed(&error))),
        };
        if !self.is_current(round, owned).await {
            return Ok(Some(Step::Finished(Next::Retry)));
        }
        // The home keeps the object as its user wrote it. A copy follows the ledger, and so loses values in clear.
        let kept = synced.filter(|_| is_home);
        let command = Command::PutWorkload {
            key: round.key.clone(),
            base: owned.generation,
            spec,
        };
        self.propose_renewal(round, command, exposure, kept)
            .await
            .map(Some)
    }

    /// Proposes a renewal. Then publishes the warning `exposure`, and moves the mark `kept` to the new generation.
    async fn propose_renewal(
        &self,
        round: &Round<'_>,
        command: Command,
        exposure: Option<String>,
        kept: Option<Synced>,
    ) -> Result<Step, RoundError> {
        let generation = match self.uplink.propose(command).await? {
            Outcome::Accepted { index } => Generation(index),
            Outcome::Rejected { rejection } => {
                round.complain("Rejected", rejection.to_string());
                return Ok(Step::Finished(Next::After(PROPOSE_AGAIN)));
            }
        };
        if exposure.is_some()
            && let Some(object) = round.object
        {
            let event = Event {
                type_: EventType::Warning,
                reason: "RotateSecrets".into(),
                note: exposure,
                action: "Seal".into(),
                secondary: None,
            };
            round.publish(object, event).await;
        }
        round.remember(|memory| memory.decided = generation.0);
        if let Some((object, synced)) = round.object.zip(kept) {
            round
                .note_synced(
                    object,
                    Synced {
                        generation,
                        ..synced
                    },
                )
                .await?;
        }
        Ok(Step::Again)
    }
}
