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

mod checkup;
mod evidence;
pub(super) mod inspections;
pub(super) mod invitations;
pub(super) mod motions;
pub(super) mod questions;
pub(super) mod revocation;
pub(super) mod timings;
pub(super) mod workload_requests;
