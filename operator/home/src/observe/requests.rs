//! Carries out the requests that users and the CLI write into the local API server.
//!
//! | module | watches | proposes |
//! |---|---|---|
//! | [`workload_requests`] | `FederatedWorkload`s with the annotation `hanse.dev/data-request` or `hanse.dev/rollout` | `DecideData`, `Steer` |
//! | [`revocation`] | other clusters' `Member`s with the annotation `hanse.dev/revoke` | `Revoke` |
//! | [`motions`] | this cluster's `Federation` with a vote in an annotation | `Support`, `Withdraw` |
//! | [`timings`] | this cluster's `Federation` with the annotation `hanse.dev/timings` | `SetTimings` |
//! | [`invitations`] | `Secret`s through which the CLI asks for an invitation | `Invite` |
//! | [`questions`], [`checkup`] | `ConfigMap`s through which the CLI asks for an explanation, a simulation or a check | nothing |
//! | [`inspections`] | `Inspection`s through which the CLI reads pods and logs in hosts | nothing |
//!
//! The first four modules share the loop in [`annotations`].

mod annotations;
mod checkup;
mod evidence;
pub(super) mod inspections;
pub(super) mod invitations;
mod motions;
pub(super) mod questions;
mod revocation;
mod timings;
mod workload_requests;

use hanse_operator_member::{
    cluster::{Cluster, Local},
    uplink::Uplink,
};
use tokio_util::sync::CancellationToken;

use self::annotations::serve;
use super::AllProblems;

/// Handles the requests in annotations until `stop`.
pub(super) async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    local: &Local,
    problems: &AllProblems,
    stop: &CancellationToken,
) {
    let about_workloads = workload_requests::WorkloadRequests { cluster, uplink };
    let votes = motions::Votes {
        cluster,
        uplink,
        federations: &local.federations,
    };
    let timings = timings::TimingRequests {
        cluster,
        uplink,
        problems: &problems.timings,
    };
    let revocations = revocation::Revocations {
        cluster,
        uplink,
        problems: &problems.members,
    };
    tokio::join!(
        serve(about_workloads, &local.workloads, stop),
        serve(votes, &local.federations, stop),
        serve(timings, &local.federations, stop),
        serve(revocations, &local.members, stop),
    );
}
