//! All stories in one program, so that several run at once: most of the time each of them waits. As
//! many fleets as the machine bears take their turns (`hanse_e2e::Fleet::start`).
//!
//! `cargo test` runs the main stories. Each other story is ignored, with the stage of `.ci/run`
//! that runs it. The stage selects its stories by these words.

mod added_containers;
mod applications;
mod argocd;
mod as_kubectl;
mod capacity;
mod chart;
mod check;
mod cluster_profiles;
mod control_plane;
mod controllers;
mod custom_kinds;
mod dashboard;
mod definitions;
mod demo;
mod drain;
mod failover;
mod far;
mod federate;
mod federation;
mod fence;
mod flux;
mod founding;
mod gitops;
mod guests;
mod https;
mod interface;
mod lifecycle;
mod manifests;
mod meters;
mod modes;
mod monitoring;
mod names;
mod nightly;
mod nodes;
mod operators;
mod packages;
mod parts;
mod patience;
mod placement;
mod postgresql;
mod quiet;
mod real_pods;
mod recovery;
mod refusals;
mod replaced;
mod rescue;
mod rights;
mod rollouts;
mod seven;
mod shapes;
mod single;
mod standards;
mod standby;
mod surge;
mod testbed;
mod traffic;
mod trust;
mod unready;
mod upgrade;
