//! Leads clients to the hosts of a workload.
//!
//! - [`names`]: answers for the host names of workloads.
//! - [`services`]: lets pods reach their Services in other members.

pub mod names;
pub mod services;
