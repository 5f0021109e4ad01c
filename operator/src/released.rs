//! The modules of the release `e9f10fb` that have moved. Each has the items that still exist;
//! `docs/releases/0.1.0.md` lists the others.

pub mod admin {
    pub use crate::ops::{
        admin::{Admin, serve},
        readiness::Readiness,
    };
}

pub mod local {
    pub use crate::cluster::Local;
}

pub mod metrics {
    pub use crate::{
        ops::metrics::{Census, LeaseCounts, PlacementCounts},
        uplink::CommandOutcome,
    };
}

pub mod telemetry {
    pub use crate::{
        ops::telemetry::{InitTelemetryError, init},
        settings::LogFormat,
    };
}
