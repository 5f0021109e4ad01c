//! Operations: what the people and systems that run an operator use.
//!
//! - [`admin`]: probes and metrics over HTTP. [`readiness`]: whether the operator is ready, and what it waits for.
//! - [`metrics`]: the metrics of the whole operator.
//! - [`passes`]: what the fences of pods are told. [`admission`]: the webhook that adds fences to the pods of a source.
//! - [`telemetry`]: the log.
//! - [`notify`]: Events about workloads; failovers and halted rollouts also go to a [`webhook`].

pub mod admin;
pub mod admission;
#[doc(hidden)]
pub mod alias;
mod door;
#[cfg(test)]
mod fixture;
pub mod metrics;
mod news;
pub mod notify;
pub mod passes;
pub mod probe;
pub mod readiness;
pub mod telemetry;
pub mod webhook;
