//! The Services and host names through which clients reach a workload.

pub(super) mod forwarding;
pub(super) mod headless;
pub(super) mod routes;
pub(super) mod services;
