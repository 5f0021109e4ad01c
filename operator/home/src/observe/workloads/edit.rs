//! The decision about one `FederatedWorkload`, from the object and the ledger's row.
//!
//! Pure: [`decide`] turns [`Facts`] into a [`Plan`], which `workloads` executes. Two facts take
//! calls to the voters, so they are left out at first. If the decision depends on such a fact, the
//! plan asks for it, and the caller decides again.
//!
//! # Telling an edit from a write of the operator
//!
//! The operator writes the annotation `hanse.dev/synced: "<generation>:<digest>"` in the same
//! update as the spec that it describes. While the spec still has that digest, the object is
//! unedited. If the digest differs, a user edited the object on top of that generation. A new
//! object has no annotation and is an edit of generation 0.
//!
//! # A workload that is no longer in the ledger
//!
//! Hosts never treat a missing row as a removal. The object here is only a copy of a row, so it is
//! deleted when the row was removed, but only on proof. Generations are log indices: an object that
//! carries generation `g` of this federation was committed at index `g`. If a slice at an index of
//! at least `g` lacks the row, a removal was committed in between, because nothing else removes a
//! row. Two conditions follow. The federation must be the same (annotation `hanse.dev/federation`):
//! a federation founded anew does not have the older generations and treats the objects as new. The
//! slice must be at least as new as `g`: an older slice proves nothing. An object without the
//! annotation is new, and so is a copy under another name, or an object that was restored in its
//! home: the annotation `hanse.dev/object` names another object.
//!
//! A ledger that went on without a majority of its voters (docs/adr/0026) may lack their last
//! decisions. So it proves nothing about generations that its replica had not reached: an object
//! that carries such a generation is an edit on top of the ledger's version.

use std::{fmt, str::FromStr};

use hanse_core::{
    id::{Digest, FederationId, Generation, WorkloadKey},
    slice::{OwnedWorkload, Slice},
    state::Succession,
    workload::{SpecError, WorkloadSpec},
};
use hanse_crds::{FederatedWorkload, names};
use kube::ResourceExt;
use tokio::time::Instant;

use super::{
    gitops::{Action, GitOpsFacts, Lag, Version},
    pace::Pace,
};

mod applied;

/// Annotation on a workload: the federation whose generation [`names::SYNCED_ANNOTATION`] names.
pub(crate) const FEDERATION_ANNOTATION: &str = "hanse.dev/federation";

/// The mark that the operator last wrote into an object: the value of [`names::SYNCED_ANNOTATION`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Synced {
    pub(crate) generation: Generation,
    pub(crate) digest: Digest,
}

impl fmt::Display for Synced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.generation, self.digest)
    }
}

impl FromStr for Synced {
    type Err = ();
    fn from_str(value: &str) -> Result<Self, ()> {
        let (generation, digest) = value.split_once(':').ok_or(())?;
        Ok(Self {
            generation: Generation(generation.parse().map_err(|_| ())?),
            digest: digest.parse().map_err(|_| ())?,
        })
    }
}

/// A `FederatedWorkload` as it was read.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Written {
    /// Its deletion was requested.
    pub(crate) deleting: bool,
    /// The deletion that also deletes it, if nobody deleted the workload.
    pub(crate) evicted: Option<Eviction>,
    /// It carries [`names::PLACEMENTS_FINALIZER`].
    pub(crate) guarded: bool,
    /// The operator's last mark in the object, if the mark is of this federation.
    pub(crate) synced: Option<Synced>,
    /// The generation in its status; used if an edit removed the annotation.
    pub(crate) status_generation: Generation,
    /// Its specification.
    pub(crate) spec: Result<WorkloadSpec, SpecError>,
}

impl Written {
    /// `spec` is the specification that the object asks for.
    pub(crate) fn read(
        object: &FederatedWorkload,
        federation: &FederationId,
        spec: Result<WorkloadSpec, SpecError>,
    ) -> Self {
        let annotations = object.annotations();
        let is_of = |of: &String| {
            let name = format!(
                "{}/{}",
                object.namespace().unwrap_or_default(),
                object.name_any()
            );
            object.metadata.uid.as_ref() == Some(of) || *of == name
        };
        let ours = annotations.get(FEDERATION_ANNOTATION) == Some(&federation.to_string())
            && annotations.get(names::OBJECT_ANNOTATION).is_none_or(is_of);
        let synced = annotations
            .get(names::SYNCED_ANNOTATION)
            .filter(|_| ours)
            .and_then(|synced| synced.parse().ok());
        let status_generation = object
            .status
            .as_ref()
            .and_then(|status| status.ledger_generation);
        let finalizers = object.finalizers();
        Self {
            deleting: object.metadata.deletion_timestamp.is_some(),
            evicted: None,
            guarded: finalizers
                .iter()
                .any(|name| name == names::PLACEMENTS_FINALIZER),
            synced,
            status_generation: Generation(
                status_generation
                    .and_then(|generation| u64::try_from(generation).ok())
                    .unwrap_or(0),
            ),
            spec,
        }
    }
}

/// A deletion in this cluster that also deletes the object of a workload, and not the workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Eviction {
    /// Its namespace, in another cluster than its home, or while its primary is outside its source.
    Namespace,
    /// The definition of its kind.
    Definition,
}

/// This process's writes and proposals for an object, which the watch or the slice may not show
/// yet.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Memory {
    /// The mark that this process last wrote into the object.
    pub(crate) synced: Option<Synced>,
    /// A specification that the ledger rejected as invalid, and the reason.
    pub(crate) rejected: Option<(Digest, String)>,
    /// The request that the ledger refused for a reason that may pass, and when: a specification,
    /// or `None` for the removal.
    pub(crate) refused: Option<(Option<Digest>, Instant)>,
    /// The deletion that also deleted its object: an Event says so when the object is written
    /// again.
    pub(crate) evicted: Option<Eviction>,
    /// The index at which the ledger accepted its removal; an older slice does not show the
    /// removal.
    pub(crate) decided: u64,
    /// The ledger's versions since a `GitOps` object last equalled it.
    pub(crate) lag: Lag,
    /// The resealings that former readers have caused.
    pub(crate) pace: Pace,
    /// The specification of a companion that waits for its main workload, and since when.
    pub(crate) awaits_main: Option<(Digest, Instant)>,
}

/// The slice's row of one workload.
#[derive(Debug, Clone, Copy)]
pub(super) struct View<'a> {
    pub index: u64,
    pub(crate) owned: Option<&'a OwnedWorkload>,
    /// How the ledger went on without a majority of its voters, if it did.
    pub succession: Option<Succession>,
}

impl<'a> View<'a> {
    pub(super) fn of(slice: &'a Slice, key: &WorkloadKey) -> Self {
        Self {
            index: slice.federation.index,
            owned: slice.workload(key),
            succession: slice.federation.succession,
        }
    }

    /// Whether the ledger may lack the version of this generation, though nobody removed it.
    fn may_lack(&self, generation: Generation) -> bool {
        let succession = self.succession;
        succession
            .is_some_and(|succession| (succession.lacks..succession.index).contains(&generation.0))
    }
}

/// The input of [`decide`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Facts<'a> {
    /// `None` only if the API server certainly has no such object.
    pub(super) object: Option<&'a Written>,
    pub(super) memory: &'a Memory,
    pub(super) view: View<'a>,
    /// `None` unless the object has the annotation `hanse.dev/gitops`.
    pub(super) gitops: Option<GitOpsFacts>,
    /// `None` until [`Plan::FindVersion`] has asked for the version.
    pub(super) version: Option<Version>,
    /// The object's namespace, if it belongs to a guest.
    pub(super) guest_namespace: Option<&'a str>,
    /// The position in `traffic` of a host name that is in no zone and would replace a working
    /// name.
    pub(super) misspelt_name: Option<usize>,
    pub(super) sealed: Sealed,
}

impl<'a> Facts<'a> {
    /// The newest mark of the object.
    pub(super) fn synced(&self) -> Option<Synced> {
        newest(
            self.object.and_then(|object| object.synced),
            self.memory.synced,
        )
    }

    /// The object's specification, if it is valid.
    pub(super) fn spec(&self) -> Option<&'a WorkloadSpec> {
        self.object?.spec.as_ref().ok()
    }
}

/// How the object's specification compares with the ledger's once it is sealed and narrowed to its
/// main workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sealed {
    /// It has no Secrets, no `rollout` and no main workload, so the ledger would store it as it is
    /// written.
    AsWritten,
    /// [`Plan::CompareSealed`] has not asked for the comparison yet.
    NotCompared,
    Equal,
    /// It differs, or it cannot be sealed now.
    Different,
}

/// The result of [`decide`].
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Plan {
    /// Execute the decision, once the voters have certified the row that it rests on.
    Execute(Decision),
    /// Report the host name at this position in `traffic`, and retry: a member may still publish
    /// its zone.
    RefuseName(usize),
    /// Retry: a guest has the name of the namespace here, and must not read a copy of the workload.
    AwaitNamespace,
    GitOps(Action),
    /// Fill in [`Facts::version`], and decide again.
    FindVersion,
    /// Fill in [`Facts::sealed`], and decide again. If the specifications differ, the edit on top
    /// of `base` is overruled.
    CompareSealed {
        base: Generation,
    },
}

/// A change of the object or the ledger, or the reason for making no change.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Decision {
    /// Nothing to do.
    Settled,
    /// The slice is older than this process's last commit: decide again with a newer slice.
    Wait,
    /// The object, as it is written, cannot become a workload; nothing happens until it changes.
    Invalid { message: String },
    /// The ledger has the workload and this cluster has no object: write a copy.
    Mirror,
    /// Put the finalizer on a new object, so that no deletion is missed.
    Guard,
    /// A user edited the object on top of `base`: propose the edit.
    Put {
        base: Generation,
        spec: Box<WorkloadSpec>,
    },
    /// The ledger is ahead of an unedited object: write the ledger's specification into the object.
    Follow,
    /// The ledger accepted another edit before this user's: write the ledger's specification and
    /// publish an Event.
    Overrule { base: Generation },
    /// A user deleted the object, which had this generation: propose the removal.
    Remove { seen: Generation },
    /// The object is deleted with its namespace or its definition: remove the finalizer, and mirror
    /// the workload again later.
    Evict(Eviction),
    /// The workload was removed in another cluster: delete the copy.
    Drop,
    /// Nothing is left to clean up: remove the finalizer.
    Release,
}

impl Decision {
    /// Whether the ledger's specification is written into this cluster.
    pub(super) fn takes_over(&self) -> bool {
        matches!(self, Self::Mirror | Self::Follow | Self::Overrule { .. })
    }
}

/// Decides about one workload in three stages. Each stage may replace the decision of the stage
/// before it.
pub(super) fn decide(facts: &Facts<'_>) -> Plan {
    let decision = against_ledger(facts.object, facts.memory, facts.view);
    match applied::plan(facts, decision) {
        Plan::Execute(decision) => screen(facts, decision),
        plan => plan,
    }
}

/// The last stage: refuses proposals from a guest's namespace or with a misspelt name, and looks
/// again at an overruled edit.
fn screen(facts: &Facts<'_>, decision: Decision) -> Plan {
    match (decision, facts.guest_namespace, facts.misspelt_name) {
        (Decision::Guard | Decision::Put { .. }, Some(namespace), _) => {
            let label = names::GUEST_LABEL;
            Plan::Execute(Decision::Invalid {
                message: format!(
                    "namespace '{namespace}' belongs to a guest (label `{label}`); create the workload in another namespace"
                ),
            })
        }
        (Decision::Mirror, Some(_), _) => Plan::AwaitNamespace,
        (Decision::Put { .. }, None, Some(number)) => Plan::RefuseName(number),
        (Decision::Overrule { base }, ..) => overrule(facts, base),
        (decision, ..) => Plan::Execute(decision),
    }
}

/// Overrules an edit, unless it differs from the ledger only in that its values are in clear, or in
/// the limits of its main workload. In that case two clusters have applied the same file.
fn overrule(facts: &Facts<'_>, base: Generation) -> Plan {
    match (facts.sealed, facts.object, facts.view.owned) {
        (Sealed::NotCompared, ..) => Plan::CompareSealed { base },
        (Sealed::Equal, Some(Written { guarded: false, .. }), _) => Plan::Execute(Decision::Guard),
        (Sealed::Equal, Some(Written { spec: Ok(spec), .. }), Some(owned)) => {
            Plan::Execute(Decision::Put {
                base: owned.generation,
                spec: Box::new(spec.clone()),
            })
        }
        (Sealed::AsWritten | Sealed::Equal | Sealed::Different, ..) => {
            Plan::Execute(Decision::Overrule { base })
        }
    }
}

/// The first stage: compares the object with the ledger's row.
fn against_ledger(object: Option<&Written>, memory: &Memory, view: View<'_>) -> Decision {
    if view.index < memory.decided {
        return Decision::Wait;
    }
    let Some(object) = object else {
        return match view.owned {
            Some(owned) if !owned.removed => Decision::Mirror,
            Some(_) | None => Decision::Settled,
        };
    };
    let synced = newest(object.synced, memory.synced);
    let stale = synced.is_some_and(|synced| view.index < synced.generation.0);
    if object.deleting {
        return while_deleting(object, synced, stale, view.owned);
    }
    if synced.is_some_and(|synced| view.may_lack(synced.generation)) {
        return while_missing(object, memory, view.owned);
    }
    match (view.owned, synced) {
        (_, Some(synced)) if stale => while_stale(object, synced, memory),
        (None, Some(_)) => Decision::Drop,
        (Some(owned), Some(_)) if owned.removed => Decision::Drop,
        (None | Some(_), _) => match &object.spec {
            Err(error) => Decision::Invalid {
                message: error.to_string(),
            },
            // A new object with the name of a removed workload is a new workload.
            Ok(spec) => with_spec(
                object,
                synced,
                memory,
                spec,
                view.owned.filter(|row| !row.removed),
            ),
        },
    }
}

/// The later of two marks.
pub(super) fn newest(left: Option<Synced>, right: Option<Synced>) -> Option<Synced> {
    match (left, right) {
        (Some(left), Some(right)) if right.generation > left.generation => Some(right),
        (Some(left), _) => Some(left),
        (None, right) => right,
    }
}

/// The slice does not show this cluster's last commit yet. A different spec in the object is an
/// edit on top of that commit.
fn while_stale(object: &Written, synced: Synced, memory: &Memory) -> Decision {
    match &object.spec {
        Ok(spec) if spec.digest() != synced.digest => {
            propose(object, synced.generation, memory, spec)
        }
        Ok(_) | Err(_) => Decision::Wait,
    }
}

/// The ledger may lack this cluster's last commit, so the object is proposed again on top of the
/// ledger's version.
fn while_missing(object: &Written, memory: &Memory, owned: Option<&OwnedWorkload>) -> Decision {
    let owned = owned.filter(|row| !row.removed);
    match &object.spec {
        Err(error) => Decision::Invalid {
            message: error.to_string(),
        },
        Ok(spec) if owned.is_some_and(|owned| *owned.spec == *spec) => Decision::Follow,
        Ok(spec) => {
            let base = owned.map_or(Generation(0), |owned| owned.generation);
            propose(object, base, memory, spec)
        }
    }
}

fn while_deleting(
    object: &Written,
    synced: Option<Synced>,
    stale: bool,
    owned: Option<&OwnedWorkload>,
) -> Decision {
    let seen = synced.map_or(Generation(0), |synced| synced.generation);
    if let Some(eviction) = object.evicted.filter(|_| object.guarded) {
        return Decision::Evict(eviction);
    }
    match owned {
        _ if !object.guarded => Decision::Settled,
        _ if stale => Decision::Remove { seen },
        None => Decision::Release,
        // A copy of an earlier workload of this name.
        Some(owned) if synced.is_some_and(|mark| mark.generation < owned.born) => Decision::Release,
        Some(owned) if !owned.removed => Decision::Remove { seen },
        Some(owned) => {
            let is_keeper = |member| owned.keepers().any(|(keeper, _)| keeper == member);
            let mut hosts = owned.hosts.iter();
            // A host without a lease cannot confirm now; it receives the removal when it attaches
            // again.
            if hosts.any(|(member, host)| host.removing && host.lease_held && !is_keeper(member)) {
                Decision::Wait
            } else {
                Decision::Release
            }
        }
    }
}

fn with_spec(
    object: &Written,
    synced: Option<Synced>,
    memory: &Memory,
    spec: &WorkloadSpec,
    owned: Option<&OwnedWorkload>,
) -> Decision {
    let Some(owned) = owned else {
        return propose(object, Generation(0), memory, spec);
    };
    let digest = spec.digest();
    let edited = synced.is_none_or(|synced| synced.digest != digest);
    let base = synced.map_or(object.status_generation, |synced| synced.generation);
    if *owned.spec == *spec || !edited {
        let up_to_date = synced.is_some_and(|synced| synced.generation == owned.generation);
        return if up_to_date && object.guarded {
            Decision::Settled
        } else {
            Decision::Follow
        };
    }
    if base == owned.generation {
        propose(object, base, memory, spec)
    } else {
        Decision::Overrule { base }
    }
}

fn propose(object: &Written, base: Generation, memory: &Memory, spec: &WorkloadSpec) -> Decision {
    match &memory.rejected {
        Some((digest, message)) if *digest == spec.digest() => Decision::Invalid {
            message: message.clone(),
        },
        _ if !object.guarded => Decision::Guard,
        _ => Decision::Put {
            base,
            spec: Box::new(spec.clone()),
        },
    }
}

#[cfg(test)]
mod tests;
