//! Step 1 of the flow: what owners write into the local API server becomes commands.
//!
//! | module | watches | proposes |
//! |---|---|---|
//! | [`workloads`] | `FederatedWorkload`s of all namespaces | `PutWorkload`, `RemoveWorkload` |
//! | [`data_requests`] | the same, with the annotation `hanse.dev/data-request` | `DecideData` |
//! | [`member`] | this cluster's own `Member` | `Describe` |
//! | [`hosting_policy`] | `HostingPolicy`s | `PublishGrants` |
//! | [`definitions`] | definitions of custom kinds | nothing: they say which of them scale |
//! | [`kinds`] | the same, and the API server's discovery | `PublishKinds` |
//! | [`rights`] | the same, and the operator's own RBAC rules | `PublishForbiddenKinds` |
//! | [`revocation`] | other clusters' `Member`s with the annotation `hanse.dev/revoke` | `Revoke` |
//! | [`motions`] | this cluster's `Federation` with a vote in an annotation | `Support`, `Withdraw` |
//! | [`shareable`], [`sealing`], [`readers`] | Secrets and `ConfigMap`s that workloads refer to | `ShareKey` |
//! | [`timings`] | this cluster's `Federation` with the annotation `hanse.dev/timings` | `SetTimings` |
//! | [`invitations`] | `Secret`s through which the CLI asks for an invitation | `Invite` |
//! | [`questions`] | `ConfigMap`s through which the CLI asks why and what if | nothing |
//! | [`inspections`] | `Inspection`s through which the CLI reads pods and logs in hosts | nothing |
//! | [`capacity`] | `Node`s and `Pod`s | nothing: it reports how much this cluster can still run |
//!
//! Each module compares what the API server has with what the ledger has and proposes the difference; none keeps
//! events. [`edit`] decides about a workload, [`round`] executes the decision, [`copy`] writes the
//! copy of it, [`memory`] is the state kept between
//! rounds. [`gitops`] has the rules for objects that several clusters apply from one repository.
//! [`bundle`] gives a companion the limits of its main workload.
//! [`level`] says what the federation can be told. This cluster's own grants and attributes, read from the watches, are published through [`terms`], because a
//! host decides by its own API server's objects only.
//!
//! Not here: status. `report` writes the status of a workload; it receives the problems of objects through
//! [`problems`].

use std::collections::BTreeSet;

use hanse_core::{
    command::Attributes,
    id::{MemberName, OwnerName, WorkloadKey},
    jurisdiction::Groups,
    level::Level,
};
use tokio_util::sync::CancellationToken;

use self::definitions::Definitions;
use crate::{
    cluster::{Cluster, Local},
    identity::KeptMembership,
    peer::Peers,
    uplink::Uplink,
};

mod answered;
mod bundle;
mod capacity;
mod checkup;
mod convert;
mod copy;
mod data_requests;
mod definitions;
mod edit;
mod editable;
#[cfg(test)]
pub(crate) mod fixture;
mod gitops;
mod guest_namespaces;
pub(crate) mod hosting_policy;
mod inspections;
mod invitations;
mod kinds;
mod level;
pub(crate) mod member;
mod memory;
mod motions;
mod pace;
mod problems;
mod questions;
mod readers;
mod revocation;
mod rights;
mod round;
mod sealing;
mod shareable;
mod spec;
mod terms;
mod timings;
mod workloads;

pub use capacity::report_capacity;
pub use gitops::Divergence;
pub use problems::{Accepted, Notes, Problem, Problems};
pub use readers::CircleReaders;
pub use terms::{Publication, Terms, TermsSender, terms};
pub(crate) use workloads::object_key;

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{problems::Problem as Fault, terms::TermsSender as TermsKept};
#[doc(hidden)]
pub type Faults = Problems<WorkloadKey>;

/// What is known of all observed objects: their problems, and what the ledger has of them.
#[derive(Debug, Clone, Default)]
pub struct AllProblems {
    /// Problems of workloads.
    pub workloads: Problems<WorkloadKey>,
    /// The generation of each workload that the ledger has.
    pub accepted: Accepted<WorkloadKey>,
    /// The `GitOps` objects that differ from the ledger.
    pub divergences: Notes<WorkloadKey, Divergence>,
    /// The members that can open the Secrets of each workload.
    pub readers: Notes<WorkloadKey, CircleReaders>,
    /// The problem of a request to change the federation's timings.
    pub timings: Problems<()>,
    /// Problems of `Member` objects: this member's own description, and requests to revoke others.
    pub members: Problems<MemberName>,
}

/// What the settings and the build say of this member.
#[derive(Debug, Clone, Copy)]
pub struct Given<'a> {
    /// They describe it if its own `Member` object does not exist yet.
    pub first: &'a Attributes,
    /// What its users may write as a domicile besides.
    pub groups: &'a Groups,
    /// `placement.owners` of a workload that has none.
    pub default_owners: Option<&'a BTreeSet<OwnerName>>,
    /// The newest that this build knows.
    pub level: Level,
    /// How many bytes of memory this operator may use; 0 if that is not known.
    pub memory: u64,
    /// What this member knows of others.
    pub membership: &'a KeptMembership,
    /// Its connections to other members.
    pub peers: &'a Peers,
}

/// Observes until `stop`.
pub async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    local: &Local,
    terms: &TermsSender,
    problems: &AllProblems,
    given: Given<'_>,
    stop: &CancellationToken,
) {
    let own = member::Own {
        cluster,
        uplink,
        members: &local.members,
        published: terms.attributes(),
        problems: &problems.members,
        first: given.first,
        level: given.level,
        memory: given.memory,
    };
    let definitions = Definitions::new(given.groups).with_owners(given.default_owners);
    let sealing = sealing::Sealing::new(cluster, uplink);
    tokio::join!(
        Box::pin(sealing.shareable.keep(&cluster.client, stop)),
        stop.run_until_cancelled(Box::pin(readers::keep(
            uplink,
            &sealing.circles,
            &problems.readers
        ))),
        Box::pin(motions::run(cluster, uplink, &local.federations, stop)),
        stop.run_until_cancelled(Box::pin(data_requests::run(
            cluster,
            uplink,
            &local.workloads
        ))),
        definitions.keep(&cluster.client, stop),
        Box::pin(workloads::run(
            cluster,
            uplink,
            &local.workloads,
            &definitions,
            &sealing,
            (problems, given.membership),
            stop
        )),
        Box::pin(own.run(stop)),
        kinds::run(&cluster.client, uplink, &definitions, stop),
        stop.run_until_cancelled(rights::run(&cluster.client, uplink, definitions.changes())),
        hosting_policy::run(uplink, &local.policies, terms, stop),
        revocation::run(uplink, &local.members, &problems.members, stop),
        timings::run(cluster, uplink, &local.federations, &problems.timings, stop),
        Box::pin(invitations::run(cluster, uplink, stop)),
        Box::pin(inspections::run(cluster, uplink, stop)),
        Box::pin(questions::run(
            cluster,
            uplink,
            given.peers,
            &definitions,
            &sealing,
            stop
        )),
    );
}
