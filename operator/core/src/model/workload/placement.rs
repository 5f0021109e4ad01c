//! The rules that say where the replicas of a workload may run, and when they move.

pub(super) mod affinity;
pub(super) mod audience;
pub(super) mod bundle;
pub(super) mod cron;
pub(super) mod domicile;
pub(super) mod failover;
pub(super) mod preference;
pub(super) mod spread;
pub(super) mod surge;
pub(super) mod timetable;
pub(super) mod together;
