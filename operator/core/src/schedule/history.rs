//! How have hosts behaved over time?
//!
//! The `observer` passes each `input` to the trackers `refusals`, `unready`, `returns`, `lost`,
//! `headroom`, `timetable` and `drills`. Each records when a condition began, and adds to the
//! `observations` once it has lasted long enough. A new leader starts these timers again, so no
//! replica moves early.

mod drills;
mod headroom;
pub(super) mod input;
mod lost;
pub(super) mod observations;
pub(super) mod observer;
mod refusals;
mod returns;
mod timetable;
mod unready;
