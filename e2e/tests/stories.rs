//! All stories in one program, so that several run at once: most of the time each of them waits. As many fleets as the machine bears
//! take their turns (`hanse_e2e::Fleet::start`).
//!
//! `cargo test` runs the main stories. Each other story is ignored, with the stage of `.ci/run` that runs it. The stage
//! selects its stories by these words.

#[path = "applications.rs"]
mod applications;
#[path = "argocd.rs"]
mod argocd;
#[path = "as_kubectl.rs"]
mod as_kubectl;
#[path = "capacity.rs"]
mod capacity;
#[path = "chart.rs"]
mod chart;
#[path = "check.rs"]
mod check;
#[path = "cluster_profiles.rs"]
mod cluster_profiles;
#[path = "control_plane.rs"]
mod control_plane;
#[path = "controllers.rs"]
mod controllers;
#[path = "custom_kinds.rs"]
mod custom_kinds;
#[path = "dashboard.rs"]
mod dashboard;
#[path = "definitions.rs"]
mod definitions;
#[path = "demo.rs"]
mod demo;
#[path = "drain.rs"]
mod drain;
#[path = "failover.rs"]
mod failover;
#[path = "far.rs"]
mod far;
#[path = "federate.rs"]
mod federate;
#[path = "federation.rs"]
mod federation;
#[path = "fence.rs"]
mod fence;
#[path = "flux.rs"]
mod flux;
#[path = "founding.rs"]
mod founding;
#[path = "gitops.rs"]
mod gitops;
#[path = "https.rs"]
mod https;
#[path = "interface.rs"]
mod interface;
#[path = "lifecycle.rs"]
mod lifecycle;
#[path = "manifests.rs"]
mod manifests;
#[path = "meters.rs"]
mod meters;
#[path = "modes.rs"]
mod modes;
#[path = "monitoring.rs"]
mod monitoring;
#[path = "names.rs"]
mod names;
#[path = "nodes.rs"]
mod nodes;
#[path = "operators.rs"]
mod operators;
#[path = "packages.rs"]
mod packages;
#[path = "parts.rs"]
mod parts;
#[path = "patience.rs"]
mod patience;
#[path = "placement.rs"]
mod placement;
mod postgresql;
#[path = "quiet.rs"]
mod quiet;
#[path = "real_pods.rs"]
mod real_pods;
#[path = "recovery.rs"]
mod recovery;
#[path = "refusals.rs"]
mod refusals;
#[path = "replaced.rs"]
mod replaced;
#[path = "rescue.rs"]
mod rescue;
#[path = "rights.rs"]
mod rights;
#[path = "rollouts.rs"]
mod rollouts;
#[path = "seven.rs"]
mod seven;
#[path = "shapes.rs"]
mod shapes;
#[path = "single.rs"]
mod single;
#[path = "standards.rs"]
mod standards;
#[path = "standby.rs"]
mod standby;
#[path = "surge.rs"]
mod surge;
#[path = "testbed.rs"]
mod testbed;
#[path = "traffic.rs"]
mod traffic;
#[path = "trust.rs"]
mod trust;
#[path = "unready.rs"]
mod unready;
#[path = "upgrade.rs"]
mod upgrade;
