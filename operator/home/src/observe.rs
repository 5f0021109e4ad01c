//! Step 1 of the flow: the objects that owners write into the local API server become commands.
//!
//! | module | job |
//! |---|---|
//! | [`workloads`] | keeps this owner's `FederatedWorkload`s and the ledger equal: `PutWorkload`, `RemoveWorkload`, `ShareKey` |
//! | [`member`] | publishes this member's description, grants, kinds and capacity |
//! | [`rights`] | publishes the kinds that RBAC forbids this operator: `PublishForbiddenKinds` |
//! | [`rejoins`] | proposes the resync of diverged copies of data: `DecideData` |
//! | [`standards`] | publishes this cluster's vote for the federation's rules and its quotas, and writes their status |
//! | [`usage`] | meters the guests: `ReportUsage` |
//! | [`requests`] | carries out votes, revocations, invitations and other requests, and answers the CLI's questions |
//!
//! Each module compares the API server's objects with the ledger and proposes the difference; no
//! module queues events. They share [`convert`] for the types of the CRDs and [`level`] for the
//! federation's level.
//!
//! These modules write no status, except the status of rules and quotas. `report` writes the status
//! of a workload; it receives the problems of objects through [`problems`].

use std::{collections::BTreeSet, time::Duration};

use futures::future::BoxFuture;
use hanse_core::{
    command::Attributes,
    id::{MemberName, OwnerName, WorkloadKey},
    jurisdiction::Groups,
    level::Level,
};
use hanse_operator_member::{
    cluster::{Cluster, Local},
    identity::KeptMembership,
    peer::Peers,
    uplink::Uplink,
};
use tokio_util::sync::CancellationToken;

use self::{
    member::{description, kinds},
    requests::{inspections, invitations, questions},
    workloads::{
        definitions::Definitions, guest_namespaces::GuestNamespaces, readers, sealing::Sealing,
    },
};

mod convert;
mod level;
#[doc(hidden)]
pub mod member;
mod problems;
mod rejoins;
mod requests;
mod rights;
mod standards;
mod usage;
mod workloads;

pub use hanse_operator_member::cluster::terms::{Publication, Terms, TermsSender, terms};
pub use member::capacity::{report_capacity, report_capacity_with};
pub(crate) use member::hosting_policy;
pub use problems::{Accepted, Notes, Problem, Problems};
#[doc(hidden)]
pub use workloads::object_key;
#[cfg(test)]
pub(crate) use workloads::spec::spec_of;
pub use workloads::{gitops::Divergence, readers::CircleReaders};

// The paths of earlier releases.
#[doc(hidden)]
pub use self::{TermsSender as TermsKept, problems::Problem as Fault};
#[doc(hidden)]
pub type Faults = Problems<WorkloadKey>;

/// The pause before a rejected, unchanged command is proposed again. Each rejection is an entry of
/// the log too, but its reason, such as a full table, may go away.
const PROPOSE_AGAIN: Duration = Duration::from_mins(1);

/// The findings about all observed objects: their problems, and their state in the ledger.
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

/// The facts about this member that come from the settings and the build.
#[derive(Debug, Clone, Copy)]
pub struct Given<'a> {
    /// They describe it if its own `Member` object does not exist yet.
    pub first: &'a Attributes,
    /// The groups of jurisdictions that users of this cluster may also write as a domicile.
    pub groups: &'a Groups,
    /// `placement.owners` of a workload that has none.
    pub default_owners: Option<&'a BTreeSet<OwnerName>>,
    /// The newest that this build knows.
    pub level: Level,
    /// How many bytes of memory this operator may use; 0 if that is not known.
    pub memory: u64,
    /// This member's stored knowledge of the other members.
    pub membership: &'a KeptMembership,
    /// Its connections to other members.
    pub peers: &'a Peers,
}

/// Observes until `stop`.
pub fn run<'a>(
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    local: &'a Local,
    terms: &'a TermsSender,
    problems: &'a AllProblems,
    given: Given<'a>,
    stop: &'a CancellationToken,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let own = description::Own {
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
        let sealing = Sealing::new(cluster, uplink);
        let readers = readers::keep(uplink, &sealing.circles, &problems.readers);
        let guests = GuestNamespaces::default();
        let usage = usage::run(cluster, uplink, &guests, terms.grants().subscribe());
        tokio::join!(
            Box::pin(sealing.shareable.keep(&cluster.client, stop)),
            stop.run_until_cancelled(Box::pin(readers)),
            Box::pin(requests::run(cluster, uplink, local, problems, stop)),
            stop.run_until_cancelled(Box::pin(rejoins::run(uplink))),
            Box::pin(standards::run(cluster, uplink, stop)),
            stop.run_until_cancelled(Box::pin(usage)),
            definitions.keep(&cluster.client, stop),
            guests.keep(&cluster.client, stop),
            Box::pin(workloads::run(
                cluster,
                uplink,
                (&local.workloads, &guests),
                &definitions,
                &sealing,
                (problems, given.membership),
                stop
            )),
            Box::pin(own.run(stop)),
            kinds::run(&cluster.client, uplink, &definitions, stop),
            stop.run_until_cancelled(rights::run(&cluster.client, uplink, definitions.changes())),
            hosting_policy::run(uplink, &local.policies, &guests, terms, stop),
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
    })
}
