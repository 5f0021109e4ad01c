//! Proposes a workload again although no user has edited it, because a referenced object has
//! changed, a key is retired, its Secrets are still in clear, or its main workload has other
//! limits.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    command::Command,
    id::{Generation, MemberName, WorkloadKey},
    level::Level,
    per_host::changed_keys,
    slice::{OwnedWorkload, Slice},
    state::Outcome,
    workload::PlacementRules,
};
use hanse_operator_member::cluster::{
    watched::ObjectKey,
    work_queue::{Next, WorkQueue},
};
use kube::runtime::events::{Event, EventType};
use tokio::time::Instant;

use super::{
    Observer,
    bundle::{is_main_current, main_of, rules_for_renewal},
    edit::Synced,
    object_key,
    round::{Round, RoundError, RoundFlow},
};
use crate::observe::PROPOSE_AGAIN;

const WERE_IN_CLEAR: &str = "its Secrets are sealed now. Until now every voter could read them, and older backups still hold them: change their values";

/// The warning for the users of a workload whose old key these members have. `None` if there is no
/// such member.
fn known_to(members: &BTreeSet<MemberName>) -> Option<String> {
    let names: Vec<_> = members.iter().take(8).map(ToString::to_string).collect();
    (!names.is_empty()).then(|| format!("its Secrets are sealed with a new key. The old key is known to {}, which may no longer host it or has rotated its own key: change the values", names.join(", ")))
}

/// The end of a round that has nothing to renew now. With a `pause` the round runs again after it.
fn postponed(round: &Round<'_>, pause: Option<Duration>) -> Option<RoundFlow> {
    let pause = pause?;
    round.problems.set(round.key, None);
    Some(RoundFlow::Finished(Next::After(pause)))
}

impl Observer<'_> {
    /// Marks the workloads of a namespace whose shareable objects change.
    pub(super) async fn mark_shareable(&self, work_queue: &WorkQueue<ObjectKey>) {
        let changed = WorkQueue::new();
        self.sealing.shareable.tell(&changed);
        loop {
            let objects = changed.gather(Duration::ZERO).await;
            work_queue.mark_all(
                self.objects
                    .keys()
                    .into_iter()
                    .filter(|(namespace, _)| objects.iter().any(|object| object.0 == *namespace)),
            );
        }
    }

    /// Marks the workloads whose readers change.
    pub(super) async fn mark_readers(&self, work_queue: &WorkQueue<ObjectKey>) {
        let mut changes = self.readers.changes();
        let mut last = changes.borrow_and_update().clone();
        while changes.changed().await.is_ok() {
            let newest = changes.borrow_and_update().clone();
            work_queue.mark_all(changed_keys(&last, &newest).map(object_key));
            last = newest;
        }
    }

    /// Whether this cluster looks after the workload: as its home, or as the first living cluster
    /// after the home was revoked.
    fn is_steward(&self, slice: &Slice, owned: &OwnedWorkload) -> bool {
        let here = &self.cluster.member;
        let first = || {
            slice
                .members
                .iter()
                .find(|(_, row)| {
                    row.owner == self.cluster.owner && row.lease.is_held() && !row.is_witness
                })
                .map(|(name, _)| name)
        };
        owned.home == *here
            || slice
                .members
                .get(&owned.home)
                .is_some_and(|row| row.lease.is_revoked())
                && first() == Some(here)
    }

    /// The members that have the key of the workload and should not have it any more.
    fn retired(&self, round: &Round<'_>, owned: &OwnedWorkload) -> BTreeSet<MemberName> {
        match (self.readers.of(round.key), &owned.spec.sealed) {
            (Some(noted), Some(sealed)) if noted.circle == sealed.circle => {
                noted.readers.retired.clone()
            }
            _ => BTreeSet::new(),
        }
    }

    /// How long the resealing for `retired` waits. It never waits for a cluster of this owner or
    /// for a revoked member.
    fn pause(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        retired: &BTreeSet<MemberName>,
    ) -> Option<Duration> {
        let is_paced = |member: &MemberName| {
            let row = slice.members.get(member);
            row.is_some_and(|row| row.owner != self.cluster.owner && !row.lease.is_revoked())
        };
        if retired.is_empty() || !retired.iter().all(is_paced) {
            return None;
        }
        let memory = self.memories.recall(round.at, round.object);
        memory.pace.rest(retired, Instant::now())
    }

    /// Marks all workloads when a member is revoked, because that ends the pause before a
    /// resealing.
    pub(super) fn mark_revocations(
        &self,
        seen: &Slice,
        newest: &Slice,
        work_queue: &WorkQueue<ObjectKey>,
    ) {
        let is_revoked = |slice: &Slice, member: &MemberName| {
            let row = slice.members.get(member);
            row.is_some_and(|row| row.lease.is_revoked())
        };
        if changed_keys(&seen.members, &newest.members)
            .any(|member| is_revoked(newest, member) && !is_revoked(seen, member))
        {
            work_queue.mark_all(self.objects.keys());
        }
    }

    /// Marks the companions of each edited main workload, and all companions when another cluster
    /// of this owner loses its lease.
    pub(super) fn mark_companions(
        &self,
        seen: &Slice,
        newest: &Slice,
        work_queue: &WorkQueue<ObjectKey>,
    ) {
        let is_held = |slice: &Slice, member: &MemberName| {
            let row = slice.members.get(member);
            row.is_some_and(|row| {
                row.owner == self.cluster.owner && row.lease.is_held() && !row.is_witness
            })
        };
        let is_lost = changed_keys(&seen.members, &newest.members)
            .any(|member| is_held(seen, member) && !is_held(newest, member));
        let generation =
            |slice: &Slice, key: &WorkloadKey| slice.workload(key).map(|row| row.generation);
        let mains: Vec<&WorkloadKey> = if is_lost {
            newest.workloads.keys().collect()
        } else {
            let changed = newest.changed_workloads(seen);
            changed
                .filter(|key| generation(seen, key) != generation(newest, key))
                .collect()
        };
        let companions: Vec<_> = mains
            .into_iter()
            .filter_map(|key| Some(newest.workload(key)?.spec.companions(key)))
            .flatten()
            .collect();
        if !companions.is_empty() {
            work_queue.mark_all(companions.iter().map(object_key));
        }
    }

    /// The rules that this cluster has to give a companion, if the ledger has other rules.
    /// `is_synced` says that the object has no edit.
    ///
    /// Only the home knows the companion's own rules, so only the home widens it. While the home is
    /// lost, the home of the main workload narrows it.
    fn due_rules(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        owned: &OwnedWorkload,
        is_synced: bool,
    ) -> Option<PlacementRules> {
        let main = main_of(slice, round.key, &owned.spec).filter(|_| !owned.removed)?;
        let here = &self.cluster.member;
        let home = slice.members.get(&owned.home);
        let stands_in = main.home == *here && home.is_some_and(|row| !row.lease.is_held());
        if !stands_in && !self.is_steward(slice, owned) {
            return None;
        }
        let mut own = owned.spec.placement.clone();
        if let Some(object) = round.object.filter(|_| is_synced && owned.home == *here) {
            let memory = self.memories.recall(round.at, round.object);
            own = self
                .written((round.key, object), &memory, slice)
                .spec
                .ok()?
                .placement;
        }
        let rules = rules_for_renewal(&own, &main.spec.placement);
        (rules != owned.spec.placement).then_some(rules)
    }

    /// Renews a workload. `None` if nothing is due. `synced` is the mark of an object that equals
    /// the ledger.
    pub(super) async fn renew(
        &self,
        round: &Round<'_>,
        slice: &Slice,
        synced: Option<Synced>,
    ) -> Result<Option<RoundFlow>, RoundError> {
        let Some(owned) = round.owned.filter(|_| self.uplink.is_strict()) else {
            return Ok(None);
        };
        let is_home = owned.home == self.cluster.member;
        let is_steward = self.is_steward(slice, owned);
        let is_in_clear = is_steward && owned.spec.has_clear_values();
        let mut retired = if is_steward {
            self.retired(round, owned)
        } else {
            BTreeSet::new()
        };
        let pause = self.pause(round, slice, &retired);
        let needs_new_key = is_in_clear || !retired.is_empty() && pause.is_none();
        let has_old_signature = is_home
            && slice
                .members
                .get(&owned.home)
                .is_some_and(|row| row.key != owned.proof.issuer);
        let reads_here = owned
            .spec
            .manifests
            .iter()
            .filter_map(|manifest| manifest.reference_source())
            .any(|source| {
                source == self.cluster.member.as_str()
                    || owned.spec.has_source_in(&self.cluster.member)
            });
        let rules = self.due_rules(round, slice, owned, synced.is_some());
        if rules.is_none() && !needs_new_key && !has_old_signature && !reads_here {
            return Ok(postponed(round, pause));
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
            return Ok(Some(RoundFlow::Finished(Next::After(PROPOSE_AGAIN))));
        }
        if !self.is_genuine(slice, round.key, owned).await
            || rules.is_some() && !is_main_current(self.uplink, slice, round.key, &owned.spec).await
        {
            return Ok(Some(RoundFlow::Finished(Next::Retry)));
        }
        let spec = match self
            .sealing
            .renewed(round.key, &owned.spec, rules, needs_new_key)
            .await
        {
            Ok(spec) if spec == *owned.spec && !has_old_signature => {
                return Ok(postponed(round, pause));
            }
            Ok(spec) => spec,
            Err(error) => return Ok(Some(round.unsealed(&error))),
        };
        let shut_out = match self.sealing.shut_out(round.key, &owned.spec, &spec).await {
            Ok(members) => members,
            Err(error) => return Ok(Some(round.unsealed(&error))),
        };
        if !self.is_current(round, owned).await {
            return Ok(Some(RoundFlow::Finished(Next::Retry)));
        }
        if spec.sealed == owned.spec.sealed {
            retired.clear();
        }
        let exposure = if is_in_clear {
            Some(WERE_IN_CLEAR.to_owned())
        } else {
            known_to(&(&retired | &shut_out))
        };
        // The home keeps the object as its user wrote it. A copy follows the ledger, and so loses
        // values in clear.
        let kept = synced.filter(|_| is_home);
        let command = Command::PutWorkload {
            key: round.key.clone(),
            base: owned.generation,
            spec,
        };
        let step = self.propose_renewal(round, command, exposure, kept).await?;
        if matches!(step, RoundFlow::Again) {
            round.remember(|memory| memory.pace.note(&retired, Instant::now()));
        }
        Ok(Some(step))
    }

    /// Proposes a renewal. Then publishes the warning `exposure`, and moves the mark `kept` to the
    /// new generation. The step is [`RoundFlow::Again`] only if the ledger has accepted the
    /// renewal.
    async fn propose_renewal(
        &self,
        round: &Round<'_>,
        command: Command,
        exposure: Option<String>,
        kept: Option<Synced>,
    ) -> Result<RoundFlow, RoundError> {
        let generation = match self.uplink.propose(command).await? {
            Outcome::Accepted { index } => Generation(index),
            Outcome::Rejected { rejection } => {
                round.complain("Rejected", rejection.to_string());
                return Ok(RoundFlow::Finished(Next::After(PROPOSE_AGAIN)));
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
        Ok(RoundFlow::Again)
    }
}
