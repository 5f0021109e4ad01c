//! Step 5 of the flow: placements on this member become objects in its cluster.
//!
//! ```text
//!  slice, terms, lease, watches of applied objects ──mark──► work queue ──► one round per workload, at most 16 at once:
//!
//!    VerifyInputs ─► Verified ─► Built ─► Findings ─► report
//!      (inputs)       (pure)    (pure)    (apply)    (status)
//!    removals only by a row of the slice: remove ─► confirm
//! ```
//!
//! The input of each step is a type that only the previous step produces, so no step can be
//! skipped. Start reading at [`round`]. Each job has a struct with the stores and the jobs that it
//! calls, and imports only the modules above it in this table.
//!
//! | module | job |
//! |---|---|
//! | [`metrics`] | the metrics of rounds |
//! | [`step`] | the result of a step that may have to wait |
//! | [`fence_address`] | looks up the address at which fences reach the operators |
//! | [`objects`] | reads, writes and watches this cluster's objects, and stores the inventories |
//! | [`acme`] | stores the DNS-01 challenges of ACME clients |
//! | [`ledger`] | reads the slice and the lease, and proposes confirmations |
//! | [`build`] | verifies a placement and builds its objects, without IO |
//! | [`state`] | holds this process's memory of each workload |
//! | [`stores`] | bundles the caches above for every job below |
//! | [`inputs`] | gathers the inputs of the verification |
//! | [`status`] | builds and sends the reports |
//! | [`source`] | labels and holds the objects that another tool deploys |
//! | [`tenure`] | stores and confirms the terms on which a `Single` outlasts the lease |
//! | [`bundles`] | orders the workloads of one chart |
//! | [`guests`] | admits, limits and evicts the workloads of other owners |
//! | [`remove`] | removes a workload, and stops workloads when the lease ends |
//! | [`data`] | polls the copies of `spec.data` |
//! | [`apply`] | applies the objects in waves |
//! | [`gates`] | tests a new revision, and sends the verdict |
//! | [`restarts`] | deletes stuck pods, and pods that the owner names |
//! | [`rehearse`] | starts a copy in an isolated namespace |
//! | [`trial`], [`inspect`] | answer the leader's dry runs, and an owner's requests for pods, logs and shells |
//! | [`round`] | takes one placement through the steps |
//! | [`follow`] | queues workloads for a round |
//! | [`mod@run`] | connects the jobs |
//!
//! Guarantees. Nothing is applied or removed before this process has received its first slice and
//! has read this cluster's own terms (its grants and attributes). An epoch lower than the last
//! applied epoch is refused. An object is deleted only if the inventory names it as applied here
//! for this workload, and only because of a committed removal or because a newer specification no
//! longer contains it; a Namespace or a CRD only if no object of others would be deleted with it. A
//! placement that is only missing from the slice stays. Only a guest whose notice period has
//! expired is removed without a decision of the ledger. A `Single` workload is stopped when this
//! member's lease and its permit have ended, by a timer that needs no other member.

mod acme;
mod apply;
mod build;
mod bundles;
mod data;
mod fence_address;
#[cfg(test)]
mod fixture;
mod follow;
mod gates;
mod guests;
mod inputs;
mod inspect;
mod ledger;
mod metrics;
mod objects;
mod prerequisites;
mod rehearse;
mod remove;
mod restarts;
mod round;
mod run;
mod source;
mod state;
mod status;
mod step;
mod stores;
mod tenure;
mod trial;

#[doc(hidden)]
pub use acme::acme_routes;
pub use metrics::RealizeMetrics;
#[doc(hidden)]
#[doc(hidden)]
pub use objects::inventory::holds_pods;
pub use objects::inventory::stored_permit;
pub use run::run;
pub use source::admission::with_additions;
