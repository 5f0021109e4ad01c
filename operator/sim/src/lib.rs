//! Whole federations under a deterministic simulator: the real operator, its store, gRPC and TLS,
//! on simulated machines, disks, networks and API servers. One seed decides everything, so a
//! failure is repeated by its seed.
//!
//! ```text
//!  seed ─► faults ─► simulation ─► members: operator, clients ─► network, disk, api ─► cluster
//!                        │                        │
//!                        ▼                        ▼
//!                     oracle ◄──────────────── scene, history
//! ```
//!
//! - [`simulation`]: one run, from the founding to the rest after the last fault.
//! - [`seeded`], [`faults`]: the random choices and the faults that the seed decides.
//! - [`process`]: an operator's runtime and clock. [`network`], [`disk`], [`api`]: the simulated
//!   machine and cluster of an operator.
//! - [`member`], [`clients`], [`adversary`]: the programs on a machine. [`cluster`]: the
//!   controllers and kubelets of a cluster.
//! - [`hostile`]: an owner that lies as a member, as a voter and as the leader.
//! - [`rollout`]: a staged rollout, a leader's lies about it, and the check of each host's
//!   revision.
//! - [`data`]: workloads with volumes, and the checks of their writes. [`databases`]: the same for
//!   synchronous databases. [`fences`]: their fences, and the gateways that promise to them.
//! - [`scene`], [`history`], [`oracle`], [`rest`], [`keys`]: the observations from outside the
//!   operators, and their checks.

pub mod adversary;
pub mod api;
pub mod clients;
pub mod cluster;
pub mod data;
pub mod databases;
pub mod disk;
pub mod faults;
pub mod fences;
pub mod history;
pub mod hostile;
pub mod keys;
mod life;
pub mod member;
pub mod network;
pub mod oracle;
pub mod process;
pub mod rest;
pub mod rollout;
pub mod scene;
pub mod seeded;
pub mod simulation;
pub mod volumes;
pub mod world;
