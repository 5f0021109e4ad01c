//! Every decision of Hanse, as functions from values to values.
//!
//! Absent on purpose: IO, clocks, randomness, tasks, Kubernetes clients, the consensus engine. Time is a value passed in.
//!
//! In the order in which data flows:
//!
//! - [`id`]: names, keys and numbers.
//! - [`description`]: what a member may say about itself.
//! - [`selector`], [`jurisdiction`], [`domain`]: members by their labels and taints, by whose law holds there, by what fails together.
//! - [`expression`]: expressions of users over JSON values.
//! - [`capacity`]: how much a member can still run, and what a pod asks for.
//! - [`price`]: what that costs.
//! - [`workload`], [`grant`]: what owners ask for, and what hosts permit.
//! - [`rights`]: the RBAC rights that a host needs for the kinds of a workload.
//! - [`isolation`]: the rules that keep a workload inside its namespace in a host.
//! - [`command`]: what can be asked of the ledger, signed.
//! - [`chain`], [`state`]: the ledger: what was asked, and what holds since.
//! - [`fingerprint`]: one number for all of that, by which replicas are compared.
//! - [`checkpoint`]: what most voters say together of it, as a member finds out without believing its leader.
//! - [`statement`], [`certificate`]: single facts that most voters sign, and the voters that a verifier believes.
//! - [`keyring`]: the keys of a member. [`governance`]: the motions on which owners vote.
//! - [`backup`]: the ledger as a file that anybody can check.
//! - [`voucher`]: who speaks for an owner, as a host finds out without believing its leader.
//! - [`level`]: what builds of different age have in common, and [`strict`]: reading without skipping anything.
//! - [`per_host`]: a table of workloads and hosts, whose copies cost nothing.
//! - [`timings`]: how long a lease lasts and how often it is renewed, and what follows from that.
//! - [`lease`]: who is alive, on the leader's clock and on the member's own.
//! - [`active`]: which of a member's operators acts on its cluster.
//! - [`fence`]: how a pod learns that its member's lease is over.
//! - [`suspicion`]: who is silent for longer than usual, which is not yet lost.
//! - [`schedule`]: what should run where, and [`reason`]: why.
//! - [`inquiry`]: what a member may ask about it, and [`trial`]: what only hosts can answer.
//! - [`checkup`]: the findings of an operator about its rights and its peers.
//! - [`quorum`]: who should vote, and [`election`]: when a voter stands for election.
//! - [`slice`]: the part of it that one member receives.
//! - [`gateway`]: Services that reach across members.
//! - [`data`]: data that follows a failover.
//! - [`health`]: how a host's objects are doing.
//! - [`invariants`]: what holds of the ledger whatever happens, and [`mutation`]: what shows that a breach is noticed.

#![warn(missing_docs)]

pub mod active;
pub mod backup;
pub mod capacity;
pub mod certificate;
pub mod chain;
pub mod checkpoint;
pub mod checkup;
pub mod command;
pub mod data;
pub mod description;
pub mod domain;
pub mod election;
pub mod expression;
pub mod fence;
pub mod fingerprint;
pub mod gateway;
pub mod governance;
pub mod grant;
pub mod health;
pub mod id;
pub mod inquiry;
pub mod invariants;
pub mod isolation;
pub mod json;
pub mod jurisdiction;
pub mod keyring;
pub mod lease;
pub mod level;
pub mod mutation;
pub mod per_host;
pub mod price;
pub mod quorum;
pub mod reason;
pub mod rights;
pub mod schedule;
pub mod selector;
mod shared;
pub mod slice;
pub mod state;
pub mod statement;
pub mod strict;
pub mod suspicion;
pub mod timings;
pub mod traffic;
pub mod trial;
pub mod voucher;
pub mod workload;
pub mod zone;
