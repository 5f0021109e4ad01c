//! Step 6 of the flow: writes the federation's decisions and their results into the status of
//! objects, for people.
//!
//! | object | status |
//! |---|---|
//! | `Federation` `hanse` | leader, quorum, voters, height and head of the ledger, this member's role |
//! | `Member` of each member | its lease and role; rows of other clusters are mirrored here |
//! | `HostingPolicy`s of this cluster | whether the federation plans with it, which workloads use which grant |
//! | `FederatedWorkload`s of this owner | whether it is ready and survives a loss, where it is placed, and why |
//!
//! Level-triggered: on every change of the slice, of the attachment or of a local object, each
//! status that it may concern is computed anew, and written if it differs. Writes are server-side
//! apply of the status alone, so that a field that is no longer written is removed. While no leader
//! with a quorum answers, the last known rows stay and the conditions report the lost quorum.
//!
//! - [`reporter`]: the loop. [`workloads`]: a second loop for the workloads, which are many.
//!   [`write`]: the write of one status. [`changes`]: the changes that wake the loop. [`standing`]:
//!   whether this member is attached and the quorum answers.
//! - [`federation`], [`member`], [`policy`], [`workload`], [`conditions`]: the status of each
//!   object, as pure functions. [`grants`]: the state of each grant in the status of a policy.
//!   [`checkpoint`]: the last checkpoint that most voters have signed.
//! - [`profiles`]: a `ClusterProfile` for each member, where that CRD is installed.
//! - [`refused`]: objects that the API server refuses to store. [`number`]: numbers of the ledger
//!   in the API's types.

mod changes;
mod checkpoint;
mod conditions;
mod data;
mod divergence;
mod drill;
mod federation;
mod grants;
mod kept;
mod member;
mod number;
mod policy;
mod profiles;
mod refused;
mod remedies;
mod rename;
mod reporter;
mod rollout;
mod source;
mod standing;
mod tenure;
mod traffic;
mod workload;
mod workloads;
mod write;

pub use reporter::{Reported, run};
#[doc(hidden)]
pub use rollout::status as rollout_status;
