//! The configuration of a fence.

use std::time::Duration;

use clap::Args;
use hanse_core::id::{PublicKey, WorkloadKey};

/// The arguments of a fence. The operator that adds it to a pod sets the variables.
#[derive(Debug, Clone, Args)]
pub struct FenceArguments {
    /// Comma-separated HOST:PORT addresses of this member's operators
    #[arg(long, env = "HANSE_FENCE_ASK", value_delimiter = ',', required = true)]
    pub ask: Vec<String>,
    /// The member's public key
    #[arg(long, env = "HANSE_FENCE_KEY")]
    pub key: PublicKey,
    /// The workload that this pod belongs to: OWNER/NAMESPACE/NAME
    #[arg(long, env = "HANSE_FENCE_WORKLOAD")]
    pub workload: WorkloadKey,
    /// Grace period for processes to terminate
    #[arg(long, env = "HANSE_FENCE_GRACE", value_parser = humantime::parse_duration)]
    pub grace: Duration,
    /// Check once whether the pod may run, and report the result in the exit code
    #[arg(long)]
    pub once: bool,
}
