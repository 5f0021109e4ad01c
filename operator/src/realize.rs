//! Step 5 of the flow: placements on this member become objects in its cluster.
//!
//! ```text
//!  slice, terms, lease, watches of what was applied ──mark──► agenda ──► one round per workload, at most 16 at once:
//!
//!    Dereferenced ─► Verified ─► Built ─► Applied ─► report
//!      (cache)        (pure)    (pure)     (IO)
//!    removals only by a row of the slice: remove (IO) ─► confirm
//! ```
//!
//! The input of each step is a type that only the step before produces, so no step can be skipped.
//!
//! - [`round`]: the rounds. [`host`]: what they share. [`follow`], [`waits`]: the events that mark a workload for a round.
//! - [`verify`], [`build`], [`apply`], [`remove`]: the steps; [`admit`] is the part of applying that decides whose an object is.
//! - [`inventory`]: what was applied here, kept in the API server. [`record`]: what this process applied. [`live`]: the state
//!   of those objects, from watches.
//! - [`objects`], [`namespace`], [`object_id`]: access to objects. [`marks`], [`owned`]: what in an object is Hanse's.
//!   [`used`]: what others would lose with an object.
//! - [`count`], [`autoscalers`]: replica counts. [`injected`]: fields that other controllers fill in. [`immutable`]: recreating objects.
//! - [`prune`]: objects that left the list. [`claims`], [`old_claims`]: volumes that outlive their pods. [`bundle`]: the workloads of one chart.
//! - [`schedules`]: keeps a `CronJob` from repeating a run after a takeover.
//! - [`copies`]: the state of the copies of data in this member.
//! - [`protected`]: the objects of others that a workload gets only with their consent.
//! - [`confine`]: keeps a workload inside its namespace. [`send`], [`applier`]: make the API server enforce that too.
//! - [`marked`]: what is here although no inventory names it.
//! - [`stop`]: stops `Single` workloads while this member's lease is over, beside the rounds and before the first slice.
//! - [`fences`]: keeps the fences of running pods when the operator is upgraded.
//! - [`strays`]: asks about what runs here by decisions that a ledger lacks.
//! - [`findings`]: what a round finds that is not as it should be. [`contest`]: what others change again and again.
//! - [`inspect`]: the pods, Events and logs of a workload, for its owner.
//! - [`trial`]: what would change here if something else of a workload were placed.
//! - [`pods`]: why the pods of a workload do not start. [`pod_lists`]: the pods of a namespace, listed once for all workloads.
//! - [`metrics`]: the metrics of this module.
//!
//! Guarantees. Nothing is applied or removed before this process has received its first slice and has read this cluster's
//! own terms. An epoch lower than the last one applied is refused. An object is deleted only if the inventory names it as
//! applied here for this workload, and only because of a committed removal or because a newer specification no longer
//! contains it; a Namespace or a definition only if nothing of others goes with it. A placement that is only missing from
//! the slice stays. Only a guest whose notice has run out ends without the ledger.
//! A `Single` workload is stopped when this member's lease ends, by a timer that needs no other member.

mod admit;
mod applier;
mod apply;
mod autoscalers;
mod build;
mod bundle;
mod claims;
mod confine;
mod contest;
mod copies;
mod copy_polls;
mod count;
mod exposure;
mod fences;
mod findings;
#[cfg(test)]
mod fixture;
mod follow;
mod guest;
mod host;
mod immutable;
mod injected;
mod inspect;
mod inventory;
mod live;
mod marked;
mod marks;
mod metrics;
mod namespace;
mod object_id;
mod objects;
mod old_claims;
mod owned;
mod pod_lists;
mod pods;
mod protected;
mod prune;
mod record;
mod remove;
mod round;
mod schedules;
mod send;
mod stop;
mod strays;
mod trial;
mod used;
mod verify;
mod waits;

pub use follow::run;
pub use metrics::RealizeMetrics;
