//! Operations: the interfaces for the people and systems that run an operator.
//!
//! - [`admin`]: probes and metrics over HTTP. [`readiness`]: whether the operator is ready, and the
//!   cause if it is not.
//! - [`metrics`]: the metrics of the whole operator.
//! - [`passes`]: the passes for the fences of pods. [`admission`]: the webhook that adds fences to
//!   the pods of a source.
//! - [`telemetry`]: the log.
//! - [`notify`]: Events about workloads; failovers and halted rollouts also go to a [`webhook`].

pub mod admin;
pub mod admission;
#[doc(hidden)]
pub mod alias;
#[cfg(test)]
mod fixture;
pub mod metrics;
mod news;
pub mod notify;
pub mod passes;
pub mod probe;
pub mod readiness;
mod shell_proxy;
pub mod telemetry;
pub mod webhook;
